import Bytes
import Raft
import Testing

@Suite struct DistantFollowerTests {
    /// A cluster whose leader has just proposed 1000 entries, each in a turn of its own.
    private func loaded(roundTripMilliseconds: Int64) throws -> (cluster: Cluster, leader: Node) {
        let cluster = Cluster(2)
        (cluster.isTracing, cluster.walkEvery) = (false, 100)
        for _ in 0..<4000 / roundTripMilliseconds {
            cluster.time += roundTripMilliseconds * 500_000
            for envelope in exchange(&cluster.network, with: []) { cluster.deliver(envelope) }
            for node in cluster.nodes {
                cluster.tick(node)
                cluster.sync(node)
                cluster.sendPing(from: node, to: NodeID(3 - node.id.raw))
            }
        }
        let leader = try #require(cluster.nodes.first { $0.core.role == .leader })
        for _ in 0..<1000 { cluster.propose(leader, [1]) }
        return (cluster, leader)
    }

    @Test(arguments: [(4, 256), (10, 768), (50, 1000)] as [(Int64, LogIndex)])
    func `the appends in flight follow the round trip`(milliseconds: Int64, expected: LogIndex)
        throws
    {
        let (_, leader) = try loaded(roundTripMilliseconds: milliseconds)
        let follower = leader.replica!.core.followers[0]
        #expect(follower.next - 1 - follower.match == expected)
    }

    @Test func `entries count as lag once their acknowledgement is overdue`() throws {
        let (cluster, leader) = try loaded(roundTripMilliseconds: 50)
        let inTransit = [Int64(90), 110].map { milliseconds in
            leader.replica!.core.entriesInTransit(
                to: NodeID(3 - leader.id.raw),
                now: leader.clock(cluster.time) + .milliseconds(milliseconds),
                liveness: leader.liveness)
        }
        #expect(inTransit == [1000, 0])
    }
}
