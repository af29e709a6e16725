import Bytes
import Testing

@testable import Cluster

@Suite struct SplitPolicyTests {
    /// Splits one group for as long as the policy says. Returns the first slots of all groups.
    private func outcome(nodes: UInt16, most: Int = 128, _ load: (Int) -> GroupLoad) throws
        -> [UInt16]
    {
        let policy = SplitPolicy(bytes: 1 << 30, shareBytes: 8 << 20, rate: 50_000, groupsMax: most)
        let members = (1...nodes).map {
            ClusterMap.Member(
                id: $0, name: "n\($0)", host: "h", peerPort: 1, clientPort: 1, storeID: UInt64($0))
        }
        var map = try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: 6,
            members: members,
            groups: PlacementPlanner.found([.all], on: members, replicationFactor: 3))
        let total = GroupLoad(sumOf: SlotRange.all.blocks.map(load))
        var at = 0
        while at < map.groups.count {
            let group = map.groups[at]
            let blocks = group.slots.blocks.map(load)
            guard let split = policy.split(group.slots, blocks: blocks, total: total, in: map)
            else {
                at += 1
                continue
            }
            map = try #require(map.applying(.split(group: group.id, at: split.slot)))
            let born = NodeChange.settled(
                group: map.groups[at + 1].id, voters: [1, 2, 3], since: 1, term: 1)
            map = try #require(map.applying(born))
        }
        return map.groups.map(\.slots.first.raw)
    }

    @Test func `on three nodes only size splits a group, in the middle of its bytes`() throws {
        #expect(try outcome(nodes: 3) { _ in GroupLoad(bytes: 4 << 20, rate: 100_000) } == [0])
        #expect(try outcome(nodes: 3) { GroupLoad(bytes: $0 < 4 ? 300 << 20 : 0) } == [0, 256])
    }

    @Test func `keys that are used together move a split, prevent it, or yield to size`() throws {
        let policy = SplitPolicy(bytes: 1 << 30, shareBytes: 8 << 20, rate: 50_000, groupsMax: 128)
        let members = (UInt16(1)...5).map {
            ClusterMap.Member(
                id: $0, name: "n\($0)", host: "h", peerPort: 1, clientPort: 1, storeID: UInt64($0))
        }
        let map = try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: 6,
            members: members,
            groups: PlacementPlanner.found([.all], on: members, replicationFactor: 3))
        func decide(_ bytes: Int, _ protected: ClosedRange<Int>) -> String? {
            let blocks = Array(repeating: GroupLoad(bytes: bytes), count: 128)
            return policy.decide(
                .all, blocks: blocks, total: GroupLoad(sumOf: blocks), in: map,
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

    @Test func `more nodes get one or two groups each, if there is enough to share`() throws {
        #expect(try outcome(nodes: 5) { _ in GroupLoad(bytes: 1000, rate: 100) } == [0])
        for (nodes, groups) in [(UInt16(4), 4), (5, 8), (6, 8), (8, 8), (9, 16)] {
            #expect(try outcome(nodes: nodes) { _ in GroupLoad(bytes: 4 << 20) }.count == groups)
        }
        #expect(try outcome(nodes: 4) { _ in GroupLoad(rate: 100_000) }.count == 4)
        #expect(try outcome(nodes: 5, most: 6) { _ in GroupLoad(bytes: 1 << 30) }.count == 6)
    }

    @Test(arguments: [0, 50, 127]) func `one hot and huge slot splits nothing`(block: Int) throws {
        let (hot, cold) = (
            GroupLoad(bytes: 4 << 30, rate: 500_000), GroupLoad(bytes: 1000, rate: 100)
        )
        #expect(try outcome(nodes: 9) { $0 == block ? hot : cold } == [0])
    }
}
