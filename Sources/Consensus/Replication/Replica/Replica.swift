public import Bytes
public import Commands
internal import RESP
public import Raft
public import Scripting
public import Store

/// This node's replica of one Raft group: the log, the state, and the roles that work on them.
///
/// A role owns its state and holds no reference to another. The replica lends it what a call needs, and decides the
/// order. It knows no session, no link and no other group, and reaches the rest of the node only through the values
/// that its functions take and return. Per turn:
///
/// 1. events: `receive`, `durable`, `tick`, `add(run:)`, reads;
/// 2. after each event `takeEvents`, `applyCommitted` and `serveReads`; then `takeReplies`, which the node delivers;
/// 3. at the end `lead` or `follow`, then `endTurn`; the node carries out `effects` and calls `clearEffects`.
public struct Replica: ~Copyable {
    public var core: RaftCore
    public internal(set) var state: ReplicatedState
    /// What the core wants written, sent and read.
    public internal(set) var effects = RaftEffects()
    var delivery = Delivery()
    /// The loader of the snapshot that is becoming the state. Nothing is applied meanwhile.
    var loader: StateImageLoader?
    var random: SeededGenerator

    // The roles. All but the first two are idle on a follower.
    public var applier: Applier
    public var reader = Reader()
    public var inbound = InboundStreams()
    public var proposer = Proposer()
    public var scripts: ScriptRunner
    var waiters = Waiters()
    var lockRetries = LockRetries()
    public internal(set) var evictor = Evictor()
    public var checker = ConsistencyChecker()

    /// How often this replica learned of a new leader, or of the same one again after it had none.
    public internal(set) var leaderChanges = 0
    /// The replica is arriving on this node or leaving it, so clients should not be sent here for it.
    public var isMoving = false
    /// A completed write that the node has not passed to `durable` yet, as backpressure on the leader.
    public var delayedTicket: IOTicket?
    /// Nil unless this is a read replica.
    public var readerPhase: ReaderPhase?
    /// The applied index at which the catalog was last checked for indexes.
    var derivedStateCheckedAt: LogIndex?
    /// The applied index at the last `endTurn`.
    var appliedAtEndOfTurn: LogIndex = 0
    /// A leader's copy of `state.nextExpiry`, which is costly, and changes only when entries are applied.
    var knownExpiry: (time: Int64?, applied: LogIndex)?
    /// As of the last `takeMemoryChange`.
    private var countedBytes = 0
    private let addressOnly = AddressOnly()

    /// - Parameters:
    ///   - seed: for the randomness of commands; another one for every replica and start.
    ///   - scriptMemory: shared by the node's replicas.
    public init(
        core: consuming RaftCore, state: consuming ReplicatedState, seed: UInt64,
        scriptMemory: ScriptMemory = ScriptMemory()
    ) {
        scripts = ScriptRunner(memory: scriptMemory)
        applier = Applier(lastIndex: core.lastIndex)
        self.core = core
        self.state = state
        random = SeededGenerator(seed: seed)
    }

    /// Where commands note what they do to keys; nil while nobody wants to know.
    public var events: KeyspaceEvents? {
        get { state.context.events }
        set { state.context.events = newValue }
    }
    /// For PUBLISH in scripts.
    public var countReceivers: ReceiverCount? {
        get { state.context.countReceivers }
        set { state.context.countReceivers = newValue }
    }

    /// Measures the commands that may be slow.
    public var timer: CommandTimer? {
        get { state.context.timer }
        set { state.context.timer = newValue }
    }

    public var group: GroupID { state.group }
    /// Whether this replica leads and serves, which a witness never does.
    public var isLeader: Bool { core.role == .leader && !isWitness }
    public func leads(in term: Term) -> Bool { isLeader && core.term == term }

    /// A snapshot is becoming the state.
    public var isLoading: Bool { loader != nil }
    /// The state is lost, and a peer must send a snapshot.
    public var lacksState: Bool { core.needsSnapshot }
    /// Whether the state can be read and entries can be applied to it.
    public var hasState: Bool { !isLoading && !lacksState }

    /// Whether a script spans several turns. The state must not be read meanwhile.
    public var isRunningScript: Bool { scripts.isRunning }
    /// Whether the state is not that of one log index, because a script runs or an entry is partly applied (`EntrySuspension`).
    public var isBetweenStates: Bool { isRunningScript || state.suspension != nil }
    /// Whether scripts wait, or one runs. The leader proposes nothing else then.
    public var isHeldByScripts: Bool { proposer.pending.hasScripts || isRunningScript }

    /// Whether cross-group transactions are open, or commands wait for their locks.
    public var hasTransactions: Bool {
        state.hasLocks || !state.transactions.decisions.isEmpty || !state.lockQueue.isEmpty
            || !waiters.lockedOut.isEmpty
    }

