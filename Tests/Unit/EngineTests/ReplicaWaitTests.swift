import Bytes
import Engine
import Settings
import Testing

/// WAIT: the reply is the number of other nodes that have the client's writes on disk.
@Suite struct ReplicaWaitTests {
    @Test func `the reply comes at once, through every node`() throws {
        let cluster = try EngineCluster.formed()
        for node in 0..<3 {
            let client = try cluster.open(node)
            #expect(
                cluster.expect("+OK\r\n:2\r\n", to: "SET k \(node)\r\nWAIT 2 0\r\n", client) == nil)
            #expect(cluster.expect(":2\r\n", to: "WAIT 0 0\r\n", client) == nil)
        }
    }

    @Test func `a node that is cut off does not count until it is back`() throws {
        let cluster = try EngineCluster.formed()
        let lost = cluster.follower()
        let client = try cluster.open(try #require(cluster.leader()))
        cluster.isolate(lost)
        #expect(cluster.expect("+OK\r\n:1\r\n", to: "SET k v\r\nWAIT 1 0\r\n", client) == nil)
        #expect(cluster.ask("WAIT 2 300\r\nGET k\r\n", client, milliseconds: 290) == "")
        #expect(cluster.expect(":1\r\n$1\r\nv\r\n", to: "", client, seconds: 0.1) == nil)
        #expect(cluster.ask("WAIT 2 0\r\n", client, milliseconds: 3000) == "")
        cluster.heal()
        #expect(cluster.expect(":2\r\n", to: "", client) == nil)
    }

    /// What others write meanwhile does not prolong the wait.
    @Test func `only the writes before it count`() throws {
        let cluster = try EngineCluster.formed()
        let (client, other) = (try cluster.open(0), try cluster.open(1))
        let lost = cluster.follower()
        cluster.isolate(lost)
        cluster.run(milliseconds: 50)
        cluster.send("SET k v\r\nWAIT 2 0\r\n", client)
        cluster.run(milliseconds: 100)
        cluster.heal()
        var (rounds, replies) = (0, "")
        while !replies.hasSuffix(":2\r\n"), rounds < 5000 {
            rounds += 1
            replies += cluster.output(client)
            if rounds % 2 == 0 { cluster.send("INCR n\r\n", other) }
            cluster.step()
        }
        #expect(rounds < 5000)
    }

    @Test func `CLIENT UNBLOCK ends it`() throws {
        let cluster = try EngineCluster.formed()
        cluster.isolate(cluster.follower())
        let node = try #require(cluster.leader())
        let (client, other) = (try cluster.open(node), try cluster.open(node))
        let id = cluster.ask("CLIENT ID\r\n", client).dropFirst().dropLast()
        for (reason, reply) in [
            ("", ":1\r\n"), (" TIMEOUT", ":1\r\n"),
            (" ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"),
        ] {
            #expect(cluster.ask("WAIT 2 0\r\n", client, milliseconds: 200) == "")
            #expect(cluster.expect(":1\r\n", to: "CLIENT UNBLOCK \(id)\(reason)\r\n", other) == nil)
            #expect(cluster.expect(reply, to: "", client, seconds: 0.2) == nil)
            #expect(cluster.expect(":0\r\n", to: "CLIENT UNBLOCK \(id)\r\n", other) == nil)
        }
    }

    /// Whether the leader has answered once by then or not.
    @Test(arguments: [0, 200])
    func `a client that is gone does not wait on`(milliseconds: Int) throws {
        let cluster = try EngineCluster.formed()
        cluster.isolate(cluster.follower())
        let client = try cluster.open(try #require(cluster.leader()))
        cluster.send("WAIT 2 0\r\n", client)
        if milliseconds > 0 { cluster.run(milliseconds: milliseconds) }
        cluster.nodes[client.node].process?.engine.inputEnded(client.session, now: cluster.now)
        cluster.run(milliseconds: 50)
        #expect(cluster.isClosed(client))
    }

    @Test func `wrong arguments, and MULTI`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        for (command, reply) in [
            ("WAIT a 0", "-ERR value is not an integer or out of range\r\n"),
            ("WAIT 1 b", "-ERR timeout is not an integer or out of range\r\n"),
            ("WAIT 1 -1", "-ERR timeout is negative\r\n"),
            ("WAIT 1", "-ERR wrong number of arguments for 'wait' command\r\n"),
            ("WAIT -5 10", ":2\r\n"),
            ("MULTI", "+OK\r\n"),
            ("WAIT 0 0", "-ERR Command not allowed inside a transaction\r\n"),
        ] {
            #expect(cluster.expect(reply, to: command + "\r\n", client) == nil)
        }
    }

    @Test func `a node alone has no replicas`() throws {
        let cluster = try EngineCluster.formed(nodes: 1)
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n:0\r\n", to: "SET k v\r\nWAIT 0 0\r\n", client) == nil)
        #expect(cluster.ask("WAIT 1 100\r\n", client, milliseconds: 95) == "")
        #expect(cluster.expect(":0\r\n", to: "", client, seconds: 0.1) == nil)
    }
}
