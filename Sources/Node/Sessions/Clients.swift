internal import Access
internal import AccessControl
public import Bytes
internal import ChangeConsumers
internal import ClusterMode
public import CommandTasks
public import Commands
public import NodeCore
public import PeerProtocol
public import Peers
public import PubSub
public import RESP
public import Raft
public import Routing
public import Settings

/// Client connections: their sessions, the dispatch, MULTI queues and reply ordering. The features that sessions use are
/// in `AccessControl`, `PubSub`, `ChangeConsumers`, `CommandTasks` and `ClusterMode`.
///
/// A command goes through `execute` and `Dispatcher.executeOne`, and is then either served in place or queued in the
/// `Router`. A queued command's reply comes back through `deliver`. Sessions are identified by their index in
/// `sessions` within a call, and by `SessionID` between calls.
public struct Clients: ~Copyable {
    public internal(set) var sessions = SessionTable()
    var dispatcher: Dispatcher
    /// Until when commands may be waiting for keys to move off a full node.
    var pacedUntil = Instant(nanoseconds: .min)
    /// The sessions at the etcd front end's port.
    public internal(set) var frontEndCount = 0
    /// The other sessions, which `maxclients` limits.
    public var clientCount: Int { sessions.count - frontEndCount }
    var clusterScans = ClusterScans()
    public let services: [(feature: any Feature.Type, service: any NodeService)] =
        CommandTable.features.compactMap { $0 as? any NodeFeature.Type }.map {
            ($0, $0.makeService())
        }
    /// As of the last `announceMaster`.
    var announcedView: SentinelView?
    /// See `dismissClients`.
    var hasDismissedClients = false
    /// Since when this node has been without a quorum: see `watchQuorum`.
    var quorumLostAt: Instant?
    /// `import-mode`, as of the last change of the configuration.
    var isImporting = false
    /// Scratch list for `deliverPushes`: the sessions that received a push.
    var pushed: [Int] = []
    /// Sessions whose sockets the host must stop reading, or read again.
    var toPause: [SessionID] = []
    var toResume: [SessionID] = []
    /// What commands have asked of the host in this turn.
    var hostRequests: [(session: SessionID, request: HostRequest)] = []
    private let addressOnly = AddressOnly()

    /// - Parameter order: a secret key for hashing the names that clients choose.
    public init(order: SipHash, access: AccessDirectives) {
        dispatcher = Dispatcher(order: order, access)
    }

    // MARK: Running sessions

    /// Whether some session may be able to continue.
    public var hasReady: Bool { !sessions.ready.isEmpty }

    /// Swaps the list of ready sessions with an empty one. A copy would cost an allocation per turn.
    public mutating func swapReady(with list: inout [SessionID]) { swap(&list, &sessions.ready) }

    /// Prepares a ready session to continue. Returns its index; nil if it is gone.
    public mutating func resume(
        _ session: SessionID, _ router: inout Router, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) -> Int? {
        guard let index = sessions.index(of: session) else { return nil }
        sessions[index].lists.isReady = false
        if sessions[index].pipeline.wait == .gather {
            finishGather(index, &router, replicas, &context)
        }
        return index
    }

    /// Wakes a session that was waiting for something other than a reply.
    public mutating func wake(_ session: SessionID) {
        if let index = sessions.index(of: session) { sessions.markReady(index) }
    }

    /// Lets the commands that wait for the cluster try again at once.
    public mutating func wakeBlocked() {
        for index in sessions.openIndices where sessions[index].pipeline.blockedSince != nil {
            sessions.markReady(index)
        }
    }

    /// Retries the sessions that wait for the `LoopShare`.
    public mutating func loopResumed() { dispatcher.waiting.loopResumed(&sessions) }

    /// Retries the sessions that wait for cold values.
    public mutating func valuesLoaded() { dispatcher.waiting.valuesLoaded(&sessions) }

