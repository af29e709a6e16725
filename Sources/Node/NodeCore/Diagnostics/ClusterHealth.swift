public import Cluster
internal import PeerProtocol
public import Raft
internal import Replication
internal import Settings

/// Whether a cluster serves all of its keys, and whether all replicas are up: the reply to SKEIN.HEALTH.
public enum HealthVerdict: String, Sendable {
    case healthy
    /// Every group serves, but some have less redundancy than they should, or writes are refused.
    case degraded
    /// Some group does not serve.
    case unavailable
}

/// The health of the groups as one node sees it now, from heartbeats and without asking anybody. It knows nothing of
/// lag; `ClusterStatus` does, because it has every node's own report.
public struct ClusterHealth {
    public enum GroupState: String {
        case ok, degraded
        case noLeader = "no-leader"
        case noMajority = "no-majority"

        public var isAvailable: Bool { self == .ok || self == .degraded }
    }

    public struct Group {
        public internal(set) var state: GroupState
        /// Voters without heartbeats.
        public internal(set) var down: [NodeID]
        /// Voters that are loading, or whose disk is slow or short of space. Also this node, while it recovers lost data from its peers.
        public let impaired: [NodeID]
        public let voters: [NodeID]
    }

    /// Includes the system group. Empty unless the node belongs to a cluster.
    public private(set) var groups: [GroupID: Group] = [:]

    public init(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext) {
        guard context.whyNoMember == nil, let map = context.map else { return }
        let reached = context.reachedNodes()
        var impaired = reached.filter {
            context.liveness.isLoading($0) || context.cluster.space(of: $0) ?? .ample != .ample
                || context.cluster.hello(of: $0)?.disk ?? .ok != .ok
        }
        if context.isLoading || context.liveness.isLoading || !context.capacity.isDiskHealthy {
            impaired.insert(context.id)
        }
        let wanted = context.replicasWanted
        for group in [GroupID.system] + map.groups.map({ GroupID($0.id) }) {
            let voters = replicas.voters(of: group, in: map)
            let down = voters.filter { !reached.contains($0) }
            let isRecovering =
                replicas.contains(group)
                && (replicas[group].lacksState || !replicas[group].core.isLogWhole)
            let impairedVoters = voters.filter {
                impaired.contains($0) || isRecovering && $0 == context.id
            }
            let leader = replicas.leader(of: group, context)
            let reachesLeader = leader.map(reached.contains) ?? false
            // A leader without a majority tells its followers that it steps down, but not the other nodes.
            let followsLeader =
                reachesLeader && leader != context.id && replicas.contains(group)
                && replicas[group].core.leader == leader
            let state: GroupState =
                if 2 * down.count >= voters.count, !followsLeader {
                    .noMajority
                } else if !reachesLeader {
                    // Each split begins with a group that has no leader yet.
                    map.group(group.raw)?.parent == nil ? .noLeader : .degraded
                } else if !down.isEmpty || !impairedVoters.isEmpty
                    || group != .system && voters.count < wanted
                {
                    .degraded
                } else {
                    .ok
                }
            groups[group] = Group(
                state: state, down: down, impaired: impairedVoters, voters: voters)
        }
    }

    public var unavailableCount: Int { groups.values.count { !$0.state.isAvailable } }
    public var degradedCount: Int { groups.values.count { $0.state == .degraded } }

    public var verdict: HealthVerdict {
        groups.isEmpty || unavailableCount > 0
            ? .unavailable : degradedCount > 0 ? .degraded : .healthy
    }
}

extension NodeContext {
    /// Whether this node reaches a majority of the nodes, or the leader of some data group. Unavailable groups do not count
    /// against it: they are unavailable on every node.
    public func reachesQuorum(_ replicas: borrowing LocalReplicas) -> Bool {
        reachesMajority
            || ClusterHealth(replicas, self).groups.contains {
                $0.key != .system && $0.value.state.isAvailable
            }
    }

    /// How many replicas each group of a healthy cluster has: `replication-factor`. The exception is a standalone node, which
    /// is configured to run alone and never had a peer.
    public var replicasWanted: Int {
        guard let map else { return 0 }
        return configuration.foundsAlone && map.founders == [map.lastNode]
            ? 1 : map.replicationFactor
    }
}

extension ClusterMap {
    /// How many replicas each group can have: `replication-factor`, unless the cluster has too few nodes for that.
    /// Nodes that are merely down count. So do nodes that share a machine.
    public func replicasPossible() -> Int {
        let nodes = staying.filter { !$0.isDrained }
        let withKeys = nodes.count { !$0.isWitness }
        // Witnesses are fewer than half of a group.
        return min(replicationFactor, nodes.count, max(1, 2 * withKeys - 1))
    }
}

extension LocalReplicas {
    /// A group's voters: those of this node's replica while a leader keeps it current, otherwise those of the map.
    fileprivate func voters(of group: GroupID, in map: ClusterMap) -> [NodeID] {
        let placement = map.placement(of: group.raw)
        if self.contains(group), !self[group].core.members.isUnknown,
            placement == nil || self[group].core.leader != nil
        {
            return self[group].core.members.voters
        }
        return (placement?.voters ?? map.members.map(\.id)).map { NodeID($0) }
    }
}
