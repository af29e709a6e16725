internal import Access
internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import ClientTasks
public import ClusterMode
public import Commands
public import NodeCore
internal import Queries
public import Routing

/// MIGRATE, SKEIN.CHANGES and the other commands that run as a `ClientTask`.
extension Clients {
    /// Advances the current command's task, which `make` creates at first.
    private mutating func run(
        _ index: Int, _ make: @autoclosure () -> any ClientTask, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let refusal = takeRefusal(index)
        if sessions[index].pipeline.task == nil {
            if let error = refusal ?? context.whyNoMember.map({ "CLUSTERDOWN \($0)" }) {
                return reply(index, error, &context)
            }
            sessions[index].pipeline.task = TaskRun(
                make(), importID: sessions[index].migration.importID, now: context.now.boot)
        }
        if sessions[index].input.hasEnded,
            sessions[index].pipeline.task?.mayBeCancelled(now: context.now.boot) == true
        {
            return reply(
                index, "ERR Cancelled, because the client has closed the connection", &context)
        }
        // Each step has its own timeout, so the task as a whole has none.
        let session = sessions[index].id
        let hostReply = sessions[index].pipeline.hostReply.take()
        if hostReply != nil { sessions[index].pipeline.hasAskedHost = false }
        switch sessions[index].pipeline.task?.advance(
            for: session, hostReply: hostReply, &router, context)
        {
        case .reply(let write): return reply(index, &context, write)
        case .host(let request): _ = askHost(index, request)
        case .poll(_, let wakeup): dispatcher.consumers.watchers.add(wakeup, waking: session)
        case .yield: sessions.markReady(index)
        case .ask, .wait, nil: break
        }
        return retryLater(index, context)
    }

    /// MIGRATE
    public mutating func migrate(
        _ index: Int, _ request: NodeRequest, _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let database = sessions[index].database
        return run(index, Migration(request, database: database), &router, &context)
    }

    /// SKEIN.CHANGES
    public mutating func listChanges(
        _ index: Int, _ request: NodeRequest, _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let database = sessions[index].database
        let now = context.now.boot
        return run(index, ChangeListing(request, database: database, now: now), &router, &context)
    }

    /// SKEIN.ETCD LIST
    public mutating func listTenants(
        _ index: Int, _ spec: CommandSpec, _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let task = TenantListing(spec, user: userName(index))
        return run(index, task, &router, &context)
    }

    /// The `FT.*` commands.
    public mutating func search(
        _ index: Int, _ command: NodeCommand.SearchCommand, _ request: NodeRequest,
        _ spec: CommandSpec, _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let caller = SearchService.Caller(
            user: userName(index),
            builtInUser: sessions[index].login.isBuiltIn ? sessions[index].login.user : nil,
            database: sessions[index].database,
            isInTransaction: sessions[index].pipeline.completing != nil)
        let (service, seed) = (searchService, context.random.next())
        let step = run(
            index, service.task(for: command, request, spec, from: caller, seed: seed), &router,
            &context)
        // A task that goes on was refused by an old catalog, and fetches the current one.
        if let pattern = service.takeDeniedPattern(), case .done? = step {
            let site: CallSite = caller.isInTransaction ? .multi : .toplevel
            dispatcher.note(Denial(.key, pattern), at: site, of: &sessions[index], &context)
        }
        return step
    }

    /// The open cursors of FT.AGGREGATE, and the memory of their rows.
    public var searchCursors: (count: Int, bytes: Int) {
        (searchService.cursorCount, searchService.cursorBytes)
    }

    /// SKEIN.LARGEST
    public mutating func listLargestKeys(
        _ index: Int, _ request: NodeRequest, _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let task = SizeInspection(
            request, database: sessions[index].database, user: userName(index))
        return run(index, task, &router, &context)
    }

    /// DEBUG OBJECT, DIGEST-VALUE, DIGEST and POPULATE.
    public mutating func debugKeys(
        _ index: Int, _ request: NodeRequest, _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard let task = debugTask(for: request, database: sessions[index].database) else {
            return reply(index, "ERR value is out of range, must be positive", &context)
        }
        return run(index, task, &router, &context)
    }

    /// CLUSTER SLOT-STATS for a master of cluster mode.
    public mutating func slotStatistics(
        _ index: Int, _ request: NodeRequest, of master: ClusterTopology.Node,
        _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        run(
            index, SlotInspection(request, groups: master.groups, slots: master.slots), &router,
            &context)
    }
}
