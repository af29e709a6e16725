import Bytes
import Testing
import Verification

/// A history in which each call begins after the one before it has ended.
private func sequence<Model: SequentialModel>(
    _ calls: [(Model.Call, Model.Result?)], of _: Model.Type
) -> Counterexample? {
    let history = calls.enumerated().map { at, call in
        HistoryEntry(
            call.0, call.1, invoked: Moment(nanoseconds: 10 * Int64(at)),
            returned: call.1 == nil ? .never : Moment(nanoseconds: 10 * Int64(at) + 5), session: at)
    }
    var verdict = WorkloadVerdict()
    Journal<Model>().judge(history, of: "key", in: "test", &verdict)
    return verdict.violations.first?.counterexample
}

@Suite struct CounterexampleTests {
    private typealias RegisterCall = (RegisterModel.Call, RegisterModel.Result?)

    /// Correct use of every kind of call. It ends without a value.
    private func noise(_ values: Range<UInt64>) -> [RegisterCall] {
        values.flatMap { value -> [RegisterCall] in
            [
                (.set(value), .ok), (.get, .value(value)), (.delete, .deleted(1)),
                (.get, .value(nil)),
            ]
        }
    }

    @Test func `a stale read is reduced to both writes and the read`() {
        let stale: [RegisterCall] = [
            (.set(1), .ok), (.get, .value(1)), (.set(2), .ok), (.get, .value(1)),
        ]
        let example = sequence(noise(10..<30) + stale + noise(30..<40), of: RegisterModel.self)
        #expect(example?.kind == .staleRead)
        #expect(example?.steps.map(\.text) == ["SET 1 → OK", "SET 2 → OK", "GET → 1"])
    }

    @Test func `a lost write is reduced to the last write and the final read`() {
        let lost: [RegisterCall] = [(.set(1), .ok), (.set(2), .ok), (.get, .value(nil))]
        let example = sequence(noise(10..<40) + lost, of: RegisterModel.self)
        #expect(example?.kind == .lostWrite)
        #expect(example?.steps.map(\.text) == ["SET 2 → OK", "GET → nil"])
    }

    @Test func `increments whose replies do not matter are only counted`() {
        let increments = (1...30).map { (CounterModel.Call.increment, Int64?($0)) }
        let example = sequence(increments + [(.get, 29), (.get, 30)], of: CounterModel.self)
        #expect(example?.kind == .staleRead)
        #expect(example?.steps.map(\.text) == ["increment → 30", "get → 29"])
        #expect(example?.omittedWrites == 29)
    }

    /// Otherwise a reduction could show an anomaly that the servers never had.
    @Test func `a correct history stays linearizable without a dispensable call`() {
        var (random, dropped) = (SeededGenerator(seed: 1), 0)
        for _ in 0..<300 {
            var value: UInt64?
            var history = (0..<14).map { at in
                let call: RegisterModel.Call = random.pick([.set(UInt64(at)), .get, .delete])
                var result = RegisterModel.Result.value(value)
                if case .set(let new) = call { (value, result) = (new, .ok) }
                if call == .delete { (value, result) = (nil, .deleted(value == nil ? 0 : 1)) }
                // It takes effect at 10 * at.
                let (invoked, returned) = (
                    10 * at - random.integer(0...15), 10 * at + random.integer(0...15)
                )
                let isKnown = random.happens(0.9)
                return HistoryEntry(
                    call, isKnown ? result : nil, invoked: Moment(nanoseconds: Int64(invoked)),
                    returned: isKnown ? Moment(nanoseconds: Int64(returned)) : .never, session: at)
            }
            for _ in 0..<10 {
                var others = history
                let entry = others.remove(at: random.integer(0...history.count - 1))
                guard RegisterModel.isDispensable(entry, among: others) else { continue }
                if entry.call != .get { dropped += 1 }
                history = others
                #expect(Linearizability<RegisterModel>.check(history) == .linearizable)
            }
        }
        #expect(dropped > 500)
    }
}
