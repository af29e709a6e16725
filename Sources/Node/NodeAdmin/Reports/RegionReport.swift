internal import Bytes
internal import Cluster
@_spi(Admin) internal import Engine
internal import Groups
internal import NodeCore
internal import Peers
internal import Raft
internal import Replication
internal import Settings

/// The regions as one node sees them. It knows the lag only in the groups that it leads, so a region's loss is
/// survivable only if all nodes say so.
struct RegionReport {
    /// As in `ClusterStatus`: a follower that lacks no more committed entries than this is merely busy.
    private static let lagMax: UInt64 = 64

    private(set) var isPolicyMet = true
    /// The regions whose loss would stop some group.
    private(set) var indispensable: Set<String> = []
    /// The regions whose loss would stop a group that has the policy `survive region`.
    private(set) var atRisk: Set<String> = []

    init(_ engine: borrowing Engine, _ health: ClusterHealth) {
        guard let map = engine.context.map, map.usesPolicies else { return }
        isPolicyMet =
            map.unmetPolicyRequirement == nil
            && map.groups.allSatisfy { map.policyViolation(of: $0) == nil }
        let regions = map.regions
        for (id, group) in health.groups {
            let unfit = group.down + group.impaired + Self.laggingFollowers(of: id, engine)
            var quorums = [group.voters]
            if engine.groups.replicas.contains(id) {
                quorums.append(engine.groups.replicas[id].core.members.outgoing)
            }
            for quorum in quorums where !quorum.isEmpty {
                let labels = quorum.filter { !unfit.contains($0) }.map { map.region(of: $0.raw) }
                // A node without a label may be in any region.
                let needed = regions.filter { region in
                    2 * labels.count { !$0.isEmpty && $0 != region } <= quorum.count
                }
                indispensable.formUnion(needed)
                if map.mustSurviveRegion(id.raw) { atRisk.formUnion(needed) }
            }
        }
        if health.verdict == .unavailable { indispensable.formUnion(regions) }
    }

    private static func laggingFollowers(of group: GroupID, _ engine: borrowing Engine) -> [NodeID]
    {
        guard engine.groups.replicas.contains(group) else { return [] }
        let lagging = engine.groups.replicas[group].core.followers.filter {
            $0.state != .replicate || StatusReport.lag(of: $0, in: group, engine) > lagMax
        }
        return lagging.map(\.id)
    }

    /// The shortest smoothed round trip to a peer in the region; nil if this node reaches none there.
    static func roundTripMicroseconds(to region: String, _ context: borrowing NodeContext) -> Int? {
        var shortest: Int?
        for member in context.map?.members ?? [] where member.region == region {
            let peer = NodeID(member.id)
            guard context.reaches(peer), let time = context.liveness.roundTrip(to: peer) else {
                continue
            }
            shortest = min(shortest ?? .max, Int(time.nanoseconds / 1000))
        }
        return shortest
    }
}

extension ClusterMap {
    /// Whether any node has a region, or any policy is set.
    var usesPolicies: Bool { !regions.isEmpty || policies != PlacementPolicies() }

    /// Whether a group is under `survive region`. The system group is if any other is.
    func mustSurviveRegion(_ group: UInt32) -> Bool {
        (group == 0 ? policies.all : [policy(of: group)]).contains { $0.survive == .region }
    }
}

extension InfoReport {
    static func regions(_ engine: borrowing Engine) -> [String] {
        let health = ClusterHealth(engine.groups.replicas, engine.context)
        let report = RegionReport(engine, health)
        let own = engine.context.configuration.region
        let readers = engine.groups.replicas.ids.data.count {
            engine.groups.readerStatus(of: $0, engine.context) == .serving
        }
        var lines = [
            "region:\(own)", "placement_policy_met:\(report.isPolicyMet ? 1 : 0)",
            "read_replicas:\(readers)", "regions_at_risk:\(report.atRisk.count)",
        ]
        guard let map = engine.context.map, !map.regions.isEmpty else { return lines }
        let remote = map.members.filter { $0.region != own }.map(\.name)
        lines.append("remote_peers:\(remote.joined(separator: ","))")
        let reached = engine.context.reachedNodes()
        let leaders = map.groups.compactMap {
            engine.groups.replicas.leader(of: GroupID($0.id), engine.context)
        }
        for region in map.regions {
            let nodes = map.members.filter { $0.region == region }.map { NodeID($0.id) }
            let live = reached.intersection(nodes)
            let traffic = engine.peers.traffic[region]
            var facts = [
                "nodes=\(nodes.count)", "reached=\(live.count)",
                "leads=\(leaders.count(where: live.contains))",
                "survivable=\(report.indispensable.contains(region) ? 0 : 1)",
                "sent_bytes=\(traffic.sentBytes)", "received_bytes=\(traffic.receivedBytes)",
                "sent_raw_bytes=\(traffic.sentRawBytes)",
                "received_raw_bytes=\(traffic.receivedRawBytes)",
            ]
            if let time = RegionReport.roundTripMicroseconds(to: region, engine.context) {
                facts.append("round_trip_usec=\(time)")
            }
            lines.append("region_\(region):\(facts.joined(separator: ","))")
        }
        return lines
    }
}
