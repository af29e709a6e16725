public import Slots

/// What a replica computes from its keys in order to serve queries, such as secondary indexes. It is not replicated, may
/// differ between replicas, and never decides a write. Work is counted in estimated nanoseconds; no clock is read.
public protocol DerivedState: AnyObject {
    var heapBytes: Int { get }
    /// Whether it cannot serve queries until it has scanned the keyspace.
    var isBuilding: Bool { get }
    /// Whether `maintain` has nothing to do or to wait for.
    var isIdle: Bool { get }
    /// Whether `maintain` could do something now.
    var hasWork: Bool { get }
    /// Whether it may be discarded.
    var isUnused: Bool { get }

    /// Does one turn's work, and renews the allowance of queries.
    ///
    /// - Parameters:
    ///   - groups: the number of groups that share the turn.
    ///   - mayBuild: whether it may scan keys in this turn.
    ///   - mayGrow: whether the node has memory for more.
    /// - Returns: the work of scanning, and whether much memory has just been freed.
    func maintain(_ keyspace: borrowing Keyspace, groups: Int, mayBuild: Bool, mayGrow: Bool)
        -> (buildWork: Int, hasFreed: Bool)

    /// Whether the next query of the fast queue may run in this turn.
    var mayServe: Bool { get }
    /// Whether the next query may stop without a reply to wait for cold values. If not, it loads them by blocking.
    var mayAwaitValues: Bool { get set }
    /// Set when a query has stopped so.
    var awaitsValues: Bool { get set }
    /// The queue that the next query comes from.
    var queue: QueryQueue { get set }
    /// Set when a query of the fast queue has stopped without a reply, and must be moved to the slow one.
    var isTooSlow: Bool { get set }
    /// Lets no more queries of the fast queue run in this turn.
    func deferQueries()
    /// The work of each queue's queries since the last call.
    func takeQueryWork() -> (fast: Int, slow: Int)

    /// Returns the state for a keyspace that was split off at `slot`.
    func split(at slot: HashSlot, for keyspace: borrowing Keyspace) -> Self
    /// Returns the state for a keyspace that was merged from those of `parents`, in the order of their slots.
    static func joining(_ parents: [any DerivedState], for keyspace: borrowing Keyspace) -> Self
    func checkInvariants(against keyspace: borrowing Keyspace)
}

/// Where a slice of a query waits at its leader. Each begins in the fast queue, and is moved if it turns out to take long, so
/// that cheap queries never wait behind many expensive ones.
public enum QueryQueue {
    case none, fast, slow
}

extension Keyspace {
    /// Nil unless a part needs derived state. There is one `changedKeys`, so at most one part may.
    public func makeDerivedState() -> (any DerivedState)? {
        for part in core.state.extensions.parts {
            if let state = part.makeDerivedState() { return state }
        }
        return nil
    }
}
