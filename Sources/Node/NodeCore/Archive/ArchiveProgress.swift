public import Bytes

/// What the archiver tells the nodes, with SKEIN.ARCHIVE REPORT.
///
///     url | error, each with its length first | three times | gaps | count | (group | index)..., all varints
///     | u8 flags | notice, with its length first
///
/// The progress is not logged. Each such entry would itself have to be archived, so a cluster would never become idle.
public struct ArchiveProgress: Equatable, Sendable {
    private static let errorBytesMax = 400

    public var url: String
    /// By group, the indexes of the newest restorable cut; empty if the archiver knows none.
    public var positions: [UInt32: UInt64] = [:]
    /// Of that cut, of the newest base backup and of the last successful verification: milliseconds since 1970, or 0.
    public var cutTime: Int64 = 0, baseTime: Int64 = 0, verifiedTime: Int64 = 0
    /// The number of periods within the archive that cannot be restored.
    public var gaps = 0
    /// Why new writes may not be restorable; empty if nothing is wrong.
    public var error = ""
    /// Whether the error may be due to the archiver's process or machine.
    public var needsOtherHost = false
    /// The archiver has not opened the archive yet, so it does not know whether an earlier problem is over.
    public var isStarting = false
    /// What the operator should know although new writes are restorable; usually empty.
    public var notice = ""

    public init(url: String = "") { self.url = url }

    /// Whether the archiver has found or created the archive.
    public var hasOpenedArchive: Bool { !positions.isEmpty || !isStarting && error.isEmpty }

    /// The last restorable entry of a group. Groups are numbered in the order of their creation, so one that the cut lacks
    /// either came later, or was merged and is restorable to its end.
    public func position(of group: UInt32) -> UInt64 {
        positions[group] ?? (positions.keys.contains { $0 > group } ? UInt64.max : 0)
    }

    public var encoded: [UInt8] {
        var buffer = ByteBuffer()
        for text in [Array(url.utf8), Array(error.utf8.prefix(Self.errorBytesMax))] {
            buffer.append(lengthPrefixed: text.span)
        }
        for number in [cutTime, baseTime, verifiedTime, Int64(gaps), Int64(positions.count)] {
            buffer.append(varint: UInt64(clamping: number))
        }
        for (group, index) in positions.sorted(by: { $0.key < $1.key }) {
            buffer.append(varint: UInt64(group))
            buffer.append(varint: index)
        }
        buffer.append(UInt8(needsOtherHost ? 1 : 0) | (isStarting ? 2 : 0))
        let text = Array(notice.utf8.prefix(Self.errorBytesMax))
        buffer.append(lengthPrefixed: text.span)
        return buffer.copyBytes()
    }

    /// The error becomes printable ASCII without double quotes, because it goes into INFO and the log.
    public init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        url = String(decoding: try reader.readLengthPrefixed().copied, as: UTF8.self)
        error = Self.printable(try reader.readLengthPrefixed().copied)
        cutTime = try reader.readNumber()
        baseTime = try reader.readNumber()
        verifiedTime = try reader.readNumber()
        gaps = try reader.readNumber()
        for _ in 0..<(try reader.readCount()) {
            let group: UInt32 = try reader.readNumber()
            positions[group] = try reader.readVarint()
        }
        let flags = try reader.read(UInt8.self)
        (needsOtherHost, isStarting) = (flags & 1 != 0, flags & 2 != 0)
        notice = Self.printable(try reader.readLengthPrefixed().copied)
    }

    private static func printable(_ text: [UInt8]) -> String {
        String(decoding: text.prefix(errorBytesMax).map(printable), as: UTF8.self)
    }

    private static func printable(_ byte: UInt8) -> UInt8 {
        byte == UInt8(ascii: "\"") ? UInt8(ascii: "'") : byte < 0x20 || byte > 0x7E ? 0x20 : byte
    }
}
