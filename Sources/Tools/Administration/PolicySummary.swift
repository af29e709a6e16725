internal import JSONCoding

/// The cluster's placement policy, and whether the replicas are where it wants them.
public struct PolicySummary: Sendable {
    private let survive, overrides: String
    private let leaderRegions, readRegions: [String]
    private let readReplicas: Int
    /// Why the nodes cannot meet it, even if all of them are up.
    let unmetRequirement: String?
    /// Why the policy is not met: `unmetRequirement`, or else what is wrong with the first misplaced group. Nil if it is met.
    public let unmet: String?

    /// Nil if no node has a region and no policy is set.
    init?(_ map: NodeStatus) {
        let fields = map.policy
        guard !fields.isEmpty else { return nil }
        survive = fields.text("survive")
        overrides = fields.text("overrides")
        leaderRegions = fields.words("leader-region")
        readRegions = fields.words("read-regions")
        readReplicas = fields.integer("read-replicas")
        unmetRequirement = fields["obstacle"]
        let violations = map.groups.compactMap { group in
            group.violation.map { "group \(group.number): \($0)" }
        }
        unmet = unmetRequirement ?? violations.first
    }

    /// One line for `skein status`, in the words of the configuration file.
    public var line: String {
        let directives = [
            ("survive", survive), ("leader-region", leaderRegions.joined(separator: " ")),
            ("read-regions", readRegions.joined(separator: " ")),
            ("read-replicas", readReplicas > 0 ? "\(readReplicas)" : ""),
            ("placement-overrides", overrides),
        ]
        let parts = directives.filter { !$0.1.isEmpty }.map { "\($0.0) \($0.1)" }
        return "policy: " + parts.joined(separator: "; ")
    }

    /// The schema `Policy` of docs/using/openapi.yaml.
    var json: JSON {
        [
            "survive": .string(survive), "leader_regions": JSON(leaderRegions),
            "read_regions": JSON(readRegions), "read_replicas": .integer(readReplicas),
            "overrides": .string(overrides), "unmet": JSON(unmet),
        ]
    }
}
