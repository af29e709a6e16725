internal import Bytes
internal import Replication

/// How much memory clients use on this node, and how much they may use. `Clients` closes connections at the limit.
public struct ClientMemory {
    /// Bytes that all clients hold. Invariant: the sum of the sessions' `countedBytes`.
    public private(set) var bytes = 0
    public private(set) var bytesMax = Int.max
    /// Bytes of long answers on their way to and from peers.
    private var peerAnswerBytes = 0
    public var isOverLimit: Bool { bytes > bytesMax }

    /// Bytes that the next answer may take.
    public var answerRoom: Int {
        max(ReplicationLimits.answerRoomMin, bytesMax - bytes - peerAnswerBytes)
    }

    /// Whether reads from peers must wait because the answers to earlier ones use too much memory.
    /// An answer may be far larger than its read.
    public var isFullOfPeerAnswers: Bool {
        peerAnswerBytes >= min(EngineLimits.forwardedReplyBytesMax, bytesMax / 8)
    }

    /// A client that held `before` bytes holds `after` now.
    public mutating func update(from before: Int, to after: Int) {
        bytes += after - before
        invariant(bytes >= after, "a client holds more than all together")
    }

    /// Begins a turn's account of the answers to and from peers.
    public mutating func renew(bytesMax: Int, peerAnswerBytes: Int) {
        invariant(bytesMax >= 0 && peerAnswerBytes >= 0, "clients may hold less than nothing")
        self.bytesMax = bytesMax
        self.peerAnswerBytes = peerAnswerBytes
    }

    /// An answer to a peer was written, or a part of one.
    public mutating func addPeerAnswer(_ count: Int) {
        invariant(count >= 0, "an answer shrinks while it is written")
        peerAnswerBytes += count
    }
}
