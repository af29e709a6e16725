/// Disjoint sets of nodes. All replicas of a group are in one set, so a node replicates with few peers, and in large
/// batches, however many nodes there are (Cidon et al., "Copysets", 2013).
///
/// A *replica set* is the nodes that hold a group together. A copyset of `replication-factor` nodes is one replica set.
/// Leftover nodes join an existing copyset, which then has overlapping replica sets.
/// Without hosts and zones they form a ring:
///
///     1 2 3 | 4 5 6 7 8        123 | 456 458 478 567 678
///
/// 1. Every replica set is as safe as the cluster's nodes allow (`ReplicaSetRules`).
/// 2. A copyset keeps its nodes for as long as it can, and a spare node takes the place of one that goes.
/// 3. Forming the sets again from their result changes nothing.
///
/// Each placement policy has sets of its own. Only those of the cluster's policy are logged; the others start from them.
/// A change of the nodes may therefore move more of an override's data than necessary.
public struct Copysets: Sendable {
    /// Nodes that hold groups together.
    public struct ReplicaSet: Equatable, Sendable {
        /// Ascending.
        public let nodes: [UInt16]
        /// The number of replica sets that its busiest node belongs to. It gets that fraction of a full copyset's data.
        public let divisor: Int

        public init(nodes: [UInt16], divisor: Int) {
            self.nodes = nodes
            self.divisor = divisor
        }
    }

    /// The copysets. Each lists one replica set, followed by its leftover nodes.
    public let sets: [[UInt16]]
    /// In the order of the copysets.
    public let replicaSets: [ReplicaSet]
    private let rules: ReplicaSetRules

    /// The sets that the map's nodes should form now. `map.layout` follows with the next entry.
    public init(_ map: ClusterMap) { self.init(map, under: map.policies.base) }

    public init(_ map: ClusterMap, under policy: PlacementPolicy) {
        // A node that comes back with an empty directory has another id, and takes its own place.
        let former = map.layout.copysets.map { set in
            set.map { id in map.member(id).flatMap { map.member(named: $0.name)?.id } ?? id }
        }
        self.init(
            of: map.holders, former: former, replicationFactor: map.replicationFactor,
            regions: map.regionRules(for: policy))
    }

    /// The sets of a new cluster.
    public init(
        founders: [ClusterMap.Member], under policy: PlacementPolicy, replicationFactor: Int
    ) {
        let regions = RegionRules(policy, nodes: founders, replicationFactor: replicationFactor)
        self.init(of: founders, replicationFactor: replicationFactor, regions: regions)
    }

    init(
        of holders: [ClusterMap.Member], former: [[UInt16]] = [], replicationFactor: Int,
        regions: RegionRules = RegionRules()
    ) {
        let holders = holders.filter { regions.allows($0.region) }
        let rules = ReplicaSetRules(holders, replicationFactor: replicationFactor, regions: regions)
        var unseen = Set(holders.map(\.id))
        let nodes = (former.joined() + holders.map(\.id)).filter { unseen.remove($0) != nil }
        var kept = Self.mend(former, with: nodes, rules)
        var cores = Self.deal(nodes, beside: kept, rules)
        // New nodes that share a host make another set only if they change places with old ones.
        let possible = Self.deal(holders.map(\.id), beside: [], rules)
        while cores.count < possible.count {
            cores = kept.popLast() == nil ? possible : Self.deal(nodes, beside: kept, rules)
        }
        self.rules = rules
        sets = Self.addingLeftovers(to: cores, from: nodes)
        replicaSets = sets.flatMap { Self.replicaSets(of: $0, rules) }
    }

    /// The position of a node's copyset, from 1; 0 if the node is in no replica set.
    public func number(of node: UInt16) -> Int {
        guard replicaSets.contains(where: { $0.nodes.contains(node) }) else { return 0 }
        return sets.firstIndex { $0.contains(node) }.map { $0 + 1 } ?? 0
    }

    /// How many more nodes, on suitable hosts and in suitable zones, make another set. It is 0 while a witness holds
    /// groups, since a new node may take its place instead.
    public var nodesUntilNext: Int {
        guard !replicaSets.contains(where: { $0.nodes.contains(where: rules.isWitness) }) else {
            return 0
        }
        let size = rules.replicationFactor
        guard rules.width == size else {
            return max(size - rules.width, (sets.count + 1) * size - sets.joined().count)
        }
        return max(1, size - rules.usableTogether(sets.flatMap { $0.dropFirst(size) }))
    }

    /// The first replica sets of the former copysets, as far as they are sound or spare nodes make them so.
    private static func mend(_ former: [[UInt16]], with nodes: [UInt16], _ rules: ReplicaSetRules)
        -> [[UInt16]]
    {
        var spare = Set(nodes)
        let cores = former.map { $0.prefix(rules.width).filter { spare.remove($0) != nil } }
        return cores.compactMap { core in
            if rules.isSound(core) { return core }
            let replicaSet = rules.pick(from: core + nodes.filter(spare.contains))
            spare.formUnion(core)
            guard rules.isSound(replicaSet) else { return nil }
            spare.subtract(replicaSet)
            return replicaSet
        }
    }

    /// `kept`, and as many more disjoint replica sets as the other nodes make.
    private static func deal(_ nodes: [UInt16], beside kept: [[UInt16]], _ rules: ReplicaSetRules)
        -> [[UInt16]]
    {
        var cores = kept
        var rest = Set(nodes).subtracting(kept.joined()).sorted()
        while let replicaSet = rules.soundReplicaSet(from: rest) {
            cores.append(replicaSet)
            rest.removeAll(where: replicaSet.contains)
        }
        return cores
    }

    /// The sets keep the order of `nodes`, and leftovers join the set before them, because slots follow that order.
    private static func addingLeftovers(to cores: [[UInt16]], from nodes: [UInt16]) -> [[UInt16]] {
        func position(_ set: [UInt16]) -> Int { nodes.firstIndex(where: set.contains) ?? 0 }
        guard !cores.isEmpty else { return [] }
        var sets = cores.sorted { position($0) < position($1) }
        let taken = Set(cores.joined())
        let leftovers = nodes.filter { !taken.contains($0) }
        sets[sets.lastIndex { position($0) < position(leftovers) } ?? 0] += leftovers
        return sets
    }

    /// Takes the least used nodes again and again, which goes around the ring as far as the rules allow.
    private static func replicaSets(of set: [UInt16], _ rules: ReplicaSetRules) -> [ReplicaSet] {
        var replicaSets = [set.prefix(rules.width).sorted()]
        var uses = Dictionary(uniqueKeysWithValues: replicaSets[0].map { ($0, 1) })
        for _ in set.dropFirst() where set.count > rules.width {
            let replicaSet = rules.pick(from: set.sorted { uses[$0] ?? 0 < uses[$1] ?? 0 }).sorted()
            for node in replicaSet { uses[node, default: 0] += 1 }
            if rules.isSound(replicaSet), !replicaSets.contains(replicaSet) {
                replicaSets.append(replicaSet)
            }
        }
        let memberships = set.filter { !rules.isWitness($0) }.map { node in
            replicaSets.count { $0.contains(node) }
        }
        return replicaSets.sorted { $0.lexicographicallyPrecedes($1) }
            .map { ReplicaSet(nodes: $0, divisor: memberships.max() ?? 1) }
    }
}
