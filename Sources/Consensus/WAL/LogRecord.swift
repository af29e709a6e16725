// The write-ahead log of one process: its format, byte by byte, and why a crash cannot harm it.
//
// All groups of a node share one log, so that one fdatasync makes the work of a whole turn durable.
// The log is a sequence of *batches*, numbered from 1 without gaps. The engine builds one batch per
// turn. The log thread writes the batches in order and syncs, with one sync in flight at a time.
// Batches lie in *segments*: preallocated files `wal-<number in 16 hex digits>.log`, numbered from
// 1.
//
//     segment   | header sector | batch | batch | ... | zeros or garbage up to the end of the file |
//     batch     | header, 64 bytes | records | zeros up to the next sector |
//     record    | header, 32 bytes | payload |
//
// A sector is 512 bytes: the unit that a disk writes wholly or not at all. All integers are
// little-endian, all checksums CRC-32C.
//
// Segment header (one sector)               Batch header (64 bytes, at a sector's start)
//     0  u64 magic "SKEINWAL"                   0  u32 magic "\xB5SKB"
//     8  u32 checksum of bytes 12..<512         4  u32 checksum of bytes 8..<64
//    12  u32 format version, 2                  8  u64 salt of the segment
//    16  u64 segment number                    16  u64 segment number
//    24  u64 salt                              24  u64 batch number
//    32  u64 log identity                      32  u64 mark: all batches up to this number were
//    40  u64 capacity of the file in bytes             durable when this one was sealed
//    48  u64 oldest segment needed then        40  u32 length of the body: records and padding
//    56  u64 number of its first batch         44  u32 checksum of the body
//    64  u64 end of the segment before         48  u32 chain: header checksum of the batch before
//    72  u32 chain of the batch before         52  zeros
//    76  u32 1 if payloads are encrypted
//    80  u64 newest state copy at the run's start
//    88  zeros
//
// Record header (32 bytes, not aligned)
//     0  u8  kind (0: padding, the batch ends here)
//     1  three zeros
//     4  u32 group, 0 where none is meant
//     8  u64 a
//    16  u64 b
//    24  u32 payload length
//    28  u32 checksum of bytes 0..<28
//
//     kind          a                       b                        payload
//     1 node        class, 0 none           0                        opaque bytes
//     2 hard state  term                    vote, 0 none
//     3 truncate    first index cut         0
//     4 entries     first index             last index               as in Raft/EntryRecord
//     5 start       last index not needed   its term
//     6 checkpoint  0                       0                        as in Checkpoint.swift
//
// The header checksum of a batch covers its body's checksum and the chain. So it vouches for the
// whole history of its segment and, through the segment header, of the log.
//
// With `encryption-key-file`, each payload is sealed by `RecordCipher`, with the record's header as associated data, and its
// length includes the trailer. Checksums cover the ciphertext, so damage is found and repaired without the key's help.
//
// How the log stays bounded. A *start* record says that a group's log now begins after an index,
// because a durable snapshot holds what came before. A start at or above the group's last index
// empties its log. A start before the first index belongs to another history (relaxed appendfsync,
// see RaftCore+Overtaking.swift) and appears only when the log has been emptied. Every segment
// begins with a *checkpoint*: the small state of all groups (term, vote, start, last index) and the
// node's own records, as of the segment's beginning. So the oldest segments can go as soon as no
// group needs an entry in them. Nothing else records which segments may be missing: if a log is
// complete without them, it did not need them. The file of such a segment is removed, or reused for
// a later one.
//
// Invariants. The writer and the host that executes its batches keep W, recovery keeps R.
//  W1 A batch is written once, at the place chosen when it was sealed, and never again. Batches
//     start at sectors, so no later write touches a sector that holds a durable byte.
//  W2 A segment's header is written together with its first batch, and only after the previous
//     segment was synced. So a valid header proves that everything before the previous segment's
//     end was durable.
//  W3 A segment is written by one run of the process. Each start continues in a new one.
//  W4 The mark of a batch is less than its number. It says only what a completed sync covered, in
//     the relaxed appendfsync modes too.
//  W5 A salt is random per run and mixed per segment; the log identity is random per directory.
//  W6 The entries of successive records of a group are contiguous, with two exceptions: a truncate
//     record cuts at or below the last index, and a start record may jump ahead of it, or back if
//     there are no entries. The order of a group's records is the order of its history.
//  W7 The first record of each segment's first batch is a checkpoint of everything in the batches
//     before; there are no others. Of each class of node records only the newest counts, in
//     checkpoints and in what recovery returns.
//  W8 A segment is released only when no group needs an entry in it or before it, according to
//     durable records (starts, and truncations too), and when the first batch of a later segment is
//     durable. `oldest` in a header states this for the moment before its own first batch.
//  W9 Before a file is reused, its header sector is zeroed and synced. Then the file is renamed and
//     the directory synced. Its old batches stay: they carry another salt and another segment
//     number.
//  W10 If a batch changes terms, votes or node records, these are stored a second time outside the
//      log (StateCopy.swift), after the batch is durable and before that is reported.
//  R1 The host syncs the files and the directory before recovery reads them. So whatever a dead
//     process wrote but did not sync is either durable or gone before anybody relies on it.
//  R2 Batches count in order, each with the right salt, segment, number, chain and checksums. The
//     first one that fails ends the log. Nothing after it is ever used.
//  R3 That end is a *torn tail*, and dropped, if nothing proves that the failed batch was durable.
//     It is *corruption* if there is such proof: a later segment exists (W2); a later batch header
//     with a valid checksum and the right salt carries a mark at or above the batch's number; the
//     last run stored such a mark outside the log (WALMark.swift); or a state copy is of such a
//     batch. Cutting the log there would forget what the node has promised (Alagappan et al., FAST
//     '18): see R6.
//  R4 Recovery reads the newest run of segments without gaps and with whole headers, but none below
//     `oldest` of the newest one. The first checkpoint in it replaces everything before. Every
//     further checkpoint must equal the result of the replay so far.
//  R5 If a group lacks entries at the end, or no checkpoint was found, then something needed is
//     missing, and the error names it. A missing or damaged segment does no harm if nothing in it
//     is needed, or only what whole snapshots cover. The newest segment is always needed.
//  R6 A node without peers refuses a damaged log. Any other node cuts the log before the damage
//     (WALRepair.swift), takes the small state from the copy outside the log, and votes in no group
//     until the group's leader has seen it acknowledge everything again. If that copy is damaged as
//     well, the log is refused too: nobody knows how this node has voted.
//  R7 A repair reuses the numbers of the segments and batches that it drops, so a lost segment that
//     is put back later can form an intact log, which lacks entries and knows nothing of the repair.
//     Such a log is refused: the newest state copy knows a later start of the node than it does.
//
// Why a dropped tail stays dropped. By W3 the next run opens a new segment, whose header names the
// end at which recovery stopped. Once that header is durable, bytes after that end are not read.
// Until then nothing relies on their absence: recovery reads the same (now synced) bytes again and
// finds the same end. The next run may use a segment file under the same number that was
// preallocated, or half written without its header: old batches in it carry another salt (W5). Its
// header sector is either all zero or whole, since it changes from zeros to its contents once.
//
// What the marks in batches cannot reveal is damage to the last batches, which no mark covers yet.
// After a kill, the mark outside the log reveals it, and also the loss of the newest segment's
// file. After a power loss that mark may be gone. An idle log therefore writes an empty batch that
// carries only the mark (`needsIdleMark`). So damage can go unnoticed only if the power fails
// between the last write and that batch. Crashes do not lose single files, because the directory is
// synced when a file is created.
//
// Rejected: only a checksum per record (a lost sector in the middle of unsynced batches would
// resurrect what follows); continuing after a torn tail in the same segment (needs an epoch in each
// batch, and proof that equal bytes do not join an old chain again); "a zero sector means torn"
// (would silently cut away a durable sector that was zeroed); a file that lists the segments (one
// more thing to keep consistent, to sync and to damage; the checkpoints contain the same
// information); copying the entries that an idle group needs into newer segments (a snapshot of
// that group is cheaper, and `WALWriter.oldestHolder` names the group).