    /// Executes a session's input until it has to wait. Returns true if it stops at a command about the node or all
    /// groups, which the engine executes. The caller must then call `endRun`.
    ///
    /// - Parameter mayRead: false once the turn's leases have been checked.
    public mutating func execute(
        _ index: Int, mayRead: Bool, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Bool {
        switch dispatcher.execute(&sessions[index], mayRead: mayRead, &router, &reads, &context)
        {
        case .nodeCommand: return true
        case .shared, .readHeld: sessions.markReady(index)
        case .waiting: break
        }
        return false
    }

    /// Schedules the session's output, and applies backpressure to its input.
    public mutating func endRun(
        _ index: Int, _ router: borrowing Router, _ context: inout NodeContext
    ) {
        if !sessions[index].output.isEmpty || sessions[index].isClosing {
            sessions.markFlushing(index)
        }
        if sessions[index].isUnauthenticated { boundAnonymous(index, &context) }
        context.clientMemory.account(&sessions[index])
        pauseOrResume(index, router)
        closeIfDone(index, &context)
    }

    /// Tells sessions which of their commands the router has moved to other queues.
    public mutating func noteRequeued(_ router: inout Router) {
        guard !router.requeued.isEmpty else { return }
        for change in router.takeRequeued() {
            switch change {
            case .largeCommand(let session, let write):
                if let index = sessions.index(of: session) {
                    sessions[index].pipeline.largeCommandQueued(as: write)
                }
            case .read(let session, let read, let group):
                if let index = sessions.index(of: session) {
                    sessions[index].pipeline.inProgress.releaseReads(of: group, last: read)
                }
            }
        }
    }

    // MARK: Pub/sub

    public mutating func linkUp(
        _ peer: NodeID, _ peers: inout Peers, _ context: borrowing NodeContext
    ) { dispatcher.bus.linkUp(peer, &peers, context) }
    public mutating func linkDown(_ peer: NodeID) { dispatcher.bus.linkDown(peer) }

    /// Handles a `published` or `listening` frame. Throws if the frame is malformed.
    public mutating func receive(
        _ kind: PeerFrameKind, _ body: Span<UInt8>, from peer: NodeID, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        if kind == .published {
            try dispatcher.bus.receivePublished(body, from: peer, &peers, context)
        } else {
            try dispatcher.bus.receiveListening(body, from: peer, &peers)
        }
    }

    /// The subscriptions of all nodes.
    public var subscriptions: PubSub { dispatcher.bus.pubsub }

    /// Call before the group applies entries: enables recording of keyspace events if there are subscribers.
    public func beforeApplying(
        _ group: GroupID, _ reads: inout ReadAccess, _ context: borrowing NodeContext
    ) { dispatcher.bus.listenToChanges(of: group, &reads, context) }

    /// Whether the reads of any group may be `keymiss` events, so that quiescent groups need `beforeApplying`, too.
    public func notesMisses(_ context: borrowing NodeContext) -> Bool {
        dispatcher.bus.pubsub.hasEventListeners && context.configuration.notifiedEvents.notesMisses
    }

    /// Publishes the keyspace events of the entries that the group has just applied, and wakes those who wait for their revisions.
    public mutating func afterApplying(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) {
        dispatcher.bus.publishEvents(of: group, replicas, &context)
        guard !dispatcher.consumers.deferredReads.isEmpty else { return }
        wakeDeferredReads(of: dispatcher.consumers.deferredReads.takeReady(in: group, replicas))
    }

    // MARK: Tracking, exports and the slow log

    /// Passes the turn's changes to tracking clients and to replicas of Redis. Call this just before `flush`.
    public mutating func feedChanges(
        _ router: inout Router, _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) {
        guard dispatcher.consumers.isActive else { return }
        dispatcher.passChanges(&sessions, &router, replicas, context)
        advanceExports(&router, &context)
    }

    /// For INFO: the clients that are subscribed, those that watch keys, and the keys that each of them watches.
    public var listenerCounts: (subscribers: Int, watchers: Int, watchedKeys: Int) {
        var counts = (subscribers: 0, watchers: 0, watchedKeys: 0)
        for index in sessions.openIndices {
            if sessions[index].subscriptions != nil { counts.subscribers += 1 }
            if !sessions[index].watched.names.isEmpty { counts.watchers += 1 }
            counts.watchedKeys += sessions[index].watched.names.count
        }
        return counts
    }

    /// Call about once a second.
    public mutating func secondPassed(_ context: inout NodeContext) {
        // Exports and tracking grow without any input or output of their own connection.
        for index in sessions.openIndices
        where sessions[index].migration.isReplica || sessions[index].tracking != nil {
            context.clientMemory.account(&sessions[index])
        }
        dispatcher.keyProfile?.stopIfDue(context)
        dispatcher.hotKeys.decay(now: context.now.boot)
        context.diagnostics.commandLog.forgetIdleTracers(now: context.now.boot)
    }

    /// SKEIN.HOTKEYS. Keys are sampled for a minute after each call.
    public mutating func writeHotKeys(
        for user: [UInt8], to reply: inout ReplyWriter, _ context: borrowing NodeContext
    ) {
        dispatcher.hotKeys.write(for: context.access.users[user], now: context.now.boot, to: &reply)
    }

    /// Whether the session is open and has a user.
    public func isAuthenticated(_ session: SessionID) -> Bool {
        sessions.index(of: session).map { !sessions[$0].isUnauthenticated } ?? false
    }

    /// The name of the session's user.
    public func userName(_ index: Int) -> [UInt8] { sessions[index].login.name }

    /// Logs the commands that have turned out slow by `end`.
    public func settleCommandLog(at end: Instant, _ context: inout NodeContext) {
        context.diagnostics.commandLog.settle(at: end, now: context.now) { session in
            sessions.index(of: session).map {
                (sessions[$0].info.address, String(sessions[$0].info.name.prefix(1024)))
            }
                ?? ("", "")
        }
    }

    /// Offers a command with copied arguments to the command log.
    mutating func offerToCommandLog(
        _ index: Int, _ arguments: [[UInt8]], _ command: Int, since: Instant, replyBytes: Int,
        isLogged: Bool = false, _ context: inout NodeContext
    ) {
        let session = sessions[index].id
        let now = context.now.boot
        let ticket = sessions[index].pipeline.nextTicket
        let tag = sessions[index].info.tags[sessions[index].pipeline.order.next]
        sessions[index].info.tags.endCommand(nextTicket: ticket)
        guard
            context.diagnostics.commandLog.wants(
                command, waited: now - since, replyBytes: replyBytes, of: session)
        else { return }
        let packed = PackedRequest(arguments)
        context.diagnostics.commandLog.add(
            CommandLog.Call(
                of: session, since: since, repliedAt: now, replyBytes: replyBytes,
                isLogged: isLogged, tag: tag), packed.request)
    }

    mutating func endPause() {
        dispatcher.pause = ClientPause()
        let waiting = sessions.openIndices.filter { sessions[$0].input.isParsed }
            .map { (exchange(&sessions[$0].input.postponedAt, with: .distantFuture), $0) }
        for (_, index) in waiting.sorted(by: <) { sessions.markReady(index) }
    }

    // MARK: Turns

    /// Handles timeouts and retries that are due.
    public mutating func tick(
        _ router: inout Router, _ intake: inout CommandIntake, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        expireWaiting(&router, &intake, &context)
        continueReplicaWaits(&router, context)
        if context.now.boot >= dispatcher.consumers.deferredReads.deadline {
            let due = dispatcher.consumers.deferredReads.takeDue(now: context.now.boot)
            wakeDeferredReads(of: due)
        }
        if context.now.boot >= dispatcher.pause.deadline { endPause() }
        dispatcher.waiting.releaseHeld(
            &sessions, headroom: context.clientMemory.replyLimit, now: context.now.boot)
        dispatcher.bus.tick(&peers, &context)
    }

    /// Delivers the turn's messages, and tells the host which sessions to write to, to close, to pause and to resume.
    public mutating func flush(
        into outbox: inout Outbox, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        dismissClients(context)
        expireUsers(&context)
        invariant(dispatcher.waiting.leaseReaders.isEmpty, "a lease read after the end of the turn")
        dispatcher.bus.releaseMessages(&context)
        pushTraces(&context)
        deliverPushes(&context)
        boundClientMemory(&context)
        sessions.closeDrained(now: context.now.boot)
        for at in sessions.flushing.indices {
            let session = sessions.flushing[at]
            guard let index = sessions.index(of: session) else { continue }
            sessions[index].lists.isFlushing = false
            if sessions[index].flow.isDiscarding { sessions[index].discardOutput() }
            if !sessions[index].output.isEmpty { outbox.sessionsToFlush.append(session) }
            if sessions[index].isClosing { outbox.sessionsToClose.append(session) }
        }
        sessions.flushing.clear()
        dispatcher.dropped.move(to: &outbox.sessionsToDrop)
        toPause.move(to: &outbox.sessionsToPause)
        toResume.move(to: &outbox.sessionsToResume)
        hostRequests.move(to: &outbox.hostRequests)
        dispatcher.gate.audit.flush(into: &outbox, context)
        dispatcher.bus.flush(&peers)
        if !dispatcher.costs.news.isEmpty { sendCosts(&peers) }
        dispatcher.turn += 1
    }

    /// Sends the phases of traced commands: `skein.trace`, the token, and microseconds in queue, sync, replication and apply.
    private mutating func pushTraces(_ context: inout NodeContext) {
        let now = context.now.boot
        context.diagnostics.commandLog.takeTraces(at: now) { session, token, phases in
            var text = "*6\r\n$11\r\nskein.trace\r\n:\(token)\r\n"
            for time in [phases.queue, phases.sync, phases.replication, phases.apply] {
                text += ":\(max(0, time.nanoseconds) / 1000)\r\n"
            }
            guard let index = sessions.index(of: session), sessions[index].resp == .three else {
                return
            }
            dispatcher.bus.pushes.push(to: [session]) { $0.append(text) }
        }
    }

    /// Whether another turn should run immediately.
    public func hasWork(_ peers: borrowing Peers) -> Bool {
        hasReady || dispatcher.bus.hasWork(peers)
    }

    public func nextDeadline(_ context: borrowing NodeContext) -> Instant {
        min(
            min(dispatcher.waiting.deadline, dispatcher.bus.nextDeadline(context)),
            min(
                min(dispatcher.pause.deadline, sessions.drainDeadline),
                min(dispatcher.consumers.deadline, dispatcher.gate.nextDeadline(context))))
    }

    /// - Parameter isExporting: whether the host is reading a piece of a snapshot for a session.
    public func checkInvariants(
        _ router: borrowing Router, _ context: borrowing NodeContext,
        isExporting: (SessionID) -> Bool
    ) {
        sessions.checkInvariants()
        invariant(dispatcher.bus.pushes.isEmpty, "a push that no turn has delivered")

        dispatcher.bus.checkInvariants()
        dispatcher.monitors.checkInvariants(sessions)
        dispatcher.waiting.checkInvariants(sessions, isServed: isExporting)
        let awaited = router.awaitedCounts
        var held = 0
        var subscribers: [SessionID: ClientSubscriptions] = [:]
        for index in sessions.openIndices {
            if let subscriptions = sessions[index].subscriptions {
                subscribers[sessions[index].id] = subscriptions
            }
            invariant(sessions[index].flow.countedBytes >= 0, "a client holds less than nothing")
            held += sessions[index].flow.countedBytes
            guard !sessions[index].isClosing else { continue }
            let owed =
                sessions[index].pipeline.inProgress.count
                + (sessions[index].pipeline.gather?.remaining ?? 0)
            invariant(
                awaited[sessions[index].id] ?? 0 == owed,
                "a client waits for a reply that nobody owes")
        }
        dispatcher.bus.pubsub.checkInvariants(subscribers)
        invariant(
            held == context.clientMemory.bytes,
            "clients hold \(held) bytes and \(context.clientMemory.bytes) are accounted for")
    }
}
