internal import Access
internal import AccessControl
internal import Commands
internal import NodeCore
internal import RESP

/// The permission check. Every command of a client passes it once before it is executed or queued, and again at EXEC.
/// `ScriptCommands` checks what scripts call.
extension Dispatcher {
    /// Refuses a command that the client may not run; nil if it may proceed.
    @inline(__always)
    mutating func authorize(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step? {
        guard session.login.needsCheck || gate.isStale, !session.pipeline.changesSettings else {
            return nil
        }
        return refuseUnauthorized(&session, request, spec, &context)
    }

    private mutating func refuseUnauthorized(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step? {
        guard
            let (error, denial) = gate.refusal(
                of: request, spec, for: session.login, inTransaction: session.transaction != nil)
        else { return nil }
        let isExec =
            spec.id == Self.execID
            || spec.id == CommandTable.onceID
                && request.matches(CommandTable.onceCommandStart, "exec")
        let step = replyInPlace(&session, spec, isRejection: true, &context) {
            $0.error(text: isExec ? "EXECABORT Transaction discarded because of: \(error)" : error)
        }
        guard case .done = step else { return step }
        session.input.wasDenied = true
        // The command may have begun before its permission was withdrawn.
        session.pipeline.endNodeCommand()
        if let denial {
            note(
                denial, at: session.transaction == nil ? .toplevel : .multi, of: &session, &context)
        } else {
            gate.audit.recordRefusal(spec, of: session.audited, context)
        }
        if isExec { session.endTransaction() } else { session.transaction?.isSpoiled = true }
        return step
    }

    mutating func note(
        _ denial: Denial, at site: CallSite, of session: inout Session,
        _ context: inout NodeContext
    ) {
        let description = describe(session, context)
        gate.record(denial, at: site, of: session.audited, description: description, &context)
    }

    /// Checks the queued commands again at EXEC. As in Redis, one that is no longer permitted fails alone.
    mutating func recheck(
        _ transaction: TransactionQueue, of session: inout Session, _ context: inout NodeContext
    ) {
        guard let user = session.login.scriptUser else { return }
        for position in transaction.commands.indices where transaction.refusals[position] == nil {
            guard let denial = transaction.withRequest(at: position, { user.denial(of: $0, $1) })
            else { continue }
            note(denial, at: .multi, of: &session, &context)
            transaction.refuse(position, denial.transactionError(for: user.name))
        }
    }
}
