internal import Access
internal import Bytes
internal import Cluster
internal import Commands
internal import RESP
internal import Replication
internal import Scripting
internal import Slots

/// The interpreter of one attempt, and what its scripts have published and logged.
final class ScriptRunner {
    fileprivate var machine: ScriptMachine
    fileprivate var effects = ScriptEffects()
    fileprivate private(set) var slots = SlotRange.all
    fileprivate private(set) var isMonitored = false
    fileprivate private(set) var isClusterReadOnly = false
    fileprivate private(set) var user: User?
    /// Of the arguments of the running script's writes.
    fileprivate var writtenBytes = 0
    fileprivate var seeds = SeededGenerator(seed: 0)
    private var seed: UInt64 = 0
    /// The job whose scripts run, and the one that began the attempt.
    private var job: UInt64?
    private var first: Job?
    /// By job, the announcements of those whose scripts have ended, and their lines for the log.
    private var finished: [UInt64: [UInt8]] = [:]
    private var lines: [ScriptLogLine] = []

    init(memory: ScriptMemory) { machine = ScriptMachine(memory: memory) }

    func begin(_ job: Job, seed: UInt64) {
        first = job
        self.seed = seed
        restart()
    }

    /// Forgets what scripts have done since `begin`. The same calls and replies then lead to the same results.
    func restart() {
        if machine.isRunning { machine.abandon() }
        effects.removeAll()
        job = nil
        finished = [:]
        lines = []
        seeds = SeededGenerator(seed: seed)
        if let first { run(for: first) }
    }

    /// The next scripts are this job's.
    func run(for next: Job) {
        guard next.number != job else { return }
        if let job {
            finished[job] = announcements
            effects.takeLines(into: &lines)
            effects.removeAll()
        }
        job = next.number
        slots = next.scriptSlots
        isMonitored = next.isMonitored
        isClusterReadOnly = next.hasReadOnlyScripts
        user = next.user
    }

    /// What stands in front of a client's reply: see `Announcement`.
    func announcements(of client: Job) -> [UInt8] {
        client.number == job ? announcements : finished[client.number] ?? []
    }

    private var announcements: [UInt8] {
        var bytes = ByteBuffer()
        Self.announce(effects, in: &bytes)
        return bytes.copyBytes()
    }

    private static func announce(_ effects: borrowing ScriptEffects, in bytes: inout ByteBuffer) {
        var calls = ByteBuffer()
        if !effects.calls.isEmpty { effects.calls.encode(into: &calls) }
        Announcement.begin(
            &bytes, calls: calls.readable.extracting(droppingFirst: 4),
            messages: effects.published.readable)
    }

    func takeLines() -> [ScriptLogLine] {
        effects.takeLines(into: &lines)
        return exchange(&lines, with: [])
    }

    /// - Parameter bytesMax: of compiled code that stays cached.
    func reset(keepingUpTo bytesMax: Int) {
        first = nil
        restart()
        if machine.byteCount > bytesMax { machine.dropCache() }
    }
}

/// What the attempts at one job have learned about scripts in other groups.
final class ScriptSearch {
    /// After so many searches to which some group did not reply, the reply is NOSCRIPT: the client can send the script itself,
    /// and must not wait for a group that does not have its keys.
    fileprivate static let unfinishedMax = 2

    /// Scripts by their digests, as the client spells them.
    fileprivate var found: [Word: Word] = [:]
    fileprivate var unfinished = 0
}

// A script runs on the coordinator, and waits in each redis.call for the plan of that command.
extension Planner {
    func run(script command: Command, place: Int) -> Plan {
        guard command.spec.script == .evaluate else { return lockAndRun(command, place: place) }
        // Only a script that compiles may get into a group's registry.
        return compile(command.words[1], for: command) { _ in lockAndRun(command, place: place) }
    }

    private var runner: ScriptRunner {
        guard let scripts else { invariantFailed("a script without an interpreter") }
        return scripts
    }

    private func lockAndRun(_ command: Command, place: Int) -> Plan {
        let locks = divide(command).map { group, keys in
            Call.locking(keys.map { command.words[$0] }, in: group)
        }
        // The group gives the code for a name, and keeps that of EVAL for EVALSHA.
        let text = command.words[1]
        let lookup = command.call(
            .ask, [command.words[0], text, word("0")], in: firstGroup(of: command))
        let copies = KeyCopies(
            scratchKeyspace, isDeferred: defersCopies, group: environment.group)
        return copies.ask(locks + [lookup], copying: [command]) { replies in
            func run(_ code: Word?) -> Plan {
                let remote = RemoteCalls { _, _ in true }
                if let error = start(command, code: code, remote) { return .reply(.error(error)) }
                runner.effects.place = place
                runner.writtenBytes = 0
                return resume(command, remote, copies)
            }
            let code = command.spec.script == .evaluate ? text : replies[0].bulk
            guard code == nil, command.spec.script == .evaluateKnown else { return run(code) }
            return fetchScript(of: command, then: run)
        }
    }

