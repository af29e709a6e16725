public import Bytes
public import NodeCore
public import Raft
internal import Replication
internal import Settings

extension Router {
    /// How many times `request-timeout` a command waits for a backlog at most. A peer's pings do not say whether it advances.
    private static let backlogTimeoutsMax: Int64 = 8

    /// Commands that were queued before this time out, even under backpressure.
    public static func backlogLimit(_ context: borrowing NodeContext) -> Instant {
        let timeout = context.configuration.requestTimeout.nanoseconds
        return context.now.boot - Interval(nanoseconds: backlogTimeoutsMax * timeout)
    }

    /// Suspends the timeouts of a group's commands while its leader works off a backlog. The replies that show this progress may
    /// all go to other nodes' clients.
    public mutating func waitForBacklog(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        guard let leader = routes[group].target?.node else { return }
        let now = context.now.boot
        if leader != context.id {
            guard context.liveness.isLoading(leader), context.liveness.isUp(leader, now: now) else {
                return
            }
        } else {
            // A replica that waits for its disk has nothing to do.
            guard replicas.contains(group), replicas[group].hasWork,
                replicas[group].applier.lag.time(now: now) > .seconds(1)
            else { return }
        }
        routes[group].extendTimeouts(queuedAfter: Self.backlogLimit(context), now: now)
    }
}
