internal import Store

/// etcd's transaction: if all comparisons hold, the first list of operations runs, and otherwise the second.
public struct TenantTransaction {
    public struct Comparison {
        /// What is compared, with the operand.
        public enum Target {
            case version(Int64), created(Int64), modified(Int64), lease(Int64)
            case value([UInt8])
        }

        public enum Relation { case equal, notEqual, less, greater }

        /// It must hold for every key in the range.
        public let range: KeyRange
        let target: Target
        let relation: Relation

        public init(_ range: KeyRange, _ target: Target, _ relation: Relation) {
            self.range = range
            self.target = target
            self.relation = relation
        }

        var readsValues: Bool { if case .value = target { true } else { false } }

        /// - Parameter version: nil if the range is empty. Its numbers are 0 then, and no comparison of values holds.
        func holds(for version: Version?) -> Bool {
            func order(_ number: Int64?, _ operand: Int64) -> ContentOrder {
                number ?? 0 == operand ? .equal : number ?? 0 < operand ? .before : .after
            }
            let found: ContentOrder? =
                switch target {
                case .version(let operand): order(version?.number, operand)
                case .created(let operand): order(version?.created, operand)
                case .modified(let operand): order(version?.modified, operand)
                case .lease(let operand): order(version?.lease, operand)
                case .value(let operand):
                    version?.withValue { ContentOrder.compare($0, operand.span) }
                }
            guard let found else { return false }
            return switch relation {
            case .equal: found == .equal
            case .notEqual: found != .equal
            case .less: found == .before
            case .greater: found == .after
            }
        }
    }

    public struct Read {
        public let range: KeyRange
        /// 0 for the present.
        public var revision: Int64 = 0
        /// The most pairs to return.
        public var limit = Int.max
        public var wantsValues = true
        public var wantsCount = false

        public init(_ range: KeyRange) { self.range = range }
    }

    public struct Put {
        public let key: [UInt8]
        /// Nil keeps the key's value, and likewise its lease. Lease 0 is none.
        let value: [UInt8]?
        public let lease: Int64?
        public let wantsPrevious: Bool

        public init(key: [UInt8], value: [UInt8]?, lease: Int64?, wantsPrevious: Bool) {
            self.key = key
            self.value = value
            self.lease = lease
            self.wantsPrevious = wantsPrevious
        }
    }

    public enum Operation {
        case read(Read)
        case put(Put)
        case delete(KeyRange, wantsPrevious: Bool)
        case nested(TenantTransaction)
    }

    /// A revision is the tenant's right after the operation.
    public enum Result {
        case read(revision: Int64, Page)
        case put(revision: Int64, previous: Version?)
        case delete(revision: Int64, count: Int, previous: [Version])
        /// The results of its `count` operations follow it.
        case branch(succeeded: Bool, count: Int)
    }

    /// What a read has found.
    public struct Page {
        public internal(set) var versions: [Version] = []
        public let hasValues: Bool
        /// The keys in the whole range, if they were counted.
        public internal(set) var count = 0
        /// Where to continue; nil at the end of the range.
        public internal(set) var next: [UInt8]?
    }

    public var comparisons: [Comparison] = []
    public var success: [Operation] = []
    public var failure: [Operation] = []

    public init() {}

    /// Visits both branches at all depths.
    public func forEach(comparison: (Comparison) -> Void, operation: (Operation) -> Void) {
        comparisons.forEach(comparison)
        for one in failure.isEmpty ? success : success + failure {
            if case .nested(let inner) = one {
                inner.forEach(comparison: comparison, operation: operation)
            } else {
                operation(one)
            }
        }
    }
}
