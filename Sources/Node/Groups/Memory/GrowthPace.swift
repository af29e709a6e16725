internal import Bytes
internal import Cluster
internal import NodeCore
internal import Planning
internal import Raft
internal import Settings

/// Slows the growth of this node's keys while some of them are on their way to other nodes, so that memory lasts until they have left.
///
/// The keys stay below a ceiling, which approaches the limit and never reaches it. So writes continue however long the move takes,
/// and those that add nothing do not wait at all.
struct GrowthPace {
    /// After this long without a write, or without a split or move, the node refuses or evicts like any other.
    private static let stallTime = Interval.seconds(20)
    /// This many bytes of commands may be in flight at the ceiling.
    private static let flightBytesMin = 32 << 10
    /// How many times their size commands are assumed to add.
    private static let expansion = 4
    /// The speed that is assumed for moves without a `replica-move-rate`, and the time that they take to begin.
    private static let moveRateMax = 256 << 20
    private static let startSeconds = 4.0

    /// The ceiling and its final value, as parts of the limit; nil until the keys reach `MemoryRelief.fillPacing`.
    private var ramp: (ceiling: Double, end: Double, begunAt: Instant)?
    private var updatedAt: Instant?
    private var heldSince: Instant?
    private var isStalled = false
    /// When a group last split or moved, or the keys were last below `MemoryRelief.fillPacing`.
    private var progressAt: Instant?
    /// The peers that have had a frame admitted since the keys were last below the ceiling.
    private var served: Set<NodeID> = []
    /// The bytes of commands that may be in flight: 0 holds all writes, and `.max` none.
    private(set) var flightBytes = Int.max
    /// By how much the keys may grow before writes are held.
    private(set) var headroomBytes = Int.max
    /// Whether the node neither refuses nor evicts.
    private(set) var awaitsMoves = false

    /// When the ceiling must be raised.
    var deadline: Instant {
        guard flightBytes == 0, let updatedAt else { return .distantFuture }
        return updatedAt + .milliseconds(10)
    }

    mutating func update(usedBytes: Int, _ context: borrowing NodeContext) {
        let (relief, now) = (context.cluster.relief, context.now.boot)
        guard let limit = relief.bytesMax, !relief.isOwn || context.tier == nil else {
            self = GrowthPace()
            return
        }
        if let updatedAt, now <= updatedAt { return }
        let elapsed = Self.seconds(now - (updatedAt ?? now))
        let fill = Double(usedBytes) / Double(limit)
        if fill < MemoryRelief.fillPacing { self = GrowthPace() }
        updatedAt = now
        if progressAt == nil || context.map?.isRearranging == true { progressAt = now }
        // The plan may not see what fills this node.
        guard !isStalled, now - (progressAt ?? now) < Self.stallTime else {
            (ramp, heldSince) = (nil, nil)
            (flightBytes, headroomBytes, awaitsMoves) = (.max, .max, false)
            return
        }
        awaitsMoves = relief.isOwn
        var ceiling = MemoryRelief.fillPacing + 1 / 32
        if fill >= MemoryRelief.fillPacing {
            // A full cache must be able to grow, too.
            var next = ramp ?? (fill, min(max(fill + 1 / 16, 15 / 16), 33 / 32), now)
            // Three copies of a third of the limit must move. Half of the distance to the end is left after that time.
            let moveRate = context.configuration.replicaMoveRate
            let rate = moveRate > 0 ? min(moveRate, Self.moveRateMax) : Self.moveRateMax
            let period = Self.startSeconds + Double(limit) / Double(rate)
            next.ceiling +=
                (next.end - next.ceiling) * elapsed
                / (period + Self.seconds(now - next.begunAt) + elapsed)
            // What was not used cannot be saved up.
            next.ceiling = min(next.ceiling, fill + (next.end - fill) / 8)
            (ramp, ceiling) = (next, next.ceiling)
        }
        headroomBytes = max(0, Int((ceiling - fill) * Double(limit)))
        guard fill > ceiling else {
            heldSince = nil
            if !served.isEmpty { served = [] }
            flightBytes = max(Self.flightBytesMin, headroomBytes / Self.expansion)
            return
        }
        heldSince = heldSince ?? now
        isStalled = now - (heldSince ?? now) >= Self.stallTime
        flightBytes = 0
    }

    /// Whether a peer's frame of writes passes although no bytes are left. This node's own writes take them as soon as there are
    /// any, so each peer gets one frame whenever that has happened.
    mutating func takePass(for peer: NodeID) -> Bool { served.insert(peer).inserted }

    private static func seconds(_ interval: Interval) -> Double {
        Double(interval.nanoseconds) / 1e9
    }
}

extension ClusterMap {
    /// Whether a group is splitting or moving.
    fileprivate var isRearranging: Bool {
        groups.contains { $0.placement.isMoving || $0.parent != nil }
    }
}
