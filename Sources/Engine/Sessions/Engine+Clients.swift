public import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import Coordination
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import Snapshot
internal import Store
internal import WAL

/// Clients: their connections, their bytes, and what becomes of those who hold too much.
extension Engine {
    /// Accepts a client connection. Returns nil when there are `maxclients` already: the host then
    /// answers `-ERR max number of clients reached` and closes the connection.
    ///
    /// - Parameter isInClusterMode: whether the client came to `redirect-port`.
    public mutating func open(
        address: String, local: String, descriptor: Int32, isInClusterMode: Bool = false,
        now: ClockReading
    ) -> SessionID? {
        guard sessions.count < node.configuration.maxclients else {
            node.diagnostics.count(.connectionsRejected)
            return nil
        }
        node.diagnostics.count(.connectionsReceived)
        let session = sessions.open(
            address: address, localAddress: local, descriptor: descriptor,
            isInClusterMode: isInClusterMode, limits: node.respLimits, now: now.boot)
        if let index = sessions.index(of: session) { forgetLogin(index) }
        return session
    }

    /// The client's socket is gone. Commands in flight may still take effect.
    public mutating func close(_ session: SessionID) {
        if let index = sessions.index(of: session) {
            if case .elements(let group, let number) = sessions[index].wait {
                node.routes[group].abandonWait(number)
                // Until the leader hears of it, it may give the client an element.
                hasMoreWork = true
            }
            if let job = sessions[index].job {
                node.coordinated.coordinator?.abandon(job)
                hasMoreWork = true
            }
            sessions[index].isClosing = true
            if let transaction = sessions[index].completing, !transaction.announcements.isEmpty {
                node.announce(&transaction.announcements)
                hasMoreWork = true
            }
            node.clients.account(&sessions[index])
            if sessions[index].subscriptions != nil {
                unsubscribeAll(index)
                // Nothing else may cause a turn in which the other nodes hear of it.
                hasMoreWork = true
            }
        }
        node.monitors.remove(session)
        sessions.remove(session)
    }

    /// Free space at the end of the session's input for the host to read into. The host then calls
    /// `received`.
    @unsafe
    public mutating func inputTail(of session: SessionID, minimum: Int)
        -> UnsafeMutableRawBufferPointer
    {
        guard let index = sessions.index(of: session) else {
            return unsafe UnsafeMutableRawBufferPointer(start: nil, count: 0)
        }
        return unsafe sessions[index].input.unsafeTail(minimum: minimum)
    }

    /// The host read `count` bytes into `inputTail`.
    public mutating func received(_ count: Int, from session: SessionID, now: ClockReading) {
        guard let index = sessions.index(of: session) else { return }
        sessions[index].input.commit(count)
        accept(count, index, now: now)
    }

    /// The client closed its side of the connection. The engine executes and answers what it sent,
    /// then tells the host to close the session.
    public mutating func inputEnded(_ session: SessionID, now: ClockReading) {
        guard let index = sessions.index(of: session) else { return }
        begin(now)
        sessions[index].inputHasEnded = true
        stopWaiting(index, now: now)
        closeIfDone(index)
    }

    /// Closes the connections of a node that has just lost its place in the cluster, and will get no more answers. Otherwise
    /// clients would wait here for ever, and those of Sentinels would not look for another master. Clients of `redirect-port`
    /// are sent on instead, and the operator who removes the node sees how that ends.
    mutating func dismissClients() {
        guard node.standing.expulsion != nil, !hasDismissedClients else { return }
        hasDismissedClients = true
        for index in sessions.openIndices where !sessions[index].isClosing {
            switch sessions[index].lastCommand.map({ CommandTable.all[$0].scope }) {
            case .node(.forget), .node(.nodes): continue
            default: break
            }
            let waits = sessions[index].isBlocked || sessions[index].subscriptions != nil
            guard waits || !sessions[index].isInClusterMode else { continue }
            sessions[index].isClosing = true
            sessions.markFlushing(index)
        }
    }

