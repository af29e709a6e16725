import Bytes
import Raft
import Testing

@testable import Routing

@Suite struct NearestReplicaTests {
    private var replica = NearestReplica()
    private var now = Instant(nanoseconds: 0)

    /// - Parameter roundTrips: of the nodes 1, 2 ..., in milliseconds; nil for one that is out of reach.
    private mutating func choose(_ roundTrips: [Int64?], lot: Int = 0) -> UInt16? {
        let all = roundTrips.indices.compactMap { at in
            roundTrips[at].map {
                NearestReplica.Candidate(node: NodeID(UInt16(at + 1)), roundTrip: .milliseconds($0))
            }
        }
        replica.choose(from: all, lot: lot, now: now)
        return replica.chosen?.node.raw
    }

    @Test mutating func `a replica is left only for one that is clearly nearer, or if it is gone`()
    {
        #expect(choose([50, 20, 90]) == 2)
        #expect(choose([20, 30, 90]) == 2)
        #expect(choose([20, 40, 90]) == 1)
        #expect(choose([nil, 40, 90]) == 2)
        #expect(choose([nil, nil, nil]) == nil)
    }

    @Test(arguments: 0..<4) mutating func `equally near replicas share the routes`(lot: Int) {
        let wanted: UInt16 = lot % 2 == 0 ? 1 : 3
        #expect(choose([1, 50, 2], lot: lot) == wanted)
    }

    @Test mutating func `a replica that has failed is the last resort for a while`() {
        #expect(choose([1, 50]) == 1)
        replica.avoidChosen(until: now + .seconds(3))
        #expect(choose([1, 50]) == 2)
        #expect(choose([1, nil]) == 1)
        #expect(choose([1, 50]) == 2)
        now = now + .seconds(3)
        #expect(choose([1, 50]) == 1)
    }
}
