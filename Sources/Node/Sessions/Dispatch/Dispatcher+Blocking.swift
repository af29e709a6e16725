internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Routing

/// Where BLPOP and the other blocking commands begin. `BlockedClients` keeps them, and `Clients+Blocking` ends them early.
extension Dispatcher {
    /// Makes the client wait until the group's leader has a reply. Its later commands wait, too.
    func waitForElements(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        _ router: inout Router, _ context: inout NodeContext
    ) -> Step {
        guard session.isSettled else { return .wait }
        if let refused = refuseLongWaiter(&session, request, spec, &context) { return refused }
        guard router.routes[group].blocked.byteCount < context.limits.queueBytes else {
            return replyInPlace(&session, spec, &context) {
                $0.error("TRYAGAIN Too many clients are blocked, the command was not executed")
            }
        }
        let timeout = Self.timeout(of: request, spec)
        session.pipeline.blockedIn = request.copied
        let number = router.routes[group].blocked.add(
            request, flags: session.flags, database: session.database, session: session.id,
            ticket: session.pipeline.nextTicket, command: UInt16(spec.id),
            timeout: timeout, now: context.now.boot)
        context.diagnostics.commands.step(spec.id)
        session.pipeline.beginWait(for: group, number)
        // The client has already half-closed, so a disconnect would go unnoticed: do not block.
        if session.input.hasEnded {
            _ = router.routes[group].blocked.end(number, .timeout, now: context.now.boot)
        }
        return .done
    }

    /// Refuses a blocking command that is too large to share a log entry with others. Returns nil if it may proceed.
    func refuseLongWaiter(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step? {
        let bytes =
            encodedArgumentsCount(of: request)
            + (spec.awaits == .stream ? StreamWait.growth(of: request) : 0)
        guard bytes > EngineLimits.blockingCommandBytesMax else { return nil }
        return replyInPlace(&session, spec, &context) {
            $0.error("ERR The arguments of a blocking command must not exceed 32768 bytes")
        }
    }

    /// The timeout of a blocking command; nil if it waits forever.
    static func timeout(of request: Request, _ spec: CommandSpec) -> Interval? {
        spec.timeout(of: request).map { .milliseconds(min($0, EngineLimits.blockingTimeMax)) }
    }
}
