import Bytes
import Planning
import Slots
import Testing

@testable import Cluster

@Suite struct `Splitting a group` {
    private func map(groups: Int = 1) throws -> ClusterMap {
        let members = (1...4).map {
            ClusterMap.Member(
                id: UInt16($0), name: "n\($0)", host: "h", peerPort: 1, clientPort: 2,
                storeID: UInt64($0))
        }
        return try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: 6,
            members: members,
            groups: PlacementPlanner.found(
                SlotRange.even(groups: groups), on: members, replicationFactor: 3))
    }

    private func expectSameAfterDecoding(_ map: ClusterMap) throws {
        var bytes = ByteBuffer()
        map.encode(into: &bytes)
        #expect(try ClusterMap(decoding: bytes.readable) == map)
    }

    @Test func `gives the upper slots to a new group on the same nodes`() throws {
        let whole = try map()
        let split = try #require(whole.applying(.split(group: 1, at: HashSlot(4096))))
        #expect(split.isNewer(than: whole) && split.epoch == whole.epoch)
        #expect(split.groups.map(\.id) == [1, 2])
        #expect(split.groups[0].slots == SlotRange(HashSlot(0), HashSlot(4095)))
        #expect(split.groups[0].slotsAtBirth == .all)
        #expect(split.groups[1].slots == SlotRange(HashSlot(4096), HashSlot(16383)))
        #expect(split.groups[1].parent == 1)
        #expect(split.groups[1].placement.founders == whole.groups[0].placement.voters)
        #expect(split.group(for: HashSlot(4095)) == 1 && split.group(for: HashSlot(4096)) == 2)
        try expectSameAfterDecoding(split)

        // Until the new group reports, neither is split again or moves.
        #expect(split.isSplitting(1) && split.isSplitting(2))
        for group: UInt32 in 1...2 {
            #expect(split.applying(.split(group: group, at: HashSlot(8192))) == nil)
            #expect(split.applying(.place(group: group, target: [2, 3, 4])) == nil)
        }
        #expect(PlacementPlanner.next(split) == nil)
        let voters = split.groups[1].placement.voters
        let settled = try #require(
            split.applying(.settled(group: 2, voters: voters, since: 12, term: 3)))
        #expect(!settled.isSplitting(1) && settled.groups[1].parent == nil)
        let again = try #require(settled.applying(.split(group: 1, at: HashSlot(2048))))
        #expect(again.groups.map(\.id) == [1, 3, 2])
        #expect(again.groups[1].slotsAtBirth == SlotRange(HashSlot(2048), HashSlot(4095)))
        try expectSameAfterDecoding(again)
    }

    @Test func `is refused with the reason`() throws {
        let two = try map(groups: 2)
        func refusal(_ map: ClusterMap, _ group: UInt32, _ slot: UInt16) -> String {
            #expect(map.applying(.split(group: group, at: HashSlot(slot))) == nil)
            return map.refusal(ofSplitting: group, at: HashSlot(slot)) ?? "none"
        }
        #expect(refusal(two, 3, 128) == "there is no group 3")
        #expect(refusal(two, 1, 130) == "the slot must be a multiple of 128")
        for slot: UInt16 in [0, 8192, 9088] {
            #expect(refusal(two, 1, slot).hasSuffix("and each part needs some"))
        }
        let moving = try #require(two.applying(.place(group: 1, target: [2, 3, 4])))
        #expect(refusal(moving, 1, 4096) == "a replica of group 1 is moving")
    }

    @Test func `takes the middle, as long as there is one`() throws {
        var map = try map()
        #expect(map.middle(of: 1) == HashSlot(8192))
        #expect(map.middle(of: 9) == nil)
        var halves = 0
        while let slot = map.middle(of: 1) {
            map = try #require(map.applying(.split(group: 1, at: slot)))
            map = try #require(
                map.applying(
                    .settled(
                        group: map.groups[1].id, voters: map.groups[1].placement.voters, since: 5,
                        term: 1)))
            halves += 1
        }
        #expect(halves == 7 && map.groups[0].slots.count == 128)
        #expect(try self.map(groups: 1024).middle(of: 5) == nil)
    }
}
