internal import Bytes
internal import Commands
public import Raft
internal import Slots
internal import Store

/// A group that was split off another one: see `Splitting.swift` in `Cluster`.
public final class SplitChild {
    public let group: GroupID
    /// The entry that split it off, after which its log begins.
    public let index: LogIndex
    private var state: ReplicatedState?

    init(_ state: consuming ReplicatedState) {
        group = state.group
        index = state.applied
        self.state = consume state
    }

    /// Its state as of that entry, once.
    public func take() -> ReplicatedState {
        guard let state = state.take() else { invariantFailed("a group is split off twice") }
        return state
    }
}

extension ReplicatedState {
    /// Gives the upper slots to a new group. Does nothing if they have gone already, because two leaders have proposed it.
    ///
    /// The new group gets what concerns its keys: the time, and its share of each part. Nodes number their commands to it
    /// from the beginning, so it needs no deduplication table, and whatever is in flight to the old group gets its reply there.
    mutating func applySplit(
        _ payload: Span<UInt8>, _ delivery: inout Delivery
    ) throws(DecodeError) {
        let split = try SplitPayload(decoding: payload)
        advance(to: split.time)
        guard let slots, slots.first < split.slot, split.slot <= slots.last else { return }
        var upper = ReplicatedState(
            group: split.group, slots: SlotRange(split.slot, slots.last), sessionKey: sessionKey,
            context: CommandContext(keyspace: context.keyspace.split(at: split.slot)))
        invariant(!transactions.isClosed || !hasLocks, "a group is split while keys are locked")
        transactions.isClosed = false
        self.slots = context.keyspace.ranges.first
        for var part in parts {
            upper.replace(part.split(at: split.slot))
            replace(part)
        }
        let derivedState = context.derivedState?.split(at: split.slot, for: upper.context.keyspace)
        upper.context.derivedState = derivedState
        upper.applied = applied
        delivery.splitChild = SplitChild(upper)
    }

    /// Closes the group to new cross-group transactions, so that none is open at a split or merge; or reopens it.
    mutating func applyClosing(_ payload: Span<UInt8>) throws(DecodeError) {
        let split = try SplitPayload(decoding: payload)
        if split.slot == SplitPayload.noSplit { transactions.isClosed = false }
        guard let slots,
            split.group != .system || slots.first < split.slot && split.slot <= slots.last
        else { return }
        transactions.isClosed = true
        returned.includesMoved = true
    }

    /// Sets the slots that the group owns.
    mutating func own(_ range: SlotRange) {
        slots = range
        context.keyspace.own(range)
    }
}
