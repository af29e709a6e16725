public import Bytes
public import Commands
internal import PeerProtocol
public import RESP
public import Raft
internal import Store
internal import Tiering

extension Replica {
    /// Whether a read that arrives now may be answered from the state at once: this replica leads
    /// with a lease, an entry of its term is committed, and everything committed is applied.
    public func canReadByLease(now: Instant, liveness: PairLiveness) -> Bool {
        isLeader && state.applied == core.commit && state.failure == nil
            && !isRunningScript && core.holdsLease(now: now, liveness: liveness)
    }

    public enum ReadOutcome {
        case done
        /// The reply would be longer than permitted; a part of it was written.
        case tooLong
        /// The read must wait in the backlog: it met a key that has expired by the clock, but not by the log's time, or
        /// a cold value, or it is a WATCH or a WAIT. Or its keys are locked or in another group, which the client's node will learn then.
        case mustWait
        /// A script must go through the log. Nothing was written.
        case needsLog
    }

    /// Executes a read on the state with the leader's clock, and appends the reply to `output`.
    ///
    /// - Parameter limit: of the reply, in bytes.
    public mutating func read(
        _ request: Request, _ spec: CommandSpec, flags: LoggedCommand.Flags,
        database: Int, slotsEnd: UInt16 = 0, clock: Int64, limit: Int, into output: inout ByteBuffer
    ) -> ReadOutcome {
        invariant(hasState && !isWitness, "a read of an incomplete state")
        // WATCH waits in the backlog until everything proposed before it is applied, and WAIT needs what
        // the backlog tells it.
        if flags.contains(.watches) || flags.contains(.countsReplicas) { return .mustWait }
        guard state.hasSlots(upTo: slotsEnd), ReplicatedState.owns(request, spec, state.slots),
            !state.isLocked(reading: request, spec),
            state.context.requestValues(of: request, spec, in: database) == 0
        else { return .mustWait }
        usedLease = true
        swap(&state.context.reply.bytes, &output)
        defer { swap(&state.context.reply.bytes, &output) }
        state.context.reply.limitReply(to: limit)
        if spec.script != nil {
            guard read(script: request, spec, flags: flags, database: database, clock: clock) else {
                return .needsLog
            }
        } else {
            state.context.mode = .read
            state.context.prepare(flags, database: database)
            state.context.clock = clock
            guard spec.run(&state.context, request) == .done else { return .mustWait }
        }
        return state.context.reply.isCut ? .tooLong : .done
    }

    /// Whether the lease holds that reads of this turn relied on; true if none did.
    public mutating func confirmLease(_ moment: Moment) -> Bool {
        guard usedLease else { return true }
        usedLease = false
        return core.holdsLease(now: moment.now, liveness: moment.liveness)
    }

    // MARK: The backlog

    public var backlogBytes: Int { backlog.byteCount }
    public var hasBacklog: Bool { !backlog.isEmpty }

    /// Adds a run of reads to the backlog. The run must be readable.
    ///
    /// - Parameter stream: that the run came in; 0 if it is this node's own.
    public mutating func add(
        reads run: Span<UInt8>, _ queue: OriginQueue, stream: UInt64 = 0, now: Instant
    ) {
        var reader = ByteReader(run)
        do throws(DecodeError) {
            let header = try RunHeader(from: &reader)
            for offset in 0..<header.count {
                let command = try LoggedCommand(from: &reader)
                let sequence = header.first + UInt64(offset)
                // A stream is sent again as a whole. A second copy of SCRIPT KILL would hit the next script.
                if isRunningScript, header.replied.contains(sequence) { continue }
                add(read: command, sequence, from: header.origin, queue, stream: stream, now: now)
            }
        } catch {
            invariantFailed("a checked run of reads cannot be read: \(error)")
        }
    }

    public mutating func add(
        read command: borrowing LoggedCommand, _ sequence: UInt64, from origin: Origin,
        _ queue: OriginQueue, stream: UInt64, now: Instant
    ) {
        if isRunningScript,
            replyDuringScript(command, sequence, from: origin, queue, stream: stream)
        {
            return
        }
        if command.flags.contains(.watches) {
            track(command, now: now)
            watches.append(
                command, sequence: sequence, origin: origin, queue: queue, stream: stream)
        } else {
            backlog.append(
                command, sequence: sequence, origin: origin, queue: queue, stream: stream)
        }
    }

