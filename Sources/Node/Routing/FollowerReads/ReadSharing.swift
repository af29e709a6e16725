internal import Bytes
internal import NodeCore
internal import Raft
internal import Settings

/// Whether a route's reads go to a follower instead of the leader, and to which.
struct ReadSharing {
    /// How often the partner is chosen again, to follow the map and the peers' health.
    private static let reviewInterval = Interval.milliseconds(100)

    var pressure = ReadPressure()
    /// The follower that serves this node. Nil if the node has the keys itself, or reads at the leader.
    var partner: NodeID?
    private var pausedUntil = Instant(nanoseconds: .min)
    private var reviewAt = Instant(nanoseconds: .min)

    func isPaused(now: Instant) -> Bool { now < pausedUntil }

    /// Leaves all reads to the leader for a while, because a follower has failed to serve some.
    mutating func pause(_ context: borrowing NodeContext) {
        pausedUntil = context.now.boot + .milliseconds(Int64(context.limits.recallMilliseconds))
    }

    /// Whether new reads should go to a follower.
    func isWanted(_ context: borrowing NodeContext) -> Bool {
        guard !isPaused(now: context.now.boot) else { return false }
        switch context.configuration.followerReads {
        case .no: return false
        case .yes: return true
        case .auto:
            // The leader chooses what to evict, and would take keys that only followers read for unused.
            return pressure.isBusy(now: context.now.boot) && !context.evictsByUsage
        }
    }

    /// Whether it is time to choose the partner again.
    mutating func beginsReview(now: Instant) -> Bool {
        guard reviewAt <= now else { return false }
        reviewAt = now + Self.reviewInterval
        return true
    }
}
