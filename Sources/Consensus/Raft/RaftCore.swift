public import Bytes
internal import DequeModule

/// One Raft group on one node, as a pure state machine. The terms are those of the Raft paper
/// (Ongaro, Ousterhout 2014); "thesis" is Ongaro's.
///
/// Every call takes the current time and the node's `PairLiveness`, changes this value, and adds
/// the work to be done to `RaftEffects`. The core has no clock and no thread, and its only
/// randomness comes from a seed. How a host drives it:
///
/// 1. During a turn it calls `receive`, `propose`, `durable`, `fetched`, `tick` (when
///    `nextDeadline` has passed), `beginReadRound` and so on, in any order.
/// 2. At the end of the turn it calls `endTurn` of every group that it called in the turn, and
///    takes the effects: `io` goes into the log batch in order, `messages` go to the peers. All
///    durable operations of a turn come out of `endTurn`, at most one of each kind, in this order:
///    hard state, start of the log, truncation, append. So any prefix that a torn batch leaves is
///    consistent.
/// 3. When a batch is durable it calls `durable(upTo:)` with the last ticket in it.
/// 4. It applies entries up to `commit`. It reads them from `log`, or through a fetch if they were
///    evicted.
/// 5. Snapshots have rules of their own: see `RaftCore+Compaction.swift` for this replica's log and
///    `RaftCore+SnapshotTransfer.swift` for a leader's followers.
///
/// Roles; each arrow names the function that makes the transition:
///
///     follower --becomePreCandidate--> preCandidate --campaign--> candidate --becomeLeader--> leader
///        ^            |                     |                        |                          |
///        |            +-----campaign (TimeoutNow)--------------------+                          |
///        +---------follow, learn, receiveVote-------------------------+-----------stepDown------+
///
/// What must be durable before a message is sent:
/// - A vote request or a granted vote is sent once the term, the vote and the whole log that it
///   refers to are durable (S8). Only then does the candidate count its own vote.
/// - An append reply acknowledges the smaller of two indexes: what is durable here, and what is
///   known to match the leader's log.
/// - The leader counts itself in `durable`; a group of one takes the same path (S9).
///
/// Numbered invariants, in addition to those of `RaftLog`, `Progress` and `PairLiveness`:
///  R1  `commit <= log.lastIndex`. Entries up to `commit` are never truncated and `commit` never
///      decreases, except on a replica that was overtaken (`RaftCore+Overtaking.swift`).
///  R2  `durableIndex <= submittedIndex <= log.lastIndex`. A truncation lowers the first two at
///      once and clamps the completions still in progress, so the completion of a replaced entry
///      never counts (S6 a, b).
///  R3  A term has at most one leader. Seeing a second one crashes the process (NuRaft 531).
///  R4  A leader commits only entries of its own term by counting replicas (paper, 5.4.2).
///  R5  Read rounds increase for the life of this value. A confirmation counts only in the term in
///      which the round began (S1).
///  R6  `log.firstIndex - 1 <= commit`: the log begins after a durable snapshot of committed
///      entries.
///  R7  A follower acknowledges only what an append of this term's leader proved to match: both
///      logs hold an entry with the same index and term, or the append reaches the start of this
///      log. A commit here proves nothing about the leader's log: the leader may have been deposed
///      before that commit.
///  R8  A replica without a state (`needsSnapshot`) follows and tells its leader so. It does not
///      campaign, takes no entries and acknowledges none. It votes only if its log is known to be
///      whole.
///  R9  A replica that may lack entries which it acknowledged (`!isLogWhole`) neither votes nor
///      campaigns until it has acknowledged to a leader everything that it may have acknowledged
///      before.
///  R10 The members in force are those of the newest membership entry in the log, or those that the
///      replica started with. Every quorum is a majority of each of their sets of voters.
///  R11 A replica votes only while its own log lists it as a member, and campaigns only while its
///      log lists it as a voter. Any membership in force from the commit index on will do, if it is
///      newer than the replica's last removal. The replica does vote for, and follow, nodes that
///      its log does not list: they may have newer entries.
public struct RaftCore: ~Copyable {
    public let configuration: RaftConfiguration
    /// The members in force (R10).
    public internal(set) var members: GroupMembers
    /// The newest members known to be committed.
    public internal(set) var committedMembers: GroupMembers
    var history: MembersHistory
    /// The other members in force, ascending, and the voter sets that each belongs to.
    var peers: [NodeID] = []
    var halves: [Halves] = []
    /// The voter sets that this replica belongs to.
    var ownHalves: Halves = []
    var generator: SeededGenerator
    /// Nodes that cannot serve as leaders. They may be elected, but only one of them transfers leadership to another.
    public var witnesses: [NodeID] = []

