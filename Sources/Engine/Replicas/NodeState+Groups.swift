internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Snapshot
internal import Store
internal import WAL

/// The groups of the cluster, and those of them that this node holds. They come and go with the cluster map while the
/// node runs.
extension NodeState {
    /// Adds the groups and replicas that the map names, and retires the groups that it no longer names.
    mutating func arrangeGroups(now: ClockReading) {
        guard let map else { invariantFailed("groups before genesis") }
        for group in map.groups {
            let number = GroupID(group.id)
            splits.named(number)
            addRoute(to: number)
            // The map may be older than the group's log in this directory. Whether that is still needed, the replica knows.
            let isHere =
                map.isHeld(group, by: id.raw) || recovered.holdsEntries(of: number)
                || snapshots.hasListed(number)
            if isHere, !replicas.contains(number), !awaitsSplit(group) {
                addReplica(
                    number, slots: group.slotsAtBirth, restored: recovered.take(number), now: now)
            }
        }
        for group in routes.ids.data
        where map.group(group.raw) == nil && !splits.isEarly(group) {
            if !retiredGroups.contains(group) { retiredGroups.append(group) }
        }
        let witnesses = witnesses
        for group in replicas.ids.data where replicas[group].core.witnesses != witnesses {
            replicas[group].setWitnesses(witnesses)
        }
        leaving = replicas.ids.data.filter {
            map.placement(of: $0.raw)?.target.contains(id.raw) == false
        }
        for group in leaving { replicas.wake(group) }
        arriving = replicas.ids.data.filter {
            map.placement(of: $0.raw)?.voters.contains(id.raw) == false
        }
    }

    mutating func addRoute(to group: GroupID) {
        guard !routes.contains(group) else { return }
        routes.add(group, Route())
        if let leader = earlyLeaders.removeValue(forKey: group) { routes[group].hear(of: leader) }
    }

    mutating func addReplica(
        _ group: GroupID, slots: SlotRange?, restored: consuming RestoredGroup, now: ClockReading
    ) {
        let found = snapshot(for: group, &restored)
        let firstIndex = restored.firstIndex
        let founders = map?.placement(of: group.raw)?.founders.map { NodeID($0) }
        let core = core(
            of: group, founders: founders ?? roster.founders, restored: restored, now: now)
        let seed = map?.hashSeed ?? SipHash(key0: 0, key1: 0)
        let keyspace = Keyspace(
            ranges: slots.map { [$0] } ?? [], hash: seed, limits: EncodingLimits(),
            isOrdered: configuration.orderedIndex)
        add(
            core,
            ReplicatedState(
                group: group, slots: slots, sessionKey: seed,
                context: CommandContext(keyspace: keyspace)), now: now)
        snapshots.add(group, found.stored, isInherited: found.isInherited)
        if let usable = found.usable {
            beginLoading(usable, into: group, isAtStart: true, now: now)
        } else if recovered.takeReturn(to: group) || firstIndex > 1 && isArriving(in: group) {
            replicas[group].requireSnapshot(now: now.boot)
            log(.notice, "replica-returns group=\(group)")
        } else if firstIndex > 1 {
            lackState(group, "no snapshot of it was found", now: now)
        }
    }

    /// Whether the node is to get a replica of a group in which it does not vote. After a restart, only this tells a replica
    /// that was dropped, whose log begins behind its removal, from one whose snapshots are lost.
    private func isArriving(in group: GroupID) -> Bool {
        map?.placement(of: group.raw)?.voters.contains(id.raw) == false
    }

    /// The consensus of a replica, as its log left it.
    mutating func core(
        of group: GroupID, founders: [NodeID], restored: consuming RestoredGroup, now: ClockReading
    ) -> RaftCore {
        var raft = RaftConfiguration(id: id, members: founders)
        raft.electionTimeout = configuration.electionTimeout
        raft.retransmitTimeout = configuration.electionTimeout
        raft.readLease = configuration.readLease
        limits.apply(to: &raft)
        raft.restartSilence = restartSilence
        // The system group's entries are always synced (`NodeLog.write`).
        raft.mayLoseEntries = configuration.syncMode != 0 && group != .system
        return RaftCore(raft, restored: restored, seed: random.next(), now: now.boot)
    }

    /// Adds a replica everywhere but to `snapshots`.
    mutating func add(
        _ core: consuming RaftCore, _ state: consuming ReplicatedState, now: ClockReading
    ) {
        let group = state.group
        state.isWitness = configuration.witness && group != .system
        state.skipList = identity.skipList.filter { $0.group == group.raw }
        replicas.add(
            group,
            Replica(core: core, state: state, seed: random.next(), scriptMemory: scripts.memory))
        if logTrust.mayLackEntries { replicas[group].silence(now: now.boot) }
        if logTrust.doubts(group) { replicas[group].distrustLog(now: now.boot) }
        addRoute(to: group)
        memberChanges.add(group, MemberChange())
        let witnesses = witnesses
        if group != .system { replicas[group].setWitnesses(witnesses) }
    }

