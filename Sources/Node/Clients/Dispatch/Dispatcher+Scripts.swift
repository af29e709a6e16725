internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing

/// Scripts that do not write are reads: see `ScriptRunner+Reads`.
extension Dispatcher {
    /// Sends EVAL, EVALSHA, FCALL or a read-only variant as a read if it is likely to be one, and otherwise as a write.
    mutating func sendScript(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        mayRead: Bool, _ router: inout Router, _ replicas: inout LocalReplicas,
        _ context: inout NodeContext
    ) -> Step {
        let slot = spec.flags.contains(.readonly) ? nil : ScriptHabits.slot(of: request)
        // A script that may write is refused when memory is short, whether it does or not.
        var isRead =
            slot.map { habits.isRead($0) && context.growthRefusal(in: group) == nil } ?? true
        // Reads have no flag that asks for the trace of a script's calls.
        if !monitors.isEmpty
            || encodedArgumentsCount(of: request) > context.limits.inlineCommandBytes
        {
            isRead = false
        }
        if isRead, session.pipeline.wait == .nothing, replicas.contains(group),
            replicas[group].canReadByLease(now: context.now.boot, liveness: context.liveness)
        {
            guard mayRead else { return .held }
            if readInPlace(&session, request, spec, group: group, &replicas, &context) {
                return .done
            }
            if let slot { habits.noteMiss(slot) }
        } else if isRead, session.pipeline.inProgress.count(.writes, group) == 0 {
            return queueRead(&session, request, spec, group: group, &router, replicas, &context)
        }
        let ticket = session.pipeline.nextTicket
        let step = queueWrite(
            &session, request, spec, runsScript: true, group: group, &router, &context)
        if case .done = step, let slot, session.pipeline.inFlight == 1 {
            session.pipeline.observedScript = (slot, ticket)
        }
        return step
    }

    /// Reports and removes what precedes the reply of a script that was read in place.
    ///
    /// - Parameter start: where that begins in the session's output.
    mutating func takeAnnouncement(
        from start: Int, of session: inout Session, _ context: inout NodeContext
    ) {
        guard
            Announcement.bytes(aheadOf: session.output.readable.extracting(droppingFirst: start))
                > 0
        else { return }
        let bytes = session.output.readable.extracting(droppingFirst: start).copied
        let ahead = Announcement.bytes(aheadOf: bytes.span)
        session.output.truncate(to: start)
        session.output.append(bytes.span.extracting(droppingFirst: ahead))
        announce(bytes.span.extracting(first: ahead), within: nil, &context)
        auditScriptCalls(of: &session, &context)
    }

    /// Records the denials and calls that `announce` has collected.
    mutating func auditScriptCalls(of session: inout Session, _ context: inout NodeContext) {
        for denial in exchange(&gate.scriptDenials, with: []) {
            note(denial, in: "lua", of: &session, &context)
        }
        for count in exchange(&gate.scriptCalls, with: []) {
            gate.audit.record(count, of: session.audited, context)
            OperatorActions.log(count, of: session.audited, &context)
        }
    }
}
