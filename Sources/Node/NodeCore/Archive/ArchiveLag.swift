public import Bytes

/// Measures how long this node has had committed entries that cannot be restored from the archive.
///
/// It needs only the node's own clock and logs, so the lag grows whatever has stopped: the storage, the archiver or the
/// cuts. An entry is dated to the last sample before it, so the lag errs on the high side.
public struct ArchiveLag {
    /// From this lag on the node warns, and keeps its log for the archiver only as far as `wal-growth-percentage` allows.
    public static let warningThreshold = Interval.seconds(15)
    /// A working archive lags by less.
    public static let usualMax = Interval.seconds(2)

    /// At the limit, the newest period grows. That overstates the lag only while the archive catches up.
    static let periodsMax = 32

    /// The commit indexes that groups have reached between `start` and the next period.
    private struct Period {
        let start: Instant
        var commits: [UInt32: UInt64]
    }

    public private(set) var progress: ArchiveProgress
    /// When the archiver last reported; at first, when the measurement began.
    public private(set) var reportedAt: Instant
    private var sampledAt: Instant
    /// Oldest first. Each has entries that are not restorable.
    private var periods: [Period] = []

    public init(url: String, now: Instant) {
        progress = ArchiveProgress(url: url)
        reportedAt = now
        sampledAt = now
    }

    /// Notes the groups' commit indexes. Call about once a second.
    public mutating func sample(_ commits: [UInt32: UInt64], now: Instant) {
        let start = exchange(&sampledAt, with: now)
        let pending = unarchived(commits)
        guard !pending.isEmpty else { return }
        if periods.count < Self.periodsMax {
            periods.append(Period(start: start, commits: pending))
        } else {
            periods[Self.periodsMax - 1].commits.merge(pending) { max($0, $1) }
        }
    }

    /// Takes the archiver's report, unless it is about another archive or has no news.
    public mutating func receive(_ report: ArchiveProgress, now: Instant) {
        guard report.url == progress.url, !report.isStarting else { return }
        reportedAt = now
        progress.error = report.error
        // An archiver that starts while the storage is down does not know what is there.
        guard !report.positions.isEmpty else { return }
        progress = report
        periods = periods.filter { !unarchived($0.commits).isEmpty }
    }

    /// Zero exactly if everything up to the present `commits` is restorable.
    public func lag(at commits: [UInt32: UInt64], now: Instant) -> Interval {
        if periods.isEmpty, unarchived(commits).isEmpty { return .milliseconds(0) }
        return max(.milliseconds(1), now - (periods.first?.start ?? sampledAt))
    }

    private func unarchived(_ commits: [UInt32: UInt64]) -> [UInt32: UInt64] {
        commits.filter { $0.value > progress.position(of: $0.key) }
    }
}
