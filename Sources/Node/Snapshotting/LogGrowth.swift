/// How many bytes of WAL a node writes between two snapshots of the same data, once that is more than `wal-max-size` gives.
///
/// Snapshots are written whole. With a fixed interval, the cost of a write would grow with the size of the data.
struct LogGrowth {
    /// `wal-growth-percentage`.
    var percentage: Int
    /// `NodeContext.walBytesMax`.
    var baseBytes: Int
    /// The size of the keys in memory. For a witness, that on its leaders.
    var keyBytes: Int
    /// The disk space that one snapshot of each group takes, at most.
    var snapshotBytes: Int
    /// `HostFacts.diskShare`, without the value store. Nil if it is unknown.
    var diskBytes: Int?

    /// 0 if `wal-max-size` alone decides.
    ///
    /// At its peak, the disk holds two snapshots, and a log of twice this size, twice `baseBytes`, and one more snapshot's size
    /// for a follower that is receiving one.
    var bytes: Int {
        let affordable = diskBytes.map { ($0 / 16 * 15 - 3 * snapshotBytes) / 2 - baseBytes }
        let bytes = min(keyBytes / 100 * percentage, affordable ?? .max)
        return bytes > baseBytes / 3 ? bytes : 0
    }
}
