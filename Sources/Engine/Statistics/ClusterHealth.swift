internal import Bytes
internal import Cluster
internal import Raft
internal import Replication

/// Whether a cluster serves all of its keys, and whether all replicas are there. Worse is greater.
public enum HealthVerdict: String, Comparable, Sendable {
    case healthy
    /// Every group serves, but some have less redundancy than they should.
    case degraded
    /// Some group does not serve.
    case unavailable

    /// The exit code of `skein status`: 0, 1 or 2.
    public var code: Int32 {
        switch self {
        case .healthy: 0
        case .degraded: 1
        case .unavailable: 2
        }
    }

    public static func < (left: Self, right: Self) -> Bool { left.code < right.code }
}

/// The health of the groups as one node sees it now, from heartbeats and without asking anybody. It knows nothing of lag;
/// `ClusterStatus` does, because it has every node's own report.
struct ClusterHealth {
    enum GroupState: String {
        case ok, degraded
        case noLeader = "no-leader"
        case noMajority = "no-majority"

        var isAvailable: Bool { self == .ok || self == .degraded }
    }

    struct Group {
        var state: GroupState
        /// Voters without heartbeats.
        var down: [NodeID]
    }

    /// Includes the system group. Empty unless the node belongs to a cluster.
    private(set) var groups: [GroupID: Group] = [:]

    init(_ node: borrowing NodeState, now: Instant) {
        guard node.whyNoMember == nil, let map = node.map else { return }
        let reached = node.reachedNodes(now: now)
        var loading = reached.filter { node.liveness.isLoading($0) }
        if node.snapshots.isLoading { loading.insert(node.id) }
        for group in [GroupID.system] + map.groups.map({ GroupID($0.id) }) {
            let voters = node.voters(of: group, in: map)
            let down = voters.filter { !reached.contains($0) }
            let leader = node.leader(of: group)
            let reachesLeader = leader.map(reached.contains) ?? false
            // A leader without a majority tells its followers that it steps down, but not the other nodes.
            let followsLeader =
                reachesLeader && leader != node.id && node.replicas.contains(group)
                && node.replicas[group].core.leader == leader
            let state: GroupState =
                if 2 * down.count >= voters.count, !followsLeader {
                    .noMajority
                } else if !reachesLeader {
                    // Each split begins with a group that has no leader yet.
                    map.group(group.raw)?.parent == nil ? .noLeader : .degraded
                } else if !down.isEmpty || voters.contains(where: loading.contains)
                    || group != .system && voters.count < map.replicasPossible()
                {
                    .degraded
                } else {
                    .ok
                }
            groups[group] = Group(state: state, down: down)
        }
    }

    var unavailableCount: Int { groups.values.count { !$0.state.isAvailable } }
    var degradedCount: Int { groups.values.count { $0.state == .degraded } }

    var verdict: HealthVerdict {
        groups.isEmpty || unavailableCount > 0
            ? .unavailable : degradedCount > 0 ? .degraded : .healthy
    }
}

extension ClusterMap {
    /// How many replicas each group should have: `replication-factor`, unless the cluster has too few nodes for that.
    /// Nodes that are merely down count.
    func replicasPossible() -> Int {
        let nodes = staying.filter { !$0.isDrained }
        let withKeys = nodes.count { !$0.isWitness }
        // Witnesses are fewer than half of a group.
        return min(replicationFactor, nodes.count, max(1, 2 * withKeys - 1))
    }
}

extension NodeState {
    /// Whether a node is this one, or is linked and sends heartbeats. The link to a frozen process stays open for long.
    func reaches(_ node: NodeID, now: Instant) -> Bool {
        node == id || peers.isLinked(node) && liveness.isUp(node, now: now)
    }

    func reachedNodes(now: Instant) -> Set<NodeID> {
        Set((peers.all.map(\.id) + [id]).filter { reaches($0, now: now) })
    }

    /// A group's voters: those of this node's replica while a leader keeps it current, otherwise those of the map.
    fileprivate func voters(of group: GroupID, in map: ClusterMap) -> [NodeID] {
        let placement = map.placement(of: group.raw)
        if replicas.contains(group), !replicas[group].core.members.isUnknown,
            placement == nil || replicas[group].core.leader != nil
        {
            return replicas[group].core.members.voters
        }
        return (placement?.voters ?? map.members.map(\.id)).map { NodeID($0) }
    }

    /// Why clients should use another node; nil if this one is ready.
    ///
    /// Groups that are down do not count, since they are down on every node, and a load balancer would drop them all. A node
    /// can route unless it is cut off: from the majority of the nodes, and from every leader of a group with keys.
    func whyNotReady(now: Instant) -> String? {
        if let reason = whyNoMember { return reason }
        if shutdown.hasBegun { return "this node is shutting down" }
        let reached = reachedNodes(now: now)
        if 2 * reached.count > peers.all.count + 1 { return nil }
        let health = ClusterHealth(self, now: now)
        let servesKeys = health.groups.contains { $0.key != .system && $0.value.state.isAvailable }
        return servesKeys ? nil : "this node reaches neither a majority of the nodes nor a leader"
    }
}
