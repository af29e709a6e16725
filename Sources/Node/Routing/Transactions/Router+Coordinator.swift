public import Access
public import Bytes
internal import Cluster
public import Commands
public import Coordination
public import NodeCore
public import PeerProtocol
public import RESP
public import Raft
public import Replication
internal import Settings
public import Slots

/// Cross-group transactions go to the `Coordinator`, whose two-phase commit steps are routed like any other command.
extension Router {
    /// Returns the coordinator, updated with the current time and cluster map.
    private mutating func coordinator(_ context: inout NodeContext) -> Coordinator {
        guard let map = context.map else { invariantFailed("a transaction before genesis") }
        if context.now.boot >= coordinated.availabilityCheckAt {
            coordinated.availabilityCheckAt = context.now.boot + .milliseconds(100)
            coordinated.unavailableGroups = groupsWithoutMajority(in: map, context)
        }
        let environment = Coordinator.Environment(
            origin: context.origin, map: map, slotsEnds: context.cluster.slotsEnds,
            now: context.now.boot,
            date: context.clusterTime.map { $0 - context.cluster.ahead } ?? context.now.wall,
            timeout: context.configuration.requestTimeout,
            distance: context.liveness.longestDistance,
            unavailableGroups: coordinated.unavailableGroups,
            replyBytesMax: context.capacity.memory.largeCommandBytes)
        let coordinator =
            coordinated.coordinator
            ?? Coordinator(
                environment, seed: context.random.next(), scriptMemory: context.scriptMemory)
        coordinator.environment = environment
        if context.timer?.share != nil { coordinator.timer = context.timer }
        coordinated.coordinator = coordinator
        return coordinator
    }

    private func groupsWithoutMajority(in map: ClusterMap, _ context: borrowing NodeContext)
        -> [GroupID]
    {
        let down = context.cluster.peers.filter { !context.reaches($0.id) }.map(\.id.raw)
        guard !down.isEmpty else { return [] }
        return map.keyGroups.filter { group in
            let voters = group.placement.voters
            return 2 * voters.count(where: down.contains) >= voters.count
        }.map { GroupID($0.id) }
    }

    /// Whether a write of the session has timed out, and may still take effect. The coordinator's steps would overtake
    /// it.
    public func hasUncertainWrites(_ session: SessionID) -> Bool {
        for group in routes.active where routes[group].writes.outstanding(0, of: session) != 0 {
            return true
        }
        return false
    }

    /// Hands a command to the coordinator. Returns its job number.
    ///
    /// - Parameters:
    ///   - waitsUntil: the deadline of a blocking command.
    ///   - scriptSlots: the slots whose keys scripts may use.
    public mutating func beginJob(
        _ request: Request, _ kind: CommandKind, _ item: CommandQueue.Item,
        flags: LoggedCommand.Flags, database: Int, waitsUntil: Instant?, scriptSlots: SlotRange,
        isMonitored: Bool, user: User?, _ context: inout NodeContext
    ) -> UInt64 {
        // It starts in `runCoordinator`, which updates the environment.
        let job = (coordinated.coordinator ?? coordinator(&context)).begin(
            request, kind, flags: flags, database: database, waitsUntil: waitsUntil,
            scriptSlots: scriptSlots,
            isMonitored: isMonitored, user: user)
        coordinated.clients[job] = CoordinatedCommands.Client(
            item: item, isBlocking: waitsUntil != nil)
        return job
    }

    /// Hands a part of a pipeline to the coordinator. Returns its job number.
    ///
    /// - Parameter item: of the first command.
    public mutating func beginJob(
        _ batch: PipelineBatch, _ item: CommandQueue.Item, _ context: inout NodeContext
    ) -> UInt64 {
        let job = (coordinated.coordinator ?? coordinator(&context)).begin(batch)
        coordinated.clients[job] = CoordinatedCommands.Client(
            item: item, isBlocking: false, commandCount: batch.count)
        return job
    }

    /// The job's client is gone.
    public mutating func abandon(job: UInt64) { coordinated.coordinator?.abandon(job) }

    /// Ends the wait of a blocking command. False if the job does not wait.
    public mutating func endWait(
        ofJob job: UInt64, _ end: BlockedClients.End, _ context: inout NodeContext
    ) -> Bool {
        coordinator(&context).endWait(
            of: job, with: end.reply)
    }

    /// A step got no reply in time.
    ///
    /// - Parameter wasSent: whether it may take effect all the same.
    public mutating func timeOut(round: UInt32, of group: GroupID, wasSent: Bool) {
        guard let coordinator = coordinated.coordinator else { return }
        switch coordinator.kind(ofRound: round) {
        case .read: coordinator.receive(read: Span(), round: round)
        case .pop where !wasSent:
            coordinator.receive(.verdict(.unavailable), of: group, round: round)
        case .pop, .step: coordinator.receive(.unknown, of: group, round: round)
        }
    }

