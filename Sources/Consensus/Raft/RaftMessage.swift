/// A message between members of one group. The frame around it names the group.
///
/// All fields have a fixed size. The records of an append follow the message in the frame and are
/// passed to `RaftCore.receive` separately.
public struct RaftMessage: Sendable, Equatable {
    /// The sender's current term, in every message.
    public var term: Term
    public var body: Body

    public init(term: Term, body: Body) {
        self.term = term
        self.body = body
    }

    public enum Body: Sendable, Equatable {
        /// Would you vote for me in `term + 1`? (Ongaro's thesis, 9.6.) Changes no state on either
        /// side.
        case preVote(lastIndex: LogIndex, lastTerm: Term)
        /// `requested` repeats the term of the question. The `term` of a refusal lets a candidate
        /// that fell behind catch up.
        case preVoteReply(requested: Term, granted: Bool)
        /// Vote for me in `term`. `transfer`: the leader itself asked for this election.
        case vote(lastIndex: LogIndex, lastTerm: Term, transfer: Bool)
        case voteReply(granted: Bool)
        case append(Append)
        case appendReply(AppendReply)
        /// Campaign at once: the leader transfers leadership to you.
        case timeoutNow
        /// I led in term `led` and never will again.
        case steppedDown(led: Term)
        /// You reported that your log may lack entries. You have now acknowledged to me everything
        /// that you may have acknowledged to anybody before. `boot`: your process that reported it.
        case logIsWhole(boot: UInt32)
        /// Do you lead in `term`?
        case probe
        /// `asked` repeats the term of the question.
        case probeReply(asked: Term, leads: Bool)
        /// You are not a member as of entry `index` of `indexTerm`, which is committed.
        case notMember(index: LogIndex, indexTerm: Term)
    }

    /// AppendEntries; without records it is a heartbeat, a probe or a commit notice.
    public struct Append: Sendable, Equatable {
        public var previousIndex: LogIndex
        public var previousTerm: Term
        /// The leader's commit index.
        public var commit: LogIndex
        /// The newest read round when this was sent; 0 if there was none yet.
        public var readRound: UInt64
        /// Whether the follower should reply even if it has nothing new to acknowledge.
        public var wantsReply: Bool

        public init(
            previousIndex: LogIndex, previousTerm: Term, commit: LogIndex, readRound: UInt64,
            wantsReply: Bool
        ) {
            self.previousIndex = previousIndex
            self.previousTerm = previousTerm
            self.commit = commit
            self.readRound = readRound
            self.wantsReply = wantsReply
        }
    }

    /// The reply to one or several appends.
    public struct AppendReply: Sendable, Equatable {
        /// Refused: the log does not contain the entry at `previousIndex` with `previousTerm`.
        public var rejected: Bool
        /// Accepted: everything up to here matches the leader's log and is durable. Rejected: the
        /// `previousIndex` that was refused.
        public var index: LogIndex
        /// Accepted: everything up to here matches the leader's log, durable or not. Rejected: the
        /// last index at which the logs may agree, with the term there in `hintTerm`. A hint above
        /// `index` means that the follower's log begins after `index`; the logs do agree where it
        /// begins.
        public var hintIndex: LogIndex
        public var hintTerm: Term
        /// The newest read round that the follower has seen from this leader in this term.
        public var readRound: UInt64
        /// The follower's commit index, so that the leader knows when it can stop sending its own.
        public var commit: LogIndex
        /// See `PairLiveness`; 0 if the follower has none.
        public var followEpoch: UInt64
        /// The follower has lost its state. Until it gets a snapshot that ends at `hintIndex` or
        /// later it takes no entries, and acknowledges only read rounds (`index` is 0).
        public var needsSnapshot: Bool
        /// The follower's log may lack entries that it acknowledged before its process started, so
        /// those acknowledgements no longer count. It does not vote until it receives `logIsWhole`.
        public var lacksEntries: Bool

        public init(
            rejected: Bool, index: LogIndex, hintIndex: LogIndex = 0, hintTerm: Term = 0,
            readRound: UInt64, commit: LogIndex, followEpoch: UInt64, needsSnapshot: Bool = false,
            lacksEntries: Bool = false
        ) {
            self.rejected = rejected
            self.index = index
            self.hintIndex = hintIndex
            self.hintTerm = hintTerm
            self.readRound = readRound
            self.commit = commit
            self.followEpoch = followEpoch
            self.needsSnapshot = needsSnapshot
            self.lacksEntries = lacksEntries
        }
    }
}
