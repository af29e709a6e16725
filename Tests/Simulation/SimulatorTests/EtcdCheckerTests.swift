import Bytes
import RESP
import Testing

@testable import Simulator

/// Each test writes a correct history by hand, and others that differ from it in one respect.
@Suite struct `The checker of etcd histories` {
    /// Calls that follow each other. It begins with lease 7 for 10 seconds, and `a` on that lease at revision 2.
    private struct Script {
        var history = EtcdHistory()
        var now = Moment.zero
        var changes = [a]

        static let a = EtcdPair(key: "a", value: [49], create: 2, mod: 2, version: 1, lease: 7)
        static let b = EtcdPair(key: "b", value: [49], create: 3, mod: 3, version: 1)

        init() {
            add(.grant(7, seconds: 10), at: 1, .integer(7), .integer(10))
            run(.put("a", "1", lease: 7), at: 2, .null)
        }

        mutating func add(_ request: EtcdRequest, _ outcome: Outcome) {
            let position = history.begin(request, now: now + .milliseconds(1))
            now = now + .milliseconds(2)
            history.finish(position, outcome, now: now)
        }

        mutating func add(_ request: EtcdRequest, at revision: Int64, _ rest: ParsedReply...) {
            add(request, .reply(.array([.integer(revision), .integer(1)] + rest)))
        }

        mutating func run(
            _ operation: EtcdTransaction.Operation, at revision: Int64, _ rest: ParsedReply...
        ) {
            let result = ParsedReply.array([.integer(revision)] + rest)
            add(.run(operation), at: revision, .array([.integer(1), .array([result])]))
        }

        mutating func read(_ pairs: [EtcdPair], of wanted: Int64 = 0, at revision: Int64) {
            run(
                .range(.all, revision: wanted), at: revision, .integer(Int64(pairs.count)),
                .array(pairs.map(\.reply)), .null)
        }

        mutating func putB() {
            run(.put("b", "1"), at: 3, .null)
            changes.append(Self.b)
        }

        mutating func watch(
            _ pairs: [EtcdPair], from first: Int64, next: Int64, oldest: Int64 = 0,
            in ranges: [EtcdRange] = [.all]
        ) {
            add(
                .watch(EtcdWatch(cursor: EtcdCursor(revision: first), ranges: ranges)),
                at: Int64(changes.count + 1), .integer(next), .integer(0), .integer(oldest),
                .array(pairs.map { .array([$0.reply, .null]) }))
        }

        mutating func catchUp() {
            guard history.changes.isEmpty else { return }
            watch(changes, from: 2, next: Int64(changes.count + 2), in: [])
        }

        mutating func compactAfterB() {
            putB()
            catchUp()
            add(.compact(3), at: 3)
        }
    }

    private let a = Script.a
    private let b = Script.b

    private func broken(_ write: (inout Script) -> Void) -> EtcdAnomaly.Rule? {
        var script = Script()
        write(&script)
        script.catchUp()
        do {
            _ = try EtcdChecker.check(script.history, clock: EtcdLeases.Clock())
            return nil
        } catch {
            return error.rule
        }
    }

    @Test func `a read has the keys of its revision, which is current`() {
        func reading(_ pairs: [EtcdPair], of wanted: Int64 = 0, at revision: Int64) -> EtcdAnomaly
            .Rule?
        {
            broken {
                $0.putB()
                $0.read(pairs, of: wanted, at: revision)
            }
        }
        #expect(reading([a, b], at: 3) == nil)
        #expect(reading([a], of: 2, at: 3) == nil)
        #expect(reading([a], at: 3) == .result)
        #expect(reading([a, b], of: 2, at: 3) == .result)
        #expect(reading([a, b], of: 4, at: 3) == .result)
        #expect(reading([a], at: 2) == .realTime)
    }

