internal import Bytes
internal import Cluster

/// The slots that this node was master of when cluster clients began their scans.
///
/// A cluster client scans all masters in parallel. If a group moved to a master whose scan has already passed its
/// slots, no master would list its keys, so the old master keeps listing them. SCAN may return a key twice, but must
/// not miss one.
struct BegunScans {
    /// A scan that takes longer may miss a group that moves.
    private static let longest = Interval.seconds(600)

    /// How long scans must still visit each slot range. The range's group may have been split since.
    private var ends: [SlotRange: Instant] = [:]

    mutating func begin(_ own: [SlotRange], now: Instant) {
        ends = ends.filter { $0.value > now }
        for slots in own { ends[slots] = now + Self.longest }
    }

    /// Whether a scan that may still be running expects this node to list these slots.
    func cover(_ slots: SlotRange, now: Instant) -> Bool {
        ends.contains { $0.value > now && $0.key.contains(slots.first) }
    }
}