    /// Answers waiting reads whose index is known and applied.
    ///
    /// - Parameter holdsPeers: reads of other nodes wait, until some of the replies to them have been sent.
    public mutating func serveReads(holdsPeers: Bool, _ moment: Moment) {
        serveIndexRequests()
        hasMoreToServe = false
        guard !isRunningScript else { return }
        if backlog.hasParked, let tier { backlog.unpark(upTo: tier.completedTicket) }
        serveBacklog(holdsPeers: holdsPeers, moment)
        guard !watches.isEmpty else { return }
        swap(&backlog, &watches)
        serveBacklog(holdsPeers: holdsPeers, moment)
        swap(&backlog, &watches)
    }

    private mutating func serveBacklog(holdsPeers: Bool, _ moment: Moment) {
        guard let next = backlog.first else { return }
        if holdsPeers, next.origin != delivery.here { return }
        guard isLeader else { return serveFollowerReads() }
        guard let time = logTime(at: moment)?.time else { return }
        if let awaited = serveBacklog(confirmed: core.confirmedReadRound, clock: time) {
            proposeTime(upTo: awaited, moment)
        }
    }

    /// Confirms all reads that arrived in this turn: by the lease if it holds, and otherwise by one ReadIndex round.
    ///
    /// A WATCH also waits until the last entry is applied. The client's later reads then see
    /// everything that was proposed before, and the leader compares only what comes after.
    ///
    /// - Parameter moment: its time must have been read after the reads arrived.
    mutating func beginReadRound(_ moment: Moment) {
        // Commands that are being tried out come before a WATCH, and have no index yet.
        let hasWatches = watches.waiting > 0 && !isRunningScript
        guard backlog.waiting > 0 || hasWatches, core.committedInTerm else { return }
        // Under the lease they join the last confirmed round, unless earlier reads wait for a later one.
        var round = core.confirmedReadRound
        if round < max(1, backlog.lastRound, watches.lastRound)
            || !core.holdsLease(now: moment.now, liveness: moment.liveness)
        {
            round = core.beginReadRound()
        }
        backlog.assign(round: round, index: core.commit)
        guard hasWatches else { return }
        watches.assign(round: round, index: core.lastIndex)
    }

    /// Answers waiting reads in order, as long as their round is confirmed and their index is
    /// applied.
    ///
    /// A read that meets a key which has expired by the clock, but not by the log's time, stops
    /// them all. A leader then assigns its current clock to all waiting reads, which arrived
    /// before. They are executed with this clock when the log's time has reached it, so that no
    /// read can meet such a key again. With a newer clock at each attempt, another key would have
    /// expired each time, for as long as keys expire.
    ///
    /// - Parameter clock: the leader's current clock; nil on a follower, whose reads have their
    ///   own.
    /// - Returns: the time that the log must reach before the first read can continue.
    mutating func serveBacklog(confirmed round: UInt64, clock: Int64?) -> Int64? {
        while let item = backlog.first {
            guard item.round > 0, item.round <= round, item.index <= state.applied else {
                return nil
            }
            if clock != nil, let held = item.clock, held > state.context.keyspace.logTime {
                return held
            }
            if !item.wasParked, let tier, tier.valueCount > 0 || backlog.hasParked,
                backlog.requestValuesOfFirst(&state) > 0 || backlog.followsParked(item)
            {
                backlog.parkFirst(until: tier.lastTicket)
                continue
            }
            guard let time = item.clock ?? clock else {
                invariantFailed("a read with an index and without a clock")
            }
            let start = state.context.reply.bytes.count
            if start > ReplicationLimits.replyBytesAtOnce {
                hasMoreToServe = true
                return nil
            }
            var status: ReplyStatus = state.hasSlots(upTo: item.slotsEnd) ? .complete : .moved
            if !item.flags.contains(.abandoned), status == .complete {
                state.context.mode = .read
                state.context.prepare(item.flags, database: item.database)
                state.context.clock = time
                state.context.watchMark =
                    item.flags.contains(.watches)
                    ? WatchMark(term: core.term, index: state.applied) : nil
                state.context.positions =
                    item.flags.contains(.countsReplicas) ? positions(upTo: item.index) : nil
                state.context.random = SeededGenerator(seed: random.next())
                state.context.reply.limitReply(to: delivery.replyLimit)
                let outcome =
                    item.isStep || item.flags.contains(.scripted)
                    ? executeCopy(of: item, clock: time) : backlog.executeFirst(&state)
                if outcome == .moved || outcome == .divided { status = .moved }
                // In the log it gets its turn, and here it would hold up all other reads.
                if outcome == .needsLog { status = .returned }
                guard outcome != .pastDue else {
                    state.context.reply.bytes.truncate(to: start)
                    if clock != nil {
                        invariant(item.clock == nil, "a key past due by a time that is in the log")
                        backlog.hold(at: time)
                    }
                    return time
                }
            }
            let isCut =
                !item.flags.contains(.abandoned) && status == .complete && state.context.reply.isCut
            if isCut { state.context.reply.bytes.truncate(to: start) }
            delivery.replies.append(
                CommandReply(
                    origin: item.origin, sequence: item.sequence,
                    status: isCut ? .tooLong : status,
                    queue: item.queue, order: item.order,
                    start: start, count: state.context.reply.bytes.count - start))
            backlog.removeFirst()
        }
        return nil
    }

