internal import Access
internal import Bytes
internal import Commands
internal import RESP
internal import Scripting
internal import Slots
internal import Store

/// Executes the commands with scripts one by one, within the speculative execution of their batch.
extension ScriptRunner {
    enum TaskOutcome {
        case finished
        /// It continues in the next turn.
        case paused
        /// It was killed, or has exceeded a limit. Nothing of it will happen.
        case failed
        /// It needs keys that are locked or in other groups, or a script that only other groups may have. Nothing of it happens here.
        case returned
    }

    /// What it costs to hash and copy a command before its script begins.
    private static let bytesPerInstruction = 4

    /// Continues a command.
    mutating func run(_ task: inout ScriptTask, _ state: inout ReplicatedState) -> TaskOutcome {
        if let reply = killedReply.take() { return fail(&task, with: reply) }
        if task.next == 0, task.sample == nil, state.sampler.countCommand() {
            task.sample = state.sampler.beginSample()
        }
        swap(&state.context.reply, &task.reply)
        let start = state.context.timer?.now
        let isDone = execute(&task, &state)
        if let start, let timer = state.context.timer {
            let time = timer.now - start
            timer.share?.charge(time)
            task.time = task.time + time
            if isDone { timer.add(charged: task.time, to: task.costKey) }
        }
        swap(&state.context.reply, &task.reply)
        if !task.effects.lines.isEmpty { task.effects.takeLines(into: &logLines) }
        if task.remote?.question != nil {
            machine.abandon()
            return .returned
        }
        if task.needsOtherGroups { return .returned }
        if let reason = task.abortReason { return fail(&task, with: reason) }
        guard isDone else { return .paused }
        if let sample = task.sample { state.sampler.finish(sample) }
        if task.reply.isCut {
            return fail(&task, with: "ERR The reply of the script is too long")
        }
        if task.effects.byteCount > ScriptEffects.bytesMax {
            return fail(&task, with: ScriptEffects.tooLongError)
        }
        return .finished
    }

    private func fail(_ task: inout ScriptTask, with error: String) -> TaskOutcome {
        task.effects.removeAll()
        task.reply.bytes.removeAll()
        task.reply.bytes.append("-\(error)\r\n")
        return .failed
    }

    /// Returns false if a script is not finished.
    private mutating func execute(_ task: inout ScriptTask, _ state: inout ReplicatedState) -> Bool
    {
        var arguments = ByteBuffer()
        swap(&arguments, &task.arguments)
        defer { swap(&arguments, &task.arguments) }
        state.context.mode = .apply
        state.context.allocation.enforcement = .hard
        defer { state.context.allocation.enforcement = .both }
        state.context.prepare(task.flags, database: task.database)
        var decoder = ArgumentDecoder()
        swap(&decoder, &spareDecoder)
        defer { swap(&decoder, &spareDecoder) }
        guard (try? decoder.decode(arguments.readable)) != nil else {
            invariantFailed("a script's command cannot be read")
        }
        let whole = decoder.request(over: arguments.readable)
        if task.next == 0,
            state.context.refusesForImport(
                whole, task.isTransaction ? .transaction : .command,
                admitsScripts: task.flags.contains(.readOnlyScripts))
        {
            return true
        }
        var isFinished: Bool?
        repeat { isFinished = step(whole, &task, &state) } while isFinished == nil
        return isFinished == true
    }

    /// Continues a script, or begins the next command. Returns nil if there may be more to do, and false
    /// if a script must wait for the next turn.
    private mutating func step(
        _ request: Request, _ task: inout ScriptTask, _ state: inout ReplicatedState
    ) -> Bool? {
        if machine.isRunning { return resume(&task, &state) ? nil : false }
        guard task.isTransaction else {
            if task.next > 0 { return true }
            guard instructions > 0 else { return false }
            task.next = 1
            begin(request, &task, &state)
            instructions -= request.argumentBytes / Self.bytesPerInstruction
            return nil
        }
        if task.next == 0, !beginTransaction(request, &task, &state) { return true }
        guard task.next < request.count, task.abortReason == nil, !task.needsOtherGroups else {
            return true
        }
        guard instructions > 0 else { return false }
        var decoder = ArgumentDecoder()
        let encoded = request[task.next]
        guard (try? decoder.decode(encoded)) != nil else {
            invariantFailed("a queued command that cannot be read")
        }
        task.next += 1
        begin(decoder.request(over: encoded), &task, &state)
        instructions -= encoded.count / Self.bytesPerInstruction
        return nil
    }

