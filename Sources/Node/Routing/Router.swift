public import Bytes
public import Cluster
internal import Coordination
public import NodeCore
public import Raft
internal import Replication
internal import Settings
internal import Slots

/// Routes the commands of this node's clients to the leaders of their groups, and the replies back. It keeps each
/// command until its reply arrives, and retransmits it when the leader or the link changes.
///
/// It knows clients only by their `SessionID`. A leader on this node receives its commands through the `LocalReplicas`
/// that the caller passes in, in the same encoding as a leader on a peer.
public struct Router: ~Copyable {
    /// A command has moved to another queue of its route, under a new number. Its session must be told.
    public enum Requeued {
        /// All fragments of a large command are applied.
        case largeCommand(SessionID, as: UInt64)
        /// No write has followed a read that was placed among writes, or a follower read was recalled.
        case read(SessionID, as: UInt64, of: GroupID)
    }

    /// The route to each group of the cluster, including the parents of a merge until the map drops them.
    public var routes = GroupTable<Route>()
    /// The groups that hold keys according to the map, in the order of their slots.
    public private(set) var dataGroups: [GroupID] = []
    /// Commands that a group did not execute because their keys have moved or are locked.
    public var moved = MovedCommands()
    /// Commands that the node has sent on its own account.
    public var requests = GroupRequests()
    /// Cross-group transactions that this node coordinates.
    public internal(set) var coordinated = CoordinatedCommands()
    /// What the leaders have reported of long-running scripts.
    var busyNotices = BusyNotices()
    /// Groups that the cluster no longer has, whose clients are still owed replies.
    var retiredGroups: [GroupID] = []
    /// Groups that have been split or merged, according to the newest map.
    public private(set) var changedGroups: [GroupID] = []
    public internal(set) var requeued: [Requeued] = []
    var scratch = ByteBuffer()
    private let addressOnly = AddressOnly()

    public init() {}

    // MARK: Groups

    /// Adds a route to the group, unless one exists.
    public mutating func addRoute(to group: GroupID, _ context: borrowing NodeContext) {
        guard !routes.contains(group) else { return }
        routes.add(group, Route())
        if context.map?.isDropped(group.raw) == true { retiredGroups.append(group) }
    }

    /// Adds the routes to the groups that the map names, and retires those that it has dropped.
    public mutating func arrange(by map: ClusterMap, _ context: borrowing NodeContext) {
        dataGroups = map.keyGroups.map { GroupID($0.id) }
        for group in map.allGroups { addRoute(to: GroupID(group.id), context) }
        for group in routes.ids.data
        where map.isDropped(group.raw)
            && !retiredGroups.contains(group)
        {
            retiredGroups.append(group)
        }
    }

    /// Handles the splits and merges between two maps. Commands go to the new groups from now on, but none overtakes an
    /// earlier command of the same client that is still in flight to a former owner of their slots.
    public mutating func noteNewGroups(since former: ClusterMap, _ map: ClusterMap) {
        for group in map.groups where former.group(group.id) == nil {
            let slots = SlotRange(group.slots.first, group.slots.last)
            for owner in former.keyGroups where owner.slots.overlaps(slots) {
                let parent = GroupID(owner.id)
                guard routes.contains(parent) else { continue }
                if !group.slots.holdsTenants, !changedGroups.contains(parent) {
                    changedGroups.append(parent)
                }
                let own = Route.Fence(parent: parent, marks: routes[parent].marks)
                for fence in routes[parent].fences + [own] { routes[GroupID(group.id)].add(fence) }
            }
        }
    }

    public mutating func takeChangedGroups() -> [GroupID] { exchange(&changedGroups, with: []) }

    public mutating func takeRetiredGroups() -> [GroupID] { exchange(&retiredGroups, with: []) }

    public mutating func takeRequeued() -> [Requeued] { exchange(&requeued, with: []) }

    // MARK: Retries

    /// The errors for a command that timed out: `downError` if it was not executed, `uncertainError` if it may have
    /// been.
    public static let downError = Coordinator.downError
    public static let uncertainError = Coordinator.uncertainError

    /// The link to a peer came up or went down: retransmits all commands that are pending at that peer.
    public mutating func linkChanged(_ peer: NodeID, _ context: borrowing NodeContext) {
        busyNotices.forget(peer)
        for queue in [OriginQueue.followerReads, .nearReads] {
            for group in routes.ids where routes[group][replica: queue].node == peer {
                routes[group][replica: queue].hasFailed = true
            }
        }
        for group in routes.ids where routes[group].target?.node == peer {
            routes[group].restart(now: context.now.boot)
        }
    }

    /// This node's replica has loaded a snapshot. The entries it skipped may have produced replies, and long replies
    /// come only from its own log. So all pending commands are retransmitted, and get the replies that the snapshot
    /// has brought along.
    public mutating func snapshotLoaded(_ group: GroupID, _ context: borrowing NodeContext) {
        routes[group].restart(now: context.now.boot)
    }