    /// Log time for an entry that is proposed now, or for a read under the lease. Nil while the node has no cluster
    /// clock: commands wait then.
    public func logTime(at moment: Moment) -> LogTime? { state.logTime(at: moment) }

    /// A digest of the whole state, for comparing replicas at equal `applied`; nil while the state is incomplete.
    public func stateHash() -> UInt64? {
        hasState && !isWitness && !isBetweenStates ? state.hash() : nil
    }

    /// Whether the group may run commands now, or must leave the loop to etcd tenants: see `LoopShare`.
    public func mayRun(_ source: (UInt32) -> LoopShare.Source) -> Bool {
        guard let share = timer?.share, group != .system, !state.holdsTenants else { return true }
        return share.admits(source(group.raw))
    }

    mutating func abandonScripts() { scripts.abandon(lastIndex: core.lastIndex, &state) }

    // MARK: Applying

    /// Applies committed entries, as far as they are in memory and `allowance` permits.
    ///
    /// - Parameters:
    ///   - here: this node as an origin of commands.
    ///   - budget: for the replies, until the next call.
    ///   - readBytesMax: of entries from disk that are applied in one turn.
    ///   - turnsPerRead: for how many turns to read such entries at once.
    /// - Returns: whether any was applied, at least in part.
    public mutating func applyCommitted(
        _ allowance: inout ApplyAllowance, as here: Origin, budget: ReplyBudget, readBytesMax: Int,
        turnsPerRead: Int
    ) -> Bool {
        delivery.here = here
        delivery.budget = budget
        applier.hasMoreToApply = false
        guard hasState, !isRunningScript else { return false }
        if state.applied < core.commit {
            guard mayRun(LoopShare.Source.entries) else { return false }
            if let timer { delivery.time = TimeShare(of: timer, length: timer.turnBudget) }
        }
        let before = (state.applied, state.suspension?.ordinal)
        if let missing = applier.apply(
            &allowance, sliceBytes: readBytesMax, isLeader: isLeader, core, &state, &delivery)
        {
            applier.fetch(from: missing, maxBytes: readBytesMax * turnsPerRead, &core, &effects)
        }
        guard state.applied > before.0 || state.suspension?.ordinal != before.1 else {
            return false
        }
        if state.suspension != nil { knownExpiry = nil }
        proposer.timeline.applied(upTo: state.applied)
        scripts.dropFlushed(state)
        return true
    }

    /// Takes the committed entries before `end` that were read back from disk, for `applyCommitted`; nil if they could not be.
    /// Returns why the node cannot continue, if it cannot.
    public mutating func takeFetched(_ records: SharedBytes?, of fetch: LogFetch, end: LogIndex)
        -> String?
    {
        applier.finish(fetch, records, end: end, core)
            ? nil : "committed entries of \(state.group) cannot be read back"
    }

    /// The flushes that were applied since the last call, except in a replay of the log.
    ///
    /// - Parameter clock: the cluster clock, in milliseconds.
    public mutating func takeFlushes(clock: Int64?) -> [AppliedFlush] {
        applier.takeFlushes(clock: clock, isLeader: isLeader, &state)
    }

    /// The digests of this replica's consistency checks, for the leader.
    public mutating func takeCheckDigests() -> [(index: LogIndex, digest: UInt64)] {
        guard !delivery.checkDigests.isEmpty else { return [] }
        defer { delivery.checkDigests.removeAll(keepingCapacity: true) }
        return delivery.checkDigests
    }

    /// Sets how this replica records the use of keys.
    public func track(_ usage: UsageTracking) { state.context.keyspace.usage = usage }

    /// Frees a slice of what FLUSHALL, UNLINK, splits and the like left behind; whether there is more.
    public mutating func reclaim(budget: Int) -> Bool {
        state.context.keyspace.reclaim(budget: budget)
    }

    /// By how many bytes the keys and the pending commands have grown or shrunk since the last call.
    public mutating func takeMemoryChange() -> Int {
        let bytes = state.context.keyspace.memoryBytes + state.pendingCommandBytes
        return abs(bytes - exchange(&countedBytes, with: bytes))
    }

    /// Whether `defragment` may be called now.
    public var canDefragment: Bool { state.context.keyspace.canDefragment }

    /// Continues a pass over the keys; whether it is done with them.
    public mutating func defragment(_ pass: inout Defragmentation, budget: Int) -> Bool {
        state.context.keyspace.defragment(&pass, budget: budget)
    }

    /// Commands that came a second time and were not executed again.
    public var repeatedCommands: Int { state.deduplication.duplicates }

    /// Commands that were skipped, because the previous one of their client was missing.
    public var skippedCommands: Int { state.deduplication.skipped }

