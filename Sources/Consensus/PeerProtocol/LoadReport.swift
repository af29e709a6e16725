public import Bytes
public import Cluster
public import Slots

/// What a leader has measured of its group. The body of a `loads` frame is a sequence of these:
///
///     u32 group | varint term | u16 last slot | varint scripts
///     u8 blocks, each: varint bytes | varint rate | u8 protected
///     u8 kind of notice, or 0 | [length | keys]
public struct LoadReport: Equatable, Sendable {
    /// Tells operators of keys that are used together, and stand in the way of a split.
    public struct Notice: Equatable, Sendable {
        public enum Kind: UInt8, Sendable {
            /// The group is not split for their sake.
            case keptTogether = 1
            /// The group was split between them.
            case splitApart = 2
        }

        /// The longest `keys`, in bytes. Longer text is truncated.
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
    public static let perFrameMax = 24

    /// The highest metric of a block.
    private static let metricMax = GroupLoad.valueMax / SlotRange.all.blocks.count

    public var group: UInt32
    /// The term in which the sender leads.
    public var term: UInt64
    /// The group's last slot, which tells a report from before a split from one after it.
    public var lastSlot: HashSlot
    /// The bytes and the rate of each block of the group's slots.
    public let blocks: [GroupLoad]
    /// Their sum, and the group's scripts.
    public let load: GroupLoad
    /// The blocks among `blockNumbers` that must stay in the same group as the block below them.
    public var protected: Set<Int> = []
    public var notice: Notice?

    public init(
        group: UInt32, term: UInt64, lastSlot: HashSlot, blocks: [GroupLoad], scripts: Int = 0
    ) {
        self.group = group
        self.term = term
        self.lastSlot = lastSlot
        self.blocks = blocks
        load = GroupLoad(sumOf: blocks + [GroupLoad(scripts: scripts)])
    }

    /// The numbers of `blocks`.
    public var blockNumbers: Range<Int> {
        let end = Int(lastSlot.raw) / HashSlot.perBlock + 1
        return end - blocks.count..<end
    }

    /// The metrics of the block with this number; nil if the group has none of its slots.
    public func block(_ number: Int) -> GroupLoad? {
        blockNumbers.contains(number) ? blocks[number - blockNumbers.lowerBound] : nil
    }

    /// Whether the difference from an earlier report of the same slots is worth telling.
    public func differs(from told: LoadReport, slight: GroupLoad) -> Bool {
        // Single blocks waver more than their sum.
        let shift = GroupLoad(
            sumOf: zip(blocks, told.blocks).map {
                GroupLoad(bytes: abs($0.bytes - $1.bytes), rate: abs($0.rate - $1.rate))
            })
        let scale = told.load.raised(to: slight)
        return load.differs(from: told.load, slight: slight) || shift.bytes > scale.bytes / 16
            || shift.rate > scale.rate / 4 || protected != told.protected
            || notice?.kind != told.notice?.kind
    }

    /// Appends the report.
    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(littleEndian: group)
        bytes.append(varint: term)
        bytes.append(littleEndian: lastSlot.raw)
        bytes.append(varint: UInt64(min(load.scripts, Self.metricMax)))
        bytes.append(UInt8(blocks.count))
        for (number, block) in zip(blockNumbers, blocks) {
            bytes.append(varint: UInt64(clamping: min(block.bytes, Self.metricMax)))
            bytes.append(varint: UInt64(min(block.rate, Self.metricMax)))
            bytes.append(UInt8(protected.contains(number) ? 1 : 0))
        }
        bytes.append(notice?.kind.rawValue ?? 0)
        guard let notice else { return }
        let keys = Array(notice.keys.utf8.prefix(Notice.keysBytesMax))
        bytes.append(lengthPrefixed: keys.span)
    }

    /// Reads one report.
    public init(from reader: inout ByteReader) throws(DecodeError) {
        let group: UInt32 = try reader.read()
        let term = try reader.readVarint()
        let slot: UInt16 = try reader.read()
        let scripts = try Self.readMetric(&reader)
        let end = Int(slot) / HashSlot.perBlock + 1
        let count = Int(try reader.read(UInt8.self))
        guard group > 0, slot < UInt16(HashSlot.count), 1...end ~= count else {
            throw .invalid("slots of a load report")
        }
        var blocks: [GroupLoad] = []
        var protected: Set<Int> = []
        for number in end - count..<end {
            blocks.append(
                GroupLoad(bytes: try Self.readMetric(&reader), rate: try Self.readMetric(&reader)))
            if try reader.read(UInt8.self) != 0 { protected.insert(number) }
        }
        self.init(
            group: group, term: term, lastSlot: HashSlot(slot), blocks: blocks, scripts: scripts)
        self.protected = protected
        let number: UInt8 = try reader.read()
        guard number > 0 else { return }
        let keys = try reader.readLengthPrefixed().copied
        guard let kind = Notice.Kind(rawValue: number), keys.count <= Notice.keysBytesMax else {
            throw .invalid("notice of a group")
        }
        notice = Notice(kind, keys: String(decoding: keys, as: UTF8.self))
    }

    private static func readMetric(_ reader: inout ByteReader) throws(DecodeError) -> Int {
        let value = try reader.readVarint()
        guard value <= UInt64(metricMax) else { throw .invalid("load of a group") }
        return Int(value)
    }
}