    mutating func closeIfDone(_ index: Int) {
        guard sessions[index].inputHasEnded, !sessions[index].isClosing, sessions[index].isDone
        else { return }
        sessions[index].isClosing = true
        sessions.markFlushing(index)
        hasMoreWork = true
    }

    /// Copies in bytes that a client sent.
    public mutating func receive(
        _ bytes: Span<UInt8>, from session: SessionID, now: ClockReading
    ) {
        guard let index = sessions.index(of: session) else { return }
        sessions[index].input.append(bytes)
        accept(bytes.count, index, now: now)
    }

    private mutating func accept(_ count: Int, _ index: Int, now: ClockReading) {
        begin(now)
        node.diagnostics.count(.clientReads)
        node.diagnostics.count(.clientBytesReceived, count)
        node.applyAllowance.tookUp(count)
        run(index, now: now, mayRead: true)
        let held = sessions[index].input.count
        if held > node.configuration.clientQueryBufferLimit {
            node.log(
                .warning,
                "client-closed addr=\(sessions[index].address) reason=\"query buffer limit\" bytes=\(held)"
            )
            sessions[index].isClosing = true
            sessions[index].input.removeAll(keepingCapacityUpTo: 0)
            sessions[index].cursor = 0
            sessions.markFlushing(index)
        }
    }

    /// Number of output bytes of the session. The host sends them with `writeOutput` or
    /// `takeOutput`.
    public func output(of session: SessionID) -> Int {
        sessions.index(of: session).map { sessions[$0].output.count } ?? 0
    }

