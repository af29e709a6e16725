import Bytes
import NodeCore
import Raft
import Testing

@testable import Peers

@Suite struct DialingTests {
    private static let start = Instant(nanoseconds: 0)

    private static func peers(_ ids: UInt16..., dialAt: Instant?) -> Peers {
        var peers = Peers()
        for id in ids {
            peers.add(
                PeerState(id: NodeID(id), name: "n\(id)", host: "h", port: 1, now: start),
                dialAt: dialAt)
        }
        return peers
    }

    private func dialed(_ peers: inout Peers, at now: Instant) -> [UInt16] {
        var outbox = Outbox()
        peers.dial(into: &outbox, now: now)
        return outbox.dials.map(\.peer.raw)
    }

    @Test func `the backoff doubles up to its limit, and ends when the peer accepts`() {
        var peers = Self.peers(2, dialAt: nil)
        func delay() -> Int64 {
            peers.dialAgain(0, now: Self.start)
            return (peers.nextDialAt - Self.start).milliseconds
        }
        let delays = (0..<7).map { _ in delay() }
        #expect(delays == [50, 100, 200, 400, 800, 1000, 1000])
        _ = peers.accepted(0)
        let next = delay()
        #expect(next == 50)
    }

    @Test func `a due peer is dialed once, and a shadowed one is not`() {
        var peers = Self.peers(4, 2, 3, dialAt: Self.start + .seconds(1))
        peers.place(1, host: "h", port: 1, isShadowed: true)
        let dials = [0, 1, 2].map { dialed(&peers, at: Self.start + .seconds($0)) }
        #expect(dials == [[], [2, 4], []])
        peers.checkInvariants()
    }

    @Test func `a peer with a lower id is dialed only when it has not dialed for long`() {
        var peers = Self.peers(1, 3, dialAt: nil)
        let dials = [Int64(1), 5, 6].map { seconds in
            let now = Self.start + .seconds(seconds)
            _ = peers.dialMissing(below: NodeID(2), after: .seconds(5), now: now)
            return dialed(&peers, at: now)
        }
        #expect(dials == [[], [1], []])
    }
}
