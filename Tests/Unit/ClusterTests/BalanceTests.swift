import Bytes
import Planning
import Slots
import Testing

@testable import Cluster

/// The planner with groups that differ in size and load.
@Suite struct BalanceTests {
    private func members(_ count: Int) -> [ClusterMap.Member] {
        (1...count).map {
            ClusterMap.Member(
                id: UInt16($0), name: "node-\(1000 + $0)", host: "10.100.100.100", peerPort: 1,
                clientPort: 1, storeID: UInt64($0))
        }
    }

    /// Groups with three replicas each, on the first `nodes` nodes in turn.
    private func groups(_ count: Int, on nodes: Int) -> [ClusterMap.Group] {
        SlotRange.even(groups: count).enumerated().map { at, slots in
            let voters = (0..<3).map { UInt16((3 * at + $0) % nodes + 1) }
            return ClusterMap.Group(
                id: UInt32(at + 1), slots: slots, placement: Placement(founders: voters.sorted()))
        }
    }

    private func map(nodes: Int, _ groups: [ClusterMap.Group]) throws -> ClusterMap {
        try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: 6,
            members: members(nodes), groups: groups)
    }

    private func conditions(
        nodes: Int, _ groups: [ClusterMap.Group], load: (UInt32) -> GroupLoad
    ) -> Conditions {
        var conditions = Conditions()
        for node in 1...nodes { conditions.priorities[UInt16(node)] = 100 }
        for group in groups {
            conditions.loads[group.id] = load(group.id)
            conditions.leaders[group.id] = group.placement.voters[0]
        }
        return conditions
    }

    private func randomLoad(_ random: inout SeededGenerator) -> GroupLoad {
        GroupLoad(bytes: Int(50 + random.below(450)) << 20, rate: Int(random.below(10_000)))
    }

    /// Carries out all that is planned. Returns the number of moves and transfers.
    private func settle(
        nodes: Int, _ groups: inout [ClusterMap.Group], _ conditions: inout Conditions
    ) throws -> Int {
        let moves = PlacementPlanner.plan(try map(nodes: nodes, groups), conditions, atMost: 1000)
            .map(\.decision)
        for move in moves {
            groups[Int(move.group) - 1].placement = Placement(founders: move.target)
            if !move.target.contains(conditions.leaders[move.group]!) {
                conditions.leaders[move.group] = move.target[0]
            }
        }
        let transfers = LeaderPlan(try map(nodes: nodes, groups), conditions).transfers
        for transfer in transfers { conditions.leaders[transfer.group] = transfer.target }
        return moves.count + transfers.count
    }

    @Test(arguments: 1...20) func `converges from random loads, and stays`(seed: Int) throws {
        var random = SeededGenerator(seed: UInt64(seed))
        let nodes = 4 + seed % 5
        var groups = groups(64, on: 3)
        var conditions = conditions(nodes: nodes, groups) { _ in randomLoad(&random) }
        #expect(try settle(nodes: nodes, &groups, &conditions) < 3 * 64)
        #expect(try settle(nodes: nodes, &groups, &conditions) == 0)
        let loads = conditions.loads
        let bytes = bytesHeld(groups, conditions)
        #expect(bytes.values.max()! * nodes * 100 < bytes.values.reduce(0, +) * 120, "\(bytes)")
        // Figures that waver may tip what was at the edge of the margin, but nothing goes back and forth.
        var steps = 0
        for _ in 0..<50 {
            for group in groups {
                let load = loads[group.id]!
                conditions.loads[group.id] = GroupLoad(
                    bytes: load.bytes * Int(98 + random.below(5)) / 100,
                    rate: load.rate * Int(90 + random.below(21)) / 100)
            }
            steps += try settle(nodes: nodes, &groups, &conditions)
        }
        #expect(steps <= 2 * nodes)
    }

    @Test(arguments: 4...8) func `equal groups are spread within a fifth of the mean`(nodes: Int)
        throws
    {
        var groups = groups(64, on: 3)
        var conditions = conditions(nodes: nodes, groups) { _ in
            GroupLoad(bytes: 1 << 30, rate: 5000)
        }
        _ = try settle(nodes: nodes, &groups, &conditions)
        for node in 1...UInt16(nodes) {
            let held = groups.count { $0.placement.names(node) }
            #expect(abs(held * nodes - 192) <= 192 / 5)
        }
        // One for each set, and two for a ring.
        #expect(Set(conditions.leaders.values).count == (nodes + 2) / 3)
    }

    @Test func `equal groups that cannot be spread evenly stay while their figures waver`() throws {
        var random = SeededGenerator(seed: 1)
        var groups = groups(16, on: 5)
        var conditions = conditions(nodes: 5, groups) { _ in GroupLoad(bytes: 1 << 30, rate: 5000) }
        _ = try settle(nodes: 5, &groups, &conditions)
        for _ in 0..<50 {
            for group in groups { conditions.loads[group.id]?.rate = Int(4750 + random.below(500)) }
            #expect(try settle(nodes: 5, &groups, &conditions) == 0)
        }
    }

    @Test func `bytes move a replica, unless it rests, figures are missing or nobody has space`()
        throws
    {
        let map = try map(nodes: 6, groups(4, on: 6))
        let uneven = conditions(nodes: 6, map.groups) { GroupLoad(bytes: Int($0 % 2) << 30) }
        #expect(PlacementPlanner.next(map) == nil)
        #expect(PlacementPlanner.next(map, uneven)?.reason == .bytes)
        var (resting, waiting, full) = (uneven, uneven, uneven)
        resting.resting = [1, 3]
        waiting.awaitsLoads = true
        full.unavailable = [4, 5, 6]
        for held in [resting, waiting, full] { #expect(PlacementPlanner.next(map, held) == nil) }
    }

    private func bytesHeld(_ groups: [ClusterMap.Group], _ conditions: Conditions) -> [UInt16: Int]
    {
        var bytes: [UInt16: Int] = [:]
        for group in groups {
            for node in group.placement.voters {
                bytes[node, default: 0] += conditions.loads[group.id]!.bytes
            }
        }
        return bytes
    }

    @Test(arguments: 1...10) func `a small node gets what fits, and gives away what outgrows it`(
        seed: Int
    ) throws {
        var random = SeededGenerator(seed: UInt64(seed))
        var groups = groups(64, on: 3)
        var conditions = conditions(nodes: 5, groups) { _ in randomLoad(&random) }
        let limit = 4 << 30
        conditions.memoryLimits[5] = limit
        _ = try settle(nodes: 5, &groups, &conditions)
        #expect(limit / 2...limit / 4 * 3 ~= bytesHeld(groups, conditions)[5]!)
        for group in groups { conditions.loads[group.id]?.bytes *= 2 }
        _ = try settle(nodes: 5, &groups, &conditions)
        #expect(limit / 2...limit / 8 * 7 ~= bytesHeld(groups, conditions)[5]!)
        #expect(try settle(nodes: 5, &groups, &conditions) == 0)
    }

    @Test
    func `a missing replica goes to a node with space, and never to one that it would overfill`()
        throws
    {
        var groups = groups(1, on: 3)
        groups[0].placement = Placement(founders: [1, 2])
        let map = try map(nodes: 4, groups)
        var conditions = conditions(nodes: 4, groups) { _ in GroupLoad(bytes: 1 << 30) }
        conditions.memoryLimits[3] = 1 << 30
        #expect(PlacementPlanner.next(map, conditions)?.target == [1, 2, 4])
        conditions.memoryLimits[4] = 1 << 29
        #expect(PlacementPlanner.next(map, conditions)?.target == [1, 2, 3])
        conditions.memoryLimits[3] = 1 << 28
        #expect(PlacementPlanner.next(map, conditions) == nil)
        #expect(PlacementPlanner.groupShortOfMemory(map, conditions) == 1)
    }

    /// Regression test: while a cluster grew from one node to three, a replica was dropped and then copied back.
    @Test func `a group that waits for another replica does not move for balance`() throws {
        var groups = groups(8, on: 3)
        for at in groups.indices {
            groups[at].placement = Placement(founders: at < 2 ? [1] : [1, 2])
        }
        var map = try map(nodes: 3, groups)
        // These keep node 1 busy, which leads all groups.
        for group: UInt32 in [1, 2] {
            map = try #require(map.applying(.place(group: group, target: [1, 2])))
        }
        #expect(
            PlacementPlanner.next(map, conditions(nodes: 3, groups) { _ in GroupLoad() }) == nil)
    }

    @Test func `a replica set has one leader, except for many scripts or redirected clients`()
        throws
    {
        var groups = groups(6, on: 3)
        var conditions = conditions(nodes: 3, groups) { _ in GroupLoad(rate: 50_000) }
        func leaders(scripts: Int) throws -> [UInt16] {
            for group in groups { conditions.loads[group.id]?.scripts = scripts }
            for _ in groups { _ = try settle(nodes: 3, &groups, &conditions) }
            return conditions.leaders.values.sorted()
        }
        conditions.leaders = [1: 1, 2: 2, 3: 2, 4: 2, 5: 3, 6: 3]
        #expect(try leaders(scripts: 0) == [2, 2, 2, 2, 2, 2])
        #expect(try leaders(scripts: 150) == [2, 2, 2, 2, 2, 2])
        #expect(try leaders(scripts: 5000) == [1, 1, 2, 2, 3, 3])
        #expect(try leaders(scripts: 150) == [1, 1, 2, 2, 3, 3])
        #expect(try leaders(scripts: 0) == [1, 1, 1, 1, 1, 1])
        conditions.redirectsClients = true
        #expect(try leaders(scripts: 0) == [1, 1, 2, 2, 3, 3])
        conditions.leaders = conditions.leaders.mapValues { _ in 1 }
        conditions.priorities[1] = 200
        #expect(try leaders(scripts: 5000) == [1, 1, 1, 1, 1, 1])
    }

    @Test(arguments: [(4, 2), (12, 1)])
    func `a node sends and receives two replicas at a time, or one group`(nodes: Int, moves: Int)
        throws
    {
        var map = try map(nodes: nodes, groups(32, on: 3))
        // Node 1 leads all groups.
        let conditions = conditions(nodes: nodes, map.groups) { _ in GroupLoad() }
        while let next = PlacementPlanner.next(map, conditions) {
            map = try #require(map.applying(next.change))
        }
        #expect(map.groups.count { $0.placement.isMoving } == moves)
    }

    @Test(arguments: [(12, 128), (63, 1024)])
    func `a set that joins a large cluster gets its share and little else moves`(
        nodes: Int, count: Int
    ) throws {
        let map = try map(nodes: nodes, groups(count, on: nodes - 3))
        let conditions = conditions(nodes: nodes, map.groups) { _ in
            GroupLoad(bytes: 1 << 28, rate: 5000)
        }
        let steps = PlacementPlanner.plan(map, conditions, atMost: 1000)
        let share = 3 * count / nodes
        #expect(abs(steps.count - share) <= 1 + share / 16)
        #expect(steps.allSatisfy { $0.arriving == map.layout.copysets.last })
        #expect(map.fits)
    }
}
