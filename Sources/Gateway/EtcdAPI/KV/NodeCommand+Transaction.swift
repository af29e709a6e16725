internal import Foundation
internal import Protos

extension NodeCommand {
    /// Adds a transaction that `TransactionShape` has accepted.
    mutating func add(_ transaction: TxnRequest) {
        add(transaction.compare.count)
        add(transaction.success.count)
        add(transaction.failure.count)
        for comparison in transaction.compare { add(comparison) }
        for operation in transaction.success { add(operation) }
        for operation in transaction.failure { add(operation) }
    }

    private mutating func add(_ comparison: Compare) {
        add(comparison.key)
        add(comparison.rangeEnd)
        let (field, operand): (String, Int64?) =
            switch comparison.target {
            case .version, .UNRECOGNIZED: ("VERSION", comparison.version)
            case .create: ("CREATE", comparison.createRevision)
            case .mod: ("MOD", comparison.modRevision)
            case .lease: ("LEASE", comparison.lease)
            case .value: ("VALUE", nil)
            }
        add(field)
        switch comparison.result {
        case .equal, .UNRECOGNIZED: add("=")
        case .notEqual: add("!=")
        case .less: add("<")
        case .greater: add(">")
        }
        if let operand { add(operand) } else { add(comparison.value) }
    }

    private mutating func add(_ operation: RequestOp) {
        switch operation.request {
        case .requestRange(let range):
            add("RANGE")
            add(range.key)
            add(range.rangeEnd)
            add(range.revision)
            add(range.fetchLimit)
            add(range.flags)
        case .requestPut(let put):
            add("PUT")
            add(put.key)
            add(put.value)
            add(put.lease)
            add(
                (put.prevKv ? "p" : "") + (put.ignoreValue ? "v" : "")
                    + (put.ignoreLease ? "l" : ""))
        case .requestDeleteRange(let delete):
            add("DEL")
            add(delete.key)
            add(delete.rangeEnd)
            add(delete.prevKv ? "p" : "")
        case .requestTxn(let nested):
            add("TXN")
            add(nested)
        case nil: break
        }
    }
}
