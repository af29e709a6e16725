import Bytes
import Slots
import Testing

@testable import Cluster

@Suite struct `Merging two groups` {
    /// Groups 1 and 2 are on the nodes 1 to 3, and group 3 on 2 to 4. Checks the encodings on the way.
    private func map(after changes: [NodeChange]) throws -> ClusterMap {
        let members = (1...4).map {
            ClusterMap.Member(
                id: UInt16($0), name: "n\($0)", host: "h", peerPort: 1, clientPort: 2,
                storeID: UInt64($0))
        }
        let groups = SlotRange.even(groups: 3).enumerated().map { at, slots in
            ClusterMap.Group(
                id: UInt32(at + 1), slots: slots,
                placement: Placement(founders: at < 2 ? [1, 2, 3] : [2, 3, 4]))
        }
        var map = try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: 6,
            members: members, groups: groups)
        for change in changes {
            var bytes = ByteBuffer()
            change.encode(into: &bytes)
            let decoded = try NodeChange(decoding: bytes.readable)
            #expect(decoded == change)
            map = try #require(map.applying(change), "\(change)")
            bytes.removeAll()
            map.encode(into: &bytes)
            let copy = try ClusterMap(decoding: bytes.readable)
            #expect(copy == map)
        }
        return map
    }

    private let merge: [NodeChange] = [.planMerge(group: 2, with: 1), .merge(lower: 1, upper: 2)]
    private let works = NodeChange.settled(group: 4, voters: [1, 2, 3], since: 9, term: 2)
    private let saves: [NodeChange] = [
        .mergeSaved(group: 4, node: 3), .mergeSaved(group: 4, node: 1),
    ]

    @Test func `puts a new group in their place, with no way back`() throws {
        let map = try map(after: merge + [works])
        #expect(map.groups.map(\.id) == [4, 3] && map.allGroups.map(\.id) == [1, 2, 3, 4])
        #expect(map.group(for: HashSlot(0)) == 4 && map.group(for: HashSlot(10000)) == 4)
        #expect(map.successor(of: 2)?.id == 4 && !map.isDropped(2))
        let refused: [NodeChange] = [
            .cancelMerge(group: 1), .cancelMerge(group: 4), .planMerge(group: 3, with: 4),
            .split(group: 4, at: HashSlot(128)), .place(group: 4, target: [2, 3, 4]),
            .place(group: 1, target: [2, 3, 4]),
            .mergeSaved(group: 4, node: 4),
        ]
        for change in refused + merge { #expect(map.applying(change) == nil, "\(change)") }
    }

    @Test func `drops them once the new group works and a majority has saved it`() throws {
        let end = NodeChange.endMerge(group: 4)
        #expect(try map(after: merge + saves).applying(end) == nil)
        #expect(try map(after: merge + [works, saves[0]]).applying(end) == nil)
        let ended = try map(
            after: merge + saves + [works, end, .split(group: 4, at: HashSlot(128))])
        #expect(ended.groups.map(\.id) == [4, 5, 3])
        #expect((0...6).filter { ended.isDropped($0) } == [1, 2])
    }

    @Test func `moves one to the nodes of the other first`() throws {
        let plan = NodeChange.planMerge(group: 3, with: 2)
        let planned = try map(after: [plan])
        #expect(planned.placement(of: 3)?.target == [1, 2, 3])
        #expect(planned.applying(.merge(lower: 2, upper: 3)) == nil)
        let merged = try map(after: [
            plan, .settled(group: 3, voters: [1, 2, 3], since: 5, term: 1),
            .merge(lower: 2, upper: 3),
        ])
        #expect(merged.groups.map(\.id) == [1, 4])
    }

    @Test(arguments: [NodeChange.cancelMerge(group: 2), .place(group: 1, target: [1, 2, 4])])
    func `ignores a late request after the plan has ended`(_ change: NodeChange) throws {
        let map = try map(after: [merge[0], change])
        #expect(!map.isMerging(1) && !map.isMerging(2))
        #expect(map.applying(merge[1]) == nil)
    }
}
