/// What replicas or leaderships weigh: the planner's cost function.
///
/// Each of them weighs one unit, and more by the group's bytes and load, as multiples of those of the mean group:
///
///     a replica       1 + 4 * bytes + min(load, 4)
///     a leadership    1 + 4 * load
///
/// The cost of a cluster is the sum of the squares of what each node holds, and, where that is equal, of what each node
/// leads. Every step lowers it, so the steps end. And no leader's transfer changes what a node holds, so leaders and
/// replicas cannot chase each other.
///
/// A replica's load is capped because memory is the harder limit: one hot group must not drive all data off its nodes.
struct PlacementCost {
    private(set) var count = 0
    private var bytes = 0
    private var load = 0

    private static let unit = 1024

    var weight: Int { count * Self.unit + bytes + load }

    init() {}

    init(replica group: GroupLoad, mean: GroupLoad) {
        count = 1
        bytes = 4 * Self.unit * group.bytes / mean.bytes
        load = min(Self.unit * group.rate / mean.rate, 4 * Self.unit)
    }

    init(leadership group: GroupLoad, mean: GroupLoad) {
        count = 1
        load = 4 * Self.unit * group.rate / mean.rate
    }

    mutating func add(_ other: PlacementCost, times: Int = 1) {
        count += times * other.count
        bytes += times * other.bytes
        load += times * other.load
    }

    /// Half of what the cost falls by if this goes from one node to another; nil if that is within the margin.
    ///
    /// Counts are exact, but bytes waver, and load even more. The margin keeps that from moving anything back and forth.
    func gain(from source: PlacementCost, to target: PlacementCost) -> Int? {
        let lead = source.weight - weight - target.weight
        let margin = max(weight / 4, (source.bytes - bytes) / 32 + (source.load - load) / 8)
        return lead > margin ? lead * weight : nil
    }

    /// What a node has too much of, compared with a lighter one.
    func excess(over other: PlacementCost) -> PlacementPlanner.Reason {
        if count >= other.count + 2 { return .balance }
        return bytes - other.bytes >= load - other.load ? .bytes : .load
    }
}

extension Conditions {
    /// The mean of the groups, but no less than `slight`.
    func mean(of groups: [ClusterMap.Group]) -> GroupLoad {
        let sum = GroupLoad(sumOf: groups.compactMap { loads[$0.id] })
        return GroupLoad(
            bytes: max(slight.bytes, sum.bytes / groups.count),
            rate: max(slight.rate, sum.rate / groups.count))
    }
}
