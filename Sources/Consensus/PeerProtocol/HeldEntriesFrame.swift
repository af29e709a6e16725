public import Bytes

/// A leader's reply to a witness that wants to cut its log: how far the nodes with keys have the committed entries on their
/// disks. Follows the group in its frame.
public struct HeldEntriesFrame: Equatable, Sendable {
    /// Every member with keys has the entries up to here.
    public var byAll: UInt64
    /// The leader has them up to here.
    public var byLeader: UInt64

    public init(byAll: UInt64, byLeader: UInt64) {
        self.byAll = byAll
        self.byLeader = byLeader
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: byAll)
        bytes.append(varint: byLeader)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        byAll = try reader.readVarint()
        byLeader = try reader.readVarint()
        guard byAll <= byLeader else { throw .invalid("held entries") }
    }
}
