internal import Bytes
internal import Commands
internal import Configuration
internal import RESP
internal import Raft
internal import Replication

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
extension NodeState {
    static let overloadError: StaticString =
        "TRYAGAIN Too many commands are waiting, this one was not executed"

    /// Whether a command of the session would wait too long in a queue of the group.
    func isOverloaded(
        _ group: GroupID, _ queue: OriginQueue, _ session: borrowing Session, now: ClockReading
    ) -> Bool {
        guard configuration.queueWaitLimit > .seconds(0) else { return false }
        let own = session.underWay.count(queue, group)
        guard own >= EngineLimits.shallowPipeline else { return false }
        guard let wait = routes[group].expectedWait(queue, without: own, now: now.boot) else {
            return false
        }
        return wait > configuration.queueWaitLimit
    }

    /// Refuses the session's next command, because it would have to wait too long.
    mutating func refuseOverload(_ session: inout Session, _ spec: CommandSpec) -> Step {
        guard session.leaseMark == nil else { return .wait }
        if session.wait == .nothing {
            diagnostics.count(.overloadRefusals)
            return answerInPlace(&session, spec, isRejection: true) {
                $0.error(Self.overloadError)
            }
        }
        guard session.refusedBehind < limits.sessionInFlight, session.mayRefuseBehind else {
            return .wait
        }
        diagnostics.count(.overloadRefusals)
        session.refusedBehind += 1
        diagnostics.commands.refusedBehind(spec.id)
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
        switch wait {
        case .answers: return true
        case .nothing, .gather, .replicas, .largeCommand, .transaction, .subscription, .elements,
            .coordinatedElements:
            return false
        }
    }

    /// Writes the replies of the refused commands, now that everything before them is answered.
    mutating func answerRefused() {
        for _ in 0..<refusedBehind {
            output.append(UInt8(ascii: "-"))
            output.append(NodeState.overloadError)
            output.append("\r\n")
        }
        refusedBehind = 0
    }
}
