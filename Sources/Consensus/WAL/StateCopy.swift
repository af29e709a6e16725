public import Bytes

// Peers cannot restore a node's votes, and a node that forgets one may vote twice in a term. So the
// contents of a checkpoint (terms, votes, the node's own records) are stored a second time, outside
// the log's segments. One damaged place never takes both.

/// The second copy of the log's small state, as of one batch.
///
/// Whenever a batch changes a term, a vote or a node record, the host writes a copy after the batch
/// is durable and before it reports the batch. So a copy says two things: what the node may have
/// promised, and that the log reached that batch.
///
/// If several batches became durable together, the host writes only the copy of the last one
/// (`newest`). Two files take turns, so that a write interrupted by a power loss leaves the
/// previous copy intact:
///
///     0  u64 magic "SKEINSTA"          32  u64 batch
///     8  u32 checksum of all from 12   40  u32 flags; 1: entries may be missing
///    12  u32 format version, 1         44  u32 length of the payload
///    16  u64 sequence, from 1          48  payload: a checkpoint
///    24  u64 log identity
public struct WALStateCopy: Equatable, Sendable {
    static let magic: UInt64 = 0x4154_534E_4945_4B53  // "SKEINSTA"
    static let version: UInt32 = 1
    static let headerBytes = 48

    public static let slots = 2
    /// The name of a slot's file.
    public static func fileName(_ slot: Int) -> String { "wal-state-\(slot)" }

    var sequence: UInt64
    var logIdentity: UInt64
    /// The log was durable up to this batch.
    var batch: UInt64
    /// Damage after `batch` is being truncated. The peers must supply what the log held there, and
    /// this copy, not the log, says what was promised.
    var cutsDamage: Bool
    var checkpoint: Checkpoint

    /// Which of the two files this copy goes to.
    public var slot: Int { Int(sequence % UInt64(Self.slots)) }

    /// The file's contents. If the old file was longer, its tail remains and means nothing.
    public func encode() -> ByteBuffer {
        let payload = checkpoint.encode()
        var bytes = ByteBuffer(minimumCapacity: Self.headerBytes + payload.count)
        bytes.append(littleEndian: Self.magic)
        bytes.append(littleEndian: UInt32(0))
        bytes.append(littleEndian: Self.version)
        bytes.append(littleEndian: sequence)
        bytes.append(littleEndian: logIdentity)
        bytes.append(littleEndian: batch)
        bytes.append(littleEndian: UInt32(cutsDamage ? 1 : 0))
        bytes.append(littleEndian: UInt32(payload.count))
        bytes.append(payload.readable)
        let checksum = CRC32C.checksum(bytes.readable.extracting(12...))
        bytes.overwrite(littleEndian: checksum, at: 8)
        return bytes
    }

    /// The copy to write for batches that became durable together, given in order. `written` is the
    /// last copy written in this run. Copies are numbered in the order of writing, without gaps.
    public static func newest(of copies: [WALStateCopy], behind written: WALStateCopy?)
        -> WALStateCopy?
    {
        guard var newest = copies.last else { return nil }
        newest.sequence = written.map { $0.sequence + 1 } ?? copies[0].sequence
        return newest
    }

    init(
        sequence: UInt64, logIdentity: UInt64, batch: UInt64, cutsDamage: Bool,
        checkpoint: Checkpoint
    ) {
        self.sequence = sequence
        self.logIdentity = logIdentity
        self.batch = batch
        self.cutsDamage = cutsDamage
        self.checkpoint = checkpoint
    }

    init(decoding file: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(file)
        guard try reader.read(UInt64.self) == Self.magic else { throw .invalid("magic") }
        let checksum = try reader.read(UInt32.self)
        let version = try reader.read(UInt32.self)
        sequence = try reader.read()
        logIdentity = try reader.read()
        batch = try reader.read()
        let flags = try reader.read(UInt32.self)
        let length = Int(try reader.read(UInt32.self))
        let end = Self.headerBytes + length
        guard end <= file.count, checksum == CRC32C.checksum(file.extracting(12..<end)) else {
            throw .invalid("checksum")
        }
        guard version == Self.version, flags <= 1, sequence > 0 else {
            throw .invalid("version or flags")
        }
        cutsDamage = flags == 1
        checkpoint = try Checkpoint(decoding: file.extracting(Self.headerBytes..<end))
    }
}

/// Both files, as recovery found them.
public struct WALStateCopies: Equatable, Sendable {
    public enum File: Equatable, Sendable {
        case absent
        case damaged
        case whole(WALStateCopy)
    }

    public let files: [File]

    /// Creates it from the two files' contents; nil stands for a missing file.
    public init(_ contents: (Int) throws -> ByteBuffer?) rethrows {
        files = try (0..<WALStateCopy.slots).map { slot in
            guard let bytes = try contents(slot), !bytes.isEmpty else { return .absent }
            // A file that was created but not written yet is all zero.
            if isZero(bytes.readable) { return .absent }
            do throws(DecodeError) {
                let copy = try WALStateCopy(decoding: bytes.readable)
                return copy.slot == slot ? .whole(copy) : .damaged
            } catch { return .damaged }
        }
    }

    public static let none = WALStateCopies { _ in nil }

    /// Whether these copies could be used to repair a damaged log.
    public var areTrusted: Bool { trusted != nil }

    /// Whether at least one of the copies can be read.
    public var isAnyWhole: Bool { newest != nil }

    /// Whether a repair has begun whose contents are not in the log yet: until the first batch
    /// of the next run is durable, the newest copy alone knows the node's votes.
    public var holdUnloggedVotes: Bool { newest?.cutsDamage ?? false }

    /// The newest copy that can be read.
    var newest: WALStateCopy? {
        var newest: WALStateCopy?
        for case .whole(let copy) in files where copy.sequence > newest?.sequence ?? 0 {
            newest = copy
        }
        return newest
    }

    /// The newest copy, if there certainly was no newer one: the other file holds the previous
    /// copy, or this is the first.
    var trusted: WALStateCopy? {
        guard let newest else { return nil }
        let before = files[(newest.slot + 1) % WALStateCopy.slots]
        switch before {
        case .absent: return newest.sequence == 1 ? newest : nil
        case .damaged: return nil
        case .whole(let before): return before.sequence + 1 == newest.sequence ? newest : nil
        }
    }
}
