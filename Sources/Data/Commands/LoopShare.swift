public import Bytes

/// Reserves a share of a node's loop for etcd tenants, which must renew their leases however slow the commands of Redis's clients are.
///
/// A command cannot be interrupted. But once slow commands have taken `CommandTimer.turnBudget`, no further one begins in that turn,
/// nor in the *pause* after it. The pause lasts an eighth of their time, so that tenants' requests can arrive. It then continues while
/// such requests are in flight, for at most as long as the commands took. A request needs a few turns on several nodes, and
/// without the pause it would wait for a slow command in each of them.
///
/// The sources of work take turns: one that has caused a pause waits until all others have had their chance.
public final class LoopShare {
    /// What can run slow commands. The numbers are group ids.
    public enum Source: Equatable {
        case clients, coordinator
        case entries(UInt32), reads(UInt32), scripts(UInt32)
    }

    private static let pauseMax = Interval.seconds(1)
    /// How soon a pause notices that tenants' requests have completed.
    private static let pollInterval = Interval.milliseconds(2)

    private let budget: Interval
    /// The time of slow commands in this turn, or in the one that has used up the budget.
    private var used = Interval(nanoseconds: 0)
    private var pause: (earliestEnd: Instant, latestEnd: Instant)?
    /// The source that was admitted last.
    private var current = Source.clients
    /// The sources that have caused a pause in this round.
    private var served: [Source] = []
    private var hasWaiting = false

    init(budget: Interval) { self.budget = budget }

    /// Whether all slow commands must wait.
    public var isPaused: Bool { used > budget || pause != nil }

    /// Whether a source may run commands now. If not, it must try again after `resume` has returned true.
    public func admits(_ source: Source) -> Bool {
        guard !isPaused, !served.contains(source) else {
            hasWaiting = true
            return false
        }
        current = source
        return true
    }

    /// Adds the time of work that was admitted.
    public func charge(_ time: Interval) {
        guard pause == nil else { return }
        if used <= budget, used + time > budget { served.append(current) }
        used = used + time
    }

    public func endTurn() {
        guard !isPaused else { return }
        used = Interval(nanoseconds: 0)
        if !served.isEmpty { served.removeAll() }
    }

    /// When `resume` is due.
    public func deadline(now: Instant) -> Instant {
        guard let pause else { return isPaused || hasWaiting ? now : .distantFuture }
        return min(max(pause.earliestEnd, now + Self.pollInterval), pause.latestEnd)
    }

    /// Begins or ends a pause. Returns whether the sources that wait should try again.
    ///
    /// - Parameter now: read after the slow commands.
    public func resume(now: Instant, hasTenantRequests: @autoclosure () -> Bool) -> Bool {
        if used > budget {
            let time = min(exchange(&used, with: Interval(nanoseconds: 0)), Self.pauseMax)
            pause = (now + Interval(nanoseconds: time.nanoseconds / 8), now + time)
        }
        if let pause, now < pause.earliestEnd || now < pause.latestEnd && hasTenantRequests() {
            return false
        }
        pause = nil
        return exchange(&hasWaiting, with: false)
    }
}
