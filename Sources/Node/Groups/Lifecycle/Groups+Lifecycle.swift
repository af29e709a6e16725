internal import Bytes
public import Cluster
internal import Commands
public import NodeCore
internal import NodeWAL
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Settings
internal import Slots
internal import Snapshotting
internal import Store

/// How a node obtains its replica of the system group.
public enum SystemGroupStart { case restart, founding, joining }

/// Replicas come and go with the cluster map while the node runs.
extension Groups {
    /// Creates the replica of the system group: from the WAL, or for a node that has just founded or joined a cluster.
    public mutating func startSystemGroup(
        _ beginning: SystemGroupStart, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        switch beginning {
        case .restart:
            addReplica(.system, slots: nil, restored: recovered.take(.system), &peers, &context)
        case .founding: addReplica(.system, slots: nil, restored: .fresh(), &peers, &context)
        case .joining:
            addReplica(.system, slots: nil, restored: recovered.blank(), &peers, &context)
        }
    }

    /// Whether `arrange` must run even though the map is unchanged: a split child's replica may have become creatable.
    public var mustArrange: Bool { splits.mustArrange }

    /// Adds the replicas that the map gives to this node, and notes which ones are to leave.
    public mutating func arrange(
        by map: ClusterMap, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        splits.mustArrange = false
        merges.prune(by: map)
        removeRemains(by: map)
        let node = context.id
        readers.keepSuspensions { map.placement(of: $0.raw)?.onlyReads(node) == true }
        for group in map.allGroups where !readers.isSuspended(GroupID(group.id)) {
            if let merge = group.merge {
                arrange(merged: group, merge, &peers, &context)
                context.reconcile(at: context.now.boot)
                continue
            }
            let number = GroupID(group.id)
            // The map may be older than the group's log in this directory. Only the replica can tell whether the log is
            // still needed.
            let isHere =
                map.isHeld(group, by: context.id.raw) || recovered.holdsEntries(of: number)
                || snapshots.hasListed(number)
            if isHere, !replicas.contains(number), !awaitsSplit(group) {
                addReplica(
                    number, slots: group.slotsAtBirth, restored: recovered.take(number), &peers,
                    &context)
            }
        }
        let witnesses = context.cluster.witnesses
        let own = context.id.raw
        leaving = replicas.ids.data.filter {
            guard let placement = map.placement(of: $0.raw) else { return false }
            return !placement.target.contains(own) && !placement.readers.contains(own)
        }
        for group in leaving { replicas.wake(group) }
        for group in replicas.ids.data {
            if replicas[group].core.witnesses != witnesses {
                replicas[group].setWitnesses(witnesses)
            }
            assignReaderPhase(of: group, context)
            guard !replicas[group].isReader else { continue }
            let isMoving = leaving.contains(group) || isArriving(in: group, context)
            if replicas[group].isMoving != isMoving { replicas[group].isMoving = isMoving }
        }
    }

    /// Compares the groups that this node leads with the map, and takes the next step for each: changes its members,
    /// splits or merges it, or reports its voters. Returns whether there is more to do.
    public mutating func reconcile(
        with map: ClusterMap, _ peers: borrowing Peers, _ context: inout NodeContext
    ) -> Bool {
        var isPending = false
        for group in replicas.ids where changeMembers(group, map, peers, &context) {
            isPending = true
        }
        if considerSplits(map, peers, &context) { isPending = true }
        if reportVoters(map, context) { isPending = true }
        if reportReaders(map, context) { isPending = true }
        if considerMerges(map, peers, &context) { isPending = true }
        return isPending
    }

    /// Creates a replica from its recovered log, and starts loading its newest snapshot if the log connects to it.
    mutating func addReplica(
        _ group: GroupID, slots: SlotRange?, restored: consuming RestoredGroup,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let found = snapshot(for: group, &restored, &context)
        let firstIndex = restored.firstIndex
        let founders = context.map?.placement(of: group.raw)?.founders.map { NodeID($0) }
        let core = core(
            of: group, founders: founders ?? context.cluster.founders, restored: restored, &context)
        let seed = context.map?.hashSeed ?? SipHash(key0: 0, key1: 0)
        let keyspace = Keyspace(
            ranges: slots.map { [$0] } ?? [], hash: seed, limits: EncodingLimits(),
            isOrdered: context.configuration.orderedIndex)
        if group != .system { keyspace.tier = context.tier }
        add(
            core,
            ReplicatedState(
                group: group, slots: slots, sessionKey: seed,
                context: CommandContext(keyspace: keyspace)), &context)
        snapshots.add(group, found.stored, isInherited: found.isInherited)
        if let usable = found.usable {
            snapshots.beginLoading(
                usable, into: group, isAtStart: true, &replicas, &peers, &context)
        } else if recovered.takeReturn(to: group)
            || firstIndex > 1 && isArriving(in: group, context)
        {
            replicas[group].requireSnapshot(now: context.now.boot)
            context.log(.notice, "replica-returns group=\(group)")
        } else if firstIndex > 1 {
            snapshots.lackState(group, "no snapshot of it was found", &replicas, peers, &context)
        }
    }

