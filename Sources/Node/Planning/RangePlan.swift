public import Cluster
public import Slots

/// Which ranges of slots the groups should have: as few as their `Spread` and `split-size` allow.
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
        /// Sharing does not pay, so all groups go to one replica set.
        case gathered
        /// Between the thresholds, and while metrics are missing, groups stay on their replica sets.
        case held
    }

    /// Why the keys are not spread over more nodes.
    public enum Restraint: String, Sendable {
        /// They fit, and no node with keys is busy.
        case fits
        /// The other nodes make no copyset, and would add no throughput.
        case leftover
        /// Too many commands would cross groups.
        case keysUsedTogether = "keys-used-together"
        /// Most of the load is on a few slots.
        case hotKeys = "hot-keys"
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
    /// Nil with `auto-split no`, with only one replica set, and while some metrics are unknown.
    private var spread: Spread?
    private var need: Spread.Need?
    private var extent = Spread.Extent.oneSet
    /// The metrics of all groups together; nil if some are unknown.
    private let total: GroupLoad?

    public init(_ map: ClusterMap, _ conditions: Conditions) {
        let plans = map.policies.all.map {
            RangePlan(map, under: $0, on: Copysets(map, under: $0), conditions)
        }
        self = plans[0]
        overrides = Array(plans.dropFirst())
    }

    init(
        _ map: ClusterMap, under placement: PlacementPolicy, on copysets: Copysets,
        _ conditions: Conditions
    ) {
        let regions = map.regionRules(for: placement)
        groups = map.groups(under: placement).filter { !$0.slots.holdsTenants }
        holders = map.holders.filter { regions.allows($0.region) }
        self.map = map
        self.conditions = conditions
        replicaSets = copysets.replicaSets
        let isKnown = groups.allSatisfy {
            conditions.blocks[$0.id]?.count == $0.slots.blocks.count
        }
        total = isKnown ? conditions.sum(of: groups) : nil
        guard let policy = conditions.policy, replicaSets.count > 1 else { return }
        if mergingPolicy != nil { mode = .held }
        guard isKnown, !groups.isEmpty else { return }
        let spread = Spread(groups, of: map, on: copysets, policy, conditions)
        (self.spread, need) = (spread, spread.need)
        extent = max(need?.extent ?? .oneSet, min(spread.present, spread.allowed))
        guard mergingPolicy != nil else { return }
        mode = mode(of: spread, policy)
        if case .tiled(let reason) = mode { tile(spread, by: reason, policy) }
        if mode == .gathered, groups.count > 1, let home = spread.replicaSets(extent).first {
            for group in groups { homes[group.id] = home.nodes }
        }
    }

    /// The policy, if groups may merge by themselves.
    private var mergingPolicy: SplitPolicy? {
        // A restored cluster that refuses writes cannot wait for the hold on its layout to end.
        let isHeld = map.layout.isManual && !(map.settings.holdsEviction && isAnyNodeShortOfMemory)
        return conditions.mayMerge && !isHeld ? conditions.policy : nil
    }

    private func mode(of spread: Spread, _ policy: SplitPolicy) -> Mode {
        guard spread.replicaSets(extent).count > 1 else { return .gathered }
        // The limit is higher for leaving a tiling than for entering one.
        let nodes = holders.count { !$0.isWitness }
        let perNode = spread.total.bytes / nodes * replicaSets[0].nodes.count
        if policy.bytes > 0, perNode > (isInOrder ? 9 : 6) * policy.bytes { return .dealt }
        if let need { return .tiled(by: need.reason) }
        return extent < spread.present ? .tiled(by: .memory) : .held
    }

    /// Whether the groups are on the replica sets in the order of a tiling.
    private var isInOrder: Bool {
        let positions = groups.compactMap { group in
            replicaSets.firstIndex { $0.nodes == group.placement.target }
        }
        return positions.count == groups.count && positions == positions.sorted()
    }

    private mutating func tile(
        _ spread: Spread, by reason: SplitPolicy.Reason, _ policy: SplitPolicy
    ) {
        let tiling = spread.tiling(extent, by: reason)
        // A single group is as well where it is.
        if groups.count > 1 { homes = tiling.homes }
        guard map.keyGroups.count < policy.groupsMax else { return }
        cuts = tiling.cuts
        guard !conditions.protected.isEmpty else { return }
        refusedCuts = spread.tiling(extent, by: reason, avoiding: []).cuts.filter {
            isProtected($1)
        }
    }

    private func isProtected(_ slot: HashSlot) -> Bool {
        conditions.protected.contains(Int(slot.raw) / HashSlot.perBlock)
    }

    /// Into how many equal parts the data is to be halved for dealing. Unless halving gives each replica set one, it takes
    /// smaller parts to come out even.
    private var parts: Int {
        guard mode == .dealt, let need, let sets = spread?.replicaSets(need.extent),
            let most = sets.map(\.divisor).max()
        else { return 1 }
        let parts = sets.reduce(0) { $0 + most / $1.divisor }
        return parts.nonzeroBitCount == 1 ? parts : min(2 * parts, holders.count)
    }

    /// Why some nodes hold none of the keys outside `placement-overrides`, and the size from which they will; nil if all are to hold some.
    public var restraint: (reason: Restraint, untilBytes: Int)? {
        guard let spread, spread.replicaSets(extent).count < replicaSets.count else { return nil }
        let copysets = spread.replicaSets(.copysets).count
        let next: Spread.Extent = extent == .oneSet && copysets > 1 ? .oneSet : .copysets
        var bytes = Int(min(Spread.fillForcing * spread.capacity(next), Double(GroupLoad.valueMax)))
        if let policy = conditions.policy {
            let limits = [policy.shareBytes, next == .oneSet ? policy.bytes : 0]
            bytes = limits.filter { $0 > 0 }.reduce(bytes, min)
        }
        return (spread.restraint, bytes)
    }

    /// The nodes that would hold less if the keys were spread as far as possible.
    var overloadedNodes: Set<UInt16> {
        Set(([self] + overrides).flatMap { $0.spread?.overloadedNodes ?? [] })
    }

    /// Whether the last load reports call for a split of the group, or for another replica set.
    public func isToChange(_ group: ClusterMap.Group) -> Bool {
        homes[group.id] ?? group.placement.target != group.placement.target || wantsToSplit(group)
    }

    func wantsToSplit(_ group: ClusterMap.Group) -> Bool {
        guard let blocks = conditions.blocks[group.id], blocks.count == group.slots.blocks.count,
            let split = split(
                of: group.id, group.slots, blocks: blocks, avoiding: conditions.protected)
        else { return false }
        return split.outcome != .refused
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
            halving(slots, blocks: blocks, policy, avoiding: protected)
            ?? splitForRepair(of: group, slots, blocks: blocks, avoiding: protected)
        guard case .tiled(let reason) = mode, map.group(group)?.slots == slots else {
            return halving
        }
        if let slot = cuts[group] {
            return SplitPolicy.Decision(
                slot: slot, reason: reason, outcome: isProtected(slot) ? .forced : .harmless)
        }
        return halving
            ?? refusedCuts[group].map {
                SplitPolicy.Decision(slot: $0, reason: reason, outcome: .refused)
            }
    }

    /// Halves a group that is too large, or has more than one of the `parts`.
    private func halving(
        _ slots: SlotRange, blocks: [GroupLoad], _ policy: SplitPolicy, avoiding protected: Set<Int>
    ) -> SplitPolicy.Decision? {
        var most = policy.share(of: total ?? GroupLoad(), parts: parts)
        if need?.reason == .load { most.bytes = .max }
        if spread?.isBusy != true { most.rate = .max }
        let decision = policy.decide(slots, blocks: blocks, most: most, avoiding: protected)
        guard let decision, decision.reason == .share, let spread,
            need?.reason == .memory || spread.isForced
        else { return decision }
        let isForced = decision.outcome == .refused && spread.isForced
        return SplitPolicy.Decision(
            slot: decision.slot, reason: .memory, outcome: isForced ? .forced : decision.outcome)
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
        conditions.sum(of: map.keyGroups.filter { $0.placement.target.contains(node) }).bytes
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
