public import Bytes
public import Raft
public import Slots

/// Payload of an entry of kind `time`: `u8 version | log time`. The leader proposes one when a read
/// finds a key that has expired by the clock but not yet by log time.
struct TimePayload {
    var time: LogTime

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(CommandPayload.version)
        time.encode(into: &bytes)
    }

    init(time: LogTime) { self.time = time }

    init(decoding payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        time = try LogTime(from: &reader)
    }
}

/// Payload of an entry of kind `expire`: `u8 version | log time | varint at most`. Deletes up to
/// `atMost` keys that have expired by that time, earliest first. In a tenant group, `varint outageAge` may follow.
struct ExpirePayload {
    var time: LogTime
    var atMost: Int
    /// How many milliseconds ago a `PartEvent.outage` has ended.
    var outageAge: Int?

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(CommandPayload.version)
        time.encode(into: &bytes)
        bytes.append(varint: UInt64(atMost))
        if let outageAge { bytes.append(varint: UInt64(outageAge)) }
    }

    init(time: LogTime, atMost: Int) {
        self.time = time
        self.atMost = atMost
    }

    init(decoding payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        time = try LogTime(from: &reader)
        atMost = try reader.readCount()
        if reader.remaining > 0 { outageAge = Int(clamping: try reader.readVarint()) }
    }
}

/// Payload of an entry of kind `fragment`, a part of a large command: `u8 version | log time |
/// origin node | origin boot | command | offset | bytes`.
struct FragmentPayload: ~Escapable {
    let time: LogTime
    let origin: Origin
    let command: UInt64
    let offset: UInt64
    let bytes: Span<UInt8>

    static func encode(
        time: LogTime, origin: Origin, command: UInt64, offset: UInt64, piece: Span<UInt8>,
        into bytes: inout ByteBuffer
    ) {
        bytes.append(CommandPayload.version)
        time.encode(into: &bytes)
        origin.encode(into: &bytes)
        bytes.append(varint: command)
        bytes.append(varint: offset)
        bytes.append(piece)
    }

    @_lifetime(copy payload)
    init(decoding payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        time = try LogTime(from: &reader)
        origin = try Origin(from: &reader)
        command = try reader.readVarint()
        offset = try reader.readVarint()
        let rest = reader.remaining
        bytes = try reader.readBytes(rest)
    }
}

/// Payload of an entry of kind `split`: `u8 version | log time | varint new group | u16 its first slot`. For a tenant group, that
/// is `SlotRange.encodedFirst`, and its last slot follows.
///
/// One of kind `closing` has the same form. Its group is the partner of a merge, and otherwise 0.
public struct SplitPayload {
    /// The slot of a `closing` entry that reopens the group. No group can be split there.
    static let noSplit = HashSlot(0)

    var time: LogTime
    /// The new group.
    public let group: GroupID
    /// Its first slot.
    public let slot: HashSlot
    /// Its slots, if it is a tenant group.
    public let tenants: SlotRange?

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(CommandPayload.version)
        time.encode(into: &bytes)
        bytes.append(varint: UInt64(group.raw))
        bytes.append(littleEndian: tenants?.encodedFirst ?? slot.raw)
        if let tenants { bytes.append(littleEndian: tenants.last.raw) }
    }

    init(time: LogTime, group: GroupID, slot: HashSlot, tenants: SlotRange? = nil) {
        self.time = time
        self.group = group
        self.slot = slot
        self.tenants = tenants
    }

    /// Reads the payload of an entry of kind `split` or `closing`.
    public init(decoding payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        time = try LogTime(from: &reader)
        group = GroupID(try reader.readNumber("group"))
        let slot: UInt16 = try reader.read()
        tenants =
            slot < HashSlot.count ? nil : try SlotRange(encodedFirst: slot, last: reader.read())
        self.slot = tenants?.first ?? HashSlot(slot)
    }
}

extension ByteReader {
    /// Reads the format version, which comes first in every payload.
    @_lifetime(self: copy self)
    mutating func expectVersion() throws(DecodeError) {
        guard try read(UInt8.self) == CommandPayload.version else {
            throw .invalid("payload version")
        }
    }
}
