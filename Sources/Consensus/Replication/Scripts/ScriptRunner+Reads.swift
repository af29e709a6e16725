internal import Access
internal import Bytes
internal import Commands
internal import RESP
internal import Scripting
internal import Slots
internal import Store

// A script that does not write is a read. Its origin sends it as one if it expects that, and the leader stops it before
// its first write. Such a run has no effect at all, so it may be repeated like any read, and the origin can still send the
// script through the log.
extension ScriptRunner {
    /// Runs EVAL, EVALSHA, FCALL or their read-only variants as a read, and appends the reply with its `Announcement`.
    ///
    /// Returns false, with nothing appended, if the script needs the log: it writes, publishes, logs, is long or unknown,
    /// or uses keys that are locked, in another group, or past due.
    mutating func read(
        script request: Request, _ spec: CommandSpec, flags: LoggedCommand.Flags, database: Int,
        clock: Int64, _ state: inout ReplicatedState, _ random: inout SeededGenerator
    ) -> Bool {
        var instructions = min(readInstructions, ReplicationLimits.readScriptInstructionsMax)
        guard instructions > 0 else { return false }
        var call = ScriptCall()
        call.isReadOnly = spec.flags.contains(.readonly)
        call.isClusterReadOnly = flags.contains(.readOnlyScripts)
        call.version = flags.contains(.resp3) ? .three : .two
        call.database = database
        call.remote = state.remoteCalls()
        if call.remote == nil { call.slots = state.slots ?? .all }
        call.time =
            (max(clock, state.context.keyspace.logTime) - state.context.keyspace.ahead) * 1000
        if flags.user != 0 { call.user = users.user(numbered: flags.user) }
        guard start(known: request, spec, call, &state) else { return false }

        state.context.mode = .read
        state.context.prepare(flags, database: database)
        state.context.clock = clock
        state.context.random = SeededGenerator(seed: random.next())
        readReply.version = call.version
        readReply.limitReply(to: ScriptMachine.replyBytesMax)
        defer {
            readEffects.removeAll()
            readReply.bytes.removeAll(keepingCapacityUpTo: ReplicationLimits.idleBufferBytes)
        }
        let (granted, start) = (instructions, state.context.timer?.now)
        swap(&state.context.reply, &readReply)
        let progress = machine.resume(
            instructions: &instructions, &state.context, &readEffects)
        swap(&state.context.reply, &readReply)
        if let start, let timer = state.context.timer {
            timer.add(timer.now - start, to: spec.costKey(of: request))
        }
        readInstructions -= granted - instructions
        if machine.isRunning { machine.abandon() }
        guard progress == .finished, !readReply.isCut, readEffects.lines.isEmpty
        else { return false }
        Announcement.begin(&state.context.reply.bytes, calls: readEffects.calls)
        state.context.reply.raw(readReply.bytes.readable)
        return true
    }

    /// Starts a script or a function. False if the registry lacks it.
    private mutating func start(
        known request: Request, _ spec: CommandSpec, _ call: ScriptCall,
        _ state: inout ReplicatedState
    ) -> Bool {
        guard spec.script != .call else {
            guard state.context.scripts.function(request[1]) != nil else { return false }
            callFunction(request, call, &state)
            return true
        }
        let digest =
            spec.script == .evaluate ? try? machine.digest(of: request[1]) : SHA1(hex: request[1])
        guard let digest, let body = state.context.scripts.body(of: digest) else { return false }
        machine.start(call, request, body: body.span, named: digest)
        return true
    }
}
