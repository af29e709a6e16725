internal import Replication

/// The cross-group transactions that are committed in a backup, although some groups may only have prepared them.
///
/// A cut can fall between the steps of a transaction, as a power failure can. A restored cluster finishes such
/// transactions by itself. Whoever else reads the keys must know the decisions of all groups first.
public struct Decisions {
    private(set) var committed: Set<TransactionID> = []

    public init() {}

    init(_ committed: Set<TransactionID>) { self.committed = committed }

    /// Adds those of another group.
    public mutating func add(_ other: Decisions) { committed.formUnion(other.committed) }
}
