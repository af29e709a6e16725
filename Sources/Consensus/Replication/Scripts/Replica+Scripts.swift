public import Access
internal import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Scripting
internal import Store

/// What became of the commands that wait for the next entry.
enum RunsOutcome { case proposed, refused, waiting }

/// Runs scripts, as leader.
extension Replica {
    /// Whether scripts wait, or one runs. The leader proposes nothing else then.
    public var isHeldByScripts: Bool { proposals.hasScripts || proposals.hasBatch }

    /// Sets the users whose permissions scripts have. Call it when the replica is created, and when they change.
    public mutating func adopt(_ users: UserTable) { proposals.users = users }

    /// Everything that may have changed keys is applied.
    var isSettled: Bool {
        core.committedInTerm && hasState && state.failure == nil && state.applied == core.commit
            && state.applied >= proposals.lastChange
    }

    /// Goes on with the scripts that wait, and proposes what they lead to.
    mutating func proposeScripts(_ moment: Moment) -> RunsOutcome {
        var batch: ScriptBatch
        if let open = proposals.batch.take() {
            batch = open
        } else {
            guard isSettled, !loadAheadOfScripts(), let time = logTime(at: moment) else {
                return .waiting
            }
            batch = beginBatch(at: time, ceilings: ceilings(moment))
        }
        var instructions = scriptInstructions
        defer { scriptInstructions = instructions }
        do throws(DecodeError) {
            repeat {
                while try proceed(&batch, &instructions) {}
            } while batch.task == nil && batch.beginDeferredSteps()
        } catch {
            invariantFailed("a checked run cannot be read: \(error)")
        }
        guard batch.task == nil else {
            proposals.scriptStartedAt = proposals.scriptStartedAt ?? moment.now
            proposals.scriptSeenAt = moment.now
            proposals.batch = consume batch
            return .waiting
        }
        return finish(batch, moment)
    }

    private mutating func beginBatch(at time: LogTime, ceilings: AllocationBudget.Ceilings?)
        -> ScriptBatch
    {
        var runs = proposals.runs.take()
        proposals.hasScripts = false
        let queuedAt = proposals.queuedAt.take()
        // Only what is applied is an event.
        proposals.events = state.context.events
        state.context.events = nil
        let allocation = state.context.allocation
        state.context.allocation.beginEntry(with: ceilings)
        state.context.keyspace.beginSpeculation()
        state.context.allocation.speculation = SpeculationMeter()
        state.context.keyspace.logTime = max(time.time, proposals.newestTime)
        state.context.keyspace.ahead = time.ahead
        let time = LogTime(time: state.context.keyspace.logTime, ahead: time.ahead)
        let scripts = ScriptBatch.scriptCount(in: runs.readable)
        state.context.changes?.beginSpeculation()
        let lastCondition = lastCondition(in: runs.readable, at: time)
        return ScriptBatch(
            time: time, queuedAt: queuedAt, runs: runs.take(), scriptsLeft: scripts,
            lastCondition: lastCondition,
            entries: BatchEntries(
                time: time, ceilings: ceilings, entryBytes: ReplicationLimits.batchEntryBytes,
                seed: random.next()),
            scripts: state.context.scripts, allocation: allocation)
    }

    /// Takes the speculative execution back.
    private mutating func endSpeculation(of batch: borrowing ScriptBatch) {
        state.context.keyspace.endSpeculation()
        state.context.events = proposals.events.take()
        state.context.scripts.restore(batch.scripts)
        state.context.allocation = batch.allocation
        guard proposals.abandonsImage else { return }
        proposals.abandonsImage = false
        abandonImage()
    }

    /// Proposes a batch as a whole. What is left of it waits for the next one.
    private mutating func finish(_ batch: consuming ScriptBatch, _ moment: Moment) -> RunsOutcome {
        endSpeculation(of: batch)
        batch.entries.closeEntry()
        var rest = batch.rest()
        rest.append(proposals.runs.readable)
        proposals.runs = rest
        // Only a batch can divide them among several entries.
        proposals.hasScripts =
            proposals.runs.count > ReplicationLimits.batchEntryBytes
            || ScriptBatch.scriptCount(in: proposals.runs.readable) > 0
        let queuedAt = proposals.queuedAt
        proposals.queuedAt = batch.queuedAt
        let before = core.lastIndex
        state.context.changes?.endSpeculation(
            proposedUpTo: before + LogIndex(batch.entries.entries.count))
        for at in batch.entries.entries.indices {
            let (kind, payload) = batch.entries.entries[at]
            guard propose(kind, payload.span, mustFit: false, moment) else {
                waiters.delayChecks(until: core.lastIndex, since: before)
                refuseRuns()
                return .refused
            }
        }
        waiters.delayChecks(until: core.lastIndex, since: before)
        proposals.queuedAt = proposals.runs.isEmpty ? nil : queuedAt ?? moment.now
        // Right behind the entries that fill their keys, so that no later write takes the elements.
        proposeWaiters(moment)
        return .proposed
    }

