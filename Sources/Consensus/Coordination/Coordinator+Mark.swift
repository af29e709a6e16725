internal import Bytes
internal import Commands
internal import Raft

// A backup's mark (`BackupMark`) locks all keys. One group after the other would stop the cluster for a sync per group, so
// it first waits in all groups at once. That is a deadlock if another transaction waits, too, and has a lock. Then the mark
// gives way, and takes the groups in their order.
extension Coordinator {
    /// Returns false if the job is no mark, or has tried this for too long.
    func awaitAllGroups(_ job: Job, _ attempt: Attempt) -> Bool {
        guard case .node(.snapshot(.mark)) = job.commands.first?.spec.scope else { return false }
        job.wholeGroups = Set(environment.groups)
        let limit = job.startedAt + Interval(nanoseconds: environment.timeout.nanoseconds / 8)
        guard environment.now < limit else { return false }
        attempt.givesWayAt = limit
        watchDeadline(of: job)
        prepare(knownLocks(of: job), waits: true, job, attempt) { [unowned self] _ in
            attempt.givesWayAt = .distantFuture
            lock([], job, attempt)
        }
        return true
    }
}
