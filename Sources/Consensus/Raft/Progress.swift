public import Bytes
internal import DequeModule

/// What a leader knows about one follower, and what is on its way to it.
///
///     probe --handleAccepted--> replicate --handleRejected, linkUp, retransmit--> probe
///     probe, replicate --needSnapshot (what is next lies before the log's start)--> snapshot
///     snapshot --snapshotInstalled, snapshotFailed, linkUp--> probe
///     snapshot --handleAccepted (the follower turns out to have what was missing)--> replicate
///
/// In `probe` one append at a time is in flight, to find where the logs diverge. In `replicate`
/// appends are pipelined up to a window of bytes. In `snapshot` no entries are sent; read rounds
/// and whatever else needs a reply travel in appends that say nothing about the log (`sendNotice`).
///
/// Invariant: `match < next`. In `replicate` all of `match + 1 ..< next` is in flight, or accepted
/// but not yet durable at the follower. In `snapshot` nothing is in flight.
struct Progress: Sendable {
    enum State: Equatable, Sendable {
        case probe
        case replicate
        case snapshot
    }

    let id: NodeID
    var state = State.probe
    /// Up to here the follower's log is durable and matches this leader's log.
    var match: LogIndex = 0
    /// The next entry to send.
    var next: LogIndex
    /// Appends that were sent in `replicate` and are not acknowledged: last index and bytes of
    /// each.
    private(set) var inflight = Deque<Sent>()
    private(set) var inflightBytes = 0
    /// The window holds this many times `Limits.inflightMessagesMax` appends.
    var windowScale = 1
    /// In `probe`: a probe is in flight.
    var probeSent = false
    /// In `probe`: the next probe carries no entries, because they may have arrived already.
    var probeEmpty = false
    /// An append should go out this turn even if there is nothing new.
    var heartbeatWanted = false
    /// The commit index that the follower knows once everything sent has arrived.
    var commitSent: LogIndex = 0
    /// The commit index that the follower reported last.
    var commitKnown: LogIndex = 0
    /// Whether new read rounds are sent to this follower.
    var getsRounds = true
    var roundSent: UInt64 = 0
    var roundAcknowledged: UInt64 = 0
    /// The follow epoch quoted in this term; 0 before the first reply.
    var followEpoch: UInt64 = 0
    /// When the leader began to wait for a reply that it needs; nil if it needs none.
    var waitingSince: Instant?
    /// When the follower replied last in this term.
    var repliedAt: Instant?
    /// Whether messages can reach the follower, as far as the host said.
    var linkUp: Bool
    /// The fetch of old entries in progress for this follower.
    var fetch: UInt64?
    /// After a failed fetch: do not try again before this.
    var fetchNotBefore: Instant?
    /// In `snapshot`: the host was asked to send one.
    var snapshotAsked = false
    /// The host failed to deliver a snapshot; wait a while before asking for another.
    var snapshotFailed = false
    var snapshotNotBefore: Instant?
    /// The follower said that its log may lack entries.
    var recovery: Recovery?
    /// The follower can use only a snapshot that ends here or later.
    var snapshotFloor: LogIndex = 0
    /// In `snapshot`: the log has entries up to here that are not to be sent.
    var skippedUpTo: LogIndex = 0
    /// How a learner that is to become a voter catches up.
    var catchUp: CatchUp?
    /// The leader's last entry when it began to track this follower.
    let backlogEnd: LogIndex
    /// Bytes of entries up to `backlogEnd` that this turn may still send; nil for no limit.
    var allowance: Int?
    /// Bytes sent under an allowance that the host has not been told of.
    var throttledBytes = 0

    struct Sent: Sendable {
        var last: LogIndex
        var bytes: Int
        /// When it was sent; the distant past for what a search found at the follower.
        var at = Instant(nanoseconds: .min)
    }

    /// A follower that can no longer vouch for what it acknowledged.
    struct Recovery: Sendable {
        /// The boot number of the process that said so.
        var boot: UInt32
        /// The follower cannot have acknowledged anything after this entry to this leader before.
        var upTo: LogIndex
        /// It has acknowledged everything up to `upTo` again.
        var isOver = false
    }

    /// Rounds of catching up (thesis, 4.2.1). A round ends when the follower has what the leader
    /// had when the round began.
    struct CatchUp: Sendable {
        /// The last entry that the current round must deliver.
        var upTo: LogIndex
        var began: Instant
        /// The last complete round took at most an election timeout, and the current one has not
        /// taken longer so far.
        var isQuick = false
    }

    init(id: NodeID, next: LogIndex, linkUp: Bool) {
        self.id = id
        self.next = next
        backlogEnd = next - 1
        self.linkUp = linkUp
    }

    /// Whether everything that the follower acknowledged counts, so that it may vote by its log.
    var vouchesForLog: Bool { recovery?.isOver ?? true }

