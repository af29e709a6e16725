/// The sizes of an archive's objects and lists.
public enum ArchiveLimits {
    /// Entries are written without waiting for a cut when they reach this size. Bases are divided into parts of it.
    public static let objectBytes = 8 << 20
    /// An object that claims to be longer is damaged.
    static let objectBytesMax = 1 << 30
    /// The most named points of a timeline. Older ones lose their names, and are still found by their times.
    static let pointsMax = 4096
    /// The system group's log is not read further while so many of its entries wait for other groups.
    static let heldEntriesMax = 4096
    /// Compaction joins so many chunks, if each is smaller than `smallChunkBytes`.
    static let chunksPerCompaction = 32
    static let smallChunkBytes = 512 << 10
    /// A cut that is dated earlier than its predecessor gets that one's time. Beyond this limit it begins a new timeline.
    static let clockStepMillisecondsMax: Int64 = 60_000
}
