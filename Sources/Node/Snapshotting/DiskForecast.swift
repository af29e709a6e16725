/// Estimates whether the disk can hold the WAL until every group has written its next snapshot.
///
/// Only snapshots let the WAL shrink. If the WAL takes the space that they need, the disk stays full for good.
struct DiskForecast {
    enum Pressure: Comparable {
        case none
        /// There is no space for the log that would be written while other replicas have their turn.
        case urgent
        /// There is space only if writes slow down: see `SnapshotPace`.
        case critical
        /// Not even that is enough. What is kept for backups and for followers must go, and this node slows other leaders down.
        case exhausted
    }

    /// The expected size of a snapshot's file, as a share of its data.
    private let compression: Double
    /// The size of all groups. The time for their snapshots, and so the log that is written meanwhile, follows it.
    private var dataBytes = 0
    /// The sum of each group's larger snapshot, the present or the next one.
    private var largerBytes = 0
    /// One group at a time has both.
    private var overlapBytes = 0

    init(compression: Double) { self.compression = compression }

    /// Adds a group.
    ///
    /// - Parameters:
    ///   - fileBytes: the size of its newest snapshot; 0 if it has none. After a split, that still holds both halves.
    ///   - dataBytes: the size of its keys.
    mutating func add(fileBytes: Int, dataBytes: Int) {
        let nextBytes = Int(Double(dataBytes) * compression)
        self.dataBytes += dataBytes
        largerBytes += max(fileBytes, nextBytes)
        overlapBytes = max(overlapBytes, min(fileBytes, nextBytes))
    }

    /// - Parameter availableBytes: the disk space that the WAL and all other files leave now.
    func pressure(availableBytes: Int) -> Pressure {
        let spareBytes = availableBytes - largerBytes - overlapBytes
        if spareBytes < 0 { return .exhausted }
        // What is logged during one round of snapshots is freed only after the next. And each write may count twice: in the log,
        // and as a new key in a snapshot.
        if spareBytes < 4 * dataBytes / SnapshotPace.bytesPerWrittenByte { return .critical }
        return spareBytes < dataBytes ? .urgent : .none
    }
}
