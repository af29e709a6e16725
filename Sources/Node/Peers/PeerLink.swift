public import Bytes
internal import Cluster
public import NodeCore
public import PeerProtocol
public import Raft
internal import Replication

/// The queues of a link, in descending order of priority.
public enum Lane {
    /// Consensus and membership. These frames go out at once.
    case control
    /// Forwarded commands and replies. They are flow-controlled, so at most one window of them is ahead of a vote.
    case client
    /// Pub/sub. This lane and `bulk` use a smaller window, which bounds how long they can delay a command.
    case messages
    /// Fragments of large commands, and snapshots. Pieces of large replies follow them.
    case bulk
}

/// One connection to a peer, as the engine sees it.
public struct PeerLink: ~Copyable {
    /// The backlog of requests and short replies that ordinary load can cause.
    private static let uncountedBytes = 8 << 20

    public let id: LinkID
    /// The peer that this node dialed; nil when the peer dialed.
    public let dialed: NodeID?
    public let openedAt: Instant
    /// When bytes last arrived.
    var receivedAt = Instant(nanoseconds: .min)
    /// The peer, once its hello was admitted.
    public private(set) var peer: NodeID?
    /// The admitted peer's region; empty if it has none.
    private(set) var region = ""
    /// The hello of a node that is not a peer yet, but may become one: it wants to join, it is a member of the cluster
    /// that this node waits to join, or this node's start is not durable yet.
    public private(set) var applicant: Hello?
    /// The applicant says that it is a member, and this node has yet to find it at that member's address.
    public private(set) var isClaim = false
    /// The applicant was sent the map.
    public private(set) var isWelcomed = false
    /// When the applicant's admission was last proposed.
    public private(set) var submittedAt = Instant(nanoseconds: .min)
    /// The bodies of the `mapPiece` frames since the last `welcome`.
    private var mapPieces: [UInt8] = []
    var input = ByteBuffer()
    var output = FrameWriter()
    /// Bytes at the start of `output` that must stay as they are: compressed, or partly written.
    var sealedBytes = 0
    var client = FrameWriter()
    /// Fragments of large commands.
    var pieces = FrameWriter()
    private var bulk = BulkReplies()
    /// Messages of PUBLISH, and subscriptions.
    var messages = FrameWriter()
    /// The reply frame at the end of `client` that still accepts replies.
    private var openReply: ReplyFrameHead?
    /// The bodies of this turn's `readIndex` and `readIndexReply` frames.
    private var indexRequests = ByteBuffer()
    private var indexReplies = ByteBuffer()
    /// Bytes that the host has queued and not yet written.
    private(set) var queuedInHost = 0
    public private(set) var isClosing = false
    private let addressOnly = AddressOnly()

    init(id: LinkID, dialed: NodeID?, now: Instant) {
        self.id = id
        self.dialed = dialed
        openedAt = now
    }

    // MARK: The other end

    /// Keeps the link open for an applicant: a node that is not a peer yet.
    public mutating func hold(_ hello: Hello, isClaim: Bool = false) {
        invariant(peer == nil, "a peer applies")
        self.isClaim = isClaim
        applicant = hello
    }

    mutating func admit(_ node: NodeID, in region: String) {
        invariant(peer == nil, "a link is admitted twice")
        invariant(!isClosing, "a link is admitted that is closing")
        peer = node
        self.region = region
        isClaim = false
        applicant = nil
    }

    /// Removes and returns the applicant's hello, so that it can be re-evaluated.
    public mutating func takeApplicant() -> Hello? { applicant.take() }

    /// Throws if the sender has not identified itself, or the pieces exceed any valid map.
    public mutating func addMapPiece(_ piece: Span<UInt8>) throws(DecodeError) {
        guard peer != nil || applicant != nil else { throw .invalid("frame before hello") }
        guard mapPieces.count + piece.count <= ClusterMap.encodedBytesMax else {
            throw .invalid("size of the map")
        }
        mapPieces += piece.copied
    }

    public mutating func takeMapPieces() -> [UInt8] { exchange(&mapPieces, with: []) }

    public mutating func welcomed() { isWelcomed = true }
    public mutating func submitted(at now: Instant) { submittedAt = now }

    /// Detaches the link from its peer, because this node's id has changed since the link was admitted.
    public mutating func disown() { peer = nil }

    /// Call only through `LinkTable.closeAfterFlush`, which also notifies the host.
    mutating func close() {
        isClosing = true
        isClaim = false
    }

    /// Records how many bytes the host has queued for the link.
    mutating func queued(_ bytes: Int) {
        invariant(bytes >= 0, "a negative number of bytes is queued")
        queuedInHost = bytes
    }

    // MARK: Output

