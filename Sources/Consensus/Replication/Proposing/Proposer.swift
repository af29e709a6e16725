public import Bytes
internal import Commands
internal import Raft
internal import Slots
internal import Store

/// Forms a leader's entries, and tracks those in flight. Every entry of the group goes through `propose`.
///
/// A new entry may follow one that is still uncommitted. With only one entry in flight, many groups handle fewer writes.
public struct Proposer: ~Copyable {
    /// Commands that wait for the next entry.
    struct Pending: ~Copyable {
        var runs = ByteBuffer()
        /// Some of them run scripts, or have undecided conditions of WATCH. They must wait until everything proposed
        /// is applied.
        var hasScripts = false
        /// When the oldest of them was queued.
        var queuedAt: Instant?
        /// Another node waits for some of them, or for the waiters in front of them.
        var isAwaitedByPeers = false
    }

    var pending = Pending()
    /// How late followers may learn of the commit of commands that only this node waits for.
    public var commitNoticeDelay = Interval(nanoseconds: 0)
    /// Times of the entries in flight, for INFO.
    public var timeline = WriteTimeline()
    /// The core refused an entry in this turn, so no later one may overtake it.
    private(set) var isRefusing = false
    /// The origins have not been notified of the refusal yet.
    private var mustReportRefusal = false
    /// The last entry that may change keys.
    private(set) var lastChange: LogIndex = 0
    /// The cluster clock at the latest proposal.
    private(set) var newestTime: Int64 = 0
    /// The log time of the newest time entry that this leader has proposed.
    private(set) var timeEntry: Int64 = 0
    /// The last expiry entry; in the system group, the last entry that changes the date. The next one waits until it
    /// is applied.
    private var expiryIndex: LogIndex = 0
    /// The end of the last stall of a peer that this replica has logged as an outage.
    private var loggedStall = Instant(nanoseconds: .min)
    /// Since when the expiry of an etcd lease waits for stalled peers.
    private var expiryHeldSince: Instant?
    /// The last configuration entry, likewise.
    private var configurationIndex: LogIndex = 0
    /// The last entry that closes, reopens, splits or retires the group, likewise.
    private var splitIndex: LogIndex = 0
    /// Reused for the payload of an entry while it is proposed.
    private var scratch = ByteBuffer()

    /// False when the core accepts no entry now.
    ///
    /// - Parameter mustFit: false for entries that belong together with an earlier one.
    @discardableResult
    mutating func propose(
        _ kind: EntryKind, _ payload: Span<UInt8>, mustFit: Bool = true, _ moment: Moment,
        _ core: inout RaftCore, _ effects: inout RaftEffects
    ) -> Bool {
        let proposal = core.propose(
            kind: kind, payload: payload, now: moment.now, liveness: moment.liveness,
            mustFit: mustFit, effects: &effects)
        guard case .appended(let index) = proposal else { return false }
        invariant(index == core.lastIndex, "a new entry is not the last one")
        if kind.changesData { lastChange = index }
        newestTime = max(newestTime, moment.clock ?? 0)
        timeline.proposed(index, queuedAt: pending.queuedAt ?? moment.now, now: moment.now)
        return true
    }

    /// Leadership was gained or lost: earlier entries may never be committed.
    mutating func forgetLeadership() {
        timeline.forget()
        lastChange = 0
        newestTime = 0
        timeEntry = 0
        expiryIndex = 0
        configurationIndex = 0
        splitIndex = 0
    }

    mutating func endTurn() { isRefusing = false }

    // MARK: Commands

    /// Bytes of commands that wait for the next entry.
    public var pendingBytes: Int { pending.runs.count }

    mutating func append(
        _ run: Span<UInt8>, queuedAt: Instant, refusing refusal: GrowthRefusal?,
        _ state: borrowing ReplicatedState
    ) {
        if pending.queuedAt == nil { pending.queuedAt = queuedAt }
        guard let refusal else { return pending.runs.append(run) }
        do throws(DecodeError) {
            let marked = try refusal.mark(run, state)
            pending.runs.append(marked.readable)
        } catch {
            invariantFailed("a checked run cannot be read: \(error)")
        }
    }

    /// Proposes the pending runs as one entry. They are gone even if the core refuses it.
    mutating func proposePending(
        at time: LogTime, seed: UInt64, _ moment: Moment, _ core: inout RaftCore,
        _ effects: inout RaftEffects, _ state: borrowing ReplicatedState
    ) -> Bool {
        var payload = scratch.take()
        invariant(payload.isEmpty, "an entry begins with the rest of another")
        CommandPayload.appendHeader(
            time: time, seed: seed, ceilings: state.ceilings(inTerm: core.term, moment),
            allowance: ReplyRetention.allowance(at: moment), to: &payload)
        payload.append(pending.runs.readable)
        let isTaken = propose(.commands, payload.readable, moment, &core, &effects)
        if isTaken, !pending.isAwaitedByPeers, commitNoticeDelay.nanoseconds > 0 {
            core.deferCommitNotice(by: commitNoticeDelay)
        }
        payload.removeAll(keepingCapacityUpTo: 1 << 20)
        scratch = payload
        dropPending()
        return isTaken
    }

