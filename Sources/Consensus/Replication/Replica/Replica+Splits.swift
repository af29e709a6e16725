internal import Commands
public import Raft
public import Slots
internal import Store

extension Replica {
    /// The group that the newest applied entry has split off. Nothing more is applied until it is taken.
    public mutating func takeSplitChild() -> SplitChild? {
        guard let splitChild = delivery.splitChild.take() else { return nil }
        applier.hasMoreToApply = state.applied < core.commit
        return splitChild
    }

    /// Logs that the slots from `slot` on go to a new group. False when that is not possible yet.
    public mutating func proposeSplit(
        into group: GroupID, at slot: HashSlot, _ moment: Moment
    ) -> Bool {
        if !isClosedForSplit {
            // The group was reopened before the map showed the split.
            proposeClosing(at: slot, moment)
            return false
        }
        guard isDrained,
            proposer.proposeSplitStep(.split, into: group, at: slot, moment, &core, &effects, state)
        else { return false }
        // This leader will not see writes to the keys that leave.
        state.context.watched?.invalidate(before: core.lastIndex)
        waiters.checkAll(after: core.lastIndex)
        return true
    }

    /// Logs that the tenants of these slots go to a new group. False when that is not possible yet.
    public mutating func proposeSplit(into group: GroupID, tenants: SlotRange, _ moment: Moment)
        -> Bool
    {
        proposer.proposeSplitStep(
            .split, into: group, at: tenants.first, tenants: tenants, moment, &core, &effects, state
        )
    }

    /// Logs that the group takes no new cross-group transactions, because it is to be split at `slot`. Does nothing while
    /// that is not possible: watch `isClosedForSplit`.
    public mutating func proposeClosing(at slot: HashSlot, _ moment: Moment) {
        _ = proposer.proposeSplitStep(
            .closing, into: .system, at: slot, moment, &core, &effects, state)
    }

    /// Logs that the group takes cross-group transactions again, likewise.
    public mutating func proposeReopening(_ moment: Moment) {
        _ = proposer.proposeSplitStep(
            .closing, into: .system, at: SplitPayload.noSplit, moment, &core, &effects, state)
    }

    /// Whether the group refuses new cross-group transactions, as of the applied entries.
    public var isClosedForSplit: Bool { state.transactions.isClosed }

    /// Whether no transaction holds locks. In a closed group that lasts until this leader reopens it.
    public var isDrained: Bool { proposer.hasAppliedSplitEntries(core, state) && !state.hasLocks }

    /// Has a removed replica apply its log as far as a committed entry proves it to be committed: see
    /// `RaftCore.learnCommitted`.
    public mutating func replay(upTo index: LogIndex, term: Term) {
        let before = core.commit
        core.learnCommitted(index, term: term, effects: &effects)
        if core.commit > before { applier.hasMoreToApply = true }
    }

    /// Drops the keys of a group that was split off again while the log was replayed, and lives on its own.
    public mutating func discard(_ splitChild: SplitChild) {
        state.discard(splitChild.take())
    }
}

extension ReplicatedState {
    fileprivate mutating func discard(_ other: consuming ReplicatedState) {
        context.keyspace.discard(&other.context.keyspace)
    }
}
