internal import AccessControl
public import Bytes
internal import ChangeConsumers
internal import Commands
public import NodeCore
internal import PubSub
internal import RESP
internal import Replication
public import Routing
internal import Settings

/// Connection lifecycle, input and output buffers, and per-client limits.
extension Clients {
    /// Accepts a client connection. Returns nil at `maxclients`: the host then replies `-ERR max number of clients
    /// reached` and closes the connection.
    ///
    /// - Parameters:
    ///   - isInClusterMode: whether the client connected to `redirect-port`.
    ///   - isFrontEnd: whether it connected to the etcd front end's port, which has a limit of its own.
    public mutating func open(
        address: String, local: String, descriptor: Int32, isInClusterMode: Bool = false,
        isSecure: Bool = false, isFrontEnd: Bool = false,
        _ context: inout NodeContext
    ) -> SessionID? {
        let hasPlace =
            isFrontEnd
            ? frontEndCount < EngineLimits.frontEndConnectionsMax
            : evictAnonymous(&context) || clientCount < context.configuration.maxclients
        guard hasPlace else {
            context.diagnostics.count(.connectionsRejected)
            return nil
        }
        context.diagnostics.count(.connectionsReceived)
        sessions.numberClients(for: context.origin.node)
        let session = sessions.open(
            address: address, localAddress: local, descriptor: descriptor,
            isInClusterMode: isInClusterMode, limits: context.respLimits, now: context.now.boot)
        guard let index = sessions.index(of: session) else {
            invariantFailed("a new session is gone")
        }
        sessions[index].info.isSecure = isSecure
        if isFrontEnd {
            sessions[index].info.source = .unverified
            frontEndCount += 1
        }
        dispatcher.gate.reset(&sessions[index].login, isNew: true, context)
        return session
    }

    /// The client's socket is gone. Commands in flight may still take effect.
    public mutating func close(
        _ session: SessionID, _ router: inout Router, _ context: inout NodeContext
    ) {
        if let index = sessions.index(of: session) {
            sessions[index].isClosing = true
            if sessions[index].info.source != .client { frontEndCount -= 1 }
            // Until the leader is told, it may still pop an element for this client.
            if sessions[index].pipeline.waiter != nil { context.hasMoreWork = true }
            abandonWaitIfClosing(session, &router)
            if let job = sessions[index].pipeline.job {
                router.abandon(job: job)
                context.hasMoreWork = true
            }
            sessions[index].flow.isDiscarding = true
            if sessions[index].tracking != nil {
                dispatcher.consumers.tracker.end(&sessions[index].tracking, isLost: true)
                context.hasMoreWork = true
            }
            dispatcher.gate.unauthenticated.remove(&sessions[index].login)
            if let transaction = sessions[index].pipeline.completing,
                !transaction.announcements.isEmpty
            {
                dispatcher.bus.announce(&transaction.announcements, &context)
                context.hasMoreWork = true
            }
            context.clientMemory.account(&sessions[index])
            if sessions[index].subscriptions != nil {
                unsubscribeAll(index)
                // Force a turn, so that the other nodes learn of the unsubscription.
                context.hasMoreWork = true
            }
        }
        dispatcher.monitors.remove(session)
        sessions.remove(session)
    }

    /// Ends the waits of the blocked clients whose connections are draining or closing. Call it before the turn's
    /// writes are routed, or the elements that they push would be popped for these clients, and lost.
    public mutating func endWaitsOfClosing(_ router: inout Router, _ context: inout NodeContext) {
        endWaitsOfDraining(&router, &context)
        for at in sessions.flushing.indices { abandonWaitIfClosing(sessions.flushing[at], &router) }
        for at in dispatcher.dropped.indices {
            abandonWaitIfClosing(dispatcher.dropped[at], &router)
        }
    }

