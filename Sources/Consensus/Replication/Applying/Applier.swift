public import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Store

/// Feeds committed entries to the state, from the log in memory or read back from disk.
public struct Applier: ~Copyable {
    /// A follower that applies a flush later than this is catching up, and would report it with the wrong time.
    private static let flushDelayMillisecondsMax: Int64 = 5000
    /// Beyond this many bytes of replies, the next entry waits for their delivery, which renews the `ReplyBudget`.
    private static let undeliveredBytesMax = 1 << 20

    /// Approximate log bytes of the entries applied since the last snapshot.
    public internal(set) var loggedBytes = 0
    /// How much longer than plain commands those entries took to apply. A start would spend that time again.
    public var slowTime = Interval(nanoseconds: 0)
    /// A follower's backpressure: nothing is applied until the image in progress has advanced.
    public var awaitsImage = false
    /// More entries are committed than one turn may apply.
    var hasMoreToApply = false
    /// The last image had no memory for old values. Nothing is applied during the next one, so that it needs none.
    public internal(set) var pausesForImage = false
    var loadAhead = LoadAhead()
    /// Committed entries are being read back from disk.
    private(set) var isFetching = false
    /// How often the fetch has failed in a row.
    private var failedFetches = 0
    /// Entries that were read back from disk, and wait for their values or for spilling.
    private var fetched: SharedBytes?
    /// The flushes up to this entry were reported, or were in the log at the start.
    private var reportedFlushes: LogIndex
    /// The last entry of the log at the start.
    let replayEnd: LogIndex
    private var scratch = ByteBuffer()

    init(lastIndex: LogIndex) {
        reportedFlushes = lastIndex
        replayEnd = lastIndex
    }

    /// Call when an image begins, or the state is emptied.
    mutating func resetSnapshotCounts() {
        (loggedBytes, slowTime, awaitsImage) = (0, Interval(nanoseconds: 0), false)
    }

    /// Whether the node must act on the newest applied entry before the next one.
    private static func isPaused(_ state: borrowing ReplicatedState, _ delivery: borrowing Delivery)
        -> Bool
    {
        delivery.splitChild != nil || delivery.isAtMark
    }

    /// Applies committed entries, as far as `allowance` permits. Returns the first entry that must be fetched from disk,
    /// if one is missing in memory.
    mutating func apply(
        _ allowance: inout ApplyAllowance, isLeader: Bool, _ core: borrowing RaftCore,
        _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) -> LogIndex? {
        if pausesForImage || awaitsImage, state.context.keyspace.isImaging { return nil }
        let tier = state.tier
        if let tier, let records = fetched {
            guard !loadAhead.holds(state.applied + 1, tier, isLeader: isLeader) else { return nil }
            fetched = nil
            let failure = apply(
                records.span, isLeader: isLeader, hasState: true, core, &state, &delivery)
            if let failure { state.failure = failure }
        }
        while state.failure == nil, !Self.isPaused(state, delivery) {
            if let tier, loadAhead.scanLog(tier, isLeader: isLeader, core, state) { return nil }
            guard state.applied < core.commit else { break }
            if state.context.reply.bytes.count > Self.undeliveredBytesMax, !delivery.replies.isEmpty
            {
                hasMoreToApply = true
                break
            }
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

    private enum Lookup: Equatable {
        case copied(kind: UInt8, version: UInt8)
        case notInMemory, mustWait
    }

    /// Copies an entry's payload, so that the log and the state are not borrowed at once.
    private static func copyEntry(
        _ log: borrowing RaftLog, at index: LogIndex, into work: inout ByteBuffer,
        allowance: inout ApplyAllowance
    ) -> Lookup {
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

    mutating func takeFlushes(clock: Int64?, isLeader: Bool, _ state: inout ReplicatedState)
        -> [AppliedFlush]
    {
        guard !state.context.flushes.isEmpty else { return [] }
        let reported = reportedFlushes
        reportedFlushes = max(reported, state.applied)
        let oldest = clock.map { $0 - Self.flushDelayMillisecondsMax } ?? .max
        return exchange(&state.context.flushes, with: []).filter {
            $0.entry > reported && (isLeader || $0.logTime >= oldest)
        }
    }

    // MARK: Entries on disk

    /// Requests committed entries that are no longer in memory.
    mutating func fetch(
        from index: LogIndex, maxBytes: Int, _ core: inout RaftCore, _ effects: inout RaftEffects
    ) {
        isFetching = true
        _ = core.requestEntries(
            from: index, upTo: core.commit, maxBytes: maxBytes, effects: &effects)
    }

    /// Stops waiting for the entries that are being read back.
    public mutating func cancelFetch() {
        isFetching = false
        fetched = nil
    }

    /// See `Replica.applyFetched`.
    mutating func finish(
        _ fetch: LogFetch, _ records: Span<UInt8>?, isLeader: Bool, hasState: Bool,
        _ core: borrowing RaftCore, _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) -> String? {
        isFetching = false
        guard let records else {
            // A snapshot was installed in the meantime and covers these entries.
            if fetch.from < core.log.firstIndex { return nil }
            // The next `apply` requests them again.
            failedFetches += 1
            guard failedFetches >= ReplicationLimits.fetchAttemptsMax else { return nil }
            return "committed entries of \(state.group) cannot be read back"
        }
        failedFetches = 0
        return apply(records, isLeader: isLeader, hasState: hasState, core, &state, &delivery)
    }

    private mutating func apply(
        _ records: Span<UInt8>, isLeader: Bool, hasState: Bool, _ core: borrowing RaftCore,
        _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) -> String? {
        isFetching = false
        var entries = EntryRecords(records)
        do throws(DecodeError) {
            while let entry = try entries.next() {
                if let tier = state.tier, entry.index == state.applied + 1, hasState,
                    loadAhead.scan(records, tier, isLeader: isLeader, core, state)
                {
                    fetched = SharedBytes(ByteBuffer(copying: records))
                    isFetching = true
                    break
                }
                if hasState { apply(entry, core, &state, &delivery) }
            }
        } catch {
            return "committed entries of \(state.group) are damaged: \(error)"
        }
        return nil
    }

    private mutating func apply(
        _ entry: borrowing EntryView, _ core: borrowing RaftCore, _ state: inout ReplicatedState,
        _ delivery: inout Delivery
    ) {
        guard state.failure == nil, !Self.isPaused(state, delivery),
            entry.index == state.applied + 1, entry.index <= core.commit
        else { return }
        guard entry.term == core.log.term(at: entry.index) else {
            state.failure =
                "entry \(entry.index) of \(state.group) in the log on disk is of term \(entry.term), and not the one that is committed"
            return
        }
        loggedBytes += entry.payload.count + ReplicationLimits.entryLogOverhead
        state.apply(
            kind: entry.kindRaw, version: entry.version, index: entry.index, payload: entry.payload,
            &delivery)
    }
}
