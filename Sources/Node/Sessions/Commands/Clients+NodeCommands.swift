internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import ClusterMode
internal import CommandTasks
public import Commands
public import NodeCore
public import RESP

/// Commands about the connection or the node. The engine calls `beginCommand`, executes the command, and calls
/// `endCommand`.
extension Clients {
    /// A command that is being executed.
    public struct Command {
        public let request: NodeRequest
        public let spec: CommandSpec
        /// Its length in the input, in bytes.
        fileprivate let length: Int
        fileprivate let outputBefore: Int
        /// The session's transaction before the command.
        let transaction: TransactionQueue?
    }

    /// Copies the request at which `execute` has stopped.
    public mutating func beginCommand(_ index: Int) -> Command {
        invariant(
            sessions[index].input.isParsed && sessions[index].input.cursor == 0,
            "a node command behind provisional reads")
        let (request, spec) = dispatcher.copyRequest(sessions[index])
        sessions[index].info.commands += 1
        return Command(
            request: request, spec: spec, length: sessions[index].input.parser.consumed,
            outputBefore: sessions[index].output.count,
            transaction: sessions[index].transaction)
    }

    /// Moves past the command, which has been executed or started. Returns whether the session can continue at once.
    public mutating func endCommand(
        _ index: Int, _ command: Command, _ step: NodeCommandStep, _ context: inout NodeContext
    ) -> Bool {
        if !dispatcher.monitors.isEmpty {
            if case .node(.exec) = command.spec.scope, let transaction = command.transaction,
                !transaction.isSpoiled
            {
                dispatcher.show(transaction, of: &sessions[index], context)
            }
            dispatcher.show(
                PackedRequest(command.request.arguments).request, of: &sessions[index], context)
        }
        audit(index, command.request, command.spec, step, context)
        if dispatcher.consumers.tracker.isActive { track(index, command, step) }
        sessions[index].logAction(
            command.request, command.spec, step, transaction: command.transaction, &context)
        if case .done = step, !command.spec.flags.contains(.skipSlowlog) {
            let since = sessions[index].pipeline.task?.startedAt ?? context.now.boot
            let bytes = sessions[index].output.count - command.outputBefore
            offerToCommandLog(
                index, command.request.arguments, command.spec.id, since: since, replyBytes: bytes,
                &context)
        }
        if case .done = step {
            let ticket = sessions[index].pipeline.nextTicket
            sessions[index].info.tags.endCommand(nextTicket: ticket)
        }
        if dispatcher.hotKeys.isActive, case .started = step, let transaction = command.transaction,
            let weight = dispatcher.hotKeys.weight(
                isCrossGroup: sessions[index].pipeline.job != nil)
        {
            for position in transaction.commands.indices.prefix(16)
            where transaction.refusals[position] == nil {
                transaction.withRequest(at: position) { request, _ in
                    dispatcher.hotKeys.note(request, weight)
                }
            }
        }
        if let profile = dispatcher.keyProfile, case .started = step,
            let transaction = command.transaction
        {
            profile.note(transaction, of: sessions[index], context)
        }
        sessions[index].pipeline.endNodeCommand()
        if sessions[index].pipeline.closesAfterCommand { sessions[index].isClosing = true }
        // CLIENT KILL and QUIT may have closed the session or dropped its input.
        if !sessions[index].isGone, sessions[index].input.isParsed {
            sessions[index].input.isParsed = false
            sessions[index].input.parser.reset()
            let length = min(command.length, sessions[index].input.bytes.count)
            sessions[index].input.bytes.consume(requests: length)
        }
        guard case .done(let kind) = step else {
            context.diagnostics.commands.step(command.spec.id)
            return false
        }
        context.diagnostics.commands.servedInPlace(command.spec.id, kind)
        return true
    }

    mutating func audit(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ step: NodeCommandStep,
        _ context: borrowing NodeContext
    ) {
        guard dispatcher.gate.audit.isOn else { return }
        let result =
            if case .done(let kind) = step { kind == .success ? "ok" : "error" } else { "accepted" }
        let packed = PackedRequest(request.arguments)
        dispatcher.gate.audit.record(
            packed.request, spec, result: result, of: sessions[index].audited, context)
    }

