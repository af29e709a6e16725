public import Bytes
internal import RESP

/// Increments counters that tracking clients cache (`Simulation+Caches`). Each counter soon gets its last write, so a missed
/// invalidation is not hidden by a later one.
public final class CacheWorkload: Workload {
    public let name = "cached"
    static let prefix = "cached:"
    private var objects: RotatingObjects
    /// By token.
    private var written: [Int] = []
    /// By object: the acknowledged values.
    private var acknowledged: [Int: [(value: Int64, at: Moment)]] = [:]
    private var verdict = WorkloadVerdict()

    public init(keys: Int) { objects = RotatingObjects(active: keys, usesMax: 6) }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let object = objects.pick(&random)
        written.append(object)
        let key = Self.prefix + "\(object)"
        let command =
            random.happens(0.2)
            ? ClientCommand("EVAL", "return redis.call('INCR', KEYS[1])", "1", key)
            : ClientCommand("INCR", key)
        return Call(command, token: written.count - 1)
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch outcome {
        case .rejected: verdict.rejected += 1
        case .unknown: verdict.unknown += 1
        case .reply(let reply):
            verdict.replied += 1
            if let value = reply.number {
                acknowledged[written[token], default: []].append((value, now))
            }
        }
    }

    /// A key that is being written, or was lately.
    func recentKey(_ random: inout SeededGenerator) -> String {
        Self.prefix + "\(random.integer(max(0, objects.count - 6)...objects.count - 1))"
    }

    /// The highest value of `key` that was acknowledged before `horizon`; 0 if its writes may be lost.
    func value(of key: String, before horizon: Moment) -> Int64 {
        guard let object = Int(key.dropFirst(Self.prefix.utf8.count)),
            object >= objects.firstCounted
        else { return 0 }
        return acknowledged[object]?.filter { $0.at < horizon }.map(\.value).max() ?? 0
    }

    public func beginAnew() { objects.beginAnew() }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? { nil }

    public func check() -> WorkloadVerdict { verdict }
}
