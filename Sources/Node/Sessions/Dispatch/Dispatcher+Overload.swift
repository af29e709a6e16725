internal import Bytes
internal import Commands
internal import NodeCore
internal import Raft
internal import Replication
internal import Routing

/// Load shedding, which is off by default: a command that cannot be served in time is refused on arrival, before it is queued, so it is
/// certainly not executed. Serving it late would delay commands that can still be served in time, until none can.
///
/// A command's expected wait, estimated from its queue's reply rate (`ReplyRate`), is compared with `queue-wait-limit`.
/// The client's own commands do not count: a long pipeline on one connection is throttled by backpressure on the
/// connection, and none of it is refused.
///
/// Only pipelines deeper than `EngineLimits.shallowPipeline` are refused. A client that waits for each reply throttles
/// itself, and an application that has never seen this error treats it as a crash. So such clients wait, whatever
/// the load.
///
/// Replies are ordered, so the error for a refused command is sent only after the replies to the connection's earlier
/// commands. Until then, later commands are refused too, because they must not be queued ahead of the error.
extension Dispatcher {
    static let overloadError: StaticString =
        "TRYAGAIN Too many commands are waiting, this one was not executed"

    /// Whether a command of the session would wait too long in a queue of the group.
    func isOverloaded(
        _ group: GroupID, _ queue: OriginQueue, _ session: borrowing Session,
        _ router: borrowing Router, _ context: borrowing NodeContext
    ) -> Bool {
        guard context.queueWaitLimit > .seconds(0) else { return false }
        let own = session.pipeline.inProgress.count(queue, group)
        guard own >= EngineLimits.shallowPipeline else { return false }
        guard
            let wait = router.routes[group].expectedWait(queue, without: own, now: context.now.boot)
        else {
            return false
        }
        return wait > context.queueWaitLimit
    }

    /// Refuses the session's next command, because it would have to wait too long.
    func refuseOverload(_ session: inout Session, _ spec: CommandSpec, _ context: inout NodeContext)
        -> Step
    {
        guard session.leaseMark == nil else { return .wait }
        if session.pipeline.wait == .nothing {
            context.diagnostics.count(.overloadRefusals)
            return reject(&session, spec, Self.overloadError, &context)
        }
        guard session.pipeline.refusedBehind < context.limits.sessionInFlight,
            session.mayRefuseBehind
        else {
            return .wait
        }
        context.diagnostics.count(.overloadRefusals)
        session.pipeline.refusedBehind += 1
        context.diagnostics.commands.refusedBehind(spec.id)
        return .done
    }
}

extension Session {
    /// Whether commands may be pipelined. False after CLIENT REPLY SKIP, which applies to exactly one command.
    var mayPipeline: Bool { replyMode == .on || replyMode == .off }

    /// Whether commands may be refused behind those in flight.
    var mayRefuseBehind: Bool { replyMode == .on && pipeline.wait == .replies }

    /// Writes the errors for the refused commands, once all earlier replies are written.
    mutating func rejectRefused() {
        for _ in 0..<pipeline.refusedBehind {
            output.append(UInt8(ascii: "-"))
            output.append(Dispatcher.overloadError)
            output.append("\r\n")
        }
        pipeline.refusedBehind = 0
    }
}
