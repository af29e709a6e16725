public import Bytes
internal import Commands
internal import Groups
internal import Membership
internal import NodeCore
internal import NodeWAL
internal import PeerProtocol
internal import Peers
internal import Planning
internal import PubSub
internal import Raft
internal import Replication
internal import Routing
internal import Scripting
internal import Sessions
internal import Settings
internal import Snapshotting
internal import Store
internal import Tiering

/// The steps between a turn's last event and its output, in their order.
///
/// Most turns only serve commands. They run `groups` and `replies` for the groups that their events have touched (`GroupTable`), and
/// `memory` if the keys have changed enough. A *full turn* runs all phases, for all groups that are not quiescent. It follows any
/// event that is not known to be harmless (`NodeContext.needsFullTurn`), any timer, and at the latest
/// `EngineLimits.fullTurnInterval`. So a forgotten mark is only a delay, and `Engine.checkSkippedPhases` finds it.
///
/// A turn is never delayed to form larger batches: with a fixed number of clients, that does not lower the cost of a command.
enum TurnPhase: UInt8 {
    /// The disk's health, the cluster clock, genesis, and whether the log can be trusted.
    case membership
    /// Load reports, and the plans that follow from them.
    case loads
    /// The cluster's nodes, and the members, splits and placement of its groups.
    case reconciliation
    case cuts
    case memory
    /// Each group takes the turn's commands, proposes, writes and sends.
    case groups
    case quiescence
    /// Garbage, defragmentation and snapshots.
    case background
    /// The peers' health, and the end of a shutdown.
    case peers
    /// Applies what has been committed meanwhile, and delivers the replies.
    case replies
    /// Comes after the lease check, which needs the replicas that this turn has read.
    case removal
}

extension Engine {
    /// Ends the turn: its events become one log batch, one write per peer and one write per session.
    ///
    /// - Parameter now: read after the last event of the turn was processed. The leases that the turn's reads relied on
    ///   must still hold at this time.
    public mutating func endTurn(now: ClockReading) {
        advance(to: now)
        // From here on, no reply may rely on a lease.
        let leasesHold = groups.confirmLeases(&peers, &context)
        clients.endLeaseReads(leasesHold: leasesHold, &context)
        continueSessions()
        let isFull =
            exchange(&context.needsFullTurn, with: false)
            || now.boot >= min(nextDeadline, lastFullTurn.boot + EngineLimits.fullTurnInterval)
        if isFull { lastFullTurn = now }
        runPhases(isFull: isFull)
        passChanges()
        flush()
        // The later phases of a full turn may leave work for the groups, so they stay due for another turn.
        if isFull { touchActiveGroups() }
        context.timer?.share?.endTurn()
        schedule(isFull: isFull)
        outbox.isRoutine = !isFull && outbox.hasOnlyRoutineWork
    }

    /// The host has carried out the turn's work and starts waiting for events.
    ///
    /// - Parameter used: at least the CPU time of the loop's thread during this turn.
    public mutating func turnEnded(at now: Instant, used: Interval) {
        let descheduled = context.diagnostics.turnEnded(at: now, used: used)
        context.timer?.endTurn(descheduled: descheduled) { clients.noteCost($1, of: $0, now: now) }
        groups.chargeApplyTime(at: now, used: used, context)
        clients.settleCommandLog(at: now, &context)
        groups.noteRepliesSent(now: now)
    }

    private mutating func continueSessions() {
        clients.confirmSubscriptions(&context)
        runReady(mayRead: false)
        clients.endWaitsOfClosing(&router, &context)
        if router.isCoordinatorDue {
            groups.replicas.withReads { clients.runCoordinator(&router, &$0, &context) }
        }
    }

    mutating func runPhases(isFull: Bool) {
        guard isFull else {
            if groups.memoryDrift.isExcessive { run(.memory) }
            run(.groups)
            for group in groups.replicas.due where groups.replicas[group].isSettled {
                groups.replicas.markSettled(group)
            }
            return run(.replies)
        }
        touchActiveGroups()
        for phase in 0...TurnPhase.removal.rawValue { run(TurnPhase(rawValue: phase)!) }
        if needsFullTurns { context.needsFullTurn = true }
    }

    private mutating func touchActiveGroups() {
        groups.touchActive()
        router.routes.touchActive()
        for group in groups.replicas.active { router.routes.wake(group) }
    }

