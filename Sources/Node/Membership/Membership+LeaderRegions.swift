internal import Bytes
internal import Cluster
internal import NodeCore
internal import Peers
internal import Raft
internal import Replication

/// A group that this node leads although one of its voters is in a better `leader-region`.
struct LeaderReturn {
    /// How long a successor must have been healthy, and the pause between two attempts. Unlike the wait for
    /// `leader-priority` it never grows: every write pays for a distant leader, however many outages came before.
    static let delay = Interval.seconds(5)

    /// The end of the log at the last check. A successor must have that much. A limit in entries would never be met
    /// under load, since a distant follower is always a round trip behind.
    var lastIndex: LogIndex
    var attemptAt: Instant
}

/// Elections ignore `leader-region`; the winner hands over. That needs neither the planner nor the system group, so it
/// also works while a repair or a move is stuck.
///
/// Leaders return without the backoff of `leader-priority`, which would keep them away for minutes after a few outages.
extension Membership {
    /// Called once a second.
    mutating func considerLeaderRegions(
        _ control: inout LeaderControl, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        let earlier = exchange(&leaderReturns, with: [:])
        guard let map, !context.isShuttingDown else { return }
        let (now, moment) = (context.now.boot, context.moment)
        for group in control.replicas.ids where control.replicas[group].isLeader {
            let better = votersInBetterRegions(of: group, map, context)
            guard !better.isEmpty else { continue }
            leaderReturns[group] = LeaderReturn(
                lastIndex: control.replicas[group].core.lastIndex,
                attemptAt: earlier[group]?.attemptAt ?? now + LeaderReturn.delay)
            guard let last = earlier[group], last.attemptAt <= now else { continue }
            let caughtUp = control.replicas[group].followersWithKeys.filter {
                $0.isVoter && $0.state == .replicate && $0.match >= last.lastIndex
            }.map(\.id)
            for node in better where caughtUp.contains(node) {
                guard let at = peers.index(of: node), let since = peers[at].watch.wellSince,
                    since + LeaderReturn.delay <= now, !moment.liveness.isWarmingUp(node),
                    control.transferLeadership(in: group, to: node, moment)
                else { continue }
                leaderReturns[group]?.attemptAt = now + LeaderReturn.delay
                context.log(
                    .notice,
                    "leader-transfer group=\(group) to=\(peers[at].name) reason=leader-region")
                break
            }
        }
    }

    /// The voters that are to stay and whose region ranks above this node's, the best first.
    private func votersInBetterRegions(
        of group: GroupID, _ map: ClusterMap, _ context: borrowing NodeContext
    ) -> [NodeID] {
        let own = map.leaderRank(of: id.raw, in: group.raw)
        guard own > 0 else { return [] }
        let voters = group == .system ? map.systemVoters : map.group(group.raw)?.placement.target
        var ranked: [(rank: Int, priority: Int, node: UInt16)] = []
        for node in voters ?? [] where map.member(node)?.isDrained == false {
            let rank = map.leaderRank(of: node, in: group.raw)
            guard rank < own else { continue }
            ranked.append((rank, -context.liveness.priority(of: NodeID(node)), node))
        }
        return ranked.sorted(by: <).map { NodeID($0.node) }
    }
}
