internal import Bytes
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import WAL

/// Sends the commands that are queued at this node, their origin, to the leaders of the groups.
extension NodeState {
    /// Sends unsent commands to the leader of a group: into its next entry when this node leads,
    /// otherwise over the link. Called at the end of a turn.
    mutating func route(_ group: GroupID, now: ClockReading) {
        routes[group].address(leadership(of: group), now: now.boot)
        if let fence = routes[group].fence, routes[fence.parent].isPast(fence.marks) {
            routes[group].endFence()
        }
        guard identity.isStarted, standing.muteReason == nil else { return }
        guard routes[group].maySend(now: now.boot) else { return }
        finishLargeCommands(group, now: now)
        let isHere = replicas.contains(group)
        if isHere { releasePlacedReads(group) }
        guard !routes[group].isIdle, let target = routes[group].target else { return }
        restartWhenStuck(group, now: now)
        if target.node == id {
            routeHere(group, now: now)
            return
        }
        if isHere { takeReads(group, .followerReads, now: now) }
        if let link = peers.links.index(to: target.node) {
            forward(group, over: link, target: target, now: now)
        }
    }

    /// Whether commands arrived after the turn's routing that could be sent at once. The node then
    /// needs another turn, which no event may cause for a long time.
    func hasUnrouted(now: ClockReading) -> Bool {
        guard identity.isStarted, standing.muteReason == nil else { return false }
        for group in routes.awake where routes[group].retryAt == nil {
            if replicas.contains(group), !readsToRelease(group, atMost: 1).isEmpty { return true }
            guard let target = routes[group].target, routes[group].hasUnsent else { continue }
            if target.node == id {
                guard replicas.contains(group), replicas[group].isLeader, clusterClock.offset != nil
                else { continue }
                if routes[group].reads.unsent > 0 || routes[group].followerReads.unsent > 0
                    || routes[group].blocked.hasNews
                {
                    return true
                }
                if outrunsSnapshot(group) || !hasRoomHere(group) { continue }
                let isHeldBack =
                    !routes[group].hasUnsentPieces
                    && mayHoldBack(bytes: routes[group].writes.unsentBytes, now: now)
                if !isHeldBack { return true }
            } else if let link = peers.links.index(to: target.node) {
                if peers.links[link].client.bytes.count < PeerLimits.clientWindowBytes * 2,
                    routes[group].hasUnsentCommands
                {
                    return true
                }
                if peers.links[link].pieces.bytes.count < PeerLimits.bulkWindowBytes,
                    routes[group].hasUnsentPieces
                {
                    return true
                }
            }
        }
        return false
    }

    /// How long this node waits for an answer before it sends again.
    var answerPatience: Interval {
        Interval(nanoseconds: configuration.electionTimeout.nanoseconds * 3)
    }

    /// Sends commands again to which no answer comes on an open link.
    private mutating func restartWhenStuck(_ group: GroupID, now: ClockReading) {
        // This node's own replica loses nothing between queue and log.
        if routes[group].target?.node == id { return }
        let patience = answerPatience
        let longest = max(
            patience, Interval(nanoseconds: configuration.requestTimeout.nanoseconds / 4))
        if routes[group].restartStuck(patience: patience, atMost: longest, now: now.boot) {
            diagnostics.count(.routesRestarted)
        }
    }

    /// The group skipped a command because an earlier one is missing: sends everything unanswered
    /// again, unless that is about to happen.
    mutating func sendSkippedAgain(_ group: GroupID, _ sequence: UInt64, now: ClockReading) {
        if routes[group].writes.isInFlight(sequence) { retry(group, now: now) }
    }

    /// Queues the references to large commands whose fragments are all applied.
    private mutating func finishLargeCommands(_ group: GroupID, now: ClockReading) {
        while let finished = routes[group].queueCompleteLarge(now: now.boot) {
            waiting.largeCommandQueued(finished.session, as: finished.write)
        }
    }

    // MARK: This node leads

    private mutating func routeHere(_ group: GroupID, now: ClockReading) {
        guard replicas[group].isLeader, clusterClock.offset != nil else { return }
        if routes[group].blocked.hasNews { tellWaiters(group, now: now) }
        let queuedAt = routes[group].writes.oldestUnsent?.queuedAt
        var isRefused = false
        let isTooFast = outrunsSnapshot(group)
        let holdsBack =
            isTooFast || mayHoldBack(bytes: routes[group].writes.unsentBytes, now: now)
        while routes[group].writes.unsent > 0, !isRefused, !holdsBack, hasRoomHere(group) {
            var run = scratch.take()
            _ = routes[group].takeRun(
                .writes, origin: origin, limit: limits.batchBytes, into: &run)
            isRefused = !addProposal(
                group, run: run.readable, hasScripts: routes[group].writes.mayHaveScripts,
                queuedAt: queuedAt, now: now)
            run.removeAll(keepingCapacityUpTo: 1 << 20)
            scratch = run
        }
        let moment = moment(now)
        for at in routes[group].largeCommands.indices
        where !isRefused && !isTooFast && !replicas[group].isRunningScript {
            while !isRefused, let piece = routes[group].largeCommands[at].nextPiece() {
                let large = routes[group].largeCommands[at]
                let command = large.command
                isRefused = !replicas[group].addFragment(
                    of: large.number, from: origin, offset: UInt64(piece.lowerBound),
                    command.span.extracting(piece), moment)
                if !isRefused {
                    routes[group].sent(piece, ofLarge: at, now: now.boot)
                }
            }
        }
        if isRefused {
            retry(group, now: now)
            return
        }
        routes[group].readsAreAnsweredHere()
        takeReads(group, .reads, now: now)
        takeReads(group, .followerReads, now: now)
    }

