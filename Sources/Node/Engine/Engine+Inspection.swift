public import Bytes
public import Cluster
internal import Commands
internal import Groups
internal import Membership
internal import NodeCore
internal import PeerProtocol
internal import Peers
public import Raft
internal import Replication
internal import Routing
internal import Sessions
internal import Slots
public import Snapshot
internal import Snapshotting
internal import Store

/// Read-only state for tests and tools.
extension Engine {
    /// The cluster's version, as far as this node knows; nil without a cluster.
    public var clusterVersion: UInt32? { membership.map?.clusterVersion }

    /// The cluster's id as `master_replid` of INFO shows it; nil without a cluster.
    public var replicationID: String? { membership.map.map(PublicID.replicationID) }

    /// The cluster map, as far as this node knows it; nil without a cluster.
    public var clusterMap: ClusterMap? { membership.map }

    /// The map's change counters: for its nodes, and for everything else.
    public var mapEpochs: (nodes: UInt64, rest: UInt64) {
        (membership.map?.epoch ?? 0, membership.map?.revision ?? 0)
    }

    /// Whether this node has any replica.
    public var hasReplicas: Bool { !groups.replicas.ids.isEmpty }

    /// Whether this node leads a data group.
    public var leadsKeys: Bool {
        groups.replicas.ids.data.contains {
            groups.replicas[$0].isLeader && !groups.replicas[$0].state.holdsTenants
        }
    }

    /// The number of data groups whose local replicas are not quiescent.
    public var activeGroups: Int { groups.replicas.active.data.count }

    /// Bytes of all keys on this node, including garbage that is not freed yet.
    public var keyBytes: Int { groups.keyBytes() }

    /// The accesses that count for a group's load, as far as this node's replica knows of them.
    public func accesses(of group: GroupID) -> Int {
        SlotRange.all.blocks.reduce(0) {
            $0 + Int(groups.replicas[group].state.context.keyspace.accesses(inBlock: $1))
        }
    }

    /// The reads that went to this node's own followers and to its partners, and those that it has recalled.
    public var followerReadCounts: (own: Int, partner: Int, recalled: Int) {
        let counts = context.diagnostics.counts
        return (counts[.followerReads], counts[.partnerReads], counts[.recalledReads])
    }

    /// The bytes of keys beyond which this node has them evicted, or refuses new data; 0 for no limit.
    public var keyBytesMax: Int { context.keyBytesMax }

    /// The snapshots and splits that this node wants or has in progress, in words.
    public var unfinishedWork: [String] { groups.unfinishedWork }

    /// Whether this node knows the cluster, and has exactly the replicas that the map gives to it.
    public var hasItsGroups: Bool {
        guard let map = membership.map, groups.replicas.contains(.system) else { return false }
        return map.groups.allSatisfy {
            map.isHeld($0, by: membership.id.raw) == groups.replicas.contains(GroupID($0.id))
                || groups.readerStatus(of: GroupID($0.id), context) == .suspended
        }
    }

    /// `loading`, `serving` or `suspended`; nil unless this node is a read replica of the group.
    public func readerStatus(of group: GroupID) -> String? {
        groups.readerStatus(of: group, context)?.rawValue
    }

    /// Whether this node leads the group, and a voter lags so far that the witness's log is half full.
    public func hasCriticalWitnessLag(in group: GroupID) -> Bool {
        groups.witnessLag(of: group, context)?.isCritical == true
    }

    /// For each group, its voters according to the map, and the target voters if it is moving.
    public var placements: [String] {
        (membership.map?.groups ?? []).map {
            "g\($0.id) on \($0.placement.voters)"
                + ($0.placement.isMoving ? " to \($0.placement.target)" : "")
        }
    }

    /// Whether all replicas are where they belong, as far as this node knows.
    public var isPlacementSettled: Bool {
        guard let map = membership.map, hasItsGroups,
            map.groups.allSatisfy({ !$0.placement.isMoving })
        else { return false }
        // Only the system group's leader has the information to plan moves.
        let plans = groups.replicas.leader(of: .system, context).map { $0 == membership.id } ?? true
        return (!plans || !membership.hasUrgentMove(map, groups.replicas, peers, context))
            && groups.replicas.ids.data.allSatisfy {
                let voters = map.placement(of: $0.raw)?.voters ?? map.staying.map(\.id)
                return groups.replicas[$0].core.members.voters.map(\.raw) == voters
            }
    }

