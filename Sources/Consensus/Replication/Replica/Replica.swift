internal import Bytes
internal import Cluster
public import Commands
internal import PeerProtocol
internal import RESP
public import Raft
public import Scripting
public import Store
internal import Tiering

/// This node's replica of one Raft group: consensus, state, and work in progress.
///
/// It knows no session, no link and no other group, and reaches the rest of the node only through the values that
/// its functions take and return. Per turn:
///
/// 1. events: `receive`, `durable`, `tick`, `add(run:)`, reads;
/// 2. after each event `takeEvents`, `applyCommitted` and `serveReads`; then `takeReplies`, which the node delivers;
/// 3. at the end `lead` or `follow`, then `endTurn`; the node carries out `effects` and calls `clearEffects`.
public struct Replica: ~Copyable {
    public internal(set) var core: RaftCore
    public internal(set) var state: ReplicatedState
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
    /// What the core wants written, sent and read.
    public internal(set) var effects = RaftEffects()
    var delivery = Delivery()
    var proposals = Proposals()
    /// Clients that wait for elements, on a leader.
    var waiters = Waiters()
    var backlog = ReadBacklog()
    /// WATCHes, which wait longer than other reads.
    var watches = ReadBacklog()
    var readIndex = ReadIndexRequests()
    var inbound = InboundStreams()
    var loadAhead = LoadAhead()
    var consistencyCheck = ConsistencyCheckBoard()
    /// Times of the entries in flight, for INFO.
    public internal(set) var timeline = WriteTimeline()
    /// How often this replica learned of a new leader, or of the same one again after it had none.
    public internal(set) var leaderChanges = 0
    /// Whether reads of this turn relied on the lease.
    var usedLease = false
    /// The loader of the snapshot that is becoming the state. Nothing is applied meanwhile.
    var loader: StateImageLoader?
    /// Approximate log bytes of the entries applied since the last snapshot.
    public internal(set) var loggedBytes = 0
    /// The last image had no memory for old values. Nothing is applied during the next one, so that it needs none.
    var pausesForImage = false
    /// Committed entries are being read back from disk.
    var isFetching = false
    /// How often that has failed in a row.
    private var failedFetches = 0
    /// More entries are committed than one turn may apply.
    public internal(set) var hasMoreToApply = false
    /// The backlog has reads that can be answered in the next turn.
    public internal(set) var hasMoreToServe = false
    var random: SeededGenerator
    /// Runs scripts while this replica leads.
    var machine: ScriptMachine
    /// What scripts may still execute in this turn, in instructions of Lua. The node sets it before `lead`.
    public var scriptInstructions = 0
    /// The replica is arriving on this node or leaving it, so clients should not be sent here for it.
    public var isMoving = false
    /// The flushes up to this entry are not news: they were reported, or were in the log at the start.
    var reportedFlushes: LogIndex

    private var scratch = ByteBuffer()
    private let addressOnly = AddressOnly()

