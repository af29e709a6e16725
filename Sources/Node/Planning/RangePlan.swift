public import Cluster
public import Slots

/// Which ranges of slots the groups should have: as few as the replica sets and `split-size` allow.
///
/// Splits and merges do not oscillate, for two reasons. Both follow the same `Tiling`. And what a threshold has split
/// is merged only below half of it, going by the peaks of the last `merge-after`.
///
/// The slots of each placement policy are planned apart, since each has its own replica sets.
///
/// While every node holds all data, a group splits only for its size: with more groups, each node would still apply every write,
/// and in smaller batches. Groups that an operator has made merge after `merge-after`. Keeping them would leave no way to undo a
/// large `initial-groups`, and merging them at once would undo a split before it has served its purpose.
public struct RangePlan: Sendable {
    /// How the groups get to the replica sets.
    enum Mode: Equatable {
        /// Groups are halved until they can be dealt out, and move whole (`PlacementCost`). That is for groups that do
        /// not merge, and for so much data that every replica set has many groups anyway: less of it moves than in a tiling.
        case dealt
        /// Each replica set gets one range.
        case tiled(by: SplitPolicy.Reason)
        /// There is too little to share, so all groups go to one replica set.
        case gathered
        /// Between the thresholds, and while metrics are missing, groups stay on their replica sets.
        case held
    }

    private(set) var mode = Mode.dealt
    /// The nodes that each group belongs on, if the mode says so.
    private(set) var homes: [UInt32: [UInt16]] = [:]
    /// Where groups are to be split before they move.
    private(set) var cuts: [UInt32: HashSlot] = [:]
    /// Where groups would be split, but for keys that are used together.
    private var refusedCuts: [UInt32: HashSlot] = [:]

    private let map: ClusterMap
    /// The groups that share this plan's policy. Their slot ranges may have gaps.
    private let groups: [ClusterMap.Group]
    /// The nodes that may vote in them.
    private let holders: [ClusterMap.Member]
    /// The plans for the other policies, if this is the plan of the whole cluster.
    private var overrides: [RangePlan] = []
    private let conditions: Conditions
    let replicaSets: [Copysets.ReplicaSet]
    /// The metrics of all groups together; nil if some are unknown.
    private let total: GroupLoad?

    public init(_ map: ClusterMap, _ conditions: Conditions) {
        let plans = map.policies.all.map {
            RangePlan(map, under: $0, replicaSets: Copysets(map, under: $0).replicaSets, conditions)
        }
        self = plans[0]
        overrides = Array(plans.dropFirst())
    }

    init(
        _ map: ClusterMap, under placement: PlacementPolicy, replicaSets: [Copysets.ReplicaSet],
        _ conditions: Conditions
    ) {
        let regions = map.regionRules(for: placement)
        groups = map.groups(under: placement).filter { !$0.slots.holdsTenants }
        holders = map.holders.filter { regions.allows($0.region) }
        self.map = map
        self.replicaSets = replicaSets
        self.conditions = conditions
        let isKnown = groups.allSatisfy {
            conditions.blocks[$0.id]?.count == $0.slots.blocks.count
        }
        total = isKnown ? GroupLoad(sumOf: groups.compactMap { conditions.loads[$0.id] }) : nil
        guard let policy = mergingPolicy, policy.shareBytes > 0, replicaSets.count > 1 else {
            return
        }
        mode = mode(under: policy)
        if case .tiled(let reason) = mode { tile(by: reason, policy) }
        if mode == .gathered { gather() }
    }

    /// The policy, if groups may merge by themselves.
    private var mergingPolicy: SplitPolicy? {
        // A restored cluster that refuses writes cannot wait for the hold on its layout to end.
        let isHeld = map.layout.isManual && !(map.settings.holdsEviction && isAnyNodeShortOfMemory)
        return conditions.mayMerge && !isHeld ? conditions.policy : nil
    }

    private func mode(under policy: SplitPolicy) -> Mode {
        guard let total else { return .held }
        // The limit is higher for leaving a tiling than for entering one.
        let nodes = holders.count { !$0.isWitness }
        let perNode = total.bytes / nodes * replicaSets[0].nodes.count
        if policy.bytes > 0, perNode > (isInOrder ? 9 : 6) * policy.bytes { return .dealt }
        let least = policy.bytes > 0 ? min(policy.shareBytes, policy.bytes) : policy.shareBytes
        if total.bytes > least { return .tiled(by: .share) }
        if policy.rate > 0, total.rate > policy.rate {
            let isShared =
                2 * total.bytes > least && tiling(by: .share, policy).isReached(by: groups)
            return .tiled(by: isShared ? .share : .load)
        }
        let peak = conditions.peak(of: groups)
        let isSlight = 2 * peak.bytes <= least && (policy.rate == 0 || 2 * peak.rate <= policy.rate)
        return isSlight ? .gathered : .held
    }

