/// The cluster's placement policy, as it was written. `PlacementPolicies` reads it.
public struct PlacementDirectives: Sendable, Equatable {
    /// `survive`: `zone` or `region`.
    public var survive = "zone"
    /// `leader-region`: names, separated by blanks.
    public var leaderRegions = ""
    /// `read-regions`: names, separated by blanks.
    public var readRegions = ""
    /// `read-replicas`.
    public var readReplicas = 0
    /// `placement-overrides`.
    public var overrides = ""
}
