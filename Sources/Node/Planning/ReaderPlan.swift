internal import Cluster

/// Decides which nodes have the read replicas of each group.
///
/// 1. Groups with the same voters and policy get the same readers. So their entries travel in common batches, and a
///    merge keeps the readers.
/// 2. Readers stay where they are, unless their node goes, is full, or has more than its share of them.
/// 3. A reader that can serve is dropped only after its successor has caught up.
struct ReaderPlan {
    /// Groups that share their readers.
    private struct Cohort: Hashable {
        let voters: [UInt16]
        let policy: PlacementPolicy

        /// Where it needs readers; nil stands for anywhere.
        var regions: [String?] { policy.readRegions.isEmpty ? [nil] : policy.readRegions }
    }

    private let map: ClusterMap
    private let conditions: Conditions
    /// By group: the readers that it should end up with, ascending.
    private var wanted: [UInt32: [UInt16]] = [:]
    /// By node: the cohorts that it has been given so far, and the bytes of those and of the groups in which it votes.
    private var counts: [UInt16: Int] = [:]
    private var bytes: [UInt16: Int] = [:]

    init(_ map: ClusterMap, _ conditions: Conditions) {
        self.map = map
        self.conditions = conditions
        guard map.policies.all.contains(where: { $0.readersPerRegion > 0 }) else { return }
        let cohorts = Dictionary(grouping: map.groups) {
            Cohort(voters: $0.placement.target, policy: map.policy(of: $0))
        }
        var demand: [String?: Int] = [:]
        for (cohort, groups) in cohorts {
            let size = size(of: groups)
            for node in cohort.voters { bytes[node, default: 0] += size }
            for region in cohort.regions {
                demand[region, default: 0] += cohort.policy.readersPerRegion
            }
        }
        for (cohort, groups) in cohorts.sorted(by: { $0.value[0].id < $1.value[0].id }) {
            assign(cohort, groups, demand: demand)
        }
    }

    /// The next change of a group's readers; nil if nothing is to be done, or not now.
    var next: PlacementPlanner.Decision? {
        let splitting = map.splittingGroups
        let arrivals = map.groups.flatMap(\.placement.arrivingReaders)
        for group in map.groups where !splitting.contains(group.id) {
            let (placement, goal) = (group.placement, wanted[group.id] ?? [])
            let kept = placement.readers.filter {
                goal.contains($0) || awaitsSuccessor($0, among: goal, placement)
            }
            let added = goal.filter { node in
                !placement.names(node) && !conditions.unavailable.contains(node)
                    && !conditions.filled.contains(node)
                    && arrivals.count { $0 == node } < PlacementPlanner.arrivalsMax
            }
            let readers = (added + kept.filter(goal.contains) + kept.filter { !goal.contains($0) })
                .prefix(2 * Placement.readersMax).sorted()
            if readers != placement.readers { return decision(group, readers) }
        }
        return nil
    }

    /// All changes that are in flight or still to come.
    var steps: [PlacementPlanner.Step] {
        map.groups.compactMap { group in
            let goal = wanted[group.id] ?? []
            let arriving = goal.filter { !group.placement.readyReaders.contains($0) }
            let leaving = group.placement.readers.filter { !goal.contains($0) }
            guard !arriving.isEmpty || !leaving.isEmpty else { return nil }
            return .init(decision: decision(group, goal), arriving: arriving, leaving: leaving)
        }
    }

    private func decision(_ group: ClusterMap.Group, _ readers: [UInt16])
        -> PlacementPlanner.Decision
    {
        .init(group: group.id, target: group.placement.target, reason: .readers, readers: readers)
    }

    private func awaitsSuccessor(_ node: UInt16, among goal: [UInt16], _ placement: Placement)
        -> Bool
    {
        guard placement.readyReaders.contains(node), let member = map.member(node), !member.isAway,
            !member.isLeaving || !conditions.stalled.contains(node)
        else { return false }
        let near = goal.filter { map.region(of: $0) == member.region }
        return !(near.isEmpty ? goal : near).allSatisfy(placement.readyReaders.contains)
    }

    private func size(of groups: [ClusterMap.Group]) -> Int {
        GroupLoad(sumOf: groups.compactMap { conditions.loads[$0.id] }).bytes
    }

    /// - Parameter demand: how many readers all cohorts together need in each region.
    private mutating func assign(
        _ cohort: Cohort, _ groups: [ClusterMap.Group], demand: [String?: Int]
    ) {
        var chosen: [UInt16] = []
        for region in cohort.regions {
            let nodes = map.holders.filter { !$0.isWitness && $0.region == region ?? $0.region }
            guard !nodes.isEmpty else { continue }
            let share = (demand[region, default: 0] + nodes.count - 1) / nodes.count
            let most = min(chosen.count + cohort.policy.readersPerRegion, Placement.readersMax)
            let ranked = nodes.map { rank($0.id, for: groups, share: share) }.sorted(by: <)
            for (_, _, _, _, _, node) in ranked where chosen.count < most {
                let others = cohort.voters + chosen
                if others.contains(node) || map.sharesMachine(node, with: others) { continue }
                chosen.append(node)
            }
        }
        let size = size(of: groups)
        for node in chosen {
            counts[node, default: 0] += 1
            bytes[node, default: 0] += size
        }
        for group in groups { wanted[group.id] = chosen.sorted() }
    }

    /// Lower is better.
    private func rank(_ node: UInt16, for groups: [ClusterMap.Group], share: Int)
        -> (stalled: Int, full: Int, surplus: Int, progress: Int, count: Int, node: UInt16)
    {
        let named = groups.count { $0.placement.readers.contains(node) }
        let ready = groups.count { $0.placement.readyReaders.contains(node) }
        // Like a voter, a reader that is down has `node-replace-after` to come back.
        let isStalled =
            ready == 0 && (conditions.stalled.contains(node) || conditions.filled.contains(node))
        let fillMax = named > 0 ? PlacementPlanner.fillMax : PlacementPlanner.fillWelcome
        let limit = conditions.memoryLimits[node].map { $0 / 1000 * fillMax } ?? .max
        let isFull = bytes[node, default: 0] + size(of: groups) > limit
        let count = counts[node, default: 0]
        // Without the metrics, a reader that has fled from a full node would return there.
        let isSurplus = count >= share && !(conditions.awaitsLoads && named > 0)
        return (isStalled ? 1 : 0, isFull ? 1 : 0, isSurplus ? 1 : 0, -named - ready, count, node)
    }
}
