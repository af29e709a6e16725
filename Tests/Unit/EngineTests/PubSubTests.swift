import Bytes
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore

/// SUBSCRIBE, PUBLISH and PUBSUB on one node and on several.
@Suite struct PubSubTests {
    private func message(_ channel: String, _ text: String) -> String {
        command("message", channel, text)
    }

    private func confirmation(_ kind: String, _ name: String, _ count: Int) -> String {
        "*3\r\n$\(kind.count)\r\n\(kind)\r\n$\(name.count)\r\n\(name)\r\n:\(count)\r\n"
    }

    // MARK: One node

    /// The replies are those of redis-server 7.0.15.
    @Test func `a subscribed client uses RESP2`() throws {
        let node = try SingleNode()
        let client = try node.open()
        let refusal =
            "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
        for (request, reply) in [
            ("UNSUBSCRIBE", "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n"),
            ("PUNSUBSCRIBE x", confirmation("punsubscribe", "x", 0)),
            (
                "SUBSCRIBE a a b",
                confirmation("subscribe", "a", 1) + confirmation("subscribe", "a", 1)
                    + confirmation("subscribe", "b", 2)
            ),
            (
                "PSUBSCRIBE a* *",
                confirmation("psubscribe", "a*", 3) + confirmation("psubscribe", "*", 4)
            ),
            ("SSUBSCRIBE s", confirmation("ssubscribe", "s", 1)),
            ("GET x", "-ERR Can't execute 'get': \(refusal)\r\n"),
            ("get", "-ERR wrong number of arguments for 'get' command\r\n"),
            ("config get x", "-ERR Can't execute 'config|get': \(refusal)\r\n"),
            ("PUBLISH a x", "-ERR Can't execute 'publish': \(refusal)\r\n"),
            ("PING", "*2\r\n$4\r\npong\r\n$0\r\n\r\n"),
            ("PING hi", "*2\r\n$4\r\npong\r\n$2\r\nhi\r\n"),
            ("PING a b", "-ERR wrong number of arguments for 'ping' command\r\n"),
            ("SUNSUBSCRIBE", confirmation("sunsubscribe", "s", 0)),
            (
                "UNSUBSCRIBE zz a",
                confirmation("unsubscribe", "zz", 4) + confirmation("unsubscribe", "a", 3)
            ),
            ("UNSUBSCRIBE", confirmation("unsubscribe", "b", 2)),
            (
                "PUNSUBSCRIBE",
                confirmation("punsubscribe", "a*", 1) + confirmation("punsubscribe", "*", 0)
            ),
            ("GET x", "$-1\r\n"), ("PING", "+PONG\r\n"),
            ("CLIENT REPLY OFF", ""), ("SUBSCRIBE q", confirmation("subscribe", "q", 1)),
            ("RESET", "+RESET\r\n"), ("GET x", "$-1\r\n"),
        ] { #expect(node.ask("\(request)\r\n", client) == reply, "\(request)") }
    }

    @Test func `in RESP3 messages are pushes, and all commands are allowed`() throws {
        let node = try SingleNode()
        let client = try node.open()
        _ = node.ask("HELLO 3\r\n", client)
        #expect(
            node.ask("SUBSCRIBE a\r\nPSUBSCRIBE a*\r\nSSUBSCRIBE s\r\n", client)
                == ">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"
                + ">3\r\n$10\r\npsubscribe\r\n$2\r\na*\r\n:2\r\n"
                + ">3\r\n$10\r\nssubscribe\r\n$1\r\ns\r\n:1\r\n")
        // Its own messages follow the reply.
        #expect(
            node.ask("PUBLISH a hello\r\n", client)
                == ":2\r\n>3\r\n$7\r\nmessage\r\n$1\r\na\r\n$5\r\nhello\r\n"
                + ">4\r\n$8\r\npmessage\r\n$2\r\na*\r\n$1\r\na\r\n$5\r\nhello\r\n")
        #expect(
            node.ask("SPUBLISH s x\r\n", client)
                == ":1\r\n>3\r\n$8\r\nsmessage\r\n$1\r\ns\r\n$1\r\nx\r\n")
        #expect(node.ask("GET a\r\nPING\r\n", client) == "_\r\n+PONG\r\n")
        let list = node.ask("CLIENT LIST TYPE pubsub\r\n", client)
        #expect(list.contains(" flags=P db=0 sub=1 psub=1 ssub=1 "))
        #expect(!node.ask("CLIENT LIST TYPE normal\r\n", client).contains("id="))
        // What was published before comes ahead of the confirmation, and nothing behind it.
        #expect(
            node.ask("PUBLISH a 1\r\nUNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nPUBLISH a 2\r\n", client)
                == ":2\r\n>3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n1\r\n"
                + ">4\r\n$8\r\npmessage\r\n$2\r\na*\r\n$1\r\na\r\n$1\r\n1\r\n"
                + ">3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:1\r\n"
                + ">3\r\n$12\r\npunsubscribe\r\n$2\r\na*\r\n:0\r\n:0\r\n")
    }

    @Test func `PUBSUB lists subscriptions`() throws {
        let node = try SingleNode()
        let (one, two, asker) = (try node.open(), try node.open(), try node.open())
        _ = node.ask("SUBSCRIBE a b\r\nPSUBSCRIBE q*\r\nSSUBSCRIBE s\r\n", one)
        _ = node.ask("SUBSCRIBE a\r\nPSUBSCRIBE q* r*\r\n", two)
        for (request, reply) in [
            ("CHANNELS", "*2\r\n$1\r\na\r\n$1\r\nb\r\n"), ("CHANNELS b*", "*1\r\n$1\r\nb\r\n"),
            ("NUMSUB a x a", "*6\r\n$1\r\na\r\n:2\r\n$1\r\nx\r\n:0\r\n$1\r\na\r\n:2\r\n"),
            ("NUMSUB", "*0\r\n"), ("NUMPAT", ":2\r\n"), ("SHARDCHANNELS", "*1\r\n$1\r\ns\r\n"),
            ("SHARDNUMSUB s", "*2\r\n$1\r\ns\r\n:1\r\n"),
            (
                "CHANNELS a b",
                "-ERR unknown subcommand or wrong number of arguments for 'CHANNELS'. Try PUBSUB HELP.\r\n"
            ),
        ] { #expect(node.ask("PUBSUB \(request)\r\n", asker) == reply, "\(request)") }
        let info = node.ask("INFO stats\r\n", asker)
        #expect(info.contains("pubsub_channels:2\r\npubsub_patterns:2\r\npubsubshard_channels:1"))
        node.engine.close(one)
        node.engine.close(two)
        #expect(node.ask("PUBSUB CHANNELS\r\nPUBSUB NUMPAT\r\n", asker) == "*0\r\n:0\r\n")
    }

    @Test func `a transaction publishes after its commit`() throws {
        let node = try SingleNode()
        let (client, publisher) = (try node.open(), try node.open())
        _ = node.ask("SUBSCRIBE a\r\n", client)
        node.isDiskFast = false
        #expect(
            node.ask("MULTI\r\nSET k 1\r\nPUBLISH a x\r\nPUBLISH b x\r\nEXEC\r\n", publisher)
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n")
        #expect(node.output(client) == "")
        node.isDiskFast = true
        #expect(node.ask("", publisher) == "*3\r\n+OK\r\n:1\r\n:0\r\n")
        #expect(node.output(client) == message("a", "x"))
        #expect(
            node.ask("MULTI\r\nSUBSCRIBE a\r\n", publisher)
                == "+OK\r\n-ERR Command not allowed inside a transaction\r\n")
    }

    @Test func `a subscriber that does not read is closed at its own limit`() throws {
        var configuration = Configuration()
        configuration.clientOutputBufferLimit.pubsub.hardBytes = 100_000
        let node = try SingleNode(configuration)
        let (slow, reader, publisher) = (try node.open(), try node.open(), try node.open())
        _ = node.ask("SUBSCRIBE a\r\n", slow)
        _ = node.ask("SUBSCRIBE a\r\n", reader)
        let text = String(repeating: "v", count: 10_000)
        for _ in 0..<9 {
            #expect(node.ask("PUBLISH a \(text)\r\n", publisher) == ":2\r\n")
            #expect(node.output(reader) == message("a", text))
        }
        #expect(node.engine.outbox.sessionsToDrop.isEmpty)
        #expect(node.ask("PUBLISH a \(text)\r\n", publisher) == ":2\r\n")
        #expect(node.engine.outbox.sessionsToDrop == [slow])
        node.engine.close(slow)
        #expect(node.ask("PUBLISH a \(text)\r\n", publisher) == ":1\r\n")
    }

    // MARK: Several nodes

    private func subscribers(_ cluster: EngineCluster, _ request: String) throws
        -> [EngineCluster.Client]
    {
        try cluster.nodes.indices.map { node in
            let client = try cluster.open(node)
            _ = cluster.ask("\(request)\r\n", client, milliseconds: 50)
            return client
        }
    }

    @Test func `a message reaches the subscribers of all nodes, in order`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try subscribers(cluster, "SUBSCRIBE a\r\nPSUBSCRIBE [a-b]")
        for node in cluster.nodes.indices {
            let publisher = try cluster.open(node)
            var expected = ""
            for number in 0..<20 {
                cluster.send("PUBLISH a \(number)\r\nPUBLISH b \(number)\r\n", publisher)
                expected += message("a", "\(number)")
                expected += command("pmessage", "[a-b]", "a", "\(number)")
                expected += command("pmessage", "[a-b]", "b", "\(number)")
            }
            cluster.run(milliseconds: 50)
            let replies = String(repeating: ":6\r\n:3\r\n", count: 20)
            #expect(cluster.output(publisher) == replies)
            for client in clients { #expect(cluster.output(client) == expected) }
            #expect(
                cluster.ask("PUBSUB NUMSUB a\r\nPUBSUB NUMPAT\r\n", publisher, milliseconds: 50)
                    == "*2\r\n$1\r\na\r\n:3\r\n:1\r\n")
        }
        cluster.nodes[0].process?.engine.close(clients[0].session)
        cluster.run(milliseconds: 20)
        let publisher = try cluster.open(2)
        #expect(cluster.ask("PUBLISH a x\r\n", publisher, milliseconds: 50) == ":4\r\n")
    }

    @Test func `long messages keep their place among short ones`() throws {
        let cluster = try EngineCluster.formed()
        let client = try subscribers(cluster, "SUBSCRIBE a")[0]
        let publisher = try cluster.open(1)
        let long = String(repeating: "0123456789", count: 150_000)
        let texts = ["one", long, "two", String(long.dropLast()), "three"]
        cluster.send(texts.map { command("PUBLISH", "a", $0) }.joined(), publisher)
        let expected = texts.map { message("a", $0) }.joined()
        var output = ""
        cluster.run(seconds: 5) {
            output += cluster.output(client)
            return output.utf8.count >= expected.utf8.count
        }
        #expect(output == expected)
    }

    @Test func `SUBSCRIBE is answered when the other live nodes know it`() throws {
        let cluster = try EngineCluster.formed()
        let (client, publisher) = (try cluster.open(0), try cluster.open(1))
        // What node 3 would answer is held back, and it still seems to be alive for a while.
        cluster.hold(from: 2, to: 0)
        cluster.send("SUBSCRIBE a\r\nPING\r\n", client)
        cluster.run(milliseconds: 100)
        #expect(cluster.output(client) == "")
        #expect(cluster.ask("PUBLISH a x\r\n", publisher, milliseconds: 50) == ":1\r\n")
        #expect(cluster.output(client) == "")
        cluster.run(milliseconds: 400)
        #expect(
            cluster.output(client)
                == confirmation("subscribe", "a", 1) + message("a", "x")
                + "*2\r\n$4\r\npong\r\n$0\r\n\r\n")
        cluster.heal()
        cluster.stop(2)
        #expect(
            cluster.steps("SUBSCRIBE b\r\n", client, until: confirmation("subscribe", "b", 2)) < 100
        )
    }

    @Test func `a new link brings all subscriptions, and no message twice`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try subscribers(cluster, "SUBSCRIBE a")
        let names = (0..<3000).map { "\($0)" + String(repeating: "x", count: 200) }
        let arguments = names.map { "$\($0.utf8.count)\r\n\($0)\r\n" }
        cluster.send(
            "*\(names.count + 1)\r\n$9\r\nSUBSCRIBE\r\n" + arguments.joined(), clients[0])
        cluster.run(milliseconds: 200)
        _ = cluster.output(clients[0])
        let publisher = try cluster.open(1)
        #expect(cluster.ask("PUBLISH a 1\r\n", publisher, milliseconds: 50) == ":3\r\n")
        cluster.breakWires(0, 1)
        #expect(cluster.ask("PUBSUB NUMSUB a\r\n", publisher, milliseconds: 10).hasSuffix(":2\r\n"))
        cluster.run(milliseconds: 300)
        for name in [names[0], names[2999]] {
            #expect(cluster.ask("PUBLISH \(name) x\r\n", publisher, milliseconds: 50) == ":1\r\n")
            #expect(
                cluster.output(clients[0]).hasSuffix(message(name, "x")))
        }
        #expect(cluster.ask("PUBLISH a 2\r\n", publisher, milliseconds: 50) == ":3\r\n")
        #expect(cluster.output(clients[0]) == message("a", "2"))
        #expect(cluster.output(clients[2]) == message("a", "1") + message("a", "2"))
    }

    @Test func `publishers wait for a node that does not keep up`() throws {
        let cluster = try EngineCluster.formed(nodes: 2)
        let client = try subscribers(cluster, "SUBSCRIBE a")[0]
        let publisher = try cluster.open(1)
        let text = String(repeating: "x", count: 100_000)
        // Nothing arrives at node 1, which still seems to be alive for a while.
        cluster.hold(from: 1, to: 0)
        cluster.send(String(repeating: command("PUBLISH", "a", text), count: 100), publisher)
        cluster.run(milliseconds: 100)
        let early = cluster.output(publisher).utf8.count / 4
        #expect(40...45 ~= early)
        cluster.heal()
        var (replies, messages) = (early, 0)
        cluster.run(seconds: 3) {
            replies += cluster.output(publisher).utf8.count / 4
            messages += cluster.output(client).utf8.count
            return replies == 100 && messages == 100 * message("a", text).utf8.count
        }
        #expect(replies == 100)
        #expect(messages == 100 * message("a", text).utf8.count)
    }

    /// Each is more than may wait for a slow node.
    @Test func `large transactions deliver all their messages to a healthy node`() throws {
        let cluster = try EngineCluster.formed()
        let (publisher, subscriber) = (try cluster.open(0), try cluster.open(1))
        _ = cluster.ask("SUBSCRIBE a\r\n", subscriber)
        let text = String(repeating: "v", count: 1 << 20)
        let transaction =
            "MULTI\r\n" + String(repeating: command("PUBLISH", "a", text), count: 40) + "EXEC\r\n"
        cluster.send(transaction + transaction, publisher)
        let expected = 80 * message("a", text).utf8.count
        var received = 0
        cluster.run(seconds: 10) {
            received += cluster.outputBytes(subscriber).count
            return received >= expected
        }
        #expect(received == expected)
        #expect(!cluster.lines.contains { $0.contains("messages-dropped") })
    }
}
