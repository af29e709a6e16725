internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import Coordination
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

// Commands whose keys are in several groups go to the `Coordinator`, whose steps take the routes like any command.
extension NodeState {
    /// Whether the client's commands may have keys in several groups.
    func maySpanGroups(_ session: borrowing Session) -> Bool {
        !session.isInClusterMode || configuration.crossSlot
    }

    /// The coordinator, which knows the present time and map then.
    mutating func coordinator(now: ClockReading) -> Coordinator {
        guard let map else { invariantFailed("a transaction before genesis") }
        var surroundings = Coordinator.Surroundings(
            origin: origin, map: map, slotsEnds: roster.slotsEnds, now: now.boot,
            date: clusterClock.time(at: now.boot).map { $0 - ahead } ?? now.wall,
            timeout: configuration.requestTimeout)
        if now.boot >= coordinated.availabilityCheckAt {
            coordinated.availabilityCheckAt = now.boot + .milliseconds(100)
            coordinated.unavailableGroups = groupsWithoutMajority(in: map, now: now.boot)
        }
        surroundings.unavailableGroups = coordinated.unavailableGroups
        let coordinator =
            coordinated.coordinator
            ?? Coordinator(surroundings, seed: random.next(), scriptMemory: scripts.memory)
        coordinator.surroundings = surroundings
        coordinated.coordinator = coordinator
        return coordinator
    }

    private func groupsWithoutMajority(in map: ClusterMap, now: Instant) -> [GroupID] {
        let down = peers.all.filter { !reaches($0.id, now: now) }.map(\.id.raw)
        guard !down.isEmpty else { return [] }
        return map.groups.filter { group in
            let voters = group.placement.voters
            return 2 * voters.count(where: down.contains) >= voters.count
        }.map { GroupID($0.id) }
    }

    /// Whether a write of the session has timed out, and may still take effect. The coordinator's steps would overtake it.
    func hasUncertainWrites(_ session: SessionID) -> Bool {
        for group in routes.awake where routes[group].writes.unanswered(0, of: session) != 0 {
            return true
        }
        return false
    }

    /// Starts the session's next command, once all earlier ones are answered.
    mutating func beginCoordinated(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, now: ClockReading
    ) -> Step {
        guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
        if hasUncertainWrites(session.id) { return blocked(&session, now: now) }
        if spec.script != nil, request.argumentBytes > EngineLimits.scriptCommandBytes {
            writeReply(to: &session) { $0.error("ERR The command is too large") }
            return .done
        }
        guard request.argumentBytes <= room.memory.largeCommandBytes else {
            return answerInPlace(&session, spec, isRejection: true) {
                $0.error(AllocationBudget.error)
            }
        }
        var waitsUntil: Instant?
        if spec.mayWait(request) {
            if let refused = refuseLongWaiter(&session, request, spec) { return refused }
            waitsUntil =
                session.inputHasEnded
                ? now.boot : Self.timeout(of: request, spec).map { now.boot + $0 } ?? .distantFuture
        }
        let item = session.nextItem(UInt16(spec.id), now: now)
        diagnostics.commands.step(spec.id)
        session.begin(.writes, .undetermined)
        coordinate(
            request, spec.id == CommandTable.onceID ? .once : .command, item, of: &session,
            flags: session.flags,
            database: session.database, waitsUntil: waitsUntil, now: now)
        return .done
    }

    /// Gives a command that is under way to the coordinator.
    ///
    /// - Parameter scriptSlots: the slots whose keys scripts may use.
    mutating func coordinate(
        _ request: Request, _ kind: CommandKind, _ item: CommandQueue.Item,
        of session: inout Session,
        flags: LoggedCommand.Flags, database: Int, waitsUntil: Instant? = nil,
        scriptSlots: SlotRange = .all,
        now: ClockReading
    ) {
        let job = coordinator(now: now).begin(
            request, kind, flags: flags, database: database, waitsUntil: waitsUntil,
            scriptSlots: scriptSlots, isMonitored: !monitors.isEmpty)
        coordinated.clients[job] = CoordinatedCommands.Client(
            item: item, isBlocking: waitsUntil != nil)
        session.coordinated(as: job, isBlocking: waitsUntil != nil)
    }

    /// Lets the coordinator go on, and carries out what it wants.
    mutating func runCoordinator(_ sessions: inout SessionTable, now: ClockReading) {
        let coordinator = coordinator(now: now)
        let pubsub = pubsub
        coordinator.proceed { pubsub.countReceivers(of: $0, $1) }
        let effects = coordinator.outbox
        coordinator.outbox = []
        for effect in effects {
            switch effect {
            case .step(let bytes, let group, let round, let locks):
                if let refusal = refusal(ofStep: bytes, to: group, locks: locks) {
                    coordinator.receive(refusal, of: group, round: round)
                } else {
                    queue(step: bytes, for: group, round: round, locks: locks, now: now)
                }
            case .peek(let command, let group, let round, let database):
                let packed = PackedRequest(command)
                let number = routes[group].block(
                    packed.request, flags: [.peeks, .hasWaited], database: database,
                    session: SessionID(round: round),
                    ticket: 0, command: CommandStatistics.none, timeout: nil, now: now.boot)
                coordinated.peeks[round, default: []].append((group, number))
            case .endPeeks(let round):
                for (group, number) in coordinated.peeks.removeValue(forKey: round) ?? []
                where routes.contains(group) {
                    routes[group].abandonWait(number)
                }
            case .reply(let answer, let job): deliver(answer.span, ofJob: job, &sessions, now: now)
            case .log(let lines, let group): log(lines, ofScriptsIn: group, now: now)
            }
        }
    }

