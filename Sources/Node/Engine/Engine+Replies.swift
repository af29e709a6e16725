internal import Bytes
internal import Groups
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication
internal import Routing
internal import Sessions

/// Delivers replies to their origins: from this node's replicas to its clients and peers, and from peers to its
/// clients.
extension Engine {
    /// Delivers a replica's replies to this node's sessions and, if it leads or is their partner, to the other origins.
    mutating func distributeReplies(of group: GroupID) {
        var replies = ReplyBatch()
        swap(&replies, &spareReplies)
        groups.replicas[group].takeReplies(&replies)
        let isLeader = groups.replicas[group].isLeader
        let own = context.origin
        // Bytes that were removed from the front.
        var gone = 0
        for at in replies.list.indices {
            let reply = replies.list[at]
            let (start, end) = (reply.start - gone, reply.start - gone + reply.count)
            invariant(start >= 0, "a reply's bytes went with the one before it")
            if reply.origin != own {
                context.diagnostics.commands.stepForOthers()
                guard isLeader || reply.queue == .followerReads else { continue }
            }
            if reply.count >= EngineLimits.movedReplyBytes, reply.status == .complete {
                var long = replies.bytes.takeOut(start..<end)
                gone += end
                deliver(reply, moving: &long, of: group)
            } else if reply.origin == own {
                clients.deliver(
                    group, reply.queue, sequence: reply.sequence, status: reply.status,
                    reply: replies.bytes.readable.extracting(start..<end), &router, groups.replicas,
                    &context)
            } else {
                if reply.queue == .writes { context.clientMemory.addPeerReply(reply.count) }
                peers.reply(
                    Self.frame(for: reply.queue), of: group, sequence: reply.sequence,
                    order: reply.order,
                    status: reply.status, replies.bytes.readable.extracting(start..<end),
                    to: reply.origin)
            }
        }
        for at in replies.fragments.indices { acknowledge(replies.fragments[at], of: group) }
        replies.removeAll()
        swap(&replies, &spareReplies)
    }

    /// Delivers a long reply without copying it.
    private mutating func deliver(
        _ reply: CommandReply, moving bytes: inout ByteBuffer, of group: GroupID
    ) {
        if reply.origin == context.origin {
            return clients.deliver(
                group, reply.queue, sequence: reply.sequence, moving: &bytes, &router, &context)
        }
        context.clientMemory.addPeerReply(bytes.count)
        peers.reply(
            Self.frame(for: reply.queue), of: group, sequence: reply.sequence,
            order: reply.order, moving: &bytes,
            to: reply.origin)
    }

    private static func frame(for queue: OriginQueue) -> PeerFrameKind {
        switch queue {
        case .writes: .reply
        case .waiters: .waiterReply
        case .reads, .followerReads, .nearReads, .placedReads: .readReply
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
