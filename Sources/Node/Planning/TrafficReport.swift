public import Bytes
internal import Slots

/// What a node's clients have sent in about a second, and how busy its loop was. The body of a `traffic` frame:
///
///     u8 busy percent | varint commands | varint cross-group commands | count | varint crossings ...
public struct TrafficReport: Equatable, Sendable {
    /// The cluster version from which nodes send these.
    public static let since: UInt32 = 8
    static let boundaries = HashSlot.count / HashSlot.perBlock
    private static let countMax: UInt64 = 1 << 40

    public var busyPercent = 0
    public var commands = 0
    /// How many of them had keys in several groups, alone or together with the rest of their pipeline.
    public var crossGroup = 0
    /// By boundary between blocks of slots, how many would have keys on both sides. Empty if none would.
    public var crossings: [Int] = []
    /// The printable names of two keys that were used together, in different groups if there were such. Peers do not get them.
    public var keys = ""

    public init() {}

    /// Whether peers may as well not hear of it.
    public var isIdle: Bool { commands == 0 && busyPercent < 5 }

    mutating func add(_ other: TrafficReport) {
        busyPercent += other.busyPercent
        commands += other.commands
        crossGroup += other.crossGroup
        if crossings.isEmpty {
            crossings = other.crossings
        } else {
            for (at, count) in other.crossings.enumerated() { crossings[at] += count }
        }
        if !other.keys.isEmpty, other.crossGroup > 0 || crossGroup == 0 { keys = other.keys }
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(UInt8(clamping: busyPercent))
        for count in [commands, crossGroup, crossings.count] + crossings {
            bytes.append(varint: min(UInt64(clamping: count), Self.countMax))
        }
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        busyPercent = min(100, Int(try reader.read(UInt8.self)))
        commands = try Self.readCount(&reader)
        crossGroup = try Self.readCount(&reader)
        let count = try Self.readCount(&reader)
        guard count == 0 || count == Self.boundaries else { throw .invalid("boundaries") }
        for _ in 0..<count { crossings.append(try Self.readCount(&reader)) }
    }

    private static func readCount(_ reader: inout ByteReader) throws(DecodeError) -> Int {
        let value = try reader.readVarint()
        guard value <= countMax else { throw .invalid("count of commands") }
        return Int(value)
    }
}
