internal import Bytes
internal import Cluster
public import NodeCore
public import PeerProtocol
internal import Peers
public import Raft
internal import Replication
internal import Settings

// Sends the stale reads that this node cannot serve to the nearest replica, each with its `ReadDemand`. The replica checks
// the demand (`Groups+NearReads`), so the choice affects only speed and availability.
//
// 1. Nothing here needs a leader, so a region that is cut off goes on reading.
// 2. If the replica declines a read, that session's reads are recalled to the leader's queue, together and in order. Those of
//    other sessions stay: their demands may be lower, and the leader may be out of reach.
// 3. If the replica fails, all reads go to the next nearest. If that one has failed lately, too, they are recalled.
// 4. Only replies to the current stream count, and a session's only in order (`CommandQueue.wantsReply`).
extension Router {
    /// Whether another node's replica should get the group's stale reads.
    public mutating func hasNearReplica(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        if routes[group].near.replica.isReviewDue(now: context.now.boot) {
            chooseNearReplica(of: group, replicas, context)
        }
        return routes[group].near.replica.chosen != nil
    }

    /// Call after a read was appended to `OriginQueue.nearReads`.
    public mutating func noteNearRead(
        of group: GroupID, _ demand: ReadDemand, _ context: inout NodeContext
    ) {
        routes[group].near.demandOfLast(demand)
        context.diagnostics.count(.nearReads)
    }

    private mutating func chooseNearReplica(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        let before = routes[group].near.replica.chosen?.node
        let candidates = nearCandidates(of: group, replicas, context)
        routes[group].near.replica.choose(
            from: candidates, lot: Int(context.id.raw) + Int(group.raw), now: context.now.boot)
        if routes[group].near.replica.chosen?.node != before {
            routes[group].near.restart(now: context.now.boot)
        }
    }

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

    /// The replica has not executed a read.
    ///
    /// - Parameter isLagging: it will not be fresh soon.
    mutating func nearReadDeclined(
        _ sequence: UInt64, of group: GroupID, isLagging: Bool, _ context: borrowing NodeContext
    ) {
        guard let session = routes[group].near.queue.session(of: sequence) else { return }
        routes[group].near.declined.insert(session)
        // Without the leader, the other replicas nearby do no better.
        if isLagging, let leader = routes[group].target?.node, context.reaches(leader) {
            routes[group].near.hasFailed = true
        }
    }

    // MARK: The end of a turn

    /// Replaces a replica that has failed, recalls what was declined, and sends the rest.
    mutating func routeNearReads(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        let now = context.now.boot
        var recallsAll = false
        if routes[group].near.hasFailed || isNearReplicaStalled(group, context) {
            routes[group].near.replica.avoidChosen(
                until: now + .milliseconds(Int64(context.limits.recallMilliseconds)))
            chooseNearReplica(of: group, replicas, context)
            routes[group].near.restart(now: now)
            recallsAll = !mayTryNextReplica(group, context)
        }
        if !hasNearReplica(of: group, replicas, context) { recallsAll = true }
        if recallsAll || !routes[group].near.declined.isEmpty {
            let declined = exchange(&routes[group].near.declined, with: [])
            let reads = routes[group].near.queue.withdraw(now: now) {
                recallsAll || declined.contains($0.session)
            }
            requeue(recalled: reads, of: group, &context)
        }
        while let node = nearReplicaWithCapacity(group, peers) {
            sendNearReads(of: group, to: node, &peers, context)
        }
        // Reads that have timed out have no timer, and would stay forever if their replies were lost.
        if routes[group].near.queue.oldestAwaited == nil {
            _ = routes[group].near.queue.withdraw(now: now) { _ in true }
            routes[group].near.partialReply.removeAll()
        }
    }

    /// After a failure. The leader must be left enough of `request-timeout`.
    private func mayTryNextReplica(_ group: GroupID, _ context: borrowing NodeContext) -> Bool {
        guard let next = routes[group].near.replica.chosen,
            let oldest = routes[group].near.queue.oldestAwaited
        else { return false }
        let waited = context.now.boot - oldest.queuedAt
        return !routes[group].near.replica.avoids(next.node)
            && waited.nanoseconds < context.configuration.requestTimeout.nanoseconds / 4
    }

    private func isNearReplicaStalled(_ group: GroupID, _ context: borrowing NodeContext) -> Bool {
        guard let since = routes[group].near.stalledSince,
            let roundTrip = routes[group].near.replica.chosen?.roundTrip
        else { return false }
        let timeout = min(
            context.configuration.electionTimeout,
            Interval(nanoseconds: context.configuration.requestTimeout.nanoseconds / 8))
        return since + timeout + roundTrip + roundTrip <= context.now.boot
    }

    /// The replica, if reads wait to be sent and its link takes them.
    func nearReplicaWithCapacity(_ group: GroupID, _ peers: borrowing Peers) -> NodeID? {
        guard routes[group].near.queue.unsent > 0,
            let node = routes[group].near.replica.chosen?.node,
            peers.queuedBytes(in: .client, to: node) < Self.linkQueueBytes
        else { return nil }
        return node
    }

    private mutating func sendNearReads(
        of group: GroupID, to node: NodeID, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        let header = ForwardHeader(
            group: group.raw, term: 0, stream: routes[group].near.queue.stream,
            position: routes[group].near.queue.position)
        let now = context.now.boot
        var run = scratch.take()
        // A demand is at most twice as long as the shortest command, and both must fit into the frame.
        _ = routes[group].takeRun(
            .nearReads, origin: context.origin, limit: context.limits.batchBytes / 3, into: &run)
        peers.send(.nearRead, to: node, in: .client) {
            header.encode(into: &$0)
            $0.append(littleEndian: now.nanoseconds)
            $0.append(lengthPrefixed: run.readable)
            routes[group].near.encodeDemands(of: run.readable, into: &$0)
        }
        run.removeAll(keepingCapacityUpTo: 1 << 20)
        swap(&scratch, &run)
    }
}
