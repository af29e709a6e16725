/// The limits of snapshots, and what happens at each of them.
public enum SnapshotLimits {
    /// Length of a chunk before compression; only the last one may be shorter. Four times LZ4's
    /// window, so that splitting costs little compression, and small enough that compressing one
    /// (half a millisecond) delays nothing.
    public static let chunkBytes = 256 << 10
    /// The longest chunk that a file may have, which a reader must be able to hold.
    public static let chunkBytesMax = 1 << 20
    /// The most bytes of `SnapshotHeader.members`. 15 old and new voters and learners of a group
    /// take half of that.
    public static let membersBytesMax = 1024
    /// How many chunks of one snapshot the engine may be ahead of what `written` reported. At the
    /// limit it pauses the image, so that a slow disk does not make the state pile up in memory.
    public static let chunksAheadMax = 16
    /// The longest piece of a file in one `read` or `receive`; longer reads are cut to this.
    public static let pieceBytesMax = 1 << 20
    /// Bytes of chunks and pieces that may wait for the snapshot thread. Beyond the limit a chunk
    /// ends its snapshot with `failed`, and a peer's piece is dropped and requested again.
    public static let queuedBytesMax = 64 << 20
    /// If this many commands wait, reads for followers get an empty reply, because their results
    /// also take up memory.
    public static let queuedReadsMax = 1024
    /// How many snapshots may be written, received or loaded at the same time, counted per kind
    /// (each keeps a file open). The next one is refused with `failed` or `loadFailed`.
    public static let inProgressMax = 64
    /// Files kept open for sending. Beyond the limit the least recently used one is closed.
    static let openReadsMax = 16
}
