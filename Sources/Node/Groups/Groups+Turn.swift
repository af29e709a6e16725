public import Bytes
public import Commands
public import NodeCore
internal import NodeWAL
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Scripting
internal import Settings
internal import Snapshotting
internal import Store
internal import Tiering
internal import WAL

/// Per-turn work: entries are applied after each event, and proposed, written and sent at the end of the turn.
extension Groups {
    /// Handles what Raft has reported since the last call, such as a new role. It comes before `settle`.
    public mutating func takeRaftEvents(
        of group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        if replicas[group].takeOvertaken() {
            snapshots.overtaken(group, &replicas, &wal, &peers, &context)
        }
        note(replicas[group].takeEvents(context.moment), of: group, &peers, &context)
    }

    /// Applies a group's committed entries, and executes the reads that waited for them. The replies stay in the replica.
    /// Returns whether anything was applied.
    public mutating func settle(
        _ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) -> Bool {
        replicas[group].track(context.usageTracking)
        let logged = replicas[group].applier.loggedBytes
        let work = replicas[group].state.context.writeWork
        let hasApplied = replicas[group].applyCommitted(
            &applyAllowance, as: context.origin, budget: context.replyBudget(in: group),
            readBytesMax: context.limits.applyReadBytes,
            turnsPerRead: max(1, EngineLimits.applyTurnsPerRead / replicas.ids.count))
        replicas[group].paceCommits(now: context.now.boot)
        if hasApplied {
            applyTimer.noteApplied(
                bytes: replicas[group].applier.loggedBytes - logged,
                mayBeSlow: replicas[group].state.context.writeWork != work,
                in: group, now: context.now.boot)
            memoryDrift.add(changedBytes: replicas[group].takeMemoryChange())
            if group == .system || replicas[group].state.context.keyspace.hasGarbage {
                context.needsFullTurn = true
            }
        }
        if replicas[group].isReader { replicas[group].updateReaderPhase() }
        if let splitChild = replicas[group].takeSplitChild() {
            settle(splitChild, of: group, &peers, &context)
        }
        noteRetirement(of: group, &peers, &context)
        if replicas[group].takeMark() {
            snapshots.freeze(group, &replicas, &peers, &context)
            context.needsFullTurn = true
        }
        if group == .system { context.cluster.ahead = replicas[group].state.context.keyspace.ahead }
        if hasApplied,
            replicas[group].isLeader && isSplitStepDue(group) || isMergeStepDue(group, context)
        {
            context.reconcile(at: context.now.boot)
        }
        if let failure = replicas[group].state.failure { context.fail(failure) }
        reportConsistencyChecks(group, &peers, &context)
        if !replicas[group].state.context.flushes.isEmpty { reportFlushes(of: group, &context) }
        replicas[group].evictLog(
            toBytes: min(context.configuration.raftLogCache, context.capacity.memory.logCacheBytes)
                / replicas.ids.count)
        replicas[group].allowQueries(
            fast: queryAllowance.allowsFast(in: group),
            slow: queryAllowance.allowsSlow(in: group, now: context.now.boot))
        replicas[group].serveReads(
            defersPeers: context.clientMemory.isFullOfPeerReplies, context.moment)
        queryAllowance.charge(
            replicas[group].takeQueryWork(), to: group, hasMore: replicas[group].hasMoreToServe,
            now: context.now.boot)
        sendIndexReplies(group, &peers)
        return hasApplied
    }

    /// Only the client's node knows who asked for a flush, and logs that as `flush-requested`.
    private mutating func reportFlushes(of group: GroupID, _ context: inout NodeContext) {
        for flush in replicas[group].takeFlushes(clock: context.clusterTime) {
            let database = flush.database.map { "\($0)" } ?? "all"
            context.log(
                .notice,
                "flushed group=\(group) index=\(flush.entry) db=\(database) keys=\(flush.keys)")
        }
    }

