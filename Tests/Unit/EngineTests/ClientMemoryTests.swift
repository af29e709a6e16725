import Bytes
import PeerProtocol
import Peers
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore

/// Limits on the reply buffer of one client, and on the memory of all clients together.
@Suite struct ClientMemoryTests {
    /// Three nodes with a list of a thousand elements of a thousand bytes.
    private func cluster(clients share: Int) throws -> EngineCluster {
        let cluster = try EngineCluster.formed { $0.maxMemoryClients = .bytes(share) }
        let client = try cluster.open(0)
        let element = String(repeating: "e", count: 1000)
        let push = command("RPUSH", "jobs", element, element, element, element, element)
        for count in 1...200 {
            #expect(cluster.expect(":\(count * 5)\r\n", to: push, client) == nil)
        }
        return cluster
    }

    @Test(arguments: ["transaction", "once"], [0, 1, 2])
    func `a long reply to a logged command reaches its client`(form: String, node: Int)
        throws
    {
        let cluster = try cluster(clients: 64 << 20)
        let client = try cluster.open(node)
        let read = command("LRANGE", "jobs", "0", "-1")
        if form == "transaction" {
            let reply = cluster.ask(
                command("MULTI") + read + read + command("INCR", "n") + command("SELECT", "0")
                    + command("EXEC"), client)
            let queued = String(repeating: "+QUEUED\r\n", count: 4)
            #expect(reply.hasPrefix("+OK\r\n\(queued)*4\r\n*1000\r\n"))
            // Replies to the node's own commands are in order.
            #expect(reply.hasSuffix("e\r\n:1\r\n+OK\r\n"))
            #expect(reply.utf8.count > 2_000_000)
        } else {
            let id = cluster.ask(command("SKEIN.SESSION", "OPEN"), client)
                .split(separator: "\r\n")[1]
            let once = command("SKEIN.ONCE", String(id), "1", "LRANGE", "jobs", "0", "-1")
            let reply = cluster.ask(once, client)
            #expect(reply.hasPrefix("*1000\r\n") && reply.utf8.count > 1_000_000)
            // No session keeps a reply of this length.
            let again = cluster.ask(once, try cluster.open((node + 1) % 3))
            #expect(again.hasPrefix("-ONCEDONE "), "\(again.prefix(100))")
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [0, 1, 2])
    func `a reply over the limit closes only its connection`(node: Int) throws {
        let cluster = try cluster(clients: 4 << 20)
        let read = command("LRANGE", "jobs", "0", "-1")
        let many = String(repeating: read, count: 20)
        let requests = [
            command("MULTI") + many + command("INCR", "n") + command("EXEC"),
            command("SADD", "t", String(repeating: "m", count: 1000))
                + command("SRANDMEMBER", "t", "-4000000"),
            command("MULTI") + command("SRANDMEMBER", "t", "-4000000") + command("SPOP", "t")
                + command("EXEC"),
        ]
        for request in requests {
            let client = try cluster.open(node)
            cluster.send(request, client)
            #expect(cluster.run(seconds: 5) { cluster.isClosed(client) })
        }
        let other = try cluster.open(node)
        // The transactions took effect.
        #expect(cluster.expect("$1\r\n1\r\n", to: "GET n\r\n", other) == nil)
        #expect(cluster.expect(":0\r\n", to: "EXISTS t\r\n", other) == nil)
        let stats = cluster.ask("INFO stats\r\n", other)
        #expect(stats.contains("client_output_buffer_limit_disconnections:3\r\n"))
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a client that stops reading above the soft limit is closed in time`() throws {
        var configuration = Configuration()
        configuration.clientOutputBufferLimit.normal = .init(
            hardBytes: 0, softBytes: 1000, softSeconds: 3)
        let node = try SingleNode(configuration)
        let (stuck, small) = (try node.open(), try node.open())
        // The kernel takes nothing more, so the host has nothing more to tell.
        node.engine.outputQueued(1001, for: stuck, now: node.now)
        node.engine.outputQueued(1000, for: small, now: node.now)
        var dropped: [SessionID] = []
        for second in 1...5 {
            node.advance(milliseconds: 1000)
            node.engine.update(HostFacts(), now: node.now)
            node.endTurn()
            dropped += node.engine.outbox.sessionsToDrop
            node.engine.outbox.sessionsToDrop.removeAll()
            #expect(dropped == (second > 3 ? [stuck] : []), "after \(second) s")
        }
    }

    @Test(arguments: [false, true])
    func `a client gets no reply after those that were discarded`(isKilled: Bool) throws {
        var configuration = Configuration()
        configuration.clientOutputBufferLimit.normal = .init(
            hardBytes: 1000, softBytes: 0, softSeconds: 0)
        let node = try SingleNode(configuration)
        let (client, other) = (try node.open(), try node.open())
        node.send("PING\r\nINCR n\r\n", client)
        node.endTurn()
        // Within one turn, the reply to PING is discarded, and the reply to INCR arrives.
        if isKilled {
            node.engine.outputQueued(1, for: client, now: node.now)
            node.send("CLIENT KILL TYPE normal\r\n", other)
        } else {
            node.engine.outputQueued(1001, for: client, now: node.now)
        }
        node.makeDurable()
        #expect(node.output(client) == "")
        #expect(node.ask("GET n\r\n", other).hasSuffix("$1\r\n1\r\n"))
    }

    @Test(arguments: ["killed", "half-closed", "dropped"])
    func `a client that is being closed pops no element`(cause: String) throws {
        var configuration = Configuration()
        configuration.clientOutputBufferLimit.normal = .init(
            hardBytes: 1000, softBytes: 0, softSeconds: 0)
        let node = try SingleNode(configuration)
        let (worker, other) = (try node.open(), try node.open())
        #expect(node.ask("BLPOP jobs 0\r\n", worker) == "")
        switch cause {
        case "killed": node.send("CLIENT KILL TYPE normal\r\n", other)
        case "half-closed": node.engine.inputEnded(worker, now: node.now)
        default: node.engine.outputQueued(1001, for: worker, now: node.now)
        }
        node.send("RPUSH jobs job\r\n", other)
        node.endTurn()
        node.engine.close(worker)
        node.makeDurable()
        #expect(node.output(other).hasSuffix(":1\r\n"))
        #expect(node.ask("LLEN jobs\r\n", other) == ":1\r\n")
    }

    @Test func `the input of a closing client is freed before its replies`() throws {
        var configuration = Configuration()
        configuration.maxMemoryClients = .bytes(4 << 20)
        let node = try SingleNode(configuration)
        let (leaving, other) = (try node.open(), try node.open())
        let unfinished = "*2\r\n$4\r\nECHO\r\n$9000000\r\n"
        node.send("PING\r\nBLPOP jobs 0\r\n", leaving)
        for _ in 0..<3 { node.turn() }
        node.send(unfinished + String(repeating: "x", count: 3 << 20), leaving)
        node.engine.inputEnded(leaving, now: node.now)
        node.send(unfinished + String(repeating: "x", count: 2 << 20), other)
        node.endTurn()
        #expect(node.output(leaving) == "+PONG\r\n")
        #expect(node.ask("INFO stats\r\n", try node.open()).contains("evicted_clients:0\r\n"))
    }

    @Test func `the output limit counts only the client's own replies`() throws {
        let cluster = try EngineCluster.formed(nodes: 1) {
            $0.clientOutputBufferLimit.normal.hardBytes = 200_000
        }
        let workers = try (0..<5).map { _ in try cluster.open(0) }
        let job = String(repeating: "j", count: 100_000)
        #expect(
            cluster.ask(command("RPUSH", "jobs", job, job, job, job, job), workers[0]) == ":5\r\n")
        for worker in workers { cluster.send("LPOP jobs\r\n", worker) }
        cluster.run(milliseconds: 100)
        #expect(workers.allSatisfy { cluster.outputBytes($0).count == 100_011 })
    }

