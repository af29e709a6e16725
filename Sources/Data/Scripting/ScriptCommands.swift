internal import Access
internal import Bytes
internal import CScripting
internal import Commands
internal import RESP
internal import Slots
internal import Store

/// Executes what a script gives to redis.call, with the checks and errors of Redis 7.4.
struct ScriptCommands: ~Copyable {
    var call = ScriptCall()
    var mayWrite = true
    /// Where SELECT has led the script.
    var database = 0
    /// Of the context at the run's first command.
    private var random: SeededGenerator?
    /// What the last command counts as, in Lua's instructions.
    private(set) var cost: Int64 = 0
    /// The last command's reply. Lua has read it when the next command comes.
    private var reply = ReplyWriter()
    private var ranges: [ArgumentRange] = []
    private var hasWritten = false
    /// Whether the current command may write even beyond `maxmemory`.
    private var ignoresMaxMemory = false
    /// Elements that the write commands have examined. Replicas count the same.
    private var lookedAt = 0

    /// The longest reply that a script can get.
    private var replyBytesMax = 0
    /// The error with which the last command has aborted the script, if it has.
    private(set) var stopReason: String?

    mutating func begin(_ call: ScriptCall, mayWrite: Bool, replyBytesMax: Int) {
        self.replyBytesMax = replyBytesMax
        stopReason = nil
        self.call = call
        self.mayWrite = mayWrite
        database = call.database
        random = nil
        hasWritten = false
        lookedAt = 0
    }

    /// Frees what only the last run needed.
    mutating func end() {
        reply.bytes.removeAll(keepingCapacityUpTo: 16 << 10)
        call.remote = nil
        call.observer = nil
    }

    /// The reply or the error of the last command.
    var lastReply: skein_text {
        let bytes = unsafe reply.bytes.unsafeReadable
        return unsafe skein_text(bytes: bytes.baseAddress, count: bytes.count)
    }

    /// What became of a command.
    private enum Result {
        case refused
        case replied
        /// A write that succeeded, and belongs to the effects.
        case wrote
        /// A message, which leaves with the effects.
        case published(TopicKind, compared: Int)
        /// See `ScriptProgress.needsLog`.
        case needsLog
        /// See `RemoteCalls`.
        case waits
    }

    mutating func execute(
        _ arguments: UnsafeBufferPointer<skein_text>, _ version: RESPVersion,
        _ context: inout CommandContext, _ effects: inout ScriptEffects
    ) -> skein_call_result {
        // The arguments may be one long string, thousands of times.
        var argumentBytes = 0
        for i in 0..<arguments.count { argumentBytes += unsafe arguments[i].count }
        guard argumentBytes <= ScriptEffects.bytesMax else {
            stopReason = "ERR The script has passed too much to one command"
            return SKEIN_STOP
        }
        reply.bytes.removeAll(keepingCapacityUpTo: 64 << 10)
        reply.version = version
        cost = 0
        reply.limitReply(to: replyBytesMax)
        let seed = nextSeed(context)
        let start = effects.begin(
            database: database, version: version, seed: seed, isInScript: true)
        var ranges: [ArgumentRange] = []
        swap(&ranges, &self.ranges)
        ranges.removeAll(keepingCapacity: true)
        unsafe effects.append(arguments, &ranges)
        let bytes = effects.bytes.count
        var calls = CallReport()
        swap(&calls, &effects.calls)
        let result = dispatch(
            Request(bytes: effects.bytes.readable, ranges: ranges.span), seed: seed, &context,
            &calls)
        swap(&calls, &effects.calls)
        swap(&ranges, &self.ranges)
        cost += 50 + Int64(bytes - start + reply.bytes.count) / 64
        if case .published(let kind, let compared) = result {
            effects.publish(self.ranges[1], self.ranges[2], kind)
            cost += 8 * Int64(compared)
        }
        if case .wrote = result {
            effects.end(reply: reply.bytes.readable)
        } else {
            effects.discard(from: start)
        }
        if effects.byteCount > ScriptEffects.bytesMax { stopReason = ScriptEffects.tooLongError }
        // On its way into the log, the leader holds several copies of them.
        if effects.byteCount > max(4 << 20, context.allocation.available / 3) {
            stopReason = AllocationBudget.error.description
        }
        guard stopReason == nil else { return SKEIN_STOP }
        switch result {
        case .refused: return SKEIN_REFUSED
        case .needsLog: return SKEIN_STOP
        case .waits: return SKEIN_WAIT
        case .replied, .wrote, .published: return SKEIN_REPLY
        }
    }

