public import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Store
internal import Tiering

/// Holds the reads that cannot be executed on arrival until they are linearizable, and then executes them.
public struct Reader: ~Copyable {
    private var backlog = ReadBacklog()
    /// WATCHes, which wait longer than other reads.
    private var watches = ReadBacklog()
    /// The slices of queries, which get a limited share of each turn. Only a leader has any.
    private var queries = ReadBacklog(.fast)
    private var slowQueries = ReadBacklog(.slow)
    /// Whether one slice of `slowQueries` may run in this turn.
    var mayServeSlowQuery = false
    /// Requests for the read index, this replica's and its followers'.
    public var readIndex = ReadIndexRequests()
    /// Whether reads of this turn relied on the lease.
    var usedLease = false
    /// The backlog has reads that can be executed in the next turn.
    private(set) var hasMoreToServe = false
    private let addressOnly = AddressOnly()

    /// Bytes of the waiting reads, without WATCHes.
    public var backlogBytes: Int { backlog.byteCount + queries.byteCount + slowQueries.byteCount }
    /// Whether reads other than WATCHes and queries wait.
    public var hasBacklog: Bool { !backlog.isEmpty }
    /// Whether a peer's new read could overtake one of those that the same peer has sent earlier.
    public var mayHavePeerReads: Bool { backlog.mayHavePeerReads }
    var isEmpty: Bool {
        backlog.isEmpty && watches.isEmpty && queries.isEmpty && slowQueries.isEmpty
    }

    mutating func add(
        _ command: borrowing LoggedCommand, _ sequence: UInt64, from origin: Origin,
        _ queue: OriginQueue, stream: UInt64, isConfirmed: Bool
    ) {
        if command.flags.contains(.watches) {
            watches.append(
                command, sequence: sequence, origin: origin, queue: queue, stream: stream,
                isConfirmed: isConfirmed)
        } else if queue == .reads, CommandTable.isQuery(encoded: command.arguments) {
            queries.append(
                command, sequence: sequence, origin: origin, queue: queue, stream: stream,
                isConfirmed: isConfirmed)
        } else {
            backlog.append(
                command, sequence: sequence, origin: origin, queue: queue, stream: stream,
                isConfirmed: isConfirmed)
        }
    }

    /// The role changed: the origins will send their reads again.
    mutating func removeAll() {
        backlog.removeAll()
        watches.removeAll()
        queries.removeAll()
        slowQueries.removeAll()
        readIndex.removeAll()
    }

    func checkInvariants() {
        backlog.checkInvariants()
        watches.checkInvariants()
        queries.checkInvariants()
        slowQueries.checkInvariants()
        readIndex.checkInvariants()
    }

    // MARK: Confirming

    /// Whether reads wait that no request for the read index covers, or whose request seems lost, or stale reads need a
    /// newer proof.
    public func needsReadIndex(now: Instant) -> Bool {
        if backlog.waiting > 0 || readIndex.freshness.isWanted { return true }
        return readIndex.askedAt + readIndex.freshness.requestTimeout < now
            && backlog.first?.index == .max
    }

    /// Makes one request for all reads that have none, as follower.
    mutating func requestReadIndex(now: Instant, applied: LogIndex) -> (
        number: UInt64, wantsTime: Bool
    ) {
        let number = readIndex.ask(now: now, applied: applied)
        backlog.assign(round: number, index: .max)
        return (number, exchange(&readIndex.isTimeWanted, with: false))
    }

    mutating func receive(_ reply: ReadIndexReplyFrame) {
        readIndex.freshness.replied(to: reply.number, index: reply.index)
        backlog.confirm(round: reply.number, index: reply.index, clock: reply.clock)
    }

    /// The index that the previous leader sent may belong to a time entry that was lost with it.
    mutating func followNewLeader() { backlog.forgetRounds() }