    @Test func `a deep pipeline leaves space for the replies of others`() throws {
        let cluster = try EngineCluster.formed(nodes: 1) { $0.maxMemoryClients = .bytes(4 << 20) }
        let (greedy, other) = (try cluster.open(0), try cluster.open(0))
        let value = String(repeating: "v", count: 100_000)
        #expect(cluster.ask(command("SET", "k", value), other) == "+OK\r\n")
        cluster.send(String(repeating: "GETEX k\r\n", count: 500), greedy)
        #expect(cluster.ask("GETDEL k\r\n", other).utf8.count == 100_011)
        #expect(cluster.isClosed(greedy))
    }

    /// A snapshot may replace the entry there, so the follower cannot count on its own replica.
    @Test func `the leader relays a reply to a follower that lacks the entry`() throws {
        let cluster = try EngineCluster.formed()
        let follower = cluster.follower()
        let (client, job) = (try cluster.open(follower), String(repeating: "j", count: 10_000))
        #expect(cluster.ask(command("RPUSH", "jobs", job), client) == ":1\r\n")
        cluster.replace = { frame, _, to in
            to == follower && (try? PeerFrame(in: frame.span))?.kind == .raft ? nil : frame
        }
        #expect(cluster.ask("LPOP jobs\r\n", client).utf8.count == 10_010)
    }

