internal import Cluster

/// Judges where a group's replicas are. It takes the members from Raft and their regions from the run's options, and
/// shares no rule with the planner.
struct PolicyChecker {
    /// A node of the cluster, and its part in the group.
    struct Node {
        enum Role { case leader, follower, reader, unused }

        var region: String
        var role: Role
        var hasKeys = true
    }

    let nodes: [Node]

    private var voters: [Node] { nodes.filter { $0.role == .leader || $0.role == .follower } }

    /// How the voters or the leader break a policy that the nodes can meet; nil if they do not.
    func misplacedVoter(_ policy: PlacementPolicy) -> String? {
        let regions = voters.map(\.region)
        for region in regions where policy.survive == .region {
            let others = regions.count { $0 != region }
            if 2 * others <= regions.count { return "has no majority without \(region)" }
        }
        guard let home = policy.leaderRegions.first else { return nil }
        if policy.survive == .zone, regions.contains(where: { $0 != home }) {
            return "has voters outside \(home)"
        }
        return nodes.contains { $0.role == .leader && $0.region == home }
            ? nil : "has no leader in \(home)"
    }

    /// The same for the read replicas.
    func misplacedReader(_ policy: PlacementPolicy) -> String? {
        let free = nodes.filter { $0.hasKeys && ($0.role == .reader || $0.role == .unused) }
        let pools =
            policy.readRegions.isEmpty
            ? [free] : policy.readRegions.map { region in free.filter { $0.region == region } }
        var surplus = nodes.count { $0.role == .reader }
        for pool in pools {
            let found = pool.count { $0.role == .reader }
            let wanted = min(pool.count, policy.readersPerRegion)
            guard found == wanted else { return "has \(found) read replicas instead of \(wanted)" }
            surplus -= found
        }
        return surplus == 0 ? nil : "has a read replica in the wrong place"
    }
}
