public import Bytes
internal import Commands
public import Raft

/// What a leader accepts, and the order in which its roles contribute to the log.
extension Replica {
    /// Appends an entry to the log. False when the core accepts none now.
    @discardableResult
    public mutating func propose(_ kind: EntryKind, _ payload: Span<UInt8>, _ moment: Moment)
        -> Bool
    {
        proposer.propose(kind, payload, moment, &core, &effects)
    }

    /// Proposes an entry without effect, unless another one is in progress.
    public mutating func proposeNothing(_ moment: Moment) {
        guard core.commit == core.lastIndex, !isRunningScript else { return }
        // An empty one would mean an election.
        let payload: [UInt8] = [0]
        propose(.noop, payload.span, moment)
    }

    /// Logs that the date has changed, in the system group. False when one such entry is in flight, or none can be made.
    public mutating func proposeDate(ahead: Int64, _ moment: Moment) -> Bool {
        proposer.proposeDate(ahead: ahead, moment, &core, &effects, state)
    }

    /// The earliest expiry that no transaction holds up, or review of waiting CLAIMs, in log time; nil unless this replica leads.
    public var nextExpiry: Int64? {
        guard isLeader else { return nil }
        guard let review = waiters.claims.nextReview(applied: state.applied) else {
            return stateExpiry
        }
        return min(review, stateExpiry ?? .max)
    }

    var stateExpiry: Int64? {
        if let knownExpiry, knownExpiry.applied == state.applied { return knownExpiry.time }
        return state.nextExpiry
    }

    /// How long nothing needs to be deleted, in milliseconds; nil when this replica need not care.
    public func timeToExpiry(at moment: Moment) -> Int64? {
        guard let due = nextExpiry, let time = logTime(at: moment) else { return nil }
        return max(1, due - time.time)
    }

    // MARK: Input

    /// Whether `add` takes a run of this many bytes while scripts wait or run.
    public func hasCapacityForRun(of bytes: Int) -> Bool {
        !isHeldByScripts || proposer.pendingBytes + bytes <= ReplicationLimits.scriptQueueBytesMax
    }

    /// Adds a run of commands to the next entry. False when the leader cannot accept it now.
    ///
    /// - Parameters:
    ///   - queuedAt: when its oldest command was queued, if this node is the origin.
    ///   - refusal: why commands that add data must not do so now.
    ///   - entryBytes: of commands in one entry, unless a single run is longer.
    ///   - hasScripts: some of its commands run scripts.
    public mutating func add(
        run: Span<UInt8>, queuedAt: Instant?, refusing refusal: GrowthRefusal?, entryBytes: Int,
        hasScripts: Bool = false, _ moment: Moment
    ) -> Bool {
        if proposer.isRefusing { return false }
        if hasScripts || isHeldByScripts {
            guard proposer.pendingBytes + run.count <= ReplicationLimits.scriptQueueBytesMax else {
                return false
            }
            if hasScripts { proposer.pending.hasScripts = true }
            scripts.refusal = refusal
        } else if proposer.pendingBytes > 0, proposer.pendingBytes + run.count > entryBytes {
            guard proposeRuns(moment) == .proposed || isHeldByScripts else { return false }
        }
        if queuedAt == nil { proposer.pending.isAwaitedByPeers = true }
        proposer.append(run, queuedAt: queuedAt ?? moment.now, refusing: refusal, state)
        return true
    }

    /// Logs a fragment of a large command. False when the leader cannot accept it now.
    public mutating func addFragment(
        of command: UInt64, from origin: Origin, offset: UInt64, _ bytes: Span<UInt8>,
        _ moment: Moment
    ) -> Bool {
        proposer.proposeFragment(
            of: command, from: origin, offset: offset, bytes, moment, &core, &effects, state)
    }

    /// Whether commands were refused that the replica had accepted: all origins must send again what they sent in this
    /// turn. True once.
    public mutating func takeRefusal() -> Bool {
        guard proposer.takeRefusal() else { return false }
        inbound.spoilWrites()
        return true
    }

