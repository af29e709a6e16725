/// The limits of indexes and queries. Beyond one, a command gets an error, unless its comment says otherwise.
public enum SearchLimits {
    /// Indexes in a cluster. Every write of a hash or document is compared with the prefixes of all.
    public static let indexesMax = 1000
    public static let aliasesMax = 4000
    /// Bytes of the name of an index or alias.
    public static let nameBytesMax = 1024
    /// Bytes of one definition, which must fit into one log entry together with the ids of all indexes.
    public static let definitionBytesMax = 24 << 10
    /// Bytes of all definitions and names. Snapshots copy them at once.
    public static let catalogBytesMax = 4 << 20
    public static let attributesMax = 1024
    public static let prefixesMax = 64
    public static let dimensionsMax = 32768
    /// Bytes of the indexed values of one document, which is indexed at once. A larger one counts as an indexing failure.
    public static let documentBytesMax = 16 << 20
    /// Words, tags and other values of one document. Each one that is new to its segment takes about a microsecond to
    /// index.
    static let documentTermsMax = 200_000
    /// Bytes of a key. No index covers a longer one, because each would hold a copy.
    static let keyBytesMax = 16 << 10

    /// Bytes of the arguments of one query.
    public static let queryBytesMax = 1 << 20
    /// Clauses in a query. The values within one `{...}` count once.
    public static let clausesMax = 4096
    /// The values within all `{...}` of a query.
    static let tagsMax = 65_536
    /// Parentheses and operators inside each other.
    public static let depthMax = 200
    /// Fields that a query returns or loads.
    public static let loadsMax = 1024
    /// The highest offset plus count of `LIMIT`, and the highest K of `KNN`.
    public static let rowsMax = 1_000_000

    /// Current documents in a `Segment`. A full segment is split.
    static let segmentDocumentsMax = 8192
    /// Bytes of a `Segment`. A query scans a segment of vectors in about a millisecond.
    static let segmentBytesMax = 4 << 20
    /// Bytes of the names that wait to be indexed. Beyond it, the index is rebuilt instead.
    static let pendingBytesMax = 64 << 20
    /// Bytes of the names that wait to be indexed in all indexes of a replica. Beyond this limit, the indexes that
    /// exceed their equal share are rebuilt.
    static let allPendingBytesMax = 256 << 20
    /// Keys that change in one turn, counted once for each index that covers them. Beyond this limit, indexes are
    /// rebuilt instead.
    static let changesPerTurnMax = 250_000
    /// The work beyond its budget after which a slice is moved to the queue of slow queries.
    static let fastOverrun = 8 * Work.millisecond
    /// Bytes of the values that one slice of a query reads, after which it ends.
    static let sliceValueBytes = 256 << 10
}