    /// Confirms all reads that arrived in this turn: by the lease if it holds, and otherwise by one ReadIndex round,
    /// unless they came with a confirmation.
    ///
    /// A WATCH also waits until the last entry is applied. The client's later reads then see
    /// everything that was proposed before, and the leader compares only what comes after.
    ///
    /// - Parameter moment: its time must have been read after the reads arrived.
    mutating func beginRound(
        _ moment: Moment, _ core: inout RaftCore, _ state: borrowing ReplicatedState
    ) {
        // Speculatively executed commands come before a WATCH, and have no index yet.
        let hasWatches = watches.waiting > 0 && !state.isSpeculating
        guard backlog.waiting + queries.waiting + slowQueries.waiting > 0 || hasWatches,
            core.committedInTerm
        else {
            return
        }
        // Reads that need no round of their own join the last one, which keeps them behind the earlier reads.
        var round = max(
            core.confirmedReadRound, backlog.lastRound, watches.lastRound, queries.lastRound,
            slowQueries.lastRound)
        let needsProof =
            backlog.needsConfirmation || queries.needsConfirmation || watches.needsConfirmation
        if round == 0 || needsProof && !core.holdsLease(now: moment.now, liveness: moment.liveness)
        {
            round = core.beginReadRound()
        }
        backlog.assign(round: round, index: core.commit)
        queries.assign(round: round, index: core.commit)
        if slowQueries.waiting > 0 { slowQueries.assign(round: round, index: core.commit) }
        guard hasWatches else { return }
        watches.assign(round: round, index: core.lastIndex)
    }

    // MARK: Serving

    /// Replies to confirmed requests for the read index, and unparks the reads whose values are loaded.
    mutating func prepare(_ core: borrowing RaftCore, _ state: borrowing ReplicatedState) {
        readIndex.replyToConfirmed(core)
        hasMoreToServe = false
        if backlog.hasParked || queries.hasParked || slowQueries.hasParked, !state.isSpeculating,
            let tier = state.tier
        {
            backlog.unpark(upTo: tier.completedTicket)
            queries.unpark(upTo: tier.completedTicket)
            slowQueries.unpark(upTo: tier.completedTicket)
        }
    }

    /// Runs `serveBacklog` for the reads, the queries and the WATCHes.
    mutating func serve(
        clock: Int64?, defersPeers: Bool, _ core: borrowing RaftCore,
        _ state: inout ReplicatedState, _ delivery: inout Delivery, _ scripts: inout ScriptRunner,
        _ random: inout SeededGenerator
    ) -> (reads: Int64?, watches: Int64?) {
        var ofReads = serveBacklog(
            clock: clock, defersPeers: defersPeers, core, &state, &delivery, &scripts, &random)
        if clock != nil, !queries.isEmpty || !slowQueries.isEmpty {
            for queue in [QueryQueue.fast, .slow] {
                exchangeBacklog(with: queue)
                let ofQueries = serveBacklog(
                    clock: clock, defersPeers: defersPeers, core, &state, &delivery, &scripts,
                    &random)
                exchangeBacklog(with: queue)
                if let ofQueries { ofReads = max(ofReads ?? .min, ofQueries) }
            }
        }
        guard !watches.isEmpty else { return (ofReads, nil) }
        swap(&backlog, &watches)
        defer { swap(&backlog, &watches) }
        let ofWatches = serveBacklog(
            clock: clock, defersPeers: defersPeers, core, &state, &delivery, &scripts, &random)
        return (ofReads, ofWatches)
    }

    private mutating func exchangeBacklog(with queue: QueryQueue) {
        if queue == .slow { swap(&backlog, &slowQueries) } else { swap(&backlog, &queries) }
    }

