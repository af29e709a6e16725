/// Which nodes may hold a group together: never two of one host, witnesses only as a minority, in the regions
/// that the policy wants, in as many zones as there are, then at as many addresses as there are, and with no witness
/// where a node with keys would do.
public struct ReplicaSetRules: Sendable {
    let replicationFactor: Int
    /// The nodes of a replica set: `replicationFactor`, if there are enough.
    var width: Int { best.count }

    private let regions: RegionRules
    private let members: [UInt16: ClusterMap.Member]
    /// The best replica set of all nodes, which the others must equal.
    private(set) var best: [UInt16] = []

    public init(
        _ nodes: [ClusterMap.Member], replicationFactor: Int, regions: RegionRules = RegionRules()
    ) {
        self.regions = regions
        self.replicationFactor = replicationFactor
        members = Dictionary(uniqueKeysWithValues: nodes.map { ($0.id, $0) })
        best = pick(from: nodes.map(\.id))
    }

    public func isWitness(_ node: UInt16) -> Bool { members[node]?.isWitness ?? false }

    public func outnumberWitnesses(_ nodes: [UInt16]) -> Bool {
        2 * nodes.count(where: isWitness) < nodes.count
    }

    public func sharesMachine(_ node: UInt16, with others: [UInt16]) -> Bool {
        guard let own = members[node], !own.machine.isEmpty else { return false }
        return others.contains { members[$0].map(own.sharesMachine) ?? false }
    }

    /// What a shared zone adds to `crowding`: more than all shared addresses of a replica set together.
    public static let zoneWeight = 1 << 12

    /// How many of the others are in a node's zone, times `zoneWeight`, plus how many are presumably on its machine.
    public func crowding(of node: UInt16, beside others: [UInt16]) -> Int {
        guard let own = members[node] else { return 0 }
        let machine = own.presumedMachine
        let onMachine = others.count { $0 != node && members[$0]?.presumedMachine == machine }
        guard !own.zone.isEmpty else { return onMachine }
        let inZone = neighbors(of: node, among: others).count { members[$0]?.zone == own.zone }
        return inZone * Self.zoneWeight + onMachine
    }

    /// See `RegionRules.cost`.
    public func regionCost(of node: UInt16, beside others: [UInt16]) -> Int {
        guard regions.hasRegions else { return 0 }
        return regions.cost(of: region(of: node), beside: neighbors(of: node, among: others).count)
    }

    private func isInAllowedRegion(_ node: UInt16, beside others: [UInt16]) -> Bool {
        !regions.isStrict
            || regions.allows(region(of: node), beside: neighbors(of: node, among: others).count)
    }

    private func region(of node: UInt16) -> String { members[node]?.region ?? "" }

    /// The nodes among `others` that are in the same region as `node`.
    private func neighbors(of node: UInt16, among others: [UInt16]) -> [UInt16] {
        others.filter { $0 != node && (!regions.hasRegions || region(of: $0) == region(of: node)) }
    }

    /// Whether a node may join these in a group.
    public func fits(_ node: UInt16, beside others: [UInt16]) -> Bool {
        !others.contains(node) && !sharesMachine(node, with: others)
            && (!isWitness(node) || outnumberWitnesses(others + [node]))
            && isInAllowedRegion(node, beside: others)
    }

    /// Lower is better.
    public func flaws(of replicaSet: [UInt16]) -> (regions: Int, crowding: Int, witnesses: Int) {
        let cost = replicaSet.indices.reduce(0) {
            $0 + regionCost(of: replicaSet[$1], beside: Array(replicaSet[..<$1]))
        }
        let crowded = replicaSet.reduce(0) { $0 + crowding(of: $1, beside: replicaSet) }
        return (cost, crowded, replicaSet.count(where: isWitness))
    }

    /// Whether these nodes are as good a replica set as the cluster can have.
    func isSound(_ replicaSet: [UInt16]) -> Bool {
        replicaSet.count == width && outnumberWitnesses(replicaSet)
            && flaws(of: replicaSet) <= flaws(of: best)
            && !replicaSet.contains { sharesMachine($0, with: replicaSet) }
    }

    /// The best replica set of these nodes, which may be incomplete. Of equally good nodes it takes the first.
    func pick(from nodes: [UInt16]) -> [UInt16] {
        var replicaSet: [UInt16] = []
        while replicaSet.count < replicationFactor {
            let ranked = nodes.enumerated().filter { fits($1, beside: replicaSet) }.map {
                (
                    regionCost(of: $1, beside: replicaSet), crowding(of: $1, beside: replicaSet),
                    isWitness($1) ? 1 : 0, $0
                )
            }
            guard let (_, _, _, at) = ranked.min(by: <) else { break }
            replicaSet.append(nodes[at])
        }
        return replicaSet
    }

    /// A sound replica set of these nodes. It draws on the largest regions, zones and hosts, so that the rest can form replica sets, too.
    func soundReplicaSet(from nodes: [UInt16]) -> [UInt16]? {
        let known = nodes.compactMap { members[$0] }
        let zones = Dictionary(grouping: known.filter { !$0.zone.isEmpty }, by: \.zone)
        let hosts = Dictionary(grouping: known, by: \.presumedMachine)
        let sizes = Dictionary(grouping: known, by: \.region).mapValues(\.count)
        let ranked = known.map { node in
            let zone = zones[node.zone]?.count ?? 1
            let host = hosts[node.presumedMachine]?.count ?? 1
            return (-sizes[node.region, default: 0], -zone, -host, node.id)
        }
        return [ranked.sorted(by: <).map(\.3), nodes].lazy.map(pick).first(where: isSound)
    }

    /// How many of these nodes could be in one sound replica set, if the right nodes joined them.
    func usableTogether(_ nodes: [UInt16]) -> Int {
        var replicaSet = pick(from: nodes)
        while flaws(of: replicaSet) > flaws(of: best) { replicaSet.removeLast() }
        return replicaSet.count
    }
}