    /// - Parameters:
    ///   - seed: for the randomness of commands; another one for every replica and start.
    ///   - scriptMemory: shared by the node's replicas.
    public init(
        core: consuming RaftCore, state: consuming ReplicatedState, seed: UInt64,
        scriptMemory: ScriptMemory = ScriptMemory()
    ) {
        machine = ScriptMachine(memory: scriptMemory)
        reportedFlushes = core.lastIndex
        self.core = core
        self.state = state
        random = SeededGenerator(seed: seed)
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

    /// A digest of the whole state, for comparing replicas at equal `applied`; nil while the state is incomplete.
    public func stateHash() -> UInt64? {
        hasState && !isWitness && !isRunningScript ? state.hash() : nil
    }

    // MARK: Applying

    /// Applies committed entries, as far as they are in memory and `allowance` permits.
    ///
    /// - Parameters:
    ///   - here: this node as an origin of commands.
    ///   - answerRoom: the longest answer, in bytes, that this node may give.
    ///   - readBytesMax: of entries that are read back from disk at once.
    /// - Returns: whether any was applied.
    public mutating func applyCommitted(
        _ allowance: inout ApplyAllowance, as here: Origin, replyLimit: Int, readBytesMax: Int
    ) -> Bool {
        delivery.here = here
        delivery.replyLimit = replyLimit
        let before = state.applied
        if let missing = applyCommitted(&allowance) {
            fetchCommitted(from: missing, maxBytes: readBytesMax)
        }
        guard state.applied > before else { return false }
        timeline.applied(upTo: state.applied)
        // After SCRIPT FLUSH or FUNCTION FLUSH.
        machine.dropCache(
            ofScripts: state.context.scripts.scriptCount == 0,
            ofFunctions: state.context.scripts.functionCount == 0)
        return true
    }

    /// Returns the first entry that must be fetched from disk, if it is missing in memory.
    private mutating func applyCommitted(_ allowance: inout ApplyAllowance) -> LogIndex? {
        hasMoreToApply = false
        guard hasState, !isRunningScript else { return nil }
        if pausesForImage, state.context.keyspace.isImaging { return nil }
        let tier = tier
        if let tier, let records = loadAhead.fetched {
            guard !loadAhead.holds(state.applied + 1, tier, isLeader: isLeader) else { return nil }
            loadAhead.fetched = nil
            if let failure = applyFetched(records.span) { state.failure = failure }
        }
        while state.failure == nil, !isPaused {
            if let tier, loadAheadOfApply(tier) { return nil }
            guard state.applied < core.commit else { break }
            let next = state.applied + 1
            var work = scratch.take()
            let found = Self.copyEntry(core.log, at: next, into: &work, allowance: &allowance)
            guard case .copied(let kind, let version) = found else {
                scratch = work
                hasMoreToApply = found == .mustWait
                return hasMoreToApply || isFetching ? nil : next
            }
            state.apply(
                kind: kind, version: version, index: next, payload: work.readable, &delivery)
            loggedBytes += work.count + ReplicationLimits.entryLogOverhead
            work.removeAll()
            scratch = work
        }
        return nil
    }

    private enum NextEntry: Equatable {
        case copied(kind: UInt8, version: UInt8)
        case notInMemory, mustWait
    }

    /// Copies an entry's payload, so that the log and the state are not borrowed at once.
    private static func copyEntry(
        _ log: borrowing RaftLog, at index: LogIndex, into work: inout ByteBuffer,
        allowance: inout ApplyAllowance
    ) -> NextEntry {
        guard let entry = log.entry(at: index) else { return .notInMemory }
        // A fragment is only appended to the others, which takes as long as executing a fraction of its bytes.
        let isFragment = entry.kindRaw == EntryKind.fragment.rawValue
        let cost =
            isFragment
            ? entry.payload.count / ApplyAllowance.fragmentDivisor : entry.payload.count
        guard allowance.take(cost) else { return .mustWait }
        work.append(entry.payload)
        return .copied(kind: entry.kindRaw, version: entry.version)
    }

    /// Asks for committed entries that are no longer in memory.
    private mutating func fetchCommitted(from index: LogIndex, maxBytes: Int) {
        isFetching = true
        _ = core.requestEntries(
            from: index, upTo: core.commit, maxBytes: maxBytes, effects: &effects)
    }

    /// Applies committed entries that were read back from disk; nil: they could not be. Returns why the node cannot
    /// go on, if it cannot.
    public mutating func applyFetched(_ records: Span<UInt8>?, of fetch: LogFetch) -> String? {
        isFetching = false
        guard let records else {
            // A snapshot was installed in the meantime and covers these entries.
            if fetch.from < core.log.firstIndex { return nil }
            // The next `applyCommitted` requests them again.
            failedFetches += 1
            guard failedFetches >= ReplicationLimits.fetchAttemptsMax else { return nil }
            return "committed entries of \(group) cannot be read back"
        }
        failedFetches = 0
        return applyFetched(records)
    }

    private mutating func applyFetched(_ records: Span<UInt8>) -> String? {
        isFetching = false
        var entries = EntryRecords(records)
        do throws(DecodeError) {
            while let entry = try entries.next() {
                if let tier, entry.index == state.applied + 1, hasState,
                    loadAheadOfApply(records, tier)
                {
                    (loadAhead.fetched, isFetching) = (
                        SharedBytes(ByteBuffer(copying: records)), true
                    )
                    break
                }
                applyFetched(entry)
            }
        } catch {
            return "committed entries of \(group) are damaged: \(error)"
        }
        return nil
    }

    private mutating func applyFetched(_ entry: borrowing EntryView) {
        guard state.failure == nil, hasState, !isPaused,
            entry.index == state.applied + 1, entry.index <= core.commit
        else { return }
        guard entry.term == core.log.term(at: entry.index) else {
            state.failure =
                "entry \(entry.index) of \(group) in the log on disk is of term \(entry.term), and not the one that is committed"
            return
        }
        loggedBytes += entry.payload.count + ReplicationLimits.entryLogOverhead
        state.apply(
            kind: entry.kindRaw, version: entry.version, index: entry.index, payload: entry.payload,
            &delivery)
    }

    /// Frees a slice of what FLUSHALL, UNLINK, splits and the like left behind; whether there is more.
    public mutating func reclaim(budget: Int) -> Bool {
        state.context.keyspace.reclaim(budget: budget)
    }

    /// Whether `defragment` may be called now.
    public var canDefragment: Bool { state.context.keyspace.canDefragment }

    /// Goes on with a pass over the keys; whether it is done with them.
    public mutating func defragment(_ pass: inout Defragmentation, budget: Int) -> Bool {
        state.context.keyspace.defragment(&pass, budget: budget)
    }

    /// Commands that came a second time and were not executed again.
    public var repeatedCommands: Int { state.deduplication.duplicates }

    /// Commands that were skipped, because the previous one of their client was missing.
    public var skippedCommands: Int { state.deduplication.skipped }

    // MARK: Answers

    public var hasReplies: Bool { !delivery.replies.isEmpty || !delivery.fragments.isEmpty }

    /// Moves out what was answered since the last call. `taken` must be empty, and lends its memory.
    public mutating func takeReplies(_ taken: inout ReplyBatch) {
        invariant(taken.list.isEmpty && taken.bytes.isEmpty, "answers that were not delivered")
        swap(&taken.list, &delivery.replies)
        swap(&taken.fragments, &delivery.fragments)
        swap(&taken.bytes, &state.context.reply.bytes)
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
        proposals.checkInvariants(isLeader: isLeader)
        invariant(isLeader || state.context.changes == nil, "a follower tracks watched keys")
        waiters.checkInvariants(isLeader: isLeader)
        backlog.checkInvariants()
        watches.checkInvariants()
        readIndex.checkInvariants()
        inbound.checkInvariants()
        consistencyCheck.checkInvariants()
        timeline.checkInvariants()
        delivery.placed.checkInvariants()
        invariant(
            isRunningScript == state.context.keyspace.isSpeculating,
            "a speculative execution without its scripts")
        state.checkInvariants(walksKeys: walksKeys && !isRunningScript)
    }
}
