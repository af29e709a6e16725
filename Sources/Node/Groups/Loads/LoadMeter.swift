internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Store

/// Measures a group for as long as this node leads it in one term, and with the same slots.
public struct LoadMeter {
    let term: Term
    let slots: SlotRange
    /// The metrics of each block of the slots.
    private(set) var blocks: [GroupLoad]
    /// The last report sent to the other nodes.
    var told: LoadReport?
    /// Starts from what the last leader has logged.
    var affinity: KeyAffinity
    /// The reason for the suggested split has already been logged.
    var isSplitSuggested = false

    private var counters: [UInt32]
    private var rates: [Double]
    /// The decaying remainder of the rate that the previous leader reported. Without it, a node that was just handed a
    /// hot group would look idle and be handed another.
    private var inherited: Double
    private var readAt: Instant
    private var usedAt: Instant

    /// Rates are moving averages over about this many seconds, so that a burst does not trigger rebalancing.
    private static let windowSeconds = 16.0
    /// After this long without an access the rate drops to 0, so that reports stop.
    private static let idleTime = Interval.seconds(10)

    init(
        _ keyspace: borrowing Keyspace, slots: SlotRange, term: Term, rate: Int,
        affinity: KeyAffinity, now: Instant
    ) {
        self.affinity = affinity
        self.term = term
        self.slots = slots
        blocks = Array(repeating: GroupLoad(), count: slots.blocks.count)
        rates = Array(repeating: 0, count: slots.blocks.count)
        inherited = Double(rate)
        (readAt, usedAt) = (now, now)
        counters = []
        for block in slots.blocks { counters.append(keyspace.accesses(inBlock: block)) }
    }

    /// Updates the rates with the accesses since the last call, and returns the metrics of the whole group.
    mutating func read(_ keyspace: borrowing Keyspace, now: Instant) -> GroupLoad {
        let seconds = Double(max(0, (now - readAt).milliseconds)) / 1000
        let window = max(seconds, Self.windowSeconds)
        let kept = now - usedAt > Self.idleTime ? 0 : 1 - seconds / window
        readAt = now
        inherited *= kept
        var bytes = 0
        var rate = inherited
        for (at, block) in slots.blocks.enumerated() {
            let counter = keyspace.accesses(inBlock: block)
            if counter != counters[at] { usedAt = now }
            rates[at] = rates[at] * kept + Double(counter &- counters[at]) / window
            counters[at] = counter
            blocks[at] = GroupLoad(bytes: keyspace.bytes(inBlock: block), rate: Int(rates[at]))
            bytes += blocks[at].bytes
            rate += rates[at]
        }
        invariant(bytes >= 0, "keys take less than no memory")
        return GroupLoad(bytes: bytes, rate: Int(rate))
    }
}
