public import Cluster

/// What the planner knows besides the map. None of it is logged, and all of it may be out of date: that can cost a
/// needless move, but never data.
public struct Conditions: Sendable {
    /// By group. One that is missing counts as empty and idle.
    public var loads: [UInt32: GroupLoad] = [:]
    /// By group: the metrics of each block of its slots.
    public var blocks: [UInt32: [GroupLoad]] = [:]
    /// By group: its highest earlier metrics, over at least `merge-after`.
    public var peaks: [UInt32: GroupLoad] = [:]
    /// Blocks that must stay with the block below them, because their keys are used together.
    public var protected: Set<Int> = []
    /// What the clients' commands say about splitting.
    public var demand = Traffic.Demand()
    /// Nil with `auto-split no`.
    public var policy: SplitPolicy?
    /// `auto-merge`.
    public var mayMerge = false
    /// Some node has a redirect port, whose clients connect to the leaders.
    public var redirectsClients = false
    /// The node that leads each group.
    public var leaders: [UInt32: UInt16] = [:]
    /// `leader-priority` of the nodes that are well enough to be handed a leadership.
    public var priorities: [UInt16: Int] = [:]
    /// The bytes of keys beyond which each node refuses or evicts them, if there is such a limit.
    public var memoryLimits: [UInt16: Int] = [:]
    /// The bytes of keys beyond which each node with tiering moves values to disk.
    public var hotLimits: [UInt16: Int] = [:]
    /// The bytes that the tenant groups of each node may take, if that is known.
    public var tenantLimits: [UInt16: Int] = [:]
    /// The least disk space that a node with keys has for its data directory.
    public var smallestDiskBytes = Int.max
    /// Whether `maxmemory-policy` lets nodes evict keys.
    public var evicts = false
    /// Nodes that cannot receive a replica now.
    public var unavailable: Set<UInt16> = []
    /// The unavailable nodes that will not recover soon. Replicas on their way to them go elsewhere.
    public var stalled: Set<UInt16> = []
    /// Nodes whose disk a copy has filled a short time ago. They get a replica only if its group lacks one.
    public var filled: Set<UInt16> = []
    /// Groups that have moved a short time ago, and do not move again for their bytes or their load.
    public var resting: Set<UInt32> = []
    /// Some metrics are still to come. Until then replicas move only if they must.
    public var awaitsLoads = false
    /// See `GroupLoad.slight`.
    public var slight = GroupLoad.slight
    /// The size of the groups on the node that has most.
    public var fullestNodeBytes = 0

    public init() {}

    /// The largest group that the disks should hold. A new snapshot needs free space for the whole group and for the log that is
    /// written meanwhile, beside the previous snapshots of all groups. So one group may take two sevenths of a disk.
    public var groupBytesMax: Int {
        max(smallestDiskBytes / 8, (smallestDiskBytes - fullestNodeBytes / 2 * 3) / 2)
    }

    /// The bytes of keys that fill a node. Beside them, its disk needs space for two snapshots and the log.
    func capacity(of node: UInt16) -> Int {
        min(memoryLimits[node] ?? .max, hotLimits[node] ?? .max, smallestDiskBytes / 8 * 3)
    }

    func sum(of groups: [ClusterMap.Group]) -> GroupLoad {
        GroupLoad(sumOf: groups.compactMap { loads[$0.id] })
    }

    /// The sum of the groups' peaks, which include their present metrics.
    func peak(of groups: [ClusterMap.Group]) -> GroupLoad {
        GroupLoad(
            sumOf: groups.compactMap { loads[$0.id]?.raised(to: peaks[$0.id] ?? GroupLoad()) })
    }
}
