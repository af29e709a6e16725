internal import ClusterMode
internal import Commands
internal import NodeCore
internal import RESP
internal import Routing
internal import Settings

/// MULTI: queues a session's commands until EXEC.
extension Dispatcher {
    /// Whether a transaction queues the command. The others take effect at once.
    static func isQueued(_ spec: CommandSpec) -> Bool {
        switch spec.scope {
        case .node(.multi), .node(.exec), .node(.discard), .node(.quit), .node(.reset),
            .everyGroup(.watch):
            false
        default: true
        }
    }

    /// Queues a request in the session's transaction. If it is refused, EXEC will fail.
    func queue(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        in transaction: TransactionQueue,
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) -> Step {
        guard session.isSettled else { return .wait }
        if session.isInClusterMode,
            let refusal = session.refusal(
                ofQueueing: request, spec, ownSlots: ownSlots, router, replicas, context)
        {
            transaction.isSpoiled = true
            return reject(&session, spec, text: refusal, &context)
        }
        if let error = busyError(router, replicas, context), !spec.flags.contains(.allowBusy) {
            return refuse(&session, spec, error, &context)
        }
        if let error = append(request, spec, to: transaction, of: session, router, context) {
            return refuse(&session, spec, error, &context)
        }
        context.diagnostics.commands.step(spec.id)
        return replyInPlace(&session, nil, &context) { $0.simple("QUEUED") }
    }

    /// Returns the error if the transaction cannot take the request.
    private func append(
        _ request: Request, _ spec: CommandSpec, to transaction: TransactionQueue,
        of session: borrowing Session, _ router: borrowing Router, _ context: borrowing NodeContext
    ) -> StaticString? {
        if !Self.mayQueue(request, spec, version: session.resp) {
            return "ERR Command not allowed inside a transaction"
        }
        if transaction.wouldReorder(spec) {
            return
                "ERR Command not allowed inside a transaction after a search command, which would run behind it"
        }
        if router.dataGroups.count > 1 {
            switch spec.scope {
            // Each group has its own scripts and functions, which locks do not cover. SCRIPT LOAD needs no lock.
            case .everyGroup(.scripts(.change)) where spec.script != .loadScript,
                .everyGroup(.scripts(.kill)):
                return "ERR Command not allowed inside a transaction when there are several groups"
            case .everyGroup where !session.maySpanGroups(context): return Redirects.crossSlot
            case .keyed
            where !session.maySpanGroups(context)
                && router.group(of: request, spec, context) == nil:
                return Redirects.crossSlot
            default: break
            }
        }
        // A transaction is logged as one command, so it must not be larger than a command may be.
        let most = min(
            context.configuration.clientQueryBufferLimit, context.limits.largeCommandBytes)
        guard transaction.append(request, spec, bytesMax: most) else {
            return "ERR The transaction is too large"
        }
        return nil
    }

    private static func mayQueue(
        _ request: Request, _ spec: CommandSpec, version: RESPVersion
    ) -> Bool {
        switch spec.scope {
        // Redis queues them, and then its reply to EXEC has too few elements, or too many.
        case .node(.client(.reply)), .node(.monitor), .node(.subscribe), .node(.unsubscribe): false
        // The transaction would have to wait for its own commands, or for other replies.
        case .everyGroup(.replicas), .node(.cluster(.forget)), .node(.cluster(.slotKeys)): false
        case .node(.meet), .node(.cluster(.meet)): false
        case .node(.hello): !changes(version, request)
        default: !spec.flags.contains(.noMulti)
        }
    }

    /// Whether HELLO asks for another protocol version. A transaction has one reply, which the
    /// group writes in one version.
    private static func changes(_ version: RESPVersion, _ request: Request) -> Bool {
        guard request.count > 1, let number = request.integer(at: 1),
            let wanted = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:))
        else { return false }
        return wanted != version
    }

    /// Refuses EXEC with arguments, which ends the transaction as in Redis.
    func refuseExec(_ session: inout Session, _ spec: CommandSpec, _ context: inout NodeContext)
        -> Step
    {
        let step = reject(
            &session, spec,
            "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command",
            &context)
        if case .done = step { session.endTransaction() }
        return step
    }

    /// Records statistics for each command of a transaction, from its element of the reply.
    func countTransaction(
        _ session: inout Session, _ reply: Span<UInt8>, _ context: inout NodeContext
    ) {
        let commands = exchange(&session.pipeline.executing, with: [])
        var elements = ReplyElements(of: reply)
        for command in commands {
            guard let element = elements.next() else { return }
            guard command != CommandStatistics.none else { continue }
            context.diagnostics.commands.repliedWithin(
                command, context.diagnostics.commands.judge(element))
        }
    }
}