    /// Runs the coordinator's timers, and times out the jobs that began at `limit` or earlier.
    public mutating func tickCoordinator(givingUpSince limit: Instant, _ context: inout NodeContext)
    {
        guard let deadline = coordinated.coordinator?.deadline, deadline <= context.now.boot else {
            return
        }
        coordinator(&context).tick(givingUpSince: limit)
    }

    /// See `Coordinator.cancelUndecided`.
    public mutating func cancelTransactions(_ context: inout NodeContext) {
        if coordinated.coordinator != nil { coordinator(&context).cancelUndecided() }
    }

    public var hasCoordinatorWork: Bool { coordinated.hasWork }
    /// Whether `runCoordinator` should be called in this turn.
    public var isCoordinatorDue: Bool {
        coordinated.hasWork || coordinated.coordinator?.isPolling == true
    }

    /// Advances the coordinator and queues its steps. Returns the replies of the jobs that have finished.
    /// The clock must have been read after the last event, because leases are checked only once.
    ///
    /// - Parameter countReceivers: for PUBLISH in scripts.
    public mutating func runCoordinator(
        _ reads: inout ReadAccess, _ context: inout NodeContext,
        countReceivers: @escaping (Span<UInt8>, TopicKind) -> (clients: Int, compared: Int)
    ) -> [(item: CommandQueue.Item, reply: [UInt8])] {
        let coordinator = coordinator(&context)
        let moment = context.moment
        let limit = min(context.replyLimit, context.capacity.memory.largeCommandBytes)
        coordinator.proceed {
            countReceivers($0, $1)
        } local: { group, step, needsLease, reply in
            // Asked first, because any call that may change a replica wakes it.
            guard reads.replicas.keeps(group), !needsLease || reads.replicas[group].isLeader else {
                return false
            }
            return reads.perform(
                in: group, readStep: step, needsLease: needsLease, limit: limit, moment,
                into: &reply)
        }
        var replies: [(item: CommandQueue.Item, reply: [UInt8])] = []
        for effect in exchange(&coordinator.outbox, with: []) {
            switch effect {
            case .step(let bytes, let group, let round, let locks):
                if let refusal = refusal(
                    ofStep: bytes, to: group, locks: locks, reads.replicas, context)
                {
                    coordinator.receive(refusal, of: group, round: round)
                } else {
                    queue(step: bytes, for: group, round: round, locks: locks, context)
                }
            case .read(let bytes, let group, let round, let suitsFollower):
                if takesCommands(group, reads.replicas, context) {
                    let queue =
                        suitsFollower ? queueForStep(of: group, reads.replicas, context) : .reads
                    append(step: bytes, to: queue, of: group, round: round, context)
                    if queue == .followerReads { shareLastRead(of: group, &context) }
                } else {
                    coordinator.receive(read: Span(), round: round)
                }
            case .pop(let command, let group, let round, let database, let version):
                if let refusal = refusal(
                    ofStep: [], to: group, locks: true, reads.replicas, context)
                {
                    coordinator.receive(refusal, of: group, round: round)
                    continue
                }
                let packed = PackedRequest(command)
                routes[group].append(
                    packed.request, to: .writes, flags: version == .three ? .resp3 : [],
                    database: database, session: SessionID(round: round), ticket: 0,
                    command: CommandStatistics.none, now: context.now.boot)
            case .peek(_, let group, let round, _) where !routes.contains(group):
                coordinator.receive(.unknown, of: group, round: round)
            case .peek(let command, let group, let round, let database):
                let packed = PackedRequest(command)
                let number = routes[group].blocked.add(
                    packed.request, flags: [.peeks, .hasWaited], database: database,
                    session: SessionID(round: round),
                    ticket: 0, command: CommandStatistics.none, timeout: nil, now: context.now.boot)
                coordinated.peeks[round, default: []].append((group, number))
            case .endPeeks(let round):
                for (group, number) in coordinated.peeks.removeValue(forKey: round) ?? []
                where routes.contains(group) {
                    routes[group].blocked.abandon(number)
                }
            case .reply(let reply, let job): replies.append((endJob(job, context), reply))
            case .log(let lines, let group): context.log(lines, ofScriptsIn: group)
            }
        }
        return replies
    }

