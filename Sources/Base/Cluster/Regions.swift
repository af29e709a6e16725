public import Slots

/// The regions of the nodes, and whether they can meet the placement policies.
///
/// Commands that would make a policy impossible are refused. It can become so anyway, by a restart with another label or
/// the removal of dead nodes, so the planner copes with any policy (`RegionRules`).
///
/// `survive zone` without a `leader-region` is never refused, because it is the way back from any other policy.
extension ClusterMap {
    /// The distinct `region` labels of the nodes that are not leaving, sorted.
    public var regions: [String] { Set(staying.map(\.region)).subtracting([""]).sorted() }

    /// A node's `region`; empty if it has none, or is unknown.
    public func region(of node: UInt16) -> String { member(node)?.region ?? "" }

    /// The policy that applies to a group.
    public func policy(of group: Group) -> PlacementPolicy { policies.policy(of: group.slots) }

    /// The policy that applies to the group with this id. The system group and unknown groups have the cluster's
    /// policy.
    public func policy(of id: UInt32) -> PlacementPolicy {
        group(id).map { policy(of: $0) } ?? policies.base
    }

    /// Where a group must be split because an override begins or ends within its slots; nil if nowhere.
    public func policyBoundary(in id: UInt32) -> HashSlot? {
        group(id).flatMap { policies.boundary(within: $0.slots) }
    }

    /// How well a node's region suits a group's leader. Lower is better; 0 for all nodes without a `leader-region`.
    public func leaderRank(of node: UInt16, in group: UInt32) -> Int {
        policy(of: group).leaderRank(of: region(of: node))
    }

    /// Why the nodes cannot meet the policies, even if all of them are up; nil if they can.
    public var unmetPolicyRequirement: String? { unmetRequirements(on: assignable).first }

    /// Why a group's replicas are not where its policy wants them; nil if they are. Ignores the leader, and nodes that
    /// are down.
    public func policyViolation(of group: Group) -> String? {
        if let slot = policies.boundary(within: group.slots) {
            return "it is not yet split at slot \(slot.raw)"
        }
        let (policy, placement) = (policy(of: group), group.placement)
        let voters = placement.voters.compactMap { member($0) }
        if policy.survive == .region, let region = Self.indispensableRegion(of: voters) {
            return region.isEmpty
                ? "it depends on voters without a region" : "it has no majority without \(region)"
        }
        if let home = regionRules(for: policy).home, voters.contains(where: { $0.region != home }) {
            return home.isEmpty
                ? "its voters are in several regions" : "not all of its voters are in \(home)"
        }
        let withKeys = voters.filter { !$0.isWitness }
        if let first = policy.leaderRegions.first, !withKeys.contains(where: { $0.region == first })
        {
            return "it has no voter with keys in \(first)"
        }
        let readers = placement.readyReaders.compactMap { member($0) }
        if policy.readRegions.isEmpty, readers.count < policy.readReplicas {
            return "it has \(readers.count) of \(policy.readReplicas) read replicas"
        }
        let short = policy.readRegions.first { region in
            (withKeys + readers).count { $0.region == region } < policy.readersPerRegion
        }
        return short.map { "it lacks a read replica in \($0)" }
    }

    /// Why the cluster cannot take these values of cluster-wide directives and this `replication-factor`; nil if it can.
    /// A requirement that is already unmet does not keep the other parts of a policy from changing.
    public func refusal(ofSetting values: [String: [UInt8]], replicationFactor factor: Int)
        -> String?
    {
        do throws(PlacementPolicy.SyntaxError) {
            let next = try PlacementPolicies(parsing: settings.values.merging(values) { $1 })
            let known = unmetRequirements(on: assignable)
            return next.unmetRequirements(on: assignable, replicationFactor: factor)
                .first { !known.contains($0) }
        } catch {
            return error.reason
        }
    }

    /// Why the policies need a node that is to be drained or removed; nil if they do not.
    ///
    /// - Parameter down: the nodes that cannot be reached. They cannot take its place.
    public func policyRefusal(ofLosing id: UInt16, down: [UInt16] = []) -> String? {
        for nodes in [assignable, holders.filter({ !down.contains($0.id) })] {
            let known = unmetRequirements(on: nodes)
            let reason = unmetRequirements(on: nodes.filter { $0.id != id }).first {
                !known.contains($0)
            }
            if let reason { return "the placement policy could not be met without it: \(reason)" }
        }
        return nil
    }

    /// The nodes that a policy can count on: `holders`, and those that are away.
    var assignable: [Member] { staying.filter { !$0.isDrained } }

