internal import ArchiveFormat

/// Verifies the archive whenever it has grown by an interval, and records the outcome in it.
struct ScheduledVerification: ArchiverTask {
    let writer: ArchiveWriter
    /// 0 for never.
    let intervalMilliseconds: Int64
    /// Returns the problems.
    let verify: (ArchiveReader) throws -> [String]

    func step(now: Int64) throws -> Bool {
        let archive = try writer.current.archive
        guard intervalMilliseconds > 0, let latest = archive.catalog.latest,
            let oldest = archive.catalog.timelines.first?.backups.first
        else { return false }
        var record = archive.catalog.verification
        // The oldest base may never be an interval old, because of the retention. So the first attempt is due when the archive
        // spans a multiple of the interval.
        let since =
            record.attempted > 0
            ? record.attempted : oldest.time - oldest.time % intervalMilliseconds
        guard abs(latest.cut.time - since) >= intervalMilliseconds else { return false }
        // Recorded first, so that a replay that kills the archiver is not repeated at once.
        record.attempted = latest.cut.time
        try writer.commit(.verify(record))
        do {
            record.problem =
                try verify(archive).first.map { "verification found damage: \($0)" } ?? ""
        } catch ArchiveError.storage(_) {
            // That says nothing about the archive, and must not leave a warning until the next attempt.
            return false
        } catch { record.problem = "verification did not finish: \(error)" }
        if record.problem.isEmpty { record.succeeded = record.attempted }
        try writer.commit(.verify(record))
        return false
    }
}
