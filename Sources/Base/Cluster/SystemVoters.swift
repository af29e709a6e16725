/// Who votes in the system group. It must survive whatever any data group survives, or that group could not be repaired.
extension ClusterMap {
    /// The most voters of the system group. All other nodes are learners there, so that they know the map.
    public static let systemVotersMax = 5

    /// The nodes that vote in the system group, unless they are on their way out: the first ones by id that can hold
    /// groups, one per machine, from each region and zone in turn. If all data groups vote in one region, so do they.
    public var systemVoters: [UInt16] {
        let present = holders.isEmpty ? staying : holders
        let rules = regionRules(for: policies.base)
        let isLocal =
            rules.isStrict && rules.home != nil
            && policies.all.dropFirst().allSatisfy { regionRules(for: $0).home == rules.home }
        if rules.hasRegions, !isLocal, let voters = systemVotersAcrossRegions { return voters }
        var allowed = present.filter { rules.allows($0.region) }
        // The first node of a region to return must not become the only voter.
        if 2 * allowed.count < replicationFactor { allowed = [] }
        let order = inTurns(allowed.isEmpty ? present : allowed)
        return order.prefix(systemVoterCount(among: order)).map(\.id).sorted()
    }

    /// All nodes must agree on the voters, and earlier cluster versions ignore addresses.
    private var spreadsVotersOverAddresses: Bool { clusterVersion >= 8 }

    /// As many as possible, unless only three would survive the loss of a machine, as the data groups do.
    private func systemVoterCount(among order: [Member]) -> Int {
        func survivesMachine(_ count: Int) -> Bool {
            let voters = order.prefix(count)
            return Dictionary(grouping: voters, by: \.presumedMachine).values.allSatisfy {
                2 * $0.count < voters.count
            }
        }
        let prefersThree =
            spreadsVotersOverAddresses && replicationFactor <= 3
            && !survivesMachine(Self.systemVotersMax) && survivesMachine(3)
        return prefersThree ? 3 : Self.systemVotersMax
    }

    /// Why the system group could not move to where these values of cluster-wide directives want it; nil if it could, or
    /// need not.
    ///
    /// - Parameter down: the nodes that cannot be reached.
    public func refusal(ofMovingSystemGroupBy values: [String: [UInt8]], down: [UInt16]) -> String?
    {
        let change = ClusterSettings.Change(base: settings.version, token: 0, values: values)
        guard let voters = applying(.configure(change))?.systemVoters, voters != systemVoters else {
            return nil
        }
        let missing = voters.filter(down.contains).compactMap { member($0)?.name }
        guard 2 * missing.count >= voters.count else { return nil }
        return "the system group would have no majority: \(missing.joined(separator: ", ")) down"
    }

    /// Voters of which no region has half; nil if there are none. Read regions vote only if that needs them, and then
    /// regions that are away.
    private var systemVotersAcrossRegions: [UInt16]? {
        let preferred = holders.filter { !policies.base.isOnlyForReads($0.region) }
        for nodes in [preferred, holders, assignable] {
            let order = inTurns(nodes.filter { !$0.region.isEmpty })
            for count in [Self.systemVotersMax, 3] where count <= order.count {
                let voters = Array(order.prefix(count))
                if Self.indispensableRegion(of: voters) == nil,
                    2 * voters.count(where: \.isAway) < count
                {
                    return voters.map(\.id).sorted()
                }
            }
        }
        return nil
    }

    /// One node per machine: from each region in turn, within a region from each zone in turn, and within a zone from
    /// each address in turn.
    private func inTurns(_ nodes: [Member]) -> [Member] {
        let present = Self.onePerMachine(nodes)
        let regions = Dictionary(grouping: present, by: \.region)
        let ranked = regions.flatMap { region, members in
            let order = spreadsVotersOverAddresses ? Self.alternatingMachines(members) : members
            let turns = order.enumerated().map { at, node in
                let turn = order[..<at].count { $0.zone == node.zone }
                return (away: regions.count > 1 && node.isAway ? 1 : 0, turn: turn, id: node.id)
            }
            let rank = policies.base.leaderRank(of: region)
            return turns.sorted(by: <).enumerated().map { ($0, $1.away, rank, $1.id) }
        }
        return ranked.sorted(by: <).compactMap { member($0.3) }
    }
}
