public import Bytes
internal import Commands
internal import Configuration
public import NodeCore
public import PeerProtocol
internal import RESP
public import Raft
public import Replication
public import Routing

/// Replies to the commands of this node's clients, from its own replicas, from peers and from the coordinator.
extension Clients {
    /// Delivers a reply to the session that waits for it.
    public mutating func deliver(
        _ group: GroupID, _ queue: OriginQueue, sequence: UInt64, status: ReplyStatus,
        reply: Span<UInt8>, _ router: inout Router, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) {
        switch status {
        case .skipped: return router.sendSkippedAgain(group, sequence, replicas, context)
        case .waits:
            router.routes[group].noteWaiting(sequence, reply)
            // Its socket must be read again: see `pauseOrResume`.
            if let id = router.routes[group].blocked[sequence]?.session,
                let index = sessions.index(of: id), sessions[index].input.isPaused
            {
                sessions.markReady(index)
            }
            return
        case .unserved:
            guard let reply = router.unservedReply(group, sequence, reply) else { return }
            return deliver(
                group, queue, sequence: sequence, status: .complete, reply: reply.span, &router,
                replicas, &context)
        case .moved, .returned:
            if keepMoved(
                group, queue, sequence, isReturned: status == .returned, reply, &router, &context)
            {
                return
            }
        default: break
        }
        let ahead = Announcement.bytes(aheadOf: reply)
        guard
            let (index, ticket) = receiver(
                group, queue, sequence: sequence, status: status, reply: reply, ahead, &router,
                &context)
        else { return }
        sessions[index].respond(reply.extracting(ahead..<reply.count), to: ticket)
        context.clientMemory.account(&sessions[index])
    }

    /// Delivers a large reply, without copying it if the session has no other output.
    public mutating func deliver(
        _ group: GroupID, _ queue: OriginQueue, sequence: UInt64, moving reply: inout ByteBuffer,
        _ router: inout Router, _ context: inout NodeContext
    ) {
        let ahead = Announcement.bytes(aheadOf: reply.readable)
        guard
            let (index, ticket) = receiver(
                group, queue, sequence: sequence, status: .complete, reply: reply.readable, ahead,
                &router, &context)
        else { return }
        if ahead > 0 { reply.consume(ahead) }
        sessions[index].respond(moving: &reply, to: ticket)
        context.clientMemory.account(&sessions[index])
    }

    /// Finds the session that a reply must still be written to, and updates everything else that
    /// depends on the reply. Returns nil when there is nothing left to write.
    ///
    /// - Parameter ahead: the length in bytes of the script calls and messages (`Announcement`) that precede the reply.
    private mutating func receiver(
        _ group: GroupID, _ queue: OriginQueue, sequence: UInt64, status: ReplyStatus,
        reply: Span<UInt8>, _ ahead: Int, _ router: inout Router, _ context: inout NodeContext
    ) -> (index: Int, ticket: UInt32)? {
        if router.followsMovedRead(group, queue, sequence),
            keepMoved(group, queue, sequence, isReturned: true, reply, &router, &context)
        {
            return nil
        }
        offerToCommandLog(group, queue, sequence, replyBytes: reply.count - ahead, router, &context)
        let item = router.routes[group].respond(
            queue, sequence, waitLimit: context.configuration.queueWaitLimit, now: context.now.boot)
        guard let item else {
            // A duplicate: both the leader and this node's own log deliver the reply.
            context.diagnostics.commands.stepForOthers()
            return nil
        }
        if let round = item.session.round {
            router.respond(round: round, of: group, status, reply, context)
            return nil
        }
        if let number = item.session.request {
            if let waiter = dispatcher.feeds.requests.end(number, status, reply) { wake(waiter) }
            return nil
        }
        return receiver(
            of: item, group, status: status == .returned ? .moved : status, reply: reply, ahead,
            &context)
    }

