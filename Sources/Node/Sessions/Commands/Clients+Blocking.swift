internal import Bytes
public import NodeCore
internal import RESP
internal import Raft
public import Routing
internal import Settings

/// Timeouts and cancellation of blocking commands: see `BlockedClients`.
extension Clients {
    /// The number of clients that wait in blocking commands, or for the end of CLIENT PAUSE.
    public func blockedCount(_ router: borrowing Router) -> Int {
        let postponed =
            dispatcher.pause.isActive
            ? sessions.openIndices.count { sessions[$0].input.isPostponed } : 0
        return dispatcher.waiting.pausedCount + router.blockedCount + postponed
    }

    /// Ends the waits that have timed out, and fails those whose end the leader has not confirmed in time.
    mutating func expireBlocked(
        _ group: GroupID, since limit: Instant, _ router: inout Router, _ context: inout NodeContext
    ) {
        router.routes[group].blocked.expire(now: context.now.boot)
        router.routes[group].blocked.repeatUnconfirmed(
            since: context.now.boot - router.replyTimeout(context), now: context.now.boot)
        while let client = router.routes[group].blocked.giveUp(since: limit) {
            let item = client.item(queuedAt: context.now.boot)
            let error = Self.isRead(client.command) ? Self.downError : Self.uncertainError
            timeOut(item, of: group, error, &router, &context)
        }
    }

    /// Ends a cross-group blocking command. Returns false if the client has none.
    func endCoordinatedWait(
        _ index: Int, _ end: BlockedClients.End, _ router: inout Router,
        _ context: inout NodeContext
    )
        -> Bool
    {
        guard let job = sessions[index].pipeline.job else { return false }
        return router.endWait(ofJob: job, end, &context)
    }

    /// Whether the client's blocking command found no element, and so may wait indefinitely.
    func waitsForElement(_ index: Int, _ router: borrowing Router) -> Bool {
        switch sessions[index].pipeline.wait {
        case .elements(let group, let number) where sessions[index].pipeline.moved == 0:
            router.routes[group].blocked[number]?.hasWaited == true
        case .coordinatedElements: true
        default: false
        }
    }

    /// The client has half-closed the connection, so it may be gone. It gets elements that are already available, but
    /// does not block for more.
    mutating func stopWaiting(_ index: Int, _ router: inout Router, _ context: inout NodeContext) {
        if sessions[index].pipeline.wait == .replicas {
            sessions.closeAfterFlush(index)
            context.hasMoreWork = true
        }
        _ = endCoordinatedWait(index, .timeout, &router, &context)
        guard let (group, number) = sessions[index].pipeline.waiter else { return }
        if router.routes[group].blocked[number]?.hasWaited == true {
            sessions.closeAfterFlush(index)
            context.hasMoreWork = true
        } else {
            _ = router.routes[group].blocked.end(number, .timeout, now: context.now.boot)
        }
    }

    /// Ends the client's wait for elements, if any.
    mutating func endBlockingCommand(
        of index: Int, _ end: BlockedClients.End, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        if let (group, number) = sessions[index].pipeline.waiter {
            _ = router.routes[group].blocked.end(number, end, now: context.now.boot)
        } else if sessions[index].pipeline.wait == .coordinatedElements {
            _ = endCoordinatedWait(index, end, &router, &context)
        }
    }

    /// In `import-mode`, a client that was blocked before must not pop an element that the source still has.
    public mutating func endWaitsIfImporting(_ router: inout Router, _ context: inout NodeContext) {
        guard context.configuration.acceptsOnlyImporter, !exchange(&isImporting, with: true) else {
            return isImporting = context.configuration.acceptsOnlyImporter
        }
        for index in sessions.openIndices {
            endBlockingCommand(of: index, .readOnly, &router, &context)
        }
    }

    /// CLIENT UNBLOCK.
    mutating func unblock(
        _ index: Int, _ request: NodeRequest, _ router: inout Router, _ context: inout NodeContext
    )
        -> NodeCommandStep?
    {
        guard request.count <= 4 else {
            return reply(
                index,
                "ERR unknown subcommand or wrong number of arguments for 'UNBLOCK'. Try CLIENT HELP.",
                &context)
        }
        var end = BlockedClients.End.timeout
        if request.count == 4 {
            switch request.word(3) {
            case "timeout": break
            case "error": end = .unblocked
            default:
                return reply(
                    index, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR", &context)
            }
        }
        guard let id = request.integer(2) else {
            return reply(index, "ERR value is not an integer or out of range", &context)
        }
        var isUnblocked = false
        for other in sessions.openIndices where sessions[other].info.id == id {
            if let (group, number) = sessions[other].pipeline.waiter {
                isUnblocked = router.routes[group].blocked.end(number, end, now: context.now.boot)
            } else if sessions[other].pipeline.job != nil {
                isUnblocked = endCoordinatedWait(other, end, &router, &context)
            } else {
                isUnblocked = unblockReplicaWait(other, end, &router, context)
            }
        }
        return reply(index, &context) { $0.integer(isUnblocked ? 1 : 0) }
    }
}