    // Hard state; durable once this turn's operations are.
    public internal(set) var term: Term
    public internal(set) var vote: NodeID?
    public internal(set) var log: RaftLog

    public internal(set) var role = RaftRole.follower
    /// The leader of `term`, if known; nil while looking for one.
    public internal(set) var leader: NodeID?
    /// Everything up to here is committed. Not persisted: a restart begins at the end of the
    /// snapshot.
    public internal(set) var commit: LogIndex
    /// The state is lost; only a snapshot from a leader can restore it (R8).
    public internal(set) var needsSnapshot = false
    /// The cluster has committed other entries than this replica: see `RaftCore+Overtaking.swift`.
    /// Cleared by `install`.
    public internal(set) var isOvertaken = false
    /// Only the state was lost, not the log. Such a replica may vote, because a vote depends only
    /// on the log.
    var votesWithoutState = false
    /// Whether the log holds all that this replica ever acknowledged (R9).
    public internal(set) var isLogWhole = true
    /// Number of appends that contradicted entries committed here, for INFO. A few come from
    /// deposed leaders that do not know it yet. Many mean that the replicas' histories have
    /// diverged; see `isOvertaken`.
    public internal(set) var contradictions: UInt64 = 0
    /// Why this replica campaigned last.
    public internal(set) var electionReason = ElectionReason.none
    /// A muted replica takes no part in the group: it drops messages, never votes and never
    /// campaigns. For a node that must not speak yet (genesis) or must not speak any more
    /// (corruption).
    public internal(set) var isMuted = false

    // Durability.
    var durability: Durability
    /// Messages that wait for their ticket to become durable.
    var held = Deque<Held>()
    /// How many messages at the end of `held` were queued in this turn and have no ticket yet.
    var heldThisTurn = 0

    // Follower.
    /// The leader of this term and what was promised to it; set by its first append.
    var followed: Followed?
    /// This log matches that of this term's leader up to here.
    var verified: LogIndex = 0
    /// The last index acknowledged to this term's leader.
    var acknowledged: LogIndex = 0
    var roundSeen: UInt64 = 0
    var replyOwed = false
    /// A probe is outstanding, or the link to the leader broke since its last message.
    public internal(set) var doubtsLeader = false
    /// When to ask a quiet leader whether it still leads.
    var probeAt = Instant.distantFuture

    // Election.
    /// After a restart this replica neither votes nor campaigns until then (L5).
    private(set) var silentUntil: Instant
    /// The highest commit index that the leader has reported.
    var leaderCommit: LogIndex = 0
    var electionDeadline: Instant
    /// Until then this replica grants no pre-vote to others, so that the election in which it voted
    /// has time to succeed. Nil once it did, or without an election.
    var electionEnd: Instant?
    /// The term in which this replica has last let a peer campaign first, because its own node was warming up.
    var yieldedTerm: Term?
    /// When this replica last campaigned, voted or learned of a new term; nil once it knows the winner.
    var electionStep: Instant?
    /// Random part of the election timeout while following.
    var jitter = Interval(nanoseconds: 0)
    var slack = Slack()
    /// The peers that granted this candidate a vote or pre-vote.
    var granted: [NodeID] = []
    /// The reason for the next campaign.
    var pendingReason = ElectionReason.start
    /// Nodes whose links are down, members or not.
    var downLinks: [NodeID] = []
    /// This replica is no longer a member: a peer said so, or the removal was committed here.
    public internal(set) var isRemoved = false
    /// The newest committed entry as of which this replica is known not to be a member.
    var removedAsOf: LogIndex?
    /// Its removal is committed, but it has not given up leadership yet.
    var mustLeave = false

    // Leader.
    var progress: [Progress] = []
    /// The first entry of this leader's term.
    public internal(set) var termStartIndex: LogIndex = 0
    var electedAt = Instant(nanoseconds: 0)
    /// See `limitCommit`.
    public internal(set) var commitLimit = LogIndex.max
    /// See `pauseCommit`.
    public internal(set) var isCommitPaused = false
    /// Bytes of the records after `commit`.
    public internal(set) var uncommittedBytes = 0
    var transfer: Transfer?
    /// The membership change that this leader began or took over.
    var change: Change?
    /// When to check the progress of new voters again.
    var changeCheckAt = Instant.distantFuture
    /// L4: a TimeoutNow was sent in this term.
    var leaseVoid = false
    /// The latest lease end that `leaseEnd` returned. It stays valid while this replica leads and
    /// transfers no leadership, so a read needs one comparison and no lock. Invariant: `.min` in
    /// any other role, from the start of a transfer, and for the rest of a term in which a
    /// TimeoutNow was sent.
    var knownLeaseEnd = Instant(nanoseconds: .min)
    var quorumCheckAt = Instant.distantFuture
    /// The newest read round that was begun (R5).
    var round: UInt64 = 0
    /// The newest round has not been sent yet, so reads can still join it.
    var roundOpen = false
    /// When to send the unconfirmed rounds to all followers.
    var roundFallbackAt = Instant.distantFuture
    var notices = DeferredNotices()
    public internal(set) var confirmedReadRound: UInt64 = 0