    /// Looks a command up, executes it, and counts it.
    private mutating func dispatch(
        _ request: Request, seed: UInt64, _ context: inout CommandContext, _ calls: inout CallReport
    ) -> Result {
        let spec: CommandSpec
        switch CommandTable.resolve(request, version: call.clusterVersion) {
        case .found(let found): spec = found
        case .wrongArity(let refused):
            calls.countRejected(refused)
            return refuse("Wrong number of args calling Redis command from script")
        case .unknown, .unknownSubcommand:
            return refuse("Unknown Redis command called from script")
        }
        ignoresMaxMemory = hasWritten || call.allowsOOM
        if !spec.flags.contains(.noscript), let user = call.user,
            let denial = user.denial(of: request, spec)
        {
            calls.countRejected(spec)
            calls.deny(kind: denial.kind.rawValue, object: denial.object)
            guard denial.isLate else { return refuse(denial.scriptError(for: user.name)) }
            reply.error(text: denial.error(for: user.name))
            return .replied
        }
        if let error = refusal(of: spec, request) {
            calls.countRejected(spec)
            return refuse(error)
        }
        let database = database
        let result = execute(spec, request, seed: seed, &context)
        switch result {
        case .needsLog, .waits: return result
        case .refused: calls.countRejected(spec)
        case .replied, .wrote, .published:
            if let user = call.user, user.mustFilter(spec) {
                let all = reply.bytes.take()
                user.filter(all.readable, of: spec, into: &reply.bytes)
            }
            calls.count(spec, hasFailed: isError)
            if call.isMonitored { calls.trace(request, database: database) }
        }
        return result
    }

    private mutating func execute(
        _ spec: CommandSpec, _ request: Request, seed: UInt64, _ context: inout CommandContext
    ) -> Result {
        if context.mode == .read, spec.hasEffect { return .needsLog }
        if case .node(let command) = spec.scope { return serveHere(command, request, context) }
        if case .everyGroup(.replicas) = spec.scope { return countReplicas(request) }
        call.observer?(request, spec)
        if let remote = call.remote, remote.isRemote(request, spec) { return ask(remote, request) }
        guard run(spec, request, seed: seed, &context) == .done else { return .needsLog }
        if reply.isCut {
            // The script must not continue from a write that it cannot be told about.
            if spec.isWrite { stopReason = "ERR The reply of a write is too long for a script" }
            return refuse("The reply is too long for a script")
        }
        return spec.isWrite && !isError ? .wrote : .replied
    }

    /// WAIT and WAITAOF, which do not wait in a script. No replica has its writes before it has ended.
    private mutating func countReplicas(_ request: Request) -> Result {
        for position in 1..<request.count where request.integer(at: position) == nil {
            reply.error(ErrorText.notAnInteger)
            return .replied
        }
        if request.count == 4 {
            reply.array(2)
            reply.integer(0)
        }
        reply.integer(0)
        return .replied
    }

    private mutating func ask(_ remote: RemoteCalls, _ request: Request) -> Result {
        guard let response = remote.reply.take() else {
            remote.question = RemoteCalls.Question(
                command: request.copied, database: database, version: reply.version,
                ignoresMaxMemory: ignoresMaxMemory)
            return .waits
        }
        reply.bytes.append(response)
        return .replied
    }

    /// A seed from the generator that the caller gave to the run.
    mutating func nextSeed(_ context: borrowing CommandContext) -> UInt64 {
        var generator = random ?? context.random
        let seed = generator.next()
        random = generator
        return seed
    }

