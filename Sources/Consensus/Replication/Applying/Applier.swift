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
    public internal(set) var lag = ApplyLag()
    /// A follower's backpressure: nothing is applied until the image in progress has advanced.
    public var awaitsImage = false
    /// More entries are committed than one turn may apply.
    var hasMoreToApply = false
    /// Slow commands have used up this replica's time, or it has completed a suspended entry. Nothing is applied before the next
    /// `Replica.endTurn`, so that reads and snapshots find the state between two entries.
    var hasYielded = false
    /// The last image had no memory for old values. Nothing is applied during the next one, so that it needs none.
    public internal(set) var pausesForImage = false
    var loadAhead = LoadAhead()
    /// Committed entries are being read back from disk.
    private var isReading = false
    /// How often the fetch has failed in a row.
    private var failedFetches = 0
    /// Entries that were read back from disk, and are not applied yet: the results of two fetches at most.
    private var fetched: [Fetched] = []
    /// The flushes up to this entry were reported, or were in the log at the start.
    private var reportedFlushes: LogIndex
    /// The last entry of the log at the start.
    let replayEnd: LogIndex
    private var scratch = ByteBuffer()

    private struct Fetched {
        let records: SharedBytes
        /// The index after their last entry.
        let end: LogIndex
        /// The bytes that have been applied.
        var offset = 0
    }

    var isFetching: Bool { isReading || !fetched.isEmpty }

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
    ///
    /// - Parameter sliceBytes: how much of the fetched entries to apply at once, counting their `writeWork`; at least one entry.
    mutating func apply(
        _ allowance: inout ApplyAllowance, sliceBytes: Int, isLeader: Bool,
        _ core: borrowing RaftCore,
        _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) -> LogIndex? {
        if pausesForImage || awaitsImage, state.context.keyspace.isImaging { return nil }
        if hasYielded {
            hasMoreToApply = state.applied < core.commit
            return nil
        }
        let tier = state.tier
        if !fetched.isEmpty {
            if let tier, loadAhead.holds(state.applied + 1, tier, isLeader: isLeader) { return nil }
            if allowance.takeFetchedSlice() {
                applyFetched(bytes: sliceBytes, isLeader: isLeader, core, &state, &delivery)
            }
            if let next = fetched.last?.end {
                hasMoreToApply = true
                // The next fetch overlaps with applying this one.
                let readsAhead =
                    !isReading && fetched.count == 1 && next > state.applied && next <= core.commit
                    && next >= core.log.firstIndex && next < core.log.firstInMemory
                return readsAhead ? next : nil
            }
        }
        while state.failure == nil, !Self.isPaused(state, delivery) {
            if let tier, loadAhead.scanLog(tier, isLeader: isLeader, core, state) { return nil }
            guard state.applied < core.commit else { break }
            if hasYielded
                || state.context.reply.bytes.count > Self.undeliveredBytesMax
                    && !delivery.replies.isEmpty
            {
                hasMoreToApply = true
                break
            }
            let next = state.applied + 1
            var work = scratch.take()
            let found = Self.copyEntry(
                core.log, at: next, into: &work, isCatchingUp: core.isBehindLeader,
                allowance: &allowance)
            guard case .copied(let kind, let version) = found else {
                scratch = work
                hasMoreToApply = found == .mustWait
                return hasMoreToApply || isFetching ? nil : next
            }
            let workBefore = state.context.writeWork
            apply(kind: kind, version: version, work.readable, &state, &delivery)
            allowance.spend(state.context.writeWork - workBefore)
            work.removeAll()
            scratch = work
        }
        return nil
    }

    /// Applies the next entry, or as much of it as `delivery.time` allows.
    private mutating func apply(
        kind: UInt8, version: UInt8, _ payload: Span<UInt8>, _ state: inout ReplicatedState,
        _ delivery: inout Delivery
    ) {
        let wasSuspended = state.suspension != nil
        if !wasSuspended { loggedBytes += payload.count + ReplicationLimits.entryLogOverhead }
        state.apply(
            kind: kind, version: version, index: state.applied + 1, payload: payload, &delivery)
        if wasSuspended || delivery.time.isUsedUp { hasYielded = true }
    }

    private enum Lookup: Equatable {
        case copied(kind: UInt8, version: UInt8)
        case notInMemory, mustWait
    }

    /// Copies an entry's payload, so that the log and the state are not borrowed at once.
    private static func copyEntry(
        _ log: borrowing RaftLog, at index: LogIndex, into work: inout ByteBuffer,
        isCatchingUp: Bool,
        allowance: inout ApplyAllowance
    ) -> Lookup {
        guard let entry = log.entry(at: index) else { return .notInMemory }
        // A fragment is only appended to the others, which takes as long as executing a fraction of its bytes.
        let isFragment = entry.kindRaw == EntryKind.fragment.rawValue
        let divisor =
            isFragment
            ? ApplyAllowance.fragmentDivisor : isCatchingUp ? ApplyAllowance.catchUpDivisor : 1
        guard allowance.take(entry.payload.count / divisor) else { return .mustWait }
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
        isReading = true
        _ = core.requestEntries(
            from: index, upTo: core.commit, maxBytes: maxBytes, effects: &effects)
    }

    /// Stops waiting for the entries that are being read back.
    public mutating func cancelFetch() {
        isReading = false
        fetched = []
    }

    /// Takes the result of `fetch`: the entries before `end`, or nil if they could not be read. Returns false if that has
    /// failed too often.
    mutating func finish(
        _ fetch: LogFetch, _ records: SharedBytes?, end: LogIndex, _ core: borrowing RaftCore
    ) -> Bool {
        isReading = false
        guard let records else {
            // A snapshot was installed in the meantime and covers these entries.
            if fetch.from < core.log.firstIndex { return true }
            // The next `apply` requests them again.
            failedFetches += 1
            return failedFetches < ReplicationLimits.fetchAttemptsMax
        }
        failedFetches = 0
        fetched.append(Fetched(records: records, end: end))
        return true
    }

    private mutating func applyFetched(
        bytes: Int, isLeader: Bool, _ core: borrowing RaftCore,
        _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) {
        let (records, start) = (fetched[0].records, fetched[0].offset)
        let rest = records.span.extracting(start...)
        var entries = EntryRecords(rest)
        let workBefore = state.context.writeWork
        do throws(DecodeError) {
            while entries.offset + state.context.writeWork - workBefore < bytes,
                state.failure == nil, !Self.isPaused(state, delivery), !hasYielded,
                let entry = try entries.next()
            {
                // The state may have been replaced since the fetch began.
                guard entry.index <= min(state.applied + 1, core.commit) else {
                    return fetched = []
                }
                if entry.index > state.applied {
                    if let tier = state.tier,
                        loadAhead.scan(rest, tier, isLeader: isLeader, core, state)
                    {
                        return
                    }
                    apply(entry, core, &state, &delivery)
                    if state.suspension != nil { return }
                }
                fetched[0].offset = start + entries.offset
            }
        } catch {
            state.failure = "committed entries of \(state.group) are damaged: \(error)"
        }
        if fetched[0].offset == records.count { fetched.removeFirst() }
    }

    private mutating func apply(
        _ entry: borrowing EntryView, _ core: borrowing RaftCore, _ state: inout ReplicatedState,
        _ delivery: inout Delivery
    ) {
        guard entry.term == core.log.term(at: entry.index) else {
            state.failure =
                "entry \(entry.index) of \(state.group) in the log on disk is of term \(entry.term), and not the one that is committed"
            return
        }
        apply(kind: entry.kindRaw, version: entry.version, entry.payload, &state, &delivery)
    }
}