    private mutating func run(_ phase: TurnPhase) {
        switch phase {
        case .membership: maintainMembership()
        case .loads: measureLoads()
        case .reconciliation: reconcile()
        case .cuts: proceedCuts()
        case .memory: divideMemory()
        case .groups: endTurnOfGroups()
        case .quiescence: quiesceIdleGroups()
        case .background: groups.doBackgroundWork(&peers, &context)
        case .peers: watchPeers()
        case .replies: settle(mayRead: false)
        case .removal: removeGroups()
        }
        handleEvents()
    }

    /// Whether something is in progress that only full turns continue, and that may advance with any event. With tiering, that is
    /// always so: any command may need a value from disk, or make one due for spilling.
    private var needsFullTurns: Bool {
        !context.cluster.isStarted || !context.cluster.hasMap || context.cluster.mayLackEntries
            || context.isShuttingDown || context.tier != nil || cuts.isInProgress
            || groups.needsFullTurns
    }

    // MARK: The phases

    private mutating func maintainMembership() {
        if context.capacity.disk.beginSample(now: context.now.boot) { sampleDisk() }
        groups.replicas.withControl { membership.endTurn(&$0, peers, &context) }
        if context.cluster.mayLackEntries {
            membership.considerTrust(
                awaitsSplits: groups.awaitsSplits(context), groups.replicas, &peers, &context)
        }
    }

    private mutating func measureLoads() {
        groups.considerRepaired(&context)
        guard groups.beginsMeasuring(context) else { return }
        let reports = groups.measureLoads(&peers, &context)
        membership.note(reports)
        membership.publish(clients.takeTraffic(router, context), &peers, context)
        // The plans use the published reports.
        handleEvents()
        membership.considerPlanning(groups.replicas, peers, &context)
        groups.suggestSplit(peers, &context)
        groups.maintainReaders(&peers, &context)
    }

    private mutating func reconcile() {
        guard context.cluster.isStarted, context.reconcileAt <= context.now.boot else { return }
        context.reconcile(at: .distantFuture)
        guard let map = membership.map, !context.cluster.isExpelled,
            groups.replicas.contains(.system), !context.isShuttingDown
        else { return }
        // The system group takes one change at a time, so this order is their priority.
        var isPending = groups.replicas.withControl {
            membership.admitNodes(map, &$0, &peers, &context)
        }
        if groups.reconcile(with: map, peers, &context) { isPending = true }
        handleEvents()
        groups.replicas.withControl {
            if membership.decideChanges(map, &$0, &peers, &context) { isPending = true }
        }
        if isPending {
            context.reconcile(at: context.now.boot + EngineLimits.reconcileInterval)
        } else if let absence = membership.nextAbsence(map, groups.replicas, peers, context) {
            context.reconcile(at: absence)
        }
    }

