internal import Bytes
internal import Cluster
internal import Coordination
public import NodeCore
public import PeerProtocol
internal import Peers
public import Raft
public import Replication
internal import Settings

// Reads that a replica serves in place of the leader. The replica proves that it is fresh enough, by a read index or for a stale
// read's `ReadDemand`, so the choice of a replica (`Router+ReplicaChoice`) affects only speed and availability.
//
// A route has two such queues. `followerReads` are linearizable, and wait for the leader's read index. `nearReads` are stale and
// need no leader, so they must not wait behind the former in a partitioned region. These rules hold for both:
//
// 1. A replica fails if it refuses reads, loses its link or makes no progress. That causes no error: the reads go to the next
//    replica, or are *recalled*, which moves them to the leader's queue.
// 2. If the replica declines one read, only that session's reads are recalled. Other sessions may have lower demands.
// 3. A session's reads of a group are all in one queue, and move together and in order. Only replies to the current stream count,
//    and a session's only in order (`CommandQueue.wantsReply`). So no read sees an older state than the one before it.
// 4. Reads that are meant for this node's own replica, such as those after READONLY, are not recalled.
//
// The nearest replica executes a stale read at once or declines it. If it waited for proof of its freshness, one bounded read
// would hold up the eventual reads behind it in a partitioned region. Reads are forwarded without waiting for the reply to the
// previous message: waiting saves messages, but takes more turns and gains no throughput.
extension Router {
    /// Call after a session's linearizable read that any replica may serve was appended to a queue.
    public mutating func noteRead(
        of session: SessionID, in queue: OriginQueue, _ group: GroupID, _ context: inout NodeContext
    ) {
        let oldest = routes[group][queue].oldestAwaited
        routes[group].readPressure.note(
            queues: oldest?.session != session, threshold: context.limits.busyReads,
            now: context.now.boot)
        if queue == .followerReads { shareLastRead(of: group, &context) }
    }

    mutating func shareLastRead(of group: GroupID, _ context: inout NodeContext) {
        routes[group].followerReads.queue.shareLast()
        context.diagnostics.count(
            routes[group].followerReads.node == nil ? .followerReads : .partnerReads)
    }

    /// Call after a read was appended to `OriginQueue.nearReads`.
    public mutating func noteNearRead(
        of group: GroupID, _ demand: ReadDemand, _ context: inout NodeContext
    ) {
        routes[group].nearReads.queue.shareLast()
        routes[group].nearReads.demandOfLast(demand)
        context.diagnostics.count(.nearReads)
    }

    /// The replica has not executed a stale read.
    ///
    /// - Parameter isLagging: it will not be fresh soon.
    mutating func nearReadDeclined(
        _ sequence: UInt64, of group: GroupID, isLagging: Bool, _ context: borrowing NodeContext
    ) {
        guard let session = routes[group].nearReads.queue.session(of: sequence) else { return }
        routes[group].nearReads.declined.insert(session)
        // Without the leader, the other replicas nearby do no better.
        if isLagging, let leader = routes[group].target?.node, context.reaches(leader) {
            routes[group].nearReads.hasFailed = true
        }
    }

    // MARK: Failures

    /// Replaces a replica that has failed, recalls what no replica serves, and sends the rest.
    mutating func routeReplicaReads(
        _ queue: OriginQueue, of group: GroupID, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        var recallsAll = false
        if routes[group][replica: queue].hasFailed || isStalled(queue, of: group, context) {
            let until = now + .milliseconds(Int64(context.limits.recallMilliseconds))
            routes[group][replica: queue].failedUntil = until
            if routes[group][replica: queue].node != nil {
                routes[group][replica: queue].remote.avoidChosen(until: until)
                chooseRemoteReplica(for: queue, of: group, replicas, context)
                routes[group][replica: queue].restart(now: now)
            }
            routes[group][replica: queue].hasFailed = false
            recallsAll = !mayTryNextReplica(queue, of: group, context)
        }
        let isRemote = hasRemoteReplica(for: queue, of: group, replicas, context)
        let isLocal = queue == .followerReads && replicas.hasKeys(of: group)
        if recallsAll || !isRemote && !isLocal {
            recall(queue, of: group, &context) { _ in true }
        } else if !routes[group][replica: queue].declined.isEmpty {
            let declined = exchange(&routes[group][replica: queue].declined, with: [])
            recall(queue, of: group, &context, ofSessions: declined.contains)
        }
        while let node = nodeWithCapacity(for: queue, of: group, peers) {
            sendReplicaReads(queue, of: group, to: node, &peers, context)
        }
        // Reads that have timed out have no timer, and would stay forever if their replies were lost.
        if !isLocal, routes[group][queue].oldestAwaited == nil {
            _ = routes[group][queue].withdraw(now: now) { _ in true }
            routes[group][queue].partialReply.removeAll()
        }
    }