    private mutating func abandonWaitIfClosing(_ session: SessionID, _ router: inout Router) {
        guard let index = sessions.index(of: session), sessions[index].isClosing,
            let (group, number) = sessions[index].pipeline.waiter
        else { return }
        router.routes[group].blocked.abandon(number)
        // The session must forget the group, which may be removed before the host closes the connection.
        sessions[index].pipeline.wait = .replies
    }

    /// Free space at the end of the session's input for the host to read into. The host then calls `Engine.received`.
    @unsafe
    public mutating func inputTail(of session: SessionID, minimum: Int)
        -> UnsafeMutableRawBufferPointer
    {
        guard let index = sessions.index(of: session) else {
            return unsafe UnsafeMutableRawBufferPointer(start: nil, count: 0)
        }
        return unsafe sessions[index].input.bytes.unsafeTail(minimum: minimum)
    }

    /// The host has read `count` bytes into `inputTail`. Returns the session's index; nil if it is gone.
    public mutating func commitInput(_ count: Int, from session: SessionID) -> Int? {
        guard let index = sessions.index(of: session) else { return nil }
        sessions[index].input.bytes.commit(count)
        return index
    }

    /// The client half-closed the connection. The engine serves the commands already received, then tells the host to
    /// close the session.
    public mutating func inputEnded(
        _ session: SessionID, _ router: inout Router, _ context: inout NodeContext
    ) {
        guard let index = sessions.index(of: session) else { return }
        sessions[index].input.hasEnded = true
        stopWaiting(index, &router, &context)
        closeIfDone(index, &context)
    }

    /// The client's socket broke. Returns whether the session must live on without it.
    ///
    /// Redis executes a short pipeline before it can notice that the client is gone, and some clients rely on that. Here the
    /// first reply may provoke a reset while later commands still wait for their turn, or a transaction has yet to publish.
    public mutating func outlivesSocket(
        _ session: SessionID, _ router: inout Router, _ context: inout NodeContext
    ) -> Bool {
        guard let index = sessions.index(of: session), !sessions[index].isClosing,
            !sessions[index].isUnauthenticated,
            !sessions[index].pipeline.isBlocked,
            sessions[index].pipeline.inFlight > 0 || sessions[index].pipeline.completing != nil
                || sessions[index].lists.isReady
        else { return false }
        outputQueued(0, for: session, &context)
        if sessions[index].input.bytes.count > EngineLimits.abandonedInputBytesMax {
            drain(index, &context)
        }
        inputEnded(session, &router, &context)
        sessions.markFlushing(index)
        context.hasMoreWork = true
        return true
    }

    /// Closes client connections once this node is removed from the cluster and will get no more replies. Otherwise
    /// clients would wait forever, and Sentinel clients would not look for another master. Clients of `redirect-port`
    /// are redirected instead, unless blocked or subscribed, and the operator who removes the node stays connected to
    /// see the result.
    mutating func dismissClients(_ context: borrowing NodeContext) {
        guard context.cluster.isExpelled, !hasDismissedClients else { return }
        hasDismissedClients = true
        if dispatcher.pause.departure != nil { endPause() }
        for index in sessions.openIndices where !sessions[index].isClosing {
            switch sessions[index].info.lastCommand.map({ CommandTable.all[$0].scope }) {
            case .node(.forget), .node(.nodes): continue
            default: break
            }
            let waits = sessions[index].pipeline.isBlocked || sessions[index].subscriptions != nil
            guard waits || !sessions[index].isInClusterMode else { continue }
            sessions.closeAfterFlush(index)
        }
    }

    /// Closes a connection whose client has closed its side. As in Redis, commands that CLIENT PAUSE holds are dropped: a worker
    /// that has given up waiting must not take a job.
    mutating func closeIfDone(_ index: Int, _ context: inout NodeContext) {
        guard sessions[index].input.hasEnded, !sessions[index].isClosing,
            sessions[index].isDone || sessions[index].input.isPostponed
        else { return }
        drain(index, &context)
        context.hasMoreWork = true
    }

