internal import Bytes
internal import Cluster
internal import Slots

/// Moves that a group could do without. Each takes it to a replica set in one step, however many replicas that needs.
extension PlacementPlanner {
    func balance() -> Decision? {
        for group in groups where mayMove(group) {
            if let decision = moveHome(group) ?? moveToReplicaSet(group) { return decision }
        }
        for group in groups where group.slots.holdsTenants && mayMove(group) {
            if let decision = spread(tenantGroup: group) { return decision }
        }
        if !groups.contains(where: \.placement.isMoving), ranges.cuts.isEmpty {
            for group in groups where mayMove(group) {
                if let decision = moveOneReplicaHome(group) { return decision }
            }
        }
        // A node that is short of memory goes first, then the heaviest one.
        let nodes = candidates.map { (cost(of: $0).weight, $0) }.sorted(by: <).map(\.1)
        guard ranges.homes.isEmpty, let lightest = nodes.first(where: canReceive) else {
            return nil
        }
        for source in nodes.filter(isShortOfMemory) {
            if let decision = firstMove(from: source, relieve) { return decision }
        }
        for source in nodes.reversed() where ranges.mode == .dealt && replicaSets.count > 1 {
            let decision = firstMove(from: source) { at, source in
                weights[at].pays(from: [cost(of: source)], to: [cost(of: lightest)])
                    ? deal(at, from: source) : nil
            }
            if let decision { return decision }
        }
        return nil
    }

    private func mayMove(_ group: ClusterMap.Group) -> Bool {
        let target = group.placement.target
        return !group.placement.isMoving && !pinned.contains(group.id) && group.partner == nil
            && ranges.cuts[group.id] == nil && target.count == replicaSets.first?.count
            && target.allSatisfy(candidates.contains)
            && map.policies.boundary(within: group.slots) == nil
    }

    private func arriving(_ group: ClusterMap.Group, at replicaSet: [UInt16]) -> [UInt16] {
        replicaSet.filter { !group.placement.target.contains($0) }
    }

    private func leaving(_ group: ClusterMap.Group, for replicaSet: [UInt16]) -> [UInt16] {
        group.placement.target.filter { !replicaSet.contains($0) }
    }

    /// The decision, if the nodes have the time and the memory for it.
    private func move(_ group: ClusterMap.Group, to replicaSet: [UInt16], _ reason: Reason)
        -> Decision?
    {
        guard
            arriving(group, at: replicaSet).allSatisfy({ canReceive($0) && canHold(group, on: $0) }
            ),
            canSend(group, to: replicaSet)
        else {
            return nil
        }
        return Decision(group: group.id, target: replicaSet, reason: reason)
    }

    /// The replica sets that have space for a group, the lightest first.
    private func welcoming(_ group: ClusterMap.Group, among replicaSets: [[UInt16]]) -> [[UInt16]] {
        func weight(_ replicaSet: [UInt16]) -> Int {
            replicaSet.reduce(0) { $0 + cost(of: $1).weight }
        }
        let size = size(of: group)
        return replicaSets.filter { replicaSet in
            arriving(group, at: replicaSet).allSatisfy {
                (group.slots.holdsTenants ? !conditions.filled.contains($0) : welcomes($0, size))
                    && !conditions.stalled.contains($0)
            }
        }.sorted { weight($0) < weight($1) }
    }

    /// Why a group must leave nodes that are no replica set; nil if they are one.
    private func strayReason(_ group: ClusterMap.Group) -> Reason? {
        guard !replicaSets.contains(group.placement.target) else { return nil }
        let (own, best) = (rules.flaws(of: group.placement.target), rules.flaws(of: replicaSets[0]))
        if own.regions > best.regions { return .policy }
        let isZoneShared = own.crowding - best.crowding > ReplicaSetRules.zoneWeight / 2
        if own.crowding > best.crowding { return isZoneShared ? .sharedZone : .sharedMachine }
        return own.witnesses > best.witnesses ? .needlessWitness : .copyset
    }

    /// Takes a group to where the `RangePlan` wants it.
    private func moveHome(_ group: ClusterMap.Group) -> Decision? {
        guard let home = ranges.homes[group.id], home != group.placement.target else { return nil }
        guard arriving(group, at: home).allSatisfy({ hasSpace($0, for: group, upTo: Self.fillMax) })
        else { return nil }
        if let reason = strayReason(group) { return move(group, to: home, reason) }
        if ranges.mode == .gathered { return move(group, to: home, .merge) }
        if home.contains(where: isEmpty) {
            return move(group, to: home, .balance)
        }
        if ranges.mode != .tiled(by: .load) { return move(group, to: home, .bytes) }
        return conditions.resting.contains(group.id) ? nil : move(group, to: home, .load)
    }