    @Test func `no write is seen before it is sent`() {
        let rule = broken {
            $0.read([a, b], at: 3)
            $0.putB()
        }
        #expect(rule == .realTime)
    }

    @Test func `no revision is given twice, and no acknowledged write is lost`() {
        #expect(broken { $0.run(.put("b", "1"), at: 2, .null) } == .cause)
        #expect(broken { $0.run(.put("b", "1"), at: 3, .null) } == .watch)
    }

    @Test func `a write of unknown outcome happens at most once, and a rejected one never`() {
        func writing(_ outcome: Outcome, _ changes: [EtcdPair]) -> EtcdAnomaly.Rule? {
            broken {
                $0.add(.run(.put("b", "1")), outcome)
                $0.changes += changes
            }
        }
        let again = EtcdPair(key: "b", value: b.value, create: 3, mod: 4, version: 2)
        #expect(writing(.unknown, []) == nil)
        #expect(writing(.unknown, [b]) == nil)
        #expect(writing(.unknown, [b, again]) == .cause)
        #expect(writing(.rejected("TRYAGAIN"), [b]) == .cause)
    }

    @Test func `a watch has no gaps or repeats, and its progress is true`() {
        func watching(_ pairs: [EtcdPair], from first: Int64, next: Int64) -> EtcdAnomaly.Rule? {
            broken {
                $0.putB()
                $0.watch(pairs, from: first, next: next)
            }
        }
        #expect(watching([a, b], from: 2, next: 4) == nil)
        #expect(watching([a], from: 2, next: 3) == nil)
        #expect(watching([], from: 9, next: 9) == nil)
        #expect(watching([a], from: 2, next: 4) == .watch)
        #expect(watching([b, a], from: 2, next: 4) == .watch)
        #expect(watching([a, b], from: 3, next: 4) == .watch)
        #expect(watching([a, b], from: 2, next: 5) == .progress)
        #expect(watching([], from: 2, next: 2) == .progress)
        #expect(watching([], from: 9, next: 4) == .progress)
    }

    @Test func `compaction is reported, and spares its own revision`() {
        func compacted(_ write: (inout Script) -> Void) -> EtcdAnomaly.Rule? {
            broken {
                $0.compactAfterB()
                write(&$0)
            }
        }
        let refusal = Outcome.reply(EtcdRefusal.compacted.reply)
        #expect(compacted { $0.watch([], from: 2, next: 2, oldest: 3) } == nil)
        #expect(compacted { $0.watch([b], from: 2, next: 4, oldest: 3) } == .watch)
        #expect(compacted { $0.watch([], from: 3, next: 4, oldest: 3) } == .watch)
        #expect(compacted { $0.watch([], from: 3, next: 3, oldest: 4) } == .compaction)
        #expect(compacted { $0.read([a], of: 2, at: 3) } == .compaction)
        #expect(compacted { $0.add(.run(.range(.all, revision: 2)), refusal) } == nil)
        #expect(compacted { $0.add(.run(.range(.all, revision: 3)), refusal) } == .refusal)
    }

    @Test func `a lease ends when it is due, with its keys, and for good`() {
        func lease(after seconds: Int64, deletes: Bool, renewals: [Int64] = []) -> EtcdAnomaly.Rule?
        {
            broken { script in
                script.now = script.now + .seconds(seconds)
                if deletes { script.changes.append(EtcdPair(key: "a", mod: 3)) }
                for reply in renewals {
                    script.add(.renew([7]), at: deletes ? 3 : 2, .array([.integer(reply)]))
                }
            }
        }
        #expect(lease(after: 10, deletes: true, renewals: [0]) == nil)
        #expect(lease(after: 9, deletes: false, renewals: [10]) == nil)
        #expect(lease(after: 9, deletes: true) == .cause)
        #expect(lease(after: 10, deletes: false, renewals: [0]) == .lease)
        #expect(lease(after: 10, deletes: true, renewals: [0, 10]) == .cause)
    }
}
