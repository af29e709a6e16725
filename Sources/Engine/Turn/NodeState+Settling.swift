internal import Bytes
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Store
internal import WAL

/// What events lead to: entries are applied, and answers delivered.
extension NodeState {
    mutating func logDurable(written batch: UInt64, synced: UInt64, now: ClockReading) {
        let due = wal.written(upTo: batch, synced: synced)
        if identity.begins(durable: batch) {
            if standing.membership != .empty, standing.muteReason == nil {
                liveness.takePart(true)
            }
            roster.check(at: now.boot)
            greetLinks(now: now)
            considerBootstrap(now: now)
        }
        let moment = moment(now)
        for (group, ticket) in due where replicas.contains(group) {
            replicas[group].durable(upTo: ticket, moment)
        }
        switch standing.enters(durable: batch) {
        case .founding: beginSystemGroup(now: now)
        case .joining(let map): finishJoining(map, now: now)
        case nil: break
        }
    }

    /// Hands fetched records to whoever asked for them. Returns a request when more must be read
    /// first.
    mutating func logRead(
        _ id: LogReadID, bytes: Span<UInt8>?, now: ClockReading
    ) -> LogReadRequest? {
        do throws(WALError) {
            switch try wal.read(id, bytes) {
            case .unknown: break
            case .more(let request): return request
            case .ended(let entry, let succeeded):
                finishFetch(entry, succeeded: succeeded, now: now)
            }
        } catch {
            fail("the log cannot be read back: \(error)")
        }
        return nil
    }

    private mutating func finishFetch(
        _ entry: LogFetches.Entry, succeeded: Bool, now: ClockReading
    ) {
        guard replicas.contains(entry.group) else { return }
        let records = entry.takeRecords()
        let failure =
            switch entry.fetch.purpose {
            case .apply:
                succeeded
                    ? replicas[entry.group].applyFetched(records.readable, of: entry.fetch)
                    : replicas[entry.group].applyFetched(nil, of: entry.fetch)
            case .follower:
                succeeded
                    ? replicas[entry.group].fetched(
                        records.readable, of: entry.fetch, now: now.boot)
                    : replicas[entry.group].fetched(nil, of: entry.fetch, now: now.boot)
            }
        if let failure { fail(failure) }
    }

    // MARK: After events

    /// Handles the effects of a group's events: applies, answers, and drops what a lost leadership left behind.
    mutating func settle(_ group: GroupID, sessions: inout SessionTable, now: ClockReading) {
        if replicas[group].takeOvertaken() { overtaken(group, now: now) }
        note(replicas[group].takeEvents(moment(now)), of: group, now: now)
        listenToChanges(of: group)
        let hasApplied = replicas[group].applyCommitted(
            &applyAllowance, as: origin, answerRoom: answerRoom,
            readBytesMax: limits.applyReadBytes)
        if let offspring = replicas[group].takeOffspring() {
            settle(offspring, of: group, now: now)
        }
        if replicas[group].takeMark() { freeze(group, now: now) }
        publishEvents(of: group)
        if hasApplied {
            clusterClock.noteLogTime(
                replicas[group].state.context.keyspace.logTime, at: now.boot)
            if replicas[group].isLeader {
                if replicas[group].hasTransactions { watchTransactions(now: now) }
                if isSplitStepDue(group) { roster.check(at: now.boot) }
            }
        }
        if let failure = replicas[group].state.failure { fail(failure) }
        reportAudits(group, now: now)
        replicas[group].evictLog(
            toBytes: min(configuration.raftLogCache, room.memory.logCacheBytes) / replicas.ids.count
        )
        replicas[group].serveReads(holdsPeers: clients.isFullOfPeerAnswers, moment(now))
        sendIndexAnswers(group)
        distribute(group, sessions: &sessions, now: now)
    }

    private mutating func note(_ events: Replica.Events, of group: GroupID, now: ClockReading) {
        if events.roleChanged {
            diagnostics.count(.elections)
            roster.check(at: now.boot)
            log(
                .notice,
                "role group=\(group) role=\(replicas[group].core.role) term=\(replicas[group].core.term) reason=\(replicas[group].core.electionReason.rawValue)"
            )
        }
        if events.roleChanged { announceLeadership(of: group) }
        if events.leaderChanged {
            leadsTooMany = true
            let leader = replicas[group].core.leader.map { name(of: $0) } ?? "none"
            log(
                .notice,
                "leader group=\(group) term=\(replicas[group].core.term) leader=\(leader)")
            if group != .system, replicas[group].core.leader != nil, self.leader(of: group) != nil {
                announceMaster()
            }
        }
        noteMembers(events, of: group, now: now)
    }

