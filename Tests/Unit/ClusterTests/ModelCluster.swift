import Bytes
import Planning
import Slots
import Testing

@testable import Cluster

/// A cluster without nodes: it applies the planned moves, splits and merges to its map, and ends them in random order.
struct ModelCluster {
    private(set) var map: ClusterMap
    /// The metrics of all 128 blocks.
    var blocks = Array(repeating: GroupLoad(bytes: 1 << 20), count: 128)
    var settings = Conditions()
    var random: SeededGenerator
    /// Replicas that were copied, each counted with its slots.
    var slotsCopied = 0

    init(nodes: Int, groups: Int = 1, factor: Int = 3, seed: Int = 1) throws {
        let members = (1...UInt16(nodes)).map {
            ClusterMap.Member(
                id: $0, name: "n\($0)", host: "h", peerPort: 1, clientPort: 1, storeID: UInt64($0))
        }
        map = try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: 6,
            members: members,
            groups: PlacementPlanner.found(
                SlotRange.even(groups: groups), on: members, replicationFactor: factor),
            replicationFactor: factor)
        random = SeededGenerator(seed: UInt64(seed))
        settings.mayMerge = true
        settings.policy = SplitPolicy(
            bytes: 1 << 30, shareBytes: 4 << 20, rate: 50_000, groupsMax: 128)
    }

    var conditions: Conditions {
        var conditions = settings
        for group in map.groups {
            conditions.blocks[group.id] = Array(blocks[group.slots.blocks])
            conditions.loads[group.id] = GroupLoad(sumOf: Array(blocks[group.slots.blocks]))
        }
        return conditions
    }

    /// The voters of each group.
    var voters: [[UInt16]] { map.groups.map(\.placement.voters) }

    /// The bytes of each node that can hold groups.
    var bytes: [Int] {
        let loads = conditions.loads
        return map.holders.map { node in
            map.groups.reduce(0) { $0 + ($1.placement.names(node.id) ? loads[$1.id]!.bytes : 0) }
        }
    }

    mutating func fill(_ load: (Int) -> GroupLoad) { blocks = blocks.indices.map(load) }

    mutating func apply(_ change: NodeChange) throws {
        let next = map.applying(change)
        map = try #require(next, "\(change)")
    }

    mutating func join(zone: String = "", host: String = "") throws {
        let id = map.lastNode + 1
        let new = NodeChange.JoiningNode(
            name: "n\(id)", host: "h", peerPort: 1, clientPort: 1, storeID: UInt64(id),
            machine: host)
        try apply(.add(new, replacing: nil))
        if !zone.isEmpty { try apply(.describe(id, zone: zone, machine: host)) }
    }

    /// Takes steps until there are none. Returns their number.
    @discardableResult
    mutating func settle() throws -> Int {
        let steps = try run(steps: 3000)
        try #require(steps < 3000, "the changes do not end")
        return steps
    }

    @discardableResult
    mutating func run(steps: Int) throws -> Int {
        for step in 0..<steps {
            let due = dueChanges()
            if due.isEmpty { return step }
            let change = due[Int(random.below(UInt64(due.count)))]
            if case .place(let id, let target) = change, let group = map.group(id) {
                slotsCopied += group.slots.count * target.count { !group.placement.names($0) }
            }
            try apply(change)
        }
        return steps
    }

    private func dueChanges() -> [NodeChange] {
        let sets = Copysets(map).sets
        guard sets == map.layout.copysets else { return [.arrange(copysets: sets)] }
        let conditions = conditions
        let ranges = RangePlan(map, conditions)
        let planned = PlacementPlanner.next(map, conditions)?.change ?? ranges.nextMerge
        return ([planned] + map.groups.map { dueChange(of: $0, ranges) }).compactMap { $0 }
    }

    private func dueChange(of group: ClusterMap.Group, _ ranges: RangePlan) -> NodeChange? {
        let (id, nodes) = (group.id, group.placement.target)
        if group.parent != nil || group.placement.isMoving {
            return .settled(group: id, voters: nodes, since: map.revision, term: 1)
        }
        if let merge = group.merge {
            let unsaved = nodes.first { !merge.savedOn.contains($0) }
            return unsaved.map { .mergeSaved(group: id, node: $0) } ?? .endMerge(group: id)
        }
        if let partner = group.partner.flatMap({ map.group($0) }) {
            return group.slots.first < partner.slots.first
                ? .merge(lower: id, upper: partner.id) : nil
        }
        if let node = group.placement.arrivingReaders.first {
            return .readerReady(group: id, node: node)
        }
        if let slot = map.policyBoundary(in: id), map.refusal(ofSplitting: id, at: slot) == nil {
            return .split(group: id, at: slot, isAutomatic: true)
        }
        guard
            let split = ranges.split(
                of: id, group.slots, blocks: Array(blocks[group.slots.blocks]),
                avoiding: settings.protected),
            split.outcome != .refused, map.refusal(ofSplitting: id, at: split.slot) == nil
        else { return nil }
        return .split(group: id, at: split.slot, isAutomatic: true)
    }
}
