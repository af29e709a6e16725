public import Cluster
internal import Slots

/// The nodes that need not refuse or evict keys when they fill up, because they can pass some on to other nodes.
///
/// A bulk load can fill a node between two load reports. So this looks ahead while no node is short of memory yet.
public struct MemoryRelief: Equatable, Sendable {
    /// From this fill on, a node that awaits relief slows its writes down.
    public static let fillPacing = Spread.fillForcing

    /// Whether this node is one of them.
    public private(set) var isOwn = false
    /// The size of this node's keys at which the first of them is full, among itself and those that share its groups; nil if none.
    public private(set) var bytesMax: Int?
    /// Whether one of them is so full that writes may be waiting.
    public private(set) var isUnderway = false

    /// No node can pass keys on.
    public init() {}

    public init(for own: UInt16, _ map: ClusterMap, _ conditions: Conditions, _ ranges: RangePlan) {
        // Groups do not split while a voter is down, and no replica goes to a node that is.
        guard conditions.unavailable.isDisjoint(with: map.holders.map(\.id)) else { return }
        func groups(on node: UInt16) -> [ClusterMap.Group] {
            map.keyGroups.filter { $0.placement.voters.contains(node) }
        }
        // The slots stand in for the bytes of empty groups.
        func weight(on node: UInt16) -> Double {
            Double(
                groups(on: node).reduce(conditions.sum(of: groups(on: node)).bytes) {
                    $0 + $1.slots.count
                })
        }
        lazy var hasSteps =
            map.keyGroups.contains {
                $0.placement.isMoving || $0.parent != nil || map.isSplitting($0.id)
                    || ranges.wantsToSplit($0)
            } || !PlacementPlanner.plan(map, conditions, atMost: 1).isEmpty
        for node in ranges.overloadedNodes.sorted() where !map.isWitness(node) {
            guard let limit = conditions.memoryLimits[node] else { continue }
            let held = groups(on: node)
            let fill = Double(conditions.sum(of: held).bytes) / Double(limit)
            guard fill <= Self.fillPacing || hasSteps else { continue }
            if fill > Self.fillPacing - 1 / 8 { isUnderway = true }
            guard held.contains(where: { $0.placement.voters.contains(own) }) else { continue }
            if node == own { isOwn = true }
            let bytes = min(Double(limit) * weight(on: own) / weight(on: node), 1e18)
            bytesMax = min(bytesMax ?? .max, max(1, Int(bytes)))
        }
    }
}
