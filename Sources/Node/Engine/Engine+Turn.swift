public import Bytes
internal import Commands
internal import Groups
internal import Membership
internal import NodeCore
internal import NodeWAL
internal import PeerProtocol
internal import Peers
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

/// The order in which the parts run: after each event, and at the end of a turn.
extension Engine {
    /// Ends the turn: its events become one log batch, one write per peer and one write per session.
    ///
    /// - Parameter now: read after the last event of the turn was processed. The leases that the turn's reads relied on
    ///   must still hold at this time.
    public mutating func endTurn(now: ClockReading) {
        advance(to: now)
        let leasesHold = groups.confirmLeases(&peers, &context)
        clients.endLeaseReads(leasesHold: leasesHold, &context)
        clients.confirmSubscriptions(&context)
        runReady(mayRead: false)
        clients.endWaitsOfClosing(&router, &context)
        if router.isCoordinatorDue {
            groups.replicas.withReads { clients.runCoordinator(&router, &$0, &context) }
        }
        maintainCluster()
        proceedCuts()
        endTurnOfGroups()
        clients.noteRequeued(&router)
        // The lease check is over: replies from here on must not rely on a lease.
        settle(mayRead: false)
        // The sessions that have just continued may have run administrative commands.
        followMembership()
        // Not before the lease check, which the reads of this turn need.
        removeGroups()
        clients.feedChanges(&router, groups.replicas, &context)
        if clients.notesMisses(context) {
            for group in groups.replicas.ids.data where groups.replicas[group].events == nil {
                groups.replicas.withReads { clients.beforeApplying(group, &$0, context) }
            }
        }
        flush()
    }

    /// The host has carried out the turn's work and starts waiting for events.
    ///
    /// - Parameter used: processor time of the loop's thread since the previous call.
    public mutating func turnEnded(at now: Instant, used: Interval) {
        context.diagnostics.turnEnded(at: now, used: used)
        groups.chargeApplyTime(at: now, used: used, context)
        clients.settleCommandLog(at: now, &context)
        for group in groups.replicas.active
        where groups.replicas[group].proposer.timeline.hasReplies {
            groups.replicas[group].proposer.timeline.sent(now: now)
        }
    }

    // MARK: After each event

    /// Applies committed entries, delivers replies, and lets sessions continue.
    mutating func settle(mayRead: Bool = true) {
        handleGroupEvents()
        let active = groups.replicas.active
        // Groups may have quiesced since.
        let first = groups.applyAllowance.first < active.count ? groups.applyAllowance.first : 0
        for offset in 0..<active.count {
            let at = first + offset
            let group = active[at < active.count ? at : at - active.count]
            // Most events concern few groups. The end of a turn touches all that are active.
            guard groups.replicas.isTouched(group) else { continue }
            settle(group: group)
            groups.replicas.markSettled(group)
        }
        if groups.mustArrange { arrangeGroups() }
        membership.considerAdoption(groups.replicas, &peers, &context)
        followMembership()
        context.isLoading = groups.snapshots.isLoading
        clients.resendMoved(&router, &context)
        runReady(mayRead: mayRead)
    }

    private mutating func settle(group: GroupID) {
        // First, because a deposed leader abandons its script here, and listeners cannot be attached while one runs.
        groups.takeRaftEvents(of: group, &peers, &context)
        groups.replicas.withReads { clients.beforeApplying(group, &$0, context) }
        let hasApplied = groups.settle(group, &peers, &context)
        handleGroupEvents()
        clients.afterApplying(group, groups.replicas, &context)
        if hasApplied {
            membership.noteLogTime(groups.replicas[group].state.context.keyspace.logTime, context)
            if groups.replicas[group].isLeader, groups.replicas[group].hasTransactions {
                router.watchTransactions(context)
            }
        }
        if groups.replicas[group].hasReplies {
            distributeReplies(of: group)
            // Each group gets a budget of its own.
            clients.boundClientMemory(&context)
        }
    }

    /// Continues the sessions that are ready, for example because they got a reply.
    private mutating func runReady(mayRead: Bool) {
        context.hasMoreWork = false
        // Sessions that used up their share, or whose next command is a read at the end of the turn, continue in the
        // next one.
        for _ in 0..<2 where clients.hasReady {
            var ready: [SessionID] = []
            swap(&ready, &spareReady)
            clients.swapReady(with: &ready)
            for at in ready.indices {
                guard let index = clients.resume(ready[at], &router, groups.replicas, &context)
                else { continue }
                finishTransaction(index)
                run(index, mayRead: mayRead)
                clients.boundMemory(after: index, &context)
            }
            ready.removeAll(keepingCapacity: true)
            swap(&ready, &spareReady)
        }
        if clients.hasReady { context.hasMoreWork = true }
    }

    /// Executes a session's input until it has to wait.
    mutating func run(_ index: Int, mayRead: Bool) {
        var isAtNodeCommand = false
        repeat {
            groups.replicas.withReads {
                isAtNodeCommand = clients.execute(index, mayRead: mayRead, &router, &$0, &context)
            }
        } while isAtNodeCommand && executeNodeCommand(index)
        clients.endRun(index, router, &context)
    }

