import Bytes
import Cluster
import RESP
import Simulator
import Slots
import Store
import TestSupport
import Tiering

@testable import Commands

/// Executes commands on one replica without a server: takes a request and returns RESP.
final class Runner {
    var context: CommandContext

    init(ranges: [SlotRange] = [.all], seed: UInt64 = 7, isOrdered: Bool = false) {
        context = CommandContext(
            keyspace: Keyspace(
                ranges: ranges, hash: SipHash(key0: seed, key1: ~seed), limits: EncodingLimits(),
                isOrdered: isOrdered))
        context.random = SeededGenerator(seed: seed)
        context.keyspace.logTime = 1_000_000
        context.clock = 1_000_000
        if spillsEverything { context.keyspace.tier = ColdTier(simulated: SimulatedStore()) }
    }

    /// Runs a command as the engine would: writes as log entries at log time, reads by the clock.
    /// Returns the reply, or "needs time".
    func callAsFunction(_ words: String...) -> String { run(words.map { Array($0.utf8) }) }

    func run(_ words: [[UInt8]]) -> String {
        var bytes: [UInt8] = []
        var ranges: [ArgumentRange] = []
        for word in words {
            ranges.append(ArgumentRange(offset: bytes.count, count: word.count))
            bytes += word
        }
        let request = Request(bytes: bytes.span, ranges: ranges.span)
        context.reply.bytes.removeAll()
        var outcome = Outcome.done
        switch CommandTable.resolve(request) {
        case .found(let spec):
            context.mode = spec.isWrite ? .apply : .read
            outcome = spec.run(&context, request)
            try! context.keyspace.tier?.executeCommands()
        case let other:
            CommandTable.writeError(other, request, to: &context.reply)
        }
        if outcome == .needsTime { return "needs time" }
        return String(decoding: context.reply.bytes.copyBytes(), as: UTF8.self)
    }

    /// Advances both log time and the clock.
    func advance(_ milliseconds: Int64) {
        context.keyspace.logTime += milliseconds
        context.clock = context.keyspace.logTime
    }

    /// Advances only the clock, as between log entries.
    func advanceClock(_ milliseconds: Int64) { context.clock += milliseconds }
}

/// A bulk string in RESP.
func bulk(_ text: String) -> String { "$\(text.utf8.count)\r\n\(text)\r\n" }
