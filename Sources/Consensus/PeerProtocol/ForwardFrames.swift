public import Bytes

/// Identifies a forward frame: group, addressed term, and position in the stream.
///
/// A stream is everything that an origin sends to one leader in one term. It begins with the oldest
/// outstanding command. A new stream, with a higher number, replaces the previous one.
public struct ForwardHeader: Equatable, Sendable {
    public var group: UInt32
    public var term: UInt64
    /// Increases with every stream of this origin's process for this group.
    public var stream: UInt64
    /// Position of the frame in its stream, from 0.
    public var position: UInt64

    public init(group: UInt32, term: UInt64, stream: UInt64, position: UInt64) {
        self.group = group
        self.term = term
        self.stream = stream
        self.position = position
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(group))
        bytes.append(varint: term)
        bytes.append(varint: stream)
        bytes.append(varint: position)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        group = try reader.readNumber("group")
        term = try reader.readVarint()
        stream = try reader.readVarint()
        position = try reader.readVarint()
    }
}

/// The leader accepts no more frames of a stream. Follows the group in its frame.
public struct ForwardRefusedFrame: Equatable, Sendable {
    /// The term that the stream addressed.
    public var term: UInt64
    public var stream: UInt64

    public init(term: UInt64, stream: UInt64) {
        self.term = term
        self.stream = stream
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: term)
        bytes.append(varint: stream)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        term = try reader.readVarint()
        stream = try reader.readVarint()
    }
}

/// The meaning of a reply.
public enum ReplyStatus: UInt8, Sendable {
    /// The reply's bytes follow; it is complete.
    case complete = 0
    /// A piece of a reply; more pieces follow in later frames.
    case piece = 1
    /// Executed, but the reply is no longer stored: the client gets `-UNCERTAIN`.
    case evicted = 2
    /// Certainly not executed, because the group does not own the slot. Route the command again.
    case moved = 3
    /// Executed, but the reply is too long to send to a client, whose connection is closed.
    case tooLong = 4
    /// Not executed, because the previous command of its client is missing. Send both again.
    case skipped = 5
    /// There is nothing for a blocking command: its client waits. The reply follows.
    case waits = 6
    /// The wait of a blocking command has ended as its node wished. The client got nothing.
    case unserved = 7
    /// Not executed, and to be sent again through the log: a read has met a lock, a script needs keys that the group cannot
    /// give it, or the client's previous command was not executed either.
    case returned = 8
    /// There is an element for a blocking command. The leader pops it once the client's node has accepted.
    case offered = 9
}

/// One reply within a reply frame.
public struct ReplyRecord: ~Escapable {
    public let sequence: UInt64
    public let status: ReplyStatus
    /// Offset of the bytes within the whole reply; 0 unless pieces came before.
    public let offset: Int
    public let bytes: Span<UInt8>

    /// Reads the next reply.
    @_lifetime(copy reader)
    public init(from reader: inout ByteReader) throws(DecodeError) {
        sequence = try reader.readVarint()
        status = try reader.readCase("reply status")
        offset = try reader.readCount()
        bytes = try reader.readLengthPrefixed()
    }

    /// The most bytes that a reply adds to the reply itself.
    public static let overheadBytesMax = 10 + 1 + 10 + 5

    /// Appends a reply to a reply frame's body.
    public static func encode(
        sequence: UInt64, status: ReplyStatus, offset: Int = 0, bytes: Span<UInt8>,
        into buffer: inout ByteBuffer
    ) {
        buffer.append(varint: sequence)
        buffer.append(status.rawValue)
        buffer.append(varint: UInt64(offset))
        buffer.append(lengthPrefixed: bytes)
    }
}

/// Identifies a fragment of a large command: the command, the process, and the fragment's offset.
public struct FragmentHeader: Equatable, Sendable {
    /// Number of the command among the origin process's large commands for this group.
    public var command: UInt64
    /// Offset of the fragment within the command's bytes.
    public var offset: UInt64

    public init(command: UInt64, offset: UInt64) {
        self.command = command
        self.offset = offset
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: command)
        bytes.append(varint: offset)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        command = try reader.readVarint()
        offset = try reader.readVarint()
    }
}

/// A fragment of a large command, sent to the leader. Follows the group in its frame.
public struct FragmentFrame: ~Escapable {
    /// The term that the fragment addresses.
    public let term: UInt64
    public let header: FragmentHeader
    public let piece: Span<UInt8>

    public static func encode(
        term: UInt64, _ header: FragmentHeader, piece: Span<UInt8>, into body: inout ByteBuffer
    ) {
        body.append(varint: term)
        header.encode(into: &body)
        body.append(piece)
    }

    @_lifetime(copy reader)
    public init(from reader: inout ByteReader) throws(DecodeError) {
        term = try reader.readVarint()
        header = try FragmentHeader(from: &reader)
        let rest = reader.remaining
        piece = try reader.readBytes(rest)
    }
}
