internal import Bytes
internal import Cluster
public import Slots

/// The thresholds for splits and merges, and where a group is halved. `RangePlan` applies them.
///
/// Each half gets at least an eighth of what the split is made for. One hot or huge slot therefore splits nothing.
public struct SplitPolicy: Sendable {
    /// Why a group is split: for the log.
    public enum Reason: String, Sendable {
        /// Its snapshots and moves would take too long.
        case size
        /// The data is to be spread over the nodes, and it has too much of that.
        case share
        /// It has too much of the cluster's load.
        case load
        /// One of `placement-overrides` begins or ends within its slots.
        case policy
        /// Its nodes are filling up, or it needs a new replica and no node has the memory for all of it.
        case memory
    }

    /// `split-size`, `split-share-size`, `split-load`; 0 turns one off.
    let bytes: Int
    let shareBytes: Int
    let rate: Int
    /// `split-max-groups`.
    let groupsMax: Int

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
    ///   - most: the group's share of the cluster's metrics.
    ///   - protected: blocks that must stay with the block below them.
    private func split(
        _ slots: SlotRange, blocks: [GroupLoad], most: GroupLoad, avoiding protected: Set<Int> = []
    ) -> (slot: HashSlot, reason: Reason)? {
        invariant(blocks.count == slots.blocks.count, "metrics of other slots")
        guard blocks.count > 1 else { return nil }
        let (sizes, rates) = (blocks.map(\.bytes), blocks.map(\.rate))
        if bytes > 0,
            let slot = Self.middle(of: sizes, in: slots, avoiding: protected, ifAbove: bytes)
        {
            return (slot, .size)
        }
        if let slot = Self.middle(of: sizes, in: slots, avoiding: protected, ifAbove: most.bytes) {
            return (slot, .share)
        }
        return Self.middle(of: rates, in: slots, avoiding: protected, ifAbove: most.rate)
            .map { ($0, .load) }
    }

    /// The most that one of several parts may have. The margins keep chance from splitting some of the equal groups;
    /// rates waver more than sizes.
    func share(of total: GroupLoad, parts: Int) -> GroupLoad {
        // While every node has every group, it also applies every write, however the slots are divided.
        guard parts > 1 else { return GroupLoad(bytes: .max, rate: .max) }
        return GroupLoad(
            bytes: max(shareBytes, 17 * total.bytes / (16 * parts)),
            rate: rate > 0 ? max(rate, 7 * total.rate / (5 * parts)) : .max)
    }

    /// Whether a merged group would have at most half of what halves it.
    func allowsMerge(to merged: GroupLoad, total: GroupLoad, parts: Int) -> Bool {
        guard bytes == 0 || 2 * merged.bytes <= bytes else { return false }
        let most = share(of: total, parts: parts)
        return 2 * merged.bytes <= most.bytes && 2 * merged.rate <= most.rate
    }

    /// A split that a group's metrics call for, and what keys that are used together mean for it.
    public struct Decision: Equatable, Sendable {
        public enum Outcome: Sendable {
            /// It separates no such keys.
            case harmless
            /// It separates some, and is made anyway because the group is too large or its nodes are too full.
            case forced
            /// It would separate some, and is not made.
            case refused
        }

        public let slot: HashSlot
        public let reason: Reason
        public let outcome: Outcome
    }

    /// Like `split`, but also tells of a split that is possible only at a protected boundary.
    func decide(
        _ slots: SlotRange, blocks: [GroupLoad], most: GroupLoad, avoiding protected: Set<Int>
    ) -> Decision? {
        guard let best = split(slots, blocks: blocks, most: most) else { return nil }
        if let moved = split(slots, blocks: blocks, most: most, avoiding: protected) {
            return Decision(slot: moved.slot, reason: moved.reason, outcome: .harmless)
        }
        return Decision(
            slot: best.slot, reason: best.reason, outcome: best.reason == .size ? .forced : .refused
        )
    }

    /// The slot that divides the blocks' metrics most evenly, if their sum is above a limit and each part gets enough.
    static func middle(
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
