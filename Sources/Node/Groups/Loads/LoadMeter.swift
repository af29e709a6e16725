public import Bytes
public import Cluster
internal import PeerProtocol
public import Raft
internal import Replication
public import Store

/// Measures a group for as long as this node leads it in one term, and with the same slots.
public struct LoadMeter {
    public let term: Term
    public let slots: SlotRange
    /// The figures of each block of the slots.
    private(set) var blocks: [GroupLoad]
    /// What the other nodes were told last.
    var told: LoadReport?
    /// Starts from what the last leader has logged.
    var affinity: KeyAffinity
    /// The log says already why the group is to be split.
    var isSplitSuggested = false

    private var counters: [UInt32]
    private var rates: [Double]
    /// What is left of the rate that the last leader reported. Without it, a node that was just handed a hot group would
    /// seem idle, and get the next one, too.
    private var inherited: Double
    private var readAt: Instant
    private var usedAt: Instant

    /// Rates are a moving average over about so many seconds, so that a burst moves nothing.
    private static let windowSeconds = 16.0
    /// After so long without an access the rate is 0, so that the reports end.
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

    /// Takes in what has happened since the last call, and returns the figures of the whole group.
    public mutating func read(_ keyspace: borrowing Keyspace, now: Instant) -> GroupLoad {
        let seconds = Double(max(0, (now - readAt).milliseconds)) / 1000
        let window = max(seconds, Self.windowSeconds)
        let kept = now - usedAt > Self.idleTime ? 0 : 1 - seconds / window
        readAt = now
        inherited *= kept
        var (bytes, rate) = (0, inherited)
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