    private func isStalled(
        _ queue: OriginQueue, of group: GroupID, _ context: borrowing NodeContext
    ) -> Bool {
        guard let since = routes[group][replica: queue].stalledSince else { return false }
        let (now, chosen) = (context.now.boot, routes[group][replica: queue].remote.chosen)
        let requestTimeout = context.configuration.requestTimeout.nanoseconds
        if queue == .nearReads {
            guard let roundTrip = chosen?.roundTrip else { return false }
            let timeout = min(
                context.configuration.electionTimeout, Interval(nanoseconds: requestTimeout / 8))
            return since + timeout + roundTrip + roundTrip <= now
        }
        guard routes[group].followerReads.failedUntil <= now,
            chosen != nil || context.configuration.followerReads != .yes
        else { return false }
        // The replica must ask the leader, which may be far away.
        let timeout = min(
            context.liveness.longestTimeout,
            .milliseconds(Int64(context.limits.recallMilliseconds)),
            Interval(nanoseconds: requestTimeout / 4))
        return since + timeout <= now
    }

    /// After a failure. The leader must be left enough of `request-timeout`.
    private func mayTryNextReplica(
        _ queue: OriginQueue, of group: GroupID, _ context: borrowing NodeContext
    ) -> Bool {
        guard let next = routes[group][replica: queue].node,
            let oldest = routes[group][queue].oldestAwaited
        else { return false }
        let waited = context.now.boot - oldest.queuedAt
        return !routes[group][replica: queue].remote.avoids(next)
            && waited.nanoseconds < context.configuration.requestTimeout.nanoseconds / 4
    }

    /// Recalls the follower reads that any replica may serve. The sessions must be told (`requeued`) before they continue.
    public mutating func recallReads(_ group: GroupID, _ context: inout NodeContext) {
        recall(.followerReads, of: group, &context) { _ in true }
    }

    private mutating func recall(
        _ queue: OriginQueue, of group: GroupID, _ context: inout NodeContext,
        ofSessions isWanted: (SessionID) -> Bool
    ) {
        let reads = routes[group][queue].withdraw(now: context.now.boot) {
            $0.isShared && isWanted($0.session)
        }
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

    // MARK: Sending

    /// The remote replica, if reads wait to be sent and its link takes them.
    func nodeWithCapacity(for queue: OriginQueue, of group: GroupID, _ peers: borrowing Peers)
        -> NodeID?
    {
        guard let node = routes[group][replica: queue].node, routes[group][queue].unsent > 0,
            queue == .nearReads || routes[group].target != nil && routes[group].retryAt == nil,
            peers.queuedBytes(in: .client, to: node) < Self.linkQueueBytes
        else { return nil }
        return node
    }

    private mutating func sendReplicaReads(
        _ queue: OriginQueue, of group: GroupID, to node: NodeID, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        let isStale = queue == .nearReads
        let header = ForwardHeader(
            group: group.raw, term: isStale ? 0 : routes[group].target?.term ?? 0,
            stream: routes[group][queue].stream, position: routes[group][queue].position)
        let now = context.now.boot
        var run = scratch.take()
        // A demand is at most twice as long as the shortest command, and both must fit into the frame.
        let limit = context.limits.batchBytes / (isStale ? 3 : 1)
        _ = routes[group][queue].takeRun(origin: context.origin, limit: limit, into: &run)
        peers.send(isStale ? .nearRead : .partnerRead, to: node, in: .client) {
            header.encode(into: &$0)
            guard isStale else { return $0.append(run.readable) }
            $0.append(littleEndian: now.nanoseconds)
            $0.append(lengthPrefixed: run.readable)
            routes[group].nearReads.encodeDemands(of: run.readable, into: &$0)
        }
        run.removeAll(keepingCapacityUpTo: 1 << 20)
        swap(&scratch, &run)
    }
}
