public import Bytes
internal import DequeModule
public import Raft

/// A transaction that has left something in a group.
public struct OpenTransaction {
    public enum Remainder {
        /// Locks, until the group with this id has decided.
        case locks(home: GroupID)
        /// The decision to commit, until these groups have carried it out.
        case decision(others: [GroupID])
    }

    public let id: TransactionID
    public let remainder: Remainder
}

extension ReplicatedState {
    /// Transactions that hold locks, and commands that wait for them.
    public var lockCounts: (holding: Int, waiting: Int) {
        (transactions.parts.count, lockQueue.commands.count)
    }

    /// The transactions that `isWanted` chooses by their ids and the log time of their beginning, in order.
    public func openTransactions(where isWanted: (TransactionID, Int64) -> Bool)
        -> [OpenTransaction]
    {
        var open: [OpenTransaction] = []
        for (id, part) in transactions.parts where isWanted(id, part.since.time) {
            open.append(OpenTransaction(id: id, remainder: .locks(home: part.home)))
        }
        for (id, decision) in transactions.decisions where isWanted(id, decision.time) {
            open.append(OpenTransaction(id: id, remainder: .decision(others: decision.others)))
        }
        return open.sorted { $0.id < $1.id }
    }

    /// Whether a transaction has held its locks for `age` or longer.
    public func hasLocks(olderThan age: Interval, _ moment: Moment) -> Bool {
        guard let now = logTime(at: moment) else { return hasLocks }
        return transactions.expiryLimit <= now.time - age.milliseconds
    }
}
