/// The log's limits, and what happens at each of them.
public enum WALLimits {
    /// The unit that a disk writes wholly or not at all, and the alignment of batches.
    public static let sectorBytes = 512
    /// Default size of a segment file. Large enough that rotation (two more syncs) is rare, small
    /// enough that preallocating one in advance does not hurt.
    public static let segmentBytes = 64 << 20
    /// The segment size for a log that should stay below `bytes`: an eighth of that, so that
    /// dropping old entries frees most of what it could; at least 1 MiB and at most `segmentBytes`.
    public static func segmentBytes(forLogOf bytes: Int) -> Int {
        let eighth = bytes / 8 / sectorBytes * sectorBytes
        return min(max(eighth, 1 << 20), segmentBytes)
    }

    /// The segment size for a log that should stay below `bytes`, on a disk that has `diskBytes` for the node. Four segments are
    /// allocated beyond what the log holds, so each takes at most a 128th of the disk.
    public static func segmentBytes(forLogOf bytes: Int, diskBytes: Int) -> Int {
        min(segmentBytes(forLogOf: bytes), max(1, (diskBytes / 128) >> 20) << 20)
    }

    /// The smallest segment size, enforced by an invariant; tests use small segments.
    public static let segmentBytesMin = 4096
    /// The largest batch of one turn. The engine's back-pressure keeps batches far smaller; beyond
    /// the limit an invariant stops the process. A batch that does not fit a segment gets a segment
    /// of its own size.
    public static let batchBytesMax = 1 << 30
    /// Longer runs of entries are split into several records, so that a read of old entries can
    /// start close to what it needs. A single entry may be longer.
    public static let runBytesMax = 64 << 10
    /// A group gets a point in the sparse index after this many bytes of its own records ...
    static let pointBytes = 64 << 10
    /// ... or when this much of the file lies after its last point.
    static let pointDistance = 256 << 10
    /// Points of all groups together (24 bytes each). Beyond that, every second one is dropped
    /// where possible, and reads have to search further.
    static let pointsMax = 1 << 20
    /// One read for old entries covers this much of the file.
    public static let fetchPieceBytes = 256 << 10
    /// A fetch of at least this much begins with a read of about that size.
    static let longFetchBytes = 1 << 20
    /// One read of recovery; it reads more only for a longer batch.
    public static let recoveryPieceBytes = 1 << 20
    /// The longest node record: the cluster map, with its users.
    public static let nodeRecordBytesMax = 1 << 20
    /// All node records that count, together, since every checkpoint repeats them. Beyond the limit
    /// an invariant stops the process: only a caller that never replaces a record gets there.
    public static let nodeRecordsBytesMax = 2 << 20
}
