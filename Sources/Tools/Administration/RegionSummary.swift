internal import JSONCoding

/// A region, and whether the cluster would survive its loss right now.
///
/// It would if every group, including the system group, has a majority of voters elsewhere that are up and in sync.
///
/// 1. The present voters count, not those that a move is to bring. In a joint configuration, both sets need a majority.
/// 2. A lagging voter does not count: the entries that it lacks may be only on a witness, which can drop them.
///    Witnesses are a minority, so a majority that is in sync includes a node with keys.
/// 3. A node without a label may be in any region, so it never counts. Nor does a read replica.
public struct RegionSummary: Sendable {
    public let name: String
    /// The names of its nodes.
    public let nodes: [String]
    public let nodesUp: Int
    /// Its replicas and leaderships, in the groups with keys.
    public let voters, readReplicas, leaders: Int
    /// Why its loss would stop some group; nil if it would not.
    public let reason: String?
    /// Whether such a group is under `survive region`.
    public let isAtRisk: Bool
    /// The shortest round trip to each other region that its nodes reach, sorted by name.
    public let roundTrips: [(region: String, microseconds: Int)]

    init(_ name: String, in status: ClusterStatus, reports: [Int: NodeStatus]) {
        self.name = name
        let own = status.nodes.filter { $0.member.region == name }
        nodes = own.map(\.member.name)
        nodesUp = own.count { $0.state == "up" }
        voters = own.reduce(0) { $0 + $1.replicas }
        readReplicas = own.reduce(0) { $0 + $1.readReplicas }
        leaders = own.reduce(0) { $0 + $1.leaders }

        let stopped = status.groups.filter { Self.reason(why: $0, needs: name) != nil }
        isAtRisk = stopped.contains(where: \.mustSurviveRegion)
        let relevant = isAtRisk ? stopped.filter(\.mustSurviveRegion) : stopped
        let example = relevant.first { $0.number > 0 } ?? relevant.first
        let more = plural(stopped.count - 1, "more group")
        reason = example.flatMap { Self.reason(why: $0, needs: name) }.map {
            stopped.count > 1 ? "\($0) (and \(more))" : $0
        }

        var shortest: [String: Int] = [:]
        for node in own {
            shortest.merge(reports[node.member.number]?.roundTrips ?? [:]) { min($0, $1) }
        }
        shortest[name] = nil
        roundTrips = shortest.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    private static func reason(why group: ClusterStatus.Group, needs region: String) -> String? {
        let title = group.number == 0 ? "the system group" : "group \(group.number)"
        for quorum in group.quorums {
            let elsewhere = quorum.filter { $0.region != region }
            var causes: [String] = elsewhere.compactMap { voter in
                let problem = voter.problem ?? (voter.region.isEmpty ? "has no region" : nil)
                return problem.map { "\(voter.name) \($0)" }
            }
            let left = elsewhere.count - causes.count
            guard 2 * left <= quorum.count else { continue }
            if group.isMoving { causes.append("a move is in progress") }
            let text = "\(title) would keep \(left) of \(plural(quorum.count, "voter"))"
            return causes.isEmpty ? text : "\(text): \(causes.joined(separator: ", "))"
        }
        // Only a leader knows which voters are in sync.
        return group.leader == nil ? "\(title) has no known leader" : nil
    }

    /// The schema `Region` of docs/using/openapi.yaml.
    var json: JSON {
        [
            "name": .string(name), "nodes": JSON(nodes), "nodes_up": .integer(nodesUp),
            "voters": .integer(voters), "read_replicas": .integer(readReplicas),
            "leads": .integer(leaders), "survivable": .bool(reason == nil), "reason": JSON(reason),
            "at_risk": .bool(isAtRisk),
            "round_trips_usec": .object(roundTrips.map { ($0.region, .integer($0.microseconds)) }),
        ]
    }
}
