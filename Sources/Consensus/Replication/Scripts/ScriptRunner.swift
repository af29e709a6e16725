public import Access
public import Bytes
public import Commands
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Scripting
internal import Store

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

/// Runs scripts on a leader: speculatively in a `ScriptBatch` if they may write, and otherwise as reads.
public struct ScriptRunner: ~Copyable {
    /// The Lua instructions that batches may still execute in this turn. The node sets it before `Replica.lead`.
    public var instructions = 0
    /// The users whose permissions scripts have. The node sets it when the replica is created, and when they change.
    public var users = UserTable.initial
    /// Why scripts must not add data now.
    var refusal: GrowthRefusal?
    /// An image was abandoned while a script ran. The speculative execution needs it, so it ends with the batch.
    var abandonsImage = false
    var machine: ScriptMachine
    /// Reused for the command of each task.
    var spareDecoder = ArgumentDecoder()

    /// The batch in progress, while one of its scripts spans several turns.
    private var batch: ScriptBatch? { didSet { isRunning = batch != nil } }
    /// Every turn and every read asks this, and comparing so large an optional with nil takes a call.
    private(set) var isRunning = false
    /// When the script in progress first had to wait for another turn, and its last turn.
    var startedAt: Instant?
    private var seenAt = Instant(nanoseconds: 0)
    /// The script in progress is a function.
    var runsFunction = false
    /// The reply to the script that was killed meanwhile.
    var killedReply: String?
    /// What scripts gave to redis.log in this turn.
    var logLines: [ScriptLogLine] = []
    /// The keyspace events that were recorded before the batch began.
    private var events: KeyspaceEvents?
    /// How many records were too long for an entry.
    private var longRecords: UInt64 = 0

    /// The instructions that scripts may still execute as reads in this turn. Beyond it, they go through the log.
    var readInstructions = ReplicationLimits.scriptInstructionsPerTurn
    /// Reused by scripts that run as reads.
    var readEffects = ScriptEffects()
    var readReply = ReplyWriter()
    private let addressOnly = AddressOnly()

    init(memory: ScriptMemory) { machine = ScriptMachine(memory: memory) }

    mutating func endTurn() { readInstructions = ReplicationLimits.scriptInstructionsPerTurn }

    /// Drops compiled code after SCRIPT FLUSH or FUNCTION FLUSH.
    mutating func dropFlushed(_ state: borrowing ReplicatedState) {
        machine.dropCache(
            ofScripts: state.context.scripts.scriptCount == 0,
            ofFunctions: state.context.scripts.functionCount == 0)
    }

    // MARK: Batches

    /// Begins the speculative execution of the pending commands.
    mutating func beginBatch(
        _ pending: consuming Proposer.Pending, at time: LogTime,
        ceilings: AllocationBudget.Ceilings?, allowance: Int, seed: UInt64, _ entry: NextEntry,
        _ state: inout ReplicatedState
    ) {
        // Only what is applied is an event.
        events = state.context.events.take()
        let allocation = state.context.allocation
        state.context.allocation.beginEntry(with: ceilings)
        state.context.keyspace.beginSpeculation()
        state.context.allocation.speculation = SpeculationMeter()
        state.context.keyspace.logTime = time.time
        state.context.keyspace.ahead = time.ahead
        let scripts = ScriptBatch.scriptCount(in: pending.runs.readable)
        state.context.watched?.beginSpeculation()
        let lastCondition = entry.lastCondition(in: pending.runs.readable, at: time, state)
        batch = ScriptBatch(
            time: time, queuedAt: pending.queuedAt, runs: pending.runs.take(), scriptsLeft: scripts,
            lastCondition: lastCondition,
            entries: BatchEntries(
                time: time, ceilings: ceilings, allowance: allowance,
                entryBytes: ReplicationLimits.batchEntryBytes, seed: seed),
            scripts: state.context.scripts, allocation: allocation)
    }

    /// Continues the batch. Once it is complete, rolls it back and returns it to be proposed.
    mutating func continueBatch(
        now: Instant, _ entry: NextEntry, _ waiters: inout Waiters, _ state: inout ReplicatedState
    ) -> ScriptBatch? {
        guard var batch = batch.take() else { invariantFailed("no batch to continue") }
        do throws(DecodeError) {
            repeat {
                while try advance(&batch, entry, &waiters, &state) {}
            } while batch.task == nil && batch.beginDeferredSteps()
        } catch {
            invariantFailed("a checked run cannot be read: \(error)")
        }
        guard batch.task == nil else {
            startedAt = startedAt ?? now
            seenAt = now
            self.batch = consume batch
            return nil
        }
        batch.entries.closeEntry()
        let lastIndex = entry.index - 1 + LogIndex(batch.entries.entries.count)
        rollBack(batch, proposedUpTo: lastIndex, &state)
        return batch
    }

    /// Abandons the script in progress, because this replica no longer leads, or drops its state.
    mutating func abandon(lastIndex: LogIndex, _ state: inout ReplicatedState) {
        machine.dropCache()
        guard let batch = batch.take() else { return }
        killedReply = nil
        if machine.isRunning { machine.abandon() }
        rollBack(batch, proposedUpTo: lastIndex, &state)
    }

