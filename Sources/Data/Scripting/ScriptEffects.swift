public import Bytes
internal import CScripting
public import Commands
public import RESP

/// The write commands that a script has called, in the order of their calls, for the log.
///
/// Each is stored as the database (1 byte), `Flags` (1 byte), the random seed (8 bytes,
/// little endian), and its arguments as in `encodeArguments`.
public struct ScriptEffects: ~Copyable {
    public struct Flags: OptionSet, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }
        public static let resp3 = Flags(rawValue: 1)
        /// See `CommandContext.isInScript`. The other commands of a transaction are effects, too.
        public static let inScript = Flags(rawValue: 2)
    }

    /// The number of commands.
    public private(set) var count = 0
    public private(set) var bytes = ByteBuffer()
    /// A digest of the replies that the script saw, to compare with what replicas get.
    public private(set) var digest: UInt32 = 0
    /// What the script has published, as a list of `Announcement`.
    public private(set) var published = ByteBuffer()
    /// All commands that the scripts have called, reads included.
    public internal(set) var calls = CallReport()
    /// The position of the script in its transaction.
    public var place = 0
    /// What the script gave to redis.log in this slice.
    public private(set) var lines: [ScriptLogLine] = []

    /// Of each reply, as much goes into the digest.
    public static let digestedBytesMax = 32 << 10
    /// The commands and messages of one script may have as many bytes together. They enter the log all at
    /// once. A script that writes more is aborted.
    public static let bytesMax = 32 << 20
    public static let tooLongError = "ERR The script has written too much"
    /// More lines, and more bytes of one, are dropped.
    static let linesMax = 100
    static let lineBytesMax = 1024

    public init() {}

    public var byteCount: Int { bytes.count + published.count }

    public mutating func removeAll() {
        count = 0
        bytes.removeAll(keepingCapacityUpTo: 64 << 10)
        published.removeAll(keepingCapacityUpTo: 0)
        calls.removeAll()
        place = 0
        digest = 0
        lines = []
    }

    /// Moves the lines for the log out.
    public mutating func takeLines(into list: inout [ScriptLogLine]) {
        list += lines
        lines = []
    }

    /// Writes what is in front of a command's arguments. They follow, and then `end` or `discard`.
    mutating func begin(database: Int, version: RESPVersion, seed: UInt64, isInScript: Bool) -> Int
    {
        var flags: Flags = version == .three ? .resp3 : []
        if isInScript { flags.insert(.inScript) }
        let start = bytes.count
        bytes.append(UInt8(database))
        bytes.append(flags.rawValue)
        bytes.append(littleEndian: seed)
        return start
    }

    /// Appends arguments, and their positions to `ranges`.
    mutating func append(
        _ arguments: UnsafeBufferPointer<skein_text>, _ ranges: inout [ArgumentRange]
    ) {
        bytes.append(varint: UInt64(arguments.count))
        for i in 0..<arguments.count {
            let argument = unsafe arguments[i].span
            bytes.append(varint: UInt64(argument.count))
            ranges.append(ArgumentRange(offset: bytes.count, count: argument.count))
            bytes.append(argument)
        }
    }

    /// Appends a write command that was executed outside of a script.
    public mutating func append(
        _ request: Request, database: Int, version: RESPVersion, seed: UInt64, reply: Span<UInt8>
    ) {
        _ = begin(database: database, version: version, seed: seed, isInScript: false)
        encodeArguments(of: request, into: &bytes)
        end(reply: reply)
    }

    mutating func end(reply: Span<UInt8>) {
        count += 1
        let digested = reply.extracting(0..<min(reply.count, Self.digestedBytesMax))
        digest = CRC32C.checksum(digested, continuing: digest)
    }

    mutating func discard(from start: Int) { bytes.truncate(to: start) }

    /// Takes the message of a PUBLISH whose arguments have just been appended.
    mutating func publish(_ channel: ArgumentRange, _ text: ArgumentRange, _ kind: TopicKind) {
        var list = published.take()
        Announcement.append(
            bytes.readable.extracting(text.offset..<text.offset + text.count),
            to: bytes.readable.extracting(channel.offset..<channel.offset + channel.count), kind,
            place: place, into: &list)
        swap(&list, &published)
    }

    mutating func log(_ level: Int, _ text: Span<UInt8>) {
        guard lines.count < Self.linesMax else { return }
        let text = text.extracting(0..<min(text.count, Self.lineBytesMax))
        lines.append(ScriptLogLine(level: level, text: text.copied))
    }
}