    private mutating func note(
        _ changes: Replica.Events, of group: GroupID, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        if changes.roleChanged {
            context.diagnostics.count(.elections)
            context.reconcile(at: context.now.boot)
            context.log(
                .notice,
                "role group=\(group) role=\(replicas[group].core.role) term=\(replicas[group].core.term) reason=\(replicas[group].core.electionReason.rawValue)"
            )
            if replicas[group].isLeader {
                for peer in peers.all { tellLeader(of: group, to: peer.id, &peers, context) }
            }
        }
        if changes.leaderChanged {
            let leader = replicas[group].core.leader.map { context.name(of: $0) } ?? "none"
            context.log(
                .notice, "leader group=\(group) term=\(replicas[group].core.term) leader=\(leader)")
            events.append(.leaderChanged(group))
        }
        noteMembers(changes, of: group, &context)
    }

    /// Runs the replicas' timers.
    public mutating func tick(_ peers: borrowing Peers, _ context: borrowing NodeContext) {
        quiescence.watchQuiescent(&replicas, peers, context)
        let moment = context.moment
        for group in replicas.active { replicas[group].tick(moment) }
    }

    // MARK: The end of a turn

    /// Marks all replicas that are not quiescent as due, for a full turn.
    public mutating func touchActive() {
        for group in snapshots.groups.active { replicas.wake(group) }
        replicas.touchActive()
    }

    /// Call once per turn, before calling `endTurn(of:)` for the groups that are due.
    public mutating func beginEndOfTurn() { scriptScheduler.beginTurn() }

    /// Proposes the group's batched commands, and moves its records into the WAL and its messages into the links.
    ///
    /// - Parameter countReceivers: returns the function that a script's PUBLISH uses to count subscribers.
    public mutating func endTurn(
        of group: GroupID, _ backpressure: WriteBackpressure, _ peers: inout Peers,
        _ context: inout NodeContext, countReceivers: () -> ReceiverCounter
    ) {
        if replicas[group].isLeader {
            lead(group, backpressure, &peers, &context, countReceivers: countReceivers)
            snapshots.throttleBacklogs(of: group, &replicas, peers, context)
        } else {
            replicas[group].follow()
            if replicas[group].isWitness { handOverAsWitness(group, &context) }
        }
        snapshots.watchBacklog(of: group, replicas, now: context.now.boot)
        if replicas[group].isRunningScript || !busyNotices.isEmpty {
            tellWhetherBusy(group, &peers, &context)
        }
        if let done = replicas[group].maintainDerivedState(
            groups: replicas.active.count, mayBuild: !buildAllowance.defers(group),
            mayGrow: context.capacity.memory.hasSpaceForDerivedState)
        {
            buildAllowance.charge(
                done.buildWork, to: group, hasMore: replicas[group].isBuildingDerivedState)
            if done.hasFreed { freedMemory.purge() }
        }
        // Indexes and the speculative execution of scripts change the size without applying an entry.
        memoryDrift.add(changedBytes: replicas[group].takeMemoryChange())
        replicas[group].endTurn(context.moment)
        carryOut(group, &peers, &context)
    }

    private mutating func lead(
        _ group: GroupID, _ backpressure: WriteBackpressure, _ peers: inout Peers,
        _ context: inout NodeContext, countReceivers: () -> ReceiverCounter
    ) {
        if replicas[group].hasTransactions {
            replicas[group].retryQueued(
                refusing: context.growthRefusal(in: group), entryBytes: context.limits.batchBytes,
                context.moment)
        }
        let isBatching = backpressure.batches(bytes: replicas[group].proposer.pendingBytes)
        let runsScripts = replicas[group].isHeldByScripts
        if runsScripts {
            replicas[group].scripts.instructions = scriptScheduler.grant(to: group)
            replicas[group].countReceivers = countReceivers()
        }
        replicas[group].lead(
            context.access.isCurrent ? context.loggedSettings : nil,
            eviction: replicas[group].evictor.needsPolicy ? context.evictionPolicy : nil,
            isBatching: isBatching, isAlone: peers.isEmpty, groups: replicas.active.count,
            context.moment)
        if runsScripts {
            replicas[group].countReceivers = nil
            scriptScheduler.refund(replicas[group].scripts.instructions)
            context.log(replicas[group].scripts.takeLogLines(), ofScriptsIn: group)
        }
        if replicas[group].takeRefusal() { tellRefusal(group, &peers, context) }
        sendIndexReplies(group, &peers)
    }