    /// The newest version that each linked peer speaks, ordered by peer id.
    public var peerVersions: [UInt32] {
        peers.all.compactMap { peers.isLinked($0.id) ? $0.hello?.version : nil }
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
        /// The current voters.
        public var voters: [NodeID]
        /// The old voters during a membership change, whose majority is needed, too; otherwise
        /// empty.
        public var outgoing: [NodeID]
        public var learners: [NodeID]
        /// A membership change is in progress, or its last entry is not committed yet.
        public var isChanging: Bool
        /// It leads and has committed an entry of its term.
        public var hasCommittedInTerm: Bool
        /// The slots that its state owns; nil in the system group, and before anything is applied.
        public var slots: ClosedRange<UInt16>?
        /// It has given up these slots in a merge.
        public var isRetired: Bool
        /// Whether it is in the middle of a script or of an entry.
        public var isBetweenStates: Bool
        /// The bytes of memory that its keys take, with garbage.
        public var keyBytes: Int
        /// The last entry that evicts keys and that it has proposed as the current leader; 0 if there is none.
        public var lastEviction: LogIndex
        /// The bytes of memory that its log takes.
        public var logBytes: Int
    }

    /// All replicas of this node, the system group first.
    public var replicas: [ReplicaStatus] {
        groups.replicas.ids.map { group in
            ReplicaStatus(
                group: group, role: groups.replicas[group].core.role,
                term: groups.replicas[group].core.term, leader: groups.replicas[group].core.leader,
                commit: groups.replicas[group].core.commit,
                applied: groups.replicas[group].state.applied,
                lastIndex: groups.replicas[group].core.lastIndex,
                firstIndex: groups.replicas[group].core.log.firstIndex,
                isLoading: groups.replicas[group].isLoading,
                lacksState: groups.replicas[group].lacksState,
                snapshots: groups.snapshots.groups[group].durable.map(\.id.index),
                appliedTerm: groups.replicas[group].core.log.term(
                    at: groups.replicas[group].state.applied)
                    ?? 0,
                followers: groups.replicas[group].core.followers,
                voters: groups.replicas[group].core.members.voters,
                outgoing: groups.replicas[group].core.members.outgoing,
                learners: groups.replicas[group].core.members.learners,
                isChanging: groups.replicas[group].core.members.isChanging
                    || groups.replicas[group].core.members.since
                        > groups.replicas[group].core.commit,
                hasCommittedInTerm: groups.replicas[group].core.committedInTerm,
                slots: groups.replicas[group].state.applied == 0
                    || groups.replicas[group].state.holdsTenants
                    ? nil : groups.replicas[group].state.slots.map { $0.first.raw...$0.last.raw },
                isRetired: groups.replicas[group].state.isRetired,
                isBetweenStates: groups.replicas[group].isBetweenStates,
                keyBytes: groups.replicas[group].state.context.keyspace.memoryBytes,
                lastEviction: groups.replicas[group].evictor.proposedIndex,
                logBytes: groups.replicas[group].core.log.memoryBytes)
        }
    }

    /// The term in which this node leads a group, and whether its lease holds at `now`; nil if it does not lead.
    public func leadership(of group: GroupID, now: Instant) -> (term: Term, holdsLease: Bool)? {
        guard groups.replicas.contains(group), groups.replicas[group].isLeader else { return nil }
        let holdsLease = groups.replicas[group].core.holdsLease(
            now: now, liveness: context.liveness)
        return (groups.replicas[group].core.term, holdsLease)
    }

    /// The durable snapshots that are believed to be intact.
    public var snapshotIDs: [SnapshotID] {
        groups.replicas.ids.flatMap { groups.snapshots.groups[$0].durable.map(\.id) }
    }

    /// A digest of a group's whole state at its `applied` index; nil while the state is incomplete.
    public func stateHash(_ group: GroupID) -> UInt64? {
        groups.replicas.contains(group) ? groups.replicas[group].stateHash() : nil
    }