    /// Call before a command leaves its queue, which has its arguments.
    @inline(__always)
    private func offerToCommandLog(
        _ group: GroupID, _ queue: OriginQueue, _ sequence: UInt64, replyBytes: Int,
        _ router: borrowing Router, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        router.routes[group].lend(queue, sequence) { item in
            item.command != CommandStatistics.none && item.command != Dispatcher.execID
                && context.diagnostics.commandLog.wants(
                    Int(item.command), waited: now - item.queuedAt, replyBytes: replyBytes,
                    of: item.session)
        } _: { item, bytes in
            let call = CommandLog.Call(
                of: item.session, since: item.queuedAt, repliedAt: now, replyBytes: replyBytes,
                isLogged: queue == .writes,
                tag: sessions.index(of: item.session).flatMap {
                    sessions[$0].info.tags[item.ticket]
                })
            context.diagnostics.commandLog.add(call) { words in
                var reader = ByteReader(bytes)
                guard let command = try? LoggedCommand(from: &reader),
                    !command.flags.contains(.large)
                else {
                    return CommandLog.abbreviate(item.command, executing: [], into: &words)
                }
                CommandLog.abbreviate(encoded: command.arguments, into: &words)
            }
        }
    }

    /// The same for EXEC and for cross-group commands, whose arguments are in no queue.
    private mutating func offerToCommandLog(
        _ item: CommandQueue.Item, _ index: Int, replyBytes: Int, _ context: inout NodeContext
    ) {
        let (abbreviated, now) = (
            exchange(&sessions[index].pipeline.abbreviated, with: []), context.now.boot
        )
        guard item.command == Dispatcher.execID || !abbreviated.isEmpty,
            context.diagnostics.commandLog.wants(
                Int(item.command), waited: now - item.queuedAt, replyBytes: replyBytes,
                of: item.session)
        else { return }
        let call = CommandLog.Call(
            of: item.session, since: item.queuedAt, repliedAt: now, replyBytes: replyBytes,
            isLogged: !Self.isRead(item.command), tag: sessions[index].info.tags[item.ticket])
        let executing = sessions[index].pipeline.executing
        context.diagnostics.commandLog.add(call) {
            if abbreviated.isEmpty {
                CommandLog.abbreviate(item.command, executing: executing, into: &$0)
            } else {
                $0.append(abbreviated)
            }
        }
    }

    /// Like `receiver` above, for a command that is already dequeued.
    mutating func receiver(
        of item: CommandQueue.Item, _ group: GroupID, status: ReplyStatus,
        reply response: Span<UInt8>,
        _ ahead: Int, _ context: inout NodeContext
    ) -> (index: Int, ticket: UInt32)? {
        let index = sessions.index(of: item.session)
        let reply = response.extracting(ahead..<response.count)
        if ahead > 0 {
            var transaction: TransactionQueue?
            if let index { transaction = sessions[index].pipeline.completing }
            dispatcher.announce(response.extracting(0..<ahead), within: transaction, &context)
            if let index {
                dispatcher.auditScriptCalls(of: &sessions[index], &context)
            } else {
                for count in dispatcher.gate.scriptCalls {
                    dispatcher.gate.audit.record(count, of: nil, context)
                    OperatorActions.log(count, of: nil, &context)
                }
                (dispatcher.gate.scriptDenials, dispatcher.gate.scriptCalls) = ([], [])
            }
        }
        if let index, let script = sessions[index].pipeline.observedScript,
            script.ticket == item.ticket
        {
            sessions[index].pipeline.observedScript = nil
            dispatcher.habits.note(script.slot, ahead: response.extracting(0..<ahead))
        }
        if let index, status == .tooLong {
            dispatcher.drop(&sessions[index], reason: .longReply, &context)
            return nil
        }
        if let index, sessions[index].pipeline.gather != nil {
            deliverPart(group, index, status: status, reply: reply, &context)
            return nil
        }
        if let index { sessions[index].pipeline.inProgress.end(group) }
        let error: String? =
            switch status {
            case .complete, .tooLong: nil
            case .evicted: "UNCERTAIN The command was executed at most once, its reply is lost"
            case .moved, .returned: "TRYAGAIN The slot moved, the command was not executed"
            case .piece, .skipped, .waits, .unserved: invariantFailed("no reply was delivered")
            }
        let kind =
            error.map { context.diagnostics.commands.judge(error: $0) }
            ?? context.diagnostics.commands.judge(reply)
        guard let index else {
            // The client is gone, but its command was executed.
            context.diagnostics.commands.replied(
                item.command, kind, since: item.queuedAt, now: context.now.boot)
            return nil
        }
        if group == .undetermined || item.command == Dispatcher.execID {
            offerToCommandLog(item, index, replyBytes: reply.count, &context)
        }
        // Large commands and transactions start with nothing else in flight, so they are always the oldest.
        let isOldest = item.ticket == sessions[index].pipeline.order.next
        context.diagnostics.commands.replied(
            item.command, kind,
            since: (isOldest ? sessions[index].pipeline.startedAt.take() : nil) ?? item.queuedAt,
            now: context.now.boot)
        if isOldest, !sessions[index].pipeline.executing.isEmpty {
            dispatcher.countTransaction(
                &sessions[index], error == nil ? reply : reply.extracting(0..<0), &context)
        }
        sessions.markFlushing(index)
        sessions.markReady(index)
        guard let error else { return (index, item.ticket) }
        sessions[index].respond(error: error, to: item.ticket)
        return nil
    }

