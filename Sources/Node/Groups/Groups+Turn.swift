public import Bytes
public import Commands
internal import Configuration
public import NodeCore
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Scripting
internal import Store
internal import WAL

/// The groups' part of a turn: entries are applied after each event, and proposed, written and sent at its end.
extension Groups {
    /// Handles the effects of a group's events: applies committed entries, and executes the reads that waited for them. The
    /// replies stay in the replica. Returns whether anything was applied.
    public mutating func settle(
        _ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) -> Bool {
        if replicas[group].takeOvertaken() { overtaken(group, &peers, &context) }
        note(replicas[group].takeEvents(context.moment), of: group, &peers, &context)
        let hasApplied = replicas[group].applyCommitted(
            &applyAllowance, as: context.origin, answerRoom: context.answerRoom,
            readBytesMax: context.limits.applyReadBytes)
        if let offspring = replicas[group].takeOffspring() {
            settle(offspring, of: group, &peers, &context)
        }
        if replicas[group].takeMark() { freeze(group, &peers, &context) }
        if group == .system { context.cluster.ahead = replicas[group].state.context.keyspace.ahead }
        if hasApplied, replicas[group].isLeader, isSplitStepDue(group) {
            context.reconcile(at: context.now.boot)
        }
        if let failure = replicas[group].state.failure { context.fail(failure) }
        reportAudits(group, &peers, &context)
        replicas[group].evictLog(
            toBytes: min(context.configuration.raftLogCache, context.capacity.memory.logCacheBytes)
                / replicas.ids.count)
        replicas[group].serveReads(
            holdsPeers: context.clientMemory.isFullOfPeerAnswers, context.moment)
        sendIndexAnswers(group, &peers)
        return hasApplied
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
        quiescence.watchSleepers(&replicas, peers, context)
        let moment = context.moment
        for group in replicas.awake { replicas[group].tick(moment) }
    }

    // MARK: The end of a turn

    /// Comes before `endTurn(of:)` for each active group.
    public mutating func beginEndOfTurn() {
        for group in snapshots.groups.awake { replicas.wake(group) }
        scriptScheduler.beginTurn()
    }

    /// Proposes what the group has collected, and moves its records into the WAL and its messages into the links.
    ///
    /// - Parameter countReceivers: gives the function by which a script's PUBLISH counts subscribers.
    public mutating func endTurn(
        of group: GroupID, _ backpressure: WriteBackpressure, _ peers: inout Peers,
        _ context: inout NodeContext, countReceivers: () -> ReceiverCounter
    ) {
        if replicas[group].isLeader {
            lead(group, backpressure, &peers, &context, countReceivers: countReceivers)
        } else {
            replicas[group].follow()
            if replicas[group].isWitness { handOverAsWitness(group, &context) }
        }
        if replicas[group].isRunningScript || !busyNotices.isEmpty {
            tellWhetherBusy(group, &peers, &context)
        }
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
        let holdsBack = backpressure.batches(bytes: replicas[group].proposedRunBytes)
        let runsScripts = replicas[group].isHeldByScripts
        if runsScripts {
            replicas[group].scriptInstructions = scriptScheduler.grant(to: group)
            replicas[group].countReceivers = countReceivers()
        }
        replicas[group].lead(
            context.loggedSettings, holdsBack: holdsBack, isAlone: peers.isEmpty,
            groups: replicas.awake.count, context.moment)
        if runsScripts {
            replicas[group].countReceivers = nil
            scriptScheduler.refund(replicas[group].scriptInstructions)
            context.log(replicas[group].takeLogLines(), ofScriptsIn: group)
        }
        if replicas[group].takeRefusal() { tellRefusal(group, &peers, context) }
        sendIndexAnswers(group, &peers)
    }

    /// Gives away a group in which this witness was elected.
    mutating func handOverAsWitness(_ group: GroupID, _ context: inout NodeContext) {
        guard let heir = replicas[group].handOverAsWitness(context.moment) else { return }
        context.log(
            .notice, "leader-transfer group=\(group) to=\(context.name(of: heir)) reason=witness")
    }

