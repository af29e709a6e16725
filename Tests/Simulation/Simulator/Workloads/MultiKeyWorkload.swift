public import Bytes
internal import RESP

/// MSET and MGET of three keys. All three always
/// have the same value, so together they act as one register.
public final class MultiKeyWorkload: Workload {
    public let name = "multikey"
    private var journal = Journal<RegisterModel>()
    private var objects: RotatingObjects
    private var lastValue: UInt64 = 0
    private var broken: [Violation] = []

    private let spansGroups: Bool

    /// - Parameter spansGroups: whether commands have keys of several slots.
    public init(keys: Int, spansGroups: Bool = false) {
        objects = RotatingObjects(active: keys, usesMax: 150)
        self.spansGroups = spansGroups
    }

    private func keys(_ object: Int) -> [String] {
        ["a", "b", "c"].map { (spansGroups ? "m\(object)" : "{m\(object)}") + $0 }
    }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let object = objects.pick(&random)
        guard random.happens(0.5) else { return read(object, session: session, now: now) }
        lastValue += 1
        let token = journal.began(.set(lastValue), on: object, session: session, now: now)
        var arguments = ["MSET"]
        for key in keys(object) { arguments += [key, "\(lastValue)"] }
        return Call(ClientCommand(arguments), token: token)
    }

    private func read(_ object: Int, session: Int, now: Moment) -> Call {
        let token = journal.began(.get, on: object, session: session, now: now)
        return Call(ClientCommand(["MGET"] + keys(object)), token: token)
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch (journal.items[token].entry.call, outcome) {
        case (_, .rejected): journal.rejected(token)
        case (_, .unknown): break
        case (.set, .reply(.simple("OK"))): journal.replied(token, .ok, now: now)
        case (.get, .reply(.array(let items)))
        where items.count == 3 && items.allSatisfy { $0 == items[0] }:
            journal.replied(token, .value(items[0].number.map { UInt64($0) }), now: now)
        case (let call, .reply(let reply)):
            broken.append(
                Violation(
                    name, "\(call) on object \(journal.items[token].object): \(reply.summary)"))
        }
    }

    public func beginAnew() { objects.beginAnew() }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        let object = objects.firstCounted + number
        return object < objects.count ? read(object, session: session, now: now) : nil
    }

    public func check() -> WorkloadVerdict {
        var verdict = journal.verdict()
        verdict.violations = broken
        for (object, history) in journal.histories() where object >= objects.firstCounted {
            let prepared = Preparation.register(history)
            journal.judge(prepared, of: "object \(object)", in: name, &verdict)
        }
        return verdict
    }
}
