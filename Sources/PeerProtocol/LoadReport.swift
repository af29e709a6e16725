public import Bytes
public import Cluster

/// What a leader has measured of its group. The body of a `loads` frame is a sequence of these:
/// `u32 group | varint term | u16 last slot | varint bytes | varint rate`. Those of all groups fit one frame.
public struct LoadReport: Equatable, Sendable {
    /// The first cluster version with such reports.
    public static let version: UInt32 = 6

    public var group: UInt32
    /// The term in which the sender leads.
    public var term: UInt64
    /// The group's last slot, which tells a report from before a split from one after it.
    public var lastSlot: HashSlot
    public var load: GroupLoad

    public init(group: UInt32, term: UInt64, lastSlot: HashSlot, load: GroupLoad) {
        self.group = group
        self.term = term
        self.lastSlot = lastSlot
        self.load = load
    }

    /// Appends the report.
    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(littleEndian: group)
        bytes.append(varint: term)
        bytes.append(littleEndian: lastSlot.raw)
        bytes.append(varint: UInt64(min(load.bytes, GroupLoad.figureMax)))
        bytes.append(varint: UInt64(min(load.rate, GroupLoad.figureMax)))
    }

    /// Reads one report.
    public init(from reader: inout ByteReader) throws(DecodeError) {
        group = try reader.read()
        term = try reader.readVarint()
        let slot: UInt16 = try reader.read()
        let bytes: UInt64 = try reader.readVarint()
        let rate: UInt64 = try reader.readVarint()
        guard group > 0, slot < UInt16(HashSlot.count),
            max(bytes, rate) <= UInt64(GroupLoad.figureMax)
        else { throw .invalid("load of a group") }
        lastSlot = HashSlot(slot)
        load = GroupLoad(bytes: Int(bytes), rate: Int(rate))
    }
}