    /// Whether the node is to get a replica of a group in which it does not vote. After a restart, this is the only way
    /// to distinguish a dropped replica, whose log begins after its removal, from one whose snapshots are lost.
    private func isArriving(in group: GroupID, _ context: borrowing NodeContext) -> Bool {
        context.map?.placement(of: group.raw)?.voters.contains(context.id.raw) == false
    }

    /// Builds a replica's Raft core from its recovered log state.
    func core(
        of group: GroupID, founders: [NodeID], restored: consuming RestoredGroup,
        _ context: inout NodeContext
    ) -> RaftCore {
        var raft = RaftConfiguration(id: context.id, members: founders)
        raft.electionTimeout = context.configuration.electionTimeout
        raft.retransmitTimeout = context.configuration.electionTimeout
        raft.readLease = context.configuration.usesReadLease
        context.limits.apply(to: &raft)
        raft.restartSilence = promiseLimit.recorded
        // The system group's entries are always synced (`NodeLog.write`).
        raft.mayLoseEntries = context.configuration.syncMode != 0 && group != .system
        return RaftCore(
            raft, restored: restored, seed: context.random.next(), now: context.now.boot)
    }

    /// Registers a replica. The caller must add its group to `snapshots`.
    mutating func add(
        _ core: consuming RaftCore, _ state: consuming ReplicatedState, _ context: inout NodeContext
    ) {
        let group = state.group
        state.isWitness = context.configuration.witness && group != .system
        state.skipList = context.cluster.skipList.filter { $0.group == group.raw }
        replicas.add(
            group,
            Replica(
                core: core, state: state, seed: context.random.next(),
                scriptMemory: context.scriptMemory))
        context.configure(&replicas[group])
        if context.cluster.mayLackEntries { replicas[group].silence(now: context.now.boot) }
        if doubtsLog(of: group, context) { replicas[group].distrustLog(now: context.now.boot) }
        events.append(.replicaAdded(group))
        memberChanges.add(group, MemberChange())
        if group != .system { replicas[group].setWitnesses(context.cluster.witnesses) }
    }

    /// Removes the local replica, if any, of a group that the cluster no longer has.
    public mutating func removeGroup(
        _ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        invariant(group != .system, "a cluster without the system group")
        guard replicas.contains(group) else { return }
        removeFilesLater(of: group)
        removeReplica(
            group, after: replicas[group].core.lastIndex,
            term: replicas[group].core.log.lastTerm, &peers, &context)
        // The groups that have its slots now may have waited for it.
        if context.map?.isDropped(group.raw) == true { splits.mustArrange = true }
    }

    var mayDropReplicas: Bool {
        !leaving.isEmpty || readers.isFull && readerCount > 0 || readers.victim != nil
    }

    /// Removes from `leaving`, and returns, the groups whose replicas can be dropped: the leader has reported a
    /// committed membership that excludes this node. The replica's own state is checked too, because a leader with a
    /// stale map may have re-added this node since the report.
    ///
    /// A read replica needs no report, and is also dropped if memory is full.
    public mutating func takeReplicasToDrop(_ context: inout NodeContext) -> [GroupID] {
        guard mayDropReplicas, let map = context.map else { return [] }
        let gone = leaving.filter { group in
            guard let placement = map.placement(of: group.raw), !placement.names(context.id.raw)
            else {
                return false
            }
            if isDispensableReader(group) { return !snapshots.unsaved.needLog(of: group) }
            // Its log may be all that this node has on disk of a group that was split off it.
            return placement.since > 0 && !snapshots.unsaved.needLog(of: group)
                && !replicas[group].core.isLeader
                && replicas[group].core.isNoMember(asOf: placement.since, term: placement.term)
        }
        var dropped: [GroupID] = []
        for group in gone
        where !isDraining(group, now: context.now.boot) && !replaysSplits(of: group, map, context) {
            dropped.append(group)
        }
        leaving.removeAll { dropped.contains($0) }
        if dropped.isEmpty, let group = suspendReader(map, &context) { return [group] }
        return dropped
    }

