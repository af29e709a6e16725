internal import Store

/// A FLUSHALL or FLUSHDB that a replica has applied, for the node's diagnostics. It is not replicated state.
public struct AppliedFlush: Equatable, Sendable {
    /// Further flushes are counted with the last one until the node takes them. A script may call any number.
    static let pendingMax = 64

    /// The log entry, and its time.
    public let entry: UInt64
    public let logTime: Int64
    /// Nil for FLUSHALL.
    public let database: Int?
    public fileprivate(set) var keys: Int
}

extension CommandContext {
    /// Call before the keys of a database, or of all, are removed.
    public mutating func noteFlush(of database: Int?) {
        guard !keyspace.isSpeculating else { return }
        var keys = 0
        for number in 0..<Keyspace.databaseCount where number == database ?? number {
            keys += keyspace.keyCount(number)
        }
        let same = flushes.lastIndex { [entry] in $0.entry == entry && $0.database == database }
        if let at = same ?? (flushes.count < AppliedFlush.pendingMax ? nil : flushes.count - 1) {
            flushes[at].keys += keys
        } else {
            flushes.append(
                AppliedFlush(
                    entry: entry, logTime: keyspace.logTime, database: database, keys: keys))
        }
    }
}
