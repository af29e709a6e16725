public import Bytes
internal import NodeCore
internal import Raft
internal import Replication

/// Estimates how much longer entries take to apply than their size explains: `Applier.slowTime`.
///
/// The engine has no clock, but each event comes with a reading. So the time from an event that applies entries to the next
/// reading is charged to them, as far as the turn has used CPU time.
public struct ApplyTimer {
    /// Plain commands take less, together with the rest of their event.
    private static let nanosecondsPerEvent: Int64 = 30_000, nanosecondsPerByte: Int64 = 50

    /// The groups that have applied entries in this turn.
    private var groups: [GroupID] = []
    /// When the current event should be over; nil if it has applied nothing.
    private var expectedEnd: Instant?
    private var excess = Interval(nanoseconds: 0)

    mutating func noteApplied(bytes: Int, in group: GroupID, now: Instant) {
        if !groups.contains(group) { groups.append(group) }
        expectedEnd =
            (expectedEnd ?? now + Interval(nanoseconds: Self.nanosecondsPerEvent))
            + Interval(nanoseconds: Int64(bytes) * Self.nanosecondsPerByte)
    }

    /// Call with each clock reading.
    public mutating func advance(to now: Instant) {
        if let end = expectedEnd.take(), now > end { excess = excess + (now - end) }
    }

    fileprivate mutating func charge(_ replicas: inout LocalReplicas, atMost used: Interval) {
        if excess.nanoseconds > 0 {
            let share = Interval(nanoseconds: min(excess, used).nanoseconds / Int64(groups.count))
            for group in groups where replicas.contains(group) {
                replicas[group].applier.slowTime = replicas[group].applier.slowTime + share
            }
            excess = Interval(nanoseconds: 0)
        }
        groups.removeAll(keepingCapacity: true)
    }
}

extension Groups {
    /// - Parameter logged: the group's `Applier.loggedBytes` before the entries.
    mutating func noteApplied(
        in group: GroupID, since logged: Int, _ context: borrowing NodeContext
    ) {
        applyTimer.noteApplied(
            bytes: replicas[group].applier.loggedBytes - logged, in: group, now: context.now.boot)
    }

    /// Ends the turn's measurement.
    ///
    /// - Parameter used: the turn's CPU time.
    public mutating func chargeApplyTime(at now: Instant, used: Interval) {
        applyTimer.advance(to: now)
        applyTimer.charge(&replicas, atMost: used)
    }
}
