import Bytes
import Engine
import Raft
import Settings
import Testing

/// `leader-priority`: when the cluster is stable, leadership moves to the preferred member, and
/// stays there.
@Suite struct PreferenceTests {
    private func formed() throws -> EngineCluster {
        try EngineCluster.formed { $0.clusterPort = 17000 }
    }

    private func priority(_ cluster: EngineCluster, _ node: Int, _ priority: Int) throws {
        let client = try cluster.open(node)
        #expect(cluster.ask("CONFIG SET leader-priority \(priority)\r\n", client) == "+OK\r\n")
    }

    @Test func `a leader transfers leadership to a preferred member that stays healthy`() throws {
        let cluster = try formed()
        let leader = cluster.leader()!
        let preferred = cluster.follower()
        let before = cluster.now.boot
        try priority(cluster, preferred, 200)
        #expect(cluster.run(seconds: 30) { cluster.leader() == preferred })
        #expect(cluster.now.boot - before > .seconds(5))
        let term = cluster.replica(preferred)!.term
        let client = try cluster.open(leader)
        #expect(cluster.ask("SET a 1\r\n", client) == "+OK\r\n")
        #expect(cluster.ask("INFO raft\r\n", client).contains("priority=200,clock=ok"))
        // It stays there even if others have the same priority.
        try priority(cluster, leader, 200)
        cluster.run(milliseconds: 40_000)
        #expect(cluster.leader() == preferred)
        #expect(cluster.replica(preferred)!.term == term)
        #expect(cluster.replica(preferred, 0)!.role == .leader)
    }

    @Test func `a transfer does not delay that of a group which was won a little later`() throws {
        let cluster = try formed()
        let holder = try #require(
            cluster.nodes.indices.first { $0 != cluster.leader(0) && $0 != cluster.leader(1) })
        let preferred = (holder + 1) % cluster.nodes.count
        for group in 0...1 {
            _ = cluster.ask("SKEIN.TRANSFER \(group) \(holder + 1)\r\n", try cluster.open(holder))
            try #require(cluster.run(seconds: 2) { cluster.leader(group) == holder })
            cluster.run(milliseconds: 2000)
        }
        try priority(cluster, preferred, 200)
        try #require(cluster.run(seconds: 10) { cluster.leader(0) == preferred })
        try #require(cluster.leader(1) == holder)
        #expect(cluster.run(seconds: 4) { cluster.leader(1) == preferred })
    }

    @Test func `a member that is down, cut off or lags is not preferred`() throws {
        let cluster = try formed()
        let leader = cluster.leader()!
        let preferred = cluster.follower()
        try priority(cluster, preferred, 1000)
        cluster.nodes[preferred].configuration.leaderPriority = 1000
        for _ in 0..<8 {
            // Healthy for six seconds, away for one: never stable for long enough.
            cluster.run(milliseconds: 6000)
            cluster.isolate(preferred)
            cluster.breakWires(preferred, leader)
            cluster.run(milliseconds: 1000)
            cluster.heal()
            #expect(cluster.leader() == leader)
        }
        cluster.stop(preferred)
        cluster.run(milliseconds: 15_000)
        #expect(cluster.leader() == leader)
        try cluster.start(preferred)
        #expect(cluster.run(seconds: 30) { cluster.leader() == preferred })
    }

    @Test func `a member of priority 0 leads only while nobody else can`() throws {
        let cluster = try formed()
        let leader = cluster.leader()!
        try priority(cluster, leader, 0)
        #expect(cluster.run(seconds: 30) { (cluster.leader() ?? leader) != leader })
        let next = cluster.leader()!
        let third = cluster.nodes.indices.first { $0 != leader && $0 != next }!
        cluster.nodes[leader].configuration.leaderPriority = 0
        cluster.stop(next)
        cluster.stop(third)
        cluster.run(milliseconds: 1000)
        try cluster.start(third)
        #expect(cluster.run(seconds: 20) { cluster.leader() != nil })
        try cluster.start(next)
        #expect(cluster.run(seconds: 60) { (cluster.leader() ?? leader) != leader })
    }
}