    /// Copies in bytes that a client sent. Returns the session's index; nil if it is gone.
    public mutating func appendInput(_ bytes: Span<UInt8>, from session: SessionID) -> Int? {
        guard let index = sessions.index(of: session) else { return nil }
        sessions[index].input.bytes.append(bytes)
        return index
    }

    /// Enforces `client-query-buffer-limit` and `maxmemory-clients` on the input that could not be executed.
    public mutating func boundInput(_ index: Int, _ context: inout NodeContext) {
        let held = sessions[index].input.bytes.count
        if held > context.configuration.clientQueryBufferLimit {
            context.diagnostics.count(.inputLimitDisconnections)
            context.log(
                .warning,
                "client-closed addr=\(sessions[index].info.address) reason=\"query buffer limit\" bytes=\(held)"
            )
            sessions.closeAfterFlush(index)
            context.clientMemory.account(&sessions[index])
        }
        boundMemory(after: index, &context)
    }

    /// Enforces `maxmemory-clients` after a session's input or output has grown. The end of the turn would be too late: a
    /// single turn may read from and reply to every connection. No session may be executing.
    public mutating func boundMemory(after index: Int, _ context: inout NodeContext) {
        if sessions[index].isClosing { sessions[index].discardInput() }
        if sessions[index].flow.isDiscarding { sessions[index].discardOutput() }
        if sessions[index].flow.countedBytes > 0, !sessions[index].info.noEvict {
            // Otherwise there may be nobody to evict, and every call would search all sessions.
            boundClientMemory(&context)
        }
    }

    /// Number of output bytes of the session. The host sends them with `writeOutput` or
    /// `takeOutput`.
    public func output(of session: SessionID) -> Int {
        sessions.index(of: session).map { sessions[$0].output.count } ?? 0
    }