    /// Takes a node's updates on its waiting clients: see `WaiterUpdate`.
    ///
    /// - Parameter refusal: why commands that add data must not do so now.
    public mutating func receive(
        news: Span<UInt8>, from origin: Origin, refusing refusal: GrowthRefusal?, now: Instant
    ) throws(DecodeError) {
        invariant(isLeader, "a follower is told who waits")
        if waiters.term != core.term { waiters = Waiters(term: core.term) }
        try waiters.receive(
            news: news, from: origin, refusing: refusal, now: now, core, &state, &delivery)
    }

    /// Asks a leader to evict keys.
    public mutating func requestEviction(_ report: ExcessReport, _ moment: Moment) {
        if isLeader { evictor.receive(report, moment, core, state) }
    }

    /// Logs the commands of the lock queue again whose keys are free. The parameters are those of `add(run:)`.
    public mutating func retryQueued(
        refusing refusal: GrowthRefusal?, entryBytes: Int, _ moment: Moment
    ) {
        guard !state.lockQueue.isEmpty, core.committedInTerm else { return }
        for (command, wasLogged) in lockRetries.takeDue(state) {
            if !wasLogged {
                var run = ByteBuffer()
                RunHeader(
                    origin: command.id.origin, replied: NumberSet(), first: command.id.number,
                    count: 1
                )
                .encode(into: &run)
                run.append(command.bytes)
                let flags = LoggedCommand.Flags(byte: command.bytes[LoggedCommand.flagsOffset])
                guard
                    add(
                        run: run.readable, queuedAt: nil, refusing: refusal, entryBytes: entryBytes,
                        hasScripts: flags.contains(.scripted), moment)
                else { return }
            }
            lockRetries.noteLogged(command)
        }
    }

    // MARK: The end of a turn

    /// Proposes what is due and confirms reads, as leader.
    ///
    /// - Parameters:
    ///   - settings: this node's settings that affect applied state; nil while they may be outdated.
    ///   - eviction: the policy in force, if `Evictor.needsPolicy`; nil drops the request.
    ///   - isBatching: commands wait for the WAL write in progress.
    ///   - isAlone: there are no other members whose state could differ.
    ///   - groups: the active groups of this node, which share its time for consistency checks.
    public mutating func lead(
        _ settings: LoggedSettings?, eviction: EvictionPolicy?, isBatching: Bool, isAlone: Bool,
        groups: Int, _ moment: Moment
    ) {
        invariant(isLeader, "only a leader proposes")
        // With `if let`, the compiler would allocate a box for the entry in every turn.
        func submit(_ kind: EntryKind, _ entry: borrowing ByteBuffer?) -> Bool {
            switch entry {
            case .some(let payload): propose(kind, payload.readable, moment)
            case .none: false
            }
        }
        // Anything else would change what a script sees, or make it wait longer. Between two batches of scripts
        // there is time for it, because the second must wait for the log anyway.
        var isOpen = !isHeldByScripts
        if !isOpen, !isBatching || isRunningScript { isOpen = proposeRuns(moment) == .proposed }
        if !isBetweenStates { waiters.update(moment, &core, &state, &delivery) }
        if isOpen {
            knownExpiry = (stateExpiry, state.applied)
            if let settings { proposer.proposeSettings(settings, moment, &core, &effects, state) }
            if isHeldByScripts {
                proposeWaiters(moment)
            } else if !isBatching {
                // If they have just become a batch with nothing in flight, no event would cause another turn.
                if proposeRuns(moment) == .waiting, isHeldByScripts { proposeRuns(moment) }
            }
            proposer.proposeExpiry(stateExpiry, moment, &core, &effects, state)
            if submit(.evict, evictor.nextEntry(by: eviction, moment, core, state, &random)) {
                evictor.proposedIndex = core.lastIndex
            }
            if !isAlone, core.committedInTerm,
                submit(.consistencyCheck, checker.nextEntry(groups: groups, now: moment.now, state))
            {
                checker.noteProposed()
            }
        }
        reader.readIndex.confirm(moment, &proposer, &core, &effects, state)
        reader.beginRound(moment, &core, state)
    }