    /// Proposes the entries of a batch. The commands that it has not reached wait for the next one.
    mutating func propose(
        _ batch: borrowing ScriptBatch, _ moment: Moment, _ core: inout RaftCore,
        _ effects: inout RaftEffects
    ) -> Bool {
        var rest = batch.rest()
        rest.append(pending.runs.readable)
        pending.runs = rest
        pending.isAwaitedByPeers = !pending.runs.isEmpty
        // Only a batch can divide them among several entries.
        pending.hasScripts =
            pending.runs.count > ReplicationLimits.batchEntryBytes
            || ScriptBatch.scriptCount(in: pending.runs.readable) > 0
        let queuedAt = exchange(&pending.queuedAt, with: batch.queuedAt)
        for at in batch.entries.entries.indices {
            let (kind, payload) = batch.entries.entries[at]
            guard propose(kind, payload.span, mustFit: false, moment, &core, &effects) else {
                return false
            }
        }
        pending.queuedAt = pending.runs.isEmpty ? nil : queuedAt ?? moment.now
        return true
    }

    mutating func dropPending() {
        pending.runs.removeAll(keepingCapacityUpTo: 1 << 20)
        pending.hasScripts = false
        pending.queuedAt = nil
        pending.isAwaitedByPeers = false
    }

    /// The core accepts no entry: the origins must send everything again.
    mutating func refusePending() {
        dropPending()
        isRefusing = true
        mustReportRefusal = true
    }

    mutating func takeRefusal() -> Bool { exchange(&mustReportRefusal, with: false) }

    /// Logs a fragment of a large command.
    mutating func proposeFragment(
        of command: UInt64, from origin: Origin, offset: UInt64, _ bytes: Span<UInt8>,
        _ moment: Moment, _ core: inout RaftCore, _ effects: inout RaftEffects,
        _ state: borrowing ReplicatedState
    ) -> Bool {
        guard let time = state.logTime(at: moment), !state.isSpeculating else { return false }
        var payload = scratch.take()
        invariant(payload.isEmpty, "a fragment begins with the rest of an entry")
        FragmentPayload.encode(
            time: time, origin: origin, command: command, offset: offset, piece: bytes,
            into: &payload)
        let isTaken = propose(.fragment, payload.readable, moment, &core, &effects)
        payload.removeAll(keepingCapacityUpTo: 1 << 20)
        scratch = payload
        return isTaken
    }

    // MARK: The leader's own entries

    /// Proposes an entry that moves the log's time up to `time`, unless the log is there already or such an entry is in
    /// flight. False when the core refused it.
    @discardableResult
    mutating func proposeTime(
        upTo time: Int64, _ moment: Moment, _ core: inout RaftCore, _ effects: inout RaftEffects,
        _ state: borrowing ReplicatedState
    ) -> Bool {
        // The log's time must not pass that of the script that is running.
        guard !state.isSpeculating else { return false }
        guard max(timeEntry, state.context.keyspace.logTime) < time else { return true }
        guard var next = state.logTime(at: moment) else { return false }
        next.time = time
        guard proposeTime(next, moment, &core, &effects) else { return false }
        timeEntry = time
        return true
    }

    private mutating func proposeTime(
        _ time: LogTime, _ moment: Moment, _ core: inout RaftCore, _ effects: inout RaftEffects
    ) -> Bool {
        var payload = ByteBuffer()
        TimePayload(time: time).encode(into: &payload)
        return propose(.time, payload.readable, moment, &core, &effects)
    }

    /// Logs that the date has changed, in the system group. False when one such entry is in flight, or none can be made.
    mutating func proposeDate(
        ahead: Int64, _ moment: Moment, _ core: inout RaftCore, _ effects: inout RaftEffects,
        _ state: borrowing ReplicatedState
    ) -> Bool {
        guard expiryIndex <= state.applied, var time = state.logTime(at: moment) else {
            return false
        }
        time.ahead = ahead
        guard proposeTime(time, moment, &core, &effects) else { return false }
        expiryIndex = core.lastIndex
        return true
    }