    /// Transfers leadership away from this witness after it has won an election.
    mutating func handOverAsWitness(_ group: GroupID, _ context: inout NodeContext) {
        guard let heir = replicas[group].handOverAsWitness(context.moment) else { return }
        context.log(
            .notice, "leader-transfer group=\(group) to=\(context.name(of: heir)) reason=witness")
    }

    /// Notifies the peers when a script on this node becomes slow, and when it ends.
    private mutating func tellWhetherBusy(
        _ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let script = replicas.slowScript(in: group, context)
        if busyNotices.set(script, in: group, of: context.id), let script {
            let name = nameOfScript(in: group)
            context.log(.warning, "script-slow group=\(group) kind=\(script) name=\(name)")
        }
        for peer in peers.all
        where peers.isLinked(peer.id) && busyNotices.set(script, in: group, of: peer.id) {
            peers.send(.busy, of: group, to: peer.id) { $0.append(script?.rawValue ?? 0) }
        }
    }

    /// The function's name, or the script's digest.
    private mutating func nameOfScript(in group: GroupID) -> String {
        let command = replicas[group].scripts.commandOfScript()
        let kind = String(decoding: command[0], as: UTF8.self)
        let name = command[1]
        guard ["eval", "eval_ro"].contains(kind.lowercased()) else {
            return String(decoding: name, as: UTF8.self)
        }
        let digits = SHA1(of: name.span).hex
        return digits.span.text
    }

    private func send(_ outbound: RaftOutbound, of group: GroupID, _ peers: inout Peers) {
        peers.send(.raft, of: group, to: outbound.to) { bytes in
            outbound.message.encode(into: &bytes)
            if outbound.entries != nil {
                replicas[group].core.copyRecords(of: outbound, into: &bytes)
            }
        }
    }

    /// Moves a group's I/O operations into the WAL batch, and its messages into the links' output.
    private mutating func carryOut(
        _ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        var ticket: IOTicket?
        let appendedBefore = wal.appendedBytes
        for at in replicas[group].effects.io.indices {
            let operation = replicas[group].effects.io[at]
            ticket = operation.ticket
            if case .start(let index, _, _) = operation.io {
                snapshots.logStarts(group, after: index)
            }
            replicas[group].write(operation.io, to: &wal, scratch: &scratch)
        }
        if let ticket { wal.add(ticket, of: group) }
        if wal.appendedBytes > appendedBefore {
            snapshots.noteAppended(
                bytes: wal.appendedBytes - appendedBefore, asLeader: replicas[group].isLeader,
                &context)
        }
        for at in replicas[group].effects.messages.indices {
            send(replicas[group].effects.messages[at], of: group, &peers)
        }
        for fetch in replicas[group].effects.fetches { begin(fetch, of: group, peers, &context) }
        for peer in replicas[group].effects.snapshotsWanted {
            snapshots.beginSending(group, to: peer, &replicas, wal, &peers, &context)
        }
        replicas[group].clearEffects()
    }

    private mutating func begin(
        _ fetch: LogFetch, of group: GroupID, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        if case .follower(let peer) = fetch.purpose {
            // If the log was truncated in the meantime, the core will ask for a snapshot instead.
            if snapshots.replaces(fetch, of: group, for: peer, &replicas, wal, peers, context)
                || !wal.fetch(fetch, of: group)
            {
                _ = replicas[group].fetched(nil, of: fetch, now: context.now.boot)
            }
            return
        }
        guard !wal.fetch(fetch, of: group) else { return }
        context.fail("entries \(fetch.from)...\(fetch.upTo) of \(group) are not in the log")
    }