    /// Adds a reply. Replies of the same kind, group and stream share a frame.
    mutating func reply(
        _ kind: PeerFrameKind, group: GroupID, sequence: UInt64, order: ReadOrder,
        status: ReplyStatus, bytes: Span<UInt8>
    ) {
        let head = ReplyFrameHead(kind, group, order)
        // The command was resent while its reply was still in flight.
        if status == .evicted || status == .tooLong
            || bytes.count > ReplicationLimits.keptReplyBytesMax,
            bulk.holds(replyTo: sequence, head)
        {
            return
        }
        let needed = bytes.count + ReplyRecord.overheadBytesMax
        // Small replies overtake a large one, to avoid head-of-line blocking between clients. Replies to the same
        // client stay in order.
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

    /// Adds a reply larger than a frame without copying it.
    mutating func reply(
        _ kind: PeerFrameKind, group: GroupID, sequence: UInt64, order: ReadOrder,
        moving bytes: inout ByteBuffer
    ) {
        invariant(bytes.count > PeerLimits.bodyBytesMax, "a short reply among the long ones")
        let head = ReplyFrameHead(kind, group, order)
        guard !bulk.holds(replyTo: sequence, head) else { return }
        bulk.append(head, sequence, .complete, bytes.take())
    }

    /// Ends the reply frame that is still open. Must be called before any other client frame is
    /// added, and before sending.
    mutating func closeReplies() {
        guard openReply != nil else { return }
        client.close()
        openReply = nil
    }

    /// Adds a request to this turn's `readIndex` frame.
    mutating func add(_ request: ReadIndexFrame, of group: GroupID) {
        indexRequests.append(varint: UInt64(group.raw))
        request.encode(into: &indexRequests)
        if indexRequests.count > PeerLimits.bodyBytesMax / 2 { closeIndexFrames() }
    }

    /// Adds a reply to this turn's `readIndexReply` frame.
    mutating func add(_ reply: ReadIndexReplyFrame, of group: GroupID) {
        indexReplies.append(varint: UInt64(group.raw))
        reply.encode(into: &indexReplies)
        if indexReplies.count > PeerLimits.bodyBytesMax / 2 { closeIndexFrames() }
    }

    private mutating func closeIndexFrames() {
        closeReplies()
        Self.frame(&indexRequests, as: .readIndex, into: &client)
        Self.frame(&indexReplies, as: .readIndexReply, into: &client)
    }

    private static func frame(
        _ body: inout ByteBuffer, as kind: PeerFrameKind, into writer: inout FrameWriter
    ) {
        guard !body.isEmpty else { return }
        writer.open(kind)
        writer.bytes.append(body.readable)
        writer.close()
        body.removeAll(keepingCapacityUpTo: PeerLimits.frameBytesMax)
    }

    /// Moves client frames, then pub/sub messages, then fragments and pieces of large replies, into the output as far
    /// as the windows allow.
    mutating func fillWindow() {
        closeIndexFrames()
        Self.move(
            &client.bytes, to: &output.bytes, upTo: PeerLimits.clientWindowBytes - queuedInHost)
        Self.move(
            &messages.bytes, to: &output.bytes, upTo: PeerLimits.bulkWindowBytes - queuedInHost)
        Self.move(&pieces.bytes, to: &output.bytes, upTo: PeerLimits.bulkWindowBytes - queuedInHost)
        while queuedInHost + output.bytes.count < PeerLimits.bulkWindowBytes, !bulk.isEmpty {
            bulk.appendPiece(to: &output)
        }
        invariant(
            !hasWaiting || queuedInHost + output.bytes.count >= PeerLimits.bulkWindowBytes,
            "frames wait although the window has space")
    }

    /// Compresses the output that is not sealed yet. Returns the bytes saved.
    mutating func compress(with compressor: inout FrameCompressor) -> Int {
        let saved = compressor.compress(&output.bytes, from: sealedBytes)
        sealedBytes = output.bytes.count
        return saved
    }

    /// Drops the replies of one kind and group that are not yet sent completely.
    mutating func dropBulk(_ kind: PeerFrameKind, group: GroupID) { bulk.drop(kind, group) }

    /// Moves whole frames as long as the target has fewer than `limit` bytes.
    private static func move(
        _ source: inout ByteBuffer, to target: inout ByteBuffer, upTo limit: Int
    ) {
        // Usually all fit, and none has to be parsed.
        if !source.isEmpty, target.count + source.count <= limit {
            target.append(source.readable)
            source.consume(source.count)
        }
        while target.count < limit, !source.isEmpty {
            guard let length = try? PeerFrame(in: source.readable)?.length else {
                invariantFailed("an own frame cannot be read")
            }
            target.append(source.readable.extracting(0..<length))
            source.consume(length)
        }
    }

    /// Appends a frame to a lane.
    mutating func send(
        _ kind: PeerFrameKind, of group: GroupID?, in lane: Lane,
        _ encode: (inout ByteBuffer) -> Void
    ) {
        func write(to writer: inout FrameWriter) {
            if let group { writer.open(kind, group: group) } else { writer.open(kind) }
            encode(&writer.bytes)
            writer.close()
        }
        switch lane {
        case .control: write(to: &output)
        case .client:
            closeReplies()
            write(to: &client)
        case .messages: write(to: &messages)
        case .bulk: write(to: &pieces)
        }
    }

    func queuedBytes(in lane: Lane) -> Int {
        switch lane {
        case .control: output.bytes.count
        case .client: client.bytes.count
        case .messages: messages.bytes.count
        case .bulk: pieces.bytes.count
        }
    }

    /// Bytes that have passed the windows and are not written yet, and the size of the buffer for them.
    public var sendBuffer: (used: Int, capacity: Int) {
        (output.bytes.count + queuedInHost, output.bytes.capacity)
    }

    /// Unsent bytes of the replies to the peer's clients. Short ones count only when they pile up, since they share their
    /// lane with requests.
    var replyBytes: Int { bulk.byteCount + max(0, client.bytes.count - Self.uncountedBytes) }

    /// Whether any frames or bulk replies are waiting for space in a window.
    var hasWaiting: Bool {
        !client.bytes.isEmpty || !messages.bytes.isEmpty || !pieces.bytes.isEmpty || !bulk.isEmpty
    }

    func checkInvariants() {
        invariant(peer == nil || applicant == nil, "a link's other end is a peer and applies")
        bulk.checkInvariants()
        invariant(sealedBytes <= output.bytes.count, "more output is sealed than there is")
        invariant(
            (openReply != nil) == (client.openBytes > 0),
            "the open frame is not that of the replies")
        invariant(
            output.openBytes == 0 && pieces.openBytes == 0, "a frame was begun and not finished")
    }
}
