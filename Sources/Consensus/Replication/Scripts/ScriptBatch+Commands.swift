internal import Bytes
internal import Commands
internal import RESP
internal import Scripting
internal import Slots
internal import Store

/// Turns the commands of a batch into log entries, one by one.
extension ScriptBatch {
    enum Beginning {
        /// The command is logged, or its script has begun.
        case logged
        /// It is logged, and the batch must end behind it.
        case ends
        /// The batch must end before it.
        case postponed
    }

    /// Logs an ordinary command, and executes it if a script or a condition behind it may see what it does.
    /// Begins a script otherwise.
    mutating func begin(
        _ command: borrowing LoggedCommand, _ number: UInt64, _ header: RunHeader,
        _ entry: NextEntry, _ waiters: inout Waiters, _ state: inout ReplicatedState
    ) throws(DecodeError) -> Beginning {
        if owesWaiters, !command.flags.contains(.scripted) {
            var overtakes = false
            let isKnown = try entry.forEachWrite(of: command, from: header.origin, state) {
                write, spec, database in
                if waiters.isOvertaken(by: write, spec, database: database, state) {
                    overtakes = true
                }
            }
            if overtakes || !isKnown { return .postponed }
        }
        var flags = command.flags
        let verdict = try entry.verdict(on: command, from: header.origin, at: time, state)
        if verdict == .undecided { return .postponed }
        if verdict == .unchanged { flags.insert(.unchanged) }
        if flags.contains(.scripted) { scriptsLeft -= 1 }
        let random = entries.random(forCommandOf: command.arguments.count + 32)
        let previous = command.after == 0 ? 0 : number - min(command.after, number)
        var isNew = admitted.isNew(number, after: previous, of: header.origin)
        // Replicas will give it back or let it wait, and with it all that its client has sent behind it.
        if isNew, state.returned.contains(previous, of: header.origin) { isNew = false }
        if isNew, command.kind != .step,
            try state.awaitedKeys(of: command, number, from: header.origin) != nil
        {
            isNew = false
        }
        let isIdle = !isNew || !flags.isDisjoint(with: [.abandoned, .growthRefused])
        if !isIdle, flags.contains(.scripted) {
            if let session = onceSession(of: command, state), onceSessions.contains(session) {
                return .postponed
            }
            if try beginTask(command, flags, header, random, state) { return .logged }
        }
        if isNew { admitted.finish(number, of: header.origin) }
        entries.add(
            command, kind: command.kind, flags: flags, command.arguments, number: number, of: header
        )
        if !waiters.isEmpty {
            try waiters.noteFilling(by: command, from: header.origin, entry, state)
        }
        let isSeen = scriptsLeft > 0 || position < lastCondition
        if !isIdle, isSeen, command.kind == .command || command.kind == .transaction,
            flags.isDisjoint(with: [.large, .scripted])
        {
            let continues =
                state.attempt(command, flags, random)
                && state.context.timer?.share?.isPaused != true
            return continues ? .logged : .ends
        }
        if verdict != .changed {
            try entry.notePossibleChanges(by: command, from: header.origin, state)
        }
        if isIdle { return .logged }
        // The speculative execution lacks this command, so it cannot tell what later ones do.
        lastCondition = 0
        return scriptsLeft > 0 ? .ends : .logged
    }

    /// The client session of a SKEIN.ONCE. A session's second script must wait for the next batch,
    /// because whether it is new depends on the first one. (So do all large ones: see `beginTask`.)
    private func onceSession(
        of command: borrowing LoggedCommand, _ state: borrowing ReplicatedState
    ) -> OnceSession? {
        guard command.kind.isOnce, !command.flags.contains(.large) else { return nil }
        var decoder = ArgumentDecoder()
        guard (try? decoder.decode(command.arguments)) != nil else { return nil }
        return OnceSession(decoder.request(over: command.arguments)[1], state.sessionKey)
    }