    /// Asks all groups for the script of an EVALSHA, and gives it to the group that lacked it. So a script that EVAL has
    /// left in one group is known for every key.
    private func fetchScript(of command: Command, then: @escaping (Word?) -> Plan) -> Plan {
        func adopt(_ code: Word) -> Plan {
            let own = firstGroup(of: command)
            return .first([command.call(.ask, [word("EVAL"), code, word("0")], in: own)]) { _ in
                then(code)
            }
        }
        let name = command.words[1]
        if let code = search.found[name] { return adopt(code) }
        guard search.unfinished < ScriptSearch.unfinishedMax else { return then(nil) }
        search.unfinished += 1
        // The command's keys are locked meanwhile. NOSCRIPT is better than waiting: the client then sends the text.
        let own = firstGroup(of: command)
        let lookups = environment.groups.filter {
            $0 == own || !environment.unavailableGroups.contains($0)
        }.map {
            command.call(.ask, [word("EVALSHA"), name, word("0")], in: $0)
        }
        return .first(lookups) { replies in
            search.unfinished -= 1
            guard let code = replies.lazy.compactMap(\.bulk).first else { return then(nil) }
            search.found[name] = code
            return adopt(code)
        }
    }

    /// SCRIPT LOAD in a transaction. Every group keeps the script as it keeps that of an EVAL.
    func load(script command: Command) -> Plan {
        let text = command.words[2]
        return compile(text, for: command) { digest in
            let hex = digest.hex
            let reply = scratchKeyspace.reply(to: command) { $0.bulk(hex.span) }
            let calls = environment.groups.map {
                command.call(.ask, [word("EVAL"), text, word("0")], in: $0)
            }
            return .last(calls) { _ in reply }
        }
    }

    /// Compiles a script, and continues with its digest unless it has an error.
    private func compile(
        _ text: Word, for command: Command, then: @escaping (SHA1) -> Plan
    ) -> Plan {
        func refusal(_ problem: ScriptProblem) -> Plan {
            .reply(scratchKeyspace.reply(to: command) { $0.error(text: problem.text) })
        }
        func proceed(_ digest: SHA1) -> Plan {
            switch slice(of: command) {
            case .paused: .pause { proceed(digest) }
            case .refused(let problem), .aborted(let problem): refusal(problem)
            default: then(digest)
            }
        }
        do {
            let digest = try ScriptMachine.digest(of: text.span)
            runner.machine.startCompiling(text.span, named: digest)
            return proceed(digest)
        } catch {
            return refusal(error)
        }
    }

    /// Returns the error if there is no such script.
    ///
    /// - Parameter code: the script, or a function's flags and library.
    private func start(_ command: Command, code: Word?, _ remote: RemoteCalls) -> String? {
        var call = ScriptCall()
        call.isReadOnly = command.spec.flags.contains(.readonly)
        call.version = command.version
        call.database = command.database
        call.slots = runner.slots
        call.remote = remote
        call.isMonitored = runner.isMonitored
        call.isClusterReadOnly = runner.isClusterReadOnly
        call.user = runner.user
        call.clusterVersion = environment.map.clusterVersion
        call.time = environment.date * 1000
        let packed = PackedRequest(command.words)
        guard command.spec.script == .call else {
            guard let code else { return ScriptMachine.error(forUnknown: packed.request) }
            let named = command.spec.script == .evaluate ? nil : SHA1(hex: packed.request[1])
            runner.machine.start(
                call, packed.request, body: code.span, named: named ?? SHA1(of: code.span))
            return nil
        }
        guard let code else { return "ERR Function not found" }
        let library = code.span.extracting(droppingFirst: 1)
        runner.machine.start(
            call, packed.request, flags: ScriptFlags(rawValue: code[0]), library: library,
            generation: environment.map.hashSeed.hash(library))
        return nil
    }

    /// Runs the interpreter for a tenth of the turn's budget, so that an endless script does not hold up the others.
    private func slice(of command: Command) -> ScriptProgress {
        guard scratchKeyspace.instructions > 0 else { return .paused }
        scratchKeyspace.beginReply(to: command, limit: ScriptMachine.replyBytesMax)
        scratchKeyspace.context.random = SeededGenerator(seed: runner.seeds.next())
        let share = ReplicationLimits.scriptInstructionsPerTurn / 10
        var left = share
        let runner = runner
        let progress = runner.machine.resume(
            instructions: &left, &scratchKeyspace.context, &runner.effects)
        // The minimum pays for the plan of the command at which the script has paused.
        scratchKeyspace.instructions -= max(share - left, share / 10)
        return progress
    }

    private func resume(_ command: Command, _ remote: RemoteCalls, _ copies: KeyCopies) -> Plan {
        switch slice(of: command) {
        case .paused: break
        case .finished:
            guard let reply = scratchKeyspace.takeReply() else {
                return .fail(.error("ERR The reply of the script is too long"))
            }
            return copies.ask([]) { _ in .reply(reply) }
        case .refused(let problem):
            return .reply(scratchKeyspace.reply(to: command) { $0.error(text: problem.text) })
        case .aborted(let problem): return .fail(.error(problem.text))
        case .compiled, .checked, .needsLog: invariantFailed("a script ended without a result")
        }
        guard let question = remote.question else {
            return .pause { resume(command, remote, copies) }
        }
        var called = Command(
            question.command, database: question.database, version: question.version)
        called.isInScript = true
        if called.spec.isWrite { runner.writtenBytes += called.words.reduce(0) { $0 + $1.count } }
        guard runner.writtenBytes <= ScriptEffects.bytesMax else {
            return .fail(.error(ScriptEffects.tooLongError))
        }
        if question.ignoresMaxMemory { called.ignoresMaxMemory = true }
        return copies.shorten(plan(called)).then { reply in
            remote.respond(reply)
            return resume(command, remote, copies)
        }
    }
}
