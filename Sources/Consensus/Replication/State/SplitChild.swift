internal import Bytes
internal import Commands
public import Raft
public import Slots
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
        if let tenants = split.tenants { return splitOff(tenants, into: split.group, &delivery) }
        context.history?.noteWriteOfAll()
        context.journal?.truncate(upTo: applied)
        context.keyspace.closeEditLogs()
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

    /// Gives the tenants of some slots to a new group: see `TenantGroups.swift` in `Cluster`. The keys are not affected.
    private mutating func splitOff(
        _ slots: SlotRange, into group: GroupID, _ delivery: inout Delivery
    ) {
        guard includes(slots) else { return }
        var child = ReplicatedState(
            group: group, slots: slots, sessionKey: sessionKey,
            context: CommandContext(keyspace: context.keyspace.makeSibling(for: [slots])))
        for case var part as any TenantPart in parts {
            child.replace(part.split(tenantsOf: slots))
            replace(part)
        }
        context.movedTenants = (context.movedTenants + [slots]).sorted { $0.first < $1.first }
        returned.includesMoved = true
        child.applied = applied
        delivery.splitChild = SplitChild(child)
    }

    /// Whether this is the state of a tenant group.
    public var holdsTenants: Bool { slots?.holdsTenants == true }

    /// Whether the state still has the keys or the tenants that a later group with these slots will get.
    public func includes(_ later: SlotRange) -> Bool {
        slots?.contains(later.first) == true && !context.movedTenants.contains(later)
    }

    /// Whether the tenants of a slot are in this state.
    public func hasTenants(at slot: HashSlot) -> Bool { context.hasTenants(at: slot, in: slots) }

    /// The slot of a tenant that shares this group with keys; nil if there is none.
    public var sharedTenantSlot: HashSlot? {
        guard !holdsTenants else { return nil }
        return context.keyspace.extensions.parts.lazy
            .compactMap { ($0 as? any TenantPart)?.tenantSlot }.first
    }

    /// Whether an expiry entry with this log time might revoke a tenant's lease.
    func hasLease(dueBy time: Int64) -> Bool {
        context.keyspace.extensions.parts.contains {
            ($0 as? any TenantPart)?.hasLease(dueBy: time) == true
        }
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

extension CommandContext {
    /// - Parameter slots: the group's.
    func hasTenants(at slot: HashSlot, in slots: SlotRange?) -> Bool {
        slots?.spans(slot) == true && !movedTenants.contains { $0.spans(slot) }
    }
}