    /// Tells the peers when a script of this node has begun to take long, and when it has ended.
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
        let command = replicas[group].commandOfScript()
        let (kind, name) = (String(decoding: command[0], as: UTF8.self), command[1])
        guard ["eval", "eval_ro"].contains(kind.lowercased()) else {
            return String(decoding: name, as: UTF8.self)
        }
        let digits = SHA1(of: name.span).hex
        return digits.span.text
    }

    private func send(_ outbound: RaftOutbound, of group: GroupID, _ peers: inout Peers) {
        peers.send(.raft, of: group, to: outbound.to) { bytes in
            outbound.message.encode(into: &bytes)
            if outbound.entries != nil { replicas[group].copyRecords(of: outbound, into: &bytes) }
        }
    }

    /// Moves a group's operations into the log batch, and its messages into the links' output.
    private mutating func carryOut(
        _ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        var ticket: IOTicket?
        for at in replicas[group].effects.io.indices {
            let operation = replicas[group].effects.io[at]
            ticket = operation.ticket
            if case .start(let index, _, _) = operation.io {
                snapshots.logStarts(group, after: index)
            }
            replicas[group].write(operation.io, to: &wal, scratch: &scratch)
        }
        if let ticket { wal.add(ticket, of: group) }
        for at in replicas[group].effects.messages.indices {
            send(replicas[group].effects.messages[at], of: group, &peers)
        }
        for fetch in replicas[group].effects.fetches { begin(fetch, of: group, peers, &context) }
        for peer in replicas[group].effects.snapshotsWanted {
            beginSending(group, to: peer, &peers, &context)
        }
        replicas[group].clearEffects()
    }

    private mutating func begin(
        _ fetch: LogFetch, of group: GroupID, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        if case .follower(let peer) = fetch.purpose {
            // If the log was cut in the meantime, the core will ask for a snapshot instead.
            if replaces(fetch, of: group, for: peer, peers, context) || !wal.fetch(fetch, of: group)
            {
                _ = replicas[group].fetched(nil, of: fetch, now: context.now.boot)
            }
            return
        }
        guard !wal.fetch(fetch, of: group) else { return }
        context.fail("entries \(fetch.from)...\(fetch.upTo) of \(group) are not in the log")
    }

    // MARK: Memory

    /// Frees a slice of what FLUSHALL, UNLINK and the like left behind.
    ///
    /// - Parameter before: the bytes of the keys earlier in this turn.
    private mutating func reclaim(keyBytes before: Int, _ context: inout NodeContext) {
        var (hasGarbage, hasFreed) = (false, false)
        for group in replicas.awake where replicas[group].state.context.keyspace.hasChores {
            hasFreed = true
            if replicas[group].reclaim(budget: EngineLimits.reclaimPerTurn) { hasGarbage = true }
        }
        let keyBytes = hasFreed ? self.keyBytes() : before
        freedMemory.note(
            usedBytes: keyBytes + context.scriptMemory.usedBytes, hasGarbage: hasGarbage)
        defragmenter.defragment(keyBytes: keyBytes, &freedMemory, &replicas, &context)
    }

    /// Whether idle groups may quiesce at the end of this turn.
    public var mayQuiesce: Bool { quiescence.isBedtime }

    /// Quiesces the replica of a group whose turn has just ended. Returns false if it is not idle.
    public mutating func quiesce(
        _ group: GroupID, _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Bool {
        guard replicas[group].maySleep(isAlone: peers.isEmpty, context.moment),
            !quiescence.isNear(replicas[group].nextExpiry, context),
            !hasSnapshotWork(group, context),
            // Its probes tell it when it is removed.
            !leaving.contains(group)
        else { return false }
        replicas.putToSleep(group)
        snapshots.putToSleep(group)
        return true
    }

    /// Comes after `endTurn(of:)`: frees a slice of garbage, and writes a slice of a snapshot.
    ///
    /// - Parameter keyBytes: as of earlier in this turn.
    public mutating func endTurn(keyBytes: Int, _ peers: inout Peers, _ context: inout NodeContext)
    {
        quiescence.isBedtime = false
        quiescence.summarizeSleepers(replicas)
        reclaim(keyBytes: keyBytes, &context)
        proceedSnapshots(&peers, &context)
        limitImages(&peers, &context)
        if context.liveness.isLoading != snapshots.isLoading {
            context.liveness.isLoading = snapshots.isLoading
        }
    }

    /// Gives the host the turn's batch of the WAL, and the commands for its other threads.
    public mutating func flush(into outbox: inout Outbox, _ context: inout NodeContext) {
        applyAllowance.renew(groups: replicas.awake.count)
        outbox.batch = wal.seal(now: context.now.boot)
        if let bytes = outbox.batch?.bytes.count {
            context.diagnostics.count(.logBatches)
            context.diagnostics.count(.logBytes, bytes)
        }
        wal.takeRequests(into: &outbox)
        snapshots.takeCommands(into: &outbox)
        outbox.releasesMemory = freedMemory.takeDue()
        for group in replicas.awake where replicas[group].timesReplies {
            replicas[group].flushed(now: context.now.boot)
        }
    }

    /// Whether another turn has work at once.
    public var hasWork: Bool {
        if freedMemory.hasGarbage || snapshots.hasWork || defragmenter.hasWork { return true }
        for group in replicas.awake
        where replicas[group].hasMoreToApply || replicas[group].hasMoreToServe
            || replicas[group].hasWaitersToCheck
            || replicas[group].isRunningScript
        {
            return true
        }
        return false
    }

    public func nextDeadline(_ context: borrowing NodeContext) -> Instant {
        var deadline = wal.idleMarkAt ?? .distantFuture
        let moment = context.moment
        for group in replicas.awake {
            // A group that just woke has a stale deadline, which would look as if the process had been suspended.
            deadline = min(deadline, max(context.now.boot, replicas[group].core.nextDeadline))
            if wal.isWriting, replicas[group].isLeader, replicas[group].proposedRunBytes > 0 {
                deadline = min(deadline, wal.holdBackEnd)
            }
            if let wait = replicas[group].timeToExpiry(at: moment) {
                deadline = min(deadline, context.now.boot + .milliseconds(min(wait, 60_000)))
            }
        }
        guard replicas.contains(.system), context.map != nil else { return deadline }
        return min(
            deadline, snapshots.checkAt, measureAt, max(context.now.boot, quiescence.checkAt))
    }
}

/// Counts the clients of all nodes that would get a message, and the patterns that were compared for that.
public typealias ReceiverCounter = (Span<UInt8>, TopicKind) -> (clients: Int, compared: Int)