    private mutating func deliverPart(
        _ group: GroupID, _ index: Int, status: ReplyStatus, reply: Span<UInt8>,
        _ context: inout NodeContext
    ) {
        if status == .moved { sessions[index].pipeline.gatheredElsewhere(group) }
        let part =
            status == .complete && !reply.isEmpty
            ? reply.copied
            : Array("-UNCERTAIN The command was executed at most once, its reply is lost\r\n".utf8)
        sessions[index].pipeline.gathered(part, of: group)
        context.clientMemory.account(&sessions[index])
        if sessions[index].pipeline.gather?.remaining == 0 { sessions.markReady(index) }
    }

    /// Advances the coordinator, and delivers the replies of its finished jobs.
    public mutating func runCoordinator(
        _ router: inout Router, _ replicas: inout LocalReplicas, _ context: inout NodeContext
    ) {
        let subscriptions = dispatcher.bus.pubsub
        let replies = router.runCoordinator(&replicas, &context) {
            subscriptions.countReceivers(of: $0, $1)
        }
        for (item, reply) in replies {
            let ahead = Announcement.bytes(aheadOf: reply.span)
            guard
                let (index, ticket) = receiver(
                    of: item, .undetermined, status: .complete, reply: reply.span, ahead, &context
                )
            else { continue }
            sessions[index].pipeline.job = nil
            sessions[index].respond(reply.span.extracting(ahead..<reply.count), to: ticket)
            context.clientMemory.account(&sessions[index])
        }
    }
}

/// Commands that wait longer than `request-timeout` get an error that says whether they may have been executed.
///
/// - `-CLUSTERDOWN`: the command never left this node, or was only a read. It was not executed, and
///   never will be.
/// - `-UNCERTAIN`: the command was sent to a leader, and no reply came. It may have been executed.
/// - `-TRYAGAIN`: a read waited in the log of a live leader, usually for a locked key.
extension Clients {
    static let downError = Router.downError

    static let uncertainError = Router.uncertainError

    mutating func expireWaiting(
        _ router: inout Router, _ replicas: inout LocalReplicas, _ context: inout NodeContext
    ) {
        var limit = context.now.boot - context.configuration.requestTimeout
        // Replies that came while this process was suspended have yet to be read.
        if limit < resumedAt { limit = Instant(nanoseconds: .min) }
        for group in router.routes.active {
            expireWaiting(for: group, since: limit, &router, &replicas, &context)
        }
        let refused = dispatcher.waiting.retryBlocked(
            &sessions, refusal: Self.downError, since: limit, now: context.now.boot)
        context.diagnostics.count(.timedOutCommands, refused)
        expireMoved(since: limit, &router, &context)
        router.tickCoordinator(givingUpSince: limit, &context)
    }

    /// Times out the commands that have waited for a group since `limit` or longer.
    private mutating func expireWaiting(
        for group: GroupID, since limit: Instant, _ router: inout Router,
        _ replicas: inout LocalReplicas, _ context: inout NodeContext
    ) {
        expireBlocked(group, since: limit, &router, &context)
        while let (item, neverSent) = router.giveUpOldest(group, queuedBefore: limit, &replicas) {
            timeOut(
                item.session, item.ticket, of: group,
                neverSent
                    ? Self.downError : timeoutError(ofLogged: item, in: group, router, context),
                command: item.command, since: item.queuedAt, &router, &context)
        }
        while let item = router.routes[group].giveUpRead(queuedBefore: limit) {
            timeOut(
                item.session, item.ticket, of: group, Self.downError, command: item.command,
                since: item.queuedAt, &router, &context)
        }
        // Without its reference in the log, a large command is certainly not executed.
        for large in router.routes[group].giveUpLarge(since: limit) {
            timeOut(
                large.session, large.ticket, of: group,
                large.isGivenUp ? ReplicatedState.givenUpError : Self.downError,
                command: large.tableID, since: limit, &router, &context)
        }
    }

