public import Bytes
public import Raft

/// The peer protocol, which two nodes speak over the one link between them.
///
/// A link is one TCP connection; the node with the lower id dials. Bytes on it are frames:
///
///     u32 length of what follows (9 bytes less than the whole frame is the body)
///     u32 CRC-32C of what follows this field
///     u8  kind
///     body
///
/// All integers are little-endian, counts and sequences LEB128. The first frame in each direction
/// is `hello`. Any other first frame, an unknown kind, a wrong checksum or a frame beyond 64 KiB
/// closes the link. Frames are limited to 64 KiB so that a vote never waits behind a large value.
/// Anything larger travels in pieces, in the class `client`, of which only a window is in flight at
/// a time.
///
/// 1. A frame counts only if its checksum is right; within a link frames arrive in order.
/// 2. Frames about a group are accepted only after the link's hello was accepted.
/// 3. A forwarded command names the term that it addresses. A node that does not lead in exactly
///    that term refuses it, so a delayed frame cannot take effect under a later leader.
/// 4. A forward stream numbers its frames, so a gap or a repetition is detected and refused.
public enum PeerFrameKind: UInt8, Sendable {
    /// Identifies the sender; see `Hello`.
    case hello = 1
    /// The reason why the sender closes the link; the text is for the operator.
    case refused = 2
    /// A Raft message of one group; for an append, entry records follow it.
    case raft = 3
    /// Logged commands for the leader of a group; see `ForwardHeader`.
    case forward = 4
    /// Reads for the leader of a group.
    case forwardRead = 5
    /// A fragment of a large command for the leader of a group; see `FragmentFrame`.
    case fragment = 6
    /// How far the fragments of a large command are applied; see `FragmentHeader`.
    case fragmentApplied = 7
    /// Replies to logged commands.
    case reply = 8
    /// Replies to reads.
    case readReply = 9
    /// The receiver does not lead the group in that term, or the stream has a gap; see
    /// `ForwardRefusedFrame`.
    case forwardRefused = 10
    /// A piece of a snapshot's file, for a follower that needs entries which the leader's log no
    /// longer holds.
    case snapshotPiece = 11
    /// How much of the snapshot the follower has received.
    case snapshotProgress = 12
    /// Coordinates who may write a snapshot; see `SnapshotPermit`.
    case snapshotPermit = 13
    /// A replica's digest of its state at a consistency check entry, for its leader.
    case checkDigest = 14
    /// The receiver's state differs from the majority's, according to the consistency check at an index.
    case diverged = 15
    /// A follower asks up to which index it must have applied the log before it may serve the
    /// reads that have arrived: the group and a `ReadIndexFrame`, for each group that asks in a turn.
    case readIndex = 16
    /// The leader's replies to `readIndex`, likewise for several groups.
    case readIndexReply = 17
    /// The cluster map. Sent to a new member that does not know it yet, and to every peer when a
    /// link begins.
    case welcome = 18
    /// The receiver is no longer a member; see `RemovalNotice`.
    case removalNotice = 19
    /// An operator's request to the leader of a group; see `OperatorRequest`.
    case request = 20
    /// News for the leader of a group about clients that wait in blocking commands.
    case waiterNews = 21
    /// Replies to blocking commands whose clients wait.
    case waiterReply = 22
    /// A piece of the stream of messages and subscriptions: varint number of the stream, varint
    /// number of the frame in it, then bytes of `PublishedRecord`.
    case published = 23
    /// The receiver shall begin that stream, from the start: varint number of the stream.
    case listening = 24
    /// A script has been running for long in a group that the sender leads, or has ended: see
    /// `BusyNotices`.
    case busy = 25
    /// Who leads a group: varint term, u16 node.
    case leader = 26
    /// How large and how busy the sender's groups are; see `LoadReport`.
    case loads = 30
    /// A witness wants to cut its log, and asks the leader for `heldEntries`.
    case heldEntriesWanted = 31
    /// See `HeldEntriesFrame`.
    case heldEntries = 32
    /// To a leader: `varint group | varint applied index | varint bytes | i64 cluster clock` (`ExcessReport`).
    case excessMemory = 33
    /// A command about the receiver itself, and a piece of its reply; see `Inquiries`.
    case inquiry = 34
    case inquiryReply = 35
    /// Reads for a follower, from a node without a replica; otherwise like `forwardRead`.
    case partnerRead = 40
    /// To a leader, the accesses of a follower's reads: `varint group | (u8 block | u32 count) ...`.
    case followerAccesses = 41
    /// A step of a consistent cut; see `CutMessage`.
    case cut = 42
    /// Stale reads for any replica: `ForwardHeader (term 0) | i64 sender's boot clock | length-prefixed run | ReadDemand ...`.
    /// A read that the replica declines gets the status `returned`, or `skipped` if the replica has fallen behind.
    case nearRead = 44
    /// To a leader, whether a learner wants entries or has no memory for the group: `varint group | u8 wants`.
    case readerDemand = 48
    /// Other frames, between regions: `varint their length | LZ4 block`; see `FrameCompressor`.
    case compressed = 50
    /// Between a leader and a replica that sends a snapshot in its place; see `DelegationFrame`.
    case snapshotDelegation = 51
    /// Like `snapshotPiece`, from such a replica.
    case delegatedPiece = 52
    /// Kinds of commands that were slow at the sender: `(u32 CostKey | u32 mean microseconds) ...`.
    case commandCosts = 53
    /// A leading part of a map that exceeds a frame. Further parts follow at once, the last one as `welcome`.
    case mapPiece = 54
    /// Like `forwardRead`, from a node whose replica was in the addressed term after the reads had arrived. Since cluster version 8.
    case confirmedRead = 60
    /// What the sender's clients have sent in the last second; see `TrafficReport`. Since cluster version 8.
    case traffic = 61
}

