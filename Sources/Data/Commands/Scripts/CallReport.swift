public import Bytes
public import RESP

/// The commands that scripts have called, for INFO commandstats and MONITOR.
///
/// Both belong to the client's node, so the report travels there with the reply (`Announcement`):
///
///     count | (name | calls | failed | rejected) ... | line ...
///
/// Names, because the positions in the command table differ between builds.
public struct CallReport: Sendable {
    public struct Count: Sendable {
        /// The position in the command table.
        public let command: Int
        public fileprivate(set) var calls = 0
        public fileprivate(set) var failed = 0
        public fileprivate(set) var rejected = 0
    }

    /// The lines go through the log. Beyond this, a last line says that calls are left out.
    private static let traceBytesMax = 1 << 20

    /// A script calls few different commands, so they are searched linearly.
    private var counts: [Count] = []
    /// Lines of MONITOR without their time, each with its length.
    private var lines: [UInt8] = []

    public init() {}

    public var isEmpty: Bool { counts.isEmpty }

    /// Keeps the memory of the counts, which the command table bounds.
    public mutating func removeAll() {
        if !counts.isEmpty { counts.removeAll(keepingCapacity: true) }
        lines = []
    }

    public mutating func count(_ spec: CommandSpec, hasFailed: Bool) {
        let at = position(of: spec)
        counts[at].calls += 1
        if hasFailed { counts[at].failed += 1 }
    }

    public mutating func countRejected(_ spec: CommandSpec) {
        counts[position(of: spec)].rejected += 1
    }

    private mutating func position(of spec: CommandSpec) -> Int {
        if let at = counts.firstIndex(where: { $0.command == spec.id }) { return at }
        if counts.isEmpty { counts.reserveCapacity(8) }
        counts.append(Count(command: spec.id))
        return counts.count - 1
    }

    /// Keeps a line for MONITOR.
    public mutating func trace(_ request: Request, database: Int) {
        guard lines.count < Self.traceBytesMax else { return }
        var line = ByteBuffer()
        var encoded = ByteBuffer()
        line.append("[\(database) lua]")
        // Scripts cannot run the commands that take passwords.
        MonitorLine.write(request, hiding: [], to: &line)
        encoded.append(lengthPrefixed: line.readable)
        if lines.count + encoded.count >= Self.traceBytesMax {
            encoded.append(lengthPrefixed: Array("[\(database) lua] ... (more calls)".utf8).span)
        }
        lines += encoded.copyBytes()
    }

    /// Keeps a denial for ACL LOG and the audit log, among the lines: a zero byte, its kind, and its object.
    public mutating func deny(kind: UInt8, object: [UInt8]) {
        guard lines.count < Self.traceBytesMax else { return }
        var encoded = ByteBuffer()
        let line = [0, kind] + object.prefix(256)
        encoded.append(lengthPrefixed: line.span)
        lines += encoded.copyBytes()
    }

    /// Appends the report, with its length in 4 bytes in front.
    public func encode(into bytes: inout ByteBuffer) {
        let start = bytes.count
        bytes.append(littleEndian: UInt32(0))
        bytes.append(varint: UInt64(counts.count))
        for count in counts {
            bytes.append(lengthPrefixed: CommandName.bytes(CommandTable.all[count.command].name))
            bytes.append(varint: UInt64(count.calls))
            bytes.append(varint: UInt64(count.failed))
            bytes.append(varint: UInt64(count.rejected))
        }
        bytes.append(lines)
        bytes.overwrite(littleEndian: UInt32(bytes.count - start - 4), at: start)
    }

    /// Reads what `encode` has appended, and returns it without its length.
    @_lifetime(copy reader)
    public static func read(from reader: inout ByteReader) throws(DecodeError) -> Span<UInt8> {
        let count = Int(try reader.read(UInt32.self))
        return try reader.readBytes(count)
    }

    /// Reads the counts of a report, and leaves the reader at its lines. Skips unknown commands.
    public static func readCounts(
        from reader: inout ByteReader, _ body: (Count) -> Void
    ) throws(DecodeError) {
        for _ in 0..<(try reader.readCount()) {
            let id = command(named: try reader.readLengthPrefixed())
            var count = Count(command: id ?? 0)
            count.calls = Int(clamping: try reader.readVarint())
            count.failed = Int(clamping: try reader.readVarint())
            count.rejected = Int(clamping: try reader.readVarint())
            if id != nil { body(count) }
        }
    }

    /// - Parameter name: `get` or `object|encoding`.
    private static func command(named name: Span<UInt8>) -> Int? {
        if let spec = CommandTable.lookup(name) { return spec.id }
        guard let bar = name.indices.first(where: { name[$0] == UInt8(ascii: "|") }) else {
            return nil
        }
        guard let container = CommandTable.lookup(name.extracting(first: bar)) else { return nil }
        return CommandTable.lookup(name.extracting(droppingFirst: bar + 1), in: container)?.id
    }
}
