public import Bytes
internal import Commands
public import NodeCore
internal import PeerProtocol
public import Peers
public import Raft

/// What the other nodes publish, and what their clients are subscribed to.
extension MessageBus {
    /// Begins the streams over a new link.
    public mutating func linkUp(
        _ peer: NodeID, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        linkDown(peer)
        let stream = PubSubStream(to: peer)
        streams.append(stream)
        listen(to: stream, &peers, context)
    }

    /// Forgets the peer's subscriptions.
    public mutating func linkDown(_ peer: NodeID) {
        pubsub.forget(peer)
        streams.removeAll { $0.peer == peer }
    }

    /// Asks the peer to begin its stream, with all its subscriptions.
    private mutating func listen(
        to stream: PubSubStream, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        pubsub.forget(stream.peer)
        mayHaveBusyStreams = true
        let number = stream.ask(now: context.now.boot)
        peers.send(.listening, to: stream.peer) { $0.append(varint: number) }
    }

    /// Delivers input that earlier turns deferred, and repeats the request for a silent stream: the peer may not have
    /// admitted this node at first.
    public mutating func tick(_ peers: inout Peers, _ context: inout NodeContext) {
        for at in streams.indices {
            let stream = streams[at]
            do throws(DecodeError) {
                if stream.isHeldBack { try receive(Span(), from: stream) }
            } catch {
                context.log(
                    .warning,
                    "peer-protocol-error peer=\(context.name(of: stream.peer)) error=\"\(error)\"")
                if let link = peers.links.index(to: stream.peer) {
                    peers.links.closeAfterFlush(link)
                }
                linkDown(stream.peer)
                return
            }
            if !stream.isInformed,
                stream.heardAt + context.liveness.scaled(EngineLimits.askAgainInterval)
                    <= context.now.boot
            {
                listen(to: stream, &peers, context)
            }
        }
    }

    /// The peer asks for this node's stream, so it has admitted this node.
    public mutating func receiveListening(
        _ body: Span<UInt8>, from peer: NodeID, _ peers: inout Peers
    )
        throws(DecodeError)
    {
        var reader = ByteReader(body)
        let number = try reader.readVarint()
        guard let stream = stream(to: peer), stream.open(number, before: pubsub.lastMark + 1) else {
            return
        }
        pubsub.oweMark()
        mayHaveBusyStreams = true
        // It may have ignored the first request.
        if !stream.isInformed {
            peers.send(.listening, to: peer) { $0.append(varint: stream.wanted) }
        }
    }

    /// Handles a frame of a peer's stream.
    public mutating func receivePublished(
        _ body: Span<UInt8>, from peer: NodeID, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let number = try reader.readVarint()
        let frame = try reader.readVarint()
        guard let stream = stream(to: peer) else { return }
        switch stream.arrived(frame, of: number, now: context.now.boot) {
        case .late: break
        case .gap: listen(to: stream, &peers, context)
        case .next: try receive(body.extracting(reader.offset..<body.count), from: stream)
        }
    }

    private mutating func receive(_ piece: Span<UInt8>, from stream: PubSubStream)
        throws(DecodeError)
    {
        mayHaveBusyStreams = true
        var input = stream.input.take()
        if input.isEmpty {
            let taken = try receiveRecords(piece, from: stream)
            input.append(piece.extracting(taken..<piece.count))
        } else {
            input.append(piece)
            let taken = try receiveRecords(input.readable, from: stream)
            input.consume(taken)
        }
        stream.input = input
        stream.received(piece.count)
    }

    /// Consumes the complete records that this turn can deliver. Returns their length in bytes.
    private mutating func receiveRecords(_ bytes: Span<UInt8>, from stream: PubSubStream)
        throws(DecodeError) -> Int
    {
        var taken = 0
        stream.isHeldBack = false
        while let record = try PublishedRecord(in: bytes.extracting(taken..<bytes.count)) {
            if pushes.byteCount > EngineLimits.pushedBytesPerTurn {
                stream.isHeldBack = true
                break
            }
            taken += record.length
            switch record.kind {
            case .message:
                let kind = try topicKind(record)
                _ = pubsub.deliver(record.text, to: record.name, kind, by: &pushes)
            case .subscribers:
                guard let count = Int(exactly: record.number) else { throw .invalid("subscribers") }
                pubsub.set(count, of: stream.peer, for: record.name, try topicKind(record))
            case .mark:
                stream.isInformed = true
                stream.respond(.seen, record.number)
            case .seen:
                guard record.number <= pubsub.lastMark else { throw .invalid("mark") }
                stream.hasSeen(record.number)
            case .taken: stream.peerTook(record.number)
            }
        }
        return taken
    }

    private func topicKind(_ record: borrowing PublishedRecord) throws(DecodeError) -> TopicKind {
        guard let kind = TopicKind(rawValue: record.topic) else { throw .invalid("topic") }
        return kind
    }
}