    // Fetches.
    var lastFetch: UInt64 = 0
    var staging = Staging()
    private let addressOnly = AddressOnly()

    struct Held: Sendable {
        var ticket: IOTicket
        var outbound: RaftOutbound
    }

    struct Followed: Sendable {
        let leader: NodeID
        /// The boot number of the leader's process when its newest append arrived.
        var boot: UInt64?
        /// The follow epoch quoted last; nil if none was.
        var quoted: UInt64?
        /// The leader itself gave up the term.
        var gone = false
        let since: Instant
    }

    struct Transfer: Sendable {
        let target: NodeID
        let deadline: Instant
        var resendAt: Instant?
    }

    /// A membership change in progress, as its leader sees it.
    struct Change: Sendable {
        /// When to give up if the new voters have not caught up.
        var deadline: Instant
        /// Why the change was given up. Set while the entry that undoes it waits for its commit.
        var failure: ChangeFailure?
    }

    /// Creates a replica from what its log on disk holds.
    ///
    /// - Parameter seed: for the random timeouts; different for every group and node.
    public init(
        _ configuration: RaftConfiguration, restored: consuming RestoredGroup, seed: UInt64,
        now: Instant
    ) {
        let initial = GroupMembers(voters: configuration.members)
        invariant(initial.voters.count == configuration.members.count, "a member named twice")
        invariant(initial.voters.count <= Limits.membersMax, "too many members")
        invariant(
            configuration.appendBytesMax <= Limits.recordBytesMax, "appends larger than a frame")
        // No invariant may mention `self` before all of it is set: its autoclosure would capture a
        // half initialised value, and the optimiser (6.3.1) then releases fields that were never
        // set.
        let restoredTerm = restored.term
        let restoredVote = restored.vote
        let isFresh = restored.directoryWasEmpty
        let restoredLog = RaftLog(restored: restored, chunkBytes: configuration.logChunkBytes)
        let lastIndex = restoredLog.lastIndex
        let firstIndex = restoredLog.firstIndex
        let snapshotIndex = restored.snapshotIndex
        let snapshotTerm = restored.snapshotTerm
        let restoredHistory = MembersHistory(
            initial: initial, restored: restored, log: restoredLog)
        let restoredMembers = restoredHistory.newest
        // A group of one may have had more members before.
        let wasAlwaysAlone =
            restoredHistory.base == initial && restoredHistory.changes.isEmpty
            && initial.isAlone(configuration.id)
        self.configuration = configuration
        history = restoredHistory
        members = restoredMembers
        committedMembers = restoredHistory.base
        generator = SeededGenerator(seed: seed)
        term = restoredTerm
        vote = restoredVote
        log = restoredLog
        commit = firstIndex - 1
        durability = Durability(term: restoredTerm, vote: restoredVote, lastIndex: lastIndex)
        let mayHavePromised = !isFresh && !wasAlwaysAlone
        silentUntil =
            mayHavePromised
            ? now + (configuration.restartSilence ?? configuration.electionTimeout)
            : Instant(nanoseconds: .min)
        electionDeadline = now
        if !wasAlwaysAlone {
            electionDeadline = now + configuration.electionTimeout + randomUpTo(2)
        }
        // This covers a damaged log that repair made begin right after the snapshot.
        if snapshotIndex + 1 >= firstIndex { startFrom(snapshotIndex, snapshotTerm) }
        invariant(term >= log.lastTerm, "the log has an entry above the current term")
        members = history.newest
        committedMembers = history.asOf(commit)
        arrangePeers()
    }

    // MARK: What a host asks

    public var lastIndex: LogIndex { log.lastIndex }
    /// Everything up to here is durable at this node.
    public var durableIndex: LogIndex { durability.index }
    public var isLeader: Bool { role == .leader }
    /// Whether a leadership transfer is in progress.
    public var isTransferring: Bool { transfer != nil }
    /// Whether this leader has committed an entry of its own term. Before that it does not know
    /// what is committed, and serves no reads (S3).
    public var committedInTerm: Bool { role == .leader && commit >= termStartIndex }

    /// When this replica became leader; nil while it does not lead.
    public var leadsSince: Instant? { role == .leader ? electedAt : nil }

