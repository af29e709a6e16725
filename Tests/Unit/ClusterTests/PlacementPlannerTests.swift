import Bytes
import Planning
import Slots
import Testing

@testable import Cluster

/// Where the planner puts replicas, with changes of all kinds, each applied at once.
@Suite struct PlacementPlannerTests {
    private func member(_ id: UInt16, zone: String = "") -> ClusterMap.Member {
        ClusterMap.Member(
            id: id, name: "n\(id)", host: "h\(id)", peerPort: 1, clientPort: 1, storeID: UInt64(id),
            zone: zone)
    }

    private func map(_ members: [ClusterMap.Member], groups: Int, factor: Int = 3) throws
        -> ClusterMap
    {
        try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: 3,
            members: members,
            groups: PlacementPlanner.found(
                SlotRange.even(groups: groups), on: members, replicationFactor: factor),
            replicationFactor: factor)
    }

    /// Lets all moves happen, one at a time. Returns the map and the number of moves.
    private func settle(_ map: ClusterMap) throws -> (ClusterMap, moves: Int) {
        var (map, moves, since) = (map, 0, UInt64(1))
        while let next = PlacementPlanner.next(map) {
            map = try #require(map.applying(next.change))
            since += 1
            moves += 1
            let known = try #require(map.placement(of: next.group))
            let report = NodeChange.settled(
                group: next.group, voters: next.target, since: known.since + 1, term: 1)
            if known.voters != next.target { map = try #require(map.applying(report)) }
            #expect(moves < 1000, "it does not end")
            if moves == 1000 { break }
        }
        return (map, moves)
    }

    private func loads(_ map: ClusterMap) -> [Int] {
        map.staying.map { member in
            map.groups.count { $0.placement.voters.contains(member.id) }
        }
    }

    @Test func `only lost redundancy that a node can restore awaits repair`() throws {
        let four = try map((1...4).map { member($0) }, groups: 1)
        let drained = try #require(four.applying(.drain(3, true)))
        let away = try #require(four.applying(.away(3, true)))
        let raised = try #require(four.applying(.replicate(factor: 4)))
        #expect(!PlacementPlanner.awaitsRepair(four, down: [3]))
        #expect(!PlacementPlanner.awaitsRepair(drained, down: []))
        #expect(PlacementPlanner.awaitsRepair(away, down: [3]))
        #expect(!PlacementPlanner.awaitsRepair(away, down: [3, 4]))
        #expect(PlacementPlanner.awaitsRepair(raised, down: []))
    }

    @Test func `a full group does not make the other groups of its receiver evict`() throws {
        let six = try map((1...6).map { member($0) }, groups: 2)
        let nodes = six.groups[0].placement.target
        let away = try #require(six.applying(.away(nodes[0], true)))
        var conditions = Conditions()
        conditions.evicts = true
        for group in six.groups {
            conditions.loads[group.id, default: GroupLoad()].bytes = 480 << 20
        }
        for node in six.members { conditions.memoryLimits[node.id] = 1000 << 20 }
        conditions.memoryLimits[nodes[1]] = 500 << 20
        #expect(PlacementPlanner.groupShortOfMemory(away, conditions) == six.groups[0].id)
    }

    @Test(arguments: 1...9, [1, 3, 16, 64])
    func `groups are spread evenly, from the beginning and over nodes that join`(
        nodes: Int, groups: Int
    ) throws {
        var map = try map((1...nodes).map { member(UInt16($0)) }, groups: groups)
        #expect(PlacementPlanner.next(map) == nil)
        for id in nodes + 1...nodes + 3 {
            let new = NodeChange.JoiningNode(
                name: "n\(id)", host: "h\(id)", peerPort: 1, clientPort: 1, storeID: UInt64(id))
            map = try #require(map.applying(.add(new, replacing: nil)))
            let (next, moves) = try settle(map)
            map = next
            let loads = loads(map)
            // In a ring of five, a replica cannot pass between any two nodes.
            #expect(loads.max()! - loads.min()! <= (id % 3 == 2 ? 2 : 1), "\(loads)")
            #expect(loads.reduce(0, +) == min(id, 3) * groups)
            // Besides the newcomer's share, only the groups of a ring move, whose replica sets change.
            let share = (min(id, 3) * groups + id - 1) / id
            #expect(moves <= (id > 3 && id % 3 != 1 ? 2 : 1) * share, "\(moves) moves")
        }
    }

    @Test func `replicas are in different zones, as long as there are enough`() throws {
        var members = (1...6).map { member(UInt16($0), zone: $0 <= 4 ? "a" : $0 == 5 ? "b" : "c") }
        let (spread, _) = try settle(try map(members, groups: 8))
        for group in spread.groups {
            let zones = group.placement.voters.map { spread.member($0)!.zone }
            #expect(Set(zones).count == 3, "\(zones)")
        }
        members[5].zone = "b"
        let (crowded, _) = try settle(try map(members, groups: 8))
        for group in crowded.groups { #expect(group.placement.voters.count == 3) }
    }

    @Test func `the system group's voters are spread over the zones`() throws {
        let members = "aaabbcc".enumerated().map { member(UInt16($0 + 1), zone: "\($1)") }
        #expect(try map(members, groups: 1).systemVoters == [1, 2, 4, 5, 6])
    }

    @Test func `a node that leaves or is given up is replaced, and left alone otherwise`() throws {
        var map = try map((1...5).map { member($0) }, groups: 10)
        map = try settle(try #require(map.applying(.away(2, true)))).0
        #expect(loads(map)[1] == 0)
        map = try settle(try #require(map.applying(.away(2, false)))).0
        #expect(loads(map) == [6, 6, 6, 6, 6])
        #expect(map.applying(.remove(1)) == nil)
        map = try settle(try #require(map.applying(.leave(1)))).0
        #expect(map.groups.allSatisfy { !$0.placement.names(1) })
        map = try #require(map.applying(.remove(1)))
        #expect(loads(map).reduce(0, +) == 30)
        map = try settle(try #require(map.applying(.replicate(factor: 1)))).0
        #expect(loads(map).reduce(0, +) == 10)
        #expect(map.applying(.replicate(factor: 8)) == nil)
        #expect(map.applying(.replicate(factor: 1)) == nil)
    }

    @Test func `nodes that are still to get groups are known at once`() throws {
        var map = try map((1...3).map { member($0) }, groups: 9)
        #expect(PlacementPlanner.recipients(map) == [])
        for id in 4...5 {
            let new = NodeChange.JoiningNode(
                name: "n\(id)", host: "h", peerPort: 1, clientPort: 1, storeID: UInt64(id))
            map = try #require(map.applying(.add(new, replacing: nil)))
        }
        #expect(PlacementPlanner.recipients(map) == [4, 5])
        // Also while every decision waits for a move in progress.
        while let next = PlacementPlanner.next(map) {
            map = try #require(map.applying(next.change))
        }
        #expect(PlacementPlanner.recipients(map) == [4, 5])
        #expect(PlacementPlanner.recipients(try settle(map).0) == [4, 5])
    }

    @Test func `a drained node gives up all leaderships, and gets none`() throws {
        let founded = try map((1...4).map { member($0) }, groups: 8)
        let map = try #require(founded.applying(.raise(version: 5))?.applying(.drain(2, true)))
        var conditions = Conditions()
        conditions.priorities = [1: 100, 2: 200, 3: 100, 4: 100]
        for group in map.groups {
            conditions.leaders[group.id] = group.placement.voters.contains(2) ? 2 : 1
        }
        let transfers = LeaderPlan(map, conditions).transfers
        #expect(transfers.count { $0.source == 2 && $0.reason == .nodeGoes } == 6)
        #expect(!transfers.contains { $0.target == 2 })
    }

    @Test(arguments: [NodeChange.drain(1, true), .away(1, true), .leave(1)])
    func `a node leaves while another one of its groups goes, too`(other: NodeChange) throws {
        var map = try map((1...5).map { member($0) }, groups: 8)
        for change in [.raise(version: 5), other, .leave(2)] {
            map = try #require(map.applying(change))
        }
        map = try settle(map).0
        #expect(map.groups.allSatisfy { $0.placement.voters == [3, 4, 5] })
    }

    @Test func `a replica whose receiver stalls stays, or goes to another node`() throws {
        let founded = try #require(
            try map((1...5).map { member($0) }, groups: 1).applying(.raise(version: 5)))
        var conditions = Conditions()
        conditions.unavailable = [4]
        let moving = try #require(founded.applying(.place(group: 1, target: [1, 2, 4])))
        #expect(PlacementPlanner.next(moving, conditions) == nil)
        conditions.stalled = [4]
        #expect(PlacementPlanner.next(moving, conditions)?.target == [1, 2, 3])
        let drained = try #require(moving.applying(.drain(3, true)))
        #expect(PlacementPlanner.next(drained, conditions)?.target == [1, 2, 5])
        (conditions.unavailable, conditions.stalled) = ([4, 5], [4, 5])
        #expect(PlacementPlanner.next(drained, conditions) == nil)
    }

    @Test func `a group with too many replicas gives up that of a dead node`() throws {
        let full = try map((1...4).map { member($0) }, groups: 1, factor: 4)
        var conditions = Conditions()
        (conditions.unavailable, conditions.stalled) = ([2], [2])
        let fewer = try #require(full.applying(.replicate(factor: 3)))
        #expect(PlacementPlanner.next(fewer)?.target == [1, 2, 3])
        #expect(PlacementPlanner.next(fewer, conditions)?.target == [1, 3, 4])
    }

    @Test func `a drained node holds nothing until it is taken back`() throws {
        var map = try map((1...4).map { member($0) }, groups: 8)
        map = try #require(map.applying(.drain(2, true)))
        #expect(map.systemVoters == [1, 3, 4])
        let plan = PlacementPlanner.plan(map, atMost: 100)
        #expect(plan.count == 6)
        #expect(plan.allSatisfy { $0.leaving == [2] && $0.decision.reason == .nodeGoes })
        map = try settle(map).0
        #expect(loads(map) == [8, 0, 8, 8])
        #expect(PlacementPlanner.plan(map, atMost: 100) == [])
        // Each group needs three nodes.
        #expect(
            map.refusal(ofDraining: 1) == "2 nodes would be left for the 3 replicas of each group")
        #expect(map.applying(.drain(1, true)) == nil)
        var bytes = ByteBuffer()
        map.encode(into: &bytes)
        #expect(try ClusterMap(decoding: bytes.readable) == map)
        map = try #require(map.applying(.drain(2, false)))
        #expect(PlacementPlanner.plan(map, atMost: 3).allSatisfy { $0.arriving == [2] })
        #expect(loads(try settle(map).0) == [6, 6, 6, 6])
    }

    @Test func `with too few nodes, one that is away keeps its place`() throws {
        let full = try map((1...3).map { member($0) }, groups: 2)
        let away = try #require(full.applying(.away(3, true)))
        #expect(PlacementPlanner.next(away) == nil)
        let leaving = try #require(full.applying(.leave(3)))
        #expect(try settle(leaving).0.groups.allSatisfy { $0.placement.voters == [1, 2] })
    }

    @Test func `changes survive their encoding, and late reports change nothing`() throws {
        let changes: [NodeChange] = [
            .place(group: 7, target: [1, 2, 900]), .replicate(factor: 5),
            .describe(3, zone: "rack 1"),
            .settled(group: 1, voters: [4], since: 1 << 40, term: 9), .away(2, true),
            .away(2, false), .drain(3, true), .drain(3, false), .resumeMerging,
            .arrange(copysets: [[3, 1], [2]]),
            .split(group: 1, at: HashSlot(128), isAutomatic: true),
        ]
        for change in changes {
            var bytes = ByteBuffer()
            change.encode(into: &bytes)
            #expect(try NodeChange(decoding: bytes.readable) == change)
        }
        let map = try map((1...4).map { member($0) }, groups: 1)
        let moved = try #require(
            map.applying(.settled(group: 1, voters: [1, 2, 4], since: 10, term: 2)))
        #expect(moved.applying(.settled(group: 1, voters: [1, 2, 3], since: 10, term: 2)) == nil)
        #expect(moved.applying(.settled(group: 1, voters: [1, 2, 3], since: 11, term: 1)) == nil)
        #expect(moved.applying(.place(group: 1, target: [2, 1])) == nil)
        #expect(moved.applying(.place(group: 1, target: [1, 9])) == nil)
        #expect(moved.applying(.place(group: 2, target: [1])) == nil)
    }
}
