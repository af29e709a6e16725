public import Bytes

/// What the archiver tells the nodes, with SKEIN.ARCHIVE REPORT.
///
///     url | error, each with its length first | three times | gaps | count | (group | index)..., all varints
public struct ArchiveProgress: Equatable, Sendable {
    private static let errorBytesMax = 400

    public var url: String
    /// By group, the indexes of the newest restorable cut; empty if the archiver knows none.
    public var positions: [UInt32: UInt64] = [:]
    /// Of that cut, of the newest base backup and of the last successful verification: milliseconds since 1970, or 0.
    public var cutTime: Int64 = 0, baseTime: Int64 = 0, verifiedTime: Int64 = 0
    /// The number of periods within the archive that cannot be restored.
    public var gaps = 0
    /// Why the archiver fails; empty if it does not.
    public var error = ""

    public init(url: String = "") { self.url = url }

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
        return buffer.copyBytes()
    }

    /// The error becomes printable ASCII without double quotes, because it goes into INFO and the log.
    public init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        url = String(decoding: try reader.readLengthPrefixed().copied, as: UTF8.self)
        let text = try reader.readLengthPrefixed().copied.prefix(Self.errorBytesMax)
        error = String(decoding: text.map(Self.printable), as: UTF8.self)
        cutTime = try reader.readNumber()
        baseTime = try reader.readNumber()
        verifiedTime = try reader.readNumber()
        gaps = try reader.readNumber()
        for _ in 0..<(try reader.readCount()) {
            let group: UInt32 = try reader.readNumber()
            positions[group] = try reader.readVarint()
        }
    }

    private static func printable(_ byte: UInt8) -> UInt8 {
        byte == UInt8(ascii: "\"") ? UInt8(ascii: "'") : byte < 0x20 || byte > 0x7E ? 0x20 : byte
    }
}