    /// Executes the first read of the backlog, a `ReadStep` or a script. These need more of the replica than its state.
    private mutating func executeCopy(of item: ReadBacklog.Item, clock: Int64)
        -> ReplicatedState.WaitedRead
    {
        let packed = PackedRequest(backlog.copyFirst())
        return execute(item, packed.request, clock: clock)
    }

    private mutating func execute(_ item: ReadBacklog.Item, _ request: Request, clock: Int64)
        -> ReplicatedState.WaitedRead
    {
        guard !item.isStep else {
            perform(readStep: request[0], clock: clock, limit: delivery.replyLimit, asLeader: true)
            return .done
        }
        guard case .found(let spec) = CommandTable.resolve(request) else {
            invariantFailed("a checked script is not in the table")
        }
        // The log tells whether its keys have moved, and lets it wait for locks.
        let isDone =
            ReplicatedState.owns(request, spec, state.slots)
            && !state.isLocked(reading: request, spec)
            && read(script: request, spec, flags: item.flags, database: item.database, clock: clock)
        return isDone ? .done : .needsLog
    }

    private func positions(upTo committed: LogIndex) -> ReplicaPositions? {
        guard isLeader else { return nil }
        return ReplicaPositions(
            committed: committed, own: core.durableIndex, followers: followersWithKeys.map(\.match))
    }
}

extension ReplicatedState {
    enum WaitedRead {
        case done
        /// It met a key that has expired by the clock, but not by the log's time.
        case pastDue
        /// Its keys belong to another group. There is no reply.
        case moved
        /// Some of them do.
        case divided
        /// A transaction has locked some of them, or a script cannot run as a read. There is no reply.
        case needsLog
    }

    /// Executes a read that waited.
    mutating func read(_ arguments: Span<UInt8>) -> WaitedRead {
        var decoder = ArgumentDecoder()
        swap(&decoder, &self.arguments)
        defer { swap(&decoder, &self.arguments) }
        guard (try? decoder.decode(arguments)) != nil else {
            context.reply.error("ERR unreadable command")
            return .done
        }
        let request = decoder.request(over: arguments)
        guard case .found(let spec) = CommandTable.resolve(request), case .some = spec.handler
        else {
            context.reply.error("ERR unreadable command")
            return .done
        }
        guard Self.owns(request, spec, slots) else {
            var own = Footprint()
            own.add(request, spec, sessionKey, in: slots)
            return own.keys.isEmpty ? .moved : .divided
        }
        if isLocked(reading: request, spec) { return .needsLog }
        return spec.run(&context, request) == .done ? .done : .pastDue
    }
}