    /// Whether the script's user may run the command; nil if there is no such command.
    func permits(_ arguments: UnsafeBufferPointer<skein_text>) -> Bool? {
        var words: [[UInt8]] = []
        var bytesLeft = 1 << 20
        // The arguments may be one long string, thousands of times.
        for i in 0..<(call.user == nil ? min(arguments.count, 2) : arguments.count) {
            words.append(unsafe arguments[i].span.extracting(first: max(128, bytesLeft)).copied)
            bytesLeft -= words[i].count
        }
        let packed = PackedRequest(words)
        switch CommandTable.resolve(packed.request, version: call.clusterVersion) {
        case .found(let spec): return call.user?.denial(of: packed.request, spec) == nil
        case .wrongArity(let spec): return call.user?.permits(command: spec) ?? true
        case .unknown, .unknownSubcommand: return nil
        }
    }

    private var isError: Bool { reply.bytes.readable[0] == UInt8(ascii: "-") }

    private mutating func refuse(_ error: String) -> Result {
        reply.bytes.removeAll()
        reply.bytes.append(error)
        return .refused
    }

    private mutating func run(
        _ spec: CommandSpec, _ request: Request, seed: UInt64, _ context: inout CommandContext
    ) -> Outcome {
        swap(&context.reply, &reply)
        defer { swap(&context.reply, &reply) }
        context.database = database
        context.random = SeededGenerator(seed: seed)
        context.lookedAt = spec.isWrite ? lookedAt : 0
        context.isInScript = true
        context.nondeterministicReads = .allowed
        context.allocation.hasRefused = false
        let outcome = spec.run(&context, request)
        // As with the script's own memory, it must not be left half done.
        if context.allocation.hasRefused { stopReason = AllocationBudget.error.description }
        context.isInScript = false
        context.nondeterministicReads = .refused
        cost += Int64(context.lookedAt - (spec.isWrite ? lookedAt : 0))
        if spec.isWrite { lookedAt = context.lookedAt }
        return outcome
    }

    /// Why the script may not call the command; nil if it may.
    private mutating func refusal(of spec: CommandSpec, _ request: Request) -> String? {
        if spec.flags.contains(.noscript) { return "This Redis command is not allowed from script" }
        if !spec.flags.isDisjoint(with: [.write, .mayReplicate]) {
            if !mayWrite { return "Write commands are not allowed from read-only scripts." }
            if call.isClusterReadOnly, spec.flags.contains(.write) {
                return "-" + ScriptCall.readOnlyError
            }
            if let error = call.growthError, !hasWritten, spec.flags.contains(.denyoom) {
                return "-" + error
            }
            if spec.isWrite { hasWritten = true }
        }
        if call.slots.count < HashSlot.count, !owns(spec, request) {
            return "Script attempted to access a non local key in a cluster node"
        }
        return nil
    }

    private func owns(_ spec: CommandSpec, _ request: Request) -> Bool {
        switch spec.scope {
        case .node, .container, .everyGroup(.replicas): return true
        case .everyGroup: return false
        case .keyed: break
        }
        var isOwned = true
        let slots = call.slots
        spec.keys.forEachKey(of: request) { position in
            if !slots.contains(HashSlot.of(key: request[position])) { isOwned = false }
        }
        return isOwned
    }

    /// Replies to a command that concerns the connection or the node. SELECT changes only the script's database.
    private mutating func serveHere(
        _ command: NodeCommand, _ request: Request, _ context: borrowing CommandContext
    ) -> Result {
        switch command {
        case .publish(let kind):
            let receivers = context.countReceivers?(request[1], kind)
            reply.integer(Int64(receivers?.clients ?? 0))
            return .published(kind, compared: receivers?.compared ?? 0)
        case .ping where request.count == 1: reply.simple("PONG")
        case .ping where request.count > 2:
            reply.error("ERR wrong number of arguments for 'ping' command")
        case .ping, .echo: reply.bulk(request[1])
        case .time:
            reply.array(2)
            reply.bulk(decimal: call.time / 1_000_000)
            reply.bulk(decimal: call.time % 1_000_000)
        case .select:
            guard let number = request.integer(at: 1) else {
                reply.error(ErrorText.notAnInteger)
                break
            }
            guard (0..<Int64(Keyspace.databaseCount)).contains(number) else {
                reply.error(ErrorText.noSuchDatabase)
                break
            }
            database = Int(number)
            reply.ok()
        default: return refuse("This Redis command is not allowed from script")
        }
        return .replied
    }
}
