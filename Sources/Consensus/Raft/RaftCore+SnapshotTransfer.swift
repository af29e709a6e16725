public import Bytes

// The leader's side of snapshot transfer: which followers need a snapshot, and where replication
// continues afterwards. The core does not handle the snapshot's bytes.
//
// For each node in `RaftEffects.snapshotsWanted` the host must send a durable snapshot that ends at
// `snapshotFloor(of:)` or later, taking one first if there is none. Then it must report the
// outcome: `snapshotInstalled` with the index that the follower named (also if the follower had
// more already), or `snapshotFailed`. Both are void when the leadership ends. While a transfer is
// in progress the log should keep the entries after the snapshot being sent; otherwise the follower
// needs the next snapshot at once (S14 h). `followers` tells who is in state `snapshot`.
//
// Such a follower remains a full member: it follows this leader, its promises count in the lease
// and in CheckQuorum, and it confirms read rounds (`sendNotice`). It only acknowledges no entries.

extension RaftCore {
    /// The follower has a snapshot that ends at `index`, or got everything up to there in another
    /// way. The search continues after it. This acknowledges nothing; only append replies do.
    public mutating func snapshotInstalled(
        at peer: NodeID, index: LogIndex, now: Instant, effects: inout RaftEffects
    ) {
        guard role == .leader, let position = position(of: peer),
            // Otherwise replication has already resumed without the snapshot.
            progress[position].state != .replicate
        else { return }
        // No follower has more committed entries than the leader, unless this leader was deposed or
        // entries were lost.
        guard index <= log.lastIndex else {
            if configuration.mayLoseEntries { showEnd(to: position) }
            return
        }
        progress[position].waitingSince = nil
        progress[position].search(
            from: max(index, progress[position].match) + 1, empty: false)
    }

    /// The snapshot could not be delivered. The leader asks the follower again how far its log
    /// reaches, and requests another snapshot for it no earlier than after `retransmitTimeout`.
    public mutating func snapshotFailed(at peer: NodeID) {
        guard role == .leader, let position = position(of: peer),
            progress[position].state == .snapshot
        else { return }
        progress[position].snapshotFailed = true
        progress[position].waitingSince = nil
        searchAgain(position)
    }

    /// The host would rather send a snapshot than fetch the entries up to `index` that a follower lacks.
    public mutating func preferSnapshot(for peer: NodeID, upTo index: LogIndex) {
        guard role == .leader, let position = position(of: peer) else { return }
        progress[position].needSnapshot()
        progress[position].skippedUpTo = index
    }

    /// The lowest index at which a snapshot for `peer` may end, so that its own log, or this
    /// leader's, continues from there.
    public func snapshotFloor(of peer: NodeID) -> LogIndex {
        guard role == .leader, let position = position(of: peer) else { return snapshotFloor }
        return max(progress[position].snapshotFloor, snapshotFloor)
    }

    /// Handles a follower that has lost its state, and perhaps entries that it acknowledged.
    mutating func handleNeedy(
        _ reply: RaftMessage.AppendReply, at position: Int, effects: inout RaftEffects
    ) {
        progress[position].followEpoch = max(progress[position].followEpoch, reply.followEpoch)
        progress[position].snapshotFloor = reply.hintIndex
        progress[position].forgetMatch(commitKnown: 0)
        progress[position].needSnapshot()
        confirmRound(reply.readRound, at: position, effects: &effects)
    }

    /// Tells the host once that a follower needs a snapshot.
    mutating func wishSnapshot(for position: Int, now: Instant, effects: inout RaftEffects) {
        if progress[position].snapshotFailed {
            progress[position].snapshotFailed = false
            progress[position].snapshotNotBefore = now + configuration.retransmitTimeout
        }
        guard progress[position].state == .snapshot, !progress[position].snapshotAsked else {
            return
        }
        if let notBefore = progress[position].snapshotNotBefore, now < notBefore { return }
        progress[position].snapshotNotBefore = nil
        progress[position].snapshotAsked = true
        effects.snapshotsWanted.append(peers[position])
    }
}
