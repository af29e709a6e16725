public import Bytes
public import Commands
internal import PeerProtocol
internal import RESP
internal import Scripting

/// What spans several turns, and so can be killed. The numbers are part of the peer protocol.
public enum RunningScript: UInt8, Sendable {
    case script = 1
    case function = 2

    /// The error for everybody else, with the texts of redis-server 7.0.
    public var busyError: StaticString {
        switch self {
        case .script:
            "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
        case .function:
            "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
        }
    }
}

/// The script that spans several turns: what others may ask about it, and how it is killed.
extension Replica {
    /// Whether a script spans several turns: the replica's state is not to be looked at meanwhile, and the
    /// next turn should begin at once.
    public var isRunningScript: Bool { proposals.hasBatch }

    /// What has been running for longer than `limit`; nil if nothing has.
    public func script(runningLongerThan limit: Interval, now: Instant) -> RunningScript? {
        guard isRunningScript, let start = proposals.scriptStartedAt, now - start > limit else {
            return nil
        }
        return proposals.runsFunction ? .function : .script
    }

    /// Takes what scripts gave to redis.log in this turn.
    public mutating func takeLogLines() -> [ScriptLogLine] {
        defer { proposals.logLines = [] }
        return proposals.logLines
    }

    /// The command that runs it.
    public mutating func commandOfScript() -> [[UInt8]] {
        guard var batch = proposals.batch.take(), let task = batch.task.take() else {
            invariantFailed("no command runs a script")
        }
        let command = task.command
        batch.task = consume task
        proposals.batch = consume batch
        return command
    }

    /// Kills the script if a read asks for that, and answers at once what concerns it. False for all other reads:
    /// they wait for the script's end, also SCRIPT KILL.
    mutating func replyDuringScript(
        _ command: borrowing LoggedCommand, _ sequence: UInt64, from origin: Origin,
        _ queue: OriginQueue, stream: UInt64
    ) -> Bool {
        var decoder = ArgumentDecoder()
        guard (try? decoder.decode(command.arguments)) != nil else { return false }
        let request = decoder.request(over: command.arguments)
        let isOfFunctions = request.matches(0, "function")
        guard request.count == 2, isOfFunctions || request.matches(0, "script") else {
            return false
        }
        let isKill = request.matches(1, "kill")
        if isKill, isOfFunctions == proposals.runsFunction {
            killScript()
            return false
        }
        guard isKill || (request.matches(1, "stats") && proposals.runsFunction) else {
            return false
        }
        let start = state.context.reply.bytes.count
        state.context.prepare(command.flags, database: Int(command.database))
        state.context.reply.limitReply(to: delivery.replyLimit)
        if isKill {
            let running: RunningScript = proposals.runsFunction ? .function : .script
            state.context.reply.error(running.busyError)
        } else {
            let since = proposals.scriptStartedAt ?? proposals.scriptSeenAt
            let running = RunningFunction(
                command: commandOfScript(),
                milliseconds: (proposals.scriptSeenAt - since).milliseconds)
            Functions.writeStats(running, state.context.scripts, to: &state.context.reply)
        }
        delivery.replies.append(
            CommandReply(
                origin: origin, sequence: sequence, status: .complete, queue: queue,
                order: ReadOrder(command, sequence, stream: stream), start: start,
                count: state.context.reply.bytes.count - start))
        return true
    }

    /// Ends the script that runs, for SCRIPT KILL. Its client gets an error, and nothing has happened.
    private mutating func killScript() {
        guard machine.isRunning else { return }
        proposals.killedReply = machine.kill().text
        state.context.hasKilledScript = true
    }
}
