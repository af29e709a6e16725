internal import Bytes
internal import Commands
internal import PeerProtocol
internal import Raft

/// What the other nodes publish, and what their clients are subscribed to.
extension NodeState {
    /// Asks an admitted peer for its stream.
    mutating func listen(to peer: NodeID, link index: Int, now: ClockReading) {
        pubsub.forget(peer)
        let stream = peers.links[index].pubsub.ask(now: now.boot)
        peers.links.send(.listening, over: index) { $0.append(varint: stream) }
    }

    /// Asks again where nothing comes: the peer may not have admitted this node at first.
    mutating func listenAgain(now: ClockReading) {
        for index in 0..<peers.links.slotCount {
            guard let peer = peers.links[index].peer, !peers.links[index].isClosing,
                !peers.links[index].pubsub.isInformed,
                peers.links[index].pubsub.heardAt + EngineLimits.askAgainInterval <= now.boot
            else { continue }
            listen(to: peer, link: index, now: now)
        }
    }

    /// The peer asks for this node's stream, so it has admitted this node.
    mutating func peerListens(_ body: Span<UInt8>, link index: Int) throws(DecodeError) {
        var reader = ByteReader(body)
        let stream = try reader.readVarint()
        guard peers.links[index].pubsub.open(stream, before: pubsub.lastMark + 1) else { return }
        pubsub.oweMark()
        peers.links.markFlushing(index)
        // It may have ignored the first request.
        let wanted = peers.links[index].pubsub.wanted
        if !peers.links[index].pubsub.isInformed {
            peers.links.send(.listening, over: index) { $0.append(varint: wanted) }
        }
    }

    /// Takes a piece of a peer's stream.
    mutating func receivePublished(
        _ body: Span<UInt8>, from peer: NodeID, link index: Int, now: ClockReading
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let (stream, frame) = (try reader.readVarint(), try reader.readVarint())
        switch peers.links[index].pubsub.arrived(frame, of: stream, now: now.boot) {
        case .late: return
        case .gap: return listen(to: peer, link: index, now: now)
        case .next: break
        }
        try receive(
            published: body.extracting(reader.offset..<body.count), from: peer, link: index)
    }

    var hasMessagesHeldBack: Bool {
        for index in 0..<peers.links.slotCount where peers.links[index].pubsub.isHeldBack {
            return true
        }
        return false
    }

    /// Continues with what earlier turns could not deliver.
    mutating func receiveHeldBack() {
        for index in 0..<peers.links.slotCount where peers.links[index].pubsub.isHeldBack {
            guard let peer = peers.links[index].peer, !peers.links[index].isClosing else {
                continue
            }
            do throws(DecodeError) {
                try receive(published: Span(), from: peer, link: index)
            } catch {
                log(.warning, "peer-protocol-error peer=\(name(of: peer)) error=\"\(error)\"")
                peers.links.closeAfterFlush(index)
            }
        }
    }

    private mutating func receive(published piece: Span<UInt8>, from peer: NodeID, link index: Int)
        throws(DecodeError)
    {
        var input = peers.links[index].pubsub.input.take()
        if input.isEmpty {
            let taken = try receiveRecords(piece, from: peer, link: index)
            input.append(piece.extracting(taken..<piece.count))
        } else {
            input.append(piece)
            let taken = try receiveRecords(input.readable, from: peer, link: index)
            input.consume(taken)
        }
        peers.links[index].pubsub.input = input
        peers.links[index].pubsub.received(piece.count)
        if !peers.links[index].pubsub.output.isEmpty { peers.links.markFlushing(index) }
    }

    /// Returns how many bytes the complete records take that this turn can deliver.
    private mutating func receiveRecords(_ bytes: Span<UInt8>, from peer: NodeID, link index: Int)
        throws(DecodeError) -> Int
    {
        var taken = 0
        peers.links[index].pubsub.isHeldBack = false
        while let record = try PublishedRecord(in: bytes.extracting(taken..<bytes.count)) {
            if pushes.byteCount > EngineLimits.pushedBytesPerTurn {
                peers.links[index].pubsub.isHeldBack = true
                break
            }
            taken += record.length
            switch record.kind {
            case .message:
                let kind = try topicKind(record)
                _ = pubsub.deliver(record.text, to: record.name, kind, by: &pushes)
            case .subscribers:
                guard let count = Int(exactly: record.number) else { throw .invalid("subscribers") }
                pubsub.set(count, of: peer, for: record.name, try topicKind(record))
            case .mark:
                peers.links[index].pubsub.isInformed = true
                peers.links[index].pubsub.answer(.seen, record.number)
            case .seen:
                guard record.number <= pubsub.lastMark else { throw .invalid("mark") }
                peers.links[index].pubsub.hasSeen(record.number)
            case .taken: peers.links[index].pubsub.peerTook(record.number)
            }
        }
        return taken
    }

    private func topicKind(_ record: borrowing PublishedRecord) throws(DecodeError) -> TopicKind {
        guard let kind = TopicKind(rawValue: record.topic) else { throw .invalid("topic") }
        return kind
    }
}
