internal import Bytes
internal import RESP

/// The clients of one tenant. They draw requests from what earlier replies have told any of them, so a watch or a paged read
/// passes from connection to connection, and from node to node.
struct EtcdClients {
    private static let keys = ["a", "a/1", "a/2", "b", "b/1", "b/1/x", "b/2", "c", "c/1", "d"]
    private static let unknownLease: Int64 = -1

    let tenant: String
    private(set) var history = EtcdHistory()
    /// The chance that a value is longer than a log entry takes in one piece.
    private let largeChance: Double
    private var watchers: [EtcdWatch?] = [nil, nil, nil]
    /// By the position of a call in flight, its watcher.
    private var watching: [Int: Int] = [:]
    private var nextPage: EtcdRequest?
    /// The acknowledged grants. Only the newest are renewed, so the others expire.
    private var leases: [Int64] = []

    init(tenant: String, largeChance: Double) {
        self.tenant = tenant
        self.largeChance = largeChance
    }

    /// Returns the call's position.
    mutating func begin(_ request: EtcdRequest, now: Moment) -> Int {
        history.begin(request, now: now)
    }

    mutating func finish(_ position: Int, _ outcome: Outcome, now: Moment) {
        history.finish(position, outcome, now: now)
        let watcher = watching.removeValue(forKey: position)
        guard let reply = history.calls[position].result else { return }
        switch history.calls[position].request {
        case .grant: leases.append(reply.integer(2))
        case .watch(let watch):
            guard let watcher, watchers[watcher]?.cursor == watch.cursor else { return }
            let slice = EtcdSlice(reply)
            watchers[watcher]?.cursor = slice.next
            if watch.cursor.revision < slice.oldest { watchers[watcher] = nil }
        case .transaction(let transaction, _):
            let result = reply[2][1][0]
            guard transaction.comparisons.isEmpty, result[3] != .null,
                case .range(let range, let revision, let limit, _) = transaction.success.first
            else { return }
            nextPage = .run(
                .range(
                    EtcdRange(result[3].string, range.end),
                    revision: revision > 0 ? revision : result.integer(0), limit: limit))
        default: break
        }
    }

    /// Draws the request that `begin` gets next.
    mutating func draw(_ random: inout SeededGenerator) -> EtcdRequest {
        switch random.below(100) {
        case 0..<10: return .run(put(random.pick(Self.keys), &random))
        // Nothing overwrites this key, so it stays until its lease ends.
        case 10..<14:
            let id = lease(&random)
            return .run(.put("0/\(id % 20)/\(random.below(2))", value(&random), lease: id))
        case 14..<40:
            var unused = Self.keys
            return .transaction(transaction(depth: 3, writing: &unused, &random))
        case 40..<48:
            var unused: [String] = []
            return .transaction(
                transaction(depth: 2, writing: &unused, &random), isStale: random.happens(0.3))
        case 48..<56: return nextPage.take() ?? .run(.range(.all, limit: random.integer(2...5)))
        case 56..<76: return .watch(watch(&random))
        case 76..<82: return history.catchUp
        case 82..<86:
            let revision = max(1, history.end.revision - random.pick([0, 1, 1, 3, 10]))
            return .compact(random.happens(0.05) ? .max : revision)
        case 86..<90:
            let id = 1_000_000 + Int64(history.calls.count)
            return .grant(random.pick([0, id]), seconds: random.pick([1, 2, 3, 5]))
        case 90..<96: return .renew([lease(&random)] + leases.suffix(1))
        case 96: return .revoke(lease(&random))
        default: return .timeToLive(random.pick(leases + [Self.unknownLease]))
        }
    }

    private mutating func watch(_ random: inout SeededGenerator) -> EtcdWatch {
        // The last watcher is slow, so that compaction overtakes it.
        let watcher = random.pick([0, 0, 0, 0, 1, 1, 2])
        let key = random.pick(Self.keys)
        let range = EtcdRange(key, random.pick(["", key + "0", "\0"]))
        let fresh = EtcdWatch(
            cursor: EtcdCursor(revision: revision(&random)),
            ranges: random.pick([[], [range], [EtcdRange("a", "b"), EtcdRange("c")]]),
            wantsPrevious: random.happens(0.6))
        var watch = random.happens(0.1) ? fresh : watchers[watcher] ?? fresh
        watch.waitMilliseconds = random.pick([nil, 1, 20, 200])
        watchers[watcher] = watch
        watching[history.calls.count] = watcher
        return watch
    }