    /// Whether the window has space for another append.
    func hasCapacity(bytesMax: Int) -> Bool {
        inflightBytes < bytesMax && inflight.count < Limits.inflightMessagesMax * windowScale
    }

    /// Records that entries up to `last` were sent.
    mutating func sent(last: LogIndex, bytes: Int, now: Instant) {
        invariant(last >= next, "sent backwards")
        inflight.append(Sent(last: last, bytes: bytes, at: now))
        inflightBytes += bytes
        next = last + 1
    }

    /// Records that the follower has everything up to `match` on disk, which opens its window.
    mutating func acknowledge(_ match: LogIndex) {
        self.match = max(self.match, match)
        next = max(next, self.match + 1)
        while let first = inflight.first, first.last <= self.match {
            inflightBytes -= first.bytes
            inflight.removeFirst()
        }
    }

    /// The search is over: the logs agree up to `verified`. `bytes`: the size of the records after
    /// `match` up to there.
    mutating func beginReplicating(verified: LogIndex, bytes: Int) {
        state = .replicate
        probeSent = false
        clearWindow()
        next = verified + 1
        if verified > match {
            inflight.append(Sent(last: verified, bytes: bytes))
            inflightBytes = bytes
        }
    }

    /// Treats everything in flight as lost and begins again after what is durable. A search in
    /// progress continues where it is.
    mutating func restart() {
        if state == .replicate {
            state = .probe
            next = match + 1
            // The entries have most likely arrived: ask before sending them again.
            probeEmpty = true
        }
        clearWindow()
        probeSent = false
        roundSent = roundAcknowledged
        commitSent = min(commitSent, commitKnown)
    }

    /// The next entry that the follower needs lies before this log's start, or costs too much to read.
    mutating func needSnapshot() {
        guard state != .snapshot else { return }
        state = .snapshot
        snapshotAsked = false
        skippedUpTo = 0
        probeSent = false
        probeEmpty = false
        clearWindow()
        // A follower that has only refused appends has not quoted its epoch, so no lease counts it
        // yet.
        if followEpoch == 0 { heartbeatWanted = true }
    }

    /// Begins a new search at `next`. `empty`: without entries, because they may have arrived
    /// already.
    mutating func search(from next: LogIndex, empty: Bool) {
        invariant(next > match, "searched below the match")
        state = .probe
        self.next = next
        probeSent = false
        probeEmpty = empty
        clearWindow()
    }

    /// The follower lacks what it acknowledged. Only what it acknowledges from now on counts.
    mutating func forgetMatch(commitKnown: LogIndex) {
        match = 0
        self.commitKnown = commitKnown
        commitSent = min(commitSent, commitKnown)
    }

    /// Clears the window; what was in it is sent again or known to have arrived.
    mutating func clearWindow() {
        inflight.removeAll(keepingCapacity: true)
        inflightBytes = 0
    }

    /// Whether this leader is waiting for a reply. `commit`: the leader's commit index.
    func isWaiting(commit: LogIndex) -> Bool {
        probeSent || !inflight.isEmpty || roundAcknowledged < roundSent
            || commitKnown < min(commit, match)
    }

    func checkInvariants(lastIndex: LogIndex, inflightMax: Int) {
        invariant(match < next, "next entry at or before the match")
        invariant(match <= lastIndex, "a match beyond the leader's log")
        invariant(next <= lastIndex + 1, "next entry beyond the leader's log")
        var bytes = 0
        var last = match
        for sent in inflight {
            invariant(sent.last > last, "the window is out of order")
            last = sent.last
            bytes += sent.bytes
        }
        invariant(last < next, "the window holds what was not sent")
        invariant(bytes == inflightBytes, "bytes in flight are miscounted")
        invariant(
            inflight.count <= Limits.inflightMessagesMax * Limits.windowScaleMax,
            "too many appends in flight")
        invariant(
            state != .snapshot || inflight.isEmpty && !probeSent,
            "entries are on their way to a follower that needs a snapshot")
    }
}

/// What a leader knows about one follower; for INFO and the choice of a successor.
public struct FollowerStatus: Sendable, Equatable {
    public enum State: String, Sendable {
        case probe, replicate, snapshot
    }

    public let id: NodeID
    public let state: State
    /// Durable at the follower up to here.
    public let match: LogIndex
    /// The next entry to send.
    public let next: LogIndex
    /// Bytes of records that were sent but not acknowledged.
    public let inflightBytes: Int
    /// When the follower last replied in this term.
    public let repliedAt: Instant?
    /// Whether messages can reach the follower.
    public let isLinked: Bool
    /// Whether it is a voter; otherwise it is a learner.
    public let isVoter: Bool
    /// Whether it is a learner that is not about to become a voter.
    public let isReader: Bool
}
