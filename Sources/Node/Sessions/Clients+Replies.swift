internal import AccessControl
public import Bytes
internal import Commands
public import NodeCore
public import PeerProtocol
internal import PubSub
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
            router.routes[group].blocked.noteWaiting(sequence, reply)
            // Its socket must be read again: see `pauseOrResume`.
            if let id = router.routes[group].blocked[sequence]?.session,
                let index = sessions.index(of: id), sessions[index].input.isPaused
            {
                sessions.markReady(index)
            }
            return
        case .offered: return router.routes[group].blocked.acceptOffer(sequence)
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
        if sessions[index].flow.isDiscarding { sessions[index].discardOutput() }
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
            queue, sequence, waitLimit: context.queueWaitLimit, now: context.now.boot)
        guard let item else {
            // A duplicate: both the leader and this node's own log deliver the reply.
            context.diagnostics.commands.stepForOthers()
            return nil
        }
        if queue == .writes || queue == .waiters, context.cluster.keepsLongReplies {
            router.routes[group].confirmReply(
                bytes: status == .tooLong ? nil : reply.count, now: context.now.boot)
        }
        if let round = item.session.round {
            router.respond(round: round, of: group, status, reply, context)
            return nil
        }
        if let number = item.session.request {
            if let waiter = router.requests.end(number, status, reply) { wake(waiter) }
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

    /// Offers an EXEC or a cross-group command to the command log. The arguments of these commands are in no queue.
    private mutating func offerToCommandLog(
        _ item: CommandQueue.Item, _ index: Int, replyBytes: Int, _ context: inout NodeContext
    ) {
        let abbreviated = exchange(&sessions[index].pipeline.abbreviated, with: [])
        let now = context.now.boot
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
        dispatcher.keyProfile?.noteReply(bytes: reply.count, to: item.session, ticket: item.ticket)
        var hasEffect = false
        if ahead > 0 {
            var transaction: TransactionQueue?
            if let index { transaction = sessions[index].pipeline.completing }
            let calls = dispatcher.announce(
                response.extracting(0..<ahead), within: transaction, &context)
            hasEffect = calls.hasEffect
            if let index {
                dispatcher.audit(calls, of: &sessions[index], &context)
            } else {
                for count in calls.counts { dispatcher.gate.audit.record(count, of: nil, &context) }
            }
        }
        if let index, let script = sessions[index].pipeline.observedScript,
            script.ticket == item.ticket
        {
            sessions[index].pipeline.observedScript = nil
            dispatcher.habits.note(script.slot, hasEffect: hasEffect)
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
            case .piece, .skipped, .waits, .offered, .unserved:
                invariantFailed("no reply was delivered")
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
        if status == .moved { sessions[index].pipeline.gather?.staleGroups.append(group) }
        let part =
            status == .complete && !reply.isEmpty
            ? reply.copied
            : Array("-UNCERTAIN The command was executed at most once, its reply is lost\r\n".utf8)
        sessions[index].pipeline.gather?.add(part, of: group)
        context.clientMemory.account(&sessions[index])
        if sessions[index].pipeline.gather?.remaining == 0 { sessions.markReady(index) }
    }

    /// Advances the coordinator, and delivers the replies of its finished jobs.
    public mutating func runCoordinator(
        _ router: inout Router, _ reads: inout ReadAccess, _ context: inout NodeContext
    ) {
        let subscriptions = dispatcher.bus.pubsub
        let replies = router.runCoordinator(&reads, &context) {
            subscriptions.countReceivers(of: $0, $1)
        }
        for (item, reply) in replies {
            if let index = sessions.index(of: item.session),
                let batch = sessions[index].pipeline.batch.take()
            {
                finish(batch, item, reply, of: index, &router, &context)
                continue
            }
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
