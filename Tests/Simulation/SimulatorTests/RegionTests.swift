import Bytes
import Cluster
import PeerProtocol
import Testing

@testable import Peers
@testable import Simulator

@Suite struct `Simulated regions` {
    struct Probe {
        var area: WideArea
        var random = SeededGenerator(seed: 1)
        var counts = FaultCounts()

        init(_ link: RegionLink) { area = WideArea(regions: ["a", "a", "b", "c", ""], link: link) }

        /// Milliseconds from node 1.
        mutating func delay(to node: Int, bytes: Int = 0, isBulk: Bool = true, second: Int64 = 0)
            -> Int64
        {
            area.transit(
                from: 1, to: node, bytes: bytes, isBulk: isBulk,
                now: Moment.zero + .seconds(second),
                random: &random, counts: &counts
            ).milliseconds
        }
    }

    @Test func `only nodes in different regions are apart, and a ramp changes one pair`() {
        var probe = Probe(RegionLink(roundTrip: .milliseconds(100)))
        probe.area.set(
            RegionLink(roundTrip: .milliseconds(300)), between: "b", and: "a", over: .seconds(10),
            now: .zero)
        let halfway = (2...6).map { probe.delay(to: $0, second: 5) }
        #expect(halfway == [0, 100, 50, 0, 0])
        let afterwards = probe.delay(to: 3, second: 11)
        #expect(afterwards == 150)
    }

    @Test func `bulk data waits for the whole backlog, and liveness only for the queue`() {
        var probe = Probe(RegionLink(roundTrip: .milliseconds(100), bytesPerSecond: 1000))
        let delays = [
            probe.delay(to: 3, bytes: 500), probe.delay(to: 3, bytes: 500),
            probe.delay(to: 3, isBulk: false), probe.delay(to: 4),
        ]
        #expect(delays == [550, 1050, 100, 50])
    }

    @Test func `each loss costs at least a round trip`() {
        var probe = Probe(RegionLink(roundTrip: .milliseconds(100), jitter: 0.2, loss: 0.1))
        let delays = (0..<1000).map { _ in probe.delay(to: 3) }
        let late = delays.filter { !(40...60).contains($0) }
        #expect(late.count == probe.counts[.retransmitted])
        #expect(late.min() ?? 0 >= 140)
    }

    @Test func `a frame is stashed out of a compressed run`() {
        func frame(_ kind: PeerFrameKind) -> [UInt8] {
            var writer = FrameWriter()
            writer.open(kind)
            for _ in 0..<200 { writer.bytes.append(UInt8(7)) }
            writer.close()
            return writer.bytes.copyBytes()
        }
        let plain = frame(.raft) + frame(.forward)
        var output = ByteBuffer()
        output.append(plain.span)
        var compressor = FrameCompressor()
        let saved = compressor.compress(&output, from: 0)
        #expect(saved > 0)
        var interposer = FrameInterposer()
        interposer.stashed = .kinds([.raft])
        var (random, counts) = (SeededGenerator(seed: 1), FaultCounts())
        let passed = interposer.pass(
            output.copyBytes(), faults: FrameFaults(), random: &random, counts: &counts)
        #expect(passed == [frame(.forward)])
        #expect(interposer.stash == [frame(.raft)])
    }

    @Test func `the policy checker finds each misplaced replica`() {
        var policy = PlacementPolicy()
        (policy.survive, policy.leaderRegions, policy.readRegions) = (.region, ["a"], ["d"])
        func breach(_ roles: PolicyChecker.Node.Role...) -> String? {
            let nodes = zip(["a", "a", "b", "c", "d"], roles).map {
                PolicyChecker.Node(region: $0, role: $1)
            }
            let checker = PolicyChecker(nodes: nodes)
            return checker.misplacedVoter(policy) ?? checker.misplacedReader(policy)
        }
        #expect(breach(.leader, .unused, .follower, .follower, .reader) == nil)
        #expect(
            breach(.leader, .follower, .follower, .unused, .reader) == "has no majority without a")
        #expect(breach(.follower, .unused, .leader, .follower, .reader) == "has no leader in a")
        #expect(breach(.leader, .unused, .follower, .follower, .unused) != nil)
        #expect(breach(.leader, .reader, .follower, .follower, .reader) != nil)
        policy.survive = .zone
        #expect(breach(.leader, .follower, .follower, .unused, .reader) == "has voters outside a")
    }
}
