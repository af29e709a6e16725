internal import Bytes
internal import Replication

/// How much memory clients use on this node, and how much they may use. `Clients` closes connections at the limit.
public struct ClientMemory {
    /// Bytes that all clients hold. Invariant: the sum of the sessions' `countedBytes`.
    public private(set) var bytes = 0
    public private(set) var bytesMax = Int.max
    /// Bytes of large replies in flight to and from peers.
    private var peerReplyBytes = 0
    public var isOverLimit: Bool { bytes > bytesMax }

    /// The size limit of the next reply, in bytes.
    public var replyLimit: Int {
        max(ReplicationLimits.replyLimitMin, bytesMax - bytes - peerReplyBytes)
    }

    /// Whether reads from peers must wait because the replies to earlier ones use too much memory.
    /// A reply may be far larger than its read.
    public var isFullOfPeerReplies: Bool {
        peerReplyBytes >= min(EngineLimits.forwardedReplyBytesMax, bytesMax / 8)
    }

    func budget(replyLimit: Int, atLeast least: Int = 0) -> ReplyBudget {
        let isFull = peerReplyBytes > max(bytesMax, ReplyBudget.bytesMin)
        return ReplyBudget(
            replyLimit: replyLimit, bytes: max(self.replyLimit, least),
            peers: isFull ? .full : isFullOfPeerReplies ? .high : .low)
    }

    /// Updates the total when a client's usage changes from `before` to `after` bytes.
    public mutating func update(from before: Int, to after: Int) {
        bytes += after - before
        invariant(bytes >= after, "a client holds more than all together")
    }

    public mutating func limit(toBytes bytesMax: Int) {
        invariant(bytesMax >= 0, "clients may hold less than nothing")
        self.bytesMax = bytesMax
    }

    /// Sets the bytes of in-flight peer replies for a new turn.
    public mutating func renew(peerReplyBytes: Int) {
        invariant(peerReplyBytes >= 0, "replies take less than nothing")
        self.peerReplyBytes = peerReplyBytes
    }

    /// Accounts for `count` more bytes of a reply to a peer.
    public mutating func addPeerReply(_ count: Int) {
        invariant(count >= 0, "a reply shrinks while it is written")
        peerReplyBytes += count
    }
}

extension [UInt8] {
    /// Its memory as an element of a collection: the bytes, the allocation's header and the reference.
    public var heldBytes: Int { count + 56 }
}

extension [[UInt8]] {
    /// The memory of its elements.
    public var heldBytes: Int { reduce(0) { $0 + $1.heldBytes } }
}
