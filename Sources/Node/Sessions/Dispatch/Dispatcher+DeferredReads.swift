internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import CommandTasks
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Routing

extension Dispatcher {
    /// For `CommandTraits.deferred`. The command stays in the input until it can be executed as an ordinary read. So each time it is woken, it
    /// passes the permission check again, and finds its group again.
    @inline(never)
    mutating func deferRead(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        mayRead: Bool, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Step {
        guard session.isSettled else { return .wait }
        var next = DeferredReadStep.readLinearizably
        if !session.input.hasEnded,
            let wait = deferredRead(of: session, request, spec, now: context.now.boot)
        {
            next = wait.advance(
                in: group, mayReadStale: session.login.mayReadStale(context), &router,
                reads.replicas, context)
            consumers.deferredReads[session.id] = wait
        }
        guard next != .wait else {
            // `request-timeout` does not apply.
            session.pipeline.blockedSince = nil
            return .wait
        }
        let own = exchange(&session.consistency, with: ReadConsistency())
        defer { session.consistency = own }
        if next == .readLocally { session.consistency.level = .eventual }
        let step = read(
            &session, request, spec, group: group, mayRead: mayRead, &router, &reads, &context)
        if case .done = step { consumers.deferredReads[session.id] = nil }
        return step
    }

    /// Nil if the request is malformed, which its handler will say.
    private func deferredRead(
        of session: borrowing Session, _ request: Request, _ spec: CommandSpec, now: Instant
    )
        -> DeferredRead?
    {
        let ordinal = session.info.commands
        if let wait = consumers.deferredReads[session.id], wait.ordinal == ordinal { return wait }
        guard let condition = (spec.feature as? any NodeFeature.Type)?.condition(of: request) else {
            return nil
        }
        return DeferredRead(of: session.id, ordinal: ordinal, condition, now: now)
    }
}

extension Clients {
    /// Wakes those of these sessions that still have a deferred read, and forgets the others.
    mutating func wakeDeferredReads(of woken: [SessionID]) {
        for session in woken.sorted(by: { $0.index < $1.index }) {
            if let index = sessions.index(of: session),
                dispatcher.consumers.deferredReads[session]?.ordinal
                    == sessions[index].info.commands
            {
                sessions.markReady(index)
            } else {
                dispatcher.consumers.deferredReads[session] = nil
            }
        }
    }
}
