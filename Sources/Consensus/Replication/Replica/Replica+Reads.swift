public import Bytes
public import Commands
public import PeerProtocol
public import RESP
public import Raft
internal import Store
internal import Tiering

/// The ways to read: at once under the lease, or through the `Reader`.
extension Replica {
    /// Whether a read that arrives now may be served from the state at once: this replica leads
    /// with a lease, an entry of its term is committed, and everything committed is applied.
    public func canReadByLease(now: Instant, liveness: PairLiveness) -> Bool {
        canReadAtOnce && core.holdsLease(now: now, liveness: liveness)
    }

    /// Whether a read needs nothing but the lease, or a sender that completes a quorum (`RaftCore.isQuorum`).
    public var canReadAtOnce: Bool {
        isLeader && state.applied == core.commit && state.failure == nil && !isRunningScript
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

    /// Whether `read` may leave anything but `confirmLease` for the end of the turn: a keyspace event, a script's budget, or a
    /// cold value's memory.
    public func readLeavesWork(_ spec: CommandSpec) -> Bool {
        spec.script != nil || state.context.events != nil || state.tier != nil
    }

    /// Executes a read on the state with the leader's clock, and appends the reply to `output`.
    ///
    /// - Parameters:
    ///   - limit: of the reply, in bytes.
    ///   - isConfirmed: a quorum has confirmed this leader for the read, which therefore does not rely on the lease.
    public mutating func read(
        _ request: Request, _ spec: CommandSpec, flags: LoggedCommand.Flags,
        database: Int, slotsEnd: UInt16 = 0, clock: Int64, limit: Int, isConfirmed: Bool = false,
        into output: inout ByteBuffer
    ) -> ReadOutcome {
        invariant(hasState && !isWitness, "a read of an incomplete state")
        // WATCH waits in the backlog until everything proposed before it is applied, and WAIT needs what
        // the backlog tells it.
        if flags.contains(.watches) || flags.contains(.countsReplicas) { return .mustWait }
        // Queries take turns in a backlog of their own.
        if spec.traits.contains(.query) { return .mustWait }
        guard state.hasSlots(upTo: slotsEnd), state.owns(request, spec),
            !state.isLocked(reading: request, spec),
            state.context.requestValues(of: request, spec, in: database) == 0
        else { return .mustWait }
        if !isConfirmed { reader.usedLease = true }
        swap(&state.context.reply.bytes, &output)
        defer { swap(&state.context.reply.bytes, &output) }
        state.context.reply.limitReply(to: limit)
        if spec.script != nil {
            guard
                scripts.read(
                    script: request, spec, flags: flags, database: database, clock: clock, &state,
                    &random)
            else {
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

    /// Executes a `ReadStep` of this node's coordinator, and appends the reply. False if the leader must be asked instead.
    ///
    /// - Parameters:
    ///   - needsLease: the step validates, or its reads must be linearizable.
    ///   - limit: of the reply, in bytes.
    ///   - moment: its time must have been read after the last event, so that the lease needs no second check.
    public mutating func perform(
        readStep step: Span<UInt8>, needsLease: Bool, limit: Int, _ moment: Moment,
        into output: inout ByteBuffer
    ) -> Bool {
        guard hasState, !isWitness, !isBetweenStates, state.failure == nil,
            !needsLease || canReadByLease(now: moment.now, liveness: moment.liveness),
            let clock = logTime(at: moment)?.time, state.requestValues(ofReadStep: step) == 0
        else { return false }
        state.context.keyspace.isFollowerRead = !isLeader
        defer { state.context.keyspace.isFollowerRead = false }
        swap(&state.context.reply.bytes, &output)
        state.perform(readStep: step, clock: clock, limit: limit, asLeader: needsLease, core)
        swap(&state.context.reply.bytes, &output)
        return true
    }

    /// Executes a peer's `ReadStep` at once, and appends the reply. See `read`.
    public mutating func read(
        step: Span<UInt8>, clock: Int64, limit: Int, isConfirmed: Bool,
        into output: inout ByteBuffer
    ) -> ReadOutcome {
        guard state.requestValues(ofReadStep: step) == 0 else { return .mustWait }
        if !isConfirmed { reader.usedLease = true }
        swap(&state.context.reply.bytes, &output)
        state.perform(readStep: step, clock: clock, limit: limit, asLeader: true, core)
        swap(&state.context.reply.bytes, &output)
        return .done
    }

    /// Whether the lease holds that reads of this turn relied on; true if none did.
    public mutating func confirmLease(_ moment: Moment) -> Bool {
        guard exchange(&reader.usedLease, with: false) else { return true }
        if isLeader { core.refreshLease(now: moment.now, liveness: moment.liveness) }
        return core.holdsLease(now: moment.now, liveness: moment.liveness)
    }

    // MARK: The backlog

    /// Adds a run of reads to the backlog. The run must be readable.
    ///
    /// - Parameters:
    ///   - stream: that the run came in; 0 if it is this node's own.
    ///   - isConfirmed: a quorum has confirmed this leader for these reads.
    public mutating func add(
        reads run: Span<UInt8>, _ queue: OriginQueue, stream: UInt64 = 0, isConfirmed: Bool = false,
        now: Instant
    ) {
        var bytes = ByteReader(run)
        do throws(DecodeError) {
            let header = try RunHeader(from: &bytes)
            for offset in 0..<header.count {
                let command = try LoggedCommand(from: &bytes)
                let sequence = header.first + UInt64(offset)
                // A stream is sent again as a whole. A second copy of SCRIPT KILL would hit the next script.
                if isRunningScript, header.replied.contains(sequence) { continue }
                add(
                    read: command, sequence, from: header.origin, queue, stream: stream,
                    isConfirmed: isConfirmed, now: now)
            }
        } catch {
            invariantFailed("a checked run of reads cannot be read: \(error)")
        }
    }

    /// Adds one read to the backlog.
    public mutating func add(
        read command: borrowing LoggedCommand, _ sequence: UInt64, from origin: Origin,
        _ queue: OriginQueue, stream: UInt64, isConfirmed: Bool = false, now: Instant
    ) {
        if isRunningScript,
            scripts.replyDuringScript(
                command, sequence, from: origin, queue, stream: stream, &state, &delivery)
        {
            return
        }
        if command.flags.contains(.watches), isLeader {
            state.track(command, lastIndex: core.lastIndex, now: now)
        }
        reader.add(command, sequence, from: origin, queue, stream: stream, isConfirmed: isConfirmed)
    }

    /// Executes the waiting reads whose index is known and applied.
    ///
    /// - Parameter defersPeers: backpressure: reads of other nodes wait until earlier replies to them have been sent.
    public mutating func serveReads(defersPeers: Bool, _ moment: Moment) {
        reader.prepare(core, state)
        guard !reader.isEmpty, !isBetweenStates, mayRun(LoopShare.Source.reads) else { return }
        let clock = isLeader ? logTime(at: moment)?.time : nil
        guard clock != nil || servesFollowerReads else { return }
        state.context.keyspace.isFollowerRead = !isLeader
        defer { state.context.keyspace.isFollowerRead = false }
        let awaited = reader.serve(
            clock: clock, defersPeers: defersPeers, core, &state, &delivery, &scripts, &random)
        if let time = awaited.reads {
            proposer.proposeTime(upTo: time, moment, &core, &effects, state)
        }
        if let time = awaited.watches {
            proposer.proposeTime(upTo: time, moment, &core, &effects, state)
        }
    }

    /// Whether this replica can serve reads as a follower.
    public var servesFollowerReads: Bool { !isLeader && hasState }

    /// Whether it can do so without much delay, so that it should take reads off its leader.
    public func relievesLeader(now: Instant) -> Bool {
        !isLeader && !isWitness && !isMoving && takesPlacedReads
            && !reader.readIndex.freshness.isLagging(applied: state.applied, now: now)
    }

    /// Makes one request for all reads that have none. The leader's reply goes to `receive(_: ReadIndexReplyFrame)`.
    public mutating func requestReadIndex(now: Instant) -> (number: UInt64, wantsTime: Bool) {
        invariant(
            !isLeader && reader.needsReadIndex(now: now),
            "a request for the index that no read needs")
        return reader.requestReadIndex(now: now, applied: state.applied)
    }

    /// Takes the leader's reply. One that is late, or that was requested under another leader, is just as valid: it says
    /// what was committed after the request. The exception is `RaftCore.isDoubtful`. False if there was no such request.
    public mutating func receive(_ reply: ReadIndexReplyFrame) -> Bool {
        guard reply.number <= reader.readIndex.asked else { return false }
        if !isLeader, !core.isDoubtful(readIndex: reply.index) { reader.receive(reply) }
        return true
    }
}

/// Uses of this replica's state as it is: reads under `SKEIN.CONSISTENCY`, and decisions that must not rest on the past.
extension Replica {
    /// Whether the state has every write that was acknowledged at `moment` or earlier.
    ///
    /// - Parameter renewal: if the state is older than this, the replica renews its proof in the background.
    public mutating func isFresh(after moment: Instant, renewal: Instant, _ now: Moment) -> Bool {
        if canReadByLease(now: now.now, liveness: now.liveness) {
            // Unlike a read index, the lease also covers the writes that were acknowledged earlier in this turn.
            reader.readIndex.freshness.prove(
                at: now.now + Interval(nanoseconds: 1), index: state.applied)
        }
        let proven = reader.readIndex.freshness.moment(applied: state.applied)
        if proven.map({ $0 < renewal }) ?? true { reader.readIndex.freshness.want(now: now.now) }
        return hasState && proven.map { $0 > moment } ?? false
    }

    /// Whether the state is at least as new as any that this node has shown before its start.
    public mutating func hasReplayed(_ now: Moment) -> Bool {
        // A new leader may have truncated the end of the old log.
        let ever = Instant(nanoseconds: .min)
        return state.applied >= applier.replayEnd || isFresh(after: ever, renewal: ever, now)
    }

    /// Whether the log from before this node's start has been applied. Unlike `hasReplayed`, this never asks the
    /// leader.
    public var hasAppliedOldLog: Bool { state.applied >= min(applier.replayEnd, core.lastIndex) }

    /// Whether a cross-group transaction has had a write lock on one of the read's keys for at least `age`. It may have been
    /// committed that long ago, and be visible in other groups.
    public func isLocked(
        reading request: Request, _ spec: CommandSpec, since age: Interval, _ moment: Moment
    ) -> Bool {
        state.hasLocks && state.hasLocks(olderThan: age, moment)
            && state.isLocked(reading: request, spec)
    }

    /// Executes a read without asking the leader, and appends the reply to `output`. Locks do not matter, because a
    /// transaction is acknowledged only after its writes are applied.
    ///
    /// - Parameter hidesDueKeys: keys that have expired by `clock` count as missing. Otherwise the read must wait for the
    ///   log's time, because their expiry may have been changed since.
    public mutating func readStale(
        _ request: Request, _ spec: CommandSpec, flags: LoggedCommand.Flags, database: Int,
        clock: Int64, hidesDueKeys: Bool, limit: Int, into output: inout ByteBuffer
    ) -> ReadOutcome {
        guard hasState, !isRunningScript, state.failure == nil, !state.isRetired,
            state.owns(request, spec)
        else { return .mustWait }
        let time = state.context.keyspace.logTime
        let ahead = state.context.keyspace.ahead
        let limits = state.context.keyspace.limits
        if hidesDueKeys {
            state.context.keyspace.pretend(time: clock, ahead: ahead, limits: limits)
        }
        defer { state.context.keyspace.pretend(time: time, ahead: ahead, limits: limits) }
        state.context.mode = .read
        state.context.prepare(flags, database: database)
        state.context.clock = clock
        swap(&state.context.reply.bytes, &output)
        defer { swap(&state.context.reply.bytes, &output) }
        state.context.reply.limitReply(to: limit)
        guard spec.run(&state.context, request) == .done else { return .mustWait }
        return state.context.reply.isCut ? .tooLong : .done
    }
}

/// Reads between writes: see `PlacedReads`.
extension Replica {
    /// Whether reads may be placed among writes here: this replica applies what is committed, and without much delay.
    public var takesPlacedReads: Bool {
        hasState && state.failure == nil && !applier.isFetching && core.leader != nil
            && core.commit - state.applied <= ReplicationLimits.placedReadLagMax
    }

    /// Keeps a read until the node's write with the number `place` is applied. The reply bears the
    /// number that is returned.
    ///
    /// - Parameter previous: the client's previous write; 0 if it has its reply.
    public mutating func place(
        _ request: Request, after previous: UInt64, before place: UInt64,
        flags: LoggedCommand.Flags, database: Int
    ) -> UInt64 {
        if let tier = state.tier, case .found(let spec) = CommandTable.resolve(request),
            state.context.requestValues(of: request, spec, in: database) > 0
        {
            applier.loadAhead.placedTicket = tier.lastTicket
        }
        return delivery.placed.append(
            request, after: previous, before: place, flags: flags, database: database)
    }

    public var placedReadBytes: Int { delivery.placed.byteCount }
    /// The number of reads that are neither served nor taken back.
    public var placedReadCount: Int { delivery.placed.count }

    /// A placed read: see `place`. Places never decrease.
    public func placedRead(at position: Int) -> (number: UInt64, place: UInt64, previous: UInt64) {
        let read = delivery.placed[position]
        return (read.number, read.place, read.previous)
    }

    /// A placed read that is given back, with its arguments in binary form.
    public typealias TakenRead = (
        number: UInt64, flags: LoggedCommand.Flags, database: Int, arguments: [UInt8]
    )

    /// Gives placed reads back. Their positions must ascend.
    public mutating func takePlacedReads(at positions: [Int]) -> [TakenRead] {
        delivery.placed.take(positions).map { read, arguments in
            (read.number, read.flags, read.database, arguments)
        }
    }
}
