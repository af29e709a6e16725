internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import RESP
public import Raft
internal import Replication
public import Snapshot
internal import Store
internal import WAL

/// What tests and tools look at.
extension Engine {
    /// The cluster's version, as far as this node knows; nil without a cluster.
    public var clusterVersion: UInt32? { node.map?.clusterVersion }

    /// The cluster's id as `master_replid` of INFO shows it; nil without a cluster.
    public var replicationID: String? { node.map.map(ClusterReport.replicationID) }

    /// How often the nodes, and anything else, have changed in this node's map.
    public var mapEpochs: (nodes: UInt64, rest: UInt64) {
        (node.map?.epoch ?? 0, node.map?.revision ?? 0)
    }

    /// Whether this node has any replica.
    public var hasReplicas: Bool { !node.replicas.ids.isEmpty }

    /// Whether it leads a group with keys.
    public var leadsKeys: Bool { node.replicas.ids.data.contains { node.replicas[$0].isLeader } }

    /// The groups with keys whose replicas here do not sleep.
    public var awakeGroups: Int { node.replicas.awake.data.count }

    /// Bytes of all keys on this node, including garbage that is not freed yet.
    public var keyBytes: Int { node.keyBytes }

    /// Whether this node knows the cluster, and has exactly the replicas that the map gives to it.
    public var hasItsGroups: Bool {
        guard let map = node.map, node.replicas.contains(.system) else { return false }
        return map.groups.allSatisfy {
            map.isHeld($0, by: node.id.raw) == node.replicas.contains(GroupID($0.id))
        }
    }

    /// Where the map says that each group is, and is to be.
    public var placements: [String] {
        (node.map?.groups ?? []).map {
            "g\($0.id) on \($0.placement.voters)"
                + ($0.placement.isMoving ? " to \($0.placement.target)" : "")
        }
    }

    /// Whether all replicas are where they belong, as far as this node knows.
    public var isPlacementSettled: Bool {
        guard let map = node.map, hasItsGroups,
            map.groups.allSatisfy({ !$0.placement.isMoving })
        else { return false }
        // Moves for bytes or load, and those to a disk that was full, may have to wait for minutes.
        var conditions = node.conditions
        conditions.resting = Set(map.groups.map(\.id))
        conditions.filled = Set(node.loads.filledAt.keys)
        // Only the system group's leader knows all that.
        let plans = node.leader(of: .system).map { $0 == node.id } ?? true
        return (!plans || PlacementPlanner.next(map, conditions) == nil)
            && node.replicas.ids.data.allSatisfy {
                let voters = map.placement(of: $0.raw)?.voters ?? map.staying.map(\.id)
                return node.replicas[$0].core.members.voters.map(\.raw) == voters
            }
    }

    /// The newest version that each linked peer speaks, ordered by peer id.
    public var peerVersions: [UInt32] {
        node.peers.all.compactMap { node.peers.isLinked($0.id) ? $0.hello?.version : nil }
    }

    /// The status of one replica.
    public struct ReplicaStatus: Equatable, Sendable {
        public var group: GroupID
        public var role: RaftRole
        public var term: Term
        public var leader: NodeID?
        public var commit: LogIndex
        public var applied: LogIndex
        public var lastIndex: LogIndex
        /// The first entry that the log still holds.
        public var firstIndex: LogIndex
        /// A snapshot is being loaded into its state.
        public var isLoading: Bool
        /// Its state is lost; it waits for a peer's snapshot.
        public var lacksState: Bool
        /// Indexes of the durable snapshots, newest first.
        public var snapshots: [LogIndex]
        /// The term of the entry at `applied`.
        public var appliedTerm: Term
        /// What a leader knows of its followers; empty on other nodes.
        public var followers: [FollowerStatus]
        /// The voters in force.
        public var voters: [NodeID]
        /// The old voters during a membership change, whose majority is needed, too; otherwise
        /// empty.
        public var outgoing: [NodeID]
        public var learners: [NodeID]
        /// A membership change is in progress, or its last entry is not committed yet.
        public var isChanging: Bool
        /// It leads and has committed an entry of its term.
        public var hasCommittedInTerm: Bool
        /// The slots whose keys its state has; nil in the system group, and before anything is applied.
        public var slots: ClosedRange<UInt16>?
    }

