internal import Raft

/// The phases of a read replica.
public enum ReaderPhase: String, Sendable {
    /// Its state is incomplete, or older than the entry that added it to the group.
    case loading
    case serving
    /// It takes no new reads, and is about to be dropped.
    case leaving
}

extension Replica {
    /// Whether this is a read replica.
    public var isReader: Bool { readerPhase != nil }

    /// Makes this a read replica. One that is not loading for any other reason serves at once if `isServing`.
    public mutating func becomeReader(isServing: Bool) {
        readerPhase = isServing ? .serving : .loading
        updateReaderPhase()
    }

    /// Lets a read replica start or stop serving. Call it after entries were applied, or the state was replaced.
    public mutating func updateReaderPhase() {
        guard let phase = readerPhase, phase != .leaving else { return }
        let serves = hasState && !core.isRemoved && (phase == .serving || hasAppliedAdmission)
        readerPhase = serves ? .serving : .loading
        isMoving = !serves
    }

    private var hasAppliedAdmission: Bool {
        state.applied > 0 && state.applied + 1 >= core.log.firstIndex
            && state.applied <= core.commit
            && core.members(asOf: state.applied)?.contains(core.configuration.id) == true
    }
}