    // MARK: Between the parts

    /// Publishes what `Membership` knows, and carries out its orders.
    mutating func followMembership() {
        guard membership.hasNews(peers) else { return }
        membership.publish(&peers, &context)
        for order in membership.takeOrders() {
            switch order {
            case .record(let record): membership.recorded(in: groups.write(record))
            case .startSystemGroup(let isFounder):
                groups.startSystemGroup(isFounder ? .founding : .joining, &peers, &context)
                handleGroupEvents()
            case .arrangeGroups(let former):
                arrangeGroups()
                if let former, let map = membership.map { router.noteNewGroups(since: former, map) }
            case .addPeer(let peer): groups.linkDown(peer)
            case .linkUp(let peer):
                clients.linkUp(peer, &peers, context)
                groups.linkUp(peer, &peers, context)
                router.linkChanged(peer, context)
            case .linkDown(let peer):
                clients.linkDown(peer)
                groups.linkDown(peer)
                router.linkChanged(peer, context)
            case .removePeer(let peer):
                clients.linkDown(peer)
                groups.forget(peer: peer)
                router.linkChanged(peer, context)
            case .prepareRemoval:
                clients.prepareDeparture(within: context.configuration.requestTimeout, &context)
            case .mute:
                for group in groups.replicas.ids {
                    groups.replicas[group].mute(now: context.now.boot)
                }
            case .settingsChanged:
                for group in groups.replicas.ids {
                    groups.replicas[group].scripts.users = context.access.users
                }
                clients.configurationChanged(&context)
                clients.usersChanged(isDefaultAdopted: hasAdoptedDefaultUser, &router, &context)
                clients.endWaitsIfImporting(&router, &context)
                membership.announceSettings(&peers, context)
                clients.wakeBlocked()
            case .settingsConfirmed:
                clients.wakeBlocked()
                context.hasMoreWork = true
            case .resumeVoting(let isCaughtUp): groups.resumeVoting(isCaughtUp: isCaughtUp, context)
            }
        }
    }

    /// Dispatches the events of `Groups` to the other parts.
    mutating func handleGroupEvents() {
        guard !groups.events.isEmpty else { return }
        for event in groups.takeEvents() {
            switch event {
            case .replicaAdded(let group): router.addRoute(to: group, context)
            case .leaderChanged(let group):
                membership.leaderChanged()
                if group != .system, groups.replicas[group].core.leader != nil {
                    clients.announceMaster(groups.replicas, context)
                }
            case .refused(let group): router.refusedHere(group, groups.replicas, context)
            case .snapshotLoaded(let group): router.snapshotLoaded(group, context)
            case .exportRead(let session): clients.wake(session)
            case .request(let request):
                groups.replicas.withControl {
                    membership.submit(request: request, &$0, &peers, &context)
                }
            }
        }
    }

    /// Makes the routes and the replicas match the map, if there is one.
    mutating func arrangeGroups() {
        guard let map = membership.map else { return }
        router.arrange(by: map, context)
        groups.arrange(by: map, &peers, &context)
        handleGroupEvents()
    }

    // MARK: The end of a turn

    /// Reconciles the cluster with the map: its clock, its nodes, and the members, splits and placement of its groups.
    private mutating func maintainCluster() {
        if context.capacity.disk.beginSample(now: context.now.boot) { sampleDisk() }
        groups.replicas.withControl { membership.endTurn(&$0, peers, &context) }
        if context.cluster.mayLackEntries {
            membership.considerTrust(
                awaitsSplits: groups.awaitsSplits(context), groups.replicas, &peers, &context)
        }
        followMembership()
        groups.considerRepaired(&context)
        if groups.beginsMeasuring(context) {
            let reports = groups.measureLoads(&peers, &context)
            membership.note(reports)
            followMembership()
            membership.considerPlanning(groups.replicas, peers, &context)
            groups.suggestSplit(peers, &context)
            groups.maintainReaders(&peers, &context)
        }
        if context.cluster.isStarted, context.reconcileAt <= context.now.boot { reconcile() }
        followMembership()
    }

    private mutating func reconcile() {
        context.reconcile(at: .distantFuture)
        guard let map = membership.map, !context.cluster.isExpelled,
            groups.replicas.contains(.system), !context.isShuttingDown
        else { return }
        // The system group takes one change at a time, so this order is their priority.
        var isPending = groups.replicas.withControl {
            membership.admitNodes(map, &$0, &peers, &context)
        }
        if groups.reconcile(with: map, peers, &context) { isPending = true }
        handleGroupEvents()
        groups.replicas.withControl {
            if membership.decideChanges(map, &$0, &peers, &context) { isPending = true }
        }
        if isPending {
            context.reconcile(at: context.now.boot + EngineLimits.reconcileInterval)
        } else if let absence = membership.nextAbsence(map, groups.replicas, peers, context) {
            context.reconcile(at: absence)
        }
    }

