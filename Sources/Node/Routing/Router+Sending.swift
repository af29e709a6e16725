internal import Bytes
public import NodeCore
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Settings

/// Sends the commands that are queued at this node, their origin, to the leaders of the groups.
extension Router {
    /// Sends unsent commands to the leader of a group: into its next entry when this node leads,
    /// otherwise over the link. Called at the end of a turn.
    public mutating func route(
        _ group: GroupID, _ backpressure: WriteBackpressure, _ intake: inout CommandIntake,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        routes[group].address(intake.replicas.leadership(of: group, context), now: context.now.boot)
        if !routes[group].fences.isEmpty { endFences(of: group) }
        guard context.cluster.isStarted, context.cluster.muteReason == nil else { return }
        if routes[group].followerReads.needsRouting {
            routeReplicaReads(.followerReads, of: group, intake.replicas, &peers, &context)
        }
        if routes[group].nearReads.needsRouting {
            routeReplicaReads(.nearReads, of: group, intake.replicas, &peers, &context)
        }
        guard routes[group].maySend(now: context.now.boot) else { return }
        if !routes[group].largeCommands.isEmpty { finishLargeCommands(group, context) }
        let isHere = intake.replicas.contains(group)
        if isHere { releasePlacedReads(group, &intake) }
        guard !routes[group].isIdle, let target = routes[group].target else { return }
        restartWhenStuck(group, &context)
        if target.node == context.id {
            routeHere(group, backpressure, &intake, context)
            return
        }
        if isHere, routes[group].followerReads.node == nil {
            takeReads(group, .followerReads, &intake, context)
        }
        // A peer's hello may have announced newer users, which can cancel the commands.
        guard peers.isLinked(target.node), context.access.isCurrent else { return }
        forward(group, to: target, intake.replicas, &peers, context)
    }

    private mutating func endFences(of group: GroupID) {
        for fence in routes[group].fences
        where !routes.contains(fence.parent) || routes[fence.parent].isPast(fence.marks) {
            routes[group].remove(fence)
        }
    }

    /// Retransmits commands that get no reply although the link is up.
    private mutating func restartWhenStuck(_ group: GroupID, _ context: inout NodeContext) {
        // This node's own replica loses nothing between queue and log.
        if routes[group].target?.node == context.id { return }
        let (timeout, limit) = (replyTimeout(context), context.configuration.requestTimeout)
        if routes[group].restartStuck(
            timeout: timeout, requestTimeout: limit, now: context.now.boot)
        {
            context.diagnostics.count(.routesRestarted)
        }
    }

    /// Queues the references to large commands whose fragments are all applied.
    private mutating func finishLargeCommands(_ group: GroupID, _ context: borrowing NodeContext) {
        while let finished = routes[group].queueCompleteLarge(now: context.now.boot) {
            requeued.append(.largeCommand(finished.session, as: finished.write))
        }
    }

    /// Turns the large commands for a dropped group into unsent writes, which can then move like any other.
    public mutating func stopLargeCommands(_ group: GroupID, _ context: borrowing NodeContext) {
        routes[group].largeCommands.skipFragments(now: context.now.boot)
        finishLargeCommands(group, context)
    }

    // MARK: This node leads

    private mutating func routeHere(
        _ group: GroupID, _ backpressure: WriteBackpressure, _ intake: inout CommandIntake,
        _ context: borrowing NodeContext
    ) {
        guard intake.replicas[group].isLeader, context.cluster.clockOffset != nil else { return }
        if routes[group].blocked.hasNews { tellWaiters(group, &intake, context) }
        let queuedAt = routes[group].writes.oldestUnsent?.queuedAt
        var isRefused = false
        let isTooFast = backpressure.throttles(group)
        let mustWait =
            isTooFast || backpressure.batches(bytes: routes[group].writes.unsentBytes)
        var (runBytes, fragmentBytes) = (0, 0)
        while routes[group].writes.unsent > 0, !isRefused, !mustWait,
            runBytes < backpressure.bytesPerTurn,
            hasCapacityHere(group, intake.replicas)
        {
            var run = scratch.take()
            _ = routes[group][.writes].takeRun(
                origin: context.origin, limit: context.limits.batchBytes, into: &run)
            isRefused = !intake.add(
                in: group, run: run.readable, queuedAt: queuedAt,
                hasScripts: routes[group].writes.mayHaveScripts, context)
            runBytes += run.count
            run.removeAll(keepingCapacityUpTo: 1 << 20)
            scratch = run
        }
        for at in routes[group].largeCommands.indices
        where !isRefused && !isTooFast && !intake.replicas[group].isRunningScript {
            while !isRefused, fragmentBytes < backpressure.bytesPerTurn,
                let piece = routes[group].largeCommands.nextPiece(of: at)
            {
                fragmentBytes += piece.count
                let large = routes[group].largeCommands[at]
                let command = large.command
                isRefused = !intake.addFragment(
                    in: group, of: large.number, offset: piece.lowerBound,
                    command.span.extracting(piece), context)
                if !isRefused {
                    routes[group].largeCommands.advance(at, past: piece, now: context.now.boot)
                }
            }
        }
        if isRefused {
            retry(group, intake.replicas, context)
            return
        }
        routes[group].readsAreServedHere()
        takeReads(group, .reads, &intake, context)
        takeReads(group, .followerReads, &intake, context)
    }

