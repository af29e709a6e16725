/// Which nodes may hold a group together: never two of one host, witnesses only as a minority, in as many zones as
/// there are, and with no witness where a node with keys would do.
struct TeamRules: Sendable {
    let replicationFactor: Int
    /// The nodes of a team: `replicationFactor`, if there are enough.
    var width: Int { best.count }

    private let regions: RegionRules
    private let members: [UInt16: ClusterMap.Member]
    /// The best team of all nodes, which the others must equal.
    private(set) var best: [UInt16] = []

    init(_ nodes: [ClusterMap.Member], replicationFactor: Int, regions: RegionRules = RegionRules())
    {
        self.regions = regions
        self.replicationFactor = replicationFactor
        members = Dictionary(uniqueKeysWithValues: nodes.map { ($0.id, $0) })
        best = pick(from: nodes.map(\.id))
    }

    func isWitness(_ node: UInt16) -> Bool { members[node]?.isWitness ?? false }

    func outnumberWitnesses(_ nodes: [UInt16]) -> Bool {
        2 * nodes.count(where: isWitness) < nodes.count
    }

    func sharesMachine(_ node: UInt16, with others: [UInt16]) -> Bool {
        guard let own = members[node], !own.machine.isEmpty else { return false }
        return others.contains { members[$0].map(own.sharesMachine) ?? false }
    }

    /// How many of the others are in a node's zone.
    func crowding(of node: UInt16, beside others: [UInt16]) -> Int {
        guard let zone = members[node]?.zone, !zone.isEmpty else { return 0 }
        return others.count { $0 != node && members[$0]?.zone == zone }
    }

    /// Whether a node may join these in a group.
    func fits(_ node: UInt16, beside others: [UInt16]) -> Bool {
        !others.contains(node) && !sharesMachine(node, with: others)
            && (!isWitness(node) || outnumberWitnesses(others + [node]))
    }

    /// Lower is better.
    func flaws(of team: [UInt16]) -> (crowding: Int, witnesses: Int) {
        (team.reduce(0) { $0 + crowding(of: $1, beside: team) }, team.count(where: isWitness))
    }

    /// Whether these nodes are as good a team as the cluster can have.
    func isSound(_ team: [UInt16]) -> Bool {
        team.count == width && outnumberWitnesses(team) && flaws(of: team) <= flaws(of: best)
            && !team.contains { sharesMachine($0, with: team) }
    }

    /// The best team of these nodes, which may be incomplete. Of equally good nodes it takes the first.
    func pick(from nodes: [UInt16]) -> [UInt16] {
        var team: [UInt16] = []
        while team.count < replicationFactor {
            let ranked = nodes.enumerated().filter { fits($1, beside: team) }.map {
                (crowding(of: $1, beside: team), isWitness($1) ? 1 : 0, $0)
            }
            guard let (_, _, at) = ranked.min(by: <) else { break }
            team.append(nodes[at])
        }
        return team
    }

    /// A sound team of these nodes. It draws on the largest zones and hosts, so that the rest can form teams, too.
    func soundTeam(from nodes: [UInt16]) -> [UInt16]? {
        let known = nodes.compactMap { members[$0] }
        let zones = Dictionary(grouping: known.filter { !$0.zone.isEmpty }, by: \.zone)
        let hosts = Dictionary(grouping: known.filter { !$0.machine.isEmpty }, by: \.machine)
        let ranked = known.map {
            (-(zones[$0.zone]?.count ?? 1), -(hosts[$0.machine]?.count ?? 1), $0.id)
        }
        return [ranked.sorted(by: <).map(\.2), nodes].lazy.map(pick).first(where: isSound)
    }

    /// How many of these nodes could be in one sound team, if the right nodes joined them.
    func usableTogether(_ nodes: [UInt16]) -> Int {
        var team = pick(from: nodes)
        while flaws(of: team) > flaws(of: best) { team.removeLast() }
        return team.count
    }
}