    // MARK: Replies

    public var hasReplies: Bool { !delivery.replies.isEmpty || !delivery.fragments.isEmpty }

    /// Moves out the replies produced since the last call. `taken` must be empty, and lends its memory.
    public mutating func takeReplies(_ taken: inout ReplyBatch) {
        invariant(taken.list.isEmpty && taken.bytes.isEmpty, "replies that were not delivered")
        swap(&taken.list, &delivery.replies)
        swap(&taken.fragments, &delivery.fragments)
        swap(&taken.bytes, &state.context.reply.bytes)
    }

    // MARK: Quiescence

    /// Whether work remains, so that the next turn should run at once.
    public var hasWork: Bool {
        applier.hasMoreToApply || reader.hasMoreToServe
            || isRunningScript && timer?.share?.isPaused != true
            || isLeader && waiters.hasWork(core, state)
            || state.context.derivedState?.hasWork == true
    }

    /// Whether only a call, a timer or a change of the node can give this replica work. Ask after a turn's last `applyCommitted`.
    public var isIdle: Bool {
        appliedAtEndOfTurn == core.commit && !hasWork && !hasClients && !hasEvents
            && effects.fetches.isEmpty && !reader.readIndex.freshness.isWanted
            && state.context.derivedState?.isIdle != false && core.isIdle
    }

    /// Whether commands wait to be proposed, or entries to be applied.
    public var hasWritesInFlight: Bool {
        proposer.pendingBytes > 0 || core.lastIndex > state.applied
    }

    /// Whether step 2 of a turn would do nothing after `endTurn`.
    public var isSettled: Bool {
        !effects.commitAdvanced && !effects.overtaken && state.context.events == nil && isIdle
    }

    /// Whether even full turns may leave this replica out: see `RaftCore.mayQuiesce`. The node must also wake it for its
    /// `nextExpiry`, and when the arguments of `lead` change.
    ///
    /// - Parameter isAlone: as for `lead`.
    public func mayQuiesce(isAlone: Bool, _ moment: Moment) -> Bool {
        guard hasState, state.applied == core.lastIndex, moment.clock != nil else { return false }
        guard !hasClients, proposer.timeline.isEmpty, !hasEvents,
            !state.context.keyspace.hasPendingCleanup,
            state.context.derivedState?.isIdle != false
        else {
            return false
        }
        // A witness that leads is looking for a successor.
        if core.isLeader, isWitness || !isAlone && checker.hasMoreToCheck(state) { return false }
        return core.mayQuiesce(now: moment.now, liveness: moment.liveness)
    }

    /// Whether entries or reads are in flight.
    public var hasRequests: Bool { state.applied < core.lastIndex || hasClients }

    private var hasClients: Bool {
        hasReplies || proposer.pendingBytes > 0 || isHeldByScripts || !reader.isEmpty
            || !reader.readIndex.waiting.isEmpty || hasBusyWaiters || placedReadCount > 0
            || hasTransactions
    }

    /// Clients that only wait for an element need nothing until an entry comes.
    private var hasBusyWaiters: Bool {
        waiters.hasDue || isLeader && waiters.hasWork(core, state) || !waiters.ending.isEmpty
            || waiters.awaitsNodes
    }

    /// Whether `takeEvents` has something to report.
    private var hasEvents: Bool {
        effects.roleChanged || effects.leaderChanged || effects.membersChanged || effects.removed
            || effects.changeEnded != nil
    }

    // MARK: Invariants

    /// - Parameters:
    ///   - walksLog: whether to check each entry in memory.
    ///   - walksKeys: whether to check every key.
    public func checkInvariants(walksLog: Bool, walksKeys: Bool) {
        core.checkInvariants(walksLog: walksLog)
        invariant(state.applied <= core.commit, "applied beyond the commit")
        invariant(!isLoading || state.failure == nil, "a state that failed is being loaded")
        invariant(hasState || state.applied == 0, "entries are applied to an incomplete state")
        invariant(!hasReplies, "a reply that nobody delivers")
        invariant(
            !isLeader || isRunningScript || stateExpiry == state.nextExpiry, "an outdated expiry")
        proposer.checkInvariants(isLeader: isLeader)
        invariant(isLeader || !isRunningScript, "a follower runs scripts")
        invariant(isLeader || state.context.watched == nil, "a follower tracks watched keys")
        waiters.checkInvariants(isLeader: isLeader)
        reader.checkInvariants()
        inbound.checkInvariants()
        checker.checkInvariants()
        delivery.placed.checkInvariants()
        invariant(
            isRunningScript == state.context.keyspace.isSpeculating,
            "a speculative execution without its scripts")
        state.checkInvariants(walksKeys: walksKeys && !isRunningScript)
    }
}