    // MARK: Memory

    /// With tiering, moves values to disk while the keys take too much memory. Call it in every full turn.
    public mutating func spill(_ context: inout NodeContext) {
        guard let tier = context.tier else { return }
        let (garbage, images, _) = transientBytes
        spiller.spill(usedBytes: keyBytes() - garbage, imageBytes: images, &replicas, &context)
        if !tier.pressure.holdsSnapshots { snapshots.resumeLoads() }
    }

    /// Has keys evicted while they take more than `maxmemory` allows, unless spilling or a move helps. Returns whether any
    /// of these can be expected to free memory.
    ///
    /// - Parameter usedBytes: the size of this node's keys, without garbage and without copies of cold values.
    public mutating func relieveMemory(
        usedBytes: Int, _ peers: inout Peers, _ context: borrowing NodeContext
    ) -> Bool {
        pace.update(usedBytes: usedBytes, context)
        let isRelieved = spiller.mayRelieve || pace.awaitsMoves
        pressure.update(usedBytes: isRelieved ? 0 : usedBytes, &replicas, &peers, context)
        return isRelieved || pressure.mayEvict
    }

    /// Frees a slice of the garbage left by FLUSHALL, UNLINK and similar commands, then runs a defragmentation step.
    private mutating func reclaim(_ context: inout NodeContext) {
        var hasGarbage = false
        for group in replicas.active where replicas[group].state.context.keyspace.hasPendingCleanup
        {
            if replicas[group].reclaim(budget: EngineLimits.reclaimPerTurn) { hasGarbage = true }
        }
        let keyBytes = keyBytes()
        freedMemory.note(
            usedBytes: keyBytes + context.scriptMemory.usedBytes, hasGarbage: hasGarbage)
        defragmenter.defragment(keyBytes: keyBytes, &freedMemory, &replicas, &context)
    }

    /// Whether idle groups may quiesce at the end of this turn.
    public var mayQuiesce: Bool { quiescence.isQuiescenceDue }

