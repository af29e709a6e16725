import Administration
import Engine
import Testing

/// A node that is building an index could lead, but would keep queries waiting.
@Suite struct IndexingNodeTests {
    /// A cluster whose first follower lacks the memory to rebuild an index.
    private func stalled() throws -> (cluster: EngineCluster, leader: Int, node: Int) {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (try #require(cluster.leader()), cluster.follower())
        let client = try cluster.open(leader)
        let commands = "FT.CREATE i SCHEMA n NUMERIC\r\nHSET k n 1\r\nSETBIT pad 30000000 1\r\n"
        try #require(cluster.expect("+OK\r\n:1\r\n:0\r\n", to: commands, client) == nil)
        cluster.nodes[node].process?.engine.setProcessMemory(8 << 20)
        cluster.run(milliseconds: 1000)
        let swaps = "SWAPDB 0 1\r\nSWAPDB 0 1\r\n"
        try #require(cluster.expect("+OK\r\n+OK\r\n", to: swaps, client) == nil)
        cluster.run(milliseconds: 1000)
        return (cluster, leader, node)
    }

    private func status(_ cluster: EngineCluster) throws -> ClusterStatus {
        let replies = try (0..<3).compactMap { NodeStatus(try cluster.table("SKEIN.STATUS", $0)) }
        return try #require(ClusterStatus(replies))
    }

    @Test func `a node gets no leadership until it has its indexes`() throws {
        let (cluster, leader, node) = try stalled()
        let command = "CONFIG SET leader-priority 200\r\n"
        try #require(cluster.expect("+OK\r\n", to: command, try cluster.open(node)) == nil)
        cluster.run(milliseconds: 15_000)
        #expect(cluster.leader() == leader)
        #expect(try status(cluster).remedies.contains { $0.hasPrefix("no memory for search") })

        cluster.nodes[node].process?.engine.setProcessMemory(1 << 34)
        #expect(cluster.run { cluster.leader() == node })
        #expect(try !status(cluster).remedies.contains { $0.hasPrefix("no memory for search") })
    }

    @Test(arguments: [0, 137, 311, 590, 843, 1021])
    func `an election is won by a node that has its indexes`(delay: Int) throws {
        let (cluster, leader, node) = try stalled()
        cluster.run(milliseconds: delay)
        cluster.stop(leader)
        #expect(cluster.run { cluster.leader() != nil })
        #expect(cluster.leader() == 3 - leader - node)
    }

    @Test func `a node without its indexes leads if no other can, and then hands over`() throws {
        let (cluster, leader, node) = try stalled()
        let other = 3 - leader - node
        cluster.stop(other)
        try #require(cluster.expect(":1\r\n", to: "DEL k\r\n", try cluster.open(leader)) == nil)
        cluster.stop(leader)
        try cluster.start(other)
        #expect(cluster.run { cluster.leader() == node })
        #expect(cluster.run { cluster.leader() == other })
    }

    @Test func `a leader that stops prefers a node that has its indexes`() throws {
        // Of two followers with equal logs, the first one would be chosen.
        let (cluster, leader, node) = try stalled()
        cluster.nodes[leader].process?.engine.shutdown(now: cluster.now)
        cluster.nodes[leader].process?.hasEvents = true
        #expect(cluster.run(seconds: 0.2) { cluster.leader() == 3 - leader - node })
    }
}
