internal import ArchiveFormat

/// Replays the latest cut from nothing but the storage and the key file, and records the outcome in the archive.
///
/// That happens after the first backup, then once in each interval, and for each new backup while the last attempt has failed
/// or retention waits for it.
struct ScheduledVerification: ArchiverTask {
    /// After an attempt that has left no outcome. It may have exhausted the machine's memory.
    private static let retryMilliseconds: Int64 = 600_000

    let writer: ArchiveWriter
    /// 0 for never.
    let intervalMilliseconds: Int64
    let readKeys: () throws -> [[UInt8]]
    /// Returns the problems.
    let verify: (ArchiveReader) throws -> [String]

    func step(now: Int64) throws -> Bool {
        let state = try writer.current
        guard intervalMilliseconds > 0, let time = try state.archive.completeAt(),
            isDue(at: time, state)
        else { return false }
        let archive = try state.archive.reopened(keys: readKeys())
        guard archive.link.number >= state.archive.link.number else {
            throw ArchiveError.damaged("the last manifests are missing")
        }

        // Recorded first, so that a replay that kills the archiver is not repeated at once.
        var record = state.archive.catalog.verification
        record.attempted = time
        if record.succeeded > time { record.succeeded = 0 }
        try writer.commit(.verify(record))
        do {
            let problems = try verify(archive)
            for name in problems.compactMap(DamageList.object) { writer.note(damaged: name) }
            let other = problems.first { DamageList.object(in: $0) == nil }
            // Only once: if a new backup does not help, more will not either.
            if other != nil, record.problem.isEmpty { writer.note { $0.wantsBackup = true } }
            record.problem = other.map { "verification found damage: \($0)" } ?? ""
            if other == nil,
                Set(archive.catalog.latestObjects).isDisjoint(
                    with: problems.compactMap(DamageList.object))
            {
                record.succeeded = time
            }
        } catch ArchiveError.storage(_) {
            // A storage error says nothing about the archive, and must not leave a warning until the next attempt.
            return false
        } catch { record.problem = "verification did not finish: \(error)" }
        try writer.commit(.verify(record))
        return false
    }

    private func isDue(at time: Int64, _ state: ArchiveWriter.State) -> Bool {
        let record = state.archive.catalog.verification
        let hasFailed = record.succeeded != record.attempted
        let isUnfinished = hasFailed && record.problem.isEmpty
        let hasNewBackup =
            state.archive.catalog.latest?.timeline.backups.last?.time ?? 0 > record.attempted
        return record.attempted == 0 || hasNewBackup && (hasFailed || state.wantsVerification)
            || abs(time - record.attempted)
                >= min(intervalMilliseconds, isUnfinished ? Self.retryMilliseconds : .max)
    }
}
