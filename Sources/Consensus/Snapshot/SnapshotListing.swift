/// The result of reading a whole snapshot.
public enum SnapshotFinding: Equatable, Sendable {
    case whole(SnapshotSummary)
    /// Its bytes are not what was once written, so it is useless.
    case damaged(String)
    /// The system refused to read it, which says nothing about its bytes.
    case unreadable(String)
}

/// The snapshots in a data directory.
public struct SnapshotListing: Equatable, Sendable {
    /// Durable snapshots with valid header and footer, by group, the newest of each group first.
    public var snapshots: [SnapshotSummary] = []
    /// Files that are named like a snapshot but cannot be used, with the reason. They stay where
    /// they are until they are removed or the snapshot is written again.
    public var damaged: [Damaged] = []
    /// Number of unfinished files of a dead process that the listing removed.
    public var leftovers = 0

    public struct Damaged: Equatable, Sendable {
        public var id: SnapshotID
        public var reason: String
    }
}
