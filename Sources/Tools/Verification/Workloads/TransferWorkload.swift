public import Bytes
internal import RESP

/// Transfers of 1 between two accounts, which are in different groups if there are several.
///
/// Whoever reads both must find the sum 0. And either account tells the number of transfers, so together they must be
/// as linearizable as one counter.
public final class TransferWorkload: PrefixedWorkload {
    public let name = "transfers"

    private var journal = Journal<CounterModel>()
    private var objects: RotatingObjects
    private var broken: [(object: Int, violation: Violation)] = []
    /// The pairs that `excuse` has taken out of the check.
    private var excused: Set<Int> = []
    private let usesMulti: Bool
    private let prefix: String

    /// - Parameter usesMulti: false if another workload uses WATCH, which each EXEC of its connection would end.
    public init(pairs: Int, usesMulti: Bool, prefix: String = "") {
        self.prefix = prefix
        objects = RotatingObjects(active: pairs, usesMax: 60)
        self.usesMulti = usesMulti
    }

    private func accounts(_ object: Int) -> [String] {
        ["\(prefix)payer:\(object)", "\(prefix)payee:\(object)"]
    }

    public var keys: [String] { (0..<objects.count).flatMap(accounts) }

    private static let transfer =
        "return {redis.call('DECR', ARGV[1]), redis.call('INCR', ARGV[2])}"
    private static let balance = "return redis.call('GET', KEYS[1])"
    private static let balances =
        "return {redis.call('GET', ARGV[2]), redis.call('GET', ARGV[1])}"

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let object = objects.pick(&random)
        let both = accounts(object)
        // Always the same one for a connection: its pipelined commands to different groups have no order.
        let one = both[session % 2]
        let choice = random.below(10)
        let token = journal.began(
            choice < 4 ? .increment : .get, on: object, session: session, now: now)
        if choice < 2, usesMulti {
            let queued = [
                ClientCommand("MULTI"), ClientCommand("DECR", both[0]),
                ClientCommand("INCR", both[1]),
            ]
            return Call(ClientCommand("EXEC"), token: token, behind: queued)
        }
        let words =
            switch choice {
            case 0, 2: ["EVAL", Self.transfer, "2"] + both + both
            case 1, 3: ["EVAL", Self.transfer, "1", one] + both
            case 4: ["EVAL_RO", Self.balances, "1", one] + both
            case 5, 6: ["MGET"] + both
            case 7: [random.pick(["EVAL", "EVAL_RO"]), Self.balance, "1", one]
            default: ["GET", one]
            }
        return Call(ClientCommand(words), token: token)
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch outcome {
        case .rejected: journal.rejected(token)
        case .unknown: break
        // Memory or a disk is full.
        case .reply(.error(let text)) where text.hasPrefix("EXECABORT"): journal.rejected(token)
        case .reply(let reply):
            guard let count = Self.transfers(in: reply) else {
                let object = journal.items[token].object
                let violation = Violation(name, "\(accounts(object)) hold \(reply.summary)")
                return broken.append((object: object, violation: violation))
            }
            journal.replied(token, count, now: now)
        }
    }

    /// A missing permission has stopped the call with this token halfway, which is no fault of the server. If it is a
    /// transfer, its two accounts are not checked.
    public func excuse(_ token: Int) {
        let item = journal.items[token]
        if item.entry.call == .increment { excused.insert(item.object) }
    }

    /// Nil if the reply is not a balance, or two that do not add up.
    private static func transfers(in reply: ParsedReply) -> Int64? {
        func balance(_ reply: ParsedReply) -> Int64? {
            if reply == .null { return 0 }
            // The lowest number cannot be negated.
            guard let number = reply.number, number != Int64.min else { return nil }
            return number
        }
        guard case .array(let items) = reply else { return balance(reply).map(abs) }
        let both = items.compactMap(balance)
        return both.count == 2 && both[0] == -both[1] ? abs(both[0]) : nil
    }

    public func beginAnew() { objects.beginAnew() }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        let object = objects.firstCounted + number
        guard object < objects.count else { return nil }
        let token = journal.began(.get, on: object, session: session, now: now)
        return Call(ClientCommand(["MGET"] + accounts(object)), token: token)
    }

    public func check() -> WorkloadVerdict {
        var verdict = journal.verdict()
        verdict.violations = broken.filter { !excused.contains($0.object) }.map { $0.violation }
        for (object, history) in journal.histories()
        where object >= objects.firstCounted && !excused.contains(object) {
            journal.judge(
                Preparation.counter(history), of: accounts(object).joined(separator: " and "),
                in: name, &verdict)
        }
        return verdict
    }
}
