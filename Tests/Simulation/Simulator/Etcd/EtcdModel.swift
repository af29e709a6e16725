internal import RESP

/// A tenant as the list of its changes, and what transactions do at each revision. It shares no code with the store, never
/// compacts, and favours the obvious over the fast.
struct EtcdModel {
    /// By revision. Revision 1 is the empty tenant.
    private var history: [[EtcdPair]] = [[], []]
    private var versions: [String: [EtcdPair]] = [:]

    var revision: Int64 { Int64(history.count - 1) }

    func changes(of revision: Int64) -> [EtcdPair] { history[Int(revision)] }

    /// Adds the next revision.
    mutating func append(_ changes: [EtcdPair]) {
        history.append(changes)
        for pair in changes { versions[pair.key, default: []].append(pair) }
    }

    /// The keys that exist at a revision, ascending.
    ///
    /// - Parameter pending: changes on top of that revision.
    func pairs(in range: EtcdRange, at revision: Int64, pending: [String: EtcdPair] = [:])
        -> [EtcdPair]
    {
        let keys =
            range.end.isEmpty
            ? [range.key] : Set(versions.keys).union(pending.keys).filter(range.contains).sorted()
        return keys.compactMap { key in
            pending[key] ?? versions[key]?.last { $0.mod <= revision }
        }.filter { $0.version > 0 }
    }

    func keys(ofLease id: Int64, at revision: Int64) -> [String] {
        pairs(in: .all, at: revision).filter { $0.lease == id }.map(\.key)
    }
}

/// A transaction that is executed on one revision of the model. Leases and compaction are not ordered by revisions, so it
/// only notes what it needs of them.
struct EtcdExecution {
    private let model: EtcdModel
    private let base: Int64
    private var pending: [String: EtcdPair] = [:]

    private(set) var result = ParsedReply.null
    private(set) var changes: [EtcdPair] = []
    /// If there are any, the transaction must fail.
    private(set) var refusals: [EtcdRefusal] = []
    /// The leases that must exist.
    private(set) var leases: [Int64] = []
    /// The lowest revision that is read by number, and so must not be compacted.
    private(set) var oldestRead = Int64.max

    init(_ transaction: EtcdTransaction, on model: EtcdModel, at base: Int64) {
        self.model = model
        self.base = base
        result = run(transaction)
    }

    var revision: Int64 { changes.isEmpty ? base : base + 1 }

    private mutating func run(_ transaction: EtcdTransaction) -> ParsedReply {
        let succeeded = transaction.comparisons.allSatisfy(holds)
        let results = (succeeded ? transaction.success : transaction.failure).map { operation in
            switch operation {
            case .range(let range, let revision, let limit, let flags):
                read(range, at: revision, limit: limit, flags)
            case .put(let key, let value, let lease, let flags): put(key, value, lease, flags)
            case .delete(let range, let flags): delete(range, flags)
            case .nested(let inner): run(inner)
            }
        }
        return .array([.integer(succeeded ? 1 : 0), .array(results)])
    }

    /// Nested comparisons, too, see the state before the transaction.
    private func holds(_ comparison: EtcdTransaction.Comparison) -> Bool {
        func compare<Value: Comparable>(_ left: Value, _ right: Value) -> Bool {
            switch comparison.relation {
            case .equal: left == right
            case .unequal: left != right
            case .less: left < right
            case .greater: left > right
            }
        }
        let number = Int64(comparison.operand) ?? 0
        let pairs = model.pairs(in: comparison.range, at: base)
        if pairs.isEmpty { return comparison.field != .value && compare(0, number) }
        return pairs.allSatisfy { pair in
            switch comparison.field {
            case .version: compare(pair.version, number)
            case .create: compare(pair.create, number)
            case .mod: compare(pair.mod, number)
            case .lease: compare(pair.lease, number)
            case .value: compare(String(decoding: pair.value, as: UTF8.self), comparison.operand)
            }
        }
    }

    private mutating func read(_ range: EtcdRange, at wanted: Int64, limit: Int, _ flags: String)
        -> ParsedReply
    {
        if wanted > base { refusals.append(.future) }
        if wanted > 0 { oldestRead = min(oldestRead, wanted) }
        let all =
            wanted > 0
            ? model.pairs(in: range, at: wanted)
            : model.pairs(in: range, at: base, pending: pending)
        var listed = flags.contains("c") ? [] : all
        var next = ParsedReply.null
        if limit > 0, listed.count > limit {
            next = .bulk(Array(listed[limit].key.utf8))
            listed.removeSubrange(limit...)
        }
        if flags.contains("k") { for at in listed.indices { listed[at].value = [] } }
        return .array([
            .integer(revision), .integer(Int64(all.count)), .array(listed.map(\.reply)), next,
        ])
    }

    private mutating func put(_ key: String, _ value: String, _ lease: Int64, _ flags: String)
        -> ParsedReply
    {
        let old = model.pairs(in: EtcdRange(key), at: base, pending: pending).first
        if old == nil, flags.contains("v") || flags.contains("l") { refusals.append(.keyNotFound) }
        if lease != 0 { leases.append(lease) }
        record(
            EtcdPair(
                key: key, value: flags.contains("v") ? old?.value ?? [] : Array(value.utf8),
                create: old?.create ?? base + 1, mod: base + 1, version: (old?.version ?? 0) + 1,
                lease: flags.contains("l") ? old?.lease ?? 0 : lease))
        return .array([.integer(revision), flags.contains("p") ? old?.reply ?? .null : .null])
    }

    private mutating func delete(_ range: EtcdRange, _ flags: String) -> ParsedReply {
        let old = model.pairs(in: range, at: base, pending: pending)
        for pair in old { record(EtcdPair(key: pair.key, mod: base + 1)) }
        return .array([
            .integer(revision), .integer(Int64(old.count)),
            .array(flags.contains("p") ? old.map(\.reply) : []),
        ])
    }

    private mutating func record(_ change: EtcdPair) {
        changes.append(change)
        pending[change.key] = change
    }
}