    /// Whether this node's replica takes another run. It does not when too much waits for a script. Reads go on,
    /// because one of them may be SCRIPT KILL.
    private func hasRoomHere(_ group: GroupID) -> Bool {
        replicas[group].hasRoomForRun(of: EngineLimits.batchBytesMax + RunHeader.encodedBytesMax)
    }

    /// Moves the unsent reads of a queue into the backlog of this node's own replica.
    private mutating func takeReads(_ group: GroupID, _ queue: OriginQueue, now: ClockReading) {
        var run = scratch.take()
        while routes[group].takeRun(
            queue, origin: origin, limit: limits.batchBytes, into: &run)
        {
            replicas[group].add(reads: run.readable, queue, now: now.boot)
            run.removeAll(keepingCapacityUpTo: 1 << 20)
        }
        scratch = run
    }

    /// Whether commands wait until the log write in progress is over. They could not be written
    /// earlier anyway, and together they become one entry, one frame and one acknowledgement: a
    /// third of the turns and messages at 50 unpipelined clients. They wait for one write, not for
    /// an idle log, and not for long: a majority without this node's disk is enough.
    func mayHoldBack(bytes: Int, now: ClockReading) -> Bool {
        wal.mayHoldBack(bytes: bytes, now: now.boot) && !shutdown.hasBegun
    }

    /// Whether commands of a group are held back now.
    func holdsBack(_ group: GroupID) -> Bool {
        replicas[group].isLeader && wal.isWriting
            && (routes[group].writes.unsent > 0 || replicas[group].proposedRunBytes > 0)
    }

    /// Adds a run to the group's next entry. False when the leader cannot accept it now.
    mutating func addProposal(
        _ group: GroupID, run: Span<UInt8>, hasScripts: Bool, queuedAt: Instant?,
        now: ClockReading
    ) -> Bool {
        let isTaken = replicas[group].add(
            run: run, queuedAt: queuedAt, refusing: growthRefusal(in: group),
            entryBytes: limits.batchBytes,
            hasScripts: hasScripts, moment(now))
        if replicas[group].takeRefusal() { tellRefusal(group, now: now) }
        return isTaken
    }

    /// Tells all origins to send again what they sent in this turn.
    mutating func tellRefusal(_ group: GroupID, now: ClockReading) {
        if routes[group].target?.node == id { retry(group, now: now) }
        for at in peers.indices {
            guard let link = peers.links.index(to: peers[at].id) else { continue }
            sendForwardRefused(
                link, group: group, term: replicas[group].core.term,
                stream: replicas[group].currentStream(of: peers[at].id, isRead: false))
        }
    }

    /// Sends everything unanswered again, after a moment.
    mutating func retry(_ group: GroupID, now: ClockReading) {
        routes[group].refused(isFar: !replicas.contains(group), now: now.boot)
    }

    // MARK: Another node leads

    private mutating func forward(
        _ group: GroupID, over link: Int, target: Route.Target, now: ClockReading
    ) {
        peers.links[link].closeReplies()
        let room = PeerLimits.clientWindowBytes * 2
        if routes[group].blocked.hasNews {
            sendWaiters(group, over: link, term: target.term, room: room, now: now)
        }
        // Writes must not keep them back: one may be SCRIPT KILL, while the leader refuses writes because of the script.
        while peers.links[link].client.bytes.count < room * 3 / 2, routes[group].reads.unsent > 0 {
            let header = ForwardHeader(
                group: group.raw, term: target.term, stream: routes[group].reads.stream,
                position: routes[group].reads.position)
            peers.links[link].client.open(.forwardRead)
            header.encode(into: &peers.links[link].client.bytes)
            _ = routes[group].takeRun(
                .reads, origin: origin, limit: limits.batchBytes,
                into: &peers.links[link].client.bytes)
            peers.links[link].client.close()
        }
        while peers.links[link].client.bytes.count < room, routes[group].writes.unsent > 0 {
            let header = ForwardHeader(
                group: group.raw, term: target.term, stream: routes[group].writes.stream,
                position: routes[group].writes.position)
            peers.links[link].client.open(.forward)
            header.encode(into: &peers.links[link].client.bytes)
            _ = routes[group].takeRun(
                .writes, origin: origin, limit: limits.batchBytes,
                into: &peers.links[link].client.bytes)
            peers.links[link].client.close()
        }
        for at in routes[group].largeCommands.indices {
            while peers.links[link].pieces.bytes.count < PeerLimits.bulkWindowBytes,
                let piece = routes[group].largeCommands[at].nextPiece()
            {
                let large = routes[group].largeCommands[at]
                peers.links[link].pieces.open(.fragment, group: group)
                FragmentFrame.encode(
                    term: target.term,
                    FragmentHeader(command: large.number, offset: UInt64(piece.lowerBound)),
                    piece: large.command.span.extracting(piece),
                    into: &peers.links[link].pieces.bytes)
                peers.links[link].pieces.close()
                routes[group].sent(piece, ofLarge: at, now: now.boot)
            }
        }
        peers.links.markFlushing(link)
    }

    mutating func sendForwardRefused(_ link: Int, group: GroupID, term: Term, stream: UInt64) {
        if !replicas.contains(group) || !replicas[group].isLeader {
            tellLeader(of: group, over: link)
        }
        peers.links.sendInOrder(.forwardRefused, of: group, over: link) {
            ForwardRefusedFrame(term: term, stream: stream).encode(into: &$0)
        }
    }
}
