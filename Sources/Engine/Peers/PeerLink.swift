internal import Bytes
internal import PeerProtocol
internal import Raft
internal import Replication

/// One connection to a peer, as the engine sees it.
///
/// Output has three classes. Consensus frames go out at once. Client frames (forwarded commands and
/// replies) wait in `client` and go out through a window, so that they never delay a vote by more
/// than the window's bytes. Messages of PUBLISH, fragments of large commands and pieces of large
/// replies go out when nothing else waits, through a smaller window, so that they delay no command
/// by more than that.
struct PeerLink: ~Copyable {
    let id: LinkID
    /// The peer that this node dialed; nil when the peer dialed.
    let dialed: NodeID?
    let openedAt: Instant
    /// The peer, once its hello was admitted.
    private(set) var peer: NodeID?
    /// The hello of a node that is no peer yet, but may become one: it wants to join, it is a
    /// member of the cluster that this node waits to join, or this node's start is not durable yet.
    private(set) var applicant: Hello?
    /// The applicant was sent the map.
    private(set) var isWelcomed = false
    /// When the applicant's admission was last proposed.
    private(set) var submittedAt = Instant(nanoseconds: .min)
    var input = ByteBuffer()
    var output = FrameWriter()
    var client = FrameWriter()
    /// Fragments of large commands.
    var pieces = FrameWriter()
    private var bulk = BulkReplies()
    /// Messages of PUBLISH, and subscriptions.
    var pubsub = PubSubStream()
    /// The reply frame at the end of `client` that still accepts answers.
    private var openReply: ReplyFrameHead?
    /// Replies to reads that relied on the lease in this turn. They are sent once the end of the
    /// turn has confirmed the lease.
    var provisional = ProvisionalReplies()
    /// Bytes that the host has queued and not yet written.
    private(set) var queuedInHost = 0
    private(set) var isClosing = false
    private let addressOnly = AddressOnly()

    init(id: LinkID, dialed: NodeID?, now: Instant) {
        self.id = id
        self.dialed = dialed
        openedAt = now
    }

    // MARK: The other end

    /// Keeps the link of a node that is no peer yet.
    mutating func hold(_ hello: Hello) {
        invariant(peer == nil, "a peer applies")
        applicant = hello
    }

    mutating func admit(_ node: NodeID) {
        invariant(peer == nil, "a link is admitted twice")
        invariant(!isClosing, "a link is admitted that is closing")
        peer = node
        applicant = nil
    }

    /// Takes an applicant's hello, to judge it again.
    mutating func takeApplicant() -> Hello? {
        defer { applicant = nil }
        return applicant
    }

    mutating func welcomed() { isWelcomed = true }
    mutating func submitted(at now: Instant) { submittedAt = now }

    /// This node has got another id since it admitted the link, so the link says nothing of a peer.
    mutating func disown() { peer = nil }

    /// Only through `LinkTable.closeAfterFlush`, which has the host told.
    mutating func close() { isClosing = true }

    /// The host has so many bytes queued for the link.
    mutating func queued(_ bytes: Int) {
        invariant(bytes >= 0, "a negative number of bytes is queued")
        queuedInHost = bytes
    }

    // MARK: Output

    /// Adds an answer. Answers of one kind, group and stream share a frame.
    mutating func reply(
        _ kind: PeerFrameKind, group: GroupID, sequence: UInt64, order: ReadOrder,
        status: ReplyStatus, bytes: Span<UInt8>
    ) {
        let head = ReplyFrameHead(kind, group, order)
        // The command came again while its answer was on its way.
        if status == .evicted, bulk.holds(answerTo: sequence, of: group) { return }
        let needed = bytes.count + ReplyRecord.overheadBytesMax
        // Smaller answers overtake a large one, so that no client waits for another one's. But
        // those to the same client follow it.
        if needed > PeerLimits.bodyBytesMax / 2 || bulk.contains(order.previous, head) {
            bulk.append(head, sequence, status, ByteBuffer(copying: bytes))
            return
        }
        if let openReply,
            openReply != head || client.openBytes + needed > PeerLimits.frameBytesMax
        {
            closeReplies()
        }
        if openReply == nil {
            head.open(&client)
            openReply = head
        }
        ReplyRecord.encode(
            sequence: sequence, status: status, bytes: bytes, into: &client.bytes)
    }

    /// Adds a long answer without copying it.
    mutating func reply(
        _ kind: PeerFrameKind, group: GroupID, sequence: UInt64, order: ReadOrder,
        moving bytes: inout ByteBuffer
    ) {
        invariant(bytes.count > PeerLimits.bodyBytesMax, "a short answer among the long ones")
        bulk.append(ReplyFrameHead(kind, group, order), sequence, .complete, bytes.take())
    }

    /// Ends the reply frame that is still open. Must be called before any other client frame is
    /// added, and before sending.
    mutating func closeReplies() {
        guard openReply != nil else { return }
        client.close()
        openReply = nil
    }

    /// Moves client frames, then fragments and pieces of large replies, into the output as far as
    /// the windows allow.
    mutating func fillWindow() {
        closeReplies()
        var room = PeerLimits.clientWindowBytes - queuedInHost - output.bytes.count
        while room > 0, !client.bytes.isEmpty {
            let length = Self.firstFrameLength(client.bytes)
            Self.copy(client.bytes, length, to: &output.bytes)
            client.bytes.consume(length)
            room -= length
        }
        room = PeerLimits.bulkWindowBytes - queuedInHost - output.bytes.count
        while room > 0, !pubsub.output.isEmpty { room -= pubsub.appendPiece(to: &output) }
        while room > 0, !pieces.bytes.isEmpty {
            let length = Self.firstFrameLength(pieces.bytes)
            Self.copy(pieces.bytes, length, to: &output.bytes)
            pieces.bytes.consume(length)
            room -= length
        }
        while room > 0, !bulk.isEmpty {
            let before = output.bytes.count
            bulk.appendPiece(to: &output)
            room -= output.bytes.count - before
        }
        invariant(
            !hasWaiting || queuedInHost + output.bytes.count >= PeerLimits.bulkWindowBytes,
            "frames wait although the window has room")
    }

    /// Drops the answers of one kind and group that are not yet sent completely.
    mutating func dropBulk(_ kind: PeerFrameKind, group: GroupID) { bulk.drop(kind, group) }

    private static func firstFrameLength(_ bytes: borrowing ByteBuffer) -> Int {
        guard let length = try? PeerFrame(in: bytes.readable)?.length else {
            invariantFailed("an own frame cannot be read")
        }
        return length
    }

    private static func copy(
        _ source: borrowing ByteBuffer, _ count: Int, to target: inout ByteBuffer
    ) {
        target.append(source.readable.extracting(0..<count))
    }

    /// Bytes of answers to the peer's clients that are not sent yet.
    var answerBytes: Int { bulk.byteCount + provisional.bytes.count }

    /// Whether client frames wait for room.
    var hasWaiting: Bool {
        !client.bytes.isEmpty || !pubsub.output.isEmpty || !pieces.bytes.isEmpty || !bulk.isEmpty
    }

    func checkInvariants() {
        invariant(peer == nil || applicant == nil, "a link's other end is a peer and applies")
        bulk.checkInvariants()
        invariant(
            (openReply != nil) == (client.openBytes > 0),
            "the open frame is not that of the replies")
        invariant(
            output.openBytes == 0 && pieces.openBytes == 0, "a frame was begun and not finished")
        invariant(provisional.isEmpty, "a provisional reply that nobody confirms")
        provisional.checkInvariants()
    }
}
