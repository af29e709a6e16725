import Bytes
import Testing

@_spi(Admin) @testable import Engine

private let hour: Int64 = 3_600_000

/// Expiry in a cluster whose nodes disagree on the date.
@Suite struct ClockTests {
    private func leads(_ cluster: EngineCluster, _ node: Int) -> Bool {
        for _ in 0..<20 where cluster.leader() != node {
            guard let leader = cluster.leader() else { return false }
            cluster.isolate(leader)
            cluster.run { cluster.leader() != leader && cluster.leader() != nil }
            cluster.run(milliseconds: 700)
            cluster.heal()
            cluster.run { cluster.isServing() }
        }
        return cluster.leader() == node
    }

    private func time(_ reply: String) -> Int64 {
        Int64(reply.filter { $0 == "-" || $0.isNumber }) ?? .min
    }

    @Test(arguments: [hour, -30_000]) func `two seconds are two seconds on every leader`(
        _ offset: Int64
    ) throws {
        let cluster = try EngineCluster.formed()
        let (odd, other) = (0, 1)
        let client = try cluster.open(2)
        cluster.nodes[odd].wallOffset = offset
        #expect(leads(cluster, odd))
        #expect(cluster.ask(command("SET", "warm", "1"), client) == "+OK\r\n")
        for leader in [odd, other, odd] {
            #expect(leads(cluster, leader))
            #expect(
                cluster.ask(command("SET", "lock", "me", "PX", "2000", "NX"), client) == "+OK\r\n")
            let left = time(cluster.ask(command("PTTL", "lock"), client))
            #expect(left > 500 && left <= 2000)
            cluster.run(milliseconds: 2000)
            #expect(cluster.ask(command("GET", "lock"), client) == "$-1\r\n")
            // Absolute times follow the majority's wall clocks.
            let later = cluster.now.wall + 600_000
            #expect(cluster.ask(command("SET", "a", "1", "PXAT", "\(later)"), client) == "+OK\r\n")
            #expect(cluster.ask(command("PEXPIRETIME", "a"), client) == ":\(later)\r\n")
            #expect(cluster.ask(command("EXPIREAT", "a", "\(later / 1000)"), client) == ":1\r\n")
            let ttl = time(cluster.ask(command("PTTL", "a"), client))
            #expect(ttl > 595_000 && ttl <= 600_100)
        }
        let info = cluster.ask("INFO raft\r\n", client)
        #expect(info.contains("raft_peer_n1:") && info.contains("clock=wall"))
        #expect(info.contains("clock=ok"))
        #expect(info.contains("raft_clock:ok"))
        #expect(cluster.lines.contains { $0.contains("wall-clock-off node=n1") })
        #expect(!cluster.lines.contains { $0.contains("wall-clock-off node=n2") })
        cluster.nodes[odd].wallOffset = 0
        cluster.run(milliseconds: 3000)
        #expect(cluster.lines.contains { $0.contains("wall-clock-corrected node=n1") })
        #expect(cluster.run { cluster.isConverged() })
    }

    /// Standbys and Redis replicas learn of it from the same journal.
    @Test func `a change of the date invalidates copies of expiry times`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        _ = cluster.ask(command("SET", "a", "1", "PX", "20000"), client)
        _ = cluster.ask(command("HELLO", "3"), client)
        #expect(cluster.ask(command("CLIENT", "TRACKING", "ON"), client) == "+OK\r\n")
        #expect(time(cluster.ask(command("PEXPIRETIME", "a"), client)) > 0)
        cluster.run(milliseconds: 1000)
        #expect(cluster.ask(command("PING"), client) == "+PONG\r\n")
        for node in cluster.nodes { node.wallOffset = hour }
        cluster.run(milliseconds: 3000)
        #expect(cluster.ask(command("PING"), client).contains("invalidate"))
    }

    @Test(arguments: [hour, -hour]) func `keys keep their TTL if all clocks jump`(_ step: Int64)
        throws
    {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        #expect(cluster.ask(command("SET", "gone", "1", "PX", "100"), client) == "+OK\r\n")
        #expect(cluster.ask(command("GET", "gone"), client) == "$-1\r\n")
        #expect(cluster.ask(command("SET", "a", "1", "PX", "20000"), client) == "+OK\r\n")
        let date = time(cluster.ask(command("PEXPIRETIME", "a"), client))
        for node in cluster.nodes { node.wallOffset = step }
        cluster.run(milliseconds: 3000)
        #expect(cluster.ask(command("GET", "gone"), client) == "$-1\r\n")
        let left = time(cluster.ask(command("PTTL", "a"), client))
        #expect(left > 10_000 && left < 17_000)
        // The key expires at the same moment, which has another date now.
        let moved = time(cluster.ask(command("PEXPIRETIME", "a"), client))
        #expect(abs(moved - date - step) <= 200)
        // The log keeps how far log time is ahead of the date.
        for node in cluster.nodes.indices { cluster.stop(node) }
        for node in cluster.nodes.indices { try cluster.start(node) }
        #expect(cluster.run { cluster.isServing() })
        let again = try cluster.open(0)
        #expect(time(cluster.ask(command("PEXPIRETIME", "a"), again)) == moved)
        let rest = time(cluster.ask(command("PTTL", "a"), again))
        #expect(rest > 2000 && rest < left)
        cluster.run(milliseconds: Int(rest) + 200)
        #expect(cluster.ask(command("GET", "a"), again) == "$-1\r\n")
        #expect(cluster.run { cluster.isConverged() })
    }

    @Test func `clocks set back while no node runs neither revive nor delay a key`()
        throws
    {
        let cluster = try EngineCluster.formed()
        var client = try cluster.open(0)
        #expect(cluster.ask(command("SET", "gone", "1", "PX", "100"), client) == "+OK\r\n")
        #expect(cluster.ask(command("SET", "a", "1", "PX", "20000"), client) == "+OK\r\n")
        #expect(cluster.ask(command("GET", "gone"), client) == "$-1\r\n")
        for node in cluster.nodes.indices { cluster.stop(node) }
        for node in cluster.nodes { node.wallOffset = -hour }
        for node in cluster.nodes.indices { try cluster.start(node) }
        #expect(cluster.run { cluster.isServing() })
        client = try cluster.open(0)
        #expect(cluster.ask(command("GET", "gone"), client) == "$-1\r\n")
        let left = time(cluster.ask(command("PTTL", "a"), client))
        #expect(left > 10_000 && left <= 20_000)
        cluster.run(milliseconds: Int(left) + 1500)
        #expect(cluster.ask(command("GET", "a"), client) == "$-1\r\n")
        let later = cluster.now.wall - hour + 600_000
        #expect(cluster.ask(command("SET", "b", "1", "PXAT", "\(later)"), client) == "+OK\r\n")
        let ttl = time(cluster.ask(command("PTTL", "b"), client))
        #expect(abs(ttl - 600_000) < 1500)
    }

    @Test func `one wrong clock is ignored when all nodes start at once`() throws {
        for odd in 0..<3 {
            let cluster = try EngineCluster.formed()
            var client = try cluster.open(0)
            #expect(cluster.ask(command("SET", "a", "1", "PX", "60000"), client) == "+OK\r\n")
            for node in cluster.nodes.indices { cluster.stop(node) }
            cluster.nodes[odd].wallOffset = hour
            cluster.run(milliseconds: 5000)
            for node in cluster.nodes.indices { try cluster.start(node) }
            #expect(cluster.run { cluster.isServing() })
            client = try cluster.open(0)
            let left = time(cluster.ask(command("PTTL", "a"), client))
            #expect(left > 45_000 && left < 55_100, "it lived on while no node ran")
        }
    }
}
