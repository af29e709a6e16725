internal import Bytes

/// When a group splits by itself, and where.
///
/// Groups are never merged, so a split must be of use: each part gets at least an eighth of what it is made for. One hot
/// or huge slot therefore splits nothing.
public struct SplitPolicy: Sendable {
    /// Why a group is split: for the log.
    public enum Reason: String, Sendable {
        /// Its snapshots and moves would take too long.
        case size
        /// It has too much of the cluster's data for the nodes to get equal shares.
        case share
        /// It has too much of the cluster's load.
        case load
    }

    /// `split-size`, `split-share-size`, `split-load`; 0 turns one off.
    private let bytes: Int
    private let shareBytes: Int
    private let rate: Int
    /// `split-max-groups`.
    private let groupsMax: Int

    public init(bytes: Int, shareBytes: Int, rate: Int, groupsMax: Int) {
        self.bytes = bytes
        self.shareBytes = shareBytes
        self.rate = rate
        self.groupsMax = groupsMax
    }

    /// Where a group with these slots shall be split; nil if it shall not.
    ///
    /// - Parameters:
    ///   - blocks: the metrics of each block of `slots`.
    ///   - total: those of all groups together; nil if some are unknown.
    ///   - protected: blocks that must stay with the block below them.
    public func split(
        _ slots: SlotRange, blocks: [GroupLoad], total: GroupLoad?, in map: ClusterMap,
        avoiding protected: Set<Int> = []
    ) -> (slot: HashSlot, reason: Reason)? {
        invariant(blocks.count == slots.blocks.count, "metrics of other slots")
        guard map.groups.count < groupsMax, blocks.count > 1 else { return nil }
        let (sizes, rates) = (blocks.map(\.bytes), blocks.map(\.rate))
        if bytes > 0,
            let slot = Self.middle(of: sizes, in: slots, avoiding: protected, ifAbove: bytes)
        {
            return (slot, .size)
        }
        // While every node has every group, it also applies every write, however the slots are divided.
        let nodes = map.holders.count { !$0.isWitness }
        guard let total, nodes > map.replicationFactor else { return nil }
        // Every group costs an entry and messages in each turn, so split only until no group has more than one node's share.
        // Halving then leaves each node one or two groups to lead. The margins keep chance from splitting some of the equal
        // groups; rates waver more than sizes.
        if shareBytes > 0,
            let slot = Self.middle(
                of: sizes, in: slots, avoiding: protected,
                ifAbove: max(shareBytes, 17 * total.bytes / (16 * nodes)))
        {
            return (slot, .share)
        }
        if rate > 0,
            let slot = Self.middle(
                of: rates, in: slots, avoiding: protected,
                ifAbove: max(rate, 7 * total.rate / (5 * nodes)))
        {
            return (slot, .load)
        }
        return nil
    }

    /// A split that a group's metrics call for, and what keys that are used together mean for it.
    public struct Decision: Equatable, Sendable {
        public enum Outcome: Sendable {
            /// It separates no such keys.
            case harmless
            /// It separates some, and is made anyway because the group is too large.
            case forced
            /// It would separate some, and is not made.
            case refused
        }

        public let slot: HashSlot
        public let reason: Reason
        public let outcome: Outcome
    }

    /// Like `split`, but also tells of a split that is possible only at a protected boundary.
    public func decide(
        _ slots: SlotRange, blocks: [GroupLoad], total: GroupLoad?, in map: ClusterMap,
        avoiding protected: Set<Int>
    ) -> Decision? {
        guard let best = split(slots, blocks: blocks, total: total, in: map) else { return nil }
        if let moved = split(slots, blocks: blocks, total: total, in: map, avoiding: protected) {
            return Decision(slot: moved.slot, reason: moved.reason, outcome: .harmless)
        }
        return Decision(
            slot: best.slot, reason: best.reason, outcome: best.reason == .size ? .forced : .refused
        )
    }

    /// The slot that divides the blocks' metrics most evenly, if their sum is above a limit and each part gets enough.
    private static func middle(
        of metrics: [Int], in slots: SlotRange, avoiding protected: Set<Int>, ifAbove limit: Int
    )
        -> HashSlot?
    {
        let sum = metrics.reduce(0, +)
        guard sum > limit else { return nil }
        var below = 0
        var best = (block: 0, smaller: -1)
        for (block, metric) in zip(slots.blocks.dropFirst(), metrics) {
            below += metric
            if protected.contains(block) { continue }
            let smaller = min(below, sum - below)
            if smaller > best.smaller { best = (block, smaller) }
        }
        guard 8 * best.smaller >= sum else { return nil }
        return HashSlot(UInt16(best.block * HashSlot.perBlock))
    }
}