    public func groups(under policy: PlacementPolicy) -> [Group] {
        policies.overrides.isEmpty ? groups : groups.filter { self.policy(of: $0) == policy }
    }

    public func regionRules(for policy: PlacementPolicy) -> RegionRules {
        guard members.contains(where: { !$0.region.isEmpty }) else { return RegionRules() }
        return RegionRules(
            policy, nodes: assignable, replicationFactor: replicationFactor,
            groups: policy.leaderRegions.isEmpty ? groups(under: policy) : [],
            staysSpread: isSpreadWithoutPolicy)
    }

    /// Whether no policy was ever set, and a group spans regions of which none is known to be indispensable. New labels or
    /// new nodes must not take that fault tolerance away.
    private var isSpreadWithoutPolicy: Bool {
        PlacementPolicies.directives.allSatisfy { settings.values[$0] == nil }
            && groups.contains { group in
                let voters = group.placement.target.compactMap { member($0) }
                return voters.contains { !$0.region.isEmpty }
                    && Self.indispensableRegion(of: voters)?.isEmpty != false
            }
    }

    /// A region without which these voters have no majority.
    static func indispensableRegion(of voters: [Member]) -> String? {
        voters.map(\.region).first { region in
            2 * voters.count { $0.region == region } >= voters.count
        }
    }

    private func unmetRequirements(on nodes: [Member]) -> [String] {
        policies.unmetRequirements(on: nodes, replicationFactor: replicationFactor)
    }
}

extension PlacementPolicies {
    /// All reasons why these nodes cannot meet the policies.
    public func unmetRequirements(on nodes: [ClusterMap.Member], replicationFactor: Int) -> [String]
    {
        base.unmetRequirements(on: nodes, replicationFactor)
            + overrides.flatMap { one in
                one.policy.unmetRequirements(on: nodes, replicationFactor).map {
                    "for \(one.name), \($0)"
                }
            }
    }
}

extension PlacementPolicy {
    fileprivate func unmetRequirements(on nodes: [ClusterMap.Member], _ factor: Int) -> [String] {
        let regions = Set(nodes.map(\.region)).subtracting([""]).sorted()
        let hint =
            regions.isEmpty
            ? "no node has a region" : "known regions: \(regions.joined(separator: ", "))"
        let withKeys = ClusterMap.onePerMachine(nodes.filter { !$0.isWitness })
        var reasons: [String] = []
        if survive == .region, regions.count < 3 {
            reasons.append("survive region needs nodes in at least 3 regions (\(hint))")
        } else if let reason = unmetVoterRequirement(on: nodes, factor) {
            reasons.append(reason)
        }
        for region in leaderRegions + readRegions {
            let count = withKeys.count { $0.region == region }
            if !regions.contains(region) {
                reasons.append("no node is in region \(region) (\(hint))")
            } else if count == 0 {
                reasons.append("region \(region) has no host for keys")
            } else if readRegions.contains(region), count < readersPerRegion {
                reasons.append(
                    "read-replicas \(readReplicas) needs as many hosts in \(region), which has \(count)"
                )
            }
        }
        if readRegions.count * readersPerRegion > Placement.readersMax {
            reasons.append("a group can have at most \(Placement.readersMax) read replicas")
        }
        if readRegions.isEmpty, readReplicas > 0 {
            let rules = RegionRules(self, nodes: nodes, replicationFactor: factor)
            let replicaSet = ReplicaSetRules(nodes, replicationFactor: factor, regions: rules)
            let spare = withKeys.count - replicaSet.best.count { !replicaSet.isWitness($0) }
            if spare < readReplicas {
                reasons.append(
                    "read-replicas \(readReplicas) needs as many hosts besides a group's voters, and there are \(spare)"
                )
            }
        }
        return reasons
    }

    private func unmetVoterRequirement(on nodes: [ClusterMap.Member], _ factor: Int) -> String? {
        if survive == .region {
            let most = (factor - 1) / 2
            guard most > 0 else { return "survive region needs a replication-factor of at least 3" }
            let count = RegionRules.votersPossible(on: nodes, perRegion: most)
            guard count < factor else { return nil }
            return
                "survive region allows \(most) of \(factor) voters in each region, so the nodes can hold only \(count)"
        }
        guard let home = leaderRegions.first else { return nil }
        let count = ClusterMap.votersPossible(on: nodes.filter { $0.region == home })
        let needed = min(factor, ClusterMap.votersPossible(on: nodes))
        guard count > 0, count < needed else { return nil }
        return "survive zone keeps all \(needed) voters in \(home), which can hold only \(count)"
    }
}
