internal import Bytes
internal import RESP

/// INCR and GET of counters in different groups. It checks that each connection's commands take effect in the order in
/// which they were sent, which the linearizability of each key does not imply for a pipeline.
///
/// The replies order the calls on one counter. Together with the order of each connection, that must leave no cycle
/// (sequential consistency; Lamport, 1979).
final class OrderWorkload: Workload {
    let name = "order"

    private struct Item {
        let session: Int
        let key: String
        let isWrite: Bool
        /// Its position among the calls on its key; nil without a reply. Reads of the same value have the same rank.
        var rank: Int64?
    }

    private static let keyCount = 4
    private var items: [Item] = []
    /// Earlier calls are not checked.
    private var firstChecked = 0
    private var broken: [Violation] = []

    func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let key = "order:\(firstChecked):\(random.integer(1...Self.keyCount))"
        let isWrite = random.happens(0.6)
        items.append(Item(session: session, key: key, isWrite: isWrite))
        // Enough changes of group for the node to run the pipeline as one transaction.
        let padding = (0..<(random.happens(0.2) ? 8 : 0)).map { _ in
            let other = "order:pad:\(random.integer(1...40))"
            return isWrite ? ClientCommand("SET", other, "x") : ClientCommand("GET", other)
        }
        return Call(
            ClientCommand(isWrite ? "INCR" : "GET", key), token: items.count - 1, behind: padding)
    }

    func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        guard case .reply(let reply) = outcome else { return }
        guard let value = reply == .null ? 0 : reply.number else {
            return broken.append(
                Violation(name, "\(items[token].key) got the reply \(reply.summary)"))
        }
        items[token].rank = 2 * value + (items[token].isWrite ? 0 : 1)
    }

    func beginAnew() { firstChecked = items.count }

    func finalRead(_ number: Int, session: Int, now: Moment) -> Call? { nil }

    /// Removes calls that are next both in their connection and on their key, until none is left.
    func check() -> WorkloadVerdict {
        var verdict = WorkloadVerdict()
        verdict.violations = broken
        let replied = items[firstChecked...].filter { $0.rank != nil }
        var sessions = Dictionary(grouping: replied, by: \.session).sorted { $0.key < $1.key }.map {
            $0.value[...]
        }
        var ranks = Dictionary(grouping: replied, by: \.key).mapValues {
            $0.compactMap(\.rank).sorted(by: >)
        }
        var isMoving = true
        while exchange(&isMoving, with: false) {
            for at in sessions.indices {
                while let next = sessions[at].first, ranks[next.key]?.last == next.rank {
                    sessions[at].removeFirst()
                    ranks[next.key]?.removeLast()
                    isMoving = true
                }
            }
            sessions.removeAll(where: \.isEmpty)
        }
        guard !sessions.isEmpty else { return verdict }
        let stuck = sessions.compactMap(\.first).sorted { $0.rank ?? 0 < $1.rank ?? 0 }.prefix(6)
            .map {
                "session \($0.session) at \($0.isWrite ? "INCR" : "GET") \($0.key) = \(($0.rank ?? 0) / 2)"
            }
        verdict.violations.append(
            Violation(name, "no order fits all pipelines: \(stuck.joined(separator: ", "))"))
        return verdict
    }
}
