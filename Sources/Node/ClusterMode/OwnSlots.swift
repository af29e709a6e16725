internal import Bytes
public import NodeCore
internal import Raft
internal import Slots

/// With `redirect-to replicas`, the slots of which this node was the master a moment ago. Computing that for each command would be slow.
///
/// An outdated list only delays a redirect, because any node can serve any slot.
public struct OwnSlots {
    private static let lifetime = Interval.milliseconds(100)

    private var ranges: [SlotRange] = []
    private var validUntil = Instant(nanoseconds: .min)

    public init() {}

    /// Computes the slots again if they have expired.
    public mutating func refresh(
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        guard validUntil <= context.now.boot else { return }
        validUntil = context.now.boot + Self.lifetime
        ranges = []
        guard Redirects.usesReplicas(context) else { return }
        let topology = ClusterTopology(replicas, context)
        if topology.master.number == context.id { ranges = topology.master.slots }
    }

    func contains(_ slot: HashSlot, now: Instant) -> Bool {
        now < validUntil && ranges.contains { $0.contains(slot) }
    }
}
