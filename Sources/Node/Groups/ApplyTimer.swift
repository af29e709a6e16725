public import Bytes
public import NodeCore
internal import Raft
internal import Replication

/// Estimates how much longer entries take to apply than their size explains: `Applier.slowTime`.
///
/// The engine has no clock, but each event comes with a reading. So the time from an event that applies entries to the next
/// reading is charged to them, as far as the turn has used CPU time. The event also serves the clients that waited for those
/// entries, and a start does not repeat their reads. So it counts only if one of its writes may be slow, and each command that it
/// completes gets an allowance.
public struct ApplyTimer {
    /// Plain commands take less, together with the rest of their event.
    private static let nanosecondsPerEvent: Int64 = 30_000, nanosecondsPerByte: Int64 = 50
    private static let nanosecondsPerCommand: Int64 = 3000

    /// The groups that have applied possibly slow writes in this turn.
    private var groups: [GroupID] = []
    /// When the current event should be over; nil if it has applied nothing.
    private var expectedEnd: Instant?
    private var eventMayBeSlow = false
    private var commandsBefore: Int64 = 0
    private var excess = Interval(nanoseconds: 0)

    mutating func noteApplied(bytes: Int, mayBeSlow: Bool, in group: GroupID, now: Instant) {
        if mayBeSlow {
            eventMayBeSlow = true
            if !groups.contains(group) { groups.append(group) }
        }
        expectedEnd =
            (expectedEnd ?? now + Interval(nanoseconds: Self.nanosecondsPerEvent))
            + Interval(nanoseconds: Int64(bytes) * Self.nanosecondsPerByte)
    }

    /// Call with each clock reading.
    ///
    /// - Parameter commands: `CommandStatistics.calls`.
    public mutating func advance(to now: Instant, commands: Int64) {
        let completed = max(0, commands - exchange(&commandsBefore, with: commands))
        guard let expected = expectedEnd.take(), exchange(&eventMayBeSlow, with: false) else {
            return
        }
        let end = expected + Interval(nanoseconds: completed * Self.nanosecondsPerCommand)
        if now > end { excess = excess + (now - end) }
    }

    fileprivate mutating func charge(_ replicas: inout LocalReplicas, atMost used: Interval) {
        if excess.nanoseconds > 0 {
            let share = Interval(nanoseconds: min(excess, used).nanoseconds / Int64(groups.count))
            for group in groups where replicas.contains(group) {
                replicas[group].applier.slowTime = replicas[group].applier.slowTime + share
            }
            excess = Interval(nanoseconds: 0)
        }
        groups.clear()
    }
}

extension Groups {
    /// Ends the turn's measurement.
    ///
    /// - Parameter used: the turn's CPU time.
    public mutating func chargeApplyTime(
        at now: Instant, used: Interval, _ context: borrowing NodeContext
    ) {
        applyTimer.advance(to: now, commands: context.diagnostics.commands.calls)
        applyTimer.charge(&replicas, atMost: used)
    }
}
