public import Cluster
internal import Slots

/// Which leaderships shall go to other voters.
///
/// The groups of a replica set get one leader. Then the replica set's logs sync in step, and a pipeline waits for one node. They
/// are spread only for work that a leader does alone: scripts, and the connections of clients in cluster mode.
///
/// A node that is drained gives up all, ahead of its replicas. And only the voters in the best `leader-region` are
/// chosen, and of those the ones with the highest `leader-priority`.
public struct LeaderPlan {
    /// One node shall hand a group over to another.
    public struct Transfer: Equatable, Sendable {
        public let group: UInt32
        public let source: UInt16
        public let target: UInt16
        public let reason: PlacementPlanner.Reason
    }

    /// None of them depends on another one's success.
    public private(set) var transfers: [Transfer] = []

    private let conditions: Conditions
    private let drained: [UInt16]
    /// The rank of each node's region, under the policy whose groups are being planned.
    private var ranks: [UInt16: Int] = [:]

    public init(_ map: ClusterMap, _ conditions: Conditions) {
        self.conditions = conditions
        drained = map.members.filter(\.isDrained).map(\.id)
        for policy in map.policies.all { plan(map, under: policy) }
    }

    private mutating func plan(_ map: ClusterMap, under policy: PlacementPolicy) {
        for node in map.members { ranks[node.id] = policy.leaderRank(of: node.region) }
        // Another leader of a moving group would send its snapshot from the start.
        let settled = map.groups(under: policy).filter { !$0.placement.isMoving }
        let groups = Dictionary(grouping: settled, by: \.placement.voters)
        let shared = groups.filter {
            conditions.redirectsClients
                || 2 * conditions.peak(of: $1).scripts > conditions.slight.rate
        }
        let copysets = Copysets(map, under: policy)
        let used = Set(map.groups(under: policy).map(\.placement.target))
        var chosen: [[UInt16]: UInt16] = [:]
        for set in copysets.sets {
            let ring = copysets.replicaSets.map(\.nodes).filter { set.contains($0[0]) }
            guard ring.count(where: used.contains) > 1 else { continue }
            chosen.merge(leaders(ofRing: ring)) { first, _ in first }
        }
        for (replicaSet, groups) in groups.sorted(by: { $0.value[0].id < $1.value[0].id }) {
            guard let target = chosen[replicaSet] ?? mainLeader(of: groups) else { continue }
            for group in groups {
                hand(group, to: target, onlyIfDrained: shared[replicaSet] != nil)
            }
        }
        for set in copysets.sets {
            spread(
                settled.filter {
                    shared[$0.placement.voters] != nil && set.contains($0.placement.voters[0])
                        && !$0.slots.holdsTenants
                })
        }
    }

    /// The voters that are eligible to become the leader.
    private func eligible(_ voters: [UInt16]) -> [UInt16] {
        let healthy = voters.filter { conditions.priorities[$0] != nil && !drained.contains($0) }
        let best = healthy.compactMap { ranks[$0] }.min()
        let preferred = healthy.filter { ranks[$0] == best }
        let highest = preferred.compactMap { conditions.priorities[$0] }.max()
        return preferred.filter { conditions.priorities[$0] == highest }
    }

    /// The node that leads most of a replica set's groups. Each transfer confirms that choice.
    private func mainLeader(of groups: [ClusterMap.Group]) -> UInt16? {
        let ranked = eligible(groups[0].placement.voters).map { node in
            (-groups.count { conditions.leaders[$0.id] == node }, node)
        }
        return ranked.min(by: <)?.1
    }

    /// As few nodes as possible lead a ring, but rather not one that holds more than the others. The choice ignores the
    /// present leaders, so that it does not change while it is carried out.
    private func leaders(ofRing replicaSets: [[UInt16]]) -> [[UInt16]: UInt16] {
        var leaders: [[UInt16]: UInt16] = [:]
        func open(for node: UInt16) -> [[UInt16]] {
            replicaSets.filter { leaders[$0] == nil && eligible($0).contains(node) }
        }
        while true {
            let ranked = Set(replicaSets.joined()).filter { !open(for: $0).isEmpty }.map { node in
                (replicaSets.count { $0.contains(node) }, -open(for: node).count, node)
            }
            guard let (_, _, node) = ranked.min(by: <) else { return leaders }
            for replicaSet in open(for: node) { leaders[replicaSet] = node }
        }
    }

    private mutating func hand(_ group: ClusterMap.Group, to target: UInt16, onlyIfDrained: Bool) {
        guard let source = conditions.leaders[group.id], source != target else { return }
        let isDrained = drained.contains(source)
        // A leader that is unwell or outranked hands over by rules of its own, which back off.
        guard isDrained || !onlyIfDrained && eligible(group.placement.voters).contains(source)
        else { return }
        transfers.append(
            Transfer(
                group: group.id, source: source, target: target,
                reason: isDrained ? .nodeGoes : .copyset))
    }

    /// What a group's leader does alone, per second. With redirects, idle groups are spread, too.
    private func work(of group: ClusterMap.Group) -> Int {
        let load = conditions.loads[group.id] ?? GroupLoad()
        return conditions.redirectsClients ? conditions.slight.rate + load.rate : load.scripts
    }

    /// Evens out the work of a set's leaders. The margin keeps rates that waver from moving anything back and forth.
    private mutating func spread(_ groups: [ClusterMap.Group]) {
        let led = groups.compactMap { group in
            conditions.leaders[group.id].map { (group: group, node: $0, work: work(of: group)) }
        }
        // What each node has at least and at most, whichever of the transfers happen.
        var least = Dictionary(led.map { ($0.node, $0.work) }, uniquingKeysWith: +)
        var most = least
        for (group, source, work) in led.sorted(by: { $0.work > $1.work }) where work > 0 {
            let nodes = eligible(group.placement.voters)
            guard let own = least[source], own > conditions.slight.rate, nodes.contains(source),
                let target = nodes.min(by: { most[$0, default: 0] < most[$1, default: 0] }),
                own - work - most[target, default: 0] > max(work / 4, own / 10)
            else { continue }
            least[source] = own - work
            most[target, default: 0] += work
            transfers.append(
                Transfer(group: group.id, source: source, target: target, reason: .load))
        }
    }
}
