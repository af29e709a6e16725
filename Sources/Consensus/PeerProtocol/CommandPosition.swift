public import Bytes

/// Where a command is in a group's log, as a crashing node's last line names it.
public struct CommandPosition: Hashable, Comparable, Sendable, LosslessStringConvertible {
    /// The most commands that a cluster can skip in its life. Every hello lists them.
    public static let skipListMax = 256

    public let group: UInt32
    /// The entry's index.
    public let index: UInt64
    /// The command's place in the entry, from 1.
    public let ordinal: UInt64

    public init(group: UInt32, index: UInt64, ordinal: UInt64) {
        (self.group, self.index, self.ordinal) = (group, index, ordinal)
    }

    /// Parses `GROUP:INDEX:N`; nil unless all three are positive numbers.
    public init?(_ text: String) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 3, let group = UInt32(parts[0]), let index = UInt64(parts[1]),
            let ordinal = UInt64(parts[2]), group > 0, index > 0, ordinal > 0
        else { return nil }
        self.init(group: group, index: index, ordinal: ordinal)
    }

    public var description: String { "\(group):\(index):\(ordinal)" }

    public static func < (left: Self, right: Self) -> Bool {
        (left.group, left.index, left.ordinal) < (right.group, right.index, right.ordinal)
    }

    public static func encode(_ list: [Self], into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(list.count))
        for position in list {
            bytes.append(littleEndian: position.group)
            bytes.append(varint: position.index)
            bytes.append(varint: position.ordinal)
        }
    }

    public static func readList(from reader: inout ByteReader) throws(DecodeError) -> [Self] {
        let count = try reader.readCount()
        guard count <= skipListMax else { throw .invalid("skip list") }
        var list: [Self] = []
        for _ in 0..<count {
            list.append(
                Self(
                    group: try reader.read(), index: try reader.readVarint(),
                    ordinal: try reader.readVarint()))
        }
        return list
    }
}
