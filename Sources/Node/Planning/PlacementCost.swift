internal import Cluster

/// What replicas weigh when whole groups are dealt out to the replica sets.
///
/// Each weighs one unit, and more by the group's bytes and load, as multiples of those of the mean group:
///
///     1 + 4 * bytes + min(load, 4)
///
/// The cost of a cluster is the sum of the squares of what each node holds. Every move lowers it, so the moves end.
///
/// A replica's load is capped because memory is the harder limit: one hot group must not drive all data off its nodes.
///
/// Costs belong to groups, not to nodes. So a move counts from the moment it is decided, and an outdated measurement of a node
/// cannot cause too many moves. `maxmemory` is a limit and not a weight: as a weight it would send most of the load to the large
/// nodes, and move data whenever someone changed a limit that is far from being reached.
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

    private init(sumOf parts: [PlacementCost]) {
        for part in parts { add(part) }
    }

    mutating func add(_ other: PlacementCost, times: Int = 1) {
        count += times * other.count
        bytes += times * other.bytes
        load += times * other.load
    }

    /// Whether the cost falls by more than a margin if such replicas go from some nodes to as many others.
    ///
    /// Counts are exact, but bytes waver, and load even more. The margin keeps that from moving anything back and forth.
    func pays(from sources: [PlacementCost], to targets: [PlacementCost]) -> Bool {
        var rest = PlacementCost(sumOf: sources)
        rest.add(self, times: -sources.count)
        let margin = max(sources.count * weight / 4, rest.bytes / 32 + rest.load / 8)
        return rest.weight - PlacementCost(sumOf: targets).weight > margin
    }

    /// What some nodes have too much of, compared with as many lighter ones.
    static func excess(of sources: [PlacementCost], over targets: [PlacementCost])
        -> PlacementPlanner.Reason
    {
        var excess = PlacementCost(sumOf: sources)
        excess.add(PlacementCost(sumOf: targets), times: -1)
        if excess.count > sources.count { return .balance }
        return excess.bytes >= excess.load ? .bytes : .load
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
