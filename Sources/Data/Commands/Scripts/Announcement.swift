public import Bytes

/// Tells how many clients get a message that is published now, and how many patterns were compared for that.
public typealias ReceiverCount =
    (_ channel: Span<UInt8>, TopicKind) -> (clients: Int, compared: Int)

/// A message that a script has published, on its way to the client's node.
///
/// The messages of a command travel in front of its reply, behind the report of its scripts' calls:
///
///     0 | u32 bytes up to the reply | `CallReport` | (place | u8 kind of the topic | channel | text) ... | reply
///
/// So they arrive after the commit, in the order of the log, and once. No reply begins with 0.
///
/// If every node published the messages to its own subscribers, they could overtake the client's other messages, or be repeated
/// after a restart. The cost is that they are lost with the reply if the client's node crashes.
public struct Announcement: ~Escapable {
    /// The position of the script in its transaction.
    public let place: Int
    public let kind: TopicKind
    public let channel: Span<UInt8>
    public let text: Span<UInt8>

    /// Reads the next message of a list.
    @_lifetime(copy reader)
    public init(from reader: inout ByteReader) throws(DecodeError) {
        place = try reader.readCount()
        kind = try reader.readCase("topic")
        channel = try reader.readLengthPrefixed()
        text = try reader.readLengthPrefixed()
    }

    /// Appends a message to a list.
    public static func append(
        _ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind, place: Int,
        into list: inout ByteBuffer
    ) {
        list.append(varint: UInt64(place))
        list.append(kind.rawValue)
        list.append(lengthPrefixed: channel)
        list.append(lengthPrefixed: text)
    }

    private static let headBytes = 5

    /// Appends what precedes a reply.
    ///
    /// - Parameter calls: an encoded `CallReport` without its length; may be empty.
    public static func begin(
        _ reply: inout ByteBuffer, calls: Span<UInt8>, messages list: Span<UInt8>
    ) {
        guard !calls.isEmpty || !list.isEmpty else { return }
        reply.append(0)
        reply.append(littleEndian: UInt32(4 + calls.count + list.count))
        reply.append(littleEndian: UInt32(calls.count))
        reply.append(calls)
        reply.append(list)
    }

    /// Appends what precedes the reply of scripts that have published no messages.
    public static func begin(_ reply: inout ByteBuffer, calls: CallReport) {
        guard !calls.isEmpty else { return }
        reply.append(0)
        let start = reply.count
        reply.append(littleEndian: UInt32(0))
        calls.encode(into: &reply)
        reply.overwrite(littleEndian: UInt32(reply.count - start - 4), at: start)
    }

    /// How many bytes of a reply precede its reply: 0 unless scripts have called commands.
    @inlinable
    public static func bytes(aheadOf reply: Span<UInt8>) -> Int {
        guard reply.count > 0, reply[0] == 0 else { return 0 }
        return listEnd(reply)
    }

    @usableFromInline
    static func listEnd(_ reply: Span<UInt8>) -> Int {
        var reader = ByteReader(reply.extracting(1..<reply.count))
        guard let count = try? reader.read(UInt32.self), Int(count) <= reader.remaining else {
            return 0
        }
        return headBytes + Int(count)
    }

    /// The encoded `CallReport` in these first bytes of a reply.
    @_lifetime(copy ahead)
    public static func calls(in ahead: Span<UInt8>) -> Span<UInt8> {
        var reader = ByteReader(ahead.extracting(droppingFirst: headBytes))
        do { return try CallReport.read(from: &reader) } catch { return ahead.extracting(first: 0) }
    }

    /// The list of messages in these first bytes of a reply.
    @_lifetime(copy ahead)
    public static func list(in ahead: Span<UInt8>) -> Span<UInt8> {
        ahead.extracting(droppingFirst: headBytes + 4 + calls(in: ahead).count)
    }

    /// Whether there are messages in front of a reply's reply.
    public static func hasMessages(_ reply: Span<UInt8>) -> Bool {
        let ahead = bytes(aheadOf: reply)
        return ahead > 0 && !list(in: reply.extracting(first: ahead)).isEmpty
    }
}
