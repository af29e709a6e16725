internal import Bytes
@_spi(Admin) internal import Engine
internal import NodeCore
internal import Settings

extension InfoReport {
    static func archive(_ engine: borrowing Engine) -> [String] {
        guard let fields = archiveFields(engine) else {
            return ["archive_enabled:0", "archive_lag_ms:0", "archive_failing:0"]
        }
        let texts = fields.texts.map { "archive_\($0.0):\($0.1)" }
        let numbers = fields.numbers.map { "archive_\($0.0):\($0.1)" }
        return ["archive_enabled:1"] + texts + numbers
    }

    /// For INFO and SKEIN.STATUS; nil without `archive-url`.
    static func archiveFields(_ engine: borrowing Engine) -> ClusterReport.Line? {
        let (url, now) = (engine.context.configuration.archive.url, engine.context.now.boot)
        guard !url.isEmpty else { return nil }
        // The directive may have changed since the last measurement.
        let current = engine.archive.flatMap { $0.meter.progress.url == url ? $0 : nil }
        let watch = current ?? ArchiveWatch(meter: ArchiveLag(url: url, now: now))
        let lag = watch.meter.lag(at: engine.archivableCommits, now: now)
        let progress = watch.meter.progress
        let problem = watch.problem(now: now)
        func seconds(_ time: Int64) -> Int { Int(time / 1000) }
        return ClusterReport.Line(
            texts: [("url", url), ("error", problem), ("notice", progress.notice)],
            numbers: [
                ("runs_here", engine.hostsArchiver ? 1 : 0), ("lag_ms", Int(lag.milliseconds)),
                ("lagging", lag >= ArchiveLag.warningThreshold ? 1 : 0),
                ("failing", problem.isEmpty ? 0 : 1), ("gaps", progress.gaps),
                ("last_cut_time", seconds(progress.cutTime)),
                ("last_base_time", seconds(progress.baseTime)),
                ("last_verified_time", seconds(progress.verifiedTime)),
                ("cuts_taken", engine.cuts.counts.taken),
                ("cuts_failed", engine.cuts.counts.failed),
                ("cuts_missed", engine.cuts.counts.missed),
            ])
    }
}