    /// Divides the memory among keys, snapshots, scripts and clients. It runs in full turns, and when the keys have changed by a
    /// share of the headroom (`MemoryDrift`). Most commands add no more than their arguments, and `AllocationBudget` bounds the others.
    private mutating func divideMemory() {
        groups.spill(&context)
        let keyBytes = groups.keyBytes()
        let (garbage, images, pending) = groups.transientBytes
        let processBytes = context.diagnostics.host.memoryBytes
        // Copies of cold values can be dropped at any time.
        let allBytes = max(0, keyBytes - garbage - images - (context.tier?.cachedBytes ?? 0))
        groups.limitReaders(usedBytes: allBytes, pendingBytes: pending, context)
        let readers = groups.readerBytes
        let tenants = groups.tenantBytes(context)
        let leaving = groups.leavingTenantBytes(context)
        let usedBytes = max(0, allBytes - readers.keys - tenants.values.reduce(leaving, +))
        let limit = context.keyBytesMax
        var memory = MemoryLimits(
            keyBytes: usedBytes, coldBytes: context.tier?.storedBytes ?? 0,
            pendingBytes: max(0, pending - readers.pending),
            tenantGroups: context.cluster.tenantGroups.isEmpty && leaving == 0 ? nil : tenants,
            leavingTenantBytes: leaving,
            on: .init(processBytes: processBytes, maxMemory: limit))
        memory.readerBytes = min(allBytes, readers.keys) + readers.pending
        for at in peers.indices where !context.cluster.nonVoters.contains(peers.all[at].id) {
            memory.add(
                peers.memory(of: at),
                sharedBytes: peers.isTiered(at)
                    ? 0 : groups.dataBytes(on: peers.all[at].id, context))
        }
        memory.divide(
            among: groups.replicas.ids.count - 1 - groups.readerCount - tenants.count,
            mayEvict: groups.relieveMemory(usedBytes: usedBytes, &peers, context))
        let earlier = exchange(&context.capacity.memory, with: memory)
        let isFull = memory.isBeyondMaxMemory && context.hasLargerPeer
        if exchange(&context.capacity.isAnnouncedFull, with: isFull) != isFull
            || earlier.fullTenantGroups != memory.fullTenantGroups
            || earlier.areKeysCrowdedOut != memory.areKeysCrowdedOut
        {
            membership.sendHelloAgain(&peers, context)
        }
        context.capacity.refuseGrowth(
            context.capacity.hasBeenShort(now: context.now.boot)
                || memory.isExceeded && context.capacity.isStoreFull
                ? .disk : memory.isExceeded ? .memory : nil)
        if let bytes = memory.scriptBytes(besides: images) { context.scriptMemory.bytesMax = bytes }
        let clientBytes = min(
            context.configuration.maxMemoryClients.bytes(of: processBytes),
            memory.clientBytes(besides: images + context.scriptMemory.usedBytes))
        context.clientMemory.limit(
            toBytes: clientBytes - min(clientBytes / 2, clients.serviceBytes))
        groups.memoryDrift.reset(
            headroomBytes: min(memory.headroomBytes, groups.pacedHeadroomBytes))
        if groups.needsFullTurns { context.needsFullTurn = true }
    }

    private mutating func endTurnOfGroups() {
        if context.isShuttingDown { transferLeaderships() }
        context.clientMemory.renew(peerReplyBytes: peers.longReplyBytes + router.partialReplyBytes)
        guard !router.routes.due.isEmpty || !groups.replicas.due.isEmpty else { return }
        let backpressure = groups.writeBackpressure(context)
        if context.capacity.memory.softBytes != nil {
            context.capacity.memory.divideSoftBytes(among: writingGroupCount)
        }
        groups.beginEndOfTurn()
        for group in router.routes.due {
            if groups.replicas.contains(group) {
                groups.replicas.wake(group)
            } else {
                route(group, backpressure)
            }
        }
        for group in groups.replicas.due { endTurn(of: group, backpressure) }
        clients.noteRequeued(&router)
    }

    /// The groups with a replica here that have writes waiting to be proposed or applied.
    private var writingGroupCount: Int {
        let replicated = groups.replicas.due.count { groups.replicas[$0].hasWritesInFlight }
        return replicated
            + router.routes.due.count {
                router.routes[$0].writesOutstanding > 0 && groups.replicas.contains($0)
                    && !groups.replicas[$0].hasWritesInFlight
            }
    }

    private mutating func route(_ group: GroupID, _ backpressure: WriteBackpressure) {
        groups.replicas.withIntake { router.route(group, backpressure, &$0, &peers, &context) }
        router.routes.markSettled(group)
    }

    private mutating func endTurn(of group: GroupID, _ backpressure: WriteBackpressure) {
        if router.routes.isDue(group) { route(group, backpressure) }
        if !groups.replicas[group].isLeader {
            groups.replicas.withIntake { router.requestReadIndex(group, &$0, &peers, context) }
        } else if groups.replicas[group].hasTransactions {
            router.watchTransactions(context)
        }
        groups.endTurn(of: group, backpressure, &peers, &context) {
            let subscriptions = clients.subscriptions
            return { subscriptions.countReceivers(of: $0, $1) }
        }
    }

    /// In every turn of a shutdown: a transfer fails if its successor has just died or restarted, and an election may be won late.
    private mutating func transferLeaderships() {
        for group in groups.replicas.ids where groups.replicas[group].isLeader {
            groups.replicas[group].transferLeadership(context.moment)
        }
    }

    private mutating func quiesceIdleGroups() {
        guard groups.mayQuiesce else { return }
        for group in router.routes.active.data where router.routes[group].mayQuiesce {
            if !groups.replicas.contains(group) || groups.quiesce(group, peers, context) {
                router.routes.quiesce(group)
            }
        }
    }