    /// This node, as the group's leader, has refused the commands of this turn.
    public mutating func refusedHere(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        if routes[group].target?.node == context.id,
            routes[group].retryAt == nil || routes[group].writes.hasSent
        {
            retry(group, replicas, context)
        }
    }

    /// Retransmits all pending commands after a delay.
    mutating func retry(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        routes[group].refused(isFar: !replicas.contains(group), now: context.now.boot)
    }

    /// The group skipped a command because an earlier one is missing: retransmits all pending commands, unless a
    /// retransmission is already due.
    public mutating func sendSkippedAgain(
        _ group: GroupID, _ sequence: UInt64, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) {
        if routes[group].writes.isInFlight(sequence) { retry(group, replicas, context) }
    }

    /// The retransmission timeout: three election timeouts, and more with distant peers.
    public func replyTimeout(_ context: borrowing NodeContext) -> Interval {
        context.liveness.scaled(
            Interval(nanoseconds: context.configuration.electionTimeout.nanoseconds * 3))
    }

    /// Whether this node's clients wait for a reply of the group.
    public func awaitsReplies(of group: GroupID) -> Bool {
        routes.contains(group) && !routes[group].isIdle
    }

    /// When any group last replied to a command.
    public var progressAt: Instant {
        routes.active.reduce(Instant(nanoseconds: .min)) { max($0, routes[$1].progressAt) }
    }

    /// Times out the group's oldest placed read, if it has made no progress since `limit`.
    public mutating func giveUpPlacedRead(
        _ group: GroupID, queuedBefore limit: Instant, _ intake: inout CommandIntake
    ) -> CommandQueue.Item? {
        guard intake.replicas.contains(group), let (number, read) = routes[group].placedReads.first,
            max(read.queuedAt, routes[group].writes.repliedAt) <= limit,
            intake.replicas[group].placedReadCount > 0,
            intake.replicas[group].placedRead(at: 0).number == number
        else { return nil }
        _ = intake.takePlacedReads(in: group, at: [0])
        _ = routes[group].takePlacedRead(number)
        return read
    }

    // MARK: Turns

    /// Adds the retransmissions and timeouts, and marks the routes as idle that have nothing left to send.
    ///
    /// - Parameter earliest: the lower bound of the deadlines.
    public mutating func schedule(
        _ deadlines: inout TurnDeadlines, notBefore earliest: Instant,
        _ backpressure: WriteBackpressure, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) {
        deadlines.add(max(earliest, coordinated.deadline))
        if !moved.isEmpty {
            deadlines.add(context.now.boot + context.configuration.electionTimeout)
        }
        for at in routes.due.indices.reversed() {
            let group = routes.due[at]
            let isIdle = !routes.isTouched(group) && !routes[group].needsTurns
            let deadline = nextDeadline(of: group, backpressure, replicas, context)
            deadlines.add(max(earliest, deadline), isStored: isIdle)
            if isIdle { routes.markIdle(group) }
        }
    }

    private func nextDeadline(
        of group: GroupID, _ backpressure: WriteBackpressure, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> Instant {
        var deadline = routes[group].retryAt ?? .distantFuture
        if !routes[group].isIdle {
            deadline = min(deadline, context.now.boot + context.configuration.electionTimeout)
        }
        if let oldest = routes[group].oldestAwaited {
            deadline = min(deadline, oldest + context.configuration.requestTimeout)
        }
        if let end = backpressure.batchUntil, routes[group].writes.unsent > 0,
            replicas.contains(group), replicas[group].isLeader
        {
            deadline = min(deadline, end)
        }
        return min(
            deadline,
            routes[group].blocked.nextDeadline(
                timeout: replyTimeout(context), longest: context.configuration.requestTimeout))
    }

    /// Bytes of partially received long replies.
    public var partialReplyBytes: Int {
        var bytes = 0
        for group in routes.active { bytes += routes[group].partialReplyBytes }
        return bytes
    }

    /// The number of clients that wait in blocking commands.
    public var blockedCount: Int {
        routes.ids.reduce(coordinated.blockedSurplus) { $0 + routes[$1].blocked.count }
    }

    /// For each session, the number of commands that have no reply yet.
    public var awaitedCounts: [SessionID: Int] {
        var awaited: [SessionID: Int] = [:]
        for group in routes.ids { routes[group].countAwaited(&awaited) }
        moved.countAwaited(&awaited)
        coordinated.countAwaited(&awaited)
        return awaited
    }

    public func checkInvariants(includesQuiescent: Bool, _ replicas: borrowing LocalReplicas) {
        invariant(retiredGroups.isEmpty, "a node keeps a group that the cluster no longer has")
        invariant(requeued.isEmpty, "a session is not told what it waits for")
        for group in includesQuiescent ? routes.ids : routes.active {
            routes[group].checkInvariants()
            invariant(
                routes[group].placedReads.count
                    == (replicas.contains(group) ? replicas[group].placedReadCount : 0),
                "the route and the replica of \(group) differ in their placed reads")
        }
        for group in replicas.ids {
            invariant(routes.contains(group), "\(group) is here, and no command can reach it")
        }
        coordinated.checkInvariants()
    }
}
