public import Bytes
internal import RESP

/// Hashes with unique numbers that are set, deleted and expire, while `FT.SEARCH` finds them. A query says for each
/// document in its range which number it has, so it counts as a read of each. A missing, stale or deleted document makes
/// that document's history not linearizable.
public final class SearchWorkload: Workload {
    public let name = "search"

    private enum Made {
        case creation
        /// The journal has an entry for each of the documents, from `entry` on.
        case write(entry: Int, count: Int)
        /// `mayLackIndex`: no creation had been acknowledged when it was sent.
        case query(Range<Int>, entry: Int, mayLackIndex: Bool)
    }

    private static let schema = "PREFIX 1 search: SCHEMA object NUMERIC n NUMERIC kind TAG"
    /// Its keys may be in different groups.
    private static let script = """
        for i, key in ipairs(KEYS) do redis.call('HSET', key, 'object', ARGV[2 * i - 1], 'n', ARGV[2 * i], 'kind', 'a') end \
        return #KEYS
        """

    private var journal = Journal<RegisterModel>()
    private var objects: RotatingObjects
    private var calls: [Made] = []
    private var broken: [Violation] = []
    private var lastValue: UInt64 = 0
    private var hasIndex = false
    /// The first call since acknowledged writes may have been lost.
    private var firstCounted = 0
    private var (queriesWithRows, pairsWritten) = (0, 0)
    private let spansGroups: Bool

    public init(keys: Int, spansGroups: Bool) {
        objects = RotatingObjects(active: keys, usesMax: 30)
        self.spansGroups = spansGroups
    }

    private func key(_ object: Int) -> String { "search:\(object)" }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        if !hasIndex, random.happens(0.3) { return create() }
        let object = objects.pick(&random)
        switch random.below(12) {
        case 0: return write([.delete], [object], session, now, ["DEL", key(object)])
        case 1..<4:
            lastValue += 1
            return write(
                [.set(lastValue)], [object], session, now,
                ["HSET", key(object), "object", "\(object)", "n", "\(lastValue)", "kind", "a"])
        case 4:
            lastValue += 1
            let fields = ["object", "\(object)", "n", "\(lastValue)", "kind", "a"]
            return write(
                [.setExpiring(lastValue)], [object], session, now,
                ["HSETEX", key(object), "PX", "\(random.integer(1...300))", "FIELDS", "3"] + fields)
        case 5:
            let other = objects.pick(&random)
            let both = spansGroups && other != object ? [object, other] : [object]
            let values = both.indices.map { lastValue + 1 + UInt64($0) }
            lastValue += 2
            let arguments = zip(both, values).flatMap { ["\($0)", "\($1)"] }
            return write(
                values.map { .set($0) }, both, session, now,
                ["EVAL", Self.script, "\(both.count)"] + both.map(key) + arguments)
        default:
            let low = max(objects.firstCounted, object - random.integer(0...3))
            return query(low..<min(objects.count, object + random.integer(1...3)), session, now)
        }
    }

    private func call(_ made: Made, _ words: [String]) -> Call {
        calls.append(made)
        return Call(ClientCommand(words), token: calls.count - 1)
    }

    private func create() -> Call {
        call(
            .creation, ["FT.CREATE", "index"] + Self.schema.split(separator: " ").map(String.init))
    }

    private func write(
        _ changes: [RegisterModel.Call], _ documents: [Int], _ session: Int, _ now: Moment,
        _ words: [String]
    ) -> Call {
        let entry = journal.items.count
        for (change, object) in zip(changes, documents) {
            _ = journal.began(change, on: object, session: session, now: now)
        }
        return call(.write(entry: entry, count: documents.count), words)
    }

    private func query(_ range: Range<Int>, _ session: Int, _ now: Moment) -> Call {
        let entry = journal.items.count
        for object in range { _ = journal.began(.get, on: object, session: session, now: now) }
        let text = "@kind:{a} @object:[\(range.lowerBound) (\(range.upperBound)]"
        return call(
            .query(range, entry: entry, mayLackIndex: !hasIndex),
            ["FT.SEARCH", "index", text, "SORTBY", "n", "RETURN", "1", "n", "LIMIT", "0", "100"])
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch (calls[token], outcome) {
        case (_, .unknown), (.creation, .rejected): break
        case (.creation, .reply(.simple("OK"))),
            (.creation, .reply(.error("Index already exists"))):
            if token >= firstCounted { hasIndex = true }
        case (.write(let entry, let count), .rejected):
            for each in entry..<entry + count { journal.rejected(each) }
        case (.write(let entry, let count), .reply(.integer(let number))):
            let isDeletion = journal.items[entry].entry.call == .delete
            for each in entry..<entry + count {
                journal.replied(each, isDeletion ? .deleted(Int(number)) : .ok, now: now)
            }
            if count == 2 { pairsWritten += 1 }
        case (.query(let range, let entry, _), .rejected):
            for each in entry..<entry + range.count { journal.rejected(each) }
        case (.query(let range, let entry, let mayLackIndex), .reply(.error(let text)))
        where text.hasSuffix("no such index") && (mayLackIndex || token < firstCounted):
            for each in entry..<entry + range.count { journal.rejected(each) }
        case (.query(let range, let entry, _), .reply(.array(let items))):
            guard let found = documents(in: items, range) else { fallthrough }
            for object in range {
                journal.replied(entry + object - range.lowerBound, .value(found[object]), now: now)
            }
            if !found.isEmpty { queriesWithRows += 1 }
        default: broken.append(Violation(name, "\(calls[token]) got \(outcome)"))
        }
    }

    /// The number of each document. Nil if one is there twice or does not belong, or if the total or the order is wrong.
    private func documents(in items: [ParsedReply], _ range: Range<Int>) -> [Int: UInt64]? {
        var (found, last) = ([Int: UInt64](), Int64(0))
        for at in stride(from: 2, to: items.count, by: 2) {
            guard let object = range.first(where: { items[at - 1].bytes == Array(key($0).utf8) }),
                let value = items[at].elements.last?.number, value > last,
                found.updateValue(UInt64(value), forKey: object) == nil
            else { return nil }
            last = value
        }
        return items.first == .integer(Int64(found.count)) ? found : nil
    }

    public func beginAnew() {
        objects.beginAnew()
        (hasIndex, firstCounted) = (false, calls.count)
    }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        guard number > 0 else { return create() }
        let start = objects.firstCounted + 50 * (number - 1)
        guard start < objects.count else { return nil }
        return query(start..<min(start + 50, objects.count), session, now)
    }

    public func check() -> WorkloadVerdict {
        var verdict = journal.verdict()
        verdict.violations = broken
        verdict.occurrences = ["queries with rows": queriesWithRows, "pairs written": pairsWritten]
        for (object, history) in journal.histories() where object >= objects.firstCounted {
            journal.judge(Preparation.register(history), of: key(object), in: name, &verdict)
        }
        return verdict
    }
}
