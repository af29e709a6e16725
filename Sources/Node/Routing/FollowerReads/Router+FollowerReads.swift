internal import Bytes
internal import Coordination
public import NodeCore
internal import PeerProtocol
internal import Peers
public import Raft
public import Replication
internal import Settings

// Spreads linearizable reads over a group's replicas (`follower-reads`). A node that has the keys reads them itself. Any
// other node has a *partner* among the replicas, which adds its reads to its own. Either waits for a read index
// (`ReadIndexRequests`), so the choice affects only speed.
//
// 1. A follower that refuses reads, loses its link or makes no progress costs no error: its reads are *recalled*, which
//    moves them to the leader's queue. So are those of a replica or a partner that is replaced.
// 2. A session's reads of a group are all in one queue, and are recalled together and in order. Later replies of the
//    follower are ignored. So no read sees an older state than the one before it.
// 3. Reads that are meant for this node's own replica, such as those after READONLY, are not recalled.
extension Router {
    /// Whether a follower should serve the next read of a group, if any replica may.
    public func sharesReads(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        if context.configuration.followerReads == .yes, mayReadHere(group, replicas) { return true }
        guard routes[group].sharing.isWanted(context) else { return false }
        return routes[group].sharing.partner != nil
            || replicas.contains(group) && replicas[group].relievesLeader(now: context.now.boot)
    }

    /// Whether this node's own replica serves the follower reads that are queued now.
    public func mayReadHere(_ group: GroupID, _ replicas: borrowing LocalReplicas) -> Bool {
        replicas.keeps(group) && replicas[group].servesFollowerReads
            && routes[group].sharing.partner == nil
    }

    /// Call after a session's read that any replica may serve was appended to a queue.
    public mutating func noteRead(
        of session: SessionID, in queue: OriginQueue, _ group: GroupID, _ context: inout NodeContext
    ) {
        let oldest =
            queue == .reads
            ? routes[group].reads.oldestAwaited : routes[group].followerReads.oldestAwaited
        routes[group].sharing.pressure.note(
            queues: oldest?.session != session, threshold: context.limits.busyReads,
            now: context.now.boot)
        if queue == .followerReads { shareLastRead(of: group, &context) }
    }

    /// The queue for a step of cross-group reads that any replica may serve.
    mutating func queueForStep(of group: GroupID, _ context: borrowing NodeContext) -> OriginQueue {
        routes[group].sharing.pressure.note(
            queues: coordinated.clients.count - (coordinated.coordinator?.blockedCount ?? 0) > 1,
            threshold: context.limits.busyReads, now: context.now.boot)
        return routes[group].sharing.partner != nil && routes[group].sharing.isWanted(context)
            ? .followerReads : .reads
    }

    mutating func shareLastRead(of group: GroupID, _ context: inout NodeContext) {
        routes[group].followerReads.shareLast()
        context.diagnostics.count(
            routes[group].sharing.partner == nil ? .followerReads : .partnerReads)
    }

    /// Moves the follower reads that any replica may serve to the leader's queue. The sessions must be told (`requeued`)
    /// before they continue.
    public mutating func recallReads(_ group: GroupID, _ context: inout NodeContext) {
        let reads = routes[group].followerReads.withdraw(now: context.now.boot, where: \.isShared)
        requeue(recalled: reads, of: group, &context)
    }

    /// Appends reads that were withdrawn from another queue to the leader's.
    mutating func requeue(
        recalled reads: [(item: CommandQueue.Item, bytes: [UInt8])], of group: GroupID,
        _ context: inout NodeContext
    ) {
        var last: [SessionID: UInt64] = [:]
        for (item, bytes) in reads {
            var reader = ByteReader(bytes.span)
            guard let command = try? LoggedCommand(from: &reader) else {
                invariantFailed("a queued read cannot be read")
            }
            let number = routes[group].resend(
                item, command.kind, to: .reads, after: last[item.session] ?? 0,
                flags: command.flags, database: Int(command.database), slotsEnd: 0,
                arguments: command.arguments.copied)
            last[item.session] = number
            requeued.append(.read(item.session, as: number, of: group))
        }
        context.diagnostics.count(.recalledReads, reads.count)
    }

    // MARK: The end of a turn

    /// Recalls reads that are stalled, and keeps the partner up to date.
    mutating func reviewSharing(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        if isStalled(group, context) {
            routes[group].sharing.pause(context)
            recallReads(group, &context)
        }
        var partner = routes[group].sharing.partner
        let hasKeys = replicas.contains(group) && !replicas[group].isWitness
        if hasKeys || routes[group].sharing.isPaused(now: now) {
            partner = nil
        } else if routes[group].sharing.isWanted(context),
            routes[group].sharing.beginsReview(now: now)
        {
            partner = choosePartner(in: group, replicas, context)
        }
        if partner == routes[group].target?.node { partner = nil }
        guard partner != routes[group].sharing.partner else { return }
        recallReads(group, &context)
        routes[group].changePartner(to: partner, now: now)
    }

    private func isStalled(_ group: GroupID, _ context: borrowing NodeContext) -> Bool {
        guard let since = routes[group].followerReads.awaitedInVainSince,
            !routes[group].sharing.isPaused(now: context.now.boot),
            routes[group].sharing.partner != nil || context.configuration.followerReads != .yes
        else { return false }
        let timeout = min(
            context.liveness.longestTimeout,
            .milliseconds(Int64(context.limits.recallMilliseconds)),
            Interval(nanoseconds: context.configuration.requestTimeout.nanoseconds / 4))
        return since + timeout <= context.now.boot
    }

    /// The replica whose rank in the group equals this node's in its own, which may be the leader; nil if that one is unfit.
    ///
    /// So each replica serves one node of every other copyset, and two partners serve each other: their reads and their replies
    /// share the writes to one link.
    private func choosePartner(
        in group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> NodeID? {
        let holders = ranking(of: group, replicas, context)
        guard !holders.isEmpty else { return nil }
        var rank = Int(context.id.raw)
        for own in replicas.ids.data where replicas.keeps(own) {
            rank = ranking(of: own, replicas, context).firstIndex(of: context.id) ?? rank
            break
        }
        let partner = holders[rank % holders.count]
        let isFit =
            partner != context.id && context.reaches(partner)
            && !context.liveness.isLoading(partner)
        return isFit ? partner : nil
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

    mutating func forwardReads(
        of group: GroupID, toPartner partner: NodeID, term: Term, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        let origin = context.origin
        let batchBytes = context.limits.batchBytes
        while routes[group].followerReads.unsent > 0,
            peers.queuedBytes(in: .client, to: partner) < Self.linkQueueBytes
        {
            let header = ForwardHeader(
                group: group.raw, term: term, stream: routes[group].followerReads.stream,
                position: routes[group].followerReads.position)
            peers.send(.partnerRead, to: partner, in: .client) {
                header.encode(into: &$0)
                _ = routes[group].takeRun(
                    .followerReads, origin: origin, limit: batchBytes, into: &$0)
            }
        }
    }
}
