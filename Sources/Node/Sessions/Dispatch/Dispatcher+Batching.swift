internal import Bytes
internal import Commands
internal import Coordination
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Settings

/// Keeps the order of a pipeline across groups without a round trip for each change of group: see `PipelineBatch`.
/// The commands of a batch still pass all stages of the dispatch one by one.
extension Dispatcher {
    /// Opens a batch if the commands at the start of `input` would need more rounds one after the other.
    @inline(never)
    mutating func considerBatch(
        _ session: inout Session, _ input: Span<UInt8>, _ router: borrowing Router,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        guard router.hasDataGroups, session.mayBatch(context) else { return }
        var parser = waiting.takeSearchParser(limits: context.respLimits)
        var (offset, rounds, writes) = (0, 0, false)
        var previous: GroupID?
        for _ in 0..<EngineLimits.pipelineLookahead {
            // The limit keeps a large command from being parsed again and again.
            let rest = input.extracting(droppingFirst: offset).extracting(
                first: context.limits.inlineCommandBytes)
            parser.reset()
            guard parser.parse(rest) == .request else { break }
            offset += parser.consumed
            let request = parser.request(over: rest)
            guard case .found(let spec) = CommandTable.resolve(request) else { break }
            if case .node(.tag) = spec.scope { continue }
            guard session.mayBatch(request, spec, context),
                let group = router.group(of: request, spec, context)
            else { break }
            let isServedInPlace =
                !spec.isWrite && replicas.contains(group) && replicas[group].isLeader
            if group != previous, !isServedInPlace { rounds += 1 }
            previous = group
            writes = writes || spec.isWrite
            // A transaction takes three rounds, or at most two if it only reads.
            guard rounds > (writes ? 3 : 2) else { continue }
            if !router.hasUncertainWrites(session.id) { session.pipeline.batch = PipelineBatch() }
            break
        }
        waiting.giveBack(parser)
    }

    /// Adds a command to the session's batch. If it does not fit, it waits for the batch.
    @inline(never)
    func add(
        to batch: PipelineBatch, _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step {
        guard session.pipeline.job == nil, session.mayBatch(request, spec, context),
            batch.count < min(EngineLimits.pipelineBatchCommands, context.limits.sessionInFlight),
            batch.readCount < EngineLimits.inFlightAcrossGroupsMin,
            batch.byteCount < EngineLimits.pipelineBatchBytes
        else { return .wait }
        batch.append(request, database: session.database, version: session.resp)
        context.diagnostics.commands.step(spec.id)
        session.pipeline.begin(.writes, .undetermined)
        return .done
    }

    /// Gives the batch that the session has collected to the coordinator.
    func submitBatch(
        of session: inout Session, _ router: inout Router, _ context: inout NodeContext
    ) {
        guard let batch = session.pipeline.batch, session.pipeline.job == nil else { return }
        invariant(
            batch.count == session.pipeline.inFlight, "other commands are in flight beside a batch")
        let item = CommandQueue.Item(
            session: session.id, ticket: session.pipeline.order.next,
            command: UInt16(batch.spec(at: 0).id), queuedAt: context.now.boot)
        session.pipeline.coordinated(as: router.beginJob(batch, item, &context), isBlocking: false)
    }
}

extension Session {
    /// Whether the connection needs batches, and has no state that a transaction's steps cannot carry.
    fileprivate func mayBatch(_ context: borrowing NodeContext) -> Bool {
        pipelineOrder(context) == .strict && transaction == nil && mayPipeline && !isUnauthenticated
            && !isInClusterMode && !noTouch && tracking == nil && migration.importID == nil
    }

    /// Whether a command does the same inside a cross-group transaction as by itself.
    fileprivate func mayBatch(
        _ request: Request, _ spec: CommandSpec, _ context: borrowing NodeContext
    ) -> Bool {
        guard case .keyed = spec.scope, spec.script == nil, spec.id != CommandTable.onceID,
            spec.flags.isDisjoint(with: [.blocking, .noMulti]), !spec.mayUseAnyKey(request),
            spec.isWrite || consistency.level == .linearizable,
            encodedArgumentsCount(of: request) <= context.limits.inlineCommandBytes
        else { return false }
        var hasKeys = false
        spec.keys.forEachKey(of: request) { _ in hasKeys = true }
        return hasKeys
    }
}
