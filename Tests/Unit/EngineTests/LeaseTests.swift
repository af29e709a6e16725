import Bytes
import Engine
import Raft
import Settings
import Testing

/// Reads with a lease, without one, and with one that ends at the wrong moment.
@Suite struct LeaseTests {
    /// Lets this much time pass on a node between its reads and the end of its turn.
    private func endTurn(
        _ cluster: EngineCluster, _ node: Int, after milliseconds: Int64
    ) -> EngineCluster {
        cluster.now.boot = cluster.now.boot + .milliseconds(milliseconds)
        cluster.now.wall += milliseconds
        cluster.nodes[node].process!.liveness.stampLoop(now: cluster.now.boot)
        cluster.turn(cluster.nodes[node])
        return cluster
    }

    @Test func `reads whose lease ends within the turn are discarded and repeated`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let client = try cluster.open(leader)
        #expect(cluster.ask("SET a 1\r\n", client) == "+OK\r\n")
        cluster.send("GET a\r\nGET none\r\nPING\r\nEXISTS a\r\nINCR a\r\nGET a\r\n", client)
        let before = cluster.nodes[leader].process!.engine.leaseReadsTakenBack
        _ = endTurn(cluster, leader, after: 290)
        #expect(cluster.nodes[leader].process!.engine.leaseReadsTakenBack > before)
        #expect(cluster.output(client) == "")
        var reply = ""
        let expected = "$1\r\n1\r\n$-1\r\n+PONG\r\n:1\r\n:2\r\n$1\r\n2\r\n"
        cluster.run(seconds: 5) {
            reply += cluster.output(client)
            return reply.utf8.count >= expected.utf8.count
        }
        #expect(reply == expected)
    }

    @Test func `a suppressed reply stays suppressed when its read is repeated`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let client = try cluster.open(leader)
        #expect(cluster.ask("SET a 1\r\n", client) == "+OK\r\n")
        cluster.send("CLIENT REPLY SKIP\r\nGET a\r\nGET none\r\n", client)
        _ = endTurn(cluster, leader, after: 290)
        var reply = cluster.output(client)
        #expect(reply == "")
        cluster.run(milliseconds: 2000)
        reply += cluster.output(client)
        #expect(reply == "$-1\r\n")
    }

    @Test func `a peer's reads are discarded too`() throws {
        // One of two followers would confirm its reads itself.
        let cluster = try EngineCluster.formed(nodes: 5)
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let client = try cluster.open(node)
        #expect(cluster.ask("SET a 1\r\n", client) == "+OK\r\n")
        cluster.send(String(repeating: "GET a\r\n", count: 20), client)
        cluster.turn(cluster.nodes[node])
        // The frame is on its way. The turn in which the leader receives it takes too long.
        for wire in cluster.wires where Set(wire.ends) == [leader, node] {
            let side = wire.ends[0] == leader ? 0 : 1
            let bytes = wire.pipes[side]
            wire.pipes[side] = []
            cluster.nodes[leader].process!.engine.receive(
                bytes.span, link: wire.link, now: cluster.now)
        }
        let before = cluster.nodes[leader].process!.engine.leaseReadsTakenBack
        _ = endTurn(cluster, leader, after: 290)
        #expect(cluster.nodes[leader].process!.engine.leaseReadsTakenBack > before)
        var reply = ""
        cluster.run(seconds: 5) {
            reply += cluster.output(client)
            return reply.utf8.count >= 140
        }
        #expect(reply == String(repeating: "$1\r\n1\r\n", count: 20))
    }

    @Test func `a deposed leader answers no read from stale state`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let node = cluster.follower()
        let old = try cluster.open(leader)
        let new = try cluster.open(node)
        #expect(cluster.ask("SET a old\r\n", old) == "+OK\r\n")
        cluster.isolate(leader)
        #expect(cluster.expect("+OK\r\n", to: "SET a new\r\n", new) == nil)
        cluster.send("GET a\r\n", old)
        cluster.run(milliseconds: 1000)
        #expect(cluster.output(old) == "")
        cluster.heal()
        var reply = ""
        cluster.run(seconds: 4) {
            reply += cluster.output(old)
            return !reply.isEmpty
        }
        #expect(reply == "$3\r\nnew\r\n")
    }

    @Test func `a promise survives a restart with a shorter election-timeout`() throws {
        let cluster = try EngineCluster.formed { $0.electionTimeout = .seconds(2) }
        let leader = cluster.leader()!
        let others = cluster.nodes.indices.filter { $0 != leader }
        let old = try cluster.open(leader)
        #expect(cluster.ask("SET a old\r\n", old) == "+OK\r\n")
        cluster.run(milliseconds: 200)
        cluster.isolate(leader)
        let isolated = cluster.now.boot
        for node in others {
            cluster.stop(node)
            cluster.nodes[node].configuration.electionTimeout = .milliseconds(300)
            try cluster.start(node)
        }
        #expect(cluster.run { others.contains { cluster.replica($0)?.role == .leader } })
        let new = try cluster.open(others[0])
        #expect(cluster.expect("+OK\r\n", to: "SET a new\r\n", new) == nil)
        // The old leader still relies on the promise, and does not know that there is a new leader.
        #expect(cluster.now.boot - isolated > .milliseconds(1800))
        #expect(cluster.ask("GET a\r\n", old, milliseconds: 100) != "$3\r\nold\r\n")
        // No longer promise is left, so the next start uses the configured timeout.
        cluster.heal()
        cluster.run(milliseconds: 4000)
        for node in others { cluster.stop(node) }
        let stopped = cluster.now.boot
        for node in others { try cluster.start(node) }
        #expect(cluster.run { cluster.leader() != nil && cluster.leader() != leader })
        #expect(cluster.now.boot - stopped < .milliseconds(1500))
    }

    @Test(arguments: [true, false]) func `a key that was seen expired never comes back`(lease: Bool)
        throws
    {
        let cluster = try EngineCluster.formed { $0.readLease = lease ? .yes : .no }
        for node in 0..<3 {
            let client = try cluster.open(node)
            #expect(cluster.expect("+OK\r\n", to: "SET k v PX 60\r\n", client) == nil)
            // Many reads poll the key at once. After one sees that it has expired, no later read
            // finds it.
            var reply = ""
            for _ in 0..<40 {
                cluster.send(String(repeating: "EXISTS k\r\n", count: 5), client)
                cluster.step()
                reply += cluster.output(client)
            }
            cluster.run(seconds: 2) {
                reply += cluster.output(client)
                return reply.utf8.count >= 800
            }
            let digits = reply.filter { $0 == "0" || $0 == "1" }
            #expect(digits.count == 200)
            #expect(!digits.contains("01") && digits.contains("10"))
            // Without reads, the key is deleted anyway.
            #expect(cluster.expect("+OK\r\n", to: "SET k2 v PX 50\r\n", client) == nil)
            cluster.run(milliseconds: 300)
            #expect(cluster.ask("DBSIZE\r\n", client) == ":0\r\n")
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [true, false]) func `a single node answers any sequence of commands at once`(
        lease: Bool
    ) throws {
        let cluster = try EngineCluster.formed(nodes: 1) { $0.readLease = lease ? .yes : .no }
        let client = try cluster.open(0)
        _ = cluster.ask("SET a 1\r\n", client)
        let began = cluster.now.boot
        #expect(
            cluster.expect(
                "$1\r\na\r\n:1\r\n+OK\r\n$1\r\n2\r\n:3\r\n$1\r\na\r\n:1\r\n+OK\r\n",
                to:
                    "RANDOMKEY\r\nDBSIZE\r\nSET a 2\r\nGET a\r\nINCR a\r\nRANDOMKEY\r\nDBSIZE\r\nFLUSHALL\r\n",
                client) == nil)
        // Steps are 5 ms; no command may wait for a timer.
        #expect(cluster.now.boot - began <= .milliseconds(60))
    }
}
