public import Bytes

/// Fills the memory with keys that may be evicted. The other workloads notice if one of theirs is evicted instead, and
/// `ReplicaChecker` notices if replicas evict different keys.
///
/// From time to time it deletes its keys, so that logs have a past which is over the limit and a present which is not.
public final class EvictableWorkload: Workload {
    public let name = "evictable"
    static let prefix = "evictable:"
    private var verdict = WorkloadVerdict()

    private let spansGroups: Bool

    /// - Parameter spansGroups: whether cross-group transactions lock some of the keys.
    public init(spansGroups: Bool) { self.spansGroups = spansGroups }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        if (now - .zero).milliseconds % 10_000 > 5000 {
            let first = 20 * Int(random.below(25))
            let deletions = (first..<first + 20).map { ClientCommand("DEL", Self.prefix + "\($0)") }
            return Call(deletions[0], token: 0, behind: Array(deletions.dropFirst()))
        }
        let key = Self.prefix + "\(random.below(500))"
        if spansGroups, random.happens(0.2) {
            return Call(
                ClientCommand("COPY", key, Self.prefix + "\(random.below(500))", "REPLACE"),
                token: 0)
        }
        guard random.happens(0.7) else { return Call(ClientCommand("GET", key), token: 0) }
        let value = String(repeating: "e", count: random.integer(1...2000))
        let expiry = random.happens(0.5) ? ["EX", "1000"] : []
        return Call(ClientCommand(["SET", key, value] + expiry), token: 0)
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch outcome {
        case .rejected: verdict.rejected += 1
        case .unknown: verdict.unknown += 1
        case .reply: verdict.replied += 1
        }
    }

    public func beginAnew() {}

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? { nil }

    public func check() -> WorkloadVerdict { verdict }
}
