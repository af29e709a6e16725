// What happens when two diverged histories were both committed. That is possible if a majority of
// machines loses acknowledged entries at the same time (`RaftConfiguration.mayLoseEntries`). Those
// machines elect a leader among themselves and continue with what they have left. A replica that
// still has the lost entries is *overtaken*: it must adopt the new history.
//
// How a replica finds out. An append says which entries its leader has, and how far that leader has
// committed. If the leader has committed an entry, and another one is committed here at the same
// index, then entries were lost: otherwise every leader has what earlier leaders committed (paper,
// 5.4.3). An entry that the leader has not committed proves nothing, because that leader may have
// been deposed. The replica then keeps its state and waits for more.
//
// If the entry lies before the start of this log, its term can tell, because terms never decrease
// along a log. If the term is higher than that of the entry right before the log's start, the entry
// belongs to another history.
//
// What the host must do for `RaftEffects.overtaken`, in this order:
//
// 1. Discard the state and call `requireSnapshot`.
// 2. Remove all durable snapshots of the group, and any that are still being written, before a
//    snapshot from the leader can become durable. Otherwise a restart would go back to them and
//    discard what was acknowledged since.
//
// The replica can then use any snapshot (`snapshotFloor` is 0). `install` makes its log begin after
// that snapshot, even if that is earlier than before, and lowers `commit`. A restart in between
// finds a log without a state. It then detects the contradiction again, unless it first gets a
// snapshot that ends after its log's start.
//
// Why the replica may discard its log and still vote. The surviving entries, and the new ones up to
// the contradicted entry at least, were acknowledged by a majority to leaders of the other history.
// This replica was not part of that majority (unless it forgot so in yet another loss). So the
// majority of every election overlaps with it in some other node.
//
// The leader's task is to show the contradiction. Its search may end where the follower's log
// begins, if the leader has another entry there or its own log does not reach that far. Then it
// shows the follower that entry, or the last one of its own log, which is of its own term. It
// repeats this every `retransmitTimeout`, until enough is committed to prove something.

extension RaftCore {
    /// Whether an append that contradicts the entry committed here at `index` proves that entries
    /// were lost.
    func isProofOfLoss(_ index: LogIndex, _ append: RaftMessage.Append) -> Bool {
        configuration.mayLoseEntries && index <= append.commit
    }

    /// Whether this replica may ask the leader of `leaderTerm` for a read index.
    ///
    /// If entries can be lost, it must have reached that term first. Otherwise `isDoubtful` would accept the reply, and a late
    /// append of the previous leader could still commit entries of the lost history here.
    public func mayAskForReadIndex(leaderTerm: Term) -> Bool {
        !configuration.mayLoseEntries || leaderTerm <= term
    }

    /// Whether a read index may belong to a history that this replica has yet to adopt, so that it must not be used.
    ///
    /// A leader's read index is an entry of the leader's term. If only older entries are committed here, and they reach that index,
    /// then the index is from an earlier leader, or entries were lost.
    public func isDoubtful(readIndex index: LogIndex) -> Bool {
        configuration.mayLoseEntries && index <= commit && (log.term(at: commit) ?? term) < term
    }

    /// The leader's history has diverged from this replica's.
    mutating func noteOvertaken(effects: inout RaftEffects) {
        guard !isOvertaken else { return }
        isOvertaken = true
        replyOwed = true
        // The old value belongs to the other history.
        leaderCommit = 0
        effects.overtaken = true
    }

    /// Whether the entry before the follower's log start differs from this leader's entry there.
    func contradictsHint(_ reply: RaftMessage.AppendReply) -> Bool {
        guard reply.hintIndex <= log.lastIndex else { return true }
        guard let mine = log.term(at: reply.hintIndex) else { return false }
        return mine != reply.hintTerm
    }

    /// A follower's log begins after an entry that contradicts this leader's log. Either this
    /// leader was deposed or entries were lost. The follower can tell which, once it sees the entry
    /// that this leader has instead.
    mutating func showContradiction(_ reply: RaftMessage.AppendReply, at position: Int) {
        let shown = min(reply.hintIndex, log.lastIndex)
        // If this reply already acknowledges that entry, show it again later, when more is committed.
        guard configuration.mayLoseEntries, progress[position].state == .probe,
            reply.index != shown, shown >= progress[position].match
        else { return }
        progress[position].search(from: shown + 1, empty: true)
    }

    /// Whether the follower needs a snapshot that ends after this leader's log.
    func isBeyondLog(_ position: Int) -> Bool {
        configuration.mayLoseEntries && progress[position].snapshotFloor > log.lastIndex
    }

    /// Shows a follower where this leader's log ends.
    mutating func showEnd(to position: Int) {
        progress[position].search(from: log.lastIndex + 1, empty: true)
    }
}
