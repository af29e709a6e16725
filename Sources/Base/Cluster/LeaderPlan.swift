internal import Bytes

/// Which leaderships shall go to other voters, so that the cluster's cost falls (`PlacementCost`).
///
/// A node that is drained gives up all, ahead of its replicas. Then `leader-priority` counts: a node that is preferred
/// keeps what it leads.
public struct LeaderPlan {
    /// One node shall hand a group over to another.
    public struct Transfer: Equatable, Sendable {
        public let group: UInt32
        public let source: UInt16
        public let target: UInt16
        public let reason: PlacementPlanner.Reason
    }

    private struct Leadership {
        let group: UInt32
        let cost: PlacementCost
        /// The nodes that could lead the group.
        let voters: [UInt16]
    }

    private let priorities: [UInt16: Int]
    private let drained: [UInt16]
    private var led: [UInt16: [Leadership]] = [:]
    private var costs: [UInt16: PlacementCost] = [:]

    public init(_ map: ClusterMap, _ conditions: Conditions) {
        self.init(
            groups: map.groups, drained: map.members.filter(\.isDrained).map(\.id), conditions)
    }

    init(groups: [ClusterMap.Group], drained: [UInt16] = [], _ conditions: Conditions) {
        self.drained = drained
        priorities = conditions.priorities.filter { !drained.contains($0.key) }
        let mean = conditions.mean(of: groups)
        for group in groups {
            guard let leader = conditions.leaders[group.id] else { continue }
            let placement = group.placement
            let cost = PlacementCost(
                leadership: conditions.loads[group.id] ?? GroupLoad(), mean: mean)
            // Another leader would send its snapshot from the start.
            let voters = placement.isMoving ? [] : placement.voters
            led[leader, default: []].append(
                Leadership(group: group.id, cost: cost, voters: voters))
            costs[leader, default: PlacementCost()].add(cost)
        }
    }

    /// The next transfers. Each counts those before it as done.
    public func transfers(atMost most: Int) -> [Transfer] {
        var plan = self
        var transfers: [Transfer] = []
        while transfers.count < most, let next = plan.nextOfDrained() ?? plan.next() {
            plan.count(next)
            transfers.append(next)
        }
        return transfers
    }

    /// Whether a transfer lowers the cost even if only those happen that were counted.
    public func pays(_ transfer: Transfer) -> Bool {
        if transfer.reason == .nodeGoes { return true }
        return led[transfer.source]?.first { $0.group == transfer.group }?.cost
            .gain(from: cost(of: transfer.source), to: cost(of: transfer.target)) != nil
    }

    /// Counts a transfer as done.
    public mutating func count(_ transfer: Transfer) {
        guard let at = led[transfer.source]?.firstIndex(where: { $0.group == transfer.group }),
            let leadership = led[transfer.source]?.remove(at: at)
        else { invariantFailed("a node hands over a group that it does not lead") }
        led[transfer.target, default: []].append(leadership)
        costs[transfer.source, default: PlacementCost()].add(leadership.cost, times: -1)
        costs[transfer.target, default: PlacementCost()].add(leadership.cost)
    }

    private func cost(of node: UInt16) -> PlacementCost { costs[node] ?? PlacementCost() }

    private func nextOfDrained() -> Transfer? {
        for source in drained {
            for leadership in led[source] ?? [] {
                let ranked = leadership.voters.compactMap { node in
                    priorities[node].map { (-$0, cost(of: node).weight, node) }
                }
                guard let (_, _, target) = ranked.min(by: <) else { continue }
                return Transfer(
                    group: leadership.group, source: source, target: target, reason: .nodeGoes)
            }
        }
        return nil
    }

    /// The best transfer of the most burdened node that has any.
    private func next() -> Transfer? {
        for (_, source) in costs.map({ ($0.value.weight, $0.key) }).sorted(by: >) {
            guard let priority = priorities[source] else { continue }
            let own = cost(of: source)
            var best: (gain: Int, group: UInt32, target: UInt16)?
            for leadership in led[source] ?? [] {
                for target in leadership.voters where priorities[target] ?? .min >= priority {
                    guard let gain = leadership.cost.gain(from: own, to: cost(of: target)),
                        gain > best?.gain ?? 0
                    else { continue }
                    best = (gain, leadership.group, target)
                }
            }
            guard let best else { continue }
            return Transfer(
                group: best.group, source: source, target: best.target,
                reason: own.excess(over: cost(of: best.target)))
        }
        return nil
    }
}