    /// Begins the array of replies. False if the conditions of WATCH are not met, or there is no memory.
    private mutating func beginTransaction(
        _ request: Request, _ task: inout ScriptTask, _ state: inout ReplicatedState
    ) -> Bool {
        task.first = LoggedTransaction.firstCommand(of: request)
        task.next = task.first
        guard task.next == 1 || state.context.areWatchedUnchanged else {
            state.context.reply.nullArray()
            return false
        }
        guard LoggedTransaction.admit(request, &state.context) else { return false }
        state.context.reply.array(request.count - task.next)
        return true
    }

    /// Executes a command, or begins its script.
    private mutating func begin(
        _ request: Request, _ task: inout ScriptTask, _ state: inout ReplicatedState
    ) {
        guard case .found(let spec) = CommandTable.resolve(request) else {
            invariantFailed("a command in the log that is not in the table")
        }
        state.context.lookedAt = 0
        state.context.allocation.speculation.beginCommand()
        task.sample?.add(request, spec)
        task.costKey = spec.costKey(of: request)
        let seed = task.seeds.next()
        state.context.random = SeededGenerator(seed: seed)
        if let script = spec.script { return begin(script, request, spec, &task, &state) }
        state.context.database = task.database
        let start = state.context.reply.bytes.count
        state.context.allocation.hasRefused = false
        state.context.nondeterministicReads = .allowed
        LoggedTransaction.runOne(request, &state.context)
        state.context.nondeterministicReads = .refused
        if state.context.allocation.hasRefused {
            task.abortReason = GrowthRefusal.transactionMemory.error
        }
        if spec.isWrite {
            let reply = state.context.reply.bytes.readable
            record(
                request, seed: seed, reply: reply.extracting(start..<reply.count), in: &task)
        }
        task.database = state.context.database
    }

    /// Notes a write command for the log, unless it has failed and so changed nothing.
    private func record(
        _ request: Request, seed: UInt64, reply: Span<UInt8>, in task: inout ScriptTask
    ) {
        guard reply.isEmpty || reply[0] != UInt8(ascii: "-") else { return }
        task.effects.append(
            request, database: task.database, version: task.reply.version, seed: seed, reply: reply)
    }

    // MARK: Scripts

    private mutating func begin(
        _ script: ScriptCommand, _ request: Request, _ spec: CommandSpec, _ task: inout ScriptTask,
        _ state: inout ReplicatedState
    ) {
        startedAt = nil
        runsFunction = if case .call = script { true } else { false }
        var call = ScriptCall()
        call.isReadOnly = spec.flags.contains(.readonly)
        call.isClusterReadOnly = task.flags.contains(.readOnlyScripts)
        call.version = state.context.reply.version
        call.database = task.database
        task.remote = state.remoteCalls()
        call.remote = task.remote
        if let sample = task.sample { call.observer = { sample.add($0, $1) } }
        if task.remote == nil { call.slots = state.slots ?? .all }
        call.time = (state.context.keyspace.logTime - state.context.keyspace.ahead) * 1000
        let isFull = state.context.allocation.isBeyondSoftCeiling
        call.growthError = (refusal ?? (isFull ? .memory : nil))?.error
        call.isMonitored = task.flags.contains(.monitored)
        if task.flags.user != 0 { call.user = users.user(numbered: task.flags.user) }
        if task.isTransaction { task.effects.place = task.next - 1 - task.first }
        do {
            try start(script, request, call, &task, &state)
        } catch {
            state.context.reply.error(text: error.text)
        }
    }