    /// The core accepts no entry: the origins must send everything again.
    mutating func refuseRuns() {
        proposals.runs.removeAll(keepingCapacityUpTo: 1 << 20)
        proposals.hasScripts = false
        proposals.queuedAt = nil
        proposals.retried = [:]
        proposals.isRefusing = true
        proposals.mustTellRefusal = true
    }

    /// Gives up the script that runs, because this replica does not lead any more, or gives up its state.
    mutating func abandonScripts() {
        machine.dropCache()
        guard let batch = proposals.batch.take() else { return }
        proposals.killedReply = nil
        if machine.isRunning { machine.abandon() }
        endSpeculation(of: batch)
        state.context.changes?.endSpeculation(proposedUpTo: core.lastIndex)
    }

    // MARK: The commands of a batch

    /// Handles the next command, or goes on with the script in progress. Returns false when the batch is
    /// complete, or must wait for the next turn.
    private mutating func proceed(_ batch: inout ScriptBatch, _ instructions: inout Int)
        throws(DecodeError) -> Bool
    {
        guard let header = try batch.nextHeader(state.deduplication) else { return false }
        var runs = ByteBuffer()
        swap(&runs, &batch.runs)
        defer { swap(&runs, &batch.runs) }
        var reader = ByteReader(runs.readable.extracting(batch.position..<runs.count))
        let command = try LoggedCommand(from: &reader)
        let number = header.first + UInt64(batch.done)
        var goesOn = true
        if command.kind == .step, batch.scriptsLeft > 0, !command.flags.contains(.large),
            try verdict(on: command, from: header.origin, at: batch.time) == nil
        {
            let end = batch.position + reader.offset
            batch.deferStep(
                runs.readable.extracting(batch.position..<end), number: number, of: header)
        } else if command.kind == .step, !batch.deferredSteps.isEmpty {
            // Steps keep their order.
            return false
        } else if batch.task == nil {
            proposals.scriptStartedAt = nil
            proposals.runsFunction = false
            switch try begin(command, number, header, &batch) {
            case .logged: break
            case .ends: goesOn = false
            case .postponed: return false
            }
        }
        if var task = batch.task.take() {
            let outcome = run(&task, &instructions)
            if outcome == .paused {
                batch.task = consume task
                return false
            }
            // The speculative execution is rolled back anyway. The script runs again when the waiters are served.
            if outcome == .finished, batch.owesWaiters, overtakesWaiters(task.effects) {
                return false
            }
            // Also when it wrote nothing. A second copy of the command could write, if it ran later.
            batch.admitted.finish(number, of: header.origin)
            if outcome == .returned {
                logReturn(of: command, number, header, &batch)
            } else {
                log(task, command, number, header, &batch)
            }
            // What a script did that has failed as a whole is still in the speculative execution.
            goesOn = outcome == .finished
        }
        batch.position += reader.offset
        batch.done += 1
        batch.owesWaiters = waiters.hasFilledQueues
        return goesOn && batch.entries.byteCount < ReplicationLimits.batchBytesMax
    }

    private enum Beginning {
        /// The command is logged, or its script has begun.
        case logged
        /// It is logged, and the batch must end behind it.
        case ends
        /// The batch must end before it.
        case postponed
    }

