internal import Cluster
internal import Slots

/// Decides over which replica sets the keys of one placement policy are spread: as few as memory and load allow, because every
/// border turns some commands into cross-group commands.
///
/// | The keys go to     | when                                                 | and return when                     |
/// |--------------------|------------------------------------------------------|-------------------------------------|
/// | all copysets       | a loop is busy, and few commands would cross         | it is calm, or many commands cross  |
/// | all copysets       | one set is half full, and few commands would cross   | it would be 3/8 full                |
/// | all copysets       | one set is 2/3 full                                  | 3/8, or 1/2 if many commands cross  |
/// | leftover nodes too | the copysets are 2/3 full                            | 3/8, or 1/2 if many commands cross  |
///
/// Leftover nodes get nothing for load. Their replica sets overlap, so each node would apply almost as many writes as before, and
/// in smaller batches.
struct Spread: Sendable {
    enum Extent: Comparable, CaseIterable {
        case oneSet
        /// One replica set of each copyset.
        case copysets
        case allNodes
    }

    /// An extent that the keys need now, and why.
    typealias Need = (extent: Extent, reason: SplitPolicy.Reason)

    /// From this fill on, memory overrides everything that speaks against a split.
    static let fillForcing = 2.0 / 3
    /// A cross-group load must outlast `Traffic.costlySecondsMin` by a second for so many bytes, before they are moved back.
    private static let bytesPerCostlySecond = 16 << 20

    let groups: [ClusterMap.Group]
    let total: GroupLoad
    private let policy: SplitPolicy
    private let conditions: Conditions
    /// The replica sets of each copyset.
    private let copysets: [[Copysets.ReplicaSet]]
    private let memoryLimits: [UInt16: Int]
    /// By node with keys, the bytes of these groups that would fill it.
    private var capacities: [UInt16: Double] = [:]

    /// The blocks of all `groups` must be known.
    init(
        _ groups: [ClusterMap.Group], of map: ClusterMap, on sets: Copysets, _ policy: SplitPolicy,
        _ conditions: Conditions
    ) {
        self.groups = groups
        self.policy = policy
        self.conditions = conditions
        total = conditions.sum(of: groups)
        copysets = sets.sets.map { set in sets.replicaSets.filter { set.contains($0.nodes[0]) } }
        memoryLimits = conditions.memoryLimits.filter { !map.isWitness($0.key) }
        let ids = Set(groups.map(\.id))
        let others = map.keyGroups.filter { !ids.contains($0.id) }
        for node in sets.sets.joined() where !map.isWitness(node) {
            let taken = conditions.sum(of: others.filter { $0.placement.target.contains(node) })
            capacities[node] = Double(
                max(1, conditions.capacity(of: node) - taken.bytes - GroupLoad.tableBytes))
        }
    }

    // MARK: Extents

    /// Where there is a choice, these are the sets that have most of the slots already.
    func replicaSets(_ extent: Extent) -> [Copysets.ReplicaSet] {
        func slots(_ set: Copysets.ReplicaSet) -> Int {
            groups.reduce(0) {
                $0 + $1.slots.count * $1.placement.target.count(where: set.nodes.contains)
            }
        }
        guard extent != .allNodes else { return Array(copysets.joined()) }
        return (extent == .oneSet ? [Array(copysets.joined())] : copysets).compactMap { sets in
            sets.max { slots($0) < slots($1) }.map {
                Copysets.ReplicaSet(nodes: $0.nodes, divisor: 1)
            }
        }
    }

    /// The bytes that would fill the disjoint replica sets of an extent.
    func capacity(_ extent: Extent) -> Double {
        replicaSets(extent).reduce(0) { $0 + ($1.nodes.compactMap { capacities[$0] }.min() ?? 0) }
    }

    private func exceeds(_ extent: Extent, fill: Double, bytes: Int) -> Bool {
        Double(bytes) > fill * capacity(extent)
    }

    /// Whether one replica set is too little, whatever a split costs.
    var isForced: Bool { exceeds(.oneSet, fill: Self.fillForcing, bytes: total.bytes) }

    var present: Extent {
        let targets = Set(groups.map(\.placement.target))
        if copysets.contains(where: { $0.count { targets.contains($0.nodes) } > 1 }) {
            return .allNodes
        }
        return targets.count > 1 ? .copysets : .oneSet
    }

    /// Nil if one replica set will do.
    var need: Need? {
        if policy.shareBytes > 0, total.bytes > policy.shareBytes { return (.allNodes, .share) }
        if exceeds(.copysets, fill: Self.fillForcing, bytes: total.bytes) {
            return (.allNodes, .memory)
        }
        guard copysets.count > 1 else { return nil }
        if isForced { return (.copysets, .memory) }
        // There are several groups in any case.
        if policy.bytes > 0, total.bytes > policy.bytes { return (.copysets, .share) }
        let avoided = conditions.protected.union(conditions.demand.crossed)
        if exceeds(.oneSet, fill: 1 / 2, bytes: total.bytes),
            divides(by: .memory, avoiding: avoided)
        {
            return (.copysets, .memory)
        }
        return isBusy && !isCostly && divides(by: .load, avoiding: avoided)
            ? (.copysets, .load) : nil
    }

