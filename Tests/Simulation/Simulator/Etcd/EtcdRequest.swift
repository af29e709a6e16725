/// A range in etcd's notation. The simulator's keys are ASCII, so strings order them as bytes would.
struct EtcdRange {
    static let all = EtcdRange("\0", "\0")

    let key: String
    /// Empty for a single key; "\0" for all keys from there on.
    let end: String

    init(_ key: String, _ end: String = "") { (self.key, self.end) = (key, end) }

    func contains(_ other: String) -> Bool {
        end.isEmpty ? other == key : key <= other && (end == "\0" || other < end)
    }
}

/// A transaction of SKEIN.ETCD. `docs/developing/etcd-commands.md` explains the flags.
struct EtcdTransaction {
    struct Comparison {
        enum Field: String, CaseIterable { case version, create, mod, value, lease }
        enum Relation: String, CaseIterable {
            case equal = "="
            case unequal = "!="
            case less = "<"
            case greater = ">"
        }

        var range: EtcdRange
        var field: Field
        var relation: Relation
        var operand: String
    }

    enum Operation {
        case range(EtcdRange, revision: Int64 = 0, limit: Int = 0, flags: String = "")
        case put(String, String, lease: Int64 = 0, flags: String = "")
        case delete(EtcdRange, flags: String = "")
        case nested(EtcdTransaction)

        var words: [String] {
            switch self {
            case .range(let range, let revision, let limit, let flags):
                ["RANGE", range.key, range.end, "\(revision)", "\(limit)", flags]
            case .put(let key, let value, let lease, let flags):
                ["PUT", key, value, "\(lease)", flags]
            case .delete(let range, let flags): ["DEL", range.key, range.end, flags]
            case .nested(let inner): ["TXN"] + inner.words
            }
        }
    }

    enum Subcommand: Comparable { case read, delete, write }

    var comparisons: [Comparison] = []
    var success: [Operation]
    var failure: [Operation] = []

    /// The weakest subcommand that accepts all operations.
    var subcommand: Subcommand {
        (success + failure).map { operation -> Subcommand in
            switch operation {
            case .range: .read
            case .delete: .delete
            case .put: .write
            case .nested(let inner): inner.subcommand
            }
        }.max() ?? .read
    }

    var words: [String] {
        var words = ["\(comparisons.count)", "\(success.count)", "\(failure.count)"]
        for each in comparisons {
            words += [each.range.key, each.range.end, each.field.rawValue.uppercased()]
            words += [each.relation.rawValue, each.operand]
        }
        return words + (success + failure).flatMap(\.words)
    }
}

/// A position in a tenant's history: a revision, and how many of its changes lie before the position.
struct EtcdCursor: Comparable {
    var revision: Int64
    var skip = 0

    static func < (left: Self, right: Self) -> Bool {
        (left.revision, left.skip) < (right.revision, right.skip)
    }
}

/// A watcher's request for its next events.
struct EtcdWatch {
    var cursor: EtcdCursor
    /// Empty for the whole tenant.
    var ranges: [EtcdRange] = []
    var wantsPrevious = false
    /// Nil for EVENTS instead of WAIT.
    var waitMilliseconds: Int?

    func covers(_ key: String) -> Bool { ranges.isEmpty || ranges.contains { $0.contains(key) } }

    var words: [String] {
        var words = ranges.isEmpty ? [] : ["WITHIN", "\(ranges.count)"]
        for range in ranges { words += [range.key, range.end] }
        words += ["\(cursor.revision)", "\(cursor.skip)", wantsPrevious ? "p" : ""]
        if let waitMilliseconds { words.append("\(waitMilliseconds)") }
        return words
    }
}

/// The subcommands of SKEIN.ETCD that `EtcdChecker` can judge.
enum EtcdRequest {
    /// `isStale`: a read under `SKEIN.CONSISTENCY EVENTUAL`, which etcd calls serializable.
    case transaction(EtcdTransaction, isStale: Bool = false)
    case watch(EtcdWatch)
    case compact(Int64)
    /// No id but 0 may be granted twice.
    case grant(Int64, seconds: Int64)
    case renew([Int64])
    case revoke(Int64)
    case timeToLive(Int64)

    /// A transaction without comparisons.
    static func run(_ operations: EtcdTransaction.Operation...) -> EtcdRequest {
        .transaction(EtcdTransaction(success: operations))
    }

    var isLinearizable: Bool {
        switch self {
        case .transaction(_, let isStale): !isStale
        case .watch(let watch): watch.waitMilliseconds == nil
        default: true
        }
    }

    func command(for tenant: String) -> ClientCommand {
        let (name, words): (String, [String]) =
            switch self {
            case .transaction(let body, _): ("\(body.subcommand)".uppercased(), body.words)
            case .watch(let watch): (isLinearizable ? "EVENTS" : "WAIT", watch.words)
            case .compact(let revision): ("COMPACT", ["\(revision)"])
            case .grant(let id, let seconds): ("GRANT", ["\(id)", "\(seconds)"])
            case .renew(let ids): ("RENEW", ids.map { "\($0)" })
            case .revoke(let id): ("REVOKE", ["\(id)"])
            case .timeToLive(let id): ("TTL", ["\(id)", "k"])
            }
        return ClientCommand(["SKEIN.ETCD", name, tenant] + words)
    }
}
