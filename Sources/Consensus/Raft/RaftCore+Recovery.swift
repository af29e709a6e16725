public import Bytes

// Recovery of a replica whose log may lack entries that it acknowledged. The causes are damage
// below the durable mark, or a machine that went down with relaxed appendfsync.
//
// A leader may have relied on those acknowledgements to commit entries. So until such a replica has
// the entries again, it must not help to elect a node without them (Protocol-aware recovery, FAST
// '18). How it learns that it has them again:
//
// 1. It sets `lacksEntries` in every append reply. It takes and acknowledges entries as usual, and
//    these new acknowledgements are true.
// 2. The leader forgets what it knew of this follower's log (`match`) and notes where its own log
//    ends at that moment. The follower cannot have acknowledged anything after that to this leader.
//    From then on the leader ignores replies from earlier processes of the follower.
// 3. When the follower has acknowledged everything up to that mark, the leader sends `logIsWhole`,
//    addressed to that process of the follower.
//
// Why that is enough. Let e be an entry that this replica P acknowledged before, and that is or
// will be committed with P's help. If P acknowledged e to this leader, e is in the leader's log
// below the mark of step 2. If P acknowledged e to the leader of an earlier term, e is in this
// leader's log too: some voter in this leader's majority held e when it voted, either another node
// than P, or P itself while its log was intact. P cannot have acknowledged e to the leader of a
// later term: P's own term would be at least as high, and P follows no leader of a lower term. This
// last step needs P's hard state. A replica that also lost its term and vote may have helped a
// later leader, or voted twice in one term, so it cannot be readmitted like this.
//
// The host must remember durably, across restarts, that the log is not intact, until `isLogWhole` is
// true.

extension RaftCore {
    /// Marks the log as possibly lacking entries that this replica acknowledged. The replica
    /// neither votes nor campaigns until a leader confirms that nothing is missing (`isLogWhole`).
    /// Useless in a group of one, which has nobody to ask.
    public mutating func distrustLog(now: Instant, effects: inout RaftEffects) {
        guard isLogWhole else { return }
        isLogWhole = false
        standBack(now: now, effects: &effects)
    }

    /// Treats the log as whole without confirmation: for a cluster in which nobody is left to
    /// confirm it, and which accepts the loss.
    public mutating func trustLog() { isLogWhole = true }

    /// Notes what a reply says about the follower's process and log. Returns false if the reply
    /// comes from a process that is gone.
    mutating func noteProcess(of reply: RaftMessage.AppendReply, at position: Int) -> Bool {
        if reply.rejected { return true }
        let boot = UInt32(reply.followEpoch >> 32)
        let known = UInt32(progress[position].followEpoch >> 32)
        // 0: the follower no longer follows this leader.
        if boot != 0, boot < known { return false }
        guard reply.lacksEntries else {
            // Ignore processes older than the one that reported missing entries. That one itself
            // may trust its log again without this leader (`trustLog`): accept its replies, or it
            // would never be heard again.
            if let recovery = progress[position].recovery, boot < recovery.boot, !recovery.isOver {
                return false
            }
            progress[position].recovery = nil
            return true
        }
        guard boot != 0 else { return false }
        if progress[position].recovery?.boot != boot {
            progress[position].recovery = Progress.Recovery(boot: boot, upTo: log.lastIndex)
            progress[position].forgetMatch(commitKnown: reply.commit)
        }
        return true
    }

    /// Tells a follower that nothing is missing any more. Repeated as long as the follower asks.
    mutating func endRecovery(at position: Int, effects: inout RaftEffects) {
        guard let recovery = progress[position].recovery,
            recovery.isOver || progress[position].match >= recovery.upTo
        else { return }
        progress[position].recovery?.isOver = true
        send(.logIsWhole(boot: recovery.boot), to: peers[position], effects: &effects)
    }

    mutating func receiveLogIsWhole(
        from sender: NodeID, term senderTerm: Term, boot: UInt32, now: Instant,
        liveness: PairLiveness
    ) {
        guard senderTerm == term, followed?.leader == sender, !isLogWhole,
            boot == UInt32(truncatingIfNeeded: liveness.boot)
        else { return }
        isLogWhole = true
        electionDeadline =
            max(now, silentUntil) + configuration.electionTimeout + randomUpTo(2)
    }
}