    /// The widest extent that the keys may keep.
    var allowed: Extent {
        let peak = conditions.peak(of: groups)
        if policy.shareBytes > 0, 2 * peak.bytes > policy.shareBytes { return .allNodes }
        let fill = isCostly ? 1.0 / 2 : 3.0 / 8
        if exceeds(.copysets, fill: fill, bytes: peak.bytes) { return .allNodes }
        let isLarge = policy.bytes > 0 && 2 * peak.bytes > policy.bytes
        let isCalm = conditions.demand.isCalm || policy.rate == 0
        return isLarge || exceeds(.oneSet, fill: fill, bytes: peak.bytes) || !isCalm && !isCostly
            ? .copysets : .oneSet
    }

    var isBusy: Bool { conditions.demand.isBusy && policy.rate > 0 && total.rate > policy.rate }

    private var isCostly: Bool {
        conditions.demand.costlySeconds
            >= Traffic.costlySecondsMin + total.bytes / Self.bytesPerCostlySecond
    }

    /// Whether borders between the copysets can take a quarter off the heaviest one.
    private func divides(by reason: SplitPolicy.Reason, avoiding avoided: Set<Int>) -> Bool {
        tiling(.copysets, by: reason, avoiding: avoided).weights.allSatisfy { $0 <= 3 / 4 }
    }

    /// Why there is no `need`, or none for the leftover nodes.
    var restraint: RangePlan.Restraint {
        guard isBusy else { return .fits }
        guard copysets.count > 1, need == nil else { return .leftover }
        return divides(by: .load, avoiding: []) ? .keysUsedTogether : .hotKeys
    }

    // MARK: Borders

    /// The tiling that avoids most of the boundaries which commands cross, and still fits the nodes.
    func tiling(_ extent: Extent, by reason: SplitPolicy.Reason) -> Tiling {
        let crossed = reason == .share ? [] : conditions.demand.crossed
        for avoided in [conditions.protected.union(crossed), conditions.protected] {
            let tiling = tiling(extent, by: reason, avoiding: avoided)
            let fits = tiling.weightsOfNodes.allSatisfy { node, weight in
                weight * Double(total.bytes) <= Self.fillForcing * (capacities[node] ?? .infinity)
            }
            if fits || reason == .load || avoided.isEmpty { return tiling }
        }
        return tiling(extent, by: reason, avoiding: [])
    }

    func tiling(_ extent: Extent, by reason: SplitPolicy.Reason, avoiding avoided: Set<Int>)
        -> Tiling
    {
        // Where there is nothing yet, keys will be spread evenly.
        let isEmpty = (reason == .load ? total.rate : total.bytes) == 0
        let metrics = groups.map { group in
            (conditions.blocks[group.id] ?? []).map {
                isEmpty ? 1 : Double(reason == .load ? $0.rate : $0.bytes)
            }
        }
        let sum = max(1, metrics.joined().reduce(0, +))
        let sets = Array(replicaSets(extent).prefix(policy.groupsMax))
        // Rates waver more than sizes.
        return Tiling(
            groups, weights: metrics.map { $0.map { $0 / sum } }, replicaSets: sets.map(\.nodes),
            shares: shares(of: sets), margin: reason == .load ? 1.0 / 8 : 1.0 / 24,
            avoiding: avoided)
    }

    /// The part of the data that each replica set gets. All replica sets fill at the same pace, each until one of its nodes has as
    /// much as its memory limit welcomes. What fits nowhere is shared in the same proportions.
    private func shares(of replicaSets: [Copysets.ReplicaSet]) -> [Double] {
        var bytes = replicaSets.map { _ in 0.0 }
        var paces = replicaSets.map { 1 / Double($0.divisor) }
        while paces.contains(where: { $0 > 0 }) {
            let left = Double(max(1, total.bytes)) - bytes.reduce(0, +)
            var step: (time: Double, full: UInt16) = (left / paces.reduce(0, +), 0)
            for (node, limit) in memoryLimits {
                let own = replicaSets.indices.filter { replicaSets[$0].nodes.contains(node) }
                let pace = own.reduce(0) { $0 + paces[$1] }
                let welcome = Double(limit) * Double(PlacementPlanner.fillWelcome) / 1000
                let space = own.reduce(welcome) { $0 - bytes[$1] }
                if pace > 0, (space / pace, node) < step { step = (space / pace, node) }
            }
            for at in replicaSets.indices {
                bytes[at] += paces[at] * max(0, step.time)
                if step.full == 0 || replicaSets[at].nodes.contains(step.full) { paces[at] = 0 }
            }
        }
        let sum = bytes.reduce(0, +)
        return bytes.map { $0 / sum }
    }

    /// The nodes that would hold less than they do now, and no more than about their limit, if the keys were spread as far as possible.
    var overloadedNodes: Set<UInt16> {
        let best = tiling(.allNodes, by: .memory, avoiding: []).weightsOfNodes
        var held: [UInt16: Double] = [:]
        for group in groups {
            let bytes = conditions.loads[group.id]?.bytes ?? 0
            let weight =
                total.bytes == 0
                ? Double(group.slots.count) / Double(HashSlot.count)
                : Double(bytes) / Double(total.bytes)
            for node in group.placement.voters { held[node, default: 0] += weight }
        }
        return Set(held.keys).filter { node in
            let least = best[node, default: 0]
            let bytes = least * Double(total.bytes) + Double(GroupLoad.tableBytes)
            return held[node, default: 0] > 1.01 * least
                && bytes <= 1.05 * Double(memoryLimits[node] ?? 0)
        }
    }
}
