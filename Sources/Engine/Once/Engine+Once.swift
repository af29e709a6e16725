internal import Bytes
internal import Commands
internal import RESP
internal import Replication

/// SKEIN.ONCE at the client's node. It refuses what cannot be executed. Everything else, reads too,
/// takes the path of writes to the group that owns the inner command's keys, because the reply must
/// be kept.
extension NodeState {
    mutating func executeOnce(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, now: ClockReading
    ) -> Step {
        let command = OnceCall.command(of: request)
        let resolution = CommandTable.resolve(command, version: roster.commandVersion)
        if let error = refusalOfOnce(request) {
            let step = refuse(&session, spec, error)
            // EXEC ends the transaction, also when it is refused.
            if case .done = step, case .found(let carried) = resolution, carried.id == Self.execID {
                session.endTransaction()
            }
            return step
        }
        guard case .found(let carried) = resolution else {
            let step = answerInPlace(&session, spec, isRejection: true) {
                CommandTable.writeError(resolution, command, to: &$0)
            }
            if case .done = step { session.transaction?.isSpoiled = true }
            return step
        }
        if carried.id == Self.execID {
            guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
            return .node
        }
        if session.transaction != nil { return refuse(&session, spec, OnceCall.inTransaction) }
        guard OnceCall.mayCarry(carried) else {
            return answerInPlace(&session, spec, isRejection: true) {
                $0.error(text: "ERR SKEIN.ONCE cannot carry '\(carried.name)'")
            }
        }
        return executeKeyed(
            &session, request, spec, keysOf: command, carried, now: now, mayRead: false)
    }

    /// Why the request cannot be executed, whatever command it carries.
    private func refusalOfOnce(_ request: Request) -> StaticString? {
        if snapshots.isLoading { return Self.loadingError }
        if OnceCall.sequence(of: request) == nil { return OnceCall.noSequence }
        if request[1].count > OnceSession.bytesMax { return OnceCall.expired }
        return nil
    }

    /// Refuses a command, and spoils the transaction that it would have joined.
    mutating func refuse(
        _ session: inout Session, _ spec: CommandSpec, _ error: StaticString
    ) -> Step {
        let step = answerInPlace(&session, spec, isRejection: true) { $0.error(error) }
        if case .done = step { session.transaction?.isSpoiled = true }
        return step
    }

    static let execID = CommandTable.all.first { $0.name.description == "exec" }!.id
}

extension Engine {
    /// `SKEIN.SESSION OPEN [WINDOW n]`: any data group can log it. Returns nil if it must be
    /// retried.
    mutating func openOnceSession(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, now: ClockReading
    ) -> NodeCommandStep? {
        let opening = PackedRequest(request.arguments)
        guard OnceCall.window(ofOpening: opening.request) != nil else {
            return refuseOnce(index, OnceCall.noWindow)
        }
        if let reason = sessions[index].refusal {
            sessions[index].refusal = nil
            return refuseOnce(index, text: reason)
        }
        if let reason = node.standing.muteReason {
            return refuseOnce(index, text: "CLUSTERDOWN \(reason)")
        }
        guard node.hasDataGroups else {
            node.waiting.block(&sessions[index], now: now.boot)
            return nil
        }
        let groups = node.routes.ids.data
        let group = groups[groups.startIndex + Int(sessions[index].clientID) % groups.count]
        if let refusal = node.diskRefusal(adds: false, in: group) {
            return refuseOnce(index, text: refusal.error)
        }
        guard node.routes[group].byteCount < node.limits.queueBytes else {
            node.waiting.block(&sessions[index], now: now.boot)
            return nil
        }
        sessions[index].blockedSince = nil
        sessions[index].begin(.writes, group)
        enqueue(
            index, group, request.arguments, .sessionOpening, command: UInt16(spec.id),
            isWrite: true, now: now)
        return .started
    }

    private mutating func refuseOnce(_ index: Int, _ error: StaticString) -> NodeCommandStep? {
        .done(node.writeReply(to: &sessions[index]) { $0.error(error) })
    }

    private mutating func refuseOnce(_ index: Int, text: String) -> NodeCommandStep? {
        .done(node.writeReply(to: &sessions[index]) { $0.error(text: text) })
    }
}