    /// How often reads were rolled back because a lease had expired by the end of the turn. Counted once per session,
    /// and once per group for a peer's reads.
    public var leaseReadsTakenBack: Int { context.diagnostics.counts[.leaseReadsTakenBack] }

    /// Commands that reached this node's replicas a second time and were not executed again.
    public var repeatedCommands: Int { groups.replicaCounts.repeated }

    /// Commands that this node's replicas skipped, because the previous one of their client was
    /// missing.
    public var skippedCommands: Int { groups.replicaCounts.skipped }

    /// Whether cross-group transactions have left locks or decisions in this node's replicas.
    public var hasOpenTransactions: Bool {
        groups.replicas.ids.contains { groups.replicas[$0].hasTransactions }
    }

    /// Whether this node's log may lack entries that it acknowledged. The node does not vote then.
    public var mayLackEntries: Bool { context.cluster.mayLackEntries }

    /// Whether the log was truncated because of corruption, and the peers have not yet restored the lost entries.
    public var isUnderRepair: Bool { !groups.groupsUnderRepair.isEmpty }

    /// The groups that are under repair.
    public var groupsUnderRepair: [GroupID] { groups.groupsUnderRepair }

    /// Why this node takes no part in the cluster; nil if it does.
    public var muteReason: String? { context.cluster.muteReason }

    /// Runs the phases that the last turn has skipped, and stops the process if one of them had work. Call it directly after `endTurn`.
    ///
    /// They see the time of the last full turn, because periodic work may wait for the next one. Nothing is checked while the engine
    /// knows of remaining work.
    public mutating func checkSkippedPhases() {
        guard !context.needsFullTurn, !context.hasMoreWork, nextDeadline > context.now.boot,
            groups.replicas.due.isEmpty, router.routes.due.isEmpty, !groups.memoryDrift.isExcessive
        else { return }
        let (now, scheduled, limits) = (context.now, (deadlines, nextDeadline), context.capacity)
        let drift = groups.memoryDrift
        let output = exchange(&outbox, with: Outbox())
        context.now = lastFullTurn
        runPhases(isFull: true)
        context.now = now
        flush()
        schedule(isFull: true)
        // Returning memory to the system may wait.
        outbox.releasesMemory = false
        var work: [String] = []
        func finding(_ text: @autoclosure () -> String, if isFound: Bool) {
            if isFound { work.append(text()) }
        }
        finding("writes to the WAL", if: outbox.batch != nil)
        finding("has other work for the host", if: !outbox.hasOnlyRoutineWork)
        finding("sends to a peer", if: !outbox.linksToFlush.isEmpty)
        finding("replies to a client", if: !outbox.sessionsToFlush.isEmpty)
        finding("logs \(outbox.lines.map(\.text))", if: !outbox.lines.isEmpty)
        finding("leaves more work", if: context.needsFullTurn)
        finding("changes what is refused", if: context.capacity.refusal != limits.refusal)
        // Expiry times are rounded to milliseconds.
        finding(
            "finds a timer in \((nextDeadline - now.boot).milliseconds) ms that was not scheduled",
            if: nextDeadline < scheduled.1 - .milliseconds(1))
        invariant(work.isEmpty, "a skipped phase \(work.joined(separator: ", and "))")
        outbox = output
        (deadlines, nextDeadline) = scheduled
        (context.capacity, groups.memoryDrift) = (limits, drift)
    }

    /// Checks the invariants of all data structures, and stops the process if one is broken.
    ///
    /// - Parameters:
    ///   - walksLogs: false skips the logs in memory.
    ///   - walksKeys: false skips the keys and the quiescent groups.
    public func checkInvariants(walksLogs: Bool = true, walksKeys: Bool = true) {
        groups.checkInvariants(walksLogs: walksLogs, walksKeys: walksKeys)
        router.checkInvariants(includesQuiescent: walksKeys, groups.replicas)
        membership.checkInvariants(groups.replicas, peers)
        peers.checkInvariants()
        clients.checkInvariants(router, context) { groups.snapshots.exports.isReading($0) }
        context.capacity.checkInvariants()
        context.diagnostics.checkInvariants()
        self.shutdown.checkInvariants()
    }
}