    private mutating func start(
        _ script: ScriptCommand, _ request: Request, _ call: ScriptCall, _ task: inout ScriptTask,
        _ state: inout ReplicatedState
    ) throws(ScriptProblem) {
        switch script {
        case .evaluate:
            let digest = try machine.digest(of: request[1])
            if !state.context.scripts.contains(digest) {
                task.pending = .evaluated(request[1].copied)
            }
            machine.start(call, request, body: request[1], named: digest)
        case .evaluateKnown:
            let digest = SHA1(hex: request[1])
            guard let digest, let body = state.context.scripts.body(of: digest) else {
                task.needsOtherGroups = digest != nil && state.slots != .all
                throw ScriptProblem(text: ScriptMachine.error(forUnknown: request))
            }
            machine.start(call, request, body: body.span, named: digest)
        case .call: callFunction(request, call, &state)
        case .loadScript: try loadScript(request[2], &task, &state)
        case .loadLibrary: try loadLibrary(request, &task, &state)
        case .restoreLibraries: try restoreLibraries(request, &task, &state)
        }
    }

    /// Runs a slice of the interpreter. Returns false if the task cannot continue in this turn.
    private mutating func resume(_ task: inout ScriptTask, _ state: inout ReplicatedState) -> Bool {
        guard instructions > 0 else { return false }
        let progress = machine.resume(instructions: &instructions, &state.context, &task.effects)
        if progress == .paused { return false }
        // Many short scripts must not make one long turn either.
        instructions -= ReplicationLimits.scriptInstructionsPerTurn / 100
        state.context.prepare(task.flags, database: task.database)
        switch (progress, task.pending.take()) {
        case (.finished, nil): break
        case (.finished, .evaluated(let script)):
            adopt([Array("EVAL".utf8), script, Array("0".utf8)], in: &task, &state)
        case (.compiled, .loaded(let script, let digest)):
            adopt(script: script, digest, in: &task, &state)
        case (.checked(let library), .libraries(let libraries)):
            add(library, to: libraries, &task, &state)
        case (.refused(let problem), _): state.context.reply.error(text: problem.text)
        case (.aborted(let problem), _):
            task.abortReason = problem.text
            return false
        default: invariantFailed("a script on the leader ended with \(progress)")
        }
        return true
    }

    /// Changes the registry, and logs that: see `ScriptRegistry.adopt`.
    mutating func adopt(
        _ change: [[UInt8]], in task: inout ScriptTask, _ state: inout ReplicatedState
    ) {
        var bytes = ByteBuffer()
        bytes.append(varint: UInt64(change.count))
        for argument in change { bytes.append(lengthPrefixed: argument.span) }
        var decoder = ArgumentDecoder()
        do throws(DecodeError) {
            _ = try decoder.decode(bytes.readable)
            let request = decoder.request(over: bytes.readable)
            try state.context.scripts.adopt(request)
            task.effects.append(
                request, database: 0, version: .two, seed: 0, reply: ByteBuffer().readable)
        } catch {
            invariantFailed("a change of the registry cannot be read: \(error)")
        }
    }
}

extension ReplicatedState {
    /// Finds the commands of a script that this group cannot execute now; nil if no coordinator could either.
    func remoteCalls() -> RemoteCalls? {
        guard let slots, slots != .all || hasLocks else { return nil }
        let transactions = transactions
        let hash = sessionKey
        return RemoteCalls { request, spec in
            guard case .keyed = spec.scope, ReplicatedState.owns(request, spec, slots),
                slots == .all || !spec.sortsByForeignKeys(request, isOwn: slots.contains)
            else { return true }
            guard !transactions.parts.isEmpty else { return false }
            var footprint = Footprint()
            footprint.add(request, spec, hash, in: nil)
            return transactions.blocks(footprint)
        }
    }
}
