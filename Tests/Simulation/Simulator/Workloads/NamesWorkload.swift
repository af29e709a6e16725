public import Bytes
internal import RESP

/// Keys that come, go and expire, while SKEIN.RANGE lists them. A listing says for each key whether
/// it is there, so it counts as a read of every key in its range.
public final class NamesWorkload: Workload {
    public let name = "names"

    private struct Made {
        /// The keys that the call concerns; their journal entries follow each other from `entry` on.
        var objects: Range<Int>
        var entry: Int
        var limit = 0
        var isReversed = false
    }

    private var journal = Journal<PresenceModel>()
    private var objects: RotatingObjects
    private var calls: [Made] = []
    private var broken: [Violation] = []

    public init(keys: Int) { objects = RotatingObjects(active: keys, usesMax: 40) }

    /// Numbers of equal length, so that the names are in the order of the objects.
    private func key(_ object: Int) -> String { "names:\(1_000_000 + object)" }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let object = objects.pick(&random)
        switch random.below(10) {
        case 0..<2:
            return one(.set(expiring: false), object, session, now, ["SET", key(object), "v"])
        case 2:
            let life = random.integer(1...300)
            return one(
                .set(expiring: true), object, session, now,
                ["SET", key(object), "v", "PX", "\(life)"])
        case 3..<5: return one(.delete, object, session, now, ["DEL", key(object)])
        case 5: return one(.look, object, session, now, ["EXISTS", key(object)])
        default:
            let low = max(objects.firstCounted, object - random.integer(0...4))
            let high = min(objects.count, object + random.integer(1...4))
            return list(
                low..<high, limit: random.pick([1, 2, 5, 1000]), isReversed: random.happens(0.4),
                session, now)
        }
    }

    private func one(
        _ call: PresenceModel.Call, _ object: Int, _ session: Int, _ now: Moment,
        _ command: [String]
    ) -> Call {
        let entry = journal.began(call, on: object, session: session, now: now)
        calls.append(Made(objects: object..<object + 1, entry: entry))
        return Call(ClientCommand(command), token: calls.count - 1)
    }

    private func list(
        _ range: Range<Int>, limit: Int, isReversed: Bool, _ session: Int, _ now: Moment
    ) -> Call {
        let entry = journal.items.count
        for object in range {
            _ = journal.began(.look, on: object, session: session, now: now)
        }
        calls.append(Made(objects: range, entry: entry, limit: limit, isReversed: isReversed))
        var command = [
            "SKEIN.RANGE", key(range.lowerBound), key(range.upperBound), "LIMIT", "\(limit)",
        ]
        if isReversed { command.append("REV") }
        return Call(ClientCommand(command), token: calls.count - 1)
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        let made = calls[token]
        let entries = made.entry..<made.entry + made.objects.count
        switch (journal.items[made.entry].entry.call, outcome) {
        case (_, .rejected): for entry in entries { journal.rejected(entry) }
        case (_, .unknown): break
        case (.set, .reply(.simple("OK"))): journal.replied(made.entry, .done, now: now)
        case (.delete, .reply(.integer(let count))):
            journal.replied(made.entry, .was(count == 1), now: now)
        case (.look, .reply(.integer(let count))) where made.limit == 0:
            journal.replied(made.entry, .was(count == 1), now: now)
        case (.look, .reply(.array(let names))) where made.limit > 0:
            listed(made, names, now: now)
        case (let call, .reply(let reply)):
            unexpected("\(call) of \(made.objects): \(reply.summary)")
        }
    }

    private func listed(_ made: Made, _ names: [ParsedReply], now: Moment) {
        let found = names.map { name -> Int in
            guard case .bulk(let bytes) = name else { return -1 }
            return made.objects.first { Array(key($0).utf8) == bytes } ?? -1
        }
        let inOrder = made.isReversed ? Array(found.reversed()) : found
        guard !found.contains(-1), found.count <= made.limit,
            zip(inOrder, inOrder.dropFirst()).allSatisfy({ $0 < $1 })
        else {
            return unexpected("range \(made): \(ParsedReply.array(names).summary)")
        }
        for object in made.objects {
            let entry = made.entry + object - made.objects.lowerBound
            // A full answer says nothing about what follows its last name.
            let isBehind =
                found.count == made.limit
                && (made.isReversed ? object < found.last! : object > found.last!)
            if isBehind {
                journal.rejected(entry)
            } else {
                journal.replied(entry, .was(found.contains(object)), now: now)
            }
        }
    }

    private func unexpected(_ text: String) { broken.append(Violation(name, text)) }

    public func beginAnew() { objects.beginAnew() }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        let start = objects.firstCounted + 50 * number
        guard start < objects.count else { return nil }
        return list(
            start..<min(start + 50, objects.count), limit: 1000, isReversed: false, session, now)
    }

    public func check() -> WorkloadVerdict {
        var verdict = journal.verdict()
        verdict.violations = broken
        for (object, history) in journal.histories() where object >= objects.firstCounted {
            // A read without a reply shows nothing.
            let known = history.filter { $0.call != .look || $0.result != nil }
            journal.judge(known, of: key(object), in: name, &verdict)
        }
        return verdict
    }
}

/// A key that is there or not, whatever its value.
public enum PresenceModel: SequentialModel {
    public enum Call: Hashable {
        /// An expiring key may disappear at any moment, permanently.
        case set(expiring: Bool)
        case delete
        case look
    }

    public enum Result: Hashable {
        case done
        /// Whether the key was there.
        case was(Bool)
    }

    public enum State: Hashable, Sendable { case absent, present, expiring }

    public static let initial = State.absent

    public static func step(_ state: State, _ call: Call, _ result: Result?) -> State? {
        switch (call, result) {
        case (.set(let expiring), .done), (.set(let expiring), nil):
            return expiring ? .expiring : .present
        case (.look, .was(true)): return state == .absent ? nil : state
        case (.look, .was(false)): return state == .present ? nil : .absent
        case (.look, nil): return state
        case (.delete, .was(true)): return state == .absent ? nil : .absent
        case (.delete, .was(false)): return state == .present ? nil : .absent
        case (.delete, nil): return .absent
        default: return nil
        }
    }

    public static func symmetryClass(_ call: Call) -> Int? {
        switch call {
        case .set(let expiring): expiring ? 1 : 0
        case .delete: 2
        case .look: nil
        }
    }
}