    /// Drops what a lost leadership left behind.
    public mutating func follow() {
        invariant(!isLeader, "a leader drops commands that it accepted")
        proposer.dropPending()
        if !delivery.served.isEmpty { delivery.served.removeAll() }
        if !delivery.lockedOut.isEmpty { delivery.lockedOut.removeAll() }
    }

    private enum RunsOutcome { case proposed, refused, waiting }

    private var nextEntry: NextEntry {
        let isCaughtUp = core.committedInTerm && state.applied == core.commit
        return NextEntry(
            index: core.lastIndex + 1, term: core.term, leader: delivery.here,
            earlierTime: max(proposer.newestTime, proposer.timeEntry), isCaughtUp: isCaughtUp,
            isSettled: isCaughtUp && hasState && state.failure == nil
                && state.applied >= proposer.lastChange)
    }

    /// Proposes the pending runs as one entry. Refused commands are certainly not executed, and no later ones are
    /// accepted in this turn, to keep the order.
    @discardableResult
    private mutating func proposeRuns(_ moment: Moment) -> RunsOutcome {
        if isHeldByScripts { return proposeScripts(moment) }
        let commandBytes = proposer.pendingBytes
        guard commandBytes > 0 || waiters.hasDue else { return .proposed }
        // Commands that peers forwarded wait here until the node has a clock; when there are too many, they wait at
        // the peers.
        guard let time = logTime(at: moment) else { return .waiting }
        let entry = nextEntry
        let named = waiters.prepend(to: &proposer.pending.runs, moment, entry, state, &delivery)
        guard proposer.pendingBytes > 0 else { return .proposed }
        if proposer.pendingBytes > commandBytes { proposer.pending.isAwaitedByPeers = true }
        state.expireWatches(now: moment.now)
        if state.context.watched != nil,
            !entry.validateWatches(in: &proposer.pending.runs, at: time, state)
        {
            // Only a batch can decide the conditions, and a batch names no waiters.
            let waiterBytes = proposer.pendingBytes - commandBytes
            proposer.pending.runs.consume(waiterBytes)
            if !waiters.isEmpty { waiters.takeBack(named, lastIndex: core.lastIndex) }
            proposer.pending.hasScripts = true
            return .waiting
        }
        if proposer.proposePending(at: time, seed: random.next(), moment, &core, &effects, state) {
            return .proposed
        }
        if !waiters.isEmpty { waiters.takeBack(named, lastIndex: core.lastIndex) }
        // No origin needs to send waiters again.
        return commandBytes > 0 ? refuseRuns() : .refused
    }

    /// Begins or continues a batch with scripts, and proposes its entries when it is complete.
    private mutating func proposeScripts(_ moment: Moment) -> RunsOutcome {
        guard mayRun(LoopShare.Source.scripts) else { return .waiting }
        let entry = nextEntry
        if !isRunningScript {
            guard entry.isSettled,
                !applier.loadAhead.scanScripts(in: proposer.pending.runs, state),
                var time = logTime(at: moment)
            else { return .waiting }
            time.time = max(time.time, proposer.newestTime)
            let ceilings = state.ceilings(inTerm: core.term, moment)
            scripts.beginBatch(
                exchange(&proposer.pending, with: .init()), at: time, ceilings: ceilings,
                allowance: ReplyRetention.allowance(at: moment), seed: random.next(), entry, &state)
        }
        guard let batch = scripts.continueBatch(now: moment.now, entry, &waiters, &state) else {
            return .waiting
        }
        let isTaken = proposer.propose(batch, moment, &core, &effects)
        waiters.delayChecks(until: core.lastIndex, since: entry.index - 1)
        guard isTaken else { return refuseRuns() }
        // Right behind the entries that fill their keys, so that no later write takes the elements.
        proposeWaiters(moment)
        return .proposed
    }

    /// Names due waiters in an entry of their own, ahead of the pending commands.
    private mutating func proposeWaiters(_ moment: Moment) {
        guard waiters.hasDue else { return }
        let pending = exchange(&proposer.pending, with: .init())
        proposeRuns(moment)
        proposer.pending = pending
    }

    private mutating func refuseRuns() -> RunsOutcome {
        proposer.refusePending()
        lockRetries = LockRetries()
        return .refused
    }
}