    /// Logs an ordinary command, and executes it if a script or a condition behind it may see what it does.
    /// Begins a script otherwise.
    private mutating func begin(
        _ command: borrowing LoggedCommand, _ number: UInt64, _ header: RunHeader,
        _ batch: inout ScriptBatch
    ) throws(DecodeError) -> Beginning {
        if batch.owesWaiters, !command.flags.contains(.scripted) {
            var overtakes = false
            let isKnown = try forEachWrite(of: command, from: header.origin) {
                write, spec, database in
                if overtakesWaiters(write, spec, database: database) { overtakes = true }
            }
            if overtakes || !isKnown { return .postponed }
        }
        var flags = command.flags
        let verdict = try verdict(on: command, from: header.origin, at: batch.time)
        if verdict == .undecided { return .postponed }
        if verdict == .unchanged { flags.insert(.unchanged) }
        if flags.contains(.scripted) { batch.scriptsLeft -= 1 }
        let random = batch.entries.random(forCommandOf: command.arguments.count + 32)
        let previous = command.after == 0 ? 0 : number - min(command.after, number)
        var isNew = batch.admitted.isNew(number, after: previous, of: header.origin)
        // Replicas will give it back or let it wait, and with it all that its client has sent behind it.
        if isNew, state.returned.contains(previous, of: header.origin) { isNew = false }
        if isNew, command.kind != .step,
            try state.awaitedKeys(of: command, number, from: header.origin) != nil
        {
            isNew = false
        }
        let isIdle = !isNew || !flags.isDisjoint(with: [.abandoned, .growthRefused])
        if !isIdle, flags.contains(.scripted) {
            if let session = onceSession(of: command), batch.onceSessions.contains(session) {
                return .postponed
            }
            if try beginTask(command, flags, header, random, &batch) { return .logged }
        }
        if isNew { batch.admitted.finish(number, of: header.origin) }
        batch.entries.add(
            command, kind: command.kind, flags: flags, command.arguments, number: number, of: header
        )
        if !waiters.isEmpty { try noteFilling(by: command, from: header.origin) }
        let isSeen = batch.scriptsLeft > 0 || batch.position < batch.lastCondition
        if !isIdle, isSeen, command.kind == .command || command.kind == .transaction,
            flags.isDisjoint(with: [.large, .scripted])
        {
            return state.attempt(command, flags, random) ? .logged : .ends
        }
        if verdict != .changed { try notePossibleChanges(by: command, from: header.origin) }
        if isIdle { return .logged }
        // The speculative execution lacks this command, so it cannot tell what later ones do.
        batch.lastCondition = 0
        return batch.scriptsLeft > 0 ? .ends : .logged
    }

    /// The client session of a SKEIN.ONCE. A session's second script must wait for the next batch,
    /// because whether it is new depends on the first one. (So do all large ones: see `beginTask`.)
    private func onceSession(of command: borrowing LoggedCommand) -> OnceSession? {
        guard command.kind.isOnce, !command.flags.contains(.large) else { return nil }
        var decoder = ArgumentDecoder()
        guard (try? decoder.decode(command.arguments)) != nil else { return nil }
        return OnceSession(decoder.request(over: command.arguments)[1], state.sessionKey)
    }

    /// Returns false if the command will not be executed: replicas find out why.
    private mutating func beginTask(
        _ command: borrowing LoggedCommand, _ flags: LoggedCommand.Flags, _ header: RunHeader,
        _ random: SeededGenerator, _ batch: inout ScriptBatch
    ) throws(DecodeError) -> Bool {
        guard state.hasSlots(upTo: command.slotsEnd) else { return false }
        guard flags.contains(.large) else {
            var decoder = ArgumentDecoder()
            _ = try decoder.decode(command.arguments)
            batch.task = task(
                decoder.request(over: command.arguments), command.kind, flags,
                Int(command.database), random, &batch.onceSessions)
            return batch.task != nil
        }
        let reference = try LargeReference(decoding: command.arguments)
        guard let bytes = state.reassembly.copy(origin: header.origin, reference) else {
            return false
        }
        var parser = RequestParser(limits: ReplicatedState.anyLength)
        guard parser.parse(bytes.readable) == .request, parser.consumed == bytes.count else {
            return false
        }
        let request = parser.request(over: bytes.readable)
        guard command.kind.version(for: request) != nil, command.kind.runsScript(request) else {
            return false
        }
        batch.task = task(
            request, command.kind, flags, Int(command.database), random, &batch.onceSessions)
        batch.task?.large = reference
        return batch.task != nil
    }

