internal import Bytes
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
    /// Groups that this node leads, and that have yet to log a tenant split. They try whenever they have applied an entry, because
    /// the time between two scripts may be short.
    var tenantParents: [GroupID] = []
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

}
