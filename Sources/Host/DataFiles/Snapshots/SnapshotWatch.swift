internal import Snapshot
internal import UV

/// Notices when another program deletes or moves a durable snapshot. Owned by the snapshot thread.
///
/// The log has been truncated up to the snapshot, so the next start would fail without it. The engine can write a new one as long as
/// the process runs.
struct SnapshotWatch {
    private let directory: DataDirectory
    /// The snapshots that the directory should contain.
    private var expected: Set<SnapshotID>
    /// When to call `takeVanished`, in nanoseconds of CLOCK_MONOTONIC.
    private(set) var dueAt: UInt64 = 0

    private static let intervalNanoseconds: UInt64 = 2_000_000_000

    init(_ directory: DataDirectory) {
        self.directory = directory
        expected = Set(((try? directory.names()) ?? []).compactMap { SnapshotID(fileName: $0) })
    }

    /// Call this with each event of the executor.
    mutating func note(_ event: SnapshotEvent) {
        if case .durable(let summary) = event { expected.insert(summary.id) }
        if case .removed(let id, _) = event { expected.remove(id) }
    }

    /// The snapshots that have disappeared since the last call. Does not look before `dueAt`.
    mutating func takeVanished() -> [SnapshotID] {
        let now = monotonicNanoseconds()
        guard now >= dueAt else { return [] }
        dueAt = now + Self.intervalNanoseconds
        let vanished = expected.filter { isAbsent(directory.path(of: $0.fileName)) }
        expected.subtract(vanished)
        return vanished.sorted()
    }
}
