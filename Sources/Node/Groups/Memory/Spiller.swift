internal import Bytes
internal import Commands
internal import NodeCore
internal import Raft
internal import Replication
internal import Settings
internal import Store
internal import Tiering

/// Keeps this node's keys below `NodeContext.hotBytesMax` by moving values to the cold tier. One clock hand goes round
/// all groups.
///
/// Spilling begins at 90 % of the limit. Above the limit writes wait for it, so a load that is faster than the disk is
/// slowed and not buffered. Eviction and -OOM apply only when spilling cannot help: the store is at `storage-max-size`,
/// or nothing that is left in memory can be spilled.
public struct Spiller {
    /// Whether values can be moved out of memory, and why not.
    public enum Status: String {
        case ok
        /// The store's disk has no space.
        case full
        /// The cold values have reached `storage-max-size`, and memory is nearly full too.
        case maxSize = "max-size"
        /// Memory is nearly full of keys, and of values that cannot be spilled.
        case nothingToSpill = "nothing-to-spill"
    }

    private static let warningInterval = Interval.seconds(60)

    /// Per turn: about a millisecond each.
    private static let bytesPerTurn = 1 << 20
    private static let visitsPerTurn = 8192
    /// Per turn while the last laps have found nothing.
    private static let idleVisitsPerTurn = 128

    /// The group that the hand is in, or the next one.
    private var group: UInt32 = 0
    /// Laps of the hand since it met a value that could be spilled, and since it freed anything.
    private var lapsWithoutCandidate = 0
    private var lapsWithoutProgress = 0
    /// Whether spilling can be expected to free memory.
    private(set) var mayRelieve = false
    private(set) var hasWork = false
    public private(set) var status = Status.ok
    private var warnAt = Instant(nanoseconds: .min)

    /// Call in the phase `memory`, before the leaders propose.
    ///
    /// - Parameters:
    ///   - usedBytes: the size of this node's keys, without garbage.
    ///   - imageBytes: the part of that which snapshots in progress hold.
    mutating func spill(
        usedBytes: Int, imageBytes: Int, _ replicas: inout LocalReplicas,
        _ context: inout NodeContext
    ) {
        guard let tier = context.tier, let limit = context.hotBytesMax else { return }
        // One entry or one read may need many values at once. Those that wait for it displace others.
        tier.pressure.readBufferBytes = limit / 16
        let excess = usedBytes + min(tier.arrivedBytes, limit / 16) - limit / 10 * 9
        let storeBytes = tier.fullSince == nil ? Self.storeBytesLeft(replicas, context) : 0
        if excess <= 0 || lapsWithoutCandidate >= 2 && !tier.pressure.lacksCandidates {
            (lapsWithoutCandidate, lapsWithoutProgress) = (0, 0)
        }
        var sweep = Sweep(
            bytes: min(excess, Self.bytesPerTurn),
            visits: isIdle(storeBytes, tier) ? Self.idleVisitsPerTurn : Self.visitsPerTurn,
            isUrgent: usedBytes > limit, storeBytes: storeBytes)
        if excess <= 0, tier.limits.eagerVisits > 0 {
            sweep.bytes = Self.bytesPerTurn
            sweep.visits = tier.limits.eagerVisits
        }
        let wanted = sweep.bytes
        if storeBytes > 0 || tier.cachedBytes > 0 { advance(&sweep, &replicas) }
        let freed = wanted - sweep.bytes
        hasWork =
            freed < excess && !isIdle(storeBytes, tier) && (tier.acceptsValues || storeBytes <= 0)
        let isBrieflyFull = tier.fullSince != nil && !context.capacity.isStoreFull
        mayRelieve = (storeBytes > 0 || isBrieflyFull) && lapsWithoutCandidate < 2
        let pinned = usedBytes - freed - imageBytes - tier.cachedBytes
        tier.pressure.lacksCandidates = lapsWithoutCandidate >= 2
        tier.pressure.holdsWrites = mayRelieve && pinned > limit
        // A leader with more space may continue adding data. This node then falls behind instead of running out of memory.
        tier.pressure.holdsFollowers =
            context.capacity.isStoreFull && !context.cluster.peers.isEmpty && pinned > limit / 4 * 5
        tier.pressure.warmingAllowance = max(Self.bytesPerTurn, limit - usedBytes + freed)
        if usedBytes - freed > limit / 10 * 11 { tier.pressure.warmingAllowance = 0 }
        status =
            if context.capacity.isStoreFull {
                .full
            } else if mayRelieve || pinned <= limit / 10 * 9 {
                .ok
            } else { storeBytes > 0 ? .nothingToSpill : .maxSize }
        if pinned > limit, !mayRelieve, status != .full { warn(&context) }
    }

    private mutating func warn(_ context: inout NodeContext) {
        guard context.now.boot >= warnAt else { return }
        warnAt = context.now.boot + Self.warningInterval
        let remedy = status == .maxSize ? "storage-max-size" : "maxmemory"
        context.log(
            .warning,
            "memory-full reason=\(status.rawValue) effect=\"keys are evicted, or new data is refused: raise \(remedy)\""
        )
    }

    /// Whether sweeping at full speed would be in vain. A value that is used often takes several laps to cool down.
    private func isIdle(_ storeBytes: Int, _ tier: ColdTier) -> Bool {
        lapsWithoutProgress > 5
            || tier.cachedBytes == 0 && (storeBytes <= 0 || lapsWithoutCandidate >= 2)
    }

    private static func storeBytesLeft(
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Int {
        var left = context.configuration.storage.maxBytes
        guard left > 0 else { return .max }
        // Not the tier's own count, which includes garbage and what snapshots hold: evicting more would not lower that.
        for group in replicas.ids.data { left -= replicas[group].state.context.keyspace.coldBytes }
        return left
    }

    private mutating func advance(_ sweep: inout Sweep, _ replicas: inout LocalReplicas) {
        while !sweep.isOver {
            guard let next = replicas.ids.data.first(where: { $0.raw >= group }) else {
                lapsWithoutCandidate += 1
                lapsWithoutProgress += 1
                group = 0
                return
            }
            group = next.raw
            let before = (sweep.bytes, sweep.storeBytes)
            let isThrough = replicas[next].state.context.keyspace.sweep(&sweep)
            if sweep.takeHasMetCandidate() { lapsWithoutCandidate = 0 }
            if before != (sweep.bytes, sweep.storeBytes) {
                lapsWithoutProgress = 0
                // The size of a quiescent replica is cached, and nobody frees its garbage.
                replicas.wake(next)
            }
            guard isThrough else { return }
            group += 1
        }
    }
}
