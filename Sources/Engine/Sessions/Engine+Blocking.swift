internal import Bytes
internal import Commands
internal import Coordination
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

// Blocking commands of this node's clients: see `BlockedClients`.

extension NodeState {
    /// Makes the client wait until the group's leader has an answer. Its later commands wait, too.
    mutating func waitForElements(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        now: ClockReading
    ) -> Step {
        guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
        if let refused = refuseLongWaiter(&session, request, spec) { return refused }
        guard routes[group].blocked.byteCount < limits.queueBytes else {
            return answerInPlace(&session, spec) {
                $0.error("TRYAGAIN Too many clients are blocked, the command was not executed")
            }
        }
        let timeout = Self.timeout(of: request, spec)
        let number = routes[group].block(
            request, flags: session.flags, database: session.database, session: session.id,
            ticket: session.nextTicket, command: UInt16(spec.id),
            timeout: timeout, now: now.boot)
        diagnostics.commands.step(spec.id)
        session.beginWait(for: group, number)
        // Nobody would notice that this client is gone.
        if session.inputHasEnded { _ = routes[group].endWait(number, .timeout, now: now.boot) }
        return .done
    }

    /// Refuses a blocking command that would not fit into an entry beside others. Nil if it may proceed.
    mutating func refuseLongWaiter(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec
    ) -> Step? {
        let bytes =
            encodedArgumentsCount(of: request)
            + (spec.awaits == .stream ? StreamWait.growth(of: request) : 0)
        guard bytes > EngineLimits.blockingCommandBytesMax else { return nil }
        return answerInPlace(&session, spec) {
            $0.error("ERR The arguments of a blocking command must not exceed 32768 bytes")
        }
    }

    /// How long the client of a blocking command waits; nil without end.
    static func timeout(of request: Request, _ spec: CommandSpec) -> Interval? {
        spec.timeout(of: request).map { .milliseconds(min($0, EngineLimits.blockingTimeMax)) }
    }

    /// Tells the leader about the clients that begin and end to wait.
    mutating func tellWaiters(_ group: GroupID, now: ClockReading) {
        var news = ByteBuffer()
        while routes[group].takeNews(limit: limits.batchBytes, now: now.boot, into: &news) {
            do throws(DecodeError) {
                try replicas[group].receive(
                    news: news.readable, from: origin, refusing: growthRefusal(in: group),
                    now: now.boot)
            } catch {
                invariantFailed("own news cannot be read: \(error)")
            }
            news.removeAll()
        }
    }

    /// The same over a link.
    mutating func sendWaiters(
        _ group: GroupID, over link: Int, term: Term, room: Int, now: ClockReading
    ) {
        while routes[group].blocked.hasNews, peers.links[link].client.bytes.count < room {
            peers.links[link].client.open(.waiterNews, group: group)
            peers.links[link].client.bytes.append(varint: term)
            _ = routes[group].takeNews(
                limit: limits.batchBytes, now: now.boot, into: &peers.links[link].client.bytes)
            peers.links[link].client.close()
        }
    }

    /// Takes a peer's news. If this node does not lead, the peer will learn who does, and tell that one.
    mutating func receiveNews(
        _ reader: inout ByteReader, group: GroupID, from at: Int, now: ClockReading
    ) throws(DecodeError) {
        guard replicas[group].leads(in: try reader.readVarint()), let hello = peers[at].hello else {
            return
        }
        let rest = reader.remaining
        try replicas[group].receive(
            news: try reader.readBytes(rest), from: Origin(node: hello.node, boot: hello.boot),
            refusing: growthRefusal(in: group), now: now.boot)
    }

    /// The client's reply when its wait has ended without an element; nil if that is not certain.
    ///
    /// - Parameter end: the leader's word.
    func unservedReply(_ group: GroupID, _ number: UInt64, _ end: Span<UInt8>) -> [UInt8]? {
        guard let client = routes[group].blocked[number],
            (try? routes[group].blocked.isCurrent(end)) == true
        else { return nil }
        if client.end == .unblocked {
            return BlockedClients.unblockedReply
        }
        return Array((client.isRESP3 ? "_\r\n" : "*-1\r\n").utf8)
    }
}

extension Engine {
    /// The number of clients that wait in blocking commands.
    static func blockedClients(_ node: borrowing NodeState) -> Int {
        var count = node.waiting.sleeperCount + node.coordinated.blockedSurplus
        for group in node.routes.ids { count += node.routes[group].blocked.count }
        return count
    }

    /// Ends the waits whose time is over, and those whose end no leader has confirmed for long.
    mutating func expireBlocked(_ group: GroupID, since limit: Instant, now: ClockReading) {
        node.routes[group].expireWaits(patience: node.answerPatience, now: now.boot)
        while let client = node.routes[group].giveUpWait(since: limit) {
            timeOut(
                client.session, client.ticket, of: group,
                Self.isRead(client.command) ? Self.downError : Self.uncertainError,
                command: client.command, since: now.boot, now: now)
        }
    }

    /// Ends a wait for keys of several groups. False if the client has none.
    mutating func endCoordinatedWait(_ index: Int, _ end: BlockedClients.End, now: ClockReading)
        -> Bool
    {
        guard let job = sessions[index].job else { return false }
        return node.coordinator(now: now).endWait(
            of: job, with: end == .unblocked ? BlockedClients.unblockedReply : nil)
    }

    /// Whether the client's blocking command has found nothing, so that it may wait for any length of time.
    func waitsForElement(_ index: Int) -> Bool {
        switch sessions[index].wait {
        case .elements(let group, let number): node.routes[group].blocked[number]?.hasWaited == true
        case .coordinatedElements: true
        default: false
        }
    }

    /// The client has closed its side of the connection, so it may be gone. It gets what is there, but
    /// nothing that comes later.
    mutating func stopWaiting(_ index: Int, now: ClockReading) {
        if sessions[index].wait == .replicas {
            sessions[index].isClosing = true
            sessions.markFlushing(index)
            hasMoreWork = true
        }
        _ = endCoordinatedWait(index, .timeout, now: now)
        guard case .elements(let group, let number) = sessions[index].wait else { return }
        if node.routes[group].blocked[number]?.hasWaited == true {
            sessions[index].isClosing = true
            sessions.markFlushing(index)
            hasMoreWork = true
        } else {
            _ = node.routes[group].endWait(number, .timeout, now: now.boot)
        }
    }

    /// CLIENT UNBLOCK.
    mutating func unblock(_ index: Int, _ request: NodeRequest, now: ClockReading)
        -> NodeCommandStep?
    {
        guard request.count <= 4 else {
            return reply(index) {
                $0.error(
                    "ERR unknown subcommand or wrong number of arguments for 'UNBLOCK'. Try CLIENT HELP."
                )
            }
        }
        var end = BlockedClients.End.timeout
        if request.count == 4 {
            switch request.word(3) {
            case "timeout": break
            case "error": end = .unblocked
            default:
                return reply(index) {
                    $0.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
                }
            }
        }
        guard let id = request.integer(2) else {
            return reply(index) { $0.error("ERR value is not an integer or out of range") }
        }
        var isUnblocked = false
        for other in sessions.openIndices where sessions[other].clientID == id {
            if case .elements(let group, let number) = sessions[other].wait {
                isUnblocked = node.routes[group].endWait(number, end, now: now.boot)
            } else if sessions[other].job != nil {
                isUnblocked = endCoordinatedWait(other, end, now: now)
            } else {
                isUnblocked = unblockReplicaWait(other, end, now: now)
            }
        }
        return reply(index) { $0.integer(isUnblocked ? 1 : 0) }
    }
}
