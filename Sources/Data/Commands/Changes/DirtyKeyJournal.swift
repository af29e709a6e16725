public import Bytes
internal import Store

/// The names of the keys that a replica's latest entries have changed, for client-side caching and for replicas of Redis.
///
/// A consumer's cursor is a log index, so it is valid on every replica of the group. A replica keeps a journal only while
/// somebody asks for it (`Feed`), and only the last few megabytes. A consumer whose cursor is older must assume that every
/// key has changed. Flushes and splits truncate the journal for that reason. A merged group keeps its parents' journals for a while.
///
///     record = u8 database | varint writer | varint length | key
public final class DirtyKeyJournal {
    /// The journal holds between one and two generations.
    private static let generationBytes = 2 << 20
    /// A change of a longer key truncates the journal, because consumers send names back in one frame.
    static let keyBytesMax = 16 << 10
    /// A journal that nobody has asked for is dropped after this much log time.
    public static let idleMilliseconds: Int64 = 10_000

    private struct Generation: ~Copyable {
        var records = ByteBuffer()
        /// Where the records of each entry begin.
        var starts: [(entry: UInt64, offset: Int)] = []

        func append(after cursor: UInt64, to bytes: inout ByteBuffer) {
            var first = starts.count
            while first > 0, starts[first - 1].entry > cursor { first -= 1 }
            guard first < starts.count else { return }
            bytes.append(records.readable.extracting(droppingFirst: starts[first].offset))
        }
    }

    private var older = Generation()
    private var newer = Generation()
    /// The changes of all later entries are here.
    private var completeAfter: UInt64
    /// When a consumer last asked, in milliseconds of log time.
    public var usedAt: Int64 = 0 {
        didSet { if let parents, usedAt > parents.until { self.parents = nil } }
    }

    private struct Parents {
        let lower, upper: DirtyKeyJournal
        /// The entry after which the child's log begins.
        let birth: UInt64
        /// In milliseconds of log time.
        let until: Int64
    }

    private var parents: Parents?
    /// If set, it gets the keys in place of the records.
    private var sink: ChangedKeys?

    public init(after entry: UInt64) { completeAfter = entry }

    /// A journal that all groups of a replay can share. It keeps nothing itself, and is never idle.
    public init(feeding sink: ChangedKeys) {
        self.sink = sink
        completeAfter = .max
        usedAt = .max / 2
    }

    /// The journal of a merged group whose log begins after `entry`; nil unless both parents have one.
    public init?(joining lower: DirtyKeyJournal?, _ upper: DirtyKeyJournal?, after entry: UInt64) {
        guard let lower, let upper else { return nil }
        lower.parents = nil
        upper.parents = nil
        completeAfter = entry
        usedAt = max(lower.usedAt, upper.usedAt)
        parents = Parents(
            lower: lower, upper: upper, birth: entry, until: usedAt + Self.idleMilliseconds)
    }

    public func add(_ key: Span<UInt8>, in database: Int, by writer: UInt64, entry: UInt64) {
        if let sink { return sink.add(key, in: database) }
        guard key.count <= Self.keyBytesMax else { return truncate(upTo: entry) }
        if newer.records.count >= Self.generationBytes {
            completeAfter = max(completeAfter, older.starts.last?.entry ?? 0)
            older = exchange(&newer, with: Generation())
        }
        if newer.starts.last?.entry != entry { newer.starts.append((entry, newer.records.count)) }
        newer.records.append(UInt8(database))
        newer.records.append(varint: writer)
        newer.records.append(lengthPrefixed: key)
    }

    /// Any key of a database, or of all databases for nil, may have changed in this entry.
    func addAll(in database: Int?, isFlush: Bool, entry: UInt64) {
        sink?.addAll(in: database, isFlush: isFlush)
        truncate(upTo: entry)
    }

    /// Invalidates the cursors before this entry.
    public func truncate(upTo entry: UInt64) { completeAfter = entry }

    /// The records of the entries after `cursor`; nil if some are missing. A key may occur several times.
    public func records(after cursor: UInt64) -> [UInt8]? {
        guard cursor >= completeAfter else { return nil }
        var bytes = ByteBuffer()
        older.append(after: cursor, to: &bytes)
        newer.append(after: cursor, to: &bytes)
        return bytes.copyBytes()
    }

    /// The records after the cursors of a consumer that still refers to the two parents of a merged group; nil if some
    /// are missing.
    public func records(afterParents lowerCursor: UInt64, _ upperCursor: UInt64) -> [UInt8]? {
        guard let parents, let lower = parents.lower.records(after: lowerCursor),
            let upper = parents.upper.records(after: upperCursor),
            let own = records(after: parents.birth)
        else { return nil }
        return lower + upper + own
    }

    /// Calls `body` with each record's key, database and writer (`CommandContext.writer`).
    public static func forEach(in records: Span<UInt8>, _ body: (Span<UInt8>, Int, UInt64) -> Void)
        throws(DecodeError)
    {
        var reader = ByteReader(records)
        while reader.remaining > 0 {
            let database = Int(try reader.read(UInt8.self))
            guard database < Keyspace.databaseCount else { throw .invalid("database") }
            let writer = try reader.readVarint()
            body(try reader.readLengthPrefixed(), database, writer)
        }
    }
}
