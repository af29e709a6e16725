internal import Foundation
internal import Protos
internal import RPC

/// What a transaction may do, found while its form is checked. Of several faults, the one that etcd reports wins.
struct TransactionShape {
    private(set) var puts = 0, deletes = 0
    private(set) var namesLease = false, readsHistory = false
    private var ranges = 0, serializableRanges = 0, items = 0

    init(checking transaction: TxnRequest) throws(Status) {
        try add(transaction, allowance: Limits.operationsMax)
        guard puts > 0, puts + deletes > 1 else { return }
        for branch in [transaction.success, transaction.failure] { _ = try Footprint(branch) }
    }

    var isReadOnly: Bool { puts + deletes == 0 }
    var isSerializable: Bool { isReadOnly && ranges > 0 && ranges == serializableRanges }

    /// - Parameter allowance: the longest list that it may have. Nested transactions get what is left.
    private mutating func add(_ transaction: TxnRequest, allowance: Int) throws(Status) {
        let counts = (
            transaction.compare.count, transaction.success.count, transaction.failure.count
        )
        let rest = allowance - max(counts.0, counts.1, counts.2)
        items += counts.0 + counts.1 + counts.2
        guard rest >= 0, items <= Limits.itemsMax else { throw .tooManyOperations }
        for comparison in transaction.compare {
            guard !comparison.key.isEmpty else { throw .emptyKey }
            switch (comparison.target, comparison.result) {
            case (.UNRECOGNIZED, _), (_, .UNRECOGNIZED):
                throw Status(.invalidArgument, "skein: unknown kind of comparison")
            default: break
            }
        }
        for operation in transaction.success { try add(operation, allowance: rest) }
        for operation in transaction.failure { try add(operation, allowance: rest) }
    }

    private mutating func add(_ operation: RequestOp, allowance: Int) throws(Status) {
        switch operation.request {
        case nil: throw .keyNotFound
        case .requestTxn(let nested): try add(nested, allowance: allowance)
        case .requestRange(let range):
            guard !range.key.isEmpty else { throw .emptyKey }
            if case .UNRECOGNIZED = range.sortOrder { throw .invalidSort }
            if case .UNRECOGNIZED = range.sortTarget { throw .invalidSort }
            ranges += 1
            if range.serializable { serializableRanges += 1 }
            if range.revision > 0 { readsHistory = true }
        case .requestPut(let put):
            guard !put.key.isEmpty else { throw .emptyKey }
            guard put.value.isEmpty || !put.ignoreValue else { throw .valueProvided }
            guard put.lease == 0 || !put.ignoreLease else { throw .leaseProvided }
            puts += 1
            if put.lease != 0 { namesLease = true }
        case .requestDeleteRange(let delete):
            guard !delete.key.isEmpty else { throw .emptyKey }
            deletes += 1
        }
    }
}

/// The keys that a branch may change. A put must not meet another put or a delete, except across the two branches of one transaction.
///
/// etcd lets two conflicts pass, so clients may send them: with a delete that has no upper bound, and between a nested put and
/// a delete in a later nested transaction.
private struct Footprint {
    private var written: Set<Key> = []
    private var deleted: KeySet

    init(_ branch: [RequestOp]) throws(Status) {
        var keys: [Key] = [], ranges: [KeyRange] = [], children: [TxnRequest] = []
        for operation in branch {
            switch operation.request {
            case .requestPut(let put): keys.append(Key(put.key))
            case .requestDeleteRange(let delete):
                ranges.append(KeyRange(key: Key(delete.key), end: Key(delete.rangeEnd)))
            case .requestTxn(let nested): children.append(nested)
            case .requestRange, nil: break
            }
        }
        deleted = KeySet(ranges.filter { $0.end != nil })
        for child in children {
            let (one, other) = (try Footprint(child.success), try Footprint(child.failure))
            try claim(one.written.union(other.written))
            deleted = KeySet(deleted.ranges + one.deleted.ranges + other.deleted.ranges)
        }
        try claim(keys)
    }

    private mutating func claim(_ keys: some Sequence<Key>) throws(Status) {
        for key in keys {
            guard written.insert(key).inserted, !deleted.covers(KeyRange(key: key)) else {
                throw .duplicateKey
            }
        }
    }
}
