/// One durable operation. All operations of a group form one ordered stream (S10 in
/// `Tests/Simulation/README.md`), and a recovered log is always a prefix of that stream.
public enum RaftIO: Equatable, Sendable {
    /// Term and vote, together.
    case hardState(term: Term, vote: NodeID?)
    /// The log begins after entry `index`, which has `term`; a durable snapshot covers what came
    /// before. With `keepingRest` the entries after `index` stay; without it everything in the log
    /// on disk is void, and the entries after `index` are appended anew. Always synced, whatever
    /// the appendfsync mode. The log of an overtaken replica may begin earlier than before, but
    /// never with `keepingRest`.
    case start(index: LogIndex, term: Term, keepingRest: Bool)
    /// Forget all entries from this index on.
    case truncate(from: LogIndex)
    /// Write these entries; their records are in `RaftCore.log` until the turn's effects are taken.
    case append(ClosedRange<LogIndex>)
}

/// An operation with its position in the group's stream.
public struct TicketedIO: Equatable, Sendable {
    public let ticket: IOTicket
    public let io: RaftIO

    public init(ticket: IOTicket, io: RaftIO) {
        self.ticket = ticket
        self.io = io
    }
}

/// A message to a peer. When `entries` is set, `RaftCore.copyRecords(of:into:)` gives the records
/// that follow it in the frame; call it in the same turn, before anything else happens to the core.
public struct RaftOutbound: Equatable, Sendable {
    public let to: NodeID
    public let message: RaftMessage
    public let entries: ClosedRange<LogIndex>?
    /// Whether the records are those of a `LogFetch` instead of the log in memory.
    let staged: Bool

    init(
        to: NodeID, message: RaftMessage, entries: ClosedRange<LogIndex>? = nil,
        staged: Bool = false
    ) {
        self.to = to
        self.message = message
        self.entries = entries
        self.staged = staged
    }
}

/// A request for entries that are no longer in memory. The host reads them from the log on disk and
/// replies with `RaftCore.fetched`.
public struct LogFetch: Equatable, Sendable {
    public enum Purpose: Equatable, Sendable {
        /// For a follower that needs entries older than those in memory.
        case follower(NodeID)
        /// For this replica's applier.
        case apply
    }

    /// Increases with each fetch of the group; never reused.
    public let id: UInt64
    public let purpose: Purpose
    /// The first entry wanted.
    public let from: LogIndex
    /// The last entry that is useful. The host may return fewer entries, but at least one.
    public let upTo: LogIndex
    /// The most bytes of records that are useful.
    public let maxBytes: Int
}

/// What became of a proposal.
public enum Proposal: Equatable, Sendable {
    /// It is in the leader's log at this index, in the leader's current term.
    case appended(LogIndex)
    /// Certainly not executed: this replica does not lead.
    case notLeader
    /// Certainly not executed: a leadership transfer is in progress. Hold the proposal and try again
    /// when the leader has changed or the transfer has failed.
    case transferring
    /// Certainly not executed: too many bytes are waiting for their commit.
    case overloaded
}

/// Why a membership change was refused. Nothing has changed then.
public enum ChangeRefusal: Error, Equatable, Sendable {
    /// This replica does not lead.
    case notLeader
    /// No entry of this leader's term is committed yet: ask again soon (S11 a).
    case notReady
    /// Leadership is being transferred: ask the next leader.
    case transferring
    /// Another change is in progress.
    case changing
    /// The group would have no voters.
    case noVoters
    /// More voters or members than `Limits` allows.
    case tooManyMembers
    /// The members are already these.
    case unchanged
    /// A majority of the future voters is unhealthy or lags far behind: nothing could be committed
    /// any more.
    case noQuorum
}

/// How a membership change ended that this leader began or took over.
public enum ChangeOutcome: Equatable, Sendable {
    /// The new members are in force.
    case completed
    /// The old members are in force again.
    case failed(ChangeFailure)
}

/// Why a membership change was given up.
public enum ChangeFailure: Equatable, Sendable {
    /// These new voters had not caught up within `RaftConfiguration.catchUpTimeout`.
    case notCaughtUp([NodeID])
    /// The new voters had caught up, but a majority of the future voters was unhealthy or lagged
    /// far behind.
    case noQuorum
    /// `RaftCore.giveUpChange` was called.
    case cancelled
}

/// The current role of a replica.
public enum RaftRole: Equatable, Sendable {
    case follower
    case preCandidate
    case candidate
    case leader
}

/// What made this replica campaign last; for INFO and the log.
public enum ElectionReason: String, Sendable {
    case none
    /// No leader was known since the start.
    case start
    /// The leader's node has been silent for longer than the election timeout.
    case leaderSilent = "leader-silent"
    /// The leader's process restarted.
    case leaderRestarted = "leader-restarted"
    /// The leader said that it stepped down.
    case leaderSteppedDown = "leader-stepped-down"
    /// The leader was asked, and said that it does not lead.
    case leaderDenied = "leader-denied"
    /// The leader transferred leadership to this replica.
    case transfer
    /// An earlier election of this replica found no majority.
    case retry
    /// This replica led before, and stepped down.
    case steppedDown = "stepped-down"
}

/// What the host must do after the calls of one turn. Reused: `removeAll` keeps the memory.
///
/// Handle `io` first and write it into the log batch in order; then `messages` and the rest.
/// Nothing in `messages` has to wait for this turn's `io`: the core holds back what must wait until
/// `RaftCore.durable`.
public struct RaftEffects: Sendable {
    public var io: [TicketedIO] = []
    public var messages: [RaftOutbound] = []
    public var fetches: [LogFetch] = []
    /// Followers that need a snapshot because this leader's log no longer holds what they lack.
    /// Each is named once per need, which ends with `RaftCore.snapshotInstalled`,
    /// `RaftCore.snapshotFailed` or this leadership. If a follower is named again while a transfer
    /// to it is in progress, that transfer should continue.
    public var snapshotsWanted: [NodeID] = []
    /// The role or the term changed, so the reads and proposals of the old leadership are void.
    /// Handle this before anything else in the turn.
    public var roleChanged = false
    /// The known leader changed, or became unknown.
    public var leaderChanged = false
    /// `RaftCore.commit` moved.
    public var commitAdvanced = false
    /// A read round was confirmed.
    public var readRoundConfirmed = false
    /// A leadership transfer failed; proposals are accepted again.
    public var transferFailed = false
    /// The members in force or the committed ones changed: see `RaftCore.members` and
    /// `committedMembers`.
    public var membersChanged = false
    /// The membership change that this leader had in progress is over. Nothing is reported if the
    /// leadership ends first: the next leader continues the change.
    public var changeEnded: ChangeOutcome?
    /// The cluster has committed other entries than this replica (`RaftCore.isOvertaken`), so its
    /// state and all its snapshots are worthless. The host must do what `RaftCore+Overtaking.swift`
    /// says, in this turn.
    public var overtaken = false
    /// This replica is no longer a member, as of a committed entry. It has given up any leadership
    /// and takes part in nothing; the host may delete it together with its log.
    public var removed = false

    public init() {}

    /// Clears all effects but keeps the memory.
    public mutating func removeAll() {
        io.removeAll(keepingCapacity: true)
        messages.removeAll(keepingCapacity: true)
        fetches.removeAll(keepingCapacity: true)
        snapshotsWanted.removeAll(keepingCapacity: true)
        roleChanged = false
        leaderChanged = false
        commitAdvanced = false
        readRoundConfirmed = false
        transferFailed = false
        membersChanged = false
        changeEnded = nil
        overtaken = false
        removed = false
    }
}
