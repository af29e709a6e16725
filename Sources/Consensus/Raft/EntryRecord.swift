public import Bytes

/// What an entry does when it is applied. Numbers are never reused. A replica stops at an unknown
/// one; it never skips an entry.
public enum EntryKind: UInt8, Sendable {
    /// Nothing: the first entry of a leader's term (Raft paper, section 8).
    case noop = 1
    /// The record that founds the cluster; the first entry of the system group.
    case genesis = 2
    /// A batch of client commands.
    case commands = 3
    /// Advances the log's time.
    case time = 4
    /// A piece of a command too large for one entry.
    case fragment = 5
    /// Active expiry: at most n keys due at time t.
    case expire = 6
    /// A CONFIG directive that influences the applied state.
    case configuration = 9
    /// Splits the group's slot range.
    case split = 10
    /// Announces a split or merge: the group takes no new cross-group transactions until then. Or cancels that.
    case closing = 11
    /// Changes the group's members (`GroupMembers`). Only the core proposes it.
    case membership = 14
    /// Makes all replicas take a digest of some slots, for comparison.
    case consistencyCheck = 15
    /// Founds the cluster again: it lost its majority for good and continues from one of its
    /// members.
    case refoundation = 16
    /// Changes the nodes of the cluster; in the system group.
    case nodes = 17
    /// Where a split would separate keys that are used together.
    case affinity = 20
    /// Removes keys that the leader has chosen to free memory.
    case evict = 21
    /// The group continues from a backup or a recovery, and may have lost writes. The payload is a u64: the date in milliseconds.
    case restored = 22
    /// Gives all slots to a group that is merged from this one and its neighbor.
    case retire = 23
    /// A `Cut` for the archive; in the system group. All entries that it names are committed.
    case cut = 24
    /// A `Cut.Label` whose command went ahead without a cut, unless some cut has that label; in the system group.
    case missedCut = 25
    /// Where a backup takes its snapshot. The payload is a name.
    case mark = 26

    /// Whether a leader's entry of this kind can change keys, or what commands do with them. An idle group still logs others.
    public var changesData: Bool {
        switch self {
        case .commands, .expire, .evict, .configuration, .split, .retire: true
        default: false
        }
    }
}

/// The encoding of an entry, which is the same on disk, on the wire, in memory and when it is
/// applied.
///
///     offset  0  u32  payload length
///             4  u32  CRC-32C of all bytes that follow this field
///             8  u64  index
///            16  u64  term
///            24  u8   kind
///            25  u8   format version, 1
///            26  u16  zero
///            28       payload
///
/// All little-endian. The checksum does not cover the length, but a wrong length changes which
/// bytes are checked, so the checksum fails anyway.
public enum EntryRecord {
    /// Bytes before the payload.
    public static let headerBytes = 28

    /// The version that this build writes and reads.
    public static let formatVersion: UInt8 = 1
}

extension ByteBuffer {
    /// Appends the record of one entry.
    ///
    /// - Precondition: the payload is at most `Limits.payloadBytesMax` long.
    public mutating func appendRecord(
        index: LogIndex, term: Term, kind: EntryKind, payload: Span<UInt8>
    ) {
        appendRecord(index: index, term: term, kindRaw: kind.rawValue, payload: payload)
    }

    /// Appends the record of one entry whose kind this build may not know.
    mutating func appendRecord(
        index: LogIndex, term: Term, kindRaw: UInt8, payload: Span<UInt8>
    ) {
        invariant(payload.count <= Limits.payloadBytesMax, "an entry longer than a record may be")
        let start = count
        reserve(EntryRecord.headerBytes + payload.count)
        append(littleEndian: UInt32(payload.count))
        append(littleEndian: UInt32(0))
        append(littleEndian: index)
        append(littleEndian: term)
        append(kindRaw)
        append(EntryRecord.formatVersion)
        append(littleEndian: UInt16(0))
        append(payload)
        let checked = CRC32C.checksum(readable.extracting((start + 8)..<count))
        overwrite(littleEndian: checked, at: start + 4)
    }
}

/// One entry, borrowed from the bytes of its record.
public struct EntryView: ~Escapable {
    public let index: LogIndex
    public let term: Term
    /// The kind as written; this build may not know it.
    public let kindRaw: UInt8
    /// The format version as written; this build may not know it.
    public let version: UInt8
    /// The content; its meaning depends on the kind.
    public let payload: Span<UInt8>
    /// Header and payload.
    public let record: Span<UInt8>

    /// The kind, or nil if this build does not know it or the format version.
    public var kind: EntryKind? {
        version == EntryRecord.formatVersion ? EntryKind(rawValue: kindRaw) : nil
    }

    /// Creates a view of `record`, which must be exactly one record that was verified before.
    @_lifetime(copy record)
    init(verified record: Span<UInt8>) {
        index = record.littleEndian(at: 8)
        term = record.littleEndian(at: 16)
        kindRaw = record[24]
        version = record[25]
        payload = record.extracting(EntryRecord.headerBytes..<record.count)
        self.record = record
    }
}

/// Iterates over the records that lie back to back in borrowed bytes, and verifies each checksum.
public struct EntryRecords: ~Escapable {
    private var reader: ByteReader

    /// Starts at the first byte of `bytes`.
    @_lifetime(copy bytes)
    public init(_ bytes: Span<UInt8>) {
        reader = ByteReader(bytes)
    }

    /// Bytes read so far.
    public var offset: Int { reader.offset }

    /// The next entry, or nil at the end.
    ///
    /// - Throws: `.truncated` when the bytes end inside a record, `.invalid` when a record is longer
    ///   than it may be or fails its checksum.
    @_lifetime(copy self)
    @_lifetime(self: copy self)
    public mutating func next() throws(DecodeError) -> EntryView? {
        try next(verifying: true)
    }

    /// The next entry of bytes that `next` has already verified.
    @_lifetime(copy self)
    @_lifetime(self: copy self)
    mutating func nextVerified() -> EntryView? {
        do {
            return try next(verifying: false)
        } catch {
            invariantFailed("a verified record does not decode")
        }
    }

    @_lifetime(copy self)
    @_lifetime(self: copy self)
    private mutating func next(verifying: Bool) throws(DecodeError) -> EntryView? {
        guard reader.remaining > 0 else { return nil }
        var header = reader
        let payloadBytes = try header.read(UInt32.self)
        guard payloadBytes <= UInt32(Limits.payloadBytesMax) else {
            throw .invalid("record length")
        }
        let crc = try header.read(UInt32.self)
        let record = try reader.readBytes(EntryRecord.headerBytes + Int(payloadBytes))
        guard !verifying || CRC32C.checksum(record.extracting(8..<record.count)) == crc else {
            throw .invalid("record checksum")
        }
        return EntryView(verified: record)
    }
}

extension Span<UInt8> {
    /// The little-endian integer at `offset`.
    func littleEndian<T: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> T {
        invariant(offset >= 0 && offset + MemoryLayout<T>.size <= count, "field out of bounds")
        let value = unsafe withUnsafeBufferPointer {
            unsafe UnsafeRawPointer($0.baseAddress! + offset).loadUnaligned(as: T.self)
        }
        return T(littleEndian: value)
    }
}