extension PeerFrameKind {
    /// Whether such a frame may travel inside a `compressed` one. The handshake must be readable
    /// before admission, and snapshots are compressed already.
    public var isCompressible: Bool {
        switch self {
        case .hello, .refused, .welcome, .mapPiece, .removalNotice, .compressed, .snapshotPiece,
            .delegatedPiece:
            false
        default: true
        }
    }
}

/// Sizes of the peer protocol.
public enum PeerLimits {
    /// A whole frame, header included. A larger one closes the link.
    public static let frameBytesMax = 64 * 1024
    /// Header: length, checksum, kind.
    public static let headerBytes = 9
    /// The most bytes that fit after the header.
    public static let bodyBytesMax = frameBytesMax - headerBytes
    /// Bytes of commands and replies in flight to one peer; more wait in the sender's queue.
    public static let clientWindowBytes = 1 << 20
    /// Bytes of pieces of large commands and replies in flight to one peer. A small command may have to wait behind
    /// this much data.
    public static let bulkWindowBytes = 256 * 1024
    /// The longest channel and the longest message of PUBLISH, as long as any argument may be.
    public static let publishedBytesMax = 512 << 20
    /// The longest name of a node or host in a hello.
    public static let nameBytesMax = 255
}

/// Appends frames to a buffer: `open`, write the body, `close`.
public struct FrameWriter: ~Copyable {
    /// Finished frames, and the open one at the end.
    public var bytes: ByteBuffer
    private var openedAt: Int?

    public init() {
        bytes = ByteBuffer()
        openedAt = nil
    }

    /// Begins a frame; its body follows in `bytes`.
    public mutating func open(_ kind: PeerFrameKind) {
        invariant(openedAt == nil, "a frame inside a frame")
        openedAt = bytes.count
        bytes.append(littleEndian: UInt64(0))
        bytes.append(kind.rawValue)
    }

    /// Begins a frame about a group, whose number comes first in the body.
    public mutating func open(_ kind: PeerFrameKind, group: GroupID) {
        open(kind)
        bytes.append(varint: UInt64(group.raw))
    }

    /// Bytes of the open frame so far, header included.
    public var openBytes: Int { openedAt.map { bytes.count - $0 } ?? 0 }

    /// Ends the open frame: fills in its length and checksum.
    public mutating func close() {
        guard let start = openedAt else { invariantFailed("no frame to close") }
        let length = bytes.count - start
        invariant(length <= PeerLimits.frameBytesMax, "a frame of \(length) bytes")
        let crc = CRC32C.checksum(bytes.readable.extracting((start + 8)..<bytes.count))
        bytes.overwrite(littleEndian: UInt32(length - 4), at: start)
        bytes.overwrite(littleEndian: crc, at: start + 4)
        openedAt = nil
    }
}

/// An error that closes the link, because the peer violates the protocol.
public enum FrameError: Error, Equatable, Sendable {
    case tooLong(Int)
    case tooShort(Int)
    case checksum
    case unknownKind(UInt8)
    case body(DecodeError)
}

/// One frame, borrowed from a link's input.
public struct PeerFrame: ~Escapable {
    public let kind: PeerFrameKind
    public let body: Span<UInt8>
    /// Bytes of the input that the frame takes.
    public let length: Int

    /// The first frame in `input`, or nil if it is not complete yet.
    @_lifetime(copy input)
    public init?(in input: Span<UInt8>) throws(FrameError) {
        guard input.count >= PeerLimits.headerBytes else { return nil }
        var reader = ByteReader(input)
        let rest: Int
        let crc: UInt32
        do {
            rest = Int(try reader.read(UInt32.self))
            crc = try reader.read(UInt32.self)
        } catch {
            throw .body(error)
        }
        guard rest + 4 <= PeerLimits.frameBytesMax else { throw .tooLong(rest) }
        guard rest >= 5 else { throw .tooShort(rest) }
        guard input.count >= rest + 4 else { return nil }
        let checked = input.extracting(8..<rest + 4)
        guard CRC32C.checksum(checked) == crc else { throw .checksum }
        guard let kind = PeerFrameKind(rawValue: checked[0]) else { throw .unknownKind(checked[0]) }
        self.kind = kind
        body = checked.extracting(1..<checked.count)
        length = rest + 4
    }
}
