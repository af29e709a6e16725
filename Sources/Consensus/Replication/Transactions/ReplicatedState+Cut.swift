internal import Bytes
internal import Commands

/// Ends the cross-group transactions that a cut has interrupted, in a state that no log continues.
///
/// A cut that has one step of a transaction has all earlier ones. So a prepared part is committed if and only if some
/// group holds the decision.
extension ReplicatedState {
    /// The transactions that this group has committed, and that others may not have carried out.
    public var decidedTransactions: Set<TransactionID> { Set(transactions.decisions.keys) }

    /// Commits or aborts every prepared part, and drops the decisions and the commands that wait for locks.
    ///
    /// - Parameter committed: the `decidedTransactions` of all groups at the cut.
    public mutating func resolveTransactions(committed: Set<TransactionID>) {
        // A state that comes from an image has not applied anything yet.
        context.mode = .apply
        for id in transactions.parts.keys.sorted() {
            if let part = transactions.remove(id), committed.contains(id) { commit(part) }
        }
        transactions = TransactionTable()
        lockQueue = LockQueue()
    }

    /// A test for the keys that `resolveTransactions` may use; nil if it commits nothing. Only the head of an image needs
    /// to be loaded.
    public func unresolvedKeys(committed: Set<TransactionID>) -> ((Span<UInt8>) -> Bool)? {
        let parts = committed.compactMap { transactions.parts[$0] }
        guard !parts.isEmpty else { return nil }
        let isAll = parts.contains { $0.allSince != nil }
        let digests = Set(parts.flatMap { $0.keys.keys })
        let seed = sessionKey
        return { key in isAll ? true : digests.contains(seed.hash(key)) }
    }
}
