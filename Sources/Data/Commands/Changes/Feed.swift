/// SKEIN.FEED: what a node reads from a group on behalf of tracking clients, watchers, replicas of Redis, MIGRATE and DEBUG. Clients
/// cannot send it. As an ordinary read it is linearizable, and follows the group's leader. It uses no key.
///
///     POSITION                  -> last applied index
///     CHANGES index             -> [last applied index, records of `DirtyKeyJournal` or null if they are incomplete]
///     CHANGES lower upper       -> the same for a merged group, from an index of each parent
///     SCAN cursor dialect       -> [next cursor, keys that need RECORD or UPDATE, RDB records]
///     RECORD dialect log key position
///                               -> null, or [position or empty at the end, piece, tail] of `RecordPieces`
///     UPDATE dialect log prefix key position ...
///                               -> for each of the first keys: [position or empty, commands of `ReplicaUpdate`, `Progress`]
///     VALUES dialect key ...    -> for each of the first keys: null, or [expiry or 0, payload, checksum]
///     LIBRARIES checksum        -> [checksum, RDB records, payload of FUNCTION DUMP], or null if they have that checksum
///     DIGEST cursor             -> [next cursor, sum of the keys' digests]
///     DESCRIBE key              -> [value's digest, line of DEBUG OBJECT], or null
///     SLOTS                     -> for each slot with keys in database 0: slot, count
///     COUNT first last ...      -> the number of keys in these ranges of slots
///     HISTORY first last prefix position count
///                               -> null if `RetainedChanges` are incomplete, or [[revision, event, key, value] ...],
///                                  the position reached, the latest revision, milliseconds until a renewal is overdue],
///                                  or a slot at which the range must be divided first
///     LARGEST cursor            -> [next cursor, keys examined, [key, type, bytes] ...] for the largest keys of one page
///
/// POSITION and CHANGES make the replica keep a journal. Cursors are those of SCAN. With the dialect `untimed`, payloads and
/// records lack the expiries of fields. SCAN names such hashes, and the large values that it leaves out. A position is an
/// `ExportPosition`, and empty at first. `log` is a random number, and `prefix` begins the names of temporary keys.
/// A feature can add verbs: see `Feature.feed`.
public enum Feed {
    public enum Verb: String, Sendable {
        case position, changes, scan, record, update, values
        case libraries, digest, describe, slots, count, history, largest
    }

    /// The longest key that a request may name, in bytes.
    public static let keyBytesMax = DirtyKeyJournal.keyBytesMax

    /// In place of a `DumpDialect`.
    public static let untimed = "untimed"

    /// A reply ends after the key with which it exceeds this.
    public static let pageBytes = 256 << 10

    /// The arguments of a request.
    public static func request(_ verb: Verb, _ words: String..., keys: [[UInt8]] = []) -> [[UInt8]]
    {
        (["SKEIN.FEED", verb.rawValue] + words).map { Array($0.utf8) } + keys
    }

    /// The logged command that begins or renews a watch: `SKEIN.RETAIN prefix milliseconds bytes`. It replies with the latest
    /// revision, after which every change of the prefix is recorded.
    public static func retention(of prefix: [UInt8], milliseconds: Int64, bytes: Int) -> [[UInt8]] {
        [Array("SKEIN.RETAIN".utf8), prefix, Array("\(milliseconds)".utf8), Array("\(bytes)".utf8)]
    }

    /// What UPDATE says of a key.
    public enum Progress: Int64, Sendable {
        case current
        /// The replica has the key, and more edits wait.
        case behind
        /// The replica has a part of the value, under a temporary name.
        case partial
    }
}
