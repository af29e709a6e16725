internal import Bytes
internal import Commands
internal import Configuration
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing

/// Overload: a command that could not be answered in time is refused on arrival, before it is
/// queued, so it is certainly not executed. Serving it late would take time from commands that can
/// still be served in time, until none can.
///
/// The measure is the wait that a command has before it, at the rate at which its queue is answered
/// (`AnswerRate`), compared with `queue-wait-limit`. A client's own commands do not count: a long
/// pipeline on one connection is slowed down by that connection, as always, and none of it is
/// refused.
///
/// Only pipelines deeper than `EngineLimits.shallowPipeline` are refused. A client that waits for
/// each answer slows down by itself, and an application that has never seen such an error takes it
/// for a crash. So clients of this kind wait, up to `request-timeout`, whatever the load is.
///
/// Replies are in order. So when a command is refused behind others of its connection, the client
/// hears of it when those are answered. Until then the commands that follow are refused, too,
/// because they must not be queued before the reply of the refused one.
extension Dispatcher {
    static let overloadError: StaticString =
        "TRYAGAIN Too many commands are waiting, this one was not executed"

    /// Whether a command of the session would wait too long in a queue of the group.
    func isOverloaded(
        _ group: GroupID, _ queue: OriginQueue, _ session: borrowing Session,
        _ router: borrowing Router, _ context: borrowing NodeContext
    ) -> Bool {
        guard context.configuration.queueWaitLimit > .seconds(0) else { return false }
        let own = session.pipeline.underWay.count(queue, group)
        guard own >= EngineLimits.shallowPipeline else { return false }
        guard
            let wait = router.routes[group].expectedWait(queue, without: own, now: context.now.boot)
        else {
            return false
        }
        return wait > context.configuration.queueWaitLimit
    }

    /// Refuses the session's next command, because it would have to wait too long.
    func refuseOverload(_ session: inout Session, _ spec: CommandSpec, _ context: inout NodeContext)
        -> Step
    {
        guard session.leaseMark == nil else { return .wait }
        if session.pipeline.wait == .nothing {
            context.diagnostics.count(.overloadRefusals)
            return answerInPlace(&session, spec, isRejection: true, &context) {
                $0.error(Self.overloadError)
            }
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
    /// Whether commands may follow others in flight. Not after CLIENT REPLY SKIP, which is about
    /// one command.
    var mayPipeline: Bool { replyMode == .on || replyMode == .off }

    /// Whether commands may be refused behind those in flight.
    var mayRefuseBehind: Bool {
        guard replyMode == .on else { return false }
        switch pipeline.wait {
        case .answers: return true
        case .nothing, .gather, .replicas, .largeCommand, .transaction, .subscription, .elements,
            .coordinatedElements:
            return false
        }
    }

    /// Writes the replies of the refused commands, now that everything before them is answered.
    mutating func answerRefused() {
        for _ in 0..<pipeline.refusedBehind {
            output.append(UInt8(ascii: "-"))
            output.append(Dispatcher.overloadError)
            output.append("\r\n")
        }
        pipeline.refusedBehind = 0
    }
}
