public import Raft

/// A replica's part in a consistent cut (`Cut`).
///
/// The cut of a backup ends with a *mark* in each group: an entry without effect. The replica that the backup reads from
/// expects it by name, and takes a snapshot right there.
extension Replica {
    /// The last entry that changes data and that this leader has proposed in its term; 0 if there is none.
    public var lastProposedChange: LogIndex { proposer.lastChange }

    /// The last such entry that this process has applied.
    public var lastAppliedChange: LogIndex { min(delivery.lastChange, state.applied) }

    /// See `RaftCore.limitCommit`.
    public mutating func limitCommit(to index: LogIndex) {
        core.limitCommit(to: index, effects: &effects)
    }

    /// Appends a mark to the log. False when that is not possible now.
    public mutating func proposeMark(_ name: [UInt8], _ moment: Moment) -> Bool {
        guard !isRunningScript else { return false }
        return proposer.propose(.mark, name.span, mustFit: false, moment, &core, &effects)
    }

    /// The name of the mark at which applying pauses.
    public var expectedMark: [UInt8]? {
        get { delivery.expectedMark }
        set { delivery.expectedMark = newValue }
    }

    /// Whether the newest applied entry is that mark. True once.
    public mutating func takeMark() -> Bool {
        guard delivery.isAtMark else { return false }
        delivery.isAtMark = false
        applier.hasMoreToApply = state.applied < core.commit
        return true
    }
}