    /// Drops this node's replica of a group that others hold now.
    public mutating func dropReplica(
        _ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard let placement = context.map?.placement(of: group.raw) else {
            invariantFailed("a replica that nobody said to drop")
        }
        invariant(
            isDispensableReader(group)
                || replicas[group].core.isNoMember(asOf: placement.since, term: placement.term),
            "a replica is dropped that may still be needed")
        if let leader = replicas.leadership(of: group, context) {
            context.cluster.hear(of: leader, in: group)
        }
        var end = (index: placement.since, term: placement.term)
        // A read replica may have voted after the report that this node's map has.
        let known = max(replicas[group].core.commit, replicas[group].core.log.firstIndex - 1)
        if replicas[group].isReader, known > end.index,
            let term = replicas[group].core.log.term(at: known)
        {
            end = (known, term)
        }
        removeReplica(group, after: end.index, term: end.term, &peers, &context)
        // Groups may have been split off it elsewhere.
        splits.mustArrange = true
    }

    /// Removes a replica with its log, its snapshots and what is in flight.
    ///
    /// The node may rejoin the group. It must then remember the terms in which it voted, and reject any state from
    /// before its removal; otherwise it could help elect a leader that is unaware of the removal. So its term and vote
    /// stay in the WAL, and the group's log now begins after the removal.
    ///
    /// - Parameters:
    ///   - index: a committed entry as of which this node is not a voter.
    ///   - term: the term of the entry at `index`.
    private mutating func removeReplica(
        _ group: GroupID, after index: LogIndex, term: Term, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        snapshots.abandonSnapshot(
            of: group, reason: "the group is gone", &replicas, &peers, &context)
        snapshots.abandonLoad(of: group, &replicas)
        let last = replicas[group].core.term
        let vote = replicas[group].core.vote
        let departure = Departure(
            term: max(last, term), vote: last < term ? nil : vote, index: index, indexTerm: term)
        recovered.leave(group, departure)
        wal.release(group, departure)
        context.log(
            .notice, "replica-removed group=\(group) applied=\(replicas[group].state.applied)")
        // Freeing all its keys at once would stall the event loop.
        var removed = replicas.remove(group)
        replicas[.system].discardKeys(of: &removed)
        memberChanges.remove(group)
        snapshots.remove(group)
        splits.endBackoff(group)
        snapshots.unsaved.remove(group)
        readers.remove(group)
        merges.retirements[group] = nil
        meters[group] = nil
    }

    /// - Parameters:
    ///   - walksLogs: false skips the logs in memory.
    ///   - walksKeys: false skips the keys, and the groups that are quiescent.
    public func checkInvariants(walksLogs: Bool, walksKeys: Bool) {
        for group in walksKeys ? replicas.ids : replicas.active {
            replicas[group].checkInvariants(walksLog: walksLogs, walksKeys: walksKeys)
        }
        replicas.checkInvariants(sameAs: replicas.ids)
        memberChanges.checkInvariants(sameAs: replicas.ids)
        snapshots.groups.checkInvariants(sameAs: replicas.ids)
        for group in replicas.ids { checkReplica(group) }
        snapshots.unsaved.checkInvariants(replicas.ids)
        wal.checkInvariants()
        snapshots.checkInvariants()
        recovered.checkInvariants()
        freedMemory.checkInvariants()
        provisional.checkInvariants()
        invariant(provisional.isEmpty, "a provisional reply that nobody confirms")
        invariant(events.isEmpty, "an event that nobody has handled")
        invariant(meters[.system] == nil, "the system group has no keys to measure")
        invariant(
            Set(groupsUnderRepair).count == groupsUnderRepair.count, "a group is under repair twice"
        )
    }

    /// Checks that a replica's state is consistent with `snapshots`.
    private func checkReplica(_ group: GroupID) {
        invariant(replicas[group].group == group, "\(group) has the replica of another group")
        invariant(
            replicas[group].isReader == readers.held.contains(group) && !readers.isSuspended(group),
            "the read replica of \(group) is miscounted")
        invariant(
            replicas[group].isLoading == (snapshots.groups[group].loading != nil),
            "\(group) waits for a snapshot that nobody loads")
        let isImaged =
            snapshots.groups[group].frozen != nil
            || snapshots.taking.map { $0.group == group && !$0.isFinished } ?? false
        invariant(
            replicas[group].state.context.keyspace.isImaging
                == (isImaged && !replicas[group].isWitness),
            "\(group) keeps old values for no snapshot")
    }
}