    /// In every turn of a shutdown: a transfer fails if its successor has just died or restarted, and an election may be won late.
    private mutating func transferLeaderships() {
        for group in groups.replicas.ids where groups.replicas[group].isLeader {
            groups.replicas[group].transferLeadership(context.moment)
        }
    }

    /// Routes the turn's commands, and has each active group propose, write and send.
    private mutating func endTurnOfGroups() {
        if context.isShuttingDown { transferLeaderships() }
        groups.spill(&context)
        let keyBytes = groups.keyBytes()
        divideMemory(keyBytes: keyBytes)
        let backpressure = groups.writeBackpressure(context)
        groups.beginEndOfTurn()
        for group in router.routes.active {
            if groups.replicas.contains(group) {
                groups.replicas.wake(group)
            } else {
                groups.replicas.withIntake {
                    router.route(group, backpressure, &$0, &peers, &context)
                }
                if groups.mayQuiesce { quiesceIfIdle(group) }
            }
        }
        for group in groups.replicas.active {
            groups.replicas.withIntake { router.route(group, backpressure, &$0, &peers, &context) }
            if !groups.replicas[group].isLeader {
                groups.replicas.withIntake { router.requestReadIndex(group, &$0, &peers, context) }
            } else if groups.replicas[group].hasTransactions {
                router.watchTransactions(context)
            }
            groups.endTurn(of: group, backpressure, &peers, &context) {
                let subscriptions = clients.subscriptions
                return { subscriptions.countReceivers(of: $0, $1) }
            }
            handleGroupEvents()
            if groups.mayQuiesce { quiesceIfIdle(group) }
        }
        groups.endTurn(keyBytes: keyBytes, &peers, &context)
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

    private mutating func quiesceIfIdle(_ group: GroupID) {
        guard group != .system, router.routes[group].mayQuiesce else { return }
        if groups.replicas.contains(group), !groups.quiesce(group, peers, context) { return }
        router.routes.quiesce(group)
    }

    /// Divides the memory among keys, snapshots, scripts and clients. Once per turn is enough: most commands add no
    /// more than their arguments, and `AllocationBudget` bounds the others.
    private mutating func divideMemory(keyBytes: Int) {
        let (garbage, images, pending) = groups.transientBytes
        let processBytes = context.diagnostics.host.memoryBytes
        // Copies of cold values can be dropped at any time.
        let allBytes = max(0, keyBytes - garbage - images - (context.tier?.cachedBytes ?? 0))
        groups.limitReaders(usedBytes: allBytes, pendingBytes: pending, context)
        let readers = groups.readerBytes
        let usedBytes = max(0, allBytes - readers.keys)
        let limit = context.keyBytesMax
        var memory = MemoryLimits(
            keyBytes: usedBytes, coldBytes: context.tier?.storedBytes ?? 0,
            pendingBytes: max(0, pending - readers.pending),
            on: .init(processBytes: processBytes, maxMemory: limit))
        memory.readerBytes = allBytes - usedBytes + readers.pending
        for at in peers.indices where !context.cluster.nonVoters.contains(peers.all[at].id) {
            memory.add(
                peers.memory(of: at),
                sharedBytes: peers.isTiered(at) ? 0 : groups.dataBytes(sharedWith: peers.all[at].id)
            )
        }
        memory.divide(
            among: groups.replicas.ids.count - 1 - groups.readerCount,
            mayEvict: groups.relieveMemory(usedBytes: usedBytes, &peers, context))
        context.capacity.memory = memory
        let isFull = memory.isBeyondMaxMemory && context.hasLargerPeer
        if exchange(&context.capacity.isAnnouncedFull, with: isFull) != isFull {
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
        context.clientMemory.renew(
            bytesMax: clientBytes - min(clientBytes / 2, clients.serviceBytes),
            peerReplyBytes: peers.longReplyBytes + router.partialReplyBytes)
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

    /// Fills the outbox, and decides when the next turn is due.
    private mutating func flush() {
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
        let backpressure = groups.writeBackpressure(context)
        if clients.hasWork(peers) || groups.hasWork || router.hasCoordinatorWork
            || router.hasUnrouted(backpressure, groups.replicas, peers, context)
        {
            context.hasMoreWork = true
        }
        var deadline = min(
            clients.nextDeadline(context),
            max(
                router.nextDeadline(backpressure, groups.replicas, context),
                clients.earliestTimeout(context)))
        deadline = min(
            deadline,
            min(
                groups.nextDeadline(context),
                membership.nextDeadline(groups.replicas, peers, context)))
        deadline = min(deadline, peers.nextDeadline(context))
        // Turns go on while the host's sockets linger.
        if outbox.exit == nil { deadline = min(deadline, self.shutdown.deadline ?? .distantFuture) }
        deadline = min(deadline, cuts.nextDeadline(now: context.now.boot))
        nextDeadline = context.cluster.isStarted ? min(deadline, context.reconcileAt) : deadline
    }
}