    private func task(
        _ request: Request, _ kind: CommandKind, _ flags: LoggedCommand.Flags, _ database: Int,
        _ random: SeededGenerator, _ onceSessions: inout [OnceSession]
    ) -> ScriptTask? {
        guard kind.isOnce else {
            guard owns(request, isTransaction: kind.isTransaction) else { return nil }
            return ScriptTask(
                request, isTransaction: kind.isTransaction, flags: flags, database: database,
                random: random)
        }
        let command = OnceCall.command(of: request)
        guard
            let once = OnceRequest(request, isTransaction: kind.isTransaction, database: database),
            let session = OnceSession(request[1], state.sessionKey),
            owns(command, isTransaction: kind.isTransaction)
        else { return nil }
        guard state.sessions.isNew(session, once.sequence, at: state.context.keyspace.logTime)
        else {
            return nil
        }
        onceSessions.append(session)
        var task = ScriptTask(
            command, isTransaction: kind.isTransaction, flags: flags, database: database,
            random: random)
        task.once = once
        return task
    }

    private func owns(_ command: Request, isTransaction: Bool) -> Bool {
        if isTransaction { return LoggedTransaction.owns(command, state.slots) }
        guard case .found(let spec) = CommandTable.resolve(command) else { return false }
        return ReplicatedState.owns(command, spec, state.slots)
    }

    /// Takes note of the keys that scripts have written, for clients that wait for elements.
    private mutating func noteEffects(_ effects: borrowing ScriptEffects) {
        Self.forEach(of: effects) { noteFilling(by: $0, .command, $1) }
    }

    private func overtakesWaiters(_ effects: borrowing ScriptEffects) -> Bool {
        var overtakes = false
        Self.forEach(of: effects) { write, database in
            guard case .found(let spec) = CommandTable.resolve(write), spec.script == nil else {
                return
            }
            if overtakesWaiters(write, spec, database: database) { overtakes = true }
        }
        return overtakes
    }

    /// Calls `body` with each write of a script, and its database.
    private static func forEach(of effects: borrowing ScriptEffects, _ body: (Request, Int) -> Void)
    {
        var reader = ByteReader(effects.bytes.readable)
        var decoder = ArgumentDecoder()
        do throws(DecodeError) {
            for _ in 0..<effects.count {
                let database = Int(try reader.read(UInt8.self))
                _ = try reader.readBytes(ScriptRun.effectHeadBytes - 1)
                let left = reader.remaining
                var ahead = reader
                let length = try decoder.decode(try ahead.readBytes(left))
                let request = decoder.request(over: try reader.readBytes(length))
                body(request, database)
            }
        } catch {
            invariantFailed("a script's effects cannot be read: \(error)")
        }
    }

    /// Logs that a command goes back to its origin, which runs it as a cross-group transaction.
    private func logReturn(
        of command: borrowing LoggedCommand, _ number: UInt64, _ header: RunHeader,
        _ batch: inout ScriptBatch
    ) {
        let reference = command.arguments.extracting(
            first: command.flags.contains(.large) ? .max : 0)
        batch.entries.add(
            command, kind: .returned, flags: command.flags.subtracting([.scripted, .monitored]),
            reference,
            number: number, of: header)
    }

    /// Logs what a command with scripts has led to.
    private mutating func log(
        _ task: borrowing ScriptTask, _ command: borrowing LoggedCommand, _ number: UInt64,
        _ header: RunHeader, _ batch: inout ScriptBatch
    ) {
        if !waiters.isEmpty { noteEffects(task.effects) }
        var record = ByteBuffer()
        ScriptRun.encode(
            task.effects, reply: task.reply.bytes.readable, large: task.large, once: task.once,
            into: &record)
        var flags = command.flags.subtracting([.scripted, .monitored, .large])
        guard record.count > ReplicationLimits.recordBytesInEntry else {
            _ = batch.entries.random(forCommandOf: record.count + 32)
            batch.entries.add(
                command, kind: .effects, flags: flags, record.readable, number: number, of: header)
            return
        }
        flags.insert(.large)
        proposals.longRecords += 1
        let reference = LargeReference(
            command: ScriptRun.recordNumbers + proposals.longRecords, length: UInt64(record.count))
        batch.entries.add(
            fragmentsOf: record.readable, origin: delivery.here, command: reference.command)
        var arguments = ByteBuffer()
        arguments.append(varint: UInt64(delivery.here.node))
        arguments.append(varint: delivery.here.boot)
        reference.encode(into: &arguments)
        _ = batch.entries.random(forCommandOf: arguments.count + 32)
        batch.entries.add(
            command, kind: .effects, flags: flags, arguments.readable, number: number, of: header)
    }
}
