import Bytes
import RESP
import Testing
import Verification

@Suite struct ChangesWorkloadTests {
    enum Tail: CaseIterable { case delivered, replacedByGap, dropped }

    /// Runs the workload against a store whose watch delivers nothing after the first 20 changes until the final reads.
    @Test(arguments: Tail.allCases) func `a watch that falls silent is an anomaly`(tail: Tail) {
        let workload = ChangesWorkload()
        var (random, values) = (SeededGenerator(seed: 1), [[UInt8]: Int64]())
        var changes: [ParsedReply] = []
        func text(_ number: some BinaryInteger) -> ParsedReply { .bulk(Array("\(number)".utf8)) }
        func perform(_ call: Call, visible: Int) {
            let words = call.command.arguments
            var reply = ParsedReply.array([text(changes.count), .array([])])
            if words[0] == Array("INCR".utf8) {
                let value = values[words[1], default: 0] + 1
                values[words[1]] = value
                changes.append(
                    .array([.null, .bulk(words[1]), text(value), .null, text(changes.count + 1)]))
                reply = .integer(value)
            } else if words.count > 3, let from = Int(String(decoding: words[3], as: UTF8.self)) {
                let end = max(from, min(visible, changes.count))
                reply = .array([text(end), .array(Array(changes[from..<end]))])
            }
            workload.finish(call.token, .reply(reply), now: .zero)
        }
        for _ in 0..<200 {
            perform(workload.step(session: 1, now: .zero, random: &random), visible: 20)
        }
        #expect(workload.check().violations.isEmpty)
        if tail == .replacedByGap {
            changes[20...] = [.array([.null, .null, .null, .null, text(21)])]
        }
        var number = 0
        while let call = workload.finalRead(number, session: 2, now: .zero) {
            perform(call, visible: tail == .dropped ? 20 : .max)
            number += 1
        }
        #expect(workload.check().violations.count == (tail == .dropped ? 8 : 0))
        #expect(number == (tail == .dropped ? 5 : 1))
    }
}