    /// All replicas of this node, the system group first.
    public var replicas: [ReplicaStatus] {
        node.replicas.ids.map { group in
            ReplicaStatus(
                group: group, role: node.replicas[group].core.role,
                term: node.replicas[group].core.term, leader: node.replicas[group].core.leader,
                commit: node.replicas[group].core.commit,
                applied: node.replicas[group].state.applied,
                lastIndex: node.replicas[group].core.lastIndex,
                firstIndex: node.replicas[group].core.log.firstIndex,
                isLoading: node.replicas[group].isLoading,
                lacksState: node.replicas[group].lacksState,
                snapshots: node.snapshots.groups[group].durable.map(\.id.index),
                appliedTerm: node.replicas[group].core.log.term(
                    at: node.replicas[group].state.applied)
                    ?? 0,
                followers: node.replicas[group].core.followers,
                voters: node.replicas[group].core.members.voters,
                outgoing: node.replicas[group].core.members.outgoing,
                learners: node.replicas[group].core.members.learners,
                isChanging: node.replicas[group].core.members.isChanging
                    || node.replicas[group].core.members.since > node.replicas[group].core.commit,
                hasCommittedInTerm: node.replicas[group].core.committedInTerm,
                slots: node.replicas[group].state.applied == 0
                    ? nil : node.replicas[group].state.slots.map { $0.first.raw...$0.last.raw })
        }
    }

    /// The durable snapshots that are believed to be intact.
    public var snapshotIDs: [SnapshotID] {
        node.replicas.ids.flatMap { node.snapshots.groups[$0].durable.map(\.id) }
    }

    /// A digest of a group's whole state at its `applied` index; nil while the state is incomplete.
    public func stateHash(_ group: GroupID) -> UInt64? {
        node.replicas.contains(group) ? node.replicas[group].stateHash() : nil
    }

    /// How often reads were taken back because a lease had expired by the end of the turn: once per
    /// session, and once per group for the reads of a peer.
    public var leaseReadsTakenBack: Int { node.diagnostics.counts[.leaseReadsTakenBack] }

    /// Commands that reached this node's replicas a second time and were not executed again.
    public var repeatedCommands: Int {
        node.replicas.ids.reduce(0) {
            $0 + node.replicas[$1].repeatedCommands
        }
    }

    /// Commands that this node's replicas skipped, because the previous one of their client was
    /// missing.
    public var skippedCommands: Int {
        node.replicas.ids.reduce(0) { $0 + node.replicas[$1].skippedCommands }
    }

    /// Whether transactions over several groups have left locks or decisions in this node's replicas.
    public var hasOpenTransactions: Bool {
        node.replicas.ids.contains { node.replicas[$0].hasTransactions }
    }

    /// Whether this node's log may lack entries that it acknowledged. The node does not vote then.
    public var mayLackEntries: Bool { node.logTrust.mayLackEntries }

    /// Whether the log was cut because of damage, and the peers have not yet restored what was
    /// lost.
    public var isUnderRepair: Bool { !node.logTrust.distrustedGroups.isEmpty }

    /// The groups that are under repair.
    public var groupsUnderRepair: [GroupID] { node.logTrust.distrustedGroups }

    /// Why this node takes no part in the cluster; nil if it does.
    public var muteReason: String? { node.standing.muteReason }

    /// Checks the invariants of all data structures, and stops the process if one is broken.
    ///
    /// - Parameters:
    ///   - walksLogs: false skips the logs in memory.
    ///   - walksKeys: false skips the keys, and the groups that sleep.
    public func checkInvariants(walksLogs: Bool = true, walksKeys: Bool = true) {
        for group in walksKeys ? node.replicas.ids : node.replicas.awake {
            node.replicas[group].checkInvariants(walksLog: walksLogs, walksKeys: walksKeys)
        }
        node.checkGroups(includesSleepers: walksKeys)
        node.splits.checkInvariants(node.replicas.ids)
        node.loads.checkInvariants()
        node.wal.checkInvariants()
        node.checkMembership()
        node.peers.checkInvariants()
        node.snapshots.checkInvariants()
        node.room.checkInvariants()
        node.freedMemory.checkInvariants()
        node.shutdown.checkInvariants()
        node.clusterClock.checkInvariants()
        sessions.checkInvariants()
        checkCommandsInFlight()
        node.coordinated.checkInvariants()
        node.pushes.checkInvariants()
        node.pubsub.checkInvariants(sessions)
        node.monitors.checkInvariants(sessions)
        node.clients.checkInvariants(sessions)
        node.waiting.checkInvariants(sessions) { session in
            // The host answers a read of a snapshot.
            node.snapshots.exports.isReading(session)
        }
        node.diagnostics.checkInvariants()
    }

    /// Compares what the sessions wait for with the routes' queues.
    private func checkCommandsInFlight() {
        var awaited: [SessionID: Int] = [:]
        for group in node.routes.ids { node.routes[group].countAwaited(&awaited) }
        node.moved.countAwaited(&awaited)
        node.coordinated.countAwaited(&awaited)
        for index in sessions.openIndices where !sessions[index].isClosing {
            let owed = sessions[index].underWay.count + (sessions[index].gather?.remaining ?? 0)
            invariant(
                awaited[sessions[index].id] ?? 0 == owed,
                "a client waits for an answer that nobody owes")
        }
    }
}
