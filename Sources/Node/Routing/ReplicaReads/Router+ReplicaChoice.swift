internal import Bytes
internal import Cluster
internal import Coordination
public import NodeCore
public import Raft
public import Replication
internal import Settings

// Which replica serves a route's `ReplicaReads`.
//
// Follower reads spread linearizable reads over a group's replicas (`follower-reads`). A node that has the keys serves them itself, and
// any other node has a *partner* among the replicas. Stale reads that this node cannot serve go to the nearest other replica.
extension Router {
    /// Whether a follower should serve the next linearizable read of a group, if any replica may.
    public mutating func sharesReads(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        if context.configuration.followerReads == .yes, replicas.servesFollowerReads(of: group) {
            return true
        }
        guard wantsFollowerReads(group, context) else { return false }
        return replicas.hasKeys(of: group)
            ? replicas[group].relievesLeader(now: context.now.boot)
            : hasRemoteReplica(for: .followerReads, of: group, replicas, context)
    }

    /// The queue for a step of cross-group reads that any replica may serve.
    mutating func queueForStep(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> OriginQueue {
        routes[group].readPressure.note(
            queues: coordinated.clients.count - (coordinated.coordinator?.blockedCount ?? 0) > 1,
            threshold: context.limits.busyReads, now: context.now.boot)
        return wantsFollowerReads(group, context)
            && hasRemoteReplica(for: .followerReads, of: group, replicas, context)
            ? .followerReads : .reads
    }

    private func wantsFollowerReads(_ group: GroupID, _ context: borrowing NodeContext) -> Bool {
        guard routes[group].followerReads.failedUntil <= context.now.boot else { return false }
        switch context.configuration.followerReads {
        case .no: return false
        case .yes: return true
        case .auto:
            // The leader chooses what to evict, and would take keys that only followers read for unused.
            return routes[group].readPressure.isBusy(now: context.now.boot)
                && !context.evictsByUsage
        }
    }

    /// Whether another node's replica serves `followerReads` or `nearReads`.
    public mutating func hasRemoteReplica(
        for queue: OriginQueue, of group: GroupID, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> Bool {
        var isDue = routes[group][replica: queue].remote.isReviewDue(now: context.now.boot)
        if queue == .followerReads, let partner = routes[group].followerReads.node,
            replicas.hasKeys(of: group) || partner == routes[group].target?.node
        {
            isDue = true
        }
        if isDue { chooseRemoteReplica(for: queue, of: group, replicas, context) }
        return routes[group][replica: queue].node != nil
    }

    mutating func chooseRemoteReplica(
        for queue: OriginQueue, of group: GroupID, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) {
        let before = routes[group][replica: queue].node
        let candidates =
            queue == .nearReads
            ? nearCandidates(of: group, replicas, context)
            : partner(in: group, replicas, context).map { [$0] } ?? []
        routes[group][replica: queue].remote.choose(
            from: candidates, lot: Int(context.id.raw) + Int(group.raw), now: context.now.boot)
        if routes[group][replica: queue].node != before {
            routes[group][replica: queue].restart(now: context.now.boot)
        }
    }

    // MARK: Stale reads

    /// The replicas within reach that are a better choice than a linearizable read.
    private func nearCandidates(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> [NearestReplica.Candidate] {
        let leader = replicas.leader(of: group, context)
        guard leader != context.id else { return [] }
        var all: [NearestReplica.Candidate] = []
        for node in replicas.servers(of: group, context)
        where node != context.id && context.reaches(node) && !context.liveness.isLoading(node) {
            guard let roundTrip = context.liveness.roundTrip(to: node) else { continue }
            all.append(NearestReplica.Candidate(node: node, roundTrip: roundTrip))
        }
        // Without regions and read replicas, a leader that is as near keeps the reads: they are current at no extra cost.
        let isSpread =
            !context.configuration.region.isEmpty
            || context.map?.placement(of: group.raw)?.readers.isEmpty == false
        guard let toLeader = all.first(where: { $0.node == leader })?.roundTrip else {
            return isSpread || !replicas.keeps(group) ? all : []
        }
        if isSpread, !replicas.keeps(group) { return all }
        return all.filter { Proximity.isClearlyFarther(toLeader, than: $0.roundTrip) }
    }

    // MARK: Partners

    /// The replica whose rank in the group equals this node's in its own, if that is a fit follower.
    ///
    /// So each replica serves one node of every other copyset, and two partners serve each other: their reads and their replies
    /// share the writes to one link.
    private func partner(
        in group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> NearestReplica.Candidate? {
        guard !replicas.hasKeys(of: group),
            routes[group].followerReads.failedUntil <= context.now.boot
        else { return nil }
        let holders = ranking(of: group, replicas, context)
        guard !holders.isEmpty else { return nil }
        var rank = Int(context.id.raw)
        for own in replicas.ids.data where replicas.keeps(own) {
            rank = ranking(of: own, replicas, context).firstIndex(of: context.id) ?? rank
            break
        }
        let partner = holders[rank % holders.count]
        guard partner != context.id, partner != holders[0], partner != routes[group].target?.node,
            context.reaches(partner), !context.liveness.isLoading(partner)
        else { return nil }
        return NearestReplica.Candidate(node: partner, roundTrip: .seconds(0))
    }

    /// The nodes that have a group's keys and are no detour: the leader, and then the others. Empty without a leader.
    private func ranking(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> [NodeID] {
        guard let leader = replicas.leader(of: group, context) else { return [] }
        var ranking = [leader]
        for node in replicas.servers(of: group, context)
        where node != leader && !isDetour(node, to: leader, context) { ranking.append(node) }
        return ranking
    }

    /// Whether a read takes much longer at a follower, which must ask the leader, than at the leader.
    private func isDetour(_ node: NodeID, to leader: NodeID, _ context: borrowing NodeContext)
        -> Bool
    {
        guard context.shareRegion(node, context.id) || context.shareRegion(node, leader) else {
            return true
        }
        guard let toNode = context.liveness.roundTrip(to: node),
            let toLeader = context.liveness.roundTrip(to: leader)
        else { return false }
        return Proximity.isClearlyFarther(toNode, than: toLeader)
    }
}
