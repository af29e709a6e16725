internal import Cluster
internal import Settings

extension Directive {
    static let placement: [Directive] = [
        .text("region", \.region, .atStart) { (name) throws(ValueError) in
            do throws(PlacementPolicy.SyntaxError) {
                try PlacementPolicy.check(region: name)
            } catch {
                throw ValueError(error.reason)
            }
        },
        policy("survive", \.placement.survive),
        policy("leader-region", \.placement.leaderRegions),
        policy("read-regions", \.placement.readRegions),
        .integer("read-replicas", \.placement.readReplicas, 0...Placement.readersMax, .clusterWide),
        policy("placement-overrides", \.placement.overrides),
    ]

    private static func policy(
        _ name: String, _ field: any WritableKeyPath<Configuration, String> & Sendable
    ) -> Directive {
        .words(
            name, .clusterWide, read: { $0[keyPath: field] },
            write: { (configuration, words) throws(ValueError) in
                let text = words.flatMap { Configuration.words(of: $0) }.joined(separator: " ")
                do throws(PlacementPolicy.SyntaxError) {
                    _ = try PlacementPolicies(parsing: [name: Array(text.utf8)])
                } catch {
                    throw ValueError(error.reason)
                }
                configuration[keyPath: field] = name == "survive" ? text.lowercased() : text
            })
    }
}