    /// Fails the commands that wait for a group which the cluster no longer has.
    public mutating func groupRetired(
        _ group: GroupID, _ router: inout Router, _ replicas: inout LocalReplicas,
        _ context: inout NodeContext
    ) {
        router.routes[group].endAllWaits(now: context.now.boot)
        expireWaiting(for: group, since: context.now.boot, &router, &replicas, &context)
    }

    /// Fails the reads that were queued for a dropped replica. There are few, since its removal began a while ago.
    public mutating func replicaDropped(
        _ group: GroupID, _ router: inout Router, _ context: inout NodeContext
    ) {
        for item in router.routes[group].takeReplicaReads() {
            timeOut(
                item.session, item.ticket, of: group, Self.droppedError, command: item.command,
                since: item.queuedAt, &router, &context)
        }
    }

    private static let droppedError =
        "TRYAGAIN The group's data has moved to other nodes, the command was not executed"

    /// Whether the command with this table id has no side effects, so that a timeout leaves nothing uncertain.
    static func isRead(_ command: UInt16) -> Bool {
        guard command != CommandStatistics.none else { return false }
        let spec = CommandTable.all[Int(command)]
        // Read-only scripts can publish.
        return spec.flags.contains(.readonly) && spec.script == nil
    }

    /// Whether the command is an EXEC whose replicated commands are all reads.
    private func isReadOnlyTransaction(_ item: CommandQueue.Item) -> Bool {
        guard item.command == Dispatcher.execID, let index = sessions.index(of: item.session),
            item.ticket == sessions[index].pipeline.order.next
        else { return false }
        // The node's own commands are not counted, and run only after a reply.
        return sessions[index].pipeline.executing.allSatisfy {
            $0 == CommandStatistics.none || Self.isRead($0)
                || LoggedTransaction.isServable(CommandTable.all[Int($0)])
        }
    }

    /// The timeout error for a command that was sent to the log. Reads go through the log when they hit a lock, or sit
    /// between pipelined writes.
    private func timeoutError(
        ofLogged item: CommandQueue.Item, in group: GroupID, _ router: borrowing Router,
        _ context: borrowing NodeContext
    )
        -> String
    {
        guard Self.isRead(item.command) || isReadOnlyTransaction(item) else {
            return Self.uncertainError
        }
        guard let leader = router.routes[group].target?.node,
            leader == context.id || context.liveness.isUp(leader, now: context.now.boot)
        else { return Self.downError }
        return
            "TRYAGAIN The read timed out behind a transaction that locks its keys, or an earlier write"
    }

    mutating func timeOut(
        _ session: SessionID, _ ticket: UInt32, of group: GroupID, _ error: String, command: UInt16,
        since: Instant, _ router: inout Router, _ context: inout NodeContext
    ) {
        if let round = session.round {
            router.timeOut(round: round, of: group, wasSent: error != Self.downError)
            return
        }
        if let number = session.request {
            if let waiter = dispatcher.feeds.requests.end(number, .error(error)) { wake(waiter) }
            return
        }
        context.diagnostics.count(.timedOutCommands)
        refuse(session, ticket, of: group, error, command: command, since: since, &context)
    }

    /// Fails an in-flight command with an error.
    mutating func refuse(
        _ session: SessionID, _ ticket: UInt32, of group: GroupID, _ error: String, command: UInt16,
        since: Instant, _ context: inout NodeContext
    ) {
        guard let index = sessions.index(of: session) else { return }
        if sessions[index].pipeline.gather != nil {
            sessions[index].pipeline.gathered(Array("-\(error)\r\n".utf8), of: group)
        } else {
            let isOldest = ticket == sessions[index].pipeline.order.next
            context.diagnostics.commands.replied(
                command, context.diagnostics.commands.judge(error: error),
                since: (isOldest ? sessions[index].pipeline.startedAt.take() : nil) ?? since,
                now: context.now.boot)
            if isOldest { sessions[index].pipeline.executing = [] }
            sessions[index].pipeline.inProgress.end(group)
            sessions[index].respond(error: error, to: ticket)
        }
        sessions.markFlushing(index)
        sessions.markReady(index)
    }
}
