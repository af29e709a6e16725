internal import Bytes
internal import Tiering

/// One turn's share of moving values out of memory, by the generalized CLOCK algorithm (Smith, 1978): each use of a key
/// raises a small counter, and a hand goes round the keys, lowers the counters, and takes the values that are at zero.
///
/// Sampling, as for eviction, would mostly find keys that are already cold. Values also move during speculative execution: if
/// they were pinned, one small transaction could fill the memory of every replica.
public struct Sweep {
    /// Heap bytes that are still to be freed, and keys that may still be visited.
    public var bytes: Int
    public var visits: Int
    /// Whether to take values regardless of their counters.
    public var isUrgent: Bool
    /// Bytes that may still be added to the store. Without any, only unchanged copies are dropped.
    public var storeBytes: Int
    private var hasMetCandidate = false

    public init(bytes: Int, visits: Int, isUrgent: Bool, storeBytes: Int) {
        self.bytes = bytes
        self.visits = visits
        self.isUrgent = isUrgent
        self.storeBytes = storeBytes
    }

    /// Whether a budget is used up.
    public var isOver: Bool { bytes <= 0 || visits <= 0 }

    /// Whether, since the last call, the hand has met a value that is only in memory and can be spilled.
    public mutating func takeHasMetCandidate() -> Bool {
        defer { hasMetCandidate = false }
        return hasMetCandidate
    }

    /// For a `StatePart` that has met such a value.
    public mutating func noteCandidate() { hasMetCandidate = true }

    /// Returns whether the value leaves memory.
    fileprivate mutating func visit(_ item: Item, _ valueBytes: ClosedRange<Int>) -> Bool {
        visits -= 1
        if item.form == .cold {
            guard item.isResident else { return false }
        } else {
            guard item.isSpillable(within: valueBytes) else { return false }
            hasMetCandidate = true
        }
        guard item.heat > 0 else { return true }
        item.heat -= 1
        return isUrgent
    }
}

extension Keyspace {
    /// Victims that are collected before the table is changed.
    private static let victimsMax = 16

    /// Moves the clock hand until the sweep is over or the write buffer is full, and returns false then. Returns true
    /// when the hand has passed the last key; it starts over the next time. All handles are stale afterwards.
    public func sweep(_ sweep: inout Sweep) -> Bool {
        guard let tier else { return true }
        var hand = core.state.tiering.hand
        defer { core.state.tiering.hand = hand }
        var victims: [(hash: UInt64, item: Item)] = []
        while hand.database < Self.databaseCount {
            guard let slot = core.state.databases[hand.database].firstOccupied(from: hand.slot)
            else {
                hand = Site(database: hand.database + 1, slot: 0, hash: 0)
                continue
            }
            // Moving on without being able to spill would only age the working set.
            let isStuck = !tier.acceptsValues && sweep.storeBytes > 0
            guard !sweep.isOver, !isStuck else { return false }
            var next = Site(database: hand.database, slot: slot + 1, hash: 0)
            var expected = 0
            core.state.databases[hand.database].visit(
                slot: slot, from: slot == hand.slot ? hand.hash : 0, order
            ) { item in
                guard victims.count < Self.victimsMax, sweep.visits > 0, expected < sweep.bytes
                else {
                    (next.slot, next.hash) = (slot, order.hash(item.key))
                    return false
                }
                guard sweep.visit(item, tier.limits.valueBytes) else { return true }
                victims.append((order.hash(item.key), item))
                expected += item.heapBytes
                return true
            }
            for (hash, item) in victims {
                take(item, at: Site(database: hand.database, slot: slot, hash: hash), tier, &sweep)
            }
            victims.removeAll(keepingCapacity: true)
            hand = next
        }
        for part in extensions.parts.dropFirst(hand.database - Self.databaseCount) {
            guard part.sweep(&sweep, into: tier) else { return false }
            hand.database += 1
        }
        hand = Site(database: 0, slot: 0, hash: 0)
        return true
    }

    private func take(_ item: Item, at site: Site, _ tier: ColdTier, _ sweep: inout Sweep) {
        guard item.form != .cold else { return sweep.bytes -= core.dropLoaded(item, at: site) }
        guard sweep.storeBytes > 0, tier.acceptsValues,
            core.maySpill(item, within: tier.limits.valueBytes)
        else {
            return
        }
        let before = item.heapBytes
        let stub = core.spill(item, at: site, to: tier)
        sweep.bytes -= max(0, before - stub.heapBytes)
        sweep.storeBytes -= stub.coldBytes
    }
}