    /// Returns false if the command will not be executed: replicas find out why.
    private mutating func beginTask(
        _ command: borrowing LoggedCommand, _ flags: LoggedCommand.Flags, _ header: RunHeader,
        _ random: SeededGenerator, _ state: borrowing ReplicatedState
    ) throws(DecodeError) -> Bool {
        guard state.hasSlots(upTo: command.slotsEnd) else { return false }
        guard flags.contains(.large) else {
            var decoder = ArgumentDecoder()
            swap(&decoder, &spareDecoder)
            defer { swap(&decoder, &spareDecoder) }
            _ = try decoder.decode(command.arguments)
            task = makeTask(
                decoder.request(over: command.arguments), command.kind, flags,
                Int(command.database), random, state)
            return task != nil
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
        task = makeTask(
            request, command.kind, flags, Int(command.database), random, state)
        task?.large = reference
        return task != nil
    }

    private mutating func makeTask(
        _ request: Request, _ kind: CommandKind, _ flags: LoggedCommand.Flags, _ database: Int,
        _ random: SeededGenerator, _ state: borrowing ReplicatedState
    ) -> ScriptTask? {
        guard kind.isOnce else {
            guard owns(request, isTransaction: kind.isTransaction, state) else { return nil }
            return ScriptTask(
                request, isTransaction: kind.isTransaction, flags: flags, database: database,
                random: random, reusing: &spareBuffers)
        }
        let command = OnceCall.command(of: request)
        guard
            let once = OnceRequest(request, isTransaction: kind.isTransaction, database: database),
            let session = OnceSession(request[1], state.sessionKey),
            owns(command, isTransaction: kind.isTransaction, state)
        else { return nil }
        guard state.sessions.isNew(session, once.sequence, at: state.context.keyspace.logTime),
            !state.hasExpired(session, for: command, isTransaction: kind.isTransaction)
        else { return nil }
        onceSessions.append(session)
        var task = ScriptTask(
            command, isTransaction: kind.isTransaction, flags: flags, database: database,
            random: random, reusing: &spareBuffers)
        task.once = once
        return task
    }

    private func owns(_ command: Request, isTransaction: Bool, _ state: borrowing ReplicatedState)
        -> Bool
    {
        if isTransaction { return LoggedTransaction.owns(command, state.slots) }
        if state.slots == .all, state.context.movedTenants.isEmpty { return true }
        guard case .found(let spec) = CommandTable.resolve(command) else { return false }
        return state.owns(command, spec)
    }

    /// Logs that a command goes back to its origin, which runs it as a cross-group transaction.
    mutating func logReturn(
        of command: borrowing LoggedCommand, _ number: UInt64, _ header: RunHeader
    ) {
        let reference = command.arguments.extracting(
            first: command.flags.contains(.large) ? .max : 0)
        entries.add(
            command, kind: .returned, flags: command.flags.subtracting([.scripted, .monitored]),
            reference,
            number: number, of: header)
    }

    /// Logs what a command with scripts has led to.
    mutating func log(
        _ task: borrowing ScriptTask, _ command: borrowing LoggedCommand, _ number: UInt64,
        _ header: RunHeader, leader: Origin, _ longRecords: inout UInt64
    ) {
        var record = spareRecord.take()
        defer {
            record.removeAll(keepingCapacityUpTo: ReplicationLimits.idleBufferBytes)
            swap(&record, &spareRecord)
        }
        ScriptRun.encode(
            task.effects, reply: task.reply.bytes.readable, large: task.large, once: task.once,
            into: &record)
        var flags = command.flags.subtracting([.scripted, .monitored, .large])
        guard record.count > ReplicationLimits.recordBytesInEntry else {
            _ = entries.random(forCommandOf: record.count + 32)
            entries.add(
                command, kind: .effects, flags: flags, record.readable, number: number, of: header)
            return
        }
        flags.insert(.large)
        longRecords += 1
        let reference = LargeReference(
            command: ScriptRun.recordNumbers + longRecords, length: UInt64(record.count))
        entries.add(
            fragmentsOf: record.readable, origin: leader, command: reference.command)
        var arguments = ByteBuffer()
        arguments.append(varint: UInt64(leader.node))
        arguments.append(varint: leader.boot)
        reference.encode(into: &arguments)
        _ = entries.random(forCommandOf: arguments.count + 32)
        entries.add(
            command, kind: .effects, flags: flags, arguments.readable, number: number, of: header)
    }
}

extension Waiters {
    /// Takes note of the keys that scripts have written, for clients that wait for elements.
    mutating func noteFilling(
        by effects: borrowing ScriptEffects, from source: UInt16, _ entry: NextEntry,
        _ state: borrowing ReplicatedState
    ) {
        Self.forEach(of: effects) { noteFilling(by: $0, .command, $1, from: source, entry, state) }
    }

    /// Whether a script may have taken elements that an earlier command of the batch has added for waiters.
    func isOvertaken(by effects: borrowing ScriptEffects, _ state: borrowing ReplicatedState)
        -> Bool
    {
        var overtakes = false
        Self.forEach(of: effects) { write, database in
            guard case .found(let spec) = CommandTable.resolve(write), spec.script == nil else {
                return
            }
            if isOvertaken(by: write, spec, database: database, state) { overtakes = true }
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
}
