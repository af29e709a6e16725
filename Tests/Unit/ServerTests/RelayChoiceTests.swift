import Bytes
import Raft
import Testing

@testable import Server

@Suite struct RelayChoiceTests {
    @Test func `a third region is asked first, after one short direct attempt`() {
        var now = Instant(nanoseconds: 0)
        let peers = (UInt16(2)...5).map {
            PeerEndpoint(node: NodeID($0), name: "n\($0)", host: "", port: 1)
        }
        let liveness = PairLiveness(
            node: NodeID(1), boot: 1, peers: peers.map(\.node), promise: .seconds(60), now: now)
        for (peer, region) in zip(peers, ["a", "b", "b", "c"]) {
            liveness.setRegion(region, of: peer.node, own: "a")
            let ping = LivenessPing(sender: peer.node, boot: 1, sendTime: now, sequence: 1)
            guard var pong = liveness.receive(ping, now: now) else { continue }
            pong.sender = peer.node
            liveness.receive(pong, now: now + .milliseconds(50))
        }
        var choice = RelayChoice()
        func next() -> RelayChoice.Relay? {
            now = now + .seconds(1)
            return choice.next(to: NodeID(3), among: peers, liveness, now: now)
        }
        let relays = (1...6).compactMap { _ in next() }
        #expect(relays.map(\.member.name) == ["n5", "n5", "n5", "n4", "n5", "n2"])
        #expect(relays.compactMap(\.directLimit) == [.milliseconds(80)])
        choice.succeeded()
        #expect(next()?.directLimit == .milliseconds(80))
    }
}