    /// Whether the groups are on the replica sets in the order of a tiling.
    private var isInOrder: Bool {
        let positions = groups.compactMap { group in
            replicaSets.firstIndex { $0.nodes == group.placement.target }
        }
        return positions.count == groups.count && positions == positions.sorted()
    }

    private mutating func tile(by reason: SplitPolicy.Reason, _ policy: SplitPolicy) {
        let tiling = tiling(by: reason, policy)
        // A single group is as well where it is.
        if groups.count > 1 { homes = tiling.homes }
        guard map.keyGroups.count < policy.groupsMax else { return }
        cuts = tiling.cuts
        guard !conditions.protected.isEmpty else { return }
        refusedCuts = self.tiling(by: reason, policy, avoiding: []).cuts.filter {
            conditions.protected.contains(Int($1.raw) / HashSlot.perBlock)
        }
    }

    private func tiling(
        by reason: SplitPolicy.Reason, _ policy: SplitPolicy, avoiding protected: Set<Int>? = nil
    ) -> Tiling {
        let metrics = groups.map { group in
            (conditions.blocks[group.id] ?? []).map { Double(reason == .load ? $0.rate : $0.bytes) }
        }
        let sum = max(1, metrics.joined().reduce(0, +))
        let replicaSets = Array(replicaSets.prefix(policy.groupsMax))
        // Rates waver more than sizes.
        return Tiling(
            groups, weights: metrics.map { $0.map { $0 / sum } },
            replicaSets: replicaSets.map(\.nodes),
            shares: shares(of: replicaSets), margin: reason == .load ? 1.0 / 8 : 1.0 / 24,
            avoiding: protected ?? conditions.protected)
    }

