internal import Bytes
internal import Cluster

/// The slots that this node stood for when scans of cluster clients began.
///
/// Such a client scans all masters side by side. If a group went to a master whose scan has passed its slots, nobody would
/// list its keys. So the old master still does. SCAN may return a key twice, but must not miss one.
struct BegunScans {
    /// A scan that takes longer may miss a group that moves.
    private static let longest = Interval.seconds(600)

    /// Until when scans visit the slots of a group, which may have been split since.
    private var ends: [SlotRange: Instant] = [:]

    mutating func begin(_ own: [SlotRange], now: Instant) {
        ends = ends.filter { $0.value > now }
        for slots in own { ends[slots] = now + Self.longest }
    }

    /// Whether a scan that may still be running counts on a group.
    func cover(_ slots: SlotRange, now: Instant) -> Bool {
        ends.contains { $0.value > now && $0.key.contains(slots.first) }
    }
}
