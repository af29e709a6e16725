internal import Bytes
internal import Commands
internal import Configuration
internal import DequeModule
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

/// Answers to the commands of this node's clients.
extension NodeState {
    mutating func fragmentApplied(
        _ group: GroupID, command: UInt64, upTo offset: UInt64, now: ClockReading
    ) {
        routes[group].confirmLarge(command, upTo: offset, now: now.boot)
    }

    mutating func receiveReplies(
        _ reader: inout ByteReader, group: GroupID, queue: OriginQueue, stream: UInt64,
        link: LinkID, _ sessions: inout SessionTable, now: ClockReading
    ) throws(DecodeError) {
        while reader.remaining > 0 {
            let record = try ReplyRecord(from: &reader)
            guard
                try routes[group].wantsAnswer(to: record.sequence, in: queue, stream: stream)
            else { continue }
            guard record.status == .piece || record.offset > 0 else {
                deliver(
                    group, queue, sequence: record.sequence, status: record.status,
                    reply: record.bytes, &sessions, now: now)
                continue
            }
            // An earlier leader may still be sending its answers, and would break into this one's.
            guard isLeader(of: group, at: link),
                routes[group].add(record, to: queue, from: link, now: now.boot),
                record.status != .piece
            else { continue }
            var whole = routes[group].takeReply(queue)
            deliver(
                group, queue, sequence: record.sequence, moving: &whole, &sessions, now: now)
        }
    }

    /// Whether the link leads to the node to which a group's commands are sent.
    private func isLeader(of group: GroupID, at link: LinkID) -> Bool {
        guard let target = routes[group].target, let index = peers.links.index(to: target.node)
        else { return false }
        return peers.links[index].id == link
    }

    mutating func receiveRefusal(
        _ reader: inout ByteReader, group: GroupID, now: ClockReading
    ) throws(DecodeError) {
        let refused = try ForwardRefusedFrame(from: &reader)
        guard routes[group].target?.term == refused.term,
            refused.stream == routes[group].writes.stream
                || refused.stream == routes[group].reads.stream
                || refused.stream == routes[group].followerReads.stream
        else { return }
        retry(group, now: now)
    }

    /// Delivers an answer to the session that waits for it.
    mutating func deliver(
        _ group: GroupID, _ queue: OriginQueue, sequence: UInt64, status: ReplyStatus,
        reply: Span<UInt8>, _ sessions: inout SessionTable, now: ClockReading
    ) {
        switch status {
        case .skipped: return sendSkippedAgain(group, sequence, now: now)
        case .waits:
            routes[group].noteWaiting(sequence, reply)
            // Its socket must be read again: see `pauseOrResume`.
            if let id = routes[group].blocked[sequence]?.session,
                let index = sessions.index(of: id), sessions[index].isPaused
            {
                sessions.markReady(index)
            }
            return
        case .unserved:
            guard let reply = unservedReply(group, sequence, reply) else { return }
            return deliver(
                group, queue, sequence: sequence, status: .complete, reply: reply.span, &sessions,
                now: now)
        case .moved, .returned:
            if keepMoved(
                group, queue, sequence, isReturned: status == .returned, reply, &sessions, now: now)
            {
                return
            }
        default: break
        }
        let ahead = Announcement.bytes(aheadOf: reply)
        guard
            let (index, ticket) = receiver(
                group, queue, sequence: sequence, status: status, answer: reply, ahead, &sessions,
                now: now)
        else { return }
        sessions[index].answer(reply.extracting(ahead..<reply.count), to: ticket)
        clients.account(&sessions[index])
    }

    /// Delivers a long answer, which is not copied if the session has no other output.
    mutating func deliver(
        _ group: GroupID, _ queue: OriginQueue, sequence: UInt64,
        moving reply: inout ByteBuffer, _ sessions: inout SessionTable, now: ClockReading
    ) {
        let ahead = Announcement.bytes(aheadOf: reply.readable)
        guard
            let (index, ticket) = receiver(
                group, queue, sequence: sequence, status: .complete, answer: reply.readable, ahead,
                &sessions, now: now)
        else { return }
        if ahead > 0 { reply.consume(ahead) }
        sessions[index].answer(moving: &reply, to: ticket)
        clients.account(&sessions[index])
    }