    /// Lends the session's output to `body`, which returns how many bytes it wrote.
    public mutating func writeOutput(of session: SessionID, _ body: (Span<UInt8>) -> Int) {
        guard let index = sessions.index(of: session), !sessions[index].output.isEmpty else {
            return
        }
        let written = body(sessions[index].output.readable)
        node.diagnostics.count(.clientWrites)
        node.diagnostics.count(.clientBytesSent, written)
        sessions[index].output.consume(written)
        if written > 0 { sessions[index].hasRead = true }
        if sessions[index].output.isEmpty {
            sessions[index].output.removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes)
        }
        outputShrank(index)
        closeIfDone(index)
    }

    /// Lets a session continue that was held because of its unsent output, once there is room
    /// again.
    private mutating func outputShrank(_ index: Int) {
        node.clients.account(&sessions[index])
        if sessions[index].unsentBytes == 0 {
            sessions[index].outputAllowance = EngineLimits.heldOutputBytesMax
        }
        guard sessions[index].isOutputHeld, !sessions[index].isClosing,
            sessions[index].unsentBytes <= sessions[index].outputAllowance
        else { return }
        sessions[index].isOutputHeld = false
        sessions.markReady(index)
        hasMoreWork = true
    }

    /// Moves the rest of the session's output out, for the host to queue.
    public mutating func takeOutput(of session: SessionID) -> ByteBuffer {
        guard let index = sessions.index(of: session) else { return ByteBuffer() }
        node.diagnostics.count(.clientWrites)
        node.diagnostics.count(.clientBytesSent, sessions[index].output.count)
        return sessions[index].output.take()
    }

    /// Reports how many bytes the host has queued for the session.
    public mutating func outputQueued(_ bytes: Int, for session: SessionID, now: ClockReading) {
        guard let index = sessions.index(of: session) else { return }
        if bytes < sessions[index].queuedInHost { sessions[index].hasRead = true }
        sessions[index].queuedInHost = bytes
        // Check this even if the queue did not shrink: what `takeOutput` moved may have been sent
        // already.
        outputShrank(index)
        boundOutput(index, now: now)
        closeIfDone(index)
    }

    /// Enforces `client-output-buffer-limit`: the hard limit at once, the soft limit after
    /// `softSeconds`.
    mutating func boundOutput(_ index: Int, now: ClockReading) {
        let limits = node.configuration.clientOutputBufferLimit
        let limit = sessions[index].subscriptions == nil ? limits.normal : limits.pubsub
        let bytes = sessions[index].unsentBytes
        let isAboveSoft = limit.softBytes > 0 && bytes > limit.softBytes
        if !isAboveSoft { sessions[index].softLimitSince = nil }
        if isAboveSoft, sessions[index].softLimitSince == nil {
            sessions[index].softLimitSince = now.boot
        }
        let lasted = sessions[index].softLimitSince.map { now.boot - $0 } ?? .seconds(0)
        let isOver =
            (limit.hardBytes > 0 && bytes > limit.hardBytes)
            || (isAboveSoft && lasted > .seconds(Int64(min(limit.softSeconds, Int(Int32.max)))))
        guard isOver else { return }
        node.drop(&sessions[index], reason: .outputLimit)
    }

    /// Enforces the soft limit for clients that have stopped reading: no event comes from these.
    mutating func boundSilentOutput(now: ClockReading) {
        for index in sessions.openIndices
        where sessions[index].softLimitSince != nil && !sessions[index].isClosing {
            boundOutput(index, now: now)
        }
    }

    /// Enforces `timeout`: closes clients that were silent for that long and wait for nothing.
    mutating func closeIdle(now: ClockReading) {
        guard node.configuration.timeoutSeconds > 0 else { return }
        let limit = now.boot - .seconds(Int64(node.configuration.timeoutSeconds))
        for index in sessions.openIndices
        where sessions[index].lastActive < limit && sessions[index].wait == .nothing
            && !sessions[index].isClosing && sessions[index].subscriptions == nil
            && !node.monitors.clients.contains(sessions[index].id)
        {
            sessions[index].isClosing = true
            sessions.markFlushing(index)
        }
    }

    /// Stops reading from a session that cannot continue and has enough input buffered.
    ///
    /// A client that waits for an element is read on, up to `client-query-buffer-limit`, as in Redis. The end of its
    /// connection arrives behind its requests, and until that is seen it would be given elements.
    mutating func pauseOrResume(_ index: Int) {
        let waits =
            sessions[index].wait != .nothing || sessions[index].blockedSince != nil
            || sessions[index].unsentBytes > sessions[index].outputAllowance
        let isFull =
            waits && !sessions[index].parser.isBig
            && sessions[index].input.count > EngineLimits.heldInputBytesMax
            && !waitsForElement(index)
        guard isFull != sessions[index].isPaused, !sessions[index].inputHasEnded else { return }
        sessions[index].isPaused = isFull
        if isFull {
            outbox.sessionsToPause.append(sessions[index].id)
        } else {
            outbox.sessionsToResume.append(sessions[index].id)
        }
    }

    /// Checks the leases against a clock reading taken after the turn's reads. If one has expired,
    /// drops the replies that relied on leases; the sessions then queue these reads instead.
    mutating func confirmLeaseReads(now: ClockReading) {
        let holds = node.confirmLeases(now: now)
        node.diagnostics.commands.endTurn(now: now.boot, leasesHold: holds)
        defer { node.waiting.leaseReadsSettled() }
        // Loop over indices: a `for` over the elements allocates once per loop in debug builds.
        for at in node.waiting.leaseReaders.indices {
            let id = node.waiting.leaseReaders[at]
            guard let index = sessions.index(of: id), let mark = sessions[index].leaseMark else {
                continue
            }
            sessions[index].leaseMark = nil
            if holds {
                let executed = sessions[index].cursor
                sessions[index].input.consume(executed)
                sessions[index].cursor = 0
                if sessions[index].input.isEmpty {
                    sessions[index].input.removeAll(
                        keepingCapacityUpTo: EngineLimits.idleBufferBytes)
                } else {
                    sessions.markReady(index)
                }
                closeIfDone(index)
            } else {
                node.diagnostics.count(.leaseReadsTakenBack)
                // A session that was closed in the meantime may have less output than at its mark.
                let kept = min(mark.output, sessions[index].output.count)
                sessions[index].output.truncate(to: kept)
                sessions[index].cursor = min(mark.cursor, sessions[index].input.count)
                sessions[index].search = WriteSearch()
                sessions[index].replyMode = mark.replyMode
                sessions[index].parsed = false
                sessions[index].parser.reset()
                sessions.markReady(index)
            }
        }
    }
}
