public import Bytes
public import PeerProtocol
public import Raft
public import Replication

/// All sends to admitted peers go through these methods. Without a link, frames and replies are dropped.
extension Peers {
    /// Sends a frame. `encode` appends its body, of at most `PeerLimits.bodyBytesMax` bytes including the group id.
    public mutating func send(
        _ kind: PeerFrameKind, of group: GroupID? = nil, to peer: NodeID, in lane: Lane = .control,
        _ encode: (inout ByteBuffer) -> Void
    ) {
        guard let index = links.index(to: peer) else { return }
        links[index].send(kind, of: group, in: lane, encode)
        links.markFlushing(index)
    }

    /// Asks a leader for its read index. A turn's requests to one peer share a frame.
    public mutating func send(_ request: ReadIndexFrame, of group: GroupID, to peer: NodeID) {
        guard let index = links.index(to: peer) else { return }
        links[index].add(request, of: group)
        links.markFlushing(index)
    }

    /// Tells a follower the read index. A turn's replies to one peer share a frame.
    public mutating func send(_ reply: ReadIndexReplyFrame, of group: GroupID, to peer: NodeID) {
        guard let index = links.index(to: peer) else { return }
        links[index].add(reply, of: group)
        links.markFlushing(index)
    }

    /// Bytes queued in a lane to the peer; `Int.max` without a link. Senders that can wait use this for backpressure.
    public func queuedBytes(in lane: Lane, to peer: NodeID) -> Int {
        guard let index = links.index(to: peer) else { return .max }
        return links[index].queuedBytes(in: lane)
    }

    /// Sends the reply to a forwarded command. Replies of one kind, group and stream share a frame.
    public mutating func reply(
        _ kind: PeerFrameKind, of group: GroupID, sequence: UInt64, order: ReadOrder,
        status: ReplyStatus,
        _ bytes: Span<UInt8>, to origin: Origin
    ) {
        guard let index = link(to: origin) else { return }
        links[index].reply(
            kind, group: group, sequence: sequence, order: order, status: status, bytes: bytes)
        links.markFlushing(index)
    }

    /// Sends a complete reply that is larger than a frame, without copying it.
    public mutating func reply(
        _ kind: PeerFrameKind, of group: GroupID, sequence: UInt64, order: ReadOrder,
        moving bytes: inout ByteBuffer,
        to origin: Origin
    ) {
        guard let index = link(to: origin) else { return }
        links[index].reply(kind, group: group, sequence: sequence, order: order, moving: &bytes)
        links.markFlushing(index)
    }

    /// Drops the bulk replies of one kind and group that are not fully sent, except write replies that could not be
    /// resent.
    public mutating func dropLongReplies(_ kind: PeerFrameKind, of group: GroupID, to peer: NodeID)
    {
        if let index = links.index(to: peer) { links[index].dropBulk(kind, group: group) }
    }

    /// Unsent bytes of bulk replies, over all links.
    public var longReplyBytes: Int {
        var bytes = 0
        for index in 0..<links.slotCount { bytes += links[index].replyBytes }
        return bytes
    }

    /// The process of a peer, as the origin of commands; nil if it was never admitted.
    public func origin(of peer: NodeID) -> Origin? {
        guard let at = index(of: peer), let boot = all[at].hello?.boot else { return nil }
        return Origin(node: peer.raw, boot: boot)
    }

    /// The link to the process behind an origin; nil when it is gone. A restarted node numbers its commands from the
    /// beginning, and must not mistake an old reply for one of its own.
    private func link(to origin: Origin) -> Int? {
        let peer = NodeID(origin.node)
        return self.origin(of: peer) == origin ? links.index(to: peer) : nil
    }
}
