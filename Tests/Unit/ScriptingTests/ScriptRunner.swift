import Bytes
import CScripting
import Cluster
import Commands
import RESP
import Scripting
import Simulator
import Slots
import Store
import TestSupport
import Tiering

/// Runs scripts on a keyspace, as a leader does.
final class ScriptRunner {
    var context: CommandContext
    var machine: ScriptMachine
    var effects = ScriptEffects()
    var call = ScriptCall()
    /// The slices of the last run.
    var slices = 0

    let memory: ScriptMemory

    init(memory: ScriptMemory = ScriptMemory(scriptBytesMax: 64 << 20)) {
        self.memory = memory
        context = CommandContext(
            keyspace: Keyspace(
                ranges: [.all], hash: SipHash(key0: 1, key1: 2), limits: EncodingLimits(),
                isOrdered: false))
        context.keyspace.logTime = 1_000_000
        context.mode = .apply
        if spillsEverything { context.keyspace.tier = ColdTier(simulated: SimulatedStore()) }
        machine = ScriptMachine(memory: memory)
    }

    /// EVAL, with the reply as the client gets it.
    func callAsFunction(
        _ script: String, keys: [String] = [], _ arguments: String...,
        instructions: Int = 1_000_000
    ) -> String {
        let words = ["EVAL", script, String(keys.count)] + keys + arguments
        return self(words.map { Array($0.utf8) }, instructions: instructions)
    }

    /// The same with all words of the command.
    func callAsFunction(_ words: [[UInt8]], instructions: Int = 1_000_000) -> String {
        start(words)
        return reply(instructions: instructions)
    }

    /// Finishes the run that was started, and returns its reply.
    func reply(instructions: Int = 1_000_000) -> String {
        switch finish(instructions: instructions) {
        case .refused(let problem), .aborted(let problem): "-\(problem.text)\r\n"
        default: takeReply()
        }
    }

    func finish(instructions: Int = 1_000_000) -> ScriptProgress {
        slices = 0
        while true {
            slices += 1
            let progress = slice(instructions)
            if progress != .paused { return progress }
        }
    }

    func slice(_ instructions: Int) -> ScriptProgress {
        var left = instructions
        return machine.resume(instructions: &left, &context, &effects)
    }

    func check(library: String) -> ScriptProgress {
        machine.startChecking(library: Array(library.utf8))
        return finish()
    }

    func start(_ words: [String]) { start(words.map { Array($0.utf8) }) }

    private func start(_ words: [[UInt8]]) {
        let (bytes, ranges) = Self.encode(words)
        let request = Request(bytes: bytes.span, ranges: ranges.span)
        call.isReadOnly = request.matches(0, "EVAL_RO")
        machine.start(call, request, body: request[1], named: SHA1(of: request[1]))
    }

    func takeReply() -> String {
        let text = String(decoding: context.reply.bytes.copyBytes(), as: UTF8.self)
        context.reply.bytes.removeAll()
        return text
    }

    static func encode(_ words: [[UInt8]]) -> ([UInt8], [ArgumentRange]) {
        var bytes: [UInt8] = []
        var ranges: [ArgumentRange] = []
        for word in words {
            ranges.append(ArgumentRange(offset: bytes.count, count: word.count))
            bytes += word
        }
        return (bytes, ranges)
    }
}

/// Runs `body` with slices that also end by time, as in the server. Other tests on this thread must stay deterministic.
func withPreemption(_ body: () -> Void) {
    precondition(skein_preemption_start() == 0)
    defer { skein_preemption_stop() }
    body()
}
