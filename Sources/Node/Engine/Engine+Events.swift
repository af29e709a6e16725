internal import Bytes
internal import Cluster
internal import Commands
internal import Groups
internal import Membership
internal import NodeCore
internal import Peers
internal import Raft
internal import Replication
internal import Routing
internal import Scripting
internal import Sessions
internal import Settings
internal import Snapshotting
internal import Store

/// What follows each event of the host: entries are applied, replies are delivered, and the parts learn of each other's changes.
extension Engine {
    /// Applies committed entries, delivers replies, and lets sessions continue.
    mutating func settle(mayRead: Bool = true) {
        handleEvents()
        let due = groups.replicas.due
        let first = groups.applyAllowance.first < due.count ? groups.applyAllowance.first : 0
        for offset in 0..<due.count {
            let at = first + offset
            let group = due[at < due.count ? at : at - due.count]
            guard groups.replicas.isTouched(group) else { continue }
            settle(group: group)
            groups.replicas.markSettled(group)
        }
        if groups.mustArrange { arrangeGroups() }
        membership.considerAdoption(groups.replicas, &peers, &context)
        handleEvents()
        context.isLoading = groups.snapshots.isLoading
        clients.resendMoved(&router, &context)
        runReady(mayRead: mayRead)
    }

    private mutating func settle(group: GroupID) {
        // First, because a deposed leader abandons its script here, and listeners cannot be attached while one runs.
        groups.takeRaftEvents(of: group, &peers, &context)
        groups.replicas.withReads { clients.beforeApplying(group, &$0, context) }
        let hasApplied = groups.settle(group, &peers, &context)
        // A split's child needs its route before the replies send clients there.
        handleGroupEvents()
        clients.afterApplying(group, groups.replicas, &context)
        // See `currentMap`.
        if group == .system, groups.replicas[group].effects.readRoundConfirmed {
            clients.wakeBlocked()
        }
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
    mutating func runReady(mayRead: Bool) {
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

    /// Passes on what `Groups` and `Membership` have reported. It follows each frame, and each phase of a turn.
    mutating func handleEvents() {
        handleGroupEvents()
        if membership.hasNews(peers) { followMembership() }
    }

    /// Publishes what `Membership` knows, and carries out its orders.
    private mutating func followMembership() {
        context.needsFullTurn = true
        membership.publish(&peers, &context)
        for order in membership.takeOrders() {
            carryOut(order)
            handleGroupEvents()
        }
    }

    private mutating func carryOut(_ order: Membership.Order) {
        switch order {
        case .record(let record): membership.recorded(in: groups.write(record))
        case .startSystemGroup(let isFounder):
            groups.startSystemGroup(isFounder ? .founding : .joining, &peers, &context)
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
        case .cancelUnsentCommands:
            groups.replicas.withIntake { clients.cancelUnsentCommands(&router, &$0, &context) }
        case .settingsChanged:
            for group in groups.replicas.ids { context.configure(&groups.replicas[group]) }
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

    /// Dispatches the events of `Groups` to the other parts.
    @inline(__always)
    private mutating func handleGroupEvents() {
        if !groups.events.isEmpty { dispatchGroupEvents() }
    }

    private mutating func dispatchGroupEvents() {
        for event in groups.takeEvents() {
            switch event {
            case .replicaAdded(let group): router.addRoute(to: group, context)
            case .leaderChanged(let group):
                membership.leaderChanged(now: context.now.boot)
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
        if !map.tenantGroups.isEmpty { context.timer?.beginSharing() }
        router.arrange(by: map, context)
        groups.arrange(by: map, &peers, &context)
        handleGroupEvents()
        context.needsFullTurn = true
    }
}
