import Bytes
import DataFiles
import Glibc
import Testing
import UV

@testable import Server

@Suite(.serialized) struct NodeHostTests {
    private func start(
        _ directory: TemporaryDirectory, ioThreads: Int = 1, _ directives: String = ""
    ) throws
        -> RunningNode
    {
        try RunningNode(
            directory, port: try RunningNode.freePort(), "io-threads \(ioThreads)\n\(directives)")
    }

    private func bulk(_ value: String) -> String { "$\(value.utf8.count)\r\n\(value)\r\n" }

    @Test(arguments: [1, 3]) func `a pipeline is answered in order and survives a restart`(
        ioThreads: Int
    ) throws {
        let directory = TemporaryDirectory()
        let node = try start(directory, ioThreads: ioThreads)
        let client = try node.client()
        #expect(
            client.ask(
                "PING\r\nSET a 1\r\nINCR a\r\nGET a\r\nECHO x\r\n",
                "+PONG\r\n+OK\r\n:2\r\n\(bulk("2"))\(bulk("x"))"))
        #expect(node.stop() == 0)
        let again = try start(directory, ioThreads: ioThreads)
        #expect(try again.client().ask("GET a\r\n", bulk("2")))
        #expect(again.stop() == 0)
    }

    @Test func `a directory in use, a port in use and a bad directory are refused`() throws {
        let directory = TemporaryDirectory()
        let node = try start(directory)
        let other = TemporaryDirectory()
        let inUse = #expect(throws: NodeStartError.self) { _ = try start(directory) }
        #expect(inUse?.description.contains("in use by process \(getpid())") == true)
        let port = #expect(throws: NodeStartError.self) {
            _ = try RunningNode(other, port: node.port)
        }
        #expect(
            port?.description.contains("127.0.0.1:\(node.port): address already in use") == true)
        #expect(throws: NodeStartError.self) { _ = try start(other, "dir /proc/nowhere") }
        #expect(try node.client().ask("PING\r\n", "+PONG\r\n"))
    }

    @Test(arguments: [1, 3]) func `a protocol error is answered and ends the connection`(
        ioThreads: Int
    ) throws {
        let node = try start(TemporaryDirectory(), ioThreads: ioThreads)
        let client = try node.client()
        client.send("*1\r\n$nonsense\r\n")
        #expect(client.receiveAll() == "-ERR Protocol error: invalid bulk length\r\n")
        let quitter = try node.client()
        quitter.send("PING\r\nQUIT\r\nPING\r\n")
        #expect(quitter.receiveAll() == "+PONG\r\n+OK\r\n")
    }

    @Test(arguments: [1, 3])
    func `a client that ends its side gets all its replies, then the connection ends`(
        ioThreads: Int
    ) throws {
        let node = try start(TemporaryDirectory(), ioThreads: ioThreads)
        let client = try node.client()
        client.send("SET a 1\r\nGET a\r\nINCR a\r\nGET a")
        client.endSending()
        // The last request is incomplete.
        #expect(client.receiveAll() == "+OK\r\n\(bulk("1")):2\r\n")
        let value = String(repeating: "v", count: 1_000_000)
        let count = 20
        let reader = try node.client()
        reader.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n\(bulk(value))")
        reader.send(String(repeating: "GET k\r\n", count: count))
        reader.endSending()
        // Most of the replies wait in the node while nobody reads.
        SystemClock.sleep(.milliseconds(300))
        #expect(reader.receives("+OK\r\n"))
        let expected = Array(bulk(value).utf8)
        for _ in 0..<count { #expect(reader.receive(expected.count) == expected) }
        #expect(reader.receive(1) == [])
        let silent = try node.client()
        silent.endSending()
        #expect(silent.receiveAll() == "")
    }

    @Test(arguments: [1, 3]) func `a client beyond maxclients gets an error`(ioThreads: Int) throws
    {
        let node = try start(TemporaryDirectory(), ioThreads: ioThreads, "maxclients 2")
        let clients = try (0..<2).map { _ in try node.client() }
        for client in clients { #expect(client.ask("PING\r\n", "+PONG\r\n")) }
        #expect(try node.client().receiveAll() == "-ERR max number of clients reached\r\n")
        #expect(clients[0].ask("PING\r\n", "+PONG\r\n"))
    }

    @Test(arguments: [1, 3]) func `a large value goes in and out whole`(ioThreads: Int) throws {
        let node = try start(TemporaryDirectory(), ioThreads: ioThreads)
        let client = try node.client()
        let value = [UInt8](repeating: 0x61, count: 8 << 20)
        client.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$\(value.count)\r\n")
        client.send(value)
        client.send("\r\n")
        #expect(client.receives("+OK\r\n"))
        let other = try node.client()
        #expect(other.ask("GET k\r\n", "$\(value.count)\r\n"))
        #expect(other.receive(value.count) == value)
        #expect(other.receives("\r\n"))
    }

    @Test(arguments: [1, 3])
    func `a client that does not read holds up nobody and gets everything later`(ioThreads: Int)
        throws
    {
        let node = try start(TemporaryDirectory(), ioThreads: ioThreads)
        let lazy = try node.client()
        let value = String(repeating: "v", count: 100_000)
        #expect(lazy.ask("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n\(bulk(value))", "+OK\r\n"))
        let count = 300
        lazy.send(String(repeating: "GET k\r\n", count: count))
        let other = try node.client()
        for _ in 0..<20 { #expect(other.ask("PING\r\n", "+PONG\r\n")) }
        let expected = Array(bulk(value).utf8)
        var isWhole = true
        for _ in 0..<count { isWhole = isWhole && lazy.receive(expected.count) == expected }
        #expect(isWhole)
    }

    @Test(arguments: [1, 3]) func `clients that vanish in every way leave the node serving`(
        ioThreads: Int
    ) throws {
        let node = try start(TemporaryDirectory(), ioThreads: ioThreads)
        for i in 0..<300 {
            let client = try node.client()
            switch i % 4 {
            case 0: client.send("SET half")
            case 1: client.send("*2\r\n$100000000\r\nabc")
            case 2: client.send("GET a\r\nSET b 1\r\n")
            default: break
            }
            if i % 3 == 0 { client.reset() }
        }
        let client = try node.client()
        #expect(client.ask("SET a 1\r\n", "+OK\r\n"))
        client.send("INFO clients\r\n")
        let header = client.receive(1)
        #expect(header == Array("$".utf8))
    }

    @Test(arguments: [1, 3]) func `the node answers after DEBUG SLEEP`(ioThreads: Int) throws {
        let node = try start(
            TemporaryDirectory(), ioThreads: ioThreads, "enable-debug-command local")
        let (quiescentGroup, other) = (try node.client(), try node.client())
        #expect(other.ask("PING\r\n", "+PONG\r\n"))
        let start = bootInstant()
        quiescentGroup.send("DEBUG SLEEP 0.3\r\n")
        SystemClock.sleep(.milliseconds(50))
        #expect(other.ask("PING\r\n", "+PONG\r\n"))
        #expect(bootInstant() - start >= .milliseconds(250))
        #expect(quiescentGroup.receives("+OK\r\n"))
    }

    @Test(arguments: [1, 3]) func `small and large replies keep their order`(ioThreads: Int) throws
    {
        let node = try start(TemporaryDirectory(), ioThreads: ioThreads)
        let client = try node.client()
        let value = String(repeating: "v", count: 4 * ServerLimits.copiedOutputBytes)
        #expect(client.ask("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n\(bulk(value))", "+OK\r\n"))
        // The pauses give each reply a turn of its own, while the socket's queue fills.
        for round in 0..<50 {
            for request in ["GET k\r\n", "ECHO \(round)\r\n"] {
                client.send(request)
                SystemClock.sleep(.milliseconds(1))
            }
        }
        for round in 0..<50 { #expect(client.receives(bulk(value) + bulk("\(round)"))) }
    }

    @Test(arguments: [1, 3]) func `a killed client's successor gets only its own replies`(
        ioThreads: Int
    ) throws {
        let node = try start(TemporaryDirectory(), ioThreads: ioThreads)
        let killer = try node.client()
        for round in 0..<100 {
            let victim = try node.client()
            #expect(victim.ask("ECHO \(round)\r\n", bulk("\(round)")))
            victim.send(String(repeating: "PING\r\n", count: 100))
            #expect(killer.ask("CLIENT KILL TYPE normal\r\n", ":1\r\n"))
            #expect(victim.receive(1000).count <= 700)
        }
    }

    @Test(arguments: [1, 3]) func `a subscriber that does not read is closed at its limit`(
        ioThreads: Int
    ) throws {
        let node = try start(
            TemporaryDirectory(), ioThreads: ioThreads, "client-output-buffer-limit pubsub 1mb 0 0")
        let (subscriber, publisher) = (try node.client(), try node.client())
        #expect(subscriber.ask("SUBSCRIBE c\r\n", "*3\r\n\(bulk("subscribe"))\(bulk("c")):1\r\n"))
        let request = "PUBLISH c \(String(repeating: "m", count: 10_000))\r\n"
        let isClosed = (0..<5000).contains { _ in
            publisher.send(request)
            return publisher.receive(4) == Array(":0\r\n".utf8)
        }
        #expect(isClosed)
        withExtendedLifetime(subscriber) {}
    }

    @Test(arguments: [1, 3]) func `input waits in the kernel while the loop is busy`(ioThreads: Int)
        throws
    {
        let node = try start(
            TemporaryDirectory(), ioThreads: ioThreads, "enable-debug-command local")
        let (blocker, writer) = (try node.client(), try node.client())
        #expect(writer.ask("PING\r\n", "+PONG\r\n"))
        let value = [UInt8](repeating: 0x61, count: 64 << 20)
        let start = bootInstant()
        blocker.send("DEBUG SLEEP 1\r\n")
        SystemClock.sleep(.milliseconds(100))
        writer.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$\(value.count)\r\n")
        writer.send(value)
        #expect(bootInstant() - start >= .milliseconds(900))
        #expect(writer.ask("\r\n", "+OK\r\n"))
        #expect(blocker.receives("+OK\r\n"))
    }

    @Test func `three nodes serve as one, even if one stops`() throws {
        let directories = (0..<3).map { _ in TemporaryDirectory() }
        let ports = try (0..<6).map { _ in try RunningNode.freePort() }
        let members = (0..<3).map { "n\($0 + 1)=127.0.0.1:\(ports[3 + $0])" }
        func start(_ i: Int) throws -> RunningNode {
            try RunningNode(
                directories[i], port: ports[i],
                """
                cluster-port \(ports[3 + i])
                node-name n\(i + 1)
                initial-cluster \(members.joined(separator: ","))
                """)
        }
        var nodes = try (0..<3).map(start)
        for i in 0..<3 { #expect(try nodes[i].client().ask("SET k\(i) v\(i)\r\n", "+OK\r\n")) }
        let all = "*3\r\n" + (0..<3).map { bulk("v\($0)") }.joined()
        for node in nodes { #expect(try node.client().ask("MGET k0 k1 k2\r\n", all)) }
        for leaver in 0..<3 {
            #expect(nodes[leaver].stop() == 0)
            let survivor = try nodes[(leaver + 1) % 3].client()
            #expect(survivor.ask("SET k\(leaver) w\r\nGET k\(leaver)\r\n", "+OK\r\n\(bulk("w"))"))
            nodes[leaver] = try start(leaver)
            #expect(try nodes[leaver].client().ask("GET k\(leaver)\r\n", bulk("w")))
        }
        for node in nodes { node.stop() }
    }
}