    /// Finds the session that an answer must still be written to, and updates everything else that
    /// depends on the answer. Returns nil when there is nothing left to write.
    ///
    /// - Parameter ahead: how many bytes of the answer are calls and messages of scripts, in front of the reply.
    private mutating func receiver(
        _ group: GroupID, _ queue: OriginQueue, sequence: UInt64, status: ReplyStatus,
        answer: Span<UInt8>, _ ahead: Int, _ sessions: inout SessionTable, now: ClockReading
    ) -> (index: Int, ticket: UInt32)? {
        if followsMovedRead(group, queue, sequence),
            keepMoved(group, queue, sequence, isReturned: true, answer, &sessions, now: now)
        {
            return nil
        }
        let item = routes[group].answer(
            queue, sequence, waitLimit: configuration.queueWaitLimit, now: now.boot)
        guard let item else {
            // This answer came before: both the leader and this node's own log deliver it.
            diagnostics.commands.stepForOthers()
            return nil
        }
        if let round = item.session.round {
            self.answer(round: round, of: group, status, answer)
            return nil
        }
        return receiver(
            of: item, group, status: status == .returned ? .moved : status, answer: answer, ahead,
            &sessions, now: now)
    }

    /// The same for a command that has left its queue.
    mutating func receiver(
        of item: CommandQueue.Item, _ group: GroupID, status: ReplyStatus, answer: Span<UInt8>,
        _ ahead: Int, _ sessions: inout SessionTable, now: ClockReading
    ) -> (index: Int, ticket: UInt32)? {
        let index = sessions.index(of: item.session)
        let reply = answer.extracting(ahead..<answer.count)
        if ahead > 0 {
            var transaction: TransactionQueue?
            if let index { transaction = sessions[index].completing }
            announce(answer.extracting(0..<ahead), within: transaction, now: now)
        }
        if let index, status == .tooLong {
            drop(&sessions[index], reason: .longAnswer)
            return nil
        }
        if let index, sessions[index].gather != nil {
            deliverPart(group, index, status: status, reply: reply, &sessions)
            return nil
        }
        if let index { sessions[index].underWay.end(group) }
        let error: String? =
            switch status {
            case .complete, .tooLong: nil
            case .evicted: "UNCERTAIN The command was executed at most once, its reply is lost"
            case .moved, .returned: "TRYAGAIN The slot moved, the command was not executed"
            case .piece, .skipped, .waits, .unserved: invariantFailed("no answer was delivered")
            }
        let kind =
            error.map { diagnostics.commands.judge(error: $0) } ?? diagnostics.commands.judge(reply)
        guard let index else {
            // The client is gone, but its command was executed.
            diagnostics.commands.answered(item.command, kind, since: item.queuedAt, now: now.boot)
            return nil
        }
        // Large commands and transactions begin alone, so only the oldest command can be one.
        let isOldest = item.ticket == sessions[index].order.next
        diagnostics.commands.answered(
            item.command, kind,
            since: (isOldest ? sessions[index].startedAt.take() : nil) ?? item.queuedAt,
            now: now.boot)
        if isOldest, !sessions[index].executing.isEmpty {
            countTransaction(&sessions[index], error == nil ? reply : reply.extracting(0..<0))
        }
        sessions.markFlushing(index)
        sessions.markReady(index)
        guard let error else { return (index, item.ticket) }
        sessions[index].answer(error: error, to: item.ticket)
        return nil
    }

    /// Counts the commands of a transaction, each by its part of the reply.
    private mutating func countTransaction(_ session: inout Session, _ reply: Span<UInt8>) {
        var commands: [UInt16] = []
        swap(&commands, &session.executing)
        var elements = ReplyElements(of: reply)
        for command in commands {
            guard let element = elements.next() else { return }
            guard command != CommandStatistics.none else { continue }
            diagnostics.commands.answeredWithin(command, diagnostics.commands.judge(element))
        }
    }

    private mutating func deliverPart(
        _ group: GroupID, _ index: Int, status: ReplyStatus, reply: Span<UInt8>,
        _ sessions: inout SessionTable
    ) {
        if status == .moved { sessions[index].gatheredElsewhere(group) }
        let part =
            status == .complete && !reply.isEmpty
            ? reply.copied
            : Array("-UNCERTAIN The command was executed at most once, its reply is lost\r\n".utf8)
        sessions[index].gathered(part, of: group)
        clients.account(&sessions[index])
        if sessions[index].gather?.remaining == 0 { sessions.markReady(index) }
    }
}
