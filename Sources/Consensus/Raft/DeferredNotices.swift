public import Bytes

/// Lets a leader put off a message that has only a new commit index, if no follower waits for it. The next append usually carries the
/// index instead, which saves each follower a wake-up. Safety never depends on when a follower learns of a commit.
struct DeferredNotices {
    /// The latest run of entries that no follower waits for.
    fileprivate var entries: ClosedRange<LogIndex>?
    fileprivate var delay = Interval(nanoseconds: 0)
    /// When the notices that are being put off must be sent.
    private(set) var dueAt = Instant.distantFuture
    private var hasDeferredInTurn = false

    /// Whether the notice that these entries are committed can wait beyond this turn.
    mutating func defers(_ committed: ClosedRange<LogIndex>, now: Instant) -> Bool {
        guard let entries, committed.clamped(to: entries) == committed, now < dueAt else {
            return false
        }
        dueAt = min(dueAt, now + delay)
        hasDeferredInTurn = true
        return true
    }

    mutating func endTurn() {
        if !exchange(&hasDeferredInTurn, with: false) { dueAt = .distantFuture }
    }
}

extension RaftCore {
    /// Declares that no follower waits for the last entry, so that they may learn of its commit up to `delay` later.
    public mutating func deferCommitNotice(by delay: Interval) {
        let last = log.lastIndex
        let first = notices.entries.flatMap { $0.upperBound + 1 == last ? $0.lowerBound : nil }
        (notices.entries, notices.delay) = ((first ?? last)...last, delay)
    }

    /// A follower waits for the commit index, so the end of this turn sends it.
    public mutating func expediteCommitNotices() { notices.entries = nil }
}