internal import Bytes
internal import Raft

/// The kind of a record. A zero byte in its place is padding, which ends the batch.
enum RecordKind: UInt8 {
    /// Opaque bytes of the node itself: identity, boots.
    case node = 1
    /// Term and vote of a group.
    case hardState = 2
    /// Drops a group's entries from an index on.
    case truncate = 3
    /// A run of entry records of one group.
    case entries = 4
    /// Makes a group's log begin after an index.
    case start = 5
    /// The small state of the whole log, at the beginning of a segment.
    case checkpoint = 6

    var hasPayload: Bool { self == .node || self == .entries || self == .checkpoint }
}

/// The fixed part of a record. What `a` and `b` mean depends on the kind; see above.
struct RecordHeader {
    static let size = 32

    var kind: RecordKind
    var group: GroupID
    var a: UInt64
    var b: UInt64
    /// Bytes of payload after the header.
    var length: Int

    /// Appends the encoded header.
    func encode(into bytes: inout ByteBuffer) {
        invariant(length >= 0 && length <= UInt32.max, "record payload too long")
        let start = bytes.count
        bytes.append(littleEndian: UInt32(kind.rawValue))
        bytes.append(littleEndian: group.raw)
        bytes.append(littleEndian: a)
        bytes.append(littleEndian: b)
        bytes.append(littleEndian: UInt32(length))
        let checksum = CRC32C.checksum(bytes.readable.extracting(start..<start + 28))
        bytes.append(littleEndian: checksum)
        invariant(bytes.count - start == Self.size, "record header of the wrong size")
    }

    /// Decodes the header at the start of `bytes`.
    static func decode(_ bytes: Span<UInt8>) throws(DecodeError) -> RecordHeader {
        guard bytes.count >= size else { throw .truncated }
        var reader = ByteReader(bytes)
        let kindAndZeros = try reader.read(UInt32.self)
        let group = try reader.read(UInt32.self)
        let a = try reader.read(UInt64.self)
        let b = try reader.read(UInt64.self)
        let length = try reader.read(UInt32.self)
        let checksum = try reader.read(UInt32.self)
        guard checksum == CRC32C.checksum(bytes.extracting(0..<28)) else {
            throw .invalid("record header checksum")
        }
        guard let raw = UInt8(exactly: kindAndZeros), let kind = RecordKind(rawValue: raw) else {
            throw .invalid("record kind")
        }
        return RecordHeader(kind: kind, group: GroupID(group), a: a, b: b, length: Int(length))
    }
}

/// A place in the log: a byte of a segment file.
public struct WALPosition: Hashable, Comparable, Sendable {
    public var segment: UInt64
    /// Bytes from the start of the file.
    public var offset: Int

    public init(segment: UInt64, offset: Int) {
        self.segment = segment
        self.offset = offset
    }

    public static func < (left: WALPosition, right: WALPosition) -> Bool {
        (left.segment, left.offset) < (right.segment, right.offset)
    }
}
