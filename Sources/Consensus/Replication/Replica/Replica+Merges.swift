internal import Commands
public import Raft
internal import Slots

extension Replica {
    /// Logs that the group takes no new cross-group transactions, because it is to merge. Does nothing while that is not
    /// possible: watch `isClosedForSplit`.
    @discardableResult
    public mutating func proposeClosing(toMergeWith partner: GroupID, _ moment: Moment) -> Bool {
        proposer.proposeSplitStep(
            .closing, into: partner, at: SlotRange.all.last, moment, &core, &effects, state)
    }

    /// Logs that all slots go to a merged group. False when that is not possible yet.
    public mutating func proposeRetirement(into child: GroupID, _ moment: Moment) -> Bool {
        guard isClosedForSplit, state.hasNoTransactions, !state.isRetired,
            proposer.proposeSplitStep(
                .retire, into: child, at: SlotRange.all.last, moment, &core, &effects, state)
        else { return false }
        // This leader will not see later writes to any key.
        state.context.watched?.invalidate(before: core.lastIndex)
        waiters.checkAll(after: core.lastIndex)
        return true
    }

    /// Drops the keys that a retired replica has kept for the merged group, because this node does not need them.
    public mutating func discardInheritance() { state.discardInheritance() }
}