    private mutating func rollBack(
        _ batch: borrowing ScriptBatch, proposedUpTo index: LogIndex, _ state: inout ReplicatedState
    ) {
        state.context.keyspace.endSpeculation()
        state.context.watched?.endSpeculation(proposedUpTo: index)
        state.context.events = events.take()
        state.context.scripts.restore(batch.scripts)
        state.context.allocation = batch.allocation
        if exchange(&abandonsImage, with: false), state.context.keyspace.isImaging {
            state.context.keyspace.abandonImage()
        }
    }

    /// Handles the next command, or continues the script in progress. Returns false when the batch is
    /// complete, or must wait for the next turn.
    private mutating func advance(
        _ batch: inout ScriptBatch, _ entry: NextEntry, _ waiters: inout Waiters,
        _ state: inout ReplicatedState
    ) throws(DecodeError) -> Bool {
        guard let header = try batch.nextHeader(state.deduplication) else { return false }
        var runs = ByteBuffer()
        swap(&runs, &batch.runs)
        defer { swap(&runs, &batch.runs) }
        var reader = ByteReader(runs.readable.extracting(batch.position..<runs.count))
        let command = try LoggedCommand(from: &reader)
        let number = header.first + UInt64(batch.done)
        var continues = true
        if command.kind == .step, batch.scriptsLeft > 0, !command.flags.contains(.large),
            try entry.verdict(on: command, from: header.origin, at: batch.time, state) == nil
        {
            let end = batch.position + reader.offset
            batch.deferStep(
                runs.readable.extracting(batch.position..<end), number: number, of: header)
        } else if command.kind == .step, !batch.deferredSteps.isEmpty {
            // Steps keep their order.
            return false
        } else if batch.task == nil {
            startedAt = nil
            runsFunction = false
            switch try batch.begin(command, number, header, entry, &waiters, &state) {
            case .logged: break
            case .ends: continues = false
            case .postponed: return false
            }
        }
        if var task = batch.task.take() {
            let outcome = run(&task, &state)
            if outcome == .paused {
                batch.task = consume task
                return false
            }
            // The speculative execution is rolled back anyway. The script runs again when the waiters are served.
            if outcome == .finished, batch.owesWaiters, waiters.isOvertaken(by: task.effects, state)
            {
                return false
            }
            // Also when it wrote nothing. A second copy of the command could write, if it ran later.
            batch.admitted.finish(number, of: header.origin)
            if outcome == .returned {
                batch.logReturn(of: command, number, header)
            } else {
                if !waiters.isEmpty {
                    waiters.noteFilling(by: task.effects, from: header.origin.node, entry, state)
                }
                batch.log(task, command, number, header, leader: entry.leader, &longRecords)
            }
            task.recycle(into: &batch.spareBuffers)
            // What a script did that has failed as a whole is still in the speculative execution. And reads and replies wait for the
            // batch, so it ends once it has taken more than one turn.
            continues = outcome == .finished && startedAt == nil
        }
        batch.position += reader.offset
        batch.done += 1
        batch.owesWaiters = waiters.hasFilledQueues
        return continues && batch.entries.byteCount < ReplicationLimits.batchBytesMax
    }

    // MARK: The script in progress

    /// What has been running for longer than `limit`; nil if nothing has.
    public func script(runningLongerThan limit: Interval, now: Instant) -> RunningScript? {
        guard isRunning, let start = startedAt, now - start > limit else { return nil }
        return runsFunction ? .function : .script
    }

    /// Takes what scripts gave to redis.log in this turn.
    public mutating func takeLogLines() -> [ScriptLogLine] {
        defer { logLines = [] }
        return logLines
    }

    /// The command that runs the script in progress.
    public mutating func commandOfScript() -> [[UInt8]] {
        guard var batch = self.batch.take(), let task = batch.task.take() else {
            invariantFailed("no command runs a script")
        }
        let command = task.command
        batch.task = consume task
        self.batch = consume batch
        return command
    }

    /// Kills the script if a read asks for that, and replies at once to reads about it. False for all other reads:
    /// they wait for the script's end, also SCRIPT KILL.
    mutating func replyDuringScript(
        _ command: borrowing LoggedCommand, _ sequence: UInt64, from origin: Origin,
        _ queue: OriginQueue, stream: UInt64, _ state: inout ReplicatedState,
        _ delivery: inout Delivery
    ) -> Bool {
        var decoder = ArgumentDecoder()
        guard (try? decoder.decode(command.arguments)) != nil else { return false }
        let request = decoder.request(over: command.arguments)
        let isOfFunctions = request.matches(0, "function")
        guard request.count == 2, isOfFunctions || request.matches(0, "script") else {
            return false
        }
        let isKill = request.matches(1, "kill")
        if isKill, isOfFunctions == runsFunction {
            killScript(&state)
            return false
        }
        guard isKill || (request.matches(1, "stats") && runsFunction) else { return false }
        let start = state.context.reply.bytes.count
        state.context.prepare(command.flags, database: Int(command.database))
        state.context.reply.limitReply(to: delivery.budget.replyLimit)
        if isKill {
            let running: RunningScript = runsFunction ? .function : .script
            state.context.reply.error(running.busyError)
        } else {
            let since = startedAt ?? seenAt
            let running = RunningFunction(
                command: commandOfScript(),
                milliseconds: (seenAt - since).milliseconds)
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
    private mutating func killScript(_ state: inout ReplicatedState) {
        guard machine.isRunning else { return }
        killedReply = machine.kill().text
        state.context.hasKilledScript = true
    }
}