    /// Quiesces the replica of a group whose turn has just ended. Returns false if it is not idle.
    public mutating func quiesce(
        _ group: GroupID, _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Bool {
        guard replicas[group].mayQuiesce(isAlone: peers.isEmpty, context.moment),
            !quiescence.isNear(replicas[group].nextExpiry, context),
            !snapshots.hasSnapshotWork(group, replicas, wal, context),
            // A leaving replica stays active, because it learns of its removal through its probes.
            !leaving.contains(group)
        else { return false }
        replicas.quiesce(group)
        snapshots.quiesce(group)
        return true
    }

    /// Frees a slice of garbage, and writes a slice of a snapshot. Call it in each full turn, after `endTurn(of:)`.
    public mutating func doBackgroundWork(_ peers: inout Peers, _ context: inout NodeContext) {
        quiescence.isQuiescenceDue = false
        quiescence.summarizeQuiescent(replicas)
        reclaim(&context)
        snapshots.proceedSnapshots(&replicas, &wal, &peers, &context)
        snapshots.limitImages(&replicas, &peers, &context)
        for group in replicas.active {
            guard let ticket = replicas[group].delayedTicket,
                !snapshots.delaysAcknowledgements(of: group, replicas, context)
            else { continue }
            replicas[group].durable(upTo: ticket, context.moment)
            context.hasMoreWork = true
        }
        if context.liveness.isLoading != snapshots.isUnfitToLead {
            context.liveness.isLoading = snapshots.isUnfitToLead
        }
        // A replica that builds an index is never quiescent.
        var isWarmingUp = false
        for group in replicas.active where replicas[group].isBuildingDerivedState {
            isWarmingUp = true
        }
        if context.liveness.isWarmingUp != isWarmingUp {
            context.liveness.isWarmingUp = isWarmingUp
        }
    }

    /// Hands the host this turn's WAL batch, and the commands for its other threads.
    public mutating func flush(into outbox: inout Outbox, _ context: inout NodeContext) {
        applyAllowance.renew(groups: replicas.active.count)
        queryAllowance.renew(now: context.now.boot)
        buildAllowance.renew()
        outbox.batch = wal.seal(now: context.now.boot)
        if let bytes = outbox.batch?.bytes.count, let number = outbox.batch?.number {
            context.diagnostics.commandLog.walWriteBegan(number, now: context.now.boot)
            context.diagnostics.count(.logBatches)
            context.diagnostics.count(.logBytes, bytes)
        }
        wal.takeRequests(into: &outbox)
        snapshots.takeCommands(into: &outbox)
        context.tier?.takeCommands(into: &outbox.storeCommands, now: context.now.boot)
        outbox.releasesMemory = freedMemory.takeDue()
        for group in replicas.due where replicas[group].proposer.timeline.hasReplies {
            replicas[unmarked: group].proposer.timeline.flushed(now: context.now.boot)
        }
    }

    /// Call it when the host has sent the replies of the last `flush`.
    public mutating func noteRepliesSent(now: Instant) {
        for at in replicas.visited.indices {
            replicas[unmarked: replicas.visited[at]].proposer.timeline.sent(now: now)
        }
    }

    /// Whether work remains, so that the next turn should run immediately.
    public var hasWork: Bool {
        if freedMemory.hasGarbage || snapshots.hasWork || defragmenter.hasWork || spiller.hasWork {
            return true
        }
        for group in replicas.due where replicas[group].hasWork { return true }
        return false
    }

    /// Whether something is in progress that only full turns continue, and that must follow the progress of the replicas.
    public var needsFullTurns: Bool {
        !groupsUnderRepair.isEmpty || mayDropReplicas || defragmenter.isRunning
            || snapshots.needsFullTurns(replicas)
    }

    /// Adds the timers of the due replicas, the WAL and the periodic checks, and marks the replicas as idle that have no work left.
    public mutating func schedule(
        _ deadlines: inout TurnDeadlines, _ context: borrowing NodeContext
    ) {
        deadlines.add(min(wal.idleMarkAt ?? .distantFuture, pressure.reportAt, pace.deadline))
        if let tier = context.tier { deadlines.add(tier.deadline) }
        if replicas.contains(.system), context.cluster.hasMap {
            deadlines.add(min(snapshots.checkAt, measureAt))
            deadlines.add(max(context.now.boot, quiescence.checkAt))
        }
        for at in replicas.due.indices.reversed() {
            let group = replicas.due[at]
            let isIdle = !replicas.isTouched(group) && replicas[group].isIdle
            deadlines.add(nextDeadline(of: group, context), isStored: isIdle)
            if isIdle { replicas.markIdle(group) }
        }
    }

    private func nextDeadline(of group: GroupID, _ context: borrowing NodeContext) -> Instant {
        // A group that just woke has a stale deadline, which would look as if the process had been suspended.
        var deadline = max(context.now.boot, replicas[group].core.nextDeadline)
        if wal.isWriting, replicas[group].isLeader, replicas[group].proposer.pendingBytes > 0 {
            deadline = min(deadline, wal.batchingDeadline)
        }
        guard let wait = replicas[group].timeToExpiry(at: context.moment) else { return deadline }
        return min(deadline, context.now.boot + .milliseconds(min(wait, 60_000)))
    }
}

/// Counts the clients on all nodes that would receive a message, and the patterns compared to find them.
public typealias ReceiverCounter = (Span<UInt8>, TopicKind) -> (clients: Int, compared: Int)
