public import Bytes
internal import RESP

/// RPUSH of unique elements, and clients that take them with BLPOP, BLMPOP or LPOP.
///
/// Besides linearizability, it counts elements: none is given to two clients, and none that was
/// acknowledged is lost, unless a client was lost that may have got it.
public final class QueueWorkload: PrefixedWorkload {
    public let name = "queue"
    private var journal = Journal<ListModel>()
    private var objects: RotatingObjects
    private var lastElement: UInt64 = 0
    private var broken: [Violation] = []

    private let spansGroups: Bool
    private let prefix: String

    /// - Parameter spansGroups: whether commands have keys of several slots. A prefix requires it.
    public init(keys: Int, spansGroups: Bool = false, prefix: String = "") {
        invariant(spansGroups || prefix.isEmpty, "a hash tag would precede the prefix")
        self.prefix = prefix
        objects = RotatingObjects(active: keys, usesMax: 50)
        self.spansGroups = spansGroups
    }

    private func key(_ object: Int) -> String { "\(prefix)queue:\(object)" }

    public var keys: [String] { (0..<objects.count).map(key) }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let object = objects.pick(&random)
        if random.happens(0.5) {
            lastElement += 1
            let token = journal.began(.push(lastElement), on: object, session: session, now: now)
            return Call(ClientCommand("RPUSH", key(object), "\(lastElement)"), token: token)
        }
        let token = journal.began(.pop, on: object, session: session, now: now)
        let timeout = "\(Double(random.integer(1...1000)) / 1000)"
        switch random.below(8) {
        case 0: return Call(ClientCommand("LPOP", key(object)), token: token)
        case 1:
            return Call(ClientCommand("BLMPOP", timeout, "1", key(object), "LEFT"), token: token)
        // Nobody fills the first one.
        case 2:
            let empty = spansGroups ? "\(prefix)empty:\(object)" : "{\(key(object))}x"
            return Call(ClientCommand("BLPOP", empty, key(object), timeout), token: token)
        default: return Call(ClientCommand("BLPOP", key(object), timeout), token: token)
        }
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch (journal.items[token].entry.call, outcome) {
        case (_, .rejected): journal.rejected(token)
        case (_, .unknown): break
        case (.push, .reply(.integer(let length))):
            journal.replied(token, .length(Int(length)), now: now)
        case (.pop, .reply(.null)): journal.replied(token, .popped(nil), now: now)
        case (.pop, .reply(let reply)) where Self.element(of: reply) != nil:
            journal.replied(token, .popped(Self.element(of: reply)), now: now)
        case (.range, .reply(.array(let items)))
        where items.allSatisfy({ Self.element(of: $0) != nil }):
            let elements = items.compactMap { Self.element(of: $0) }
            journal.replied(token, .elements(elements), now: now)
        case (let call, .reply(let reply)):
            broken.append(Violation(name, "\(call) got the reply \(reply.summary)"))
        }
    }

    /// LPOP replies with the element, BLPOP with the key before it, and BLMPOP with an array in its place.
    private static func element(of reply: ParsedReply) -> UInt64? {
        if case .array(let items) = reply { return items.last.flatMap(element) }
        return reply.number.flatMap { UInt64(exactly: $0) }
    }

    public func beginAnew() { objects.beginAnew() }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        let object = objects.firstCounted + number
        guard object < objects.count else { return nil }
        let token = journal.began(.range, on: object, session: session, now: now)
        return Call(ClientCommand("LRANGE", key(object), "0", "-1"), token: token)
    }

    public func check() -> WorkloadVerdict {
        var verdict = journal.verdict()
        verdict.violations = broken
        for (object, history) in journal.histories() where object >= objects.firstCounted {
            countElements(of: object, history, &verdict)
            let prepared = Preparation.queue(history)
            journal.judge(prepared, of: key(object), in: name, &verdict)
        }
        return verdict
    }

    private func countElements(
        of object: Int, _ history: [HistoryEntry<ListModel.Call, ListModel.Result>],
        _ verdict: inout WorkloadVerdict
    ) {
        var seen: Set<UInt64> = []
        var (isRead, takenByLost) = (false, 0)
        func see(_ element: UInt64) {
            if seen.insert(element).inserted { return }
            verdict.violations.append(
                Violation("exactly once", "element \(element) of \(key(object)) was there twice"))
        }
        for entry in history {
            switch (entry.call, entry.result) {
            case (_, .popped(let element?)): see(element)
            case (_, .elements(let elements)):
                isRead = true
                for element in elements { see(element) }
            case (.pop, nil): takenByLost += 1
            default: break
            }
        }
        let lost = history.filter { entry in
            if case .push(let element) = entry.call, entry.result != nil {
                return !seen.contains(element)
            }
            return false
        }
        if isRead, lost.count > takenByLost {
            verdict.violations.append(
                Violation(
                    "durability",
                    "\(key(object)) lost \(lost.count) acknowledged elements, and only \(takenByLost) "
                        + "clients can have them: \(lost.map { "\($0.call)" })"))
        }
    }
}
