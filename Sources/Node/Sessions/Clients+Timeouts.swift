public import Bytes
internal import CommandTasks
internal import Commands
public import NodeCore
internal import PeerProtocol
internal import Planning
internal import RESP
public import Raft
internal import Replication
public import Routing
internal import Settings

/// Commands that wait longer than `request-timeout` get an error that says whether they may have been executed.
///
/// - `-CLUSTERDOWN`: the command never left this node, or was only a read. It was not executed, and
///   never will be.
/// - `-UNCERTAIN`: the command was sent to a leader, and no reply came. It may have been executed.
/// - `-TRYAGAIN`: a read waited in the log of a live leader, usually for a locked key.
extension Clients {
    static let downError = Router.downError

    static let uncertainError = Router.uncertainError

    /// Whether timeouts are deferred, because replies that came while this process was suspended may have yet to be read.
    private func defersTimeouts(_ context: borrowing NodeContext) -> Bool {
        context.now.boot - context.configuration.requestTimeout < context.resumedAt
    }

    /// The earliest time at which to check overdue commands again. A deadline in the past would make the loop spin while
    /// timeouts are deferred, and would look like another suspension.
    public func earliestTimeout(_ context: borrowing NodeContext) -> Instant {
        let isDeferred = defersTimeouts(context) || context.now.boot < pacedUntil
        return context.now.boot + .milliseconds(isDeferred ? 1 : 0)
    }

    mutating func expireWaiting(
        _ router: inout Router, _ intake: inout CommandIntake, _ context: inout NodeContext
    ) {
        var limit = context.now.boot - context.configuration.requestTimeout
        // Leaders may hold writes a little longer than this node knows, and then need time for those that have waited.
        if context.cluster.relief.isUnderway { pacedUntil = context.now.boot + .seconds(4) }
        if context.now.boot < pacedUntil { limit = Router.backlogLimit(context) }
        if defersTimeouts(context) { limit = Instant(nanoseconds: .min) }
        for group in router.routes.active {
            router.waitForBacklog(of: group, intake.replicas, context)
            expireWaiting(for: group, since: limit, &router, &intake, &context)
        }
        let refused = dispatcher.waiting.retryBlocked(
            &sessions, refusal: Self.downError, since: limit, now: context.now.boot)
        context.diagnostics.count(.timedOutCommands, refused)
        for (_, service) in services { service.expire(now: context.now.boot) }
        expireMoved(since: limit, &router, &context)
        router.tickCoordinator(givingUpSince: limit, &context)
    }

    /// Times out the commands that have waited for a group since `limit` or longer.
    private mutating func expireWaiting(
        for group: GroupID, since limit: Instant, _ router: inout Router,
        _ intake: inout CommandIntake, _ context: inout NodeContext
    ) {
        expireBlocked(group, since: limit, &router, &context)
        while let (item, neverSent) = router.routes[group].giveUpWrite(queuedBefore: limit) {
            timeOut(
                item, of: group,
                neverSent
                    ? Self.downError : timeoutError(ofLogged: item, in: group, router, context),
                &router, &context)
        }
        expireUnlogged(group, since: limit, &router, &intake, &context)
    }

    /// Fails every command that can still be kept from taking effect or from returning data. The queues do not record who
    /// may run a command, so this includes those of users who have not changed.
    public mutating func cancelUnsentCommands(
        _ router: inout Router, _ intake: inout CommandIntake, _ context: inout NodeContext
    ) {
        router.moved.cancelledAt = context.now.boot
        for group in router.routes.active {
            for item in router.routes[group].cancelUnsentWrites() {
                timeOut(item, of: group, Self.downError, &router, &context)
            }
            expireUnlogged(group, since: context.now.boot, &router, &intake, &context)
        }
        router.cancelTransactions(&context)
    }

    /// Times out the reads, and the large commands that are not in the log yet.
    private mutating func expireUnlogged(
        _ group: GroupID, since limit: Instant, _ router: inout Router,
        _ intake: inout CommandIntake, _ context: inout NodeContext
    ) {
        while let item = router.giveUpPlacedRead(group, queuedBefore: limit, &intake) {
            timeOut(item, of: group, Self.downError, &router, &context)
        }
        while let item = router.routes[group].giveUpRead(queuedBefore: limit) {
            timeOut(item, of: group, Self.downError, &router, &context)
        }
        // Without its reference in the log, a large command is certainly not executed.
        for large in router.routes[group].giveUpLarge(since: limit) {
            let item = CommandQueue.Item(
                session: large.session, ticket: large.ticket, command: large.tableID,
                queuedAt: limit)
            let error = large.isGivenUp ? ReplicatedState.givenUpError : Self.downError
            timeOut(item, of: group, error, &router, &context)
        }
    }

