internal import Access
internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import Commands
public import NodeCore
internal import RESP
internal import Raft
internal import Routing
internal import Tenants

extension Dispatcher {
    /// SKEIN.ETCD WAIT. The command stays in the input until it can be executed as an ordinary read. So each time it is woken, it
    /// passes the permission check again, and finds its group again.
    @inline(never)
    mutating func awaitRevision(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        mayRead: Bool, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Step {
        guard session.isSettled else { return .wait }
        var next = TenantWait.Step.readLinearizably
        if !session.input.hasEnded,
            let wait = tenantWait(of: session, request, now: context.now.boot)
        {
            next = wait.advance(
                in: group, mayReadStale: session.login.mayReadStale(context), &router,
                reads.replicas, context)
            consumers.tenantWaits[session.id] = wait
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
        if case .done = step { consumers.tenantWaits[session.id] = nil }
        return step
    }

    /// Nil if the request is malformed, which its handler will say.
    private func tenantWait(of session: borrowing Session, _ request: Request, now: Instant)
        -> TenantWait?
    {
        let ordinal = session.info.commands
        if let wait = consumers.tenantWaits[session.id], wait.ordinal == ordinal { return wait }
        guard let (revision, milliseconds) = Etcd.condition(ofWait: request) else { return nil }
        return TenantWait(
            of: session.id, ordinal: ordinal, tenant: request[2].copied, revision: revision,
            until: now + .milliseconds(milliseconds))
    }
}

extension Clients {
    /// Wakes those of these sessions that are still in SKEIN.ETCD WAIT, and forgets the others.
    mutating func wakeTenantWaits(of woken: [SessionID]) {
        for session in woken.sorted(by: { $0.index < $1.index }) {
            if let index = sessions.index(of: session),
                dispatcher.consumers.tenantWaits[session]?.ordinal == sessions[index].info.commands
            {
                sessions.markReady(index)
            } else {
                dispatcher.consumers.tenantWaits[session] = nil
            }
        }
    }

    /// SKEIN.ETCD RIGHTS
    public mutating func tenantRights(
        _ index: Int, in tenant: [UInt8], _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard let user = sessions[index].login.user else {
            return reply(index, Login.required.description, &context)
        }
        let lists = [
            TenantRights(of: user, in: tenant, for: Etcd.subcommand("read")).readable,
            TenantRights(of: user, in: tenant, for: Etcd.subcommand("write")).writable,
        ]
        return reply(index, &context) { writer in
            writer.array(2)
            for ranges in lists.map({ $0.prefix(TenantLimits.rangesMax) }) {
                writer.array(2 * ranges.count)
                for range in ranges {
                    for bound in [range.start, range.end ?? [0]] { writer.bulk(bound.span) }
                }
            }
        }
    }
}