    /// Nodes that are nearly full may all wait for each other to make space. Then replicas go one by one, off the
    /// fullest node first, and may fill their receivers as far as `canHold` allows.
    private func moveOneReplicaHome(_ group: ClusterMap.Group) -> Decision? {
        guard case .tiled = ranges.mode, let home = ranges.homes[group.id],
            arriving(group, at: home).contains(where: {
                fill(of: $0, adding: size(of: group)) > Self.fillMax
            })
        else { return nil }
        for source in leaving(group, for: home).sorted(by: { fill(of: $0) > fill(of: $1) }) {
            let receivers = arriving(group, at: home).filter {
                canReceive($0) && canHold(group, on: $0)
                    && hasSpace($0, for: group, upTo: max(1000, fill(of: source)))
            }
            if let target = targets(of: group, replacing: source, by: receivers).first {
                return move(group, to: target, .memory)
            }
        }
        return nil
    }

    private func hasSpace(_ node: UInt16, for group: ClusterMap.Group, upTo most: Int) -> Bool {
        !conditions.filled.contains(node) && fill(of: node, adding: size(of: group)) <= most
    }

    /// The group's nodes with one of `nodes` in the place of `source`, where that is no less safe.
    private func targets(of group: ClusterMap.Group, replacing source: UInt16, by nodes: [UInt16])
        -> [[UInt16]]
    {
        let others = group.placement.target.filter { $0 != source }
        return nodes.filter { $0 != source && rules.fits($0, beside: others) }
            .map { (others + [$0]).sorted() }
            .filter { rules.flaws(of: $0) <= rules.flaws(of: group.placement.target) }
    }

    private func isEmpty(_ node: UInt16) -> Bool { cost(of: node).count == 0 }

    /// Takes a group without a home to the replica set that needs the fewest copies.
    private func moveToReplicaSet(_ group: ClusterMap.Group) -> Decision? {
        guard ranges.homes[group.id] == nil, let reason = strayReason(group) else { return nil }
        let replicaSet = welcoming(group, among: replicaSets).min {
            arriving(group, at: $0).count < arriving(group, at: $1).count
        }
        return replicaSet.flatMap { move(group, to: $0, reason) }
    }

    /// Takes a tenant group to nodes that have fewer of them. Each move lowers the sum of the squares of these numbers, so the
    /// moves end.
    private func spread(tenantGroup group: ClusterMap.Group) -> Decision? {
        func count(on nodes: [UInt16]) -> Int {
            nodes.reduce(0) { $0 + held[$1, default: []].count { groups[$0].slots.holdsTenants } }
        }
        for replicaSet in replicaSets.sorted(by: { count(on: $0) < count(on: $1) }) {
            let receivers = arriving(group, at: replicaSet)
            guard
                count(on: leaving(group, for: replicaSet)) > count(on: receivers) + receivers.count,
                conditions.filled.isDisjoint(with: receivers)
            else { continue }
            if let decision = move(group, to: replicaSet, .balance) { return decision }
        }
        return nil
    }

    /// Of the moves that a node's groups could make, prefers one to a neighbor, with which the group could merge.
    private func firstMove(from source: UInt16, _ propose: (Int, UInt16) -> Decision?) -> Decision?
    {
        var best: (rank: (Int, UInt64), decision: Decision?) = ((.max, 0), nil)
        for at in held[source] ?? [] where mayMove(groups[at]) && !groups[at].slots.holdsTenants {
            guard let decision = propose(at, source) else { continue }
            let neighbors = [at - 1, at + 1].count {
                groups.indices.contains($0) && groups[$0].placement.target == decision.target
            }
            // Otherwise each node has an order of its own, so that new nodes get a fair sample of the groups.
            var lot = SeededGenerator(seed: UInt64(decision.group) << 16 | UInt64(source))
            let rank = (-neighbors, lot.next())
            if rank < best.rank { best = (rank, decision) }
        }
        return best.decision
    }

    /// Takes a group off a node that is short of memory. If no replica set has space, any node will do that keeps the rules.
    private func relieve(_ at: Int, from source: UInt16) -> Decision? {
        let group = groups[at]
        guard size(of: group) > 0 else { return nil }
        let makeshifts = targets(of: group, replacing: source, by: candidates)
        let replicaSet =
            welcoming(group, among: replicaSets.filter { !$0.contains(source) }).first
            ?? welcoming(group, among: makeshifts).first
        return replicaSet.flatMap { move(group, to: $0, .memory) }
    }

    /// Moves a group to the lightest replica set for which that pays.
    private func deal(_ at: Int, from source: UInt16) -> Decision? {
        let group = groups[at]
        for replicaSet in welcoming(group, among: replicaSets.filter { !$0.contains(source) }) {
            let receivers = arriving(group, at: replicaSet)
            let (own, other) = (leaving(group, for: replicaSet).map(cost), receivers.map(cost))
            guard weights[at].pays(from: own, to: other) else { continue }
            let reason = PlacementCost.excess(of: own, over: other)
            // Data that comes and goes in waves must not move a group in and out with each of them.
            let mayHurry =
                reason == .balance
                && receivers.allSatisfy {
                    fill(of: $0, adding: size(of: group)) <= Self.fillMax / 2
                }
            guard mayHurry || !conditions.resting.contains(group.id) else { continue }
            if let decision = move(group, to: replicaSet, reason) { return decision }
        }
        return nil
    }
}
