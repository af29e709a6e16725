/// How many bytes of WAL a node writes between two snapshots of the same data, once that is more than `wal-max-size` gives.
///
/// Snapshots are written whole. With a fixed interval, the cost of a write would grow with the size of the data.
struct LogGrowth {
    /// `wal-growth-percentage`.
    var percentage = 0
    /// `NodeContext.walBytesMax`.
    var baseBytes = 0
    /// The size of the keys in memory. For a witness, that on its leaders.
    var keyBytes = 0
    /// The disk space that one snapshot of each group takes, at most.
    var snapshotBytes = 0
    /// `HostFacts.diskShare`, without the value store. Nil if it is unknown.
    var diskBytes: Int?

    /// Leaves a margin for preallocated segments and for errors of the estimates.
    static func usableBytes(of diskBytes: Int) -> Int { diskBytes / 16 * 15 }

    private var usableBytes: Int? { diskBytes.map(Self.usableBytes) }

    /// 0 if `wal-max-size` alone decides.
    ///
    /// At its peak, the disk holds two snapshots, and a log of twice this size, twice `baseBytes`, and one more snapshot's size
    /// for a follower that is receiving one.
    var bytes: Int {
        let affordable = usableBytes.map { ($0 - 3 * snapshotBytes) / 2 - baseBytes }
        let bytes = min(keyBytes / 100 * percentage, affordable ?? .max)
        return bytes > baseBytes / 3 ? bytes : 0
    }

    /// Whether the disk has space for two snapshots of each group and their log while a third is being written.
    var fitsOlderSnapshots: Bool {
        usableBytes.map { $0 >= 3 * snapshotBytes + 2 * baseBytes } ?? true
    }

    /// How much log this node can catch up on: that must fit beside its own log, and leave space for its next snapshot.
    var backlogBytesMax: Int {
        guard let usableBytes else { return .max }
        return max(2 * baseBytes, usableBytes - 2 * snapshotBytes - baseBytes - bytes)
    }
}