    /// Lends the session's output to `body`, which returns how many bytes it wrote.
    public mutating func writeOutput(
        of session: SessionID, _ context: inout NodeContext, _ body: (Span<UInt8>) -> Int
    ) {
        guard let index = sessions.index(of: session), !sessions[index].output.isEmpty else {
            return
        }
        let written = body(sessions[index].output.readable)
        context.diagnostics.count(.clientWrites)
        context.diagnostics.count(.clientBytesSent, written)
        sessions[index].output.consume(written)
        if written > 0 { sessions[index].flow.hasRead = true }
        if sessions[index].output.isEmpty {
            sessions[index].output.removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes)
        }
        outputShrank(index, &context)
        if sessions[index].isUnauthenticated { boundAnonymous(index, &context) }
        closeIfDone(index, &context)
    }

    /// Lifts backpressure once the session's unsent output is within its allowance again.
    private mutating func outputShrank(_ index: Int, _ context: inout NodeContext) {
        context.clientMemory.account(&sessions[index])
        if sessions[index].unsentBytes == 0 {
            sessions[index].flow.allowance = EngineLimits.heldOutputBytesMax
        }
        guard sessions[index].flow.isHeld, !sessions[index].isClosing,
            sessions[index].unsentBytes <= sessions[index].flow.allowance
        else { return }
        sessions[index].flow.isHeld = false
        sessions.markReady(index)
        context.hasMoreWork = true
    }

    /// Moves the rest of the session's output out, for the host to queue.
    public mutating func takeOutput(of session: SessionID, _ context: inout NodeContext)
        -> ByteBuffer
    {
        guard let index = sessions.index(of: session) else { return ByteBuffer() }
        context.diagnostics.count(.clientWrites)
        context.diagnostics.count(.clientBytesSent, sessions[index].output.count)
        return sessions[index].output.take()
    }

    /// Reports how many bytes the host has queued for the session.
    public mutating func outputQueued(
        _ bytes: Int, for session: SessionID, _ context: inout NodeContext
    ) {
        guard let index = sessions.index(of: session) else { return }
        if bytes < sessions[index].flow.queuedInHost { sessions[index].flow.hasRead = true }
        sessions[index].flow.queuedInHost = bytes
        // Check this even if the queue did not shrink: what `takeOutput` moved may have been sent
        // already.
        outputShrank(index, &context)
        boundOutput(index, &context)
        closeIfDone(index, &context)
    }

    /// Enforces `client-output-buffer-limit`: the hard limit at once, the soft limit after
    /// `softSeconds`.
    mutating func boundOutput(_ index: Int, _ context: inout NodeContext) {
        let limits = context.configuration.clientOutputBufferLimit
        let limit = sessions[index].subscriptions == nil ? limits.normal : limits.pubsub
        let bytes = sessions[index].unsentBytes
        let isAboveSoft = limit.softBytes > 0 && bytes > limit.softBytes
        if !isAboveSoft { sessions[index].flow.softLimitSince = nil }
        if isAboveSoft, sessions[index].flow.softLimitSince == nil {
            sessions[index].flow.softLimitSince = context.now.boot
        }
        let lasted =
            sessions[index].flow.softLimitSince.map { context.now.boot - $0 } ?? .seconds(0)
        let isOver =
            (limit.hardBytes > 0 && bytes > limit.hardBytes)
            || (isAboveSoft && lasted > .seconds(Int64(min(limit.softSeconds, Int(Int32.max)))))
        guard isOver else { return }
        dispatcher.drop(&sessions[index], reason: .outputLimit, &context)
    }

    /// Enforces the soft limit for clients that have stopped reading, and so trigger no write events.
    public mutating func boundSilentOutput(_ context: inout NodeContext) {
        for index in sessions.openIndices
        where sessions[index].flow.softLimitSince != nil && !sessions[index].isClosing {
            boundOutput(index, &context)
        }
    }

    /// Enforces `timeout`: closes idle clients, except blocked clients, subscribers and monitors.
    public mutating func closeIdle(_ context: borrowing NodeContext) {
        guard context.configuration.timeoutSeconds > 0, !dispatcher.pause.isActive else { return }
        let limit = context.now.boot - .seconds(Int64(context.configuration.timeoutSeconds))
        for index in sessions.openIndices
        where sessions[index].info.lastActive < limit && sessions[index].pipeline.wait == .nothing
            && !sessions[index].isClosing && sessions[index].subscriptions == nil
            && !sessions[index].migration.isReplica
            && !dispatcher.monitors.clients.contains(sessions[index].id)
        {
            sessions.closeAfterFlush(index)
        }
    }

    /// Backpressure: stops reading from a session that cannot continue and has enough input buffered.
    ///
    /// As in Redis, a blocked or paused client's socket is still read, up to `client-query-buffer-limit`. EOF arrives behind its
    /// requests, and until EOF is seen, elements could be popped for a client that is gone.
    mutating func pauseOrResume(_ index: Int, _ router: borrowing Router) {
        let waits =
            sessions[index].pipeline.wait != .nothing
            || sessions[index].pipeline.blockedSince != nil
            || sessions[index].input.yieldedInTurn == dispatcher.turn
            || sessions[index].input.awaitsLoop
            || dispatcher.pause.isActive && sessions[index].input.isParsed
            || sessions[index].unsentBytes > sessions[index].flow.allowance
        let isFull =
            waits && !sessions[index].input.parser.isBig
            && sessions[index].input.bytes.count
                > (sessions[index].isUnauthenticated
                    ? EngineLimits.unauthenticatedBytesMax : EngineLimits.heldInputBytesMax)
            && !waitsForElement(index, router)
            && (!sessions[index].input.isPostponed || sessions[index].isUnauthenticated)
        guard isFull != sessions[index].input.isPaused, !sessions[index].input.hasEnded else {
            return
        }
        sessions[index].input.isPaused = isFull
        if isFull {
            toPause.append(sessions[index].id)
        } else {
            toResume.append(sessions[index].id)
        }
    }

    /// Confirms the turn's lease reads. If a lease has expired, discards their replies and rewinds the input, so that
    /// the sessions queue the reads instead.
    public mutating func endLeaseReads(leasesHold holds: Bool, _ context: inout NodeContext) {
        context.diagnostics.commands.endTurn(now: context.now.boot, leasesHold: holds)
        defer { dispatcher.waiting.leaseReadsSettled() }
        // Loop over indices: a `for` over the elements allocates once per loop in debug builds.
        for at in dispatcher.waiting.leaseReaders.indices {
            let id = dispatcher.waiting.leaseReaders[at]
            guard let index = sessions.index(of: id), let mark = sessions[index].leaseMark else {
                continue
            }
            sessions[index].leaseMark = nil
            if holds {
                let executed = sessions[index].input.cursor
                sessions[index].input.bytes.consume(requests: executed)
                sessions[index].input.cursor = 0
                if !sessions[index].input.bytes.isEmpty { sessions.markReady(index) }
                // Otherwise writing the output updates the count.
                if sessions[index].output.isEmpty { context.clientMemory.account(&sessions[index]) }
                closeIfDone(index, &context)
            } else {
                context.diagnostics.count(.leaseReadsTakenBack)
                // A session that was closed in the meantime may have less output than at its mark.
                let kept = min(mark.output, sessions[index].output.count)
                sessions[index].output.truncate(to: kept)
                sessions[index].input.cursor = min(mark.cursor, sessions[index].input.bytes.count)
                sessions[index].input.search = WriteSearch()
                sessions[index].replyMode = mark.replyMode
                // The first of the reads has used up its CLIENT CACHING. Tracking it needlessly does no harm.
                if let client = sessions[index].tracking {
                    client.isExcepted = client.options.mode == .optIn
                }
                sessions[index].input.isParsed = false
                sessions[index].input.parser.reset()
                sessions.markReady(index)
            }
        }
    }

    /// When the etcd front end has last sent a command; nil if it is not connected. O(sessions) if it is.
    public var frontEndHeardAt: Instant? {
        guard frontEndCount > 0 else { return nil }
        var latest: Instant?
        for index in sessions.openIndices where sessions[index].info.source == .frontEnd {
            latest = max(latest ?? sessions[index].info.lastActive, sessions[index].info.lastActive)
        }
        return latest
    }

    /// Enforces `maxmemory-clients`: evicts clients, largest first, until their total memory is within the limit.
    public mutating func boundClientMemory(_ context: inout NodeContext) {
        while context.clientMemory.isOverLimit {
            var (largest, frontEndBytes): (Int?, Int) = (nil, 0)
            for index in sessions.openIndices where sessions[index].info.source == .frontEnd {
                frontEndBytes += sessions[index].flow.countedBytes
            }
            // The etcd front end and the other clients can each count on half of the limit.
            let evictsFrontEnd = 2 * frontEndBytes > context.clientMemory.bytesMax
            for index in sessions.openIndices
            where !sessions[index].flow.isDiscarding && !sessions[index].info.noEvict
                && (sessions[index].info.source == .frontEnd) == evictsFrontEnd
                && sessions[index].flow.countedBytes > largest.map({
                    sessions[$0].flow.countedBytes
                }) ?? 0
            {
                largest = index
            }
            guard let largest else { return }
            // A closing session may still be counted with its input. That goes first, and may be enough.
            if !sessions[largest].isClosing
                || sessions[largest].flow.countedBytes <= sessions[largest].unsentBytes
            {
                dispatcher.drop(&sessions[largest], reason: .clientMemory, &context)
            }
            sessions[largest].discardInput()
            context.clientMemory.account(&sessions[largest])
        }
    }

    /// Applies a changed configuration to the sessions' parsers and to the command log.
    public mutating func configurationChanged(_ context: inout NodeContext) {
        context.diagnostics.commandLog.configure(context.configuration.commandLog)
        for index in sessions.openIndices {
            sessions[index].input.parser.limits = context.respLimits
        }
    }
}
