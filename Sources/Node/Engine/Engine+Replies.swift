internal import Bytes
internal import Clients
internal import Groups
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication
internal import Routing

/// Takes replies to their origins: from this node's replicas to its clients and to peers, and from peers to its clients.
extension Engine {
    /// Delivers what a replica has replied: to this node's sessions and, as leader, to the other origins.
    mutating func distributeReplies(of group: GroupID) {
        var answers = Answers()
        swap(&answers, &spareAnswers)
        groups.replicas[group].takeAnswers(&answers)
        let (isLeader, own) = (groups.replicas[group].isLeader, context.origin)
        // Bytes that were removed from the front.
        var gone = 0
        for at in answers.list.indices {
            let answer = answers.list[at]
            let (start, end) = (answer.start - gone, answer.start - gone + answer.count)
            invariant(start >= 0, "a reply's bytes went with the one before it")
            if answer.origin != own {
                context.diagnostics.commands.stepForOthers()
                guard isLeader else { continue }
            }
            if answer.count >= EngineLimits.movedAnswerBytes, answer.status == .complete {
                var long = answers.bytes.takeOut(start..<end)
                gone += end
                deliver(answer, moving: &long, of: group)
            } else if answer.origin == own {
                clients.deliver(
                    group, answer.queue, sequence: answer.sequence, status: answer.status,
                    reply: answers.bytes.readable.extracting(start..<end), &router, groups.replicas,
                    &context)
            } else {
                peers.reply(
                    Self.frame(for: answer.queue), of: group, sequence: answer.sequence,
                    order: answer.order,
                    status: answer.status, answers.bytes.readable.extracting(start..<end),
                    to: answer.origin)
            }
        }
        for at in answers.fragments.indices { acknowledge(answers.fragments[at], of: group) }
        answers.removeAll()
        swap(&answers, &spareAnswers)
    }

    /// Delivers a long reply without copying it.
    private mutating func deliver(
        _ answer: Answer, moving bytes: inout ByteBuffer, of group: GroupID
    ) {
        if answer.origin == context.origin {
            return clients.deliver(
                group, answer.queue, sequence: answer.sequence, moving: &bytes, &router, &context)
        }
        context.clientMemory.addPeerAnswer(bytes.count)
        peers.reply(
            Self.frame(for: answer.queue), of: group, sequence: answer.sequence,
            order: answer.order, moving: &bytes,
            to: answer.origin)
    }

    private static func frame(for queue: OriginQueue) -> PeerFrameKind {
        switch queue {
        case .writes: .reply
        case .waiters: .waiterReply
        case .reads, .followerReads, .placedReads: .readReply
        }
    }

    private mutating func acknowledge(_ fragment: AppliedFragment, of group: GroupID) {
        let peer = NodeID(fragment.origin.node)
        if fragment.origin == context.origin {
            router.fragmentApplied(group, command: fragment.command, upTo: fragment.upTo, context)
        } else if groups.replicas[group].isLeader, peers.origin(of: peer) == fragment.origin {
            let header = FragmentHeader(command: fragment.command, offset: fragment.upTo)
            peers.send(.fragmentApplied, of: group, to: peer, in: .client) {
                header.encode(into: &$0)
            }
        }
    }

    /// Delivers the replies in a peer's frame.
    mutating func receiveReplies(
        _ reader: inout ByteReader, of group: GroupID, queue: OriginQueue, stream: UInt64,
        from peer: NodeID, over link: LinkID
    ) throws(DecodeError) {
        while reader.remaining > 0 {
            let record = try ReplyRecord(from: &reader)
            switch try router.accept(
                record, of: group, queue: queue, stream: stream, from: peer, over: link, context)
            {
            case .nothing: break
            case .whole:
                clients.deliver(
                    group, queue, sequence: record.sequence, status: record.status,
                    reply: record.bytes, &router, groups.replicas, &context)
            case .lastPiece:
                var whole = router.routes[group].takeReply(queue)
                clients.deliver(
                    group, queue, sequence: record.sequence, moving: &whole, &router, &context)
            }
        }
    }
}