    /// Lets go of a group that the cluster no longer has.
    mutating func removeGroup(_ group: GroupID) {
        invariant(group != .system, "a cluster without the system group")
        if replicas.contains(group) {
            removeReplica(
                group, after: replicas[group].core.lastIndex,
                term: replicas[group].core.log.lastTerm)
        }
        routes.remove(group)
        waiting.groupRemoved(group)
    }

    /// Takes out the replicas that this node may drop: the group's leader has reported that its members, which are
    /// committed, do not include this node. The report may be older than what the replica itself knows: somebody with an
    /// older map may have made it a member again.
    mutating func takeReplicasToDrop() -> [GroupID] {
        guard !leaving.isEmpty, let map else { return [] }
        let gone = leaving.filter { group in
            guard let placement = map.placement(of: group.raw), !placement.names(id.raw) else {
                return false
            }
            // Its log may be all that this node has on disk of a group that was split off it.
            return placement.since > 0 && !splits.needLog(of: group)
                && !replicas[group].core.isLeader
                && replicas[group].core.isNoMember(asOf: placement.since, term: placement.term)
        }
        var dropped: [GroupID] = []
        for group in gone where !replaysSplits(of: group, map) { dropped.append(group) }
        leaving.removeAll { dropped.contains($0) }
        return dropped
    }

    /// Whether this node has the keys of the group, and is to keep them.
    func keeps(_ group: GroupID) -> Bool {
        replicas.contains(group) && !replicas[group].isWitness
            && (leaving.isEmpty || !leaving.contains(group))
            && (arriving.isEmpty || !arriving.contains(group))
    }

    /// Drops this node's replica of a group that others hold now.
    mutating func dropReplica(_ group: GroupID) {
        guard let placement = map?.placement(of: group.raw) else {
            invariantFailed("a replica that nobody said to drop")
        }
        invariant(
            replicas[group].core.isNoMember(asOf: placement.since, term: placement.term),
            "a replica is dropped that may still be needed")
        if let leader = leadership(of: group) { routes[group].hear(of: leader) }
        removeReplica(group, after: placement.since, term: placement.term)
        // Groups may have been split off it elsewhere.
        splits.mustArrange = true
    }

    /// Removes a replica with its log, its snapshots and what is in flight.
    ///
    /// The node may get the group again. It must not have forgotten then in which terms it voted, and it must accept
    /// no state from before its removal: otherwise it could help a node to lead that knows nothing of that removal. So
    /// its term and vote stay in the log, which begins behind the removal from now on.
    ///
    /// - Parameters:
    ///   - index: a committed entry as of which this node is no member.
    ///   - term: of that entry.
    private mutating func removeReplica(_ group: GroupID, after index: LogIndex, term: Term) {
        abandonSnapshot(of: group, reason: "the group is gone")
        abandonLoad(of: group)
        let (last, vote) = (replicas[group].core.term, replicas[group].core.vote)
        let departure = Departure(
            term: max(last, term), vote: last < term ? nil : vote, index: index, indexTerm: term)
        recovered.leave(group, departure)
        wal.release(group, departure)
        log(.notice, "replica-removed group=\(group) applied=\(replicas[group].state.applied)")
        // Freeing its keys at once would stop the loop for as long as that takes.
        var removed = replicas.remove(group)
        replicas[.system].discardKeys(of: &removed)
        memberChanges.remove(group)
        snapshots.remove(group)
        splits.isGone(group)
    }

    /// Checks the tables, the routes, and what each replica has in common with the node's other parts.
    func checkGroups(includesSleepers: Bool) {
        memberChanges.checkInvariants(sameAs: replicas.ids)
        snapshots.groups.checkInvariants(sameAs: replicas.ids)
        invariant(retiredGroups.isEmpty, "a node keeps a group that the cluster no longer has")
        replicas.checkInvariants(sameAs: replicas.ids)
        for group in includesSleepers ? routes.ids : routes.awake {
            routes[group].checkInvariants()
            invariant(
                replicas.contains(group) || routes[group].placedReads.isEmpty,
                "a read waits for a replica of \(group) that is gone")
        }
        for group in replicas.ids {
            invariant(routes.contains(group), "\(group) is here, and no command can reach it")
            checkReplica(group)
        }
    }

    /// Checks what a replica has in common with the node's other parts.
    private func checkReplica(_ group: GroupID) {
        invariant(replicas[group].group == group, "\(group) has the replica of another group")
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
        invariant(
            replicas[group].placedReadCount == routes[group].placedReads.count,
            "\(group) will answer a read that nobody waits for")
    }
}
