public import Bytes
public import Cluster
internal import Commands
public import Raft
internal import Store

/// A group that was split off another one: see `Splitting.swift` in `Cluster`.
public final class SplitChild {
    public let group: GroupID
    /// The entry that split it off, after which its log begins.
    public let index: LogIndex
    private var state: ReplicatedState?

    init(_ state: consuming ReplicatedState) {
        (group, index) = (state.group, state.applied)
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
    /// The new group gets what concerns its keys: client sessions, scripts, retained changes and the time. Nodes number their commands to it
    /// from the beginning, so it needs no deduplication table, and whatever is on its way to the old group is answered there.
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
        upper.sessions = sessions
        upper.affinity = affinity
        upper.context.retained = context.retained
        upper.context.scripts.restore(context.scripts)
        upper.applied = applied
        self.slots = context.keyspace.ranges.first
        delivery.splitChild = SplitChild(upper)
    }

    /// Closes the group to new cross-group transactions, so that a split need not divide any; or reopens it.
    mutating func applyClosing(_ payload: Span<UInt8>) throws(DecodeError) {
        let split = try SplitPayload(decoding: payload)
        if split.slot == SplitPayload.noSplit { transactions.isClosed = false }
        guard let slots, slots.first < split.slot, split.slot <= slots.last else { return }
        transactions.isClosed = true
        returned.includesMoved = true
    }

    /// Sets the slots that the group owns.
    mutating func own(_ range: SlotRange) {
        slots = range
        context.keyspace.own(range)
    }
}

extension Replica {
    /// The group that the newest applied entry has split off. Nothing more is applied until it is taken.
    public mutating func takeSplitChild() -> SplitChild? {
        guard let splitChild = delivery.splitChild.take() else { return nil }
        hasMoreToApply = state.applied < core.commit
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
        guard isDrained, propose(.split, into: group, at: slot, moment) else { return false }
        // This leader will not see writes to the keys that leave.
        state.context.changes?.invalidate(before: core.lastIndex)
        waiters.checkAll(after: core.lastIndex)
        return true
    }

    /// Logs that the group takes no new cross-group transactions, because it is to be split at `slot`. Does nothing while
    /// that is not possible: watch `isClosedForSplit`.
    public mutating func proposeClosing(at slot: HashSlot, _ moment: Moment) {
        _ = propose(.closing, into: .system, at: slot, moment)
    }

    /// Logs that the group takes cross-group transactions again, likewise.
    public mutating func proposeReopening(_ moment: Moment) {
        _ = propose(.closing, into: .system, at: SplitPayload.noSplit, moment)
    }

    private mutating func propose(
        _ kind: EntryKind, into group: GroupID, at slot: HashSlot, _ moment: Moment
    ) -> Bool {
        // A script must not see its keys vanish.
        guard !isRunningScript, hasAppliedSplitEntries, let time = logTime(at: moment) else {
            return false
        }
        var payload = ByteBuffer()
        SplitPayload(time: time, group: group, slot: slot).encode(into: &payload)
        guard propose(kind, payload.readable, moment) else { return false }
        proposals.splitIndex = core.lastIndex
        return true
    }

    /// Whether no entry is in flight that closes, reopens or splits the group, of this leader or an earlier one.
    private var hasAppliedSplitEntries: Bool {
        proposals.splitIndex <= state.applied && core.log.term(at: state.applied) == core.term
    }

    /// Whether the group refuses new cross-group transactions, as of the applied entries.
    public var isClosedForSplit: Bool { state.transactions.isClosed }

    /// Whether no transaction holds locks. In a closed group that lasts until this leader reopens it.
    public var isDrained: Bool { hasAppliedSplitEntries && !state.hasLocks }

    /// Whether a transaction has held its locks for `age` or longer.
    public func hasLocks(olderThan age: Interval, _ moment: Moment) -> Bool {
        guard let now = logTime(at: moment) else { return state.hasLocks }
        return state.transactions.expiryLimit <= now.time - age.milliseconds
    }

    /// Has a removed replica apply its log as far as a committed entry proves it to be committed: see
    /// `RaftCore.learnCommitted`.
    public mutating func replay(upTo index: LogIndex, term: Term) {
        let before = core.commit
        core.learnCommitted(index, term: term, effects: &effects)
        if core.commit > before { hasMoreToApply = true }
    }

    /// Has a replica of a new group seek election before the others, because its node leads the old group.
    public mutating func campaignSoon(now: Instant) { core.campaignSoon(now: now) }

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