    /// What this leader knows about its followers, in the order of their ids; empty on other
    /// replicas.
    public var followers: [FollowerStatus] {
        progress.map {
            let state: FollowerStatus.State =
                switch $0.state {
                case .probe: .probe
                case .replicate: .replicate
                case .snapshot: .snapshot
                }
            return FollowerStatus(
                id: $0.id, state: state, match: $0.match, next: $0.next,
                inflightBytes: $0.inflightBytes, repliedAt: $0.repliedAt, isLinked: $0.linkUp,
                isVoter: members.isVoter($0.id), isReader: members.isReader($0.id))
        }
    }

    /// Keeps this replica from voting and campaigning until `instant`: its log may lack entries
    /// that it has acknowledged (the machine went down with `appendfsync everysec|no`).
    public mutating func silence(until instant: Instant) {
        silentUntil = max(silentUntil, instant)
        electionDeadline = max(electionDeadline, silentUntil)
    }

    /// Ends what `silence` began; a promise made before the restart still counts.
    public mutating func endSilence(now: Instant, startedAt: Instant) {
        let promised = startedAt + (configuration.restartSilence ?? configuration.electionTimeout)
        silentUntil = promised
        electionDeadline = max(now, promised) + configuration.electionTimeout + randomUpTo(2)
    }

    /// Whether this follower has everything that the cluster had committed when the leader last
    /// reported. It must have an entry of the leader's own term: before that is committed, a leader
    /// does not know what earlier terms committed (paper, 5.4.2).
    public var isCaughtUp: Bool {
        !needsSnapshot && isLogWhole && leader != nil && leaderCommit > 0 && commit >= leaderCommit
            && durableIndex >= commit && log.term(at: commit) == term
    }

    /// Whether this follower still has to receive entries that its leader has committed.
    public var isBehindLeader: Bool { commit < leaderCommit && role != .leader }

    /// Stops or resumes taking part; see `isMuted`. A leader that is muted steps down first.
    public mutating func setMuted(_ muted: Bool, now: Instant, effects: inout RaftEffects) {
        guard muted != isMuted else { return }
        if muted {
            if role == .leader { stepDown(now: now, effects: &effects) }
            if role != .follower { setRole(.follower, effects: &effects) }
            setLeader(nil, effects: &effects)
        } else {
            electionDeadline = max(now, silentUntil) + randomUpTo(2)
        }
        isMuted = muted
    }

    /// Drops the oldest entries from memory until at most `bytes` remain. Entries that are not
    /// applied, not committed or not durable stay.
    public mutating func evictLog(toBytes bytes: Int, applied: LogIndex) {
        log.evict(toBytes: bytes, keeping: min(applied, commit, durability.index) + 1)
    }

    // MARK: Shared helpers

    /// A random time below electionTimeout / `divisor`.
    mutating func randomUpTo(_ divisor: Int64) -> Interval {
        let bound = max(configuration.electionTimeout.nanoseconds / divisor, 1)
        return Interval(nanoseconds: Int64(generator.below(UInt64(bound))))
    }

    func position(of peer: NodeID) -> Int? {
        for position in peers.indices where peers[position] == peer { return position }
        return nil
    }

    mutating func setRole(_ role: RaftRole, effects: inout RaftEffects) {
        guard role != self.role else { return }
        self.role = role
        effects.roleChanged = true
    }

    mutating func setLeader(_ leader: NodeID?, effects: inout RaftEffects) {
        guard leader != self.leader else { return }
        self.leader = leader
        effects.leaderChanged = true
    }

    /// Enters a higher term. The caller must have left the old one by the rules of L2 and L3.
    mutating func setTerm(_ term: Term, effects: inout RaftEffects) {
        invariant(term > self.term, "terms only rise")
        invariant(role != .leader, "a leader steps down before it leaves its term")
        self.term = term
        vote = nil
        electionEnd = nil
        followed = nil
        verified = 0
        acknowledged = 0
        roundSeen = 0
        replyOwed = false
        probeAt = .distantFuture
        setLeader(nil, effects: &effects)
        effects.roleChanged = true
    }

    func send(_ body: RaftMessage.Body, to peer: NodeID, effects: inout RaftEffects) {
        effects.messages.append(
            RaftOutbound(to: peer, message: RaftMessage(term: term, body: body)))
    }

    /// Holds a message back until everything that this turn writes is durable.
    mutating func sendWhenDurable(_ body: RaftMessage.Body, to peer: NodeID) {
        held.append(
            Held(
                ticket: .max,
                outbound: RaftOutbound(to: peer, message: RaftMessage(term: term, body: body))))
        heldThisTurn += 1
    }
}