    /// Delivers answers to this node's sessions and, as leader, to the other origins.
    private mutating func distribute(
        _ group: GroupID, sessions: inout SessionTable, now: ClockReading
    ) {
        guard replicas[group].hasAnswers else { return }
        var answers = Answers()
        swap(&answers, &spareAnswers)
        replicas[group].takeAnswers(&answers)
        let isLeader = replicas[group].isLeader
        // Bytes that were removed from the front.
        var gone = 0
        for at in answers.list.indices {
            let answer = answers.list[at]
            let (start, end) = (answer.start - gone, answer.start - gone + answer.count)
            invariant(start >= 0, "an answer's bytes went with the one before it")
            if answer.count >= EngineLimits.movedAnswerBytes, answer.status == .complete {
                var reply = answers.bytes.takeOut(start..<end)
                gone += end
                hand(answer, moving: &reply, of: group, &sessions, now: now)
                continue
            }
            let reply = answers.bytes.readable.extracting(start..<end)
            if answer.origin == origin {
                deliver(
                    group, answer.queue, sequence: answer.sequence, status: answer.status,
                    reply: reply, &sessions, now: now)
                continue
            }
            diagnostics.commands.stepForOthers()
            if isLeader, let link = self.link(to: answer.origin) {
                peers.links[link].reply(
                    Self.frame(for: answer.queue), group: group,
                    sequence: answer.sequence, order: answer.order, status: answer.status,
                    bytes: reply)
                peers.links.markFlushing(link)
            }
        }
        for at in answers.fragments.indices {
            acknowledge(answers.fragments[at], of: group, isLeader: isLeader, now: now)
        }
        answers.removeAll()
        swap(&answers, &spareAnswers)
    }

    private static func frame(for queue: OriginQueue) -> PeerFrameKind {
        switch queue {
        case .writes: .reply
        case .waiters: .waiterReply
        case .reads, .followerReads, .placedReads: .readReply
        }
    }

    private mutating func acknowledge(
        _ fragment: AppliedFragment, of group: GroupID, isLeader: Bool, now: ClockReading
    ) {
        if fragment.origin == origin {
            fragmentApplied(group, command: fragment.command, upTo: fragment.upTo, now: now)
        } else if isLeader, let link = self.link(to: fragment.origin) {
            let header = FragmentHeader(command: fragment.command, offset: fragment.upTo)
            peers.links.sendInOrder(.fragmentApplied, of: group, over: link) {
                header.encode(into: &$0)
            }
        }
    }

    /// Delivers a long answer to its session, or to the peer that asked.
    private mutating func hand(
        _ answer: Answer, moving reply: inout ByteBuffer, of group: GroupID,
        _ sessions: inout SessionTable, now: ClockReading
    ) {
        if answer.origin == origin {
            deliver(
                group, answer.queue, sequence: answer.sequence, moving: &reply, &sessions, now: now)
            return
        }
        diagnostics.commands.stepForOthers()
        guard replicas[group].isLeader, let link = link(to: answer.origin) else { return }
        clients.addPeerAnswer(reply.count)
        peers.links[link].reply(
            Self.frame(for: answer.queue), group: group, sequence: answer.sequence,
            order: answer.order, moving: &reply)
        peers.links.markFlushing(link)
    }

    /// The link to the process behind an origin; nil when it is gone. A later start of the same node numbers its commands
    /// from the beginning, and must not take an old answer for one of its own.
    private func link(to origin: Origin) -> Int? {
        let node = NodeID(origin.node)
        guard let at = peers.index(of: node), peers[at].hello?.boot == origin.boot else {
            return nil
        }
        return peers.links.index(to: node)
    }

    // MARK: Leases

    /// Whether all leases that the turn's reads relied on still hold. Sends the provisional replies to peers, or drops
    /// them and tells their origins to ask again.
    mutating func confirmLeases(now: ClockReading) -> Bool {
        var holds = true
        let moment = moment(now)
        for group in replicas.awake where !replicas[group].confirmLease(moment) { holds = false }
        for index in 0..<peers.links.slotCount where !peers.links[index].provisional.isEmpty {
            releaseProvisional(index, holds: holds)
        }
        return holds
    }

    private mutating func releaseProvisional(_ index: Int, holds: Bool) {
        var bytes = ByteBuffer()
        let replies = peers.links[index].provisional.take(&bytes)
        var start = 0
        var refused: [GroupID] = []
        for reply in replies {
            if holds, reply.count >= EngineLimits.movedAnswerBytes {
                var long = bytes.takeOut(start..<start + reply.count)
                peers.links[index].reply(
                    .readReply, group: reply.group, sequence: reply.sequence, order: reply.order,
                    moving: &long)
                start = 0
                continue
            }
            if holds {
                peers.links[index].reply(
                    .readReply, group: reply.group, sequence: reply.sequence, order: reply.order,
                    status: reply.status,
                    bytes: bytes.readable.extracting(start..<start + reply.count))
            } else if !refused.contains(reply.group) {
                refused.append(reply.group)
            }
            start += reply.count
        }
        invariant(start == bytes.count, "provisional replies have more bytes than were counted")
        peers.links.markFlushing(index)
        guard let peer = peers.links[index].peer else { return }
        for group in refused where replicas.contains(group) {
            diagnostics.count(.leaseReadsTakenBack)
            sendForwardRefused(
                index, group: group, term: replicas[group].core.term,
                stream: replicas[group].currentStream(of: peer, isRead: true))
        }
    }
}
