/// Nodes that an operator empties for a while. They stay members and serve clients, but hold no
/// groups, and do not vote in the system group.
extension ClusterMap {
    /// The nodes that can hold groups.
    public var holders: [Member] { staying.filter { !$0.isAway && !$0.isDrained } }

    /// Why a node cannot be emptied; nil if it can.
    ///
    /// - Parameter down: nodes that cannot take its groups now.
    public func refusal(ofDraining id: UInt16, down: [UInt16] = []) -> String? {
        let left = Self.votersPossible(on: holders.filter { $0.id != id && !down.contains($0.id) })
        let needed = max(1, min(replicationFactor, Self.votersPossible(on: holders)))
        guard left < needed else { return policyRefusal(ofLosing: id, down: down) }
        let what = holders.allSatisfy(\.machine.isEmpty) ? "nodes" : "hosts"
        return "\(left) \(what) would be left for the \(needed) replicas of each group"
    }
}