    /// - Parameter unused: the keys that it may still change. As etcd demands, no branch changes a key twice.
    private func transaction(
        depth: Int, writing unused: inout [String], _ random: inout SeededGenerator
    )
        -> EtcdTransaction
    {
        let comparisons = (0..<random.below(3)).map { _ in comparison(&random) }
        var other = unused
        let success = (0...random.below(4)).map { _ in operation(depth, &unused, &random) }
        let failure = (0..<random.below(4)).map { _ in operation(depth, &other, &random) }
        unused.removeAll { !other.contains($0) }
        return EtcdTransaction(comparisons: comparisons, success: success, failure: failure)
    }

    private func operation(_ depth: Int, _ unused: inout [String], _ random: inout SeededGenerator)
        -> EtcdTransaction.Operation
    {
        let range = range(&random)
        switch random.below(10) {
        case 0..<4 where !unused.isEmpty:
            return put(unused.remove(at: random.integer(0...unused.count - 1)), &random)
        case 4..<6
        where !unused.isEmpty && Self.keys.filter(range.contains).allSatisfy(unused.contains):
            unused.removeAll(where: range.contains)
            return .delete(range, flags: random.pick(["", "p"]))
        case 6..<8 where depth > 1:
            return .nested(transaction(depth: depth - 1, writing: &unused, &random))
        default:
            return .range(
                range, revision: random.happens(0.3) ? revision(&random) : 0,
                limit: random.pick([0, 0, 1, 3]), flags: random.pick(["", "", "k", "c"]))
        }
    }

    private func put(_ key: String, _ random: inout SeededGenerator) -> EtcdTransaction.Operation {
        let flags = random.pick(random.happens(0.1) ? ["v", "l", "pvl"] : ["", "p"])
        return .put(
            key, flags.contains("v") ? "" : value(&random),
            lease: !flags.contains("l") && random.happens(0.2) ? lease(&random) : 0, flags: flags)
    }

    /// Compares with the last known version of a key, so that both branches are taken.
    private func comparison(_ random: inout SeededGenerator) -> EtcdTransaction.Comparison {
        let range = range(&random)
        let pair = history.changes.last { $0.key == range.key } ?? EtcdPair(key: range.key)
        let field = random.pick(EtcdTransaction.Comparison.Field.allCases)
        let operand =
            switch field {
            case .version: "\(pair.version)"
            case .create: "\(pair.create)"
            case .mod: "\(pair.mod)"
            case .lease: "\(pair.lease)"
            case .value: String(decoding: pair.value, as: UTF8.self)
            }
        return .init(
            range: range, field: field,
            relation: random.pick([.equal, .equal, .unequal, .less, .greater]), operand: operand)
    }

    private func value(_ random: inout SeededGenerator) -> String {
        let padding = random.happens(largeChance) ? 34_000 : random.pick([0, 0, 100, 1000])
        return "v\(history.calls.count).\(random.below(100))"
            + String(repeating: "x", count: padding)
    }

    /// A single key, or a range that may be open, empty or reversed.
    private func range(_ random: inout SeededGenerator) -> EtcdRange {
        let key = random.pick(Self.keys)
        return EtcdRange(key, random.pick(["", "", key + "0", random.pick(Self.keys), "\0"]))
    }

    /// A revision that may be compacted, or in the future.
    private func revision(_ random: inout SeededGenerator) -> Int64 {
        max(1, history.newest + Int64(random.integer(-15...3)))
    }

    private func lease(_ random: inout SeededGenerator) -> Int64 {
        leases.isEmpty ? Self.unknownLease : random.pick(leases.suffix(random.pick([1, 1, 2, 6])))
    }
}