    private func refusal(ofStep bytes: [UInt8], to group: GroupID, locks: Bool) -> StepAnswer? {
        // An orphan may name a group that this node's map does not have yet.
        guard routes.contains(group) else { return .unknown }
        if largeCommandBytes(of: bytes.count, arguments: 1) > limits.largeCommandBytes {
            return .error(Array("-ERR The command is too large\r\n".utf8))
        }
        if locks, bytes.count > room.memory.largeCommandBytes { return Self.outOfMemory }
        if locks, let refusal = diskRefusal(adds: false, in: group) {
            return .error(Array("-\(refusal.error)\r\n".utf8))
        }
        guard locks, leader(of: group) == nil || routes[group].byteCount >= limits.queueBytes else {
            return nil
        }
        return .verdict(.unavailable)
    }

    private static var outOfMemory: StepAnswer {
        .error(Array("-\(AllocationBudget.error)\r\n".utf8))
    }

    private mutating func queue(
        step bytes: [UInt8], for group: GroupID, round: UInt32, locks: Bool, now: ClockReading
    ) {
        let session = SessionID(round: round)
        guard bytes.count > (locks ? limits.inlineCommandBytes : EngineLimits.inlineCommandBytesMax)
        else {
            let ranges: InlineArray<1, ArgumentRange> = [
                ArgumentRange(offset: 0, count: bytes.count)
            ]
            routes[group].append(
                Request(bytes: bytes.span, ranges: ranges.span), to: .writes, .step, flags: [],
                database: 0,
                session: session, ticket: 0, command: CommandStatistics.none, now: now.boot)
            return
        }
        routes[group].addLargeCommand(
            LargeCommand.encode([bytes]), .step, session: session, ticket: 0, flags: [],
            database: 0,
            tableID: CommandStatistics.none, limits: limits, now: now.boot)
    }

    /// Passes a group's answer on to the coordinator.
    mutating func answer(
        round: UInt32, of group: GroupID, _ status: ReplyStatus, _ reply: Span<UInt8>
    ) {
        var answer = StepAnswer.unknown
        if status == .complete {
            answer =
                reply.count > room.memory.largeCommandBytes ? Self.outOfMemory : StepAnswer(reply)
        }
        if status == .tooLong { answer = .tooLong }
        coordinated.coordinator?.receive(answer, of: group, round: round)
    }

    private mutating func deliver(
        _ answer: Span<UInt8>, ofJob job: UInt64, _ sessions: inout SessionTable, now: ClockReading
    ) {
        guard let client = coordinated.clients.removeValue(forKey: job) else {
            invariantFailed("a reply to a command that nobody gave to the coordinator")
        }
        var item = client.item
        if client.isBlocking { item.queuedAt = now.boot }
        let ahead = Announcement.bytes(aheadOf: answer)
        guard
            let (index, ticket) = receiver(
                of: item, .undetermined, status: .complete, answer: answer, ahead, &sessions,
                now: now)
        else { return }
        sessions[index].job = nil
        sessions[index].answer(answer.extracting(ahead..<answer.count), to: ticket)
        clients.account(&sessions[index])
    }

    /// In this node's replicas: transactions that hold locks, and commands that wait for them.
    var lockCounts: (holding: Int, waiting: Int) {
        var sum = (holding: 0, waiting: 0)
        for group in replicas.awake {
            sum.holding += replicas[group].lockCounts.holding
            sum.waiting += replicas[group].lockCounts.waiting
        }
        return sum
    }

    // MARK: Orphans

    /// A group that this node leads has open transactions.
    mutating func watchTransactions(now: ClockReading) {
        let interval = Interval(nanoseconds: configuration.electionTimeout.nanoseconds / 4)
        coordinated.orphanCheckAt = min(coordinated.orphanCheckAt, now.boot + interval)
    }

    /// Ends the transactions whose node is gone, and those that no client waits for any more.
    mutating func endOrphans(now: ClockReading) {
        guard coordinated.orphanCheckAt <= now.boot else { return }
        coordinated.orphanCheckAt = .distantFuture
        guard let time = clusterClock.time(at: now.boot), map != nil else { return }
        let limit = time - configuration.requestTimeout.milliseconds
        var alive = [origin]
        for peer in peers.all where peers.isLinked(peer.id) && liveness.isUp(peer.id, now: now.boot)
        {
            if let hello = peer.hello { alive.append(Origin(node: hello.node, boot: hello.boot)) }
        }
        for group in replicas.awake
        where replicas[group].isLeader && replicas[group].hasTransactions {
            let orphans = replicas[group].openTransactions { id, since in
                since < limit || !alive.contains(id.origin)
            }
            for orphan in orphans { coordinator(now: now).end(orphan, in: group) }
        }
    }
}
