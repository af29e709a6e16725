public import Bytes
internal import Groups
public import NodeCore
internal import Raft
internal import Replication
internal import Settings
internal import Snapshotting

/// What a node knows about the archive while `archive-url` is set.
@_spi(Admin) public struct ArchiveWatch {
    /// An error's text may change with each attempt, so errors are logged at most this often.
    static let errorInterval = Interval.seconds(60)

    public var meter: ArchiveLag
    var isLagging = false
    /// Identifies the last `SKEIN.ARCHIVE BACKUP`; 0 if there was none.
    var backupRequest: Int64 = 0
    var logsErrorAt = Instant(nanoseconds: .min)

    public init(meter: ArchiveLag) { self.meter = meter }

    /// Why the archive makes no progress; empty if no reason is known.
    public func problem(now: Instant) -> String {
        now - meter.reportedAt >= ArchiveLag.warningThreshold && meter.progress.error.isEmpty
            ? "the archiver does not report" : meter.progress.error
    }
}

extension Engine {

    /// Measures the archive's lag, and logs its changes. Call once a second, and with each report of the archiver.
    mutating func watchArchive(report: ArchiveProgress? = nil) {
        let (url, now) = (context.configuration.archive.url, context.now.boot)
        groups.snapshots.archive = nil
        if archive?.meter.progress.url != url { archive = nil }
        guard !url.isEmpty else { return }
        var watch = archive ?? ArchiveWatch(meter: ArchiveLag(url: url, now: now))
        let commits = archivableCommits
        watch.meter.sample(commits, now: now)
        if let report, report.url == url {
            watch.meter.receive(report, now: now)
            if !report.needsOtherHost { watchdogs.archiver.confirm(now: now) }
            if report.hasOpenedArchive { recordArchive() }
        }
        let lag = watch.meter.lag(at: commits, now: now)
        let isLagging = lag >= ArchiveLag.warningThreshold
        if exchange(&watch.isLagging, with: isLagging) != isLagging {
            context.log(
                isLagging ? .warning : .notice,
                "\(isLagging ? "archive-lagging" : "archive-caught-up") lag_ms=\(lag.milliseconds)")
        }
        let progress = watch.meter.progress
        if !progress.error.isEmpty, now >= watch.logsErrorAt, hostsArchiver {
            watch.logsErrorAt = now + ArchiveWatch.errorInterval
            context.log(.warning, "archive-failed error=\"\(progress.error)\"")
        }
        groups.snapshots.archive = (progress, lag)
        archive = watch
    }

    /// By group, how far the archive must reach to have all changes that this node has applied.
    @_spi(Admin) public var archivableCommits: [UInt32: UInt64] {
        var commits: [UInt32: UInt64] = [:]
        for group in groups.replicas.ids.data {
            commits[group.raw] = groups.replicas[group].lastAppliedChange
        }
        // Cuts are entries of the system group, so its log always ends behind the newest one.
        commits[GroupID.system.raw] = newestCut?.position(of: .system)?.index
        return commits
    }
}