    /// The part of the data that each replica set gets. All replica sets fill at the same pace, each until one of its nodes has as
    /// much as its `maxmemory` welcomes. What fits nowhere is shared in the same proportions.
    private func shares(of replicaSets: [Copysets.ReplicaSet]) -> [Double] {
        var bytes = replicaSets.map { _ in 0.0 }
        var paces = replicaSets.map { 1 / Double($0.divisor) }
        let limits = conditions.memoryLimits.filter { !map.isWitness($0.key) }
        while paces.contains(where: { $0 > 0 }) {
            let left = Double(max(1, total?.bytes ?? 0)) - bytes.reduce(0, +)
            var step: (time: Double, full: UInt16) = (left / paces.reduce(0, +), 0)
            for (node, limit) in limits {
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

    /// Sends all groups to the replica set that has most slots.
    private mutating func gather() {
        func slots(_ replicaSet: Copysets.ReplicaSet) -> Int {
            groups.reduce(0) { $0 + ($1.placement.target == replicaSet.nodes ? $1.slots.count : 0) }
        }
        guard groups.count > 1, let replicaSet = replicaSets.max(by: { slots($0) < slots($1) })
        else {
            return
        }
        for group in groups { homes[group.id] = replicaSet.nodes }
    }

    /// Into how many equal parts the data is to be halved for dealing. Unless halving gives each replica set one, it takes
    /// smaller parts to come out even.
    private var parts: Int {
        guard mode == .dealt, let most = replicaSets.map(\.divisor).max() else { return 1 }
        let parts = replicaSets.reduce(0) { $0 + most / $1.divisor }
        return parts.nonzeroBitCount == 1 ? parts : min(2 * parts, holders.count)
    }

    /// Whether a group of this size must be split before its snapshots stop fitting on a disk.
    public func outgrowsDisks(bytes: Int) -> Bool { bytes > conditions.groupBytesMax }

    /// The split that a group needs; nil if none.
    ///
    /// - Parameters:
    ///   - blocks: the metrics of each block of `slots`, which may be newer than those of the plan.
    ///   - protected: blocks that must stay with the block below them.
    public func split(
        of group: UInt32, _ slots: SlotRange, blocks: [GroupLoad], avoiding protected: Set<Int>
    ) -> SplitPolicy.Decision? {
        if let plan = override(for: group) {
            return plan.split(of: group, slots, blocks: blocks, avoiding: protected)
        }
        guard let policy = conditions.policy, map.keyGroups.count < policy.groupsMax,
            !slots.holdsTenants
        else {
            return nil
        }
        let halving =
            policy.decide(
                slots, blocks: blocks, total: total, parts: parts, avoiding: protected)
            ?? splitForRepair(of: group, slots, blocks: blocks, avoiding: protected)
        guard case .tiled(let reason) = mode, map.group(group)?.slots == slots else {
            return halving
        }
        if let slot = cuts[group] {
            return SplitPolicy.Decision(slot: slot, reason: reason, outcome: .harmless)
        }
        return halving
            ?? refusedCuts[group].map {
                SplitPolicy.Decision(slot: $0, reason: reason, outcome: .refused)
            }
    }

    /// Halves a group that needs a new replica, if the nodes that could take it have the memory only together.
    private func splitForRepair(
        of group: UInt32, _ slots: SlotRange, blocks: [GroupLoad], avoiding protected: Set<Int>
    ) -> SplitPolicy.Decision? {
        guard total != nil, let target = map.group(group)?.placement.target,
            let replicaSet = replicaSets.first,
            holders.count(where: { target.contains($0.id) }) < replicaSet.nodes.count
        else { return nil }
        let size = GroupLoad(sumOf: blocks).bytes
        var spaces: [Int] = []
        for node in holders where !node.isWitness && !target.contains(node.id) {
            // Very small groups would gain little.
            guard let limit = conditions.memoryLimits[node.id], size > limit / 32 else {
                return nil
            }
            spaces.append(
                max(0, limit / 1000 * PlacementPlanner.fillBeforeEviction - bytes(on: node.id)))
        }
        guard spaces.reduce(0, +) >= size, let largest = spaces.max() else { return nil }
        return SplitPolicy.middle(
            of: blocks.map(\.bytes), in: slots, avoiding: protected, ifAbove: largest
        ).map { SplitPolicy.Decision(slot: $0, reason: .memory, outcome: .harmless) }
    }

    private func bytes(on node: UInt16) -> Int {
        let held = map.keyGroups.filter { $0.placement.target.contains(node) }
        return GroupLoad(sumOf: held.compactMap { conditions.loads[$0.id] }).bytes
    }

    private func override(for group: UInt32) -> RangePlan? {
        overrides.first { $0.groups.contains { $0.id == group } }
    }

    /// Why a group is to be split at a border between replica sets or policies; nil if it is not.
    public func reason(forCutting group: UInt32) -> SplitPolicy.Reason? {
        if map.policyBoundary(in: group) != nil { return .policy }
        if let plan = override(for: group) { return plan.reason(forCutting: group) }
        guard case .tiled(let reason) = mode, cuts[group] != nil else { return nil }
        return reason
    }

    /// The neighbors that should merge, in the order of their slots. A group may be in two pairs.
    public var merges: [(lower: ClusterMap.Group, upper: ClusterMap.Group)] {
        ([self] + overrides).flatMap(\.smallPairs).filter { lower, upper in
            lower.precedes(upper) && lower.placement.readers == upper.placement.readers
                && map.policies.boundary(within: SlotRange(lower.slots.first, upper.slots.last))
                    == nil
        }.sorted { $0.lower.slots.first < $1.lower.slots.first }
    }

    /// Consecutive ones of `groups` that stay on the same replica set, and are small enough to merge.
    private var smallPairs: [(lower: ClusterMap.Group, upper: ClusterMap.Group)] {
        guard let policy = mergingPolicy, let total else { return [] }
        let parts = parts
        // Groups that were split for a peak wait for the next one.
        if mode == .held, policy.isWorthSharing(conditions.peak(of: groups)) { return [] }
        return zip(groups, groups.dropFirst()).filter { lower, upper in
            lower.placement.target == upper.placement.target && stays(lower) && stays(upper)
                && conditions.peak(of: [lower, upper]).bytes <= conditions.groupBytesMax / 2
                && policy.allowsMerge(
                    to: conditions.peak(of: [lower, upper]), total: total, parts: parts)
        }
    }

    private func stays(_ group: ClusterMap.Group) -> Bool {
        let nodes = group.placement.target
        return cuts[group.id] == nil && homes[group.id] ?? nodes == nodes
            && replicaSets.contains { $0.nodes == nodes }
    }

    /// The merge to begin now. It waits for all its nodes, since a merge holds up the repair of its groups.
    public var nextMerge: NodeChange? {
        let pair = merges.first { lower, upper in
            conditions.unavailable.isDisjoint(with: lower.placement.voters)
                && map.refusal(ofMerging: lower.id, with: upper.id) == nil
        }
        return pair.map { .planMerge(group: $0.upper.id, with: $0.lower.id) }
    }
}

// For `BorderBackoff`.
extension RangePlan {
    /// Where the replica sets' ranges begin; nil unless there is a tiling, and no group has to split or move for it.
    var reachedBorders: [HashSlot]? {
        let tiled = ([self] + overrides).filter { if case .tiled = $0.mode { true } else { false } }
        guard !tiled.isEmpty, tiled.allSatisfy({ $0.groups.allSatisfy($0.stays) }) else {
            return nil
        }
        return zip(map.keyGroups, map.keyGroups.dropFirst()).compactMap { lower, upper in
            lower.placement.target == upper.placement.target ? nil : upper.slots.first
        }
    }

    var isAnyNodeShortOfMemory: Bool {
        conditions.memoryLimits.contains { node, limit in
            !map.isWitness(node) && bytes(on: node) > limit / 1000 * PlacementPlanner.fillMax
        }
    }

    mutating func postponeCuts() {
        cuts = [:]
        for at in overrides.indices { overrides[at].postponeCuts() }
    }
}