    /// Asks the host once for the current command. Returns its reply when that is there; until then the command must
    /// `retryLater`.
    public mutating func askHost(_ index: Int, _ request: @autoclosure () -> HostRequest)
        -> HostReply?
    {
        if !sessions[index].pipeline.hasAskedHost {
            hostRequests.append((sessions[index].id, request()))
        }
        sessions[index].pipeline.hasAskedHost = true
        return sessions[index].pipeline.hostReply
    }

    public mutating func hostReplied(_ reply: HostReply, to session: SessionID) {
        guard let index = sessions.index(of: session), sessions[index].pipeline.hasAskedHost else {
            return
        }
        sessions[index].pipeline.hostReply = reply
        sessions.markReady(index)
    }

    /// Sends the reply that `body` writes.
    public mutating func reply(
        _ index: Int, _ context: inout NodeContext, _ body: (inout ReplyWriter) -> Void
    )
        -> NodeCommandStep?
    {
        .done(dispatcher.writeReply(to: &sessions[index], &context, body))
    }

    /// Replies with the error, or with `+OK` if there is none.
    public mutating func reply(_ index: Int, _ error: String?, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        reply(index, &context) { writer in
            if let error { writer.error(text: error) } else { writer.ok() }
        }
    }

    /// Leaves the command in the input and retries it soon. It is refused after `request-timeout`.
    public mutating func retryLater(_ index: Int, _ context: borrowing NodeContext)
        -> NodeCommandStep?
    {
        dispatcher.waiting.block(&sessions[index], now: context.now.boot)
        return nil
    }

    /// Whether the command lists the slot map, and must be retried later because of `Redirects.isMapUnsettled`.
    ///
    /// Do not call it within a transaction, which replies at once if it has only commands like these.
    public mutating func awaitsSlotMap(
        _ index: Int, _ spec: CommandSpec, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> Bool {
        guard case .node(.cluster(let command)) = spec.scope,
            [.slots, .shards, .nodes].contains(command), sessions[index].isInClusterMode,
            Redirects.isMapUnsettled(replicas, context), mayWait(index, upTo: .seconds(2), context)
        else { return false }
        _ = retryLater(index, context)
        return true
    }

    /// Whether a command that would prefer a better moment may still call `retryLater`.
    mutating func mayWait(
        _ index: Int, upTo limit: Interval, _ context: borrowing NodeContext
    ) -> Bool {
        sessions[index].pipeline.waited(now: context.now.boot) < limit && takeRefusal(index) == nil
    }

    /// Sets `Pipeline.hasBegun`. Returns whether this is the current command's first call.
    @discardableResult
    public mutating func markBegun(_ index: Int) -> Bool {
        !exchange(&sessions[index].pipeline.hasBegun, with: true)
    }

    /// Leaves the command in the input until `wake`.
    public mutating func suspend(_ index: Int, _ context: borrowing NodeContext) -> NodeCommandStep?
    {
        sessions[index].pipeline.blockedSince = context.now.boot
        return nil
    }

    /// Takes the error for a command whose retries have timed out; nil if it may proceed.
    public mutating func takeRefusal(_ index: Int) -> String? {
        sessions[index].pipeline.refusal.take()
    }
}

/// The outcome of a node command.
public enum NodeCommandStep {
    /// Finished; the reply, if any, is written.
    case done(ReplyKind)
    /// In progress; the reply comes later.
    case started
    /// An EXEC that contains only node-local commands.
    case runsLocally(TransactionQueue)
}

extension Session {
    /// Logs a node command that was executed or started. `transaction` is the session's before the command.
    func logAction(
        _ request: NodeRequest, _ spec: CommandSpec, _ step: NodeCommandStep,
        transaction queued: TransactionQueue?, _ context: inout NodeContext
    ) {
        if case .done(let kind) = step, kind != .success { return }
        OperatorActions.log(request, spec, of: audited, &context)
        guard case .started = step, transaction == nil, let queued else { return }
        OperatorActions.logFlushes(among: queued.tableIDs, of: audited, &context)
    }
}
