internal import Bytes
internal import Cluster
internal import NodeCore
internal import Raft
internal import Slots

/// A node's in-memory state for splits in progress.
struct Splits {
    /// A split that is not in the map yet.
    struct Request {
        let slot: HashSlot
        /// An automatic request is dropped if the split cannot begin, because the group's metrics may have changed by
        /// the next attempt.
        let isAutomatic: Bool
        /// When the system group was last asked for it.
        var submittedAt = Instant(nanoseconds: .min)
    }

    /// Pending requests for the groups that this node leads.
    var requests: [GroupID: Request] = [:]
    /// Groups that this node leads and that are closed for a split, with the time at which it first saw them closed.
    var closedSince: [GroupID: Instant] = [:]
    /// Groups whose last attempts were cancelled: the pause after the newest one, and its end.
    private var backoffs: [GroupID: (pause: Interval, until: Instant)] = [:]
    /// New groups without a durable snapshot here, and the parent whose log recreates their state after a crash.
    private(set) var unsaved: [GroupID: GroupID] = [:]
    /// Set when a replica was dropped, split or loaded, which may allow a new group's replica to be created.
    var mustArrange = false

    /// An attempt has timed out. The next one waits twice as long as the last one did, within `limits`.
    mutating func backOff(_ group: GroupID, within limits: ClosedRange<Interval>, now: Instant) {
        let doubled = Interval(nanoseconds: 2 * (backoffs[group]?.pause.nanoseconds ?? 0))
        let pause = min(max(doubled, limits.lowerBound), limits.upperBound)
        backoffs[group] = (pause, now + pause)
    }

    func isBackingOff(_ group: GroupID, now: Instant) -> Bool {
        backoffs[group].map { now < $0.until } ?? false
    }

    mutating func endBackoff(_ group: GroupID) { backoffs[group] = nil }

    mutating func begin(_ child: GroupID, from parent: GroupID) { unsaved[child] = parent }

    mutating func isSaved(_ child: GroupID) { unsaved[child] = nil }

    /// The node has no replica of the group any more.
    mutating func isGone(_ group: GroupID) {
        unsaved[group] = nil
        backoffs[group] = nil
    }

    /// Whether the group's log is needed up to a split, so that no snapshot may take its place.
    func needLog(of group: GroupID) -> Bool {
        !unsaved.isEmpty && unsaved.values.contains(group)
    }

    func checkInvariants(_ replicas: GroupIDs) {
        for (child, parent) in unsaved {
            invariant(replicas.contains(child), "\(child) is to be saved, and is not here")
            invariant(child > parent, "\(child) was split off a newer group")
        }
    }
}
