internal import Bytes
internal import DequeModule
internal import PeerProtocol
internal import Raft
internal import Replication

/// What the replies in one reply frame have in common.
struct ReplyFrameHead: Equatable {
    let kind: PeerFrameKind
    let group: GroupID
    /// The stream that the reads belong to; 0 for logged commands.
    let stream: UInt64

    init(_ kind: PeerFrameKind, _ group: GroupID, _ order: ReadOrder) {
        invariant(
            kind == .reply || kind == .readReply || kind == .waiterReply, "a frame without replies")
        self.kind = kind
        self.group = group
        stream = kind == .readReply ? order.stream : 0
    }

    /// Begins a frame; the replies follow.
    func open(_ output: inout FrameWriter) {
        output.open(kind, group: group)
        if kind == .readReply { output.bytes.append(varint: stream) }
    }
}

/// Replies to a peer that are sent in pieces as the window allows: large replies, and later read replies to the same
/// client, which must stay in order.
struct BulkReplies: ~Copyable {
    private struct Reply {
        let head: ReplyFrameHead
        let sequence: UInt64
        let status: ReplyStatus
        let bytes: SharedBytes
        /// Bytes sent so far.
        var offset = 0

        var unsent: Int { bytes.count - offset }
    }

    /// Identifies a read. A read that is resent in a new stream counts as a different read.
    private struct Read: Hashable {
        let group: GroupID
        let stream: UInt64
        let sequence: UInt64

        init(_ head: ReplyFrameHead, _ sequence: UInt64) {
            group = head.group
            stream = head.stream
            self.sequence = sequence
        }
    }

    private var replies = Deque<Reply>()
    /// The reads whose replies are queued.
    private var reads: Set<Read> = []
    /// Bytes that are not sent yet.
    private(set) var byteCount = 0

    var isEmpty: Bool { replies.isEmpty }

    /// Whether the reply to a read is queued here.
    func contains(_ sequence: UInt64, _ head: ReplyFrameHead) -> Bool {
        guard sequence > 0, !reads.isEmpty, head.kind == .readReply else { return false }
        return reads.contains(Read(head, sequence))
    }

    mutating func append(
        _ head: ReplyFrameHead, _ sequence: UInt64, _ status: ReplyStatus,
        _ bytes: consuming ByteBuffer
    ) {
        byteCount += bytes.count
        if head.kind == .readReply { reads.insert(Read(head, sequence)) }
        replies.append(
            Reply(head: head, sequence: sequence, status: status, bytes: SharedBytes(bytes)))
    }

    private static let pieceBytes = PeerLimits.bodyBytesMax - ReplyRecord.overheadBytesMax - 15

    /// Appends the next piece as a frame of its own.
    mutating func appendPiece(to output: inout FrameWriter) {
        let reply = replies[0]
        let end = min(reply.bytes.count, reply.offset + Self.pieceBytes)
        let isLast = end == reply.bytes.count
        reply.head.open(&output)
        ReplyRecord.encode(
            sequence: reply.sequence, status: isLast ? reply.status : .piece, offset: reply.offset,
            bytes: reply.bytes.span.extracting(reply.offset..<end), into: &output.bytes)
        output.close()
        byteCount -= end - reply.offset
        replies[0].offset = end
        if isLast { forget(replies.removeFirst()) }
    }

    private mutating func forget(_ reply: Reply) {
        byteCount -= reply.unsent
        if reply.head.kind == .readReply {
            reads.remove(Read(reply.head, reply.sequence))
        }
    }

    /// Drops the replies of one kind and group, except long write replies. Replicas may not have retained those,
    /// and the origin keeps the pieces that it has.
    mutating func drop(_ kind: PeerFrameKind, _ group: GroupID) {
        func isDropped(_ reply: Reply) -> Bool {
            reply.head.kind == kind && reply.head.group == group
                && (kind != .reply || reply.bytes.count <= ReplicationLimits.keptReplyBytesMax)
        }
        for reply in replies where isDropped(reply) { forget(reply) }
        replies.removeAll(where: isDropped)
    }

    /// Whether a copy of the large reply to a logged command is queued here, so that another one would be in vain.
    ///
    /// An origin may have discarded the pieces that were sent. It then resends a write, but not a wait. So a waiter's
    /// reply counts only while all of it is queued.
    func holds(replyTo sequence: UInt64, _ head: ReplyFrameHead) -> Bool {
        head.kind != .readReply
            && replies.contains {
                $0.sequence == sequence && $0.head == head
                    && (head.kind == .reply || $0.offset == 0)
            }
    }

    func checkInvariants() {
        invariant(
            byteCount == replies.reduce(0) { $0 + $1.unsent }, "the long replies are miscounted")
        invariant(
            reads.count == replies.count { $0.head.kind == .readReply },
            "the reads whose replies wait are miscounted")
    }
}
