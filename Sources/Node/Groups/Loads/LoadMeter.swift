internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Slots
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
    /// Where the group was to be split a second ago.
    var lastSplitSlot: HashSlot?

    private var counters: [UInt32]
    private var rates: [Double]
    private var scripts: Double
    private var readAt: Instant
    private var usedAt: Instant

    /// Rates are moving averages over about this many seconds, so that a burst does not trigger rebalancing.
    private static let windowSeconds = 16.0
    /// After this long without an access the rate drops to 0, so that reports stop.
    private static let idleTime = Interval.seconds(10)

    /// Rates start from the `last` report, or a group would look idle after each move, split and merge.
    init(
        _ keyspace: borrowing Keyspace, slots: SlotRange, term: Term, last: LoadReport?,
        affinity: KeyAffinity, now: Instant
    ) {
        self.affinity = affinity
        self.term = term
        self.slots = slots
        blocks = Array(repeating: GroupLoad(), count: slots.blocks.count)
        rates = slots.blocks.map { Double(last?.block($0)?.rate ?? 0) }
        scripts = Double(last?.load.scripts ?? 0)
        (readAt, usedAt) = (now, now)
        counters = []
        for block in slots.blocks { counters.append(keyspace.accesses(inBlock: block)) }
    }

    /// Scripts per second.
    var scriptRate: Int { Int(scripts) }

    /// Updates the metrics with the accesses, and the number of scripts, since the last call.
    mutating func read(_ keyspace: borrowing Keyspace, scripts count: Int, now: Instant) {
        let seconds = Double(max(0, (now - readAt).milliseconds)) / 1000
        let window = max(seconds, Self.windowSeconds)
        let kept = now - usedAt > Self.idleTime ? 0 : 1 - seconds / window
        readAt = now
        scripts = scripts * kept + Double(count) / window
        if count > 0 { usedAt = now }
        var sum = 0.0
        for (at, block) in slots.blocks.enumerated() {
            let counter = keyspace.accesses(inBlock: block)
            if counter != counters[at] { usedAt = now }
            rates[at] = rates[at] * kept + Double(counter &- counters[at]) / window
            counters[at] = counter
            // Fractions carry over to the next block, so that a slow group does not look idle.
            let rate = Int(sum + rates[at]) - Int(sum)
            sum += rates[at]
            blocks[at] = GroupLoad(bytes: keyspace.bytes(inBlock: block), rate: rate)
        }
        let bytes = GroupLoad(sumOf: blocks).bytes
        invariant(bytes >= 0, "keys take less than no memory")
        // Secondary indexes count toward the memory limit, and go wherever their keys go.
        let derived = Double(keyspace.derivedBytes) / Double(max(1, bytes))
        for at in blocks.indices { blocks[at].bytes += Int(derived * Double(blocks[at].bytes)) }
    }
}