    /// Whether this node's replica accepts another run. It applies backpressure when too much is queued behind a
    /// script. Reads are exempt, because one of them may be SCRIPT KILL.
    private func hasCapacityHere(_ group: GroupID, _ replicas: borrowing LocalReplicas) -> Bool {
        replicas[group].hasCapacityForRun(
            of: EngineLimits.batchBytesMax + RunHeader.encodedBytesMax)
    }

    /// Moves the unsent reads of a queue into the backlog of this node's own replica.
    private mutating func takeReads(
        _ group: GroupID, _ queue: OriginQueue, _ intake: inout CommandIntake,
        _ context: borrowing NodeContext
    ) {
        guard routes[group].hasUnsent else { return }
        var run = scratch.take()
        while routes[group][queue].takeRun(
            origin: context.origin, limit: context.limits.batchBytes, into: &run)
        {
            intake.add(in: group, reads: run.readable, queue, now: context.now.boot)
            run.removeAll(keepingCapacityUpTo: 1 << 20)
        }
        scratch = run
    }

    /// Tells the leader which clients have started or stopped waiting.
    private mutating func tellWaiters(
        _ group: GroupID, _ intake: inout CommandIntake, _ context: borrowing NodeContext
    ) {
        var news = ByteBuffer()
        while routes[group].blocked.takeNews(
            limit: context.limits.batchBytes, now: context.now.boot, into: &news)
        {
            intake.receive(in: group, news: news.readable, context)
            news.removeAll()
        }
    }

    /// Turns placed reads into ordinary reads if no write has followed them and their clients' previous writes have
    /// been replied to.
    private mutating func releasePlacedReads(_ group: GroupID, _ intake: inout CommandIntake) {
        let positions = readsToRelease(group, intake.replicas)
        guard !positions.isEmpty else { return }
        // Each session's last released read.
        var last: [SessionID: UInt64] = [:]
        for read in intake.takePlacedReads(in: group, at: positions) {
            guard let item = routes[group].takePlacedRead(read.number) else {
                invariantFailed("a placed read that nobody waits for")
            }
            let number = routes[group].resend(
                item, .command, to: .reads, after: last[item.session] ?? 0, flags: read.flags,
                database: read.database, slotsEnd: 0, arguments: read.arguments)
            last[item.session] = number
            requeued.append(.read(item.session, as: number, of: group))
        }
    }

    /// The placed reads that wait for a write that has not come, and for nothing else.
    ///
    /// All such reads of a session are released together, whatever others wait for: a later read
    /// must not overtake one that stayed behind.
    private func readsToRelease(
        _ group: GroupID, atMost most: Int = .max, _ replicas: borrowing LocalReplicas
    ) -> [Int] {
        var positions: [Int] = []
        var start = replicas[group].placedReadCount
        while start > 0,
            replicas[group].placedRead(at: start - 1).place == routes[group].writes.next
        {
            start -= 1
        }
        // Many reads in a row wait for the same write.
        var previous: UInt64 = 0
        var isAwaited = false
        while start < replicas[group].placedReadCount, positions.count < most {
            let read = replicas[group].placedRead(at: start)
            if read.previous != previous {
                previous = read.previous
                isAwaited = routes[group].writes.awaits(read.previous)
            }
            if !isAwaited { positions.append(start) }
            start += 1
        }
        return positions
    }

    // MARK: Another node leads

    /// Bytes of commands that may be queued on a link. Further commands stay in their routes.
    static let linkQueueBytes = PeerLimits.clientWindowBytes * 2

