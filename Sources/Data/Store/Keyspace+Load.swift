internal import Cluster

/// Where a keyspace is large and where it is busy, by blocks of slots. Replicas may differ in both.
extension Keyspace {
    /// Bytes of the keys and values of a block, with their indexes, in memory and in the cold tier.
    public func bytes(inBlock block: Int) -> Int {
        var bytes = extensions.parts.reduce(0) { $0 + $1.byteCount(inBlock: block) }
        for database in 0..<Self.databaseCount {
            bytes += core.state.databases[database].bytes(inBlock: block)
        }
        return bytes
    }

    /// How often a key of a block was looked up or set. The number wraps around.
    public func accesses(inBlock block: Int) -> UInt32 { core.state.accesses[block] }
}

extension KeyspaceCore {
    @inline(__always)
    func countAccess(at site: Keyspace.Site) {
        state.accesses[site.slot / HashSlot.perBlock] &+= 1
    }
}