    private mutating func watchPeers() {
        peers.closeSilentLinks(&context)
        if peers.watch(&context) {
            groups.replicas.withControl { membership.peersWatched(&$0, &peers, &context) }
            groups.considerPromises(now: context.now.boot, context)
            clients.watchQuorum(groups.replicas, &context)
            // The master can also change without an election that this node hears of.
            clients.announceMaster(groups.replicas, context)
            // Not in every turn: at the limit it can change with each command.
            let refusal = context.growthRefusal(asLeaderOf: groups.replicas)
            if exchange(&context.capacity.announcedRefusal, with: refusal) != refusal {
                membership.sendHelloAgain(&peers, context)
            }
        }
        if context.isShuttingDown, membership.state != .empty { considerExit() }
    }

    /// Removes groups that the cluster no longer has, and replicas that have moved to other nodes.
    private mutating func removeGroups() {
        for group in router.takeRetiredGroups() {
            groups.replicas.withIntake { clients.groupRetired(group, &router, &$0, &context) }
            groups.removeGroup(group, &peers, &context)
            router.routes.remove(group)
        }
        for group in groups.takeReplicasToDrop(&context) {
            groups.dropReplica(group, &peers, &context)
            clients.replicaDropped(group, &router, &context)
        }
    }

    /// Records a clean stop once this node leads no group, has no peers, or has reached the shutdown deadline.
    private mutating func considerExit() {
        let leads = groups.replicas.ids.contains { groups.replicas[$0].isLeader }
        guard !leads || peers.isEmpty || self.shutdown.isLate(now: context.now.boot) else { return }
        if !self.shutdown.isRecorded {
            self.shutdown.recorded(in: groups.write(membership.stopRecord(context)))
        }
        // Losing entries that are acknowledged after this record would go unnoticed, so they are synced.
        groups.wal.requireSync()
        self.shutdown.synced(upTo: groups.wal.durableBatch, now: context.now.boot)
    }

    private var mayExit: Bool {
        self.shutdown.mayExit
            && (self.shutdown.isLate(now: context.now.boot) || !clients.hasWritesInFlight)
    }

    // MARK: The output

    /// Passes the turn's changes of keys to the clients that follow them.
    private mutating func passChanges() {
        clients.feedChanges(&router, groups.replicas, &context)
        guard clients.notesMisses(context) else { return }
        for group in groups.replicas.ids.data where groups.replicas[group].events == nil {
            groups.replicas.withReads { clients.beforeApplying(group, &$0, context) }
        }
    }

    /// Fills the outbox.
    mutating func flush() {
        clients.flush(into: &outbox, &peers, &context)
        groups.flush(into: &outbox, &context)
        peers.flush(into: &outbox, context)
        membership.flush(into: &outbox, context)
        context.diagnostics.takeLines(into: &outbox.lines, now: context.now)
        if let fatal = context.diagnostics.fatal {
            outbox.exit = .fatal(fatal)
        } else if context.isShuttingDown, mayExit || membership.state == .empty {
            outbox.exit = .shutdown
        }
    }

    /// Decides when the next turn is due, and which groups it must look at.
    mutating func schedule(isFull: Bool) {
        let backpressure = groups.writeBackpressure(context)
        if clients.hasWork(peers) || groups.hasWork || router.hasCoordinatorWork
            || router.hasUnrouted(backpressure, groups.replicas, peers, context)
        {
            (context.hasMoreWork, context.needsFullTurn) = (true, true)
        }
        deadlines.beginTurn(isFull: isFull)
        deadlines.add(clients.nextDeadline(context))
        if let share = context.timer?.share { deadlines.add(share.deadline(now: context.now.boot)) }
        router.schedule(
            &deadlines, notBefore: clients.earliestTimeout(context),
            backpressure, groups.replicas, context)
        groups.schedule(&deadlines, context)
        deadlines.add(membership.clockDeadline(groups.replicas))
        if context.cluster.isStarted { deadlines.add(context.reconcileAt) }
        if isFull {
            deadlines.add(
                membership.leadersDeadline(groups.replicas, peers, context), isStored: true)
            deadlines.add(membership.foundsAt, isStored: true)
            deadlines.add(peers.nextDeadline(context), isStored: true)
            deadlines.add(cuts.nextDeadline(now: context.now.boot), isStored: true)
            // Turns continue while the host's sockets linger.
            if outbox.exit == nil { deadlines.add(self.shutdown.deadline ?? .distantFuture) }
        }
        nextDeadline = deadlines.earliest
    }
}