    /// Serves waiting reads in order, as long as their round is confirmed and their index is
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
    /// - Returns: on a leader, the time that the log must reach before the first read can continue. A follower
    ///   requests that time from its leader.
    private mutating func serveBacklog(
        clock: Int64?, defersPeers: Bool, _ core: borrowing RaftCore,
        _ state: inout ReplicatedState, _ delivery: inout Delivery, _ scripts: inout ScriptRunner,
        _ random: inout SeededGenerator
    ) -> Int64? {
        if defersPeers, backlog.first?.origin != delivery.here { return nil }
        let round = clock == nil ? .max : core.confirmedReadRound
        var prefetched = 0
        let share = TimeShare(of: state.context.timer)
        while let item = backlog.first {
            guard item.round > 0, item.round <= round, item.index <= state.applied else {
                return nil
            }
            if clock != nil, let held = item.clock, held > state.context.keyspace.logTime {
                return held
            }
            if prefetched == 0 { prefetched = backlog.prefetchKeys(&state) }
            prefetched -= 1
            if !item.wasParked, let tier = state.tier, tier.valueCount > 0 || backlog.hasParked,
                backlog.requestValuesOfFirst(&state) > 0 || backlog.followsParked(item)
            {
                backlog.parkFirst(until: tier.lastTicket)
                continue
            }
            guard let time = item.clock ?? clock else {
                invariantFailed("a read with an index and without a clock")
            }
            let start = state.context.reply.bytes.count
            let derivedState = backlog.queue == .none ? nil : state.context.derivedStateIfNeeded()
            let mayServe =
                backlog.queue == .slow
                ? exchange(&mayServeSlowQuery, with: false) : derivedState?.mayServe ?? true
            if start > ReplicationLimits.replyBytesAtOnce || !mayServe || share.isUsedUp {
                hasMoreToServe = true
                return nil
            }
            derivedState?.mayAwaitValues = !item.wasParked
            derivedState?.queue = backlog.queue
            defer { derivedState?.queue = .none }
            var status: ReplyStatus =
                item.isStep || state.hasSlots(upTo: item.slotsEnd) ? .complete : .moved
            if !item.flags.contains(.abandoned), status == .complete {
                state.context.mode = .read
                state.context.prepare(item.flags, database: item.database)
                state.context.clock = time
                state.context.watchMark =
                    item.flags.contains(.watches)
                    ? WatchMark(term: core.term, index: state.applied) : nil
                state.context.positions =
                    item.flags.contains(.countsReplicas) && clock != nil
                    ? ReplicaPositions(
                        committed: item.index, own: core.durableIndex,
                        followers: core.followersWithKeys.map(\.match)) : nil
                state.context.random = SeededGenerator(seed: random.next())
                state.context.reply.limitReply(to: delivery.budget.replyLimit)
                let outcome =
                    item.isStep || item.flags.contains(.scripted)
                    ? executeFirst(
                        item, clock: time, limit: delivery.budget.replyLimit, core, &state,
                        &scripts,
                        &random) : backlog.executeFirst(&state)
                if let derivedState, exchange(&derivedState.awaitsValues, with: false),
                    let tier = state.tier
                {
                    backlog.parkFirst(until: tier.lastTicket)
                    continue
                }
                if let derivedState, exchange(&derivedState.isTooSlow, with: false) {
                    backlog.moveFirst(to: &slowQueries)
                    hasMoreToServe = true
                    continue
                }
                if outcome == .moved || outcome == .divided { status = .moved }
                // In the log it gets its turn, and here it would hold up all other reads.
                if outcome == .needsLog { status = .returned }
                guard outcome != .pastDue else {
                    state.context.reply.bytes.truncate(to: start)
                    if clock != nil {
                        invariant(item.clock == nil, "a key past due by a time that is in the log")
                        backlog.hold(at: time)
                        return time
                    }
                    readIndex.isTimeWanted = true
                    backlog.forgetRounds()
                    return nil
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

    /// Executes the first read of the backlog, a `ReadStep` or a script.
    private func executeFirst(
        _ item: ReadBacklog.Item, clock: Int64, limit: Int, _ core: borrowing RaftCore,
        _ state: inout ReplicatedState, _ scripts: inout ScriptRunner,
        _ random: inout SeededGenerator
    ) -> ReplicatedState.WaitedRead {
        let packed = PackedRequest(backlog.copyFirst())
        let request = packed.request
        guard !item.isStep else {
            state.perform(
                readStep: request[0], clock: clock, limit: limit, asLeader: core.isLeader, core)
            return .done
        }
        guard case .found(let spec) = CommandTable.resolve(request) else {
            invariantFailed("a checked script is not in the table")
        }
        // The log tells whether its keys have moved, and lets it wait for locks.
        guard state.owns(request, spec),
            !state.isLocked(reading: request, spec)
        else { return .needsLog }
        let isDone = scripts.read(
            script: request, spec, flags: item.flags, database: item.database, clock: clock, &state,
            &random)
        return isDone ? .done : .needsLog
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
        if isRetired { return .moved }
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
        guard owns(request, spec) else {
            var own = Footprint()
            own.add(request, spec, sessionKey, in: slots)
            return own.keys.isEmpty ? .moved : .divided
        }
        if isLocked(reading: request, spec) { return .needsLog }
        return spec.run(&context, request) == .done ? .done : .pastDue
    }
}
