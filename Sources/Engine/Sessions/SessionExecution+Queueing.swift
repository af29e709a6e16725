internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import RESP
internal import Raft
internal import Replication

/// Reads that are answered in place, and commands that are queued for their group's leader.
extension NodeState {
    /// Whether the session's next command may go to a queue of the group now, behind those that are
    /// under way.
    func maySend(_ session: borrowing Session, _ queue: OriginQueue, _ group: GroupID) -> Bool {
        guard session.leaseMark == nil else { return false }
        switch session.wait {
        case .nothing: return true
        case .answers:
            guard session.moved == 0, session.job == nil, !isFenced(group, for: session) else {
                return false
            }
            guard session.inFlight < limits.sessionInFlight, session.mayPipeline else {
                return false
            }
            if session.underWay.areAll(in: queue, of: group) { return true }
            // One group's overload must not have commands for others refused, and one group's
            // silence must not fill the memory with answers of others.
            return configuration.pipelineOrder == .group && session.refusedBehind == 0
                && session.inFlight < session.order.window
                && session.underWay.accepts(queue, group)
        case .gather, .replicas, .largeCommand, .transaction, .subscription, .elements,
            .coordinatedElements:
            return false
        }
    }

    /// Whether the group was split off one that the session still waits for.
    private func isFenced(_ group: GroupID, for session: borrowing Session) -> Bool {
        guard let fence = routes[group].fence else { return false }
        return session.underWay.count(of: fence.parent) > 0
    }

    // MARK: Reads

    mutating func read(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        now: ClockReading, mayRead: Bool
    ) -> Step {
        if session.wait == .nothing, replicas.contains(group),
            replicas[group].canReadByLease(now: now.boot, liveness: liveness)
        {
            guard mayRead else { return .held }
            if readInPlace(&session, request, spec, group: group, now: now) { return .done }
        }
        if encodedArgumentsCount(of: request) > limits.inlineCommandBytes {
            // Too large for a frame: it goes through the log in fragments, as large writes do.
            return queueWrite(&session, request, spec, group: group, now: now)
        }
        if mayPlaceRead(session, group) { return .placeable(group) }
        if !keeps(group), session.underWay.count(.writes, group) > 0 {
            // No replica stays here that could execute it between its session's writes. In the log it takes its place
            // among them, and the pipeline does not stop.
            return queueWrite(&session, request, spec, group: group, now: now)
        }
        return queueRead(&session, request, spec, group: group, now: now)
    }

    /// Queues a read for the group's leader, or for this node's replica if the session uses
    /// follower reads.
    mutating func queueRead(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        now: ClockReading
    ) -> Step {
        let queue = readsHere(session, group) ? OriginQueue.followerReads : .reads
        guard maySend(session, queue, group) else { return .wait }
        if session.refusedBehind > 0 || isOverloaded(group, queue, session, now: now) {
            return refuseOverload(&session, spec)
        }
        return enqueueRead(&session, request, spec, group: group, queue, now: now)
    }

    /// Executes a read under the leader's lease and appends its answer to the session's output. The
    /// answer is provisional until the lease is checked again at the end of the turn.
    ///
    /// Returns false, with nothing written, if the read met an expired key that is not deleted yet
    /// or if there is no log time. The read must be queued then.
    private mutating func readInPlace(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        now: ClockReading
    ) -> Bool {
        guard let time = replicas[group].logTime(at: moment(now))?.time else { return false }
        let before = session.output.count
        let outcome = replicas[group].read(
            request, spec, flags: session.flags, database: session.database, clock: time,
            limit: answerRoom, into: &session.output)
        guard outcome != .mustWait else {
            session.output.truncate(to: before)
            return false
        }
        if outcome == .tooLong {
            drop(&session, reason: .longAnswer)
            return true
        }
        if session.leaseMark == nil {
            waiting.readsUnderLease(&session, outputBefore: before)
        }
        let kind = diagnostics.commands.judge(
            session.output.readable.extracting(before..<session.output.count), isProvisional: true)
        diagnostics.commands.answeredInPlace(spec.id, kind, isProvisional: true)
        if !session.repliesAreVisible { session.output.truncate(to: before) }
        session.commandFinished()
        return true
    }

