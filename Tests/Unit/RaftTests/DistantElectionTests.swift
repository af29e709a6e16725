import Bytes
import Raft
import Testing

@Suite struct DistantElectionTests {
    /// The milliseconds from its leader's silence until a follower asks for pre-votes.
    /// - Parameter hasRival: whether a candidate with a longer log asks for its pre-vote all the time.
    private func campaignDelay(roundTrip: Int64, hasRival: Bool) throws -> Int {
        let cluster = Cluster(3)
        (cluster.isTracing, cluster.walkEvery) = (false, 100)
        for _ in 0..<6000 / roundTrip {
            cluster.time += roundTrip * 500_000
            for envelope in exchange(&cluster.network, with: []) { cluster.deliver(envelope) }
            for node in cluster.nodes {
                cluster.tick(node)
                cluster.sync(node)
                for peer in node.members { cluster.sendPing(from: node, to: peer) }
            }
        }
        let followers = cluster.nodes.filter { $0.core.role == .follower }
        try #require(followers.count == 2)
        let (node, rival, term) = (followers[0], followers[1], followers[0].core.term)
        let request = RaftMessage(term: term, body: .preVote(lastIndex: 100, lastTerm: term))
        var delay = 0
        while node.core.role == .follower, delay < 3000 {
            delay += 1
            cluster.time += 1_000_000
            if hasRival {
                cluster.deliver(
                    .init(from: rival.id, to: node.id, payload: .raft(request, records: [])))
            }
            cluster.tick(node)
        }
        return delay
    }

    @Test(arguments: [(4, 0), (50, 100)] as [(Int64, Int)])
    func `a follower gives a better candidate two round trips to distant voters`(
        roundTrip: Int64, expected: Int
    ) throws {
        let alone = try campaignDelay(roundTrip: roundTrip, hasRival: false)
        #expect(try campaignDelay(roundTrip: roundTrip, hasRival: true) == alone + expected)
    }
}