    private mutating func forward(
        _ group: GroupID, to target: Leadership, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        let peer = target.node
        let batchBytes = context.limits.batchBytes
        let instant = context.now.boot
        while routes[group].blocked.hasNews,
            peers.queuedBytes(in: .client, to: peer) < Self.linkQueueBytes
        {
            peers.send(.waiterNews, of: group, to: peer, in: .client) {
                $0.append(varint: target.term)
                _ = routes[group].blocked.takeNews(limit: batchBytes, now: instant, into: &$0)
            }
        }
        // Writes must not block reads: a read may be the SCRIPT KILL for the script that makes the leader refuse
        // writes.
        while routes[group].reads.unsent > 0,
            peers.queuedBytes(in: .client, to: peer) < Self.linkQueueBytes * 3 / 2
        {
            let confirms = replicas.confirms(target, in: group, context)
            forwardRun(
                confirms ? .confirmedRead : .forwardRead, of: group, to: target, &peers, context)
        }
        while routes[group].writes.unsent > 0,
            peers.queuedBytes(in: .client, to: peer) < Self.linkQueueBytes
        {
            forwardRun(.forward, of: group, to: target, &peers, context)
        }
        for at in routes[group].largeCommands.indices {
            while peers.queuedBytes(in: .bulk, to: peer) < PeerLimits.bulkWindowBytes,
                let piece = routes[group].largeCommands.nextPiece(of: at)
            {
                let large = routes[group].largeCommands[at]
                peers.send(.fragment, of: group, to: peer, in: .bulk) {
                    FragmentFrame.encode(
                        term: target.term,
                        FragmentHeader(command: large.number, offset: UInt64(piece.lowerBound)),
                        piece: large.command.span.extracting(piece), into: &$0)
                }
                routes[group].largeCommands.advance(at, past: piece, now: instant)
            }
        }
    }

    private mutating func forwardRun(
        _ kind: PeerFrameKind, of group: GroupID, to target: Leadership, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        let queue: OriginQueue = kind == .forward ? .writes : .reads
        let header = ForwardHeader(
            group: group.raw, term: target.term,
            stream: routes[group][queue].stream, position: routes[group][queue].position)
        let origin = context.origin
        let batchBytes = context.limits.batchBytes
        peers.send(kind, to: target.node, in: .client) {
            header.encode(into: &$0)
            _ = routes[group][queue].takeRun(origin: origin, limit: batchBytes, into: &$0)
        }
    }

    /// Asks the leader for the index that the turn's reads wait for.
    public func requestReadIndex(
        _ group: GroupID, _ intake: inout CommandIntake, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        guard intake.replicas[group].reader.needsReadIndex(now: context.now.boot),
            let target = routes[group].target,
            target.node != context.id, peers.isLinked(target.node),
            intake.replicas[group].core.mayAskForReadIndex(leaderTerm: target.term)
        else { return }
        let (number, wantsTime) = intake.requestReadIndex(in: group, now: context.now.boot)
        let request = ReadIndexFrame(
            term: target.term, stream: routes[group].followerReads.queue.stream, number: number,
            wantsTime: wantsTime, confirmsTerm: intake.replicas.confirms(target, in: group, context)
        )
        peers.send(request, of: group, to: target.node)
    }

    // MARK: After the turn's routing

    /// Whether commands are queued that could be sent right away. The node must then run another turn, because the next
    /// event may be a long time off.
    public func hasUnrouted(
        _ backpressure: WriteBackpressure, _ replicas: borrowing LocalReplicas,
        _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Bool {
        guard context.cluster.isStarted, context.cluster.muteReason == nil else { return false }
        for group in routes.due {
            if nodeWithCapacity(for: .nearReads, of: group, peers) != nil
                || nodeWithCapacity(for: .followerReads, of: group, peers) != nil
            {
                return true
            }
            guard routes[group].retryAt == nil else { continue }
            if replicas.contains(group), !readsToRelease(group, atMost: 1, replicas).isEmpty {
                return true
            }
            guard let target = routes[group].target, routes[group].hasUnsent else { continue }
            if target.node == context.id
                ? mayRouteHere(group, backpressure, replicas, context)
                : context.access.isCurrent && mayForward(group, to: target.node, peers)
            {
                return true
            }
        }
        return false
    }

    private func mayRouteHere(
        _ group: GroupID, _ backpressure: WriteBackpressure, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> Bool {
        guard replicas.contains(group), replicas[group].isLeader, context.cluster.clockOffset != nil
        else { return false }
        if routes[group].reads.unsent > 0 || routes[group].followerReads.queue.unsent > 0
            || routes[group].blocked.hasNews
        {
            return true
        }
        guard !backpressure.throttles(group), hasCapacityHere(group, replicas) else {
            return false
        }
        return routes[group].hasUnsentPieces
            || !backpressure.batches(bytes: routes[group].writes.unsentBytes)
    }

    private func mayForward(_ group: GroupID, to peer: NodeID, _ peers: borrowing Peers) -> Bool {
        if routes[group].followerReads.queue.unsent > 0, routes[group].followerReads.node == nil,
            peers.queuedBytes(in: .client, to: peer) < Self.linkQueueBytes
        {
            return true
        }
        if routes[group].hasUnsentCommands,
            peers.queuedBytes(in: .client, to: peer) < Self.linkQueueBytes
        {
            return true
        }
        return routes[group].hasUnsentPieces
            && peers.queuedBytes(in: .bulk, to: peer) < PeerLimits.bulkWindowBytes
    }
}
