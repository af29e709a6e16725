/// What a policy demands of the regions of a group's voters, given the cluster's nodes.
///
/// 1. If the nodes can meet the policy, it is a hard rule. Dead nodes count until they are removed, so no failure makes
///    the planner break a policy: the group waits with one voter less.
/// 2. If they cannot, the number of replicas comes first, and placement is as close to the policy as possible.
/// 3. With one region, or none, all nodes are allowed and cost the same.
public struct RegionRules: Sendable {
    /// The region of all voters under `survive zone`; nil if they are spread.
    private(set) var home: String?
    /// Whether rule 1 applies.
    private(set) var isStrict = false
    /// False if rule 3 applies.
    private(set) var hasRegions = false

    private var policy = PlacementPolicy()
    /// The most voters that a group can lose.
    private var minority = 0

    public init() {}

    /// - Parameters:
    ///   - nodes: those that are neither leaving nor drained.
    ///   - groups: those of the policy. Without a `leader-region`, they stay in the region where most of them are.
    ///   - staysSpread: `survive zone` does not gather the voters in one region.
    init(
        _ policy: PlacementPolicy, nodes: [ClusterMap.Member], replicationFactor: Int,
        groups: [ClusterMap.Group] = [], staysSpread: Bool = false
    ) {
        guard nodes.contains(where: { $0.region != nodes[0].region }) else { return }
        // While a cluster gets its first label in a rolling restart, its data must not flee from the labelled nodes.
        let labels = Set(nodes.map(\.region)).subtracting([""])
        if labels.count == 1, policy.leaderRegions.isEmpty, policy.readRegions.isEmpty { return }
        hasRegions = true
        self.policy = policy
        minority = (replicationFactor - 1) / 2
        guard policy.survive == .zone else {
            isStrict = Self.votersPossible(on: nodes, perRegion: minority) >= replicationFactor
            return
        }
        if staysSpread { return }
        let regions = Dictionary(grouping: nodes, by: \.region)
        let needed = min(replicationFactor, ClusterMap.votersPossible(on: nodes))
        let large = regions.filter { ClusterMap.votersPossible(on: $0.value) >= needed }
        let ranked = large.map { region, members in
            let ids = members.map(\.id)
            let held = groups.reduce(0) { $0 + $1.placement.target.count(where: ids.contains) }
            return (policy.readRegions.contains(region) ? 1 : 0, -held, ids[0], region)
        }
        let preferred = policy.leaderRegions.first {
            ClusterMap.votersPossible(on: regions[$0] ?? []) > 0
        }
        home = preferred ?? ranked.min(by: <)?.3
        isStrict = home.flatMap { large[$0] } != nil
    }

    /// The most voters that a group can have on the nodes with a region, with at most `most` in each.
    static func votersPossible(on nodes: [ClusterMap.Member], perRegion most: Int) -> Int {
        let keysFirst = nodes.filter { !$0.isWitness } + nodes.filter(\.isWitness)
        let machines = ClusterMap.onePerMachine(keysFirst.filter { !$0.region.isEmpty })
        let regions = Dictionary(grouping: machines, by: \.region)
        return ClusterMap.votersPossible(on: regions.values.flatMap { $0.prefix(most) })
    }

    /// Whether a region may have a voter, if it has `others` of the group's voters already.
    public func allows(_ region: String, beside others: Int = 0) -> Bool {
        guard isStrict else { return true }
        return home.map { $0 == region } ?? (!region.isEmpty && others < minority)
    }

    /// The cost of that voter; lower is better. It never falls as `others` rises, so the cheapest voters, taken one by
    /// one, make the cheapest replica set.
    func cost(of region: String, beside others: Int) -> Int {
        guard hasRegions else { return 0 }
        if let home { return region == home ? 0 : 1 }
        // The most important first. Each outweighs the sum of the later ones over a whole replica set.
        let criteria = [
            region.isEmpty || others >= minority ? 1 : 0, policy.isOnlyForReads(region) ? 1 : 0,
            others, policy.leaderRank(of: region),
        ]
        return criteria.reduce(0) { $0 << 8 + $1 }
    }
}

extension PlacementPolicy {
    /// Whether a region gets voters only if the other regions are too few.
    func isOnlyForReads(_ region: String) -> Bool {
        readRegions.contains(region) && !leaderRegions.contains(region)
    }
}
