public import Bytes

/// Identifies the snapshot that a frame is about, and the leadership.
public struct SnapshotFrameHeader: Equatable, Sendable {
    public var group: UInt32
    /// The term of the leader that sends the snapshot.
    public var leaderTerm: UInt64
    /// The last entry that the snapshot covers, and its term.
    public var index: UInt64
    public var term: UInt64

    public init(group: UInt32, leaderTerm: UInt64, index: UInt64, term: UInt64) {
        self.group = group
        self.leaderTerm = leaderTerm
        self.index = index
        self.term = term
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(group))
        bytes.append(varint: leaderTerm)
        bytes.append(varint: index)
        bytes.append(varint: term)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        group = try reader.readNumber("group")
        leaderTerm = try reader.readVarint()
        index = try reader.readVarint()
        term = try reader.readVarint()
    }
}

/// A piece of a snapshot's file for a follower: header, size of the file, offset, bytes.
public struct SnapshotPieceFrame: ~Escapable {
    /// The most bytes of the file in one frame.
    public static let bytesMax = 48 * 1024

    public let header: SnapshotFrameHeader
    public let fileBytes: Int
    public let offset: Int
    public let bytes: Span<UInt8>

    public static func encode(
        _ header: SnapshotFrameHeader, fileBytes: Int, offset: Int, piece: Span<UInt8>,
        into body: inout ByteBuffer
    ) {
        invariant(piece.count <= bytesMax, "a snapshot's piece of \(piece.count) bytes")
        header.encode(into: &body)
        body.append(varint: UInt64(fileBytes))
        body.append(varint: UInt64(offset))
        body.append(piece)
    }

    @_lifetime(copy reader)
    public init(from reader: inout ByteReader) throws(DecodeError) {
        header = try SnapshotFrameHeader(from: &reader)
        let fileBytes: Int = try reader.readNumber("snapshot offset")
        let offset: Int = try reader.readNumber("snapshot offset")
        let rest = reader.remaining
        bytes = try reader.readBytes(rest)
        guard offset <= fileBytes - rest, rest <= Self.bytesMax else {
            throw .invalid("snapshot piece")
        }
        self.fileBytes = fileBytes
        self.offset = offset
    }
}

/// A follower's progress with a snapshot that its leader sends: header, status, offset.
public struct SnapshotProgressFrame: Equatable, Sendable {
    public enum Status: UInt8, Sendable {
        /// The file has arrived up to the offset: continue from there.
        case wants = 0
        /// The follower's state covers the snapshot. Instead of the offset follows the index up to
        /// which it does.
        case installed = 1
        /// The follower could not take the snapshot; start again later.
        case failed = 2
        /// Like `wants`, but everything sent from the offset on is lost.
        case rewinds = 3
    }

    public var header: SnapshotFrameHeader
    public var status: Status
    public var offset: UInt64

    public init(_ header: SnapshotFrameHeader, _ status: Status, offset: UInt64) {
        self.header = header
        self.status = status
        self.offset = offset
    }

    public func encode(into bytes: inout ByteBuffer) {
        header.encode(into: &bytes)
        bytes.append(status.rawValue)
        bytes.append(varint: offset)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        header = try SnapshotFrameHeader(from: &reader)
        status = try reader.readCase("snapshot status")
        offset = try reader.readVarint()
    }
}

/// Coordinates which replica of a group may write a snapshot now: one at a time, chosen by the
/// leader. Follows the group in its frame.
public enum SnapshotPermit: UInt8, Sendable {
    /// A replica asks its leader for permission, and repeats that while it writes.
    case ask = 0
    /// The leader grants it.
    case grant = 1
    /// The replica has finished, or given up.
    case done = 2

    public func encode(into bytes: inout ByteBuffer) { bytes.append(rawValue) }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        self = try reader.readCase("snapshot permit")
    }
}
