internal import Slots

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

    /// While this is set, accesses count for `takeFollowerAccesses` instead.
    public var isFollowerRead: Bool {
        get { core.state.isFollowerRead }
        nonmutating set { core.state.isFollowerRead = newValue }
    }

    /// The accesses of follower reads to a block since the last call.
    public func takeFollowerAccesses(inBlock block: Int) -> UInt32 {
        exchange(&core.state.followerAccesses[block], with: 0)
    }

    /// Counts accesses that another replica has served.
    public func addAccesses(_ count: UInt32, inBlock block: Int) {
        core.state.accesses[block] &+= count
    }
}

extension KeyspaceCore {
    @inline(__always)
    func countAccess(at site: Keyspace.Site) {
        let block = site.slot / HashSlot.perBlock
        guard state.isFollowerRead else { return state.accesses[block] &+= 1 }
        state.followerAccesses[block] &+= 1
    }
}
