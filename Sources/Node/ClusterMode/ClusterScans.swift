internal import Bytes
public import NodeCore
internal import Raft
internal import Slots

/// The slots that this node was master of when cluster clients began their scans.
///
/// A cluster client scans all masters in parallel. If a group moved to a master whose scan has already passed its
/// slots, no master would list its keys, so the old master keeps listing them. SCAN may return a key twice, but must
/// not miss one.
public struct ClusterScans {
    /// A scan that takes longer may miss a group that moves.
    private static let longest = Interval.seconds(600)

    /// How long scans must still visit each slot range. The range's group may have been split or merged since.
    private var ends: [SlotRange: Instant] = [:]

    public init() {}

    /// The first part from this one on that this master lists; nil if the scan is complete.
    public mutating func nextPart(
        from position: Int, in topology: ClusterTopology, _ context: borrowing NodeContext
    ) -> ClusterTopology.Part? {
        let own = topology.master.slots
        let now = context.now.boot
        if position == 0 {
            ends = ends.filter { $0.value > now }
            for slots in own { ends[slots] = now + Self.longest }
        }
        return topology.parts[position...].first { part in
            own.contains { $0.overlaps(part.slots) }
                || ends.contains { $0.value > now && $0.key.overlaps(part.slots) }
        }
    }
}
