public import Bytes
internal import RESP

/// INCR, and GET under `SKEIN.CONSISTENCY`. A read must include the earlier increments of its own connection, and, if it
/// is bounded, all that were acknowledged longer ago than its bound.
public final class StaleReadWorkload: Workload {
    public let name = "stale"
    private var journal = Journal<CounterModel>()
    private var objects: RotatingObjects
    /// By the token of a read, its bound in milliseconds; nil for an eventual one.
    private var bounds: [Int: Int64] = [:]
    private var broken: [Violation] = []

    private let spansGroups: Bool
    private let boundChoices: [Int64?]

    /// - Parameters:
    ///   - spansGroups: whether some increments are the second key's part of a cross-group transaction.
    ///   - spansRegions: chooses bounds that a distant replica can meet.
    ///   - mayClocksStop: chooses no bounds, because a replica measures them with its own clock.
    public init(
        keys: Int, spansGroups: Bool, spansRegions: Bool = false, mayClocksStop: Bool = false
    ) {
        let bounds: [Int64] = spansRegions ? [10, 100, 250, 500, 1000] : [1, 10, 100, 1000]
        boundChoices = [nil] + (mayClocksStop ? [] : bounds)
        objects = RotatingObjects(active: keys, usesMax: 120)
        self.spansGroups = spansGroups
    }

    private static let incrementBoth =
        "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"

    private func key(_ object: Int) -> String { "stale:\(object)" }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let object = objects.pick(&random)
        let isRead = random.happens(0.7)
        let token = journal.began(
            isRead ? .get : .increment, on: object, session: session, now: now)
        guard isRead else {
            let words =
                spansGroups && random.happens(0.5)
                ? ["EVAL", Self.incrementBoth, "2", "stale-home:\(object)"] : ["INCR"]
            return Call(ClientCommand(words + [key(object)]), token: token)
        }
        bounds[token] = random.pick(boundChoices)
        let level = bounds[token].map { ["BOUNDED", "\($0)"] } ?? ["EVENTUAL"]
        return Call(
            ClientCommand("GET", key(object)), token: token,
            behind: [ClientCommand(["SKEIN.CONSISTENCY"] + level)],
            ahead: [ClientCommand("SKEIN.CONSISTENCY", "LINEARIZABLE")])
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch outcome {
        case .rejected: journal.rejected(token)
        case .unknown: break
        case .reply(let reply):
            guard let value = reply == .null ? 0 : reply.number else {
                return broken.append(Violation(name, "a counter is \(reply.summary)"))
            }
            journal.replied(token, value, now: now)
        }
    }

    public func beginAnew() { objects.beginAnew() }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? { nil }

    public func check() -> WorkloadVerdict {
        var verdict = journal.verdict()
        verdict.violations = broken
        let items = journal.items
        let increments = Dictionary(
            grouping: items.indices.filter {
                items[$0].entry.call == .increment && !items[$0].isRejected
            },
            by: { items[$0].object })
        for (token, read) in items.enumerated()
        where read.entry.call == .get && read.object >= objects.firstCounted {
            guard let value = read.entry.result else { continue }
            // A node's clock may be slow by 4 %.
            let horizon =
                bounds[token].map { read.entry.invoked + .microseconds(-1050 * $0) } ?? .zero
            var (least, most): (Int64, Int64) = (0, 0)
            for at in increments[read.object] ?? [] {
                let write = items[at].entry
                if write.invoked <= read.entry.returned { most += 1 }
                if write.returned < horizon || write.session == read.entry.session && at < token {
                    least = max(least, write.result ?? 0)
                }
            }
            guard value < least || value > most else { continue }
            verdict.violations.append(
                Violation(
                    name,
                    "\(key(read.object)) at \(read.entry.invoked) is \(value), not \(least) to \(most); bound: \(bounds[token].map { "\($0) ms" } ?? "none")"
                ))
        }
        return verdict
    }
}
