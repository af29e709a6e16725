public import Bytes

/// Identity, timeouts and limits of one Raft group.
public struct RaftConfiguration: Sendable {
    /// This node.
    public var id: NodeID
    /// The group's initial voters, in force until a log entry or a snapshot replaces them. The same
    /// on all members, whether this node is among them or not; empty if they are not known here.
    public var members: [NodeID]
    /// How long a near leader may be silent before its followers look for another leader. Must
    /// equal the promise of `PairLiveness` on all members (S4 d).
    public var electionTimeout: Interval = .milliseconds(300)
    /// After a start a replica neither votes nor campaigns for this long: at least the longest
    /// promise that an earlier process may have given (L5). Nil stands for the election timeout;
    /// set it only if that was lowered since the last run.
    public var restartSilence: Interval?
    /// How long a message may stay outstanding on an open link before it counts as lost.
    public var retransmitTimeout: Interval = .milliseconds(300)
    /// How often a follower of a quiet leader asks whether it still leads.
    public var probeInterval: Interval = .seconds(3)
    /// How long new voters may take to catch up before the leader gives up the membership change.
    /// The time starts again with every new leader.
    public var catchUpTimeout: Interval = .seconds(600)
    /// Whether reads may rely on the leader lease. Without it, they need a quorum's confirmation.
    public var readLease = true
    /// Whether acknowledged entries may be lost when a majority of machines goes down (relaxed
    /// appendfsync). Then the other members may have committed something else than this replica,
    /// which must give way: see `RaftCore+Overtaking.swift`.
    public var mayLoseEntries = false
    /// As `Limits` says, or less.
    public var inflightBytesMax = Limits.inflightBytesMax
    /// Bytes of records in one append, unless a single one is larger. At most
    /// `Limits.recordBytesMax`.
    public var appendBytesMax = Limits.recordBytesMax
    /// As `Limits` says, or less.
    public var uncommittedBytesMax = Limits.uncommittedBytesMax
    public var logChunkBytes = Limits.logChunkBytes

    public init(id: NodeID, members: [NodeID]) {
        self.id = id
        self.members = members
    }
}

/// A term and the index of its first entry.
public struct TermStart: Equatable, Sendable {
    public var index: LogIndex
    public var term: Term

    public init(index: LogIndex, term: Term) {
        self.index = index
        self.term = term
    }
}

/// One group as recovered from its log on disk. All of it must be durable: recovery syncs what it
/// has read before it passes it on.
public struct RestoredGroup: ~Copyable, Sendable {
    public var term: Term = 0
    public var vote: NodeID?
    /// First entry on disk; 1 until the log is compacted.
    public var firstIndex: LogIndex = 1
    /// Term of the entry before `firstIndex`.
    public var precedingTerm: Term = 0
    /// Last entry on disk; `firstIndex - 1` when there is none.
    public var lastIndex: LogIndex = 0
    /// Where each term begins, ascending, from `firstIndex` on.
    public var termStarts: [TermStart] = []
    /// Records of the newest entries, contiguous up to `lastIndex`: as many as the cache holds,
    /// possibly none.
    public var tail = ByteBuffer()
    /// The durable snapshot that this replica starts from, if it has one. If the log does not hold
    /// entry `snapshotIndex` of `snapshotTerm` (the process died after it installed a snapshot,
    /// before the log began anew), an empty log after the snapshot replaces it. A snapshot that
    /// ends before the log's start is of no use here: call `RaftCore.requireSnapshot` instead.
    public var snapshotIndex: LogIndex = 0
    public var snapshotTerm: Term = 0
    /// The members as of `snapshotIndex`, or as of `firstIndex - 1` without a snapshot. Nil if none
    /// were ever stored: then `RaftConfiguration.members` applies.
    public var members: GroupMembers?
    /// The decoded `membership` entries of the log (`GroupMembers.init(entry:)`), ascending. Those
    /// in `tail` and those up to `snapshotIndex` may be left out.
    public var memberEntries: [GroupMembers] = []
    /// Whether the node's whole data directory was empty. If it was not, an earlier process may
    /// have made promises, so the replica neither votes nor campaigns for one promise after the
    /// start.
    public var directoryWasEmpty = false

    public init() {}

    /// A group on a node that never ran before.
    public static func fresh() -> RestoredGroup {
        var group = RestoredGroup()
        group.directoryWasEmpty = true
        return group
    }
}