    /// Proposes an entry that deletes due keys, a bounded number at a time. Such an entry is also proposed when the
    /// difference between the date and the log's time has changed: EXPIRETIME is then right though nothing is written.
    mutating func proposeExpiry(
        _ nextExpiry: Int64?, _ moment: Moment, _ core: inout RaftCore,
        _ effects: inout RaftEffects,
        _ state: borrowing ReplicatedState
    ) {
        guard state.group != .system, core.committedInTerm, expiryIndex <= state.applied,
            let time = state.logTime(at: moment)
        else { return }
        let isDue = nextExpiry.map { $0 <= time.time } ?? false
        let heldSince = expiryHeldSince.take() ?? moment.now
        guard isDue || time.ahead != state.context.keyspace.ahead else { return }
        var expiry = ExpirePayload(time: time, atMost: ReplicationLimits.expirePerEntry)
        let stall = state.holdsTenants ? moment.liveness.lastPeerStall : nil
        if let stall {
            // A renewal may be waiting at a stalled peer. Stalls that begin later do not count, or a dead lease could last forever.
            if moment.liveness.isAnyPeerStalled(since: heldSince, now: moment.now),
                state.hasLease(dueBy: time.time)
            {
                expiryHeldSince = heldSince
                return
            }
            if stall > loggedStall { expiry.outageAge = Int((moment.now - stall).milliseconds) }
        }
        var payload = ByteBuffer()
        expiry.encode(into: &payload)
        if propose(.expire, payload.readable, moment, &core, &effects) {
            expiryIndex = core.lastIndex
            loggedStall = stall ?? loggedStall
        }
    }

    /// Settings that affect applied state must come from the log. A leader whose settings differ from the group's
    /// proposes an entry with its own. If the nodes are configured differently, the leader's settings apply.
    mutating func proposeSettings(
        _ wanted: LoggedSettings, _ moment: Moment, _ core: inout RaftCore,
        _ effects: inout RaftEffects, _ state: borrowing ReplicatedState
    ) {
        guard state.group != .system, core.committedInTerm,
            configurationIndex <= state.applied
        else { return }
        let current = state.settings
        // A leader that has missed the end of an import must not let its importer back in.
        var wanted = wanted
        wanted.encodings.importID = max(wanted.encodings.importID, current.encodings.importID)
        guard current != wanted else { return }
        var payload = ByteBuffer()
        wanted.encode(over: current, into: &payload)
        if propose(.configuration, payload.readable, moment, &core, &effects) {
            configurationIndex = core.lastIndex
        }
    }

    /// Proposes an entry that closes, reopens, splits or retires the group, one at a time.
    mutating func proposeSplitStep(
        _ kind: EntryKind, into group: GroupID, at slot: HashSlot, tenants: SlotRange? = nil,
        _ moment: Moment,
        _ core: inout RaftCore, _ effects: inout RaftEffects, _ state: borrowing ReplicatedState
    ) -> Bool {
        // A script must not see its keys vanish.
        guard !state.isSpeculating, hasAppliedSplitEntries(core, state),
            let time = state.logTime(at: moment)
        else { return false }
        var payload = ByteBuffer()
        if kind == .retire {
            RetirePayload(time: time, child: group, term: core.term).encode(into: &payload)
        } else {
            SplitPayload(time: time, group: group, slot: slot, tenants: tenants).encode(
                into: &payload)
        }
        guard propose(kind, payload.readable, moment, &core, &effects) else { return false }
        splitIndex = core.lastIndex
        return true
    }

    /// Whether no entry is in flight that closes, reopens, splits or retires the group, of this leader or an earlier one.
    func hasAppliedSplitEntries(_ core: borrowing RaftCore, _ state: borrowing ReplicatedState)
        -> Bool
    {
        splitIndex <= state.applied && core.log.term(at: state.applied) == core.term
    }

    func checkInvariants(isLeader: Bool) {
        invariant(
            isLeader
                || (timeEntry == 0 && expiryIndex == 0 && configurationIndex == 0
                    && splitIndex == 0),
            "a follower waits for entries that it proposed as leader")
        invariant(
            (pending.queuedAt != nil) == !pending.runs.isEmpty,
            "pending commands have no queue time")
        invariant(!pending.hasScripts || !pending.runs.isEmpty, "scripts wait, and no commands")
        invariant(!mustReportRefusal, "commands were refused, and their origins not notified")
        timeline.checkInvariants()
    }
}

extension ReplicatedState {
    /// The earliest expiry that no transaction holds up, or deadline of a part, in log time.
    var nextExpiry: Int64? {
        let key = context.keyspace.nextExpiry.flatMap { $0 <= transactions.expiryLimit ? $0 : nil }
        return context.keyspace.partsDeadline.map { min($0, key ?? .max) } ?? key
    }
}