    @Test func `replies to a peer that reads nothing stay within the budget`() throws {
        let cluster = try EngineCluster(nodes: 2, groups: 1, seed: 0) {
            $0.replicationFactor = 1
            $0.maxMemoryClients = .bytes(16 << 20)
        }
        try #require(cluster.run { cluster.leader() != nil })
        cluster.run(milliseconds: 500)
        let leader = try #require(cluster.leader())
        let process = try #require(cluster.nodes[leader].process)
        let value = String(repeating: "v", count: 100_000)
        #expect(cluster.ask(command("SET", "k", value), try cluster.open(leader)) == "+OK\r\n")
        for wire in cluster.wires { process.engine.outputQueued(8 << 20, for: wire.link) }
        for _ in 0..<40 {
            for _ in 0..<10 { cluster.send("GETEX k\r\n", try cluster.open(1 - leader)) }
            cluster.run(milliseconds: 3)
        }
        let queued = process.engine.peers.longReplyBytes
        #expect((15 << 20...20 << 20).contains(queued))
    }

    @Test func `a killed client's memory is free at once`() throws {
        var configuration = Configuration()
        configuration.maxMemoryClients = .bytes(4 << 20)
        let node = try SingleNode(configuration)
        let (victim, other) = (try node.open(), try node.open())
        node.engine.outputQueued(4_000_000, for: victim, now: node.now)
        #expect(node.ask("CLIENT LIST\r\n", other).contains(" omem=4000000 "))
        let echo = command("ECHO", String(repeating: "x", count: 500_000))
        #expect(node.ask("CLIENT KILL TYPE normal\r\n" + echo, other).utf8.count == 500_015)
    }

    @Test func `reads without a reply leave nothing counted`() throws {
        let node = try SingleNode(Configuration())
        #expect(node.ask("CLIENT REPLY OFF\r\nGET k\r\n", try node.open()) == "")
        let counted = node.engine.context.clientMemory.bytes
        #expect(counted == 0)
    }

    @Test func `the client that uses most memory is closed first`() throws {
        let cluster = try cluster(clients: 6 << 20)
        let leader = try #require(cluster.leader())
        let clients = try (0..<4).map { _ in try cluster.open(leader) }
        let process = try #require(cluster.nodes[leader].process)
        // The clients read nothing. Each has requested less than the limit, but all together more.
        for (at, client) in clients.enumerated() {
            process.window[client.session] = 0
            let count = [1, 3, 1, 1][at]
            cluster.send(
                String(repeating: command("LRANGE", "jobs", "0", "-1"), count: count), client)
            cluster.run(milliseconds: 50)
        }
        #expect(clients.map { cluster.isClosed($0) } == [false, false, false, false])
        cluster.send(command("LRANGE", "jobs", "0", "-1"), clients[0])
        cluster.run(milliseconds: 300)
        #expect(clients.map { cluster.isClosed($0) } == [false, true, false, false])
        let other = try cluster.open(leader)
        #expect(cluster.ask("INFO stats\r\n", other).contains("evicted_clients:1\r\n"))
    }

    @Test(arguments: [0, 1, 2])
    func `a client that sends its whole pipeline before it reads is served`(node: Int) throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(node)
        let process = try #require(cluster.nodes[node].process)
        process.window[client.session] = 0
        let value = String(repeating: "v", count: 1000)
        let piece = String(repeating: command("GETSET", "k", value), count: 50)
        // What the kernel accepts: nothing while the node does not read.
        for _ in 0..<200 {
            #expect(cluster.run(seconds: 5) { !process.paused.contains(client.session) })
            cluster.send(piece, client)
        }
        process.window[client.session] = nil
        process.engine.outbox.sessionsToFlush.append(client.session)
        process.hasEvents = true
        var bytes = 0
        let expected = 5 + 9999 * (1000 + 9)
        cluster.run(seconds: 10) {
            bytes += cluster.outputBytes(client).count
            return bytes >= expected
        }
        #expect(bytes == expected)
        #expect(!cluster.isClosed(client))
    }

    @Test func `commands without replies are pipelined`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        cluster.send("CLIENT REPLY OFF\r\n" + String(repeating: "INCR n\r\n", count: 3000), client)
        let other = try cluster.open(cluster.follower())
        let begun = cluster.now.boot
        #expect(
            cluster.run(seconds: 5) {
                cluster.ask("GET n\r\n", other, milliseconds: 5) == "$4\r\n3000\r\n"
            })
        #expect(cluster.now.boot - begun < .milliseconds(500))
        #expect(cluster.ask("CLIENT REPLY ON\r\nINCR n\r\n", client) == "+OK\r\n:3001\r\n")
    }
}
