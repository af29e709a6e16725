public import Bytes
internal import Cluster
internal import Slots

/// Keeps the borders of a `Tiling` from following data that comes and goes in waves, such as a job queue.
///
/// Each shift of the borders doubles the time for which the next one must be called for without a break. So they come
/// to rest once that time is longer than a wave. Other replica sets, or a node that is short of memory, end the delay.
public struct BorderBackoff {
    private static let delays = Interval.seconds(2)...Interval.seconds(600)
    /// Shifts are forgotten after this long without another.
    private static let memory = Interval.seconds(3600)

    private var replicaSets: [Copysets.ReplicaSet] = []
    /// The borders of the last tiling that was reached.
    private var borders: [HashSlot]?
    private var shiftedAt: Instant?
    private var delay = Interval.seconds(0)
    private var unevenSince: Instant?

    public init() {}

    /// Takes the splits at borders out of a plan while they must wait. Call it about once a second.
    public mutating func apply(to plan: inout RangePlan, now: Instant) {
        if plan.replicaSets != replicaSets || now - (shiftedAt ?? now) > Self.memory {
            self = BorderBackoff()
            replicaSets = plan.replicaSets
        }
        guard let reached = plan.reachedBorders else {
            let since = unevenSince ?? now
            unevenSince = since
            if now - since < delay, !plan.isAnyNodeShortOfMemory { plan.postponeCuts() }
            return
        }
        if let borders, borders != reached {
            delay = min(max(delay + delay, Self.delays.lowerBound), Self.delays.upperBound)
            shiftedAt = now
        }
        borders = reached
        unevenSince = nil
    }
}
