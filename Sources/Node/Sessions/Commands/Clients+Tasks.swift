internal import Access
internal import AccessControl
internal import Bytes
internal import ChangeConsumers
public import ClusterMode
public import CommandTasks
public import Commands
public import NodeCore
public import Routing

/// MIGRATE, SKEIN.CHANGES and the other commands that run as a `CommandTask`.
extension Clients {
    /// Advances the current command's task, which `make` creates at first.
    private mutating func run(
        _ index: Int, _ make: @autoclosure () -> any CommandTask, _ router: inout Router,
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

    /// The service that executes a command with `NodeCommand.feature`.
    public func service(of spec: CommandSpec) -> any NodeService {
        guard let service = services.first(where: { $0.feature == spec.feature })?.service else {
            invariantFailed("\(spec.name) has no service")
        }
        return service
    }

    /// The session as a `NodeService` sees it.
    public func caller(_ index: Int) -> CommandCaller {
        CommandCaller(
            name: userName(index), user: sessions[index].login.user,
            isBuiltIn: sessions[index].login.isBuiltIn,
            database: sessions[index].database,
            isInTransaction: sessions[index].pipeline.completing != nil)
    }

    /// Advances a `ServiceStep.task`.
    public mutating func run(
        _ index: Int, _ make: (UInt64) -> any CommandTask, of service: any NodeService,
        _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let site: CallSite = sessions[index].pipeline.completing != nil ? .multi : .toplevel
        let seed = context.random.next()
        let step = run(index, make(seed), &router, &context)
        // A task that continues was refused on outdated information, and checks again.
        if let pattern = service.takeDeniedPattern(), case .done? = step {
            dispatcher.note(Denial(.key, pattern), at: site, of: &sessions[index], &context)
        }
        return step
    }

    /// The memory that the features hold for clients, in bytes.
    public var serviceBytes: Int { services.reduce(0) { $0 + $1.service.heldBytes } }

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
