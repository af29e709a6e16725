public import Bytes
internal import Raft

/// Measures for how long committed entries have been waiting to be applied. Their number and size say little about that, because
/// one small command can take milliseconds.
///
/// It follows one commit index at a time, and takes the newest one when that is applied. So the result is a lower bound.
public struct ApplyLag {
    private var awaited: (index: LogIndex, since: Instant)?

    /// The wait so far; zero without a backlog.
    public func time(now: Instant) -> Interval { now - (awaited?.since ?? now) }

    mutating func update(applied: LogIndex, commit: LogIndex, now: Instant) {
        if let awaited, applied < min(awaited.index, commit) { return }
        awaited = applied < commit ? (commit, now) : nil
    }
}

extension Replica {
    /// Keeps a leader's commits in step with its own apply. Call it after `applyCommitted`.
    ///
    /// A follower's clients get their replies from that follower's apply, so a slower leader does not slow them down. Its backlog
    /// would grow without bound, and every read waits for that backlog. Reads do not wait for uncommitted entries.
    public mutating func paceCommits(now: Instant) {
        let commit = core.commit
        // A snapshot's load and a running script are reported by other means, and neither is a backlog.
        let isApplying = hasState && !isRunningScript
        applier.lag.update(applied: isApplying ? state.applied : commit, commit: commit, now: now)
        let isBehind =
            isLeader && core.committedInTerm
            && applier.lag.time(now: now) > ReplicationLimits.leaderApplyLagMax
        guard isBehind != core.isCommitPaused else { return }
        core.pauseCommit(isBehind, effects: &effects)
        if core.commit > commit { applier.hasMoreToApply = true }
    }
}
