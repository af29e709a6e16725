internal import Cluster

/// Moves that restore a group's redundancy, or take it off a node. They copy as little as they can.
extension PlacementPlanner {
    /// Why a group is not well where it is; nil if it is, or if its last move must end first.
    func flaw(of placement: Placement) -> Reason? {
        let target = placement.target
        if !target.allSatisfy(candidates.contains) { return .nodeGoes }
        if !placement.isMoving, target.contains(where: { rules.sharesMachine($0, with: target) }) {
            return .sharedMachine
        }
        guard !placement.isMoving else {
            return stalledReceiver(of: placement) == nil ? nil : .receiverStalls
        }
        if target.count < map.replicationFactor { return .tooFewReplicas }
        if target.count > map.replicationFactor { return .tooManyReplicas }
        return nil
    }

    private func stalledReceiver(of placement: Placement) -> UInt16? {
        placement.target.first { conditions.stalled.contains($0) && !placement.voters.contains($0) }
    }

    /// A better target; nil if there is none now.
    func mended(_ group: ClusterMap.Group, _ reason: Reason) -> [UInt16]? {
        let placement = group.placement
        let target = placement.target
        switch reason {
        case .nodeGoes:
            // The map takes no target with a node that is leaving, so all of these go first, and together.
            guard target.contains(where: isLeaving) else {
                return replacing(target.filter { !candidates.contains($0) }, in: target, group)
            }
            var next = target
            while let node = next.first(where: isLeaving) {
                guard let replaced = replacing([node], in: next, group) else { return nil }
                next = replaced
            }
            return next
        case .receiverStalls:
            let stalled = stalledReceiver(of: placement)
            let others = target.filter { $0 != stalled }
            // Staying costs no copy.
            let former = free(beside: others).first { placement.voters.contains($0) }
            return (former ?? newcomer(beside: others, group)).map { (others + [$0]).sorted() }
        case .tooFewReplicas:
            return newcomer(beside: target, group).map { (target + [$0]).sorted() }
        case .tooManyReplicas:
            let spare = target.filter { node in
                rules.outnumberWitnesses(target.filter { $0 != node })
            }
            let last =
                spare.last(where: conditions.stalled.contains)
                ?? spare.max { rank($0, beside: target) < rank($1, beside: target) }
            return target.filter { $0 != last }
        case .sharedMachine: return separating(target, group)
        case .policy, .readers, .sharedZone, .needlessWitness, .copyset, .merge, .balance, .bytes,
            .load, .memory:
            return nil
        }
    }

    /// The target without one of the replicas that share a machine: it moves, or is dropped if there is no other machine.
    private func separating(_ target: [UInt16], _ group: ClusterMap.Group) -> [UInt16]? {
        let sharing = target.filter { rules.sharesMachine($0, with: target) }
        let node =
            sharing.last(where: conditions.unavailable.contains) ?? sharing.last(
                where: rules.isWitness)
            ?? sharing.max { rank($0, beside: target) < rank($1, beside: target) }
        let others = target.filter { $0 != node }
        let next: [UInt16]
        if let newcomer = newcomer(beside: others, group) {
            next = (others + [newcomer]).sorted()
        } else {
            // Wait for a node that is only busy or down. And a smaller group may need all of its nodes for a majority.
            guard !candidates.contains(where: { rules.fits($0, beside: others) }),
                !others.contains(where: conditions.unavailable.contains)
            else { return nil }
            next = others
        }
        let surplus = rules.outnumberWitnesses(next) ? nil : next.last(where: rules.isWitness)
        return next.filter { $0 != surplus }
    }

    private func isLeaving(_ node: UInt16) -> Bool { map.member(node)?.isLeaving ?? true }

    /// The target without one of the nodes that go, and with another one in its place.
    private func replacing(_ gone: [UInt16], in target: [UInt16], _ group: ClusterMap.Group)
        -> [UInt16]?
    {
        for node in gone {
            let others = target.filter { $0 != node }
            // A node that comes back with an empty directory has another id, and takes its own place.
            let name = map.member(node)?.name
            let heir = candidates.first {
                map.member($0)?.name == name && rules.fits($0, beside: others)
                    && canHold(group, on: $0)
            }
            if let next = heir ?? newcomer(beside: others, group) {
                return (others + [next]).sorted()
            }
            // Somebody who is away may come back, but nobody waits for a node that leaves. If the others are only busy,
            // one of them takes its place later.
            // If they lack the memory, a replica that is still up stays.
            let isDown = conditions.stalled.contains(node)
            if isLeaving(node), !others.isEmpty,
                free(beside: others).allSatisfy({ isDown && !canHold(group, on: $0) })
            {
                let surplus =
                    rules.outnumberWitnesses(others) ? nil : others.last(where: rules.isWitness)
                return others.filter { $0 != surplus }
            }
        }
        return nil
    }

    /// The nodes that could take a replica, now or soon.
    private func free(beside others: [UInt16]) -> [UInt16] {
        candidates.filter { rules.fits($0, beside: others) && !conditions.stalled.contains($0) }
    }

    /// How many of the others are missing from the closest replica set of a node.
    private func distance(of node: UInt16, from others: [UInt16]) -> Int {
        let own = replicaSets.filter { $0.contains(node) }
        return own.map { replicaSet in others.count { !replicaSet.contains($0) } }.min()
            ?? others.count
    }

    /// Lower is better: first the right region, then another zone and address than those of the others, then a node
    /// with keys, then one of their replica set.
    private func rank(_ node: UInt16, beside others: [UInt16]) -> (Int, Int, Int, Int, Int, UInt16)
    {
        (
            rules.regionCost(of: node, beside: others),
            rules.crowding(of: node, beside: others), rules.isWitness(node) ? 1 : 0,
            conditions.unavailable.contains(node) ? .max : distance(of: node, from: others),
            cost(of: node).weight, node
        )
    }

    /// The best node for one more replica of a group. One that it would leave short of memory is chosen only if that is
    /// true of all, and then the one that it fills least. Nil if none can hold it: the group must be split first.
    private func newcomer(beside others: [UInt16], _ group: ClusterMap.Group) -> UInt16? {
        let size = size(of: group)
        let home = ranges.homes[group.id] ?? []
        let ranked = free(beside: others).filter { canHold(group, on: $0) }.map { node in
            let (region, zone, witness, distance, weight, _) = rank(node, beside: others)
            let overfill = max(0, fill(of: node, adding: size) - Self.fillMax)
            return (
                node: node, fit: (overfill, region, zone, witness, distance),
                load: (hasCapacity(node, for: size) ? 0 : 1, home.contains(node) ? 0 : 1, weight)
            )
        }
        guard let best = ranked.map(\.fit).min(by: <) else { return nil }
        // A node that fits worse does not stand in for one that is only busy: the replica would have to move again.
        return ranked.filter { $0.fit == best && canReceive($0.node) }.min { $0.load < $1.load }?
            .node
    }
}