    private mutating func enqueueRead(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        _ queue: OriginQueue, now: ClockReading
    ) -> Step {
        guard routes[group].byteCount < limits.queueBytes else {
            return blocked(&session, now: now)
        }
        if queue == .followerReads { diagnostics.count(.followerReads) }
        let read = routes[group].append(
            request, to: queue, flags: session.flags, database: session.database,
            session: session.id, ticket: session.nextTicket,
            after: session.underWay.last(in: queue, of: group), command: UInt16(spec.id),
            now: now.boot)
        diagnostics.commands.step(spec.id)
        session.begin(queue, group)
        session.underWay.queued(read, for: group)
        return .done
    }

    // MARK: Writes

    mutating func queueWrite(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        runsScript: Bool = false, group: GroupID, now: ClockReading
    ) -> Step {
        guard maySend(session, .writes, group) else { return .wait }
        if session.refusedBehind > 0 || isOverloaded(group, .writes, session, now: now) {
            return refuseOverload(&session, spec)
        }
        guard routes[group].byteCount < limits.queueBytes else {
            return blocked(&session, now: now)
        }
        if encodedArgumentsCount(of: request) > limits.inlineCommandBytes {
            guard session.wait == .nothing else { return .wait }
            let bytes = largeCommandBytes(of: request.argumentBytes, arguments: request.count)
            guard bytes <= largeCommandBytesMax(runsScript: runsScript) else {
                writeReply(to: &session) { $0.error("ERR The command is too large") }
                return .done
            }
            switch admission(ofLargeCommand: bytes) {
            case .admitted: break
            case .mustWait: return blocked(&session, now: now)
            case .refused:
                return answerInPlace(&session, spec, isRejection: true) {
                    $0.error(AllocationBudget.error)
                }
            }
            session.beginLargeCommand(to: group)
            session.sendsScript = runsScript
            return .taken
        }
        let write = routes[group].append(
            request, to: .writes, spec.id == CommandTable.onceID ? .once : .command,
            flags: runsScript ? session.flags.union(scriptFlags) : session.flags,
            database: session.database,
            session: session.id, ticket: session.nextTicket,
            after: session.underWay.last(in: .writes, of: group), command: UInt16(spec.id),
            now: now.boot)
        diagnostics.commands.step(spec.id)
        session.begin(.writes, group)
        session.underWay.queued(write, for: group)
        return .done
    }

    /// An upper bound for the size of a command in RESP, as clients send it.
    ///
    /// - Parameter bytes: the total size of its arguments.
    func largeCommandBytes(of bytes: Int, arguments: Int) -> Int {
        // Each argument adds a `$`, a length of at most 19 digits and two line ends. The array
        // header is no longer than that.
        bytes + 32 * (arguments + 1)
    }

    /// Moves the bytes of a large command from the input to the group's route, without copying
    /// them.
    mutating func takeOver(
        _ session: inout Session, _ input: inout ByteBuffer, consumed: Int, now: ClockReading
    ) {
        guard case .largeCommand(let group) = session.wait else {
            invariantFailed("a large command without a group")
        }
        invariant(session.leaseMark == nil, "a large command behind provisional reads")
        input.consume(session.cursor)
        session.cursor = 0
        session.search = WriteSearch()
        session.parsed = false
        guard let command = session.lastCommand else {
            invariantFailed("a large command without a name")
        }
        session.startedAt = now.boot
        diagnostics.commands.step(command)
        var rest = ByteBuffer()
        rest.append(input.readable.extracting(consumed..<input.count))
        input.truncate(to: consumed)
        swap(&input, &rest)
        routes[group].addLargeCommand(
            SharedBytes(rest), command == CommandTable.onceID ? .once : .command,
            session: session.id, ticket: session.order.next,
            flags: session.sendsScript ? session.flags.union(scriptFlags) : session.flags,
            database: session.database, tableID: UInt16(command), limits: limits,
            now: now.boot)
    }

    /// Copies the session's parsed request.
    func copyRequest(_ session: borrowing Session) -> (request: NodeRequest, spec: CommandSpec) {
        let request = session.parser.request(over: session.input.readable)
        guard case .found(let spec) = CommandTable.resolve(request) else {
            invariantFailed("a node command that is not in the table")
        }
        return (NodeRequest(request), spec)
    }

    /// Stops at a command that finds no room.
    mutating func blocked(_ session: inout Session, now: ClockReading) -> Step {
        waiting.block(&session, now: now.boot)
        return .wait
    }
}

extension NodeState {
    /// The longest command or transaction that is accepted, in bytes of RESP.
    func largeCommandBytesMax(runsScript: Bool) -> Int {
        min(limits.largeCommandBytes, runsScript ? EngineLimits.scriptCommandBytes : .max)
    }
}
