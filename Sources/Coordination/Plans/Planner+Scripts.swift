internal import Bytes
internal import Cluster
internal import Commands
internal import RESP
internal import Raft
internal import Replication
internal import Scripting

/// The interpreter of one attempt, and what its scripts have published and logged.
final class ScriptRunner {
    fileprivate var machine = ScriptMachine(memoryMax: ReplicationLimits.scriptMemoryMax)
    fileprivate var effects = ScriptEffects()
    var slots = SlotRange.all
    var seeds = SeededGenerator(seed: 0)

    /// What stands in front of the client's reply: see `Announcement`.
    var announcements: [UInt8] {
        var bytes = ByteBuffer()
        Self.announce(effects, in: &bytes)
        return bytes.copyBytes()
    }

    private static func announce(_ effects: borrowing ScriptEffects, in bytes: inout ByteBuffer) {
        if !effects.published.isEmpty {
            Announcement.begin(&bytes, with: effects.published.readable)
        }
    }

    func takeLines() -> [ScriptLogLine] {
        var lines: [ScriptLogLine] = []
        effects.takeLines(into: &lines)
        return lines
    }

    func reset() {
        if machine.isRunning { machine.abandon() }
        effects.removeAll()
    }
}

// A script runs on the coordinator, and waits in each redis.call for the plan of that command.
extension Planner {
    func run(script command: Command, place: Int) -> Plan {
        guard let runner = scripts else { invariantFailed("a script without an interpreter") }
        var calls = divide(command).map { group, keys in
            Call.locking(keys.map { command.words[$0] }, in: group)
        }
        // The group gives the code for a name, and keeps that of EVAL for EVALSHA.
        let text = command.words[1]
        if command.spec.script != .evaluate
            || runner.machine.check(script: text.span, named: SHA1(of: text.span)) == nil
        {
            calls.append(
                command.call(
                    .ask, [command.words[0], text, word("0")], in: firstGroup(of: command)))
        }
        let copies = KeyCopies(workbench, group: surroundings.group)
        return copies.ask(calls, copying: [command]) { answers in
            let remote = RemoteCalls { _, _ in true }
            let code = command.spec.script == .evaluate ? text : answers[0].bulk
            if let error = start(command, code: code, remote, on: runner) {
                return .reply(.error(error))
            }
            runner.effects.place = place
            return resume(command, remote, copies, on: runner)
        }
    }

    /// SCRIPT LOAD in a transaction. Every group keeps the script as it keeps that of an EVAL.
    func load(script command: Command) -> Plan {
        guard let runner = scripts else { invariantFailed("a script without an interpreter") }
        let text = command.words[2]
        let digest = SHA1(of: text.span)
        if let problem = runner.machine.check(script: text.span, named: digest) {
            return .reply(workbench.reply(to: command) { $0.error(text: problem.text) })
        }
        let hex = digest.hex
        let reply = workbench.reply(to: command) { $0.bulk(hex.span) }
        return .last(
            surroundings.groups.map { command.call(.ask, [word("EVAL"), text, word("0")], in: $0) }
        ) { _ in reply }
    }

    /// Returns the error if there is no such script.
    ///
    /// - Parameter code: the script, or a function's flags and library.
    private func start(
        _ command: Command, code: Word?, _ remote: RemoteCalls, on runner: ScriptRunner
    ) -> String? {
        var call = ScriptCall()
        call.isReadOnly = command.spec.flags.contains(.readonly)
        (call.version, call.database) = (command.version, command.database)
        (call.slots, call.remote) = (runner.slots, remote)
        call.clusterVersion = surroundings.map.clusterVersion
        call.time = surroundings.date * 1000
        let packed = PackedRequest(command.words)
        guard command.spec.script == .call else {
            guard let code else { return ScriptMachine.error(forUnknown: packed.request) }
            runner.machine.start(call, packed.request, body: code.span, named: SHA1(of: code.span))
            return nil
        }
        guard let code else { return "ERR Function not found" }
        let library = code.span.extracting(droppingFirst: 1)
        runner.machine.start(
            call, packed.request, flags: ScriptFlags(rawValue: code[0]), library: library,
            generation: surroundings.map.hashSeed.hash(library))
        return nil
    }

    private func resume(
        _ command: Command, _ remote: RemoteCalls, _ copies: KeyCopies, on runner: ScriptRunner
    ) -> Plan {
        let later = Plan.pause { resume(command, remote, copies, on: runner) }
        guard workbench.instructions > 0 else { return later }
        workbench.beginReply(to: command, limit: ReplicationLimits.scriptReplyBytesMax)
        workbench.context.random = SeededGenerator(seed: runner.seeds.next())
        // A tenth of the slice each, so that an endless script does not hold up the others.
        let share = ReplicationLimits.scriptInstructionsPerTurn / 10
        let progress = runner.machine.resume(
            instructions: share, &workbench.context, &runner.effects)
        let isBusy = progress == .paused && remote.question == nil
        workbench.instructions -= runner.machine.takeEffort() + (isBusy ? share : share / 10)
        if isBusy { return later }
        guard let question = remote.question else {
            guard let reply = workbench.takeReply() else {
                return .fail(.error("ERR The answer of the script is too long"))
            }
            return copies.ask([]) { _ in .reply(reply) }
        }
        let called = Command(
            question.command, database: question.database, version: question.version)
        return copies.shorten(plan(called)).then { reply in
            remote.answer(reply)
            return resume(command, remote, copies, on: runner)
        }
    }
}
