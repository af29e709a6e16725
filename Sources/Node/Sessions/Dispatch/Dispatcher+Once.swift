internal import Commands
internal import NodeCore
internal import RESP
internal import Replication
internal import Routing

/// SKEIN.ONCE on the client's node. Invalid requests are refused here. All others, including reads, take the write
/// path, because their replies must be stored.
extension Dispatcher {
    mutating func executeOnce(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, _ router: inout Router,
        _ reads: inout ReadAccess, _ context: inout NodeContext
    ) -> Step {
        let command = OnceCall.command(of: request)
        let resolution = CommandTable.resolve(command, version: context.cluster.commandVersion)
        if let error = refusalOfOnce(request, context) {
            let step = refuse(&session, spec, error, &context)
            // EXEC ends the transaction even when it is refused.
            if case .done = step, case .found(let carried) = resolution, carried.id == Self.execID {
                session.endTransaction()
            }
            return step
        }
        guard case .found(let carried) = resolution else {
            let step = replyInPlace(&session, spec, isRejection: true, &context) {
                CommandTable.writeError(resolution, command, to: &$0)
            }
            if case .done = step { session.transaction?.isSpoiled = true }
            return step
        }
        if carried.id == Self.execID {
            guard session.isSettled else { return .wait }
            return .node
        }
        if session.transaction != nil {
            return refuse(&session, spec, OnceCall.inTransaction, &context)
        }
        guard OnceCall.mayCarry(carried) else {
            return reject(
                &session, spec, text: "ERR SKEIN.ONCE cannot carry '\(carried.name)'", &context)
        }
        return executeKeyed(
            &session, request, spec, keysOf: command, carried, mayRead: false, &router, &reads,
            &context)
    }

    /// Why the request cannot be executed, whatever command it carries.
    private func refusalOfOnce(_ request: Request, _ context: borrowing NodeContext)
        -> StaticString?
    {
        if context.isLoading { return Self.loadingError }
        if OnceCall.sequence(of: request) == nil { return OnceCall.noSequence }
        if request[1].count > OnceSession.bytesMax { return OnceCall.expired }
        return nil
    }
}