    /// Ends the commands that wait for a group which the map has dropped. Reads, and writes that never left this node, go to
    /// the new owner of their keys. Whether the others were executed cannot be found out any more.
    public mutating func groupRetired(
        _ group: GroupID, _ router: inout Router, _ intake: inout CommandIntake,
        _ context: inout NodeContext
    ) {
        func move(_ queue: OriginQueue, _ sequence: UInt64) {
            deliver(
                group, queue, sequence: sequence, status: .moved, reply: Span(), &router,
                intake.replicas, &context)
        }
        let now = context.now.boot
        router.stopLargeCommands(group, context)
        noteRequeued(&router)
        while let (sequence, wasSent) = router.routes[group].oldestWrite {
            if !wasSent {
                move(.writes, sequence)
            } else if let item = router.routes[group].respond(
                .writes, sequence, waitLimit: .seconds(0), now: now), item.session != .none
            {
                let error = timeoutError(ofLogged: item, in: group, router, context)
                timeOut(item, of: group, error, &router, &context)
            }
        }
        while let (sequence, queue) = router.routes[group].oldestRead { move(queue, sequence) }
        for number in router.routes[group].blocked.numbers
        where router.routes[group].blocked[number].map({ Self.isRead($0.command) }) == true {
            move(.waiters, number)
        }
        router.routes[group].blocked.endAll(now: now)
        expireWaiting(for: group, since: now, &router, &intake, &context)
        resendMoved(&router, &context)
    }

    /// Recalls the reads that were queued for a dropped replica, and fails those that only it could serve. There are few,
    /// since its removal began a while ago.
    public mutating func replicaDropped(
        _ group: GroupID, _ router: inout Router, _ context: inout NodeContext
    ) {
        router.recallReads(group, &context)
        noteRequeued(&router)
        for item in router.routes[group].takeReplicaReads(now: context.now.boot) {
            timeOut(item, of: group, Self.droppedError, &router, &context)
        }
    }

    private static let droppedError =
        "TRYAGAIN The group's data has moved to other nodes, the command was not executed"

    /// Whether the command with this table id has no side effects, so that a timeout leaves nothing uncertain.
    static func isRead(_ command: UInt16) -> Bool {
        guard command != CommandStatistics.none else { return false }
        let spec = CommandTable.all[Int(command)]
        // Read-only scripts can publish.
        return spec.flags.contains(.readonly) && spec.script == nil
    }

    /// Whether the command is an EXEC whose replicated commands are all reads.
    private func isReadOnlyTransaction(_ item: CommandQueue.Item) -> Bool {
        guard item.command == Dispatcher.execID, let index = sessions.index(of: item.session),
            item.ticket == sessions[index].pipeline.order.next
        else { return false }
        // The node's own commands are not counted, and run only after a reply.
        return sessions[index].pipeline.executing.allSatisfy {
            $0 == CommandStatistics.none || Self.isRead($0)
                || LoggedTransaction.isServable(CommandTable.all[Int($0)])
        }
    }

    /// The timeout error for a command that was sent to the log. Reads go through the log when they hit a lock, or sit
    /// between pipelined writes.
    private func timeoutError(
        ofLogged item: CommandQueue.Item, in group: GroupID, _ router: borrowing Router,
        _ context: borrowing NodeContext
    )
        -> String
    {
        guard Self.isRead(item.command) || isReadOnlyTransaction(item) else {
            return Self.uncertainError
        }
        guard let leader = router.routes[group].target?.node,
            leader == context.id || context.liveness.isUp(leader, now: context.now.boot)
        else { return Self.downError }
        return
            "TRYAGAIN The read timed out behind a transaction that locks its keys, or an earlier write"
    }

    mutating func timeOut(
        _ item: CommandQueue.Item, of group: GroupID, _ error: String, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        if let round = item.session.round {
            router.timeOut(round: round, of: group, wasSent: error != Self.downError)
            return
        }
        if let number = item.session.request {
            if let waiter = router.requests.end(number, .error(error)) { wake(waiter) }
            return
        }
        if let index = sessions.index(of: item.session),
            item.command == CommandStatistics.none
                || !CommandTable.all[Int(item.command)].hasOwnNamespace
        {
            sessions[index].info.timedOutAt = context.now.boot
        }
        context.diagnostics.count(.timedOutCommands)
        refuse(item, of: group, error, &context)
    }

    /// Fails an in-flight command with an error.
    mutating func refuse(
        _ item: CommandQueue.Item, of group: GroupID, _ error: String, _ context: inout NodeContext
    ) {
        guard let index = sessions.index(of: item.session) else { return }
        if sessions[index].pipeline.gather != nil {
            sessions[index].pipeline.gather?.add(Array("-\(error)\r\n".utf8), of: group)
        } else {
            let isOldest = item.ticket == sessions[index].pipeline.order.next
            context.diagnostics.commands.replied(
                item.command, context.diagnostics.commands.judge(error: error),
                since: (isOldest ? sessions[index].pipeline.startedAt.take() : nil)
                    ?? item.queuedAt,
                now: context.now.boot)
            if isOldest { sessions[index].pipeline.executing = [] }
            sessions[index].pipeline.inProgress.end(group)
            sessions[index].respond(error: error, to: item.ticket)
        }
        sessions.markFlushing(index)
        sessions.markReady(index)
    }
}