    private func refusal(
        ofStep bytes: [UInt8], to group: GroupID, locks: Bool, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> StepReply? {
        // A group retires only without parts and decisions, so this is what it would reply.
        if !routes.contains(group), context.map?.isDropped(group.raw) == true {
            return .verdict(locks ? .unavailable : .gone)
        }
        // An orphan may name a group that this node's map does not have yet.
        guard routes.contains(group) else { return .unknown }
        // A malformed step would stop every replica, and again at each start.
        if !bytes.isEmpty, TransactionStep.version(of: bytes.span) == nil {
            return .error(Array("-ERR The command cannot be divided among groups\r\n".utf8))
        }
        if Self.largeCommandBytes(of: bytes.count, arguments: 1) > context.limits.largeCommandBytes
        {
            return .error(Array("-ERR The command is too large\r\n".utf8))
        }
        if locks, bytes.count > context.capacity.memory.largeCommandBytes {
            return .outOfMemory
        }
        if locks, let refusal = context.diskRefusal(adds: false, in: group) {
            return .error(Array("-\(refusal.error)\r\n".utf8))
        }
        guard locks, !takesCommands(group, replicas, context) else { return nil }
        return .verdict(.unavailable)
    }

    /// Whether a command for the group would be sent without delay.
    private func takesCommands(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        guard routes.contains(group), replicas.leader(of: group, context) != nil else {
            return false
        }
        return routes[group].hasCapacity(isPipelined: false, blockedSince: nil, context)
    }

    private mutating func queue(
        step bytes: [UInt8], for group: GroupID, round: UInt32, locks: Bool,
        _ context: borrowing NodeContext
    ) {
        guard
            bytes.count
                > (locks ? context.limits.inlineCommandBytes : EngineLimits.inlineCommandBytesMax)
        else { return append(step: bytes, to: .writes, of: group, round: round, context) }
        routes[group].largeCommands.add(
            LargeCommand.encode([bytes]), .step, session: SessionID(round: round), ticket: 0,
            flags: [], database: 0, tableID: CommandStatistics.none, limits: context.limits,
            now: context.now.boot)
    }

    private mutating func append(
        step bytes: [UInt8], to queue: OriginQueue, of group: GroupID, round: UInt32,
        _ context: borrowing NodeContext
    ) {
        let ranges: InlineArray<1, ArgumentRange> = [ArgumentRange(offset: 0, count: bytes.count)]
        routes[group].append(
            Request(bytes: bytes.span, ranges: ranges.span), to: queue, .step, flags: [],
            database: 0, session: SessionID(round: round), ticket: 0,
            command: CommandStatistics.none, now: context.now.boot)
    }

    /// Passes a group's reply on to the coordinator.
    public mutating func respond(
        round: UInt32, of group: GroupID, _ status: ReplyStatus, _ reply: Span<UInt8>,
        _ context: borrowing NodeContext
    ) {
        guard let coordinator = coordinated.coordinator else { return }
        let response: StepReply
        switch (coordinator.kind(ofRound: round), status) {
        case (.read, _):
            return coordinator.receive(
                read: reply.extracting(first: status == .complete ? .max : 0), round: round)
        case (.pop, .complete): response = .replies([reply.copied])
        case (.pop, .moved), (.pop, .returned): response = .verdict(.unavailable)
        case (.step, .complete):
            let fits = reply.count <= context.capacity.memory.largeCommandBytes
            response = fits ? StepReply(reply) : .outOfMemory
        case (_, .tooLong): response = .tooLong
        default: response = .unknown
        }
        coordinator.receive(response, of: group, round: round)
    }

    private mutating func endJob(_ job: UInt64, _ context: borrowing NodeContext)
        -> CommandQueue.Item
    {
        guard let client = coordinated.clients.removeValue(forKey: job) else {
            invariantFailed("a reply to a command that nobody gave to the coordinator")
        }
        var item = client.item
        if client.isBlocking { item.queuedAt = context.now.boot }
        return item
    }

    // MARK: Orphans

    /// Schedules a check for orphans, because a group that this node leads has open transactions.
    public mutating func watchTransactions(_ context: borrowing NodeContext) {
        let interval = Interval(nanoseconds: context.configuration.electionTimeout.nanoseconds / 4)
        coordinated.orphanCheckAt = min(coordinated.orphanCheckAt, context.now.boot + interval)
    }

    /// Resolves open transactions whose coordinator is unreachable or has restarted, or that are older than the request
    /// timeout.
    public mutating func endOrphans(
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) {
        guard coordinated.orphanCheckAt <= context.now.boot else { return }
        coordinated.orphanCheckAt = .distantFuture
        guard let time = context.clusterTime, context.map != nil else { return }
        let limit = time - context.configuration.requestTimeout.milliseconds
        var alive = [context.origin]
        for peer in context.cluster.peers where context.reaches(peer.id) {
            if let hello = peer.hello { alive.append(Origin(node: hello.node, boot: hello.boot)) }
        }
        for group in replicas.active
        where replicas[group].isLeader && replicas[group].hasTransactions {
            let orphans = replicas[group].state.openTransactions { id, since in
                since < limit || !alive.contains(id.origin)
            }
            for orphan in orphans { coordinator(&context).end(orphan, in: group) }
        }
    }
}
