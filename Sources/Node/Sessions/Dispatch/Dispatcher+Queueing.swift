internal import AccessControl
internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Settings

/// Reads that are served in place, and commands that are queued for their group's leader.
extension Dispatcher {
    /// Whether the session's next command may be queued for the group now, behind its in-flight commands.
    func maySend(
        _ session: borrowing Session, _ queue: OriginQueue, _ group: GroupID,
        _ router: borrowing Router, _ context: borrowing NodeContext
    ) -> Bool {
        guard session.leaseMark == nil else { return false }
        switch session.pipeline.wait {
        case .nothing: return true
        case .replies:
            guard session.pipeline.moved == 0, session.pipeline.job == nil,
                !isFenced(group, for: session, router)
            else {
                return false
            }
            guard session.pipeline.inFlight < context.limits.sessionInFlight, session.mayPipeline
            else {
                return false
            }
            if session.pipeline.inProgress.areAll(in: queue, of: group) { return true }
            // Stale reads of different groups have no order that could be kept.
            let isStaleRead =
                queue != .writes && session.consistency.level != .linearizable
                && session.hasOnlyReadsInFlight
            // An overloaded group must not cause commands for other groups to be refused, and a stalled group must not
            // cause their replies to pile up in memory.
            return (isStaleRead || session.pipelineOrder(context) == .group)
                && session.pipeline.refusedBehind == 0
                && session.pipeline.inFlight < session.pipeline.order.window
                && session.pipeline.inProgress.accepts(queue, group)
        case .gather, .replicas, .largeCommand, .transaction, .subscription, .elements,
            .coordinatedElements:
            return false
        }
    }

    /// Whether the group has got slots from one that the session still waits for.
    private func isFenced(
        _ group: GroupID, for session: borrowing Session, _ router: borrowing Router
    ) -> Bool {
        guard !router.routes[group].fences.isEmpty else { return false }
        for fence in router.routes[group].fences
        where session.pipeline.inProgress.count(of: fence.parent) > 0 { return true }
        return false
    }

    // MARK: Reads

