import Bytes
import Slots
import Testing

@testable import Cluster
@testable import Planning

@Suite struct SplitPolicyTests {
    /// Splits one group for as long as the policy says. Returns the first slots of all groups.
    private func outcome(
        nodes: Int, most: Int = 128, merges: Bool = false, _ load: (Int) -> GroupLoad
    ) throws
        -> [UInt16]
    {
        var cluster = try ModelCluster(nodes: nodes)
        cluster.settings.mayMerge = merges
        cluster.settings.demand.isBusy = true
        cluster.settings.policy = SplitPolicy(
            bytes: 1 << 30, shareBytes: 8 << 20, rate: 50_000, groupsMax: most)
        cluster.fill(load)
        try cluster.settle()
        return cluster.map.groups.map(\.slots.first.raw)
    }

    @Test func `on three nodes only size splits a group, in the middle of its bytes`() throws {
        #expect(try outcome(nodes: 3) { _ in GroupLoad(bytes: 4 << 20, rate: 100_000) } == [0])
        #expect(try outcome(nodes: 3) { GroupLoad(bytes: $0 < 4 ? 300 << 20 : 0) } == [0, 256])
    }

    @Test func `keys that are used together move a split, prevent it, or yield to size`() throws {
        let policy = SplitPolicy(bytes: 1 << 30, shareBytes: 8 << 20, rate: 50_000, groupsMax: 128)
        func decide(_ bytes: Int, _ protected: ClosedRange<Int>) -> String? {
            let blocks = Array(repeating: GroupLoad(bytes: bytes), count: 128)
            return policy.decide(
                .all, blocks: blocks, most: policy.share(of: GroupLoad(sumOf: blocks), parts: 5),
                avoiding: Set(protected)
            ).map { "\($0.outcome) \($0.reason) \($0.slot.raw / 128)" }
        }
        #expect(decide(1 << 10, 1...127) == nil)
        #expect(decide(1 << 20, 1...10) == "harmless share 64")
        #expect(decide(1 << 20, 10...100) == "harmless share 101")
        #expect(decide(1 << 20, 10...120) == "refused share 64")
        #expect(decide(1 << 24, 10...100) == "harmless size 101")
        #expect(decide(1 << 24, 10...120) == "forced size 64")
    }

    @Test func `without merges, groups are halved until the replica sets can share them`() throws {
        #expect(try outcome(nodes: 5) { _ in GroupLoad(bytes: 1000, rate: 100) } == [0])
        for (nodes, groups) in [(4, 4), (5, 8), (6, 2), (8, 8), (9, 8), (12, 4)] {
            #expect(try outcome(nodes: nodes) { _ in GroupLoad(bytes: 4 << 20) }.count == groups)
        }
        #expect(try outcome(nodes: 12) { _ in GroupLoad(rate: 100_000) }.count == 4)
        #expect(
            try outcome(nodes: 5, most: 2, merges: true) { _ in GroupLoad(bytes: 1 << 20) }.count
                == 2)
        #expect(try outcome(nodes: 5, most: 6) { _ in GroupLoad(bytes: 1 << 30) }.count == 6)
    }

    @Test(arguments: [0, 50, 127], [false, true]) func `one hot and huge slot splits nothing`(
        block: Int, merges: Bool
    ) throws {
        let (hot, cold) = (
            GroupLoad(bytes: 4 << 30, rate: 500_000), GroupLoad(bytes: 1000, rate: 100)
        )
        #expect(try outcome(nodes: 9, merges: merges) { $0 == block ? hot : cold } == [0])
    }
}
