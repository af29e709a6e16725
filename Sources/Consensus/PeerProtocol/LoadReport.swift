public import Bytes
public import Cluster

/// What a leader has measured of its group. The body of a `loads` frame is a sequence of these:
/// `u32 group | varint term | u16 last slot | varint bytes | varint rate | u8 kind of notice, or 0 | [length | keys]`.
public struct LoadReport: Equatable, Sendable {
    /// Tells operators of keys that are used together, and stand in the way of a split.
    public struct Notice: Equatable, Sendable {
        public enum Kind: UInt8, Sendable {
            /// The group is not split for their sake.
            case keptTogether = 1
            /// The group was split between them.
            case splitApart = 2
        }

        /// The longest `keys`, in bytes. More is cut off.
        public static let keysBytesMax = 160

        public let kind: Kind
        /// The printable names of two of them.
        public let keys: String

        public init(_ kind: Kind, keys: String) {
            self.kind = kind
            self.keys = keys
        }
    }

    /// So many reports fit one frame.
    public static let perFrameMax = 256

    public var group: UInt32
    /// The term in which the sender leads.
    public var term: UInt64
    /// The group's last slot, which tells a report from before a split from one after it.
    public var lastSlot: HashSlot
    public var load: GroupLoad
    public var notice: Notice?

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
        bytes.append(varint: UInt64(min(load.bytes, GroupLoad.valueMax)))
        bytes.append(varint: UInt64(min(load.rate, GroupLoad.valueMax)))
        bytes.append(notice?.kind.rawValue ?? 0)
        guard let notice else { return }
        let keys = Array(notice.keys.utf8.prefix(Notice.keysBytesMax))
        bytes.append(lengthPrefixed: keys.span)
    }

    /// Reads one report.
    public init(from reader: inout ByteReader) throws(DecodeError) {
        group = try reader.read()
        term = try reader.readVarint()
        let slot: UInt16 = try reader.read()
        let bytes: UInt64 = try reader.readVarint()
        let rate: UInt64 = try reader.readVarint()
        guard group > 0, slot < UInt16(HashSlot.count),
            max(bytes, rate) <= UInt64(GroupLoad.valueMax)
        else { throw .invalid("load of a group") }
        lastSlot = HashSlot(slot)
        load = GroupLoad(bytes: Int(bytes), rate: Int(rate))
        let number: UInt8 = try reader.read()
        guard number > 0 else { return }
        let keys = try reader.readLengthPrefixed().copied
        guard let kind = Notice.Kind(rawValue: number), keys.count <= Notice.keysBytesMax else {
            throw .invalid("notice of a group")
        }
        notice = Notice(kind, keys: String(decoding: keys, as: UTF8.self))
    }
}