    /// Serves a read in place under the leader's lease if possible, and otherwise queues it.
    mutating func read(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        mayRead: Bool, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Step {
        if spec.mayBeSlow, let share = context.timer?.share, !spec.hasOwnNamespace,
            reads.replicas.contains(group), !share.admits(.clients)
        {
            waiting.awaitLoop(&session)
            return .wait
        }
        // A stale value could be older than an invalidation that the client has already got, or than its WATCH.
        if session.consistency.level != .linearizable, session.tracking == nil,
            session.watched.isEmpty,
            let step = readStale(&session, request, spec, group: group, &router, &reads, &context)
        {
            return step
        }
        if session.pipeline.wait == .nothing, reads.replicas.contains(group),
            reads.replicas[group].canReadByLease(now: context.now.boot, liveness: context.liveness)
        {
            guard mayRead else { return .held }
            if readInPlace(&session, request, spec, group: group, &reads, &context) {
                return .done
            }
        }
        if encodedArgumentsCount(of: request) > context.limits.inlineCommandBytes {
            // Too large for a frame: it goes through the log in fragments, as large writes do.
            return queueWrite(&session, request, spec, group: group, &router, &context)
        }
        if mayPlaceRead(session, group, router, reads.replicas, context) {
            return .placeable(group)
        }
        if !reads.replicas.keeps(group), session.pipeline.inProgress.count(.writes, group) > 0 {
            // This node keeps no replica that could execute the read between the session's writes. Logging it preserves
            // the order without stalling the pipeline.
            return queueWrite(&session, request, spec, group: group, &router, &context)
        }
        return queueRead(&session, request, spec, group: group, &router, reads.replicas, &context)
    }

    /// Serves a read from this node's replica, or queues it for the nearest other one. Otherwise this returns nil, and the read
    /// becomes a linearizable one.
    private mutating func readStale(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        _ router: inout Router, _ reads: inout ReadAccess, _ context: inout NodeContext
    ) -> Step? {
        guard session.hasOnlyReadsInFlight, session.login.mayReadStale(context) else { return nil }
        if let step = readOwnReplica(
            &session, request, spec, group: group, router, &reads, &context)
        {
            return step
        }
        // The next near replica may be behind the last one.
        guard !spec.traits.contains(.monotonic),
            encodedArgumentsCount(of: request) <= context.limits.inlineCommandBytes,
            router.hasRemoteReplica(for: .nearReads, of: group, reads.replicas, context)
        else { return nil }
        if let step = append(&session, request, spec, to: .nearReads, group, &router, &context) {
            return step
        }
        let demand = session.consistency.remoteDemand(now: context.now.boot)
        router.noteNearRead(of: group, demand, &context)
        return .done
    }

    /// Serves a read from this node's replica if that is as fresh as the session demands. Otherwise this returns nil, and the
    /// replica renews its proof.
    private mutating func readOwnReplica(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        _ router: borrowing Router, _ reads: inout ReadAccess, _ context: inout NodeContext
    ) -> Step? {
        guard reads.replicas.keeps(group),
            let time = reads.replicas[group].logTime(at: context.moment)?.time
        else { return nil }
        if let (must, should) = session.consistency.demand(now: context.now.boot),
            !reads.isFresh(group, after: must, renewal: should, context.moment)
        {
            return nil
        }
        // While a replica replays its log, its state is older than before the start.
        guard reads.hasReplayed(group, context.moment) else { return nil }
        if case .bounded(let bound) = session.consistency.level,
            reads.replicas[group].isLocked(reading: request, spec, since: bound, context.moment)
        {
            return nil
        }
        // Behind reads of the same group it waits, or a pipeline that never drains would never return to this replica.
        guard
            session.isSettled
                || session.pipeline.inProgress.count(of: group) == 0
                    && maySend(session, .nearReads, group, router, context)
        else { return .wait }
        // It cannot wait in the backlog like other reads, because it must not need a leader.
        let waited = context.now.boot - (session.pipeline.blockedSince ?? context.now.boot)
        if waited < EngineLimits.staleLoadTime,
            waited + waited < context.configuration.requestTimeout,
            reads.replicas[group].state.context.requestValues(
                of: request, spec, in: session.database) > 0
        {
            guard session.isSettled else { return .wait }
            waiting.awaitValues(session.id)
            return blocked(&session, context)
        }
        let before = session.output.count
        let outcome = reads.readStale(
            in: group, request, spec, flags: session.flags, database: session.database, clock: time,
            hidesDueKeys: session.consistency.level == .eventual,
            limit: context.replyLimit(in: group),
            into: &session.output)
        guard outcome == .done else {
            session.output.truncate(to: before)
            return nil
        }
        context.diagnostics.count(.staleReads)
        finishInPlace(&session, spec, from: before, isProvisional: false, &context)
        return .done
    }

    /// Counts a read whose reply begins at `start` in the session's output.
    private func finishInPlace(
        _ session: inout Session, _ spec: CommandSpec, from start: Int, isProvisional: Bool,
        _ context: inout NodeContext
    ) {
        let kind = context.diagnostics.commands.judge(
            session.output.readable.extracting(start..<session.output.count),
            isProvisional: isProvisional)
        context.diagnostics.commands.servedInPlace(spec.id, kind, isProvisional: isProvisional)
        if session.pipeline.inFlight > 0 { return session.deferReply(from: start) }
        if !session.repliesAreVisible { session.output.truncate(to: start) }
        session.commandFinished()
    }

    /// Queues a read for the group's leader, or for a follower.
    mutating func queueRead(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        _ router: inout Router, _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> Step {
        if spec.script != nil { session.readsByScripts = true }
        let isHere = spec.script == nil && readsHere(session, group, replicas)
        let isFree = spec.script == nil && !isHere && mayShareRead(session, group)
        var queue = isHere ? OriginQueue.followerReads : .reads
        if isFree, router.sharesReads(of: group, replicas, context) { queue = .followerReads }
        if let step = append(&session, request, spec, to: queue, group, &router, &context) {
            return step
        }
        if isHere { context.diagnostics.count(.followerReads) }
        if isFree { router.noteRead(of: session.id, in: queue, group, &context) }
        return .done
    }

    /// Appends a read to a queue and returns nil, unless it must wait or is refused.
    @inline(__always)
    private mutating func append(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, to queue: OriginQueue,
        _ group: GroupID, _ router: inout Router, _ context: inout NodeContext
    ) -> Step? {
        guard maySend(session, queue, group, router, context) else { return .wait }
        if session.pipeline.refusedBehind > 0
            || isOverloaded(group, queue, session, router, context)
        {
            return refuseOverload(&session, spec, &context)
        }
        if let step = awaitCapacity(&session, in: router.routes[group], context) { return step }
        let read = router.routes[group].append(
            request, to: queue, flags: flags(of: session, for: spec), database: session.database,
            session: session.id, ticket: session.pipeline.nextTicket,
            after: session.pipeline.inProgress.last(in: queue, of: group), command: UInt16(spec.id),
            now: context.now.boot)
        context.diagnostics.commands.step(spec.id)
        session.pipeline.begin(queue, group)
        session.pipeline.inProgress.queued(read, for: group)
        return nil
    }

    /// Executes a read under the leader's lease and appends its reply to the session's output. The
    /// reply is provisional until the lease is checked again at the end of the turn.
    ///
    /// Returns false, with nothing written, if the read met a cold value or an expired key that is not deleted yet,
    /// if it is a script that needs the log, or if there is no log time. It must be queued then.
    mutating func readInPlace(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        _ reads: inout ReadAccess, _ context: inout NodeContext
    ) -> Bool {
        guard let time = reads.replicas[group].logTime(at: context.moment)?.time else {
            return false
        }
        let before = session.output.count
        let outcome = reads.read(
            in: group, request, spec, flags: flags(of: session, for: spec),
            database: session.database,
            clock: time,
            limit: context.replyLimit(in: group), into: &session.output)
        guard outcome != .mustWait, outcome != .needsLog else {
            session.output.truncate(to: before)
            return false
        }
        if outcome == .tooLong {
            drop(&session, reason: .longReply, &context)
            return true
        }
        if spec.script != nil { takeAnnouncement(from: before, of: &session, &context) }
        if session.leaseMark == nil {
            waiting.readsUnderLease(&session, outputBefore: before)
        }
        finishInPlace(&session, spec, from: before, isProvisional: true, &context)
        return true
    }

    private func flags(of session: borrowing Session, for read: CommandSpec) -> LoggedCommand.Flags
    {
        read.script == nil ? session.flags : session.flags.union(scriptFlags(of: session))
    }

    // MARK: Writes

    mutating func queueWrite(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, runsScript: Bool = false,
        group: GroupID, _ router: inout Router, _ context: inout NodeContext
    ) -> Step {
        guard maySend(session, .writes, group, router, context) else { return .wait }
        if session.pipeline.refusedBehind > 0
            || isOverloaded(group, .writes, session, router, context)
        {
            return refuseOverload(&session, spec, &context)
        }
        if let step = awaitCapacity(&session, in: router.routes[group], context) { return step }
        if encodedArgumentsCount(of: request) > context.limits.inlineCommandBytes {
            guard session.pipeline.wait == .nothing else { return .wait }
            let bytes = Router.largeCommandBytes(
                of: request.argumentBytes, arguments: request.count)
            guard bytes <= router.largeCommandBytesMax(runsScript: runsScript, context) else {
                writeReply(to: &session, &context) { $0.error("ERR The command is too large") }
                return .done
            }
            switch router.admission(ofLargeCommand: bytes, context) {
            case .admitted: break
            case .mustWait: return blocked(&session, progressAt: router.progressAt, context)
            case .refused:
                return reject(&session, spec, AllocationBudget.error, &context)
            }
            session.pipeline.beginLargeCommand(to: group)
            session.pipeline.sendsScript = runsScript
            return .taken
        }
        let write = router.routes[group].append(
            request, to: .writes, spec.id == CommandTable.onceID ? .once : .command,
            flags: runsScript ? session.flags.union(scriptFlags(of: session)) : session.writeFlags,
            database: session.database,
            session: session.id, ticket: session.pipeline.nextTicket,
            after: session.pipeline.inProgress.last(in: .writes, of: group),
            command: UInt16(spec.id),
            now: context.now.boot)
        context.diagnostics.commands.step(spec.id)
        session.pipeline.begin(.writes, group)
        session.pipeline.inProgress.queued(write, for: group)
        return .done
    }

    /// Moves the bytes of a large command from the input to the group's route, without copying
    /// them.
    func takeOver(
        _ session: inout Session, _ input: inout ByteBuffer, consumed: Int, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        guard case .largeCommand(let group) = session.pipeline.wait else {
            invariantFailed("a large command without a group")
        }
        invariant(session.leaseMark == nil, "a large command behind provisional reads")
        input.consume(session.input.cursor)
        session.input.cursor = 0
        session.input.search = WriteSearch()
        session.input.isParsed = false
        guard let command = session.info.lastCommand else {
            invariantFailed("a large command without a name")
        }
        session.pipeline.startedAt = context.now.boot
        context.diagnostics.commands.step(command)
        var rest = ByteBuffer()
        rest.append(input.readable.extracting(consumed..<input.count))
        input.truncate(to: consumed)
        swap(&input, &rest)
        router.routes[group].largeCommands.add(
            SharedBytes(rest), command == CommandTable.onceID ? .once : .command,
            session: session.id, ticket: session.pipeline.order.next,
            flags: session.pipeline.sendsScript
                ? session.flags.union(scriptFlags(of: session)) : session.flags,
            database: session.database, tableID: UInt16(command), limits: context.limits,
            now: context.now.boot)
    }

    /// Copies the session's parsed request.
    func copyRequest(_ session: borrowing Session) -> (request: NodeRequest, spec: CommandSpec) {
        let request = session.input.parser.request(over: session.input.bytes.readable)
        guard case .found(let spec) = CommandTable.resolve(request) else {
            invariantFailed("a node command that is not in the table")
        }
        return (NodeRequest(request), spec)
    }

    /// Backpressure: leaves the command in the input, to be retried later.
    mutating func blocked(_ session: inout Session, _ context: borrowing NodeContext) -> Step {
        waiting.block(&session, now: context.now.boot)
        return .wait
    }

    /// Blocks the session if a group's queue is full. Returns nil if its command may be queued.
    @inline(__always)
    mutating func awaitCapacity(
        _ session: inout Session, in route: borrowing Route, beside placedReadBytes: Int = 0,
        _ context: borrowing NodeContext
    ) -> Step? {
        route.hasCapacity(
            isPipelined: session.pipeline.inFlight > 0,
            blockedSince: session.pipeline.blockedSince, placedReadBytes: placedReadBytes, context)
            ? nil : blocked(&session, progressAt: route.progressAt, context)
    }

    /// Backpressure behind other commands. The timeout counts from their last reply, so load alone fails no command.
    mutating func blocked(
        _ session: inout Session, progressAt: Instant, _ context: borrowing NodeContext
    ) -> Step {
        if let since = session.pipeline.blockedSince {
            session.pipeline.blockedSince = max(since, progressAt)
        }
        return blocked(&session, context)
    }

    /// Whether the session has asked for this node's own replica, and that can serve it.
    private func readsHere(
        _ session: borrowing Session, _ group: GroupID, _ replicas: borrowing LocalReplicas
    ) -> Bool {
        (session.wantsFollowerReads || session.consistency.level != .linearizable)
            && replicas.servesFollowerReads(of: group)
    }

    /// Whether the session's next read may go to any replica. A pipeline drains before it changes queues, so one that mixes
    /// reads with scripts stays with the leader.
    private func mayShareRead(_ session: borrowing Session, _ group: GroupID) -> Bool {
        !session.readsByScripts || session.pipeline.inProgress.count(.reads, group) == 0
    }
}
