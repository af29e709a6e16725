internal import Bytes

// The follower's side of replication (paper, 5.3).

extension RaftCore {
    mutating func receiveAppend(
        _ append: RaftMessage.Append, entries: Span<UInt8>, from sender: NodeID,
        term senderTerm: Term, now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) throws(DecodeError) {
        let run = try validate(entries, of: append, term: senderTerm)
        guard senderTerm >= term else {
            // Tells a deposed leader about the new term.
            send(
                .appendReply(
                    RaftMessage.AppendReply(
                        rejected: true, index: append.previousIndex, readRound: 0, commit: 0,
                        followEpoch: 0)),
                to: sender, effects: &effects)
            return
        }
        invariant(
            role != .leader || senderTerm > term,
            "two leaders in term \(term): \(sender) and \(configuration.id)")
        invariant(
            senderTerm > term || followed == nil || followed?.leader == sender,
            "two leaders in term \(term): \(sender) and another one")
        // The append contradicts entries committed here. Either its leader was deposed before they
        // were committed: then it needs no reply. Its term can still be this one, because
        // installing a snapshot need not raise the term. Or acknowledged entries were lost.
        let showsLoss = run.contradicted.map { isProofOfLoss($0, append) } ?? false
        if run.contradicted != nil {
            contradictions += 1
            guard showsLoss || needsSnapshot else { return }
        }
        follow(sender, term: senderTerm, now: now, liveness: liveness, effects: &effects)
        if showsLoss { noteOvertaken(effects: &effects) }

        roundIsNew(append.readRound)
        // Without a state, or with one of a diverged history, this replica can take no entries.
        if needsSnapshot || isOvertaken {
            if append.wantsReply || !entries.isEmpty { replyOwed = true }
            leaderCommit = max(leaderCommit, append.commit)
            return
        }
        guard agrees(append, lastIndex: run.last) else {
            reject(append, to: sender, effects: &effects)
            return
        }
        let before = log.lastIndex
        let last = store(entries, behind: append.previousIndex, now: now, effects: &effects)
        verified = max(verified, last)
        // New entries are acknowledged when they are durable. The first append of a term is
        // acknowledged at once, so that the leader learns the follow epoch.
        let isFirst = followed?.gone == false && followed?.quoted == nil
        if isFirst || append.wantsReply && log.lastIndex == before { replyOwed = true }
        // Never beyond what this append proved to match (S6 g, h).
        leaderCommit = max(leaderCommit, append.commit)
        let known = min(append.commit, last)
        if known > commit {
            commit = known
            effects.commitAdvanced = true
        }
    }

    private mutating func roundIsNew(_ readRound: UInt64) {
        guard readRound > roundSeen else { return }
        roundSeen = readRound
        replyOwed = true
    }

    /// Verifies the records before anything changes: they must be intact and contiguous, and their
    /// terms possible. Returns the last index, and the first index at which the append contradicts
    /// what is committed here.
    private func validate(
        _ entries: Span<UInt8>, of append: RaftMessage.Append, term: Term
    ) throws(DecodeError) -> (last: LogIndex, contradicted: LogIndex?) {
        var records = EntryRecords(entries)
        var index = append.previousIndex
        var previousTerm = append.previousTerm
        var contradicted = isContradicted(index, previousTerm) ? index : nil
        while let entry = try records.next() {
            guard entry.index == index &+ 1 else { throw .invalid("entry index") }
            guard entry.term >= previousTerm, entry.term <= term else {
                throw .invalid("entry term")
            }
            index = entry.index
            previousTerm = entry.term
            _ = try GroupMembers(entry: entry)
            if contradicted == nil, isContradicted(index, previousTerm) { contradicted = index }
        }
        return (index, contradicted)
    }

    /// Whether the entry committed here at `index` has another term than `term`, as far as the log
    /// can tell. A replica without the state before its log's start may not know the term there
    /// (0).
    private func isContradicted(_ index: LogIndex, _ term: Term) -> Bool {
        guard index <= commit else { return false }
        if needsSnapshot {
            guard configuration.mayLoseEntries, !isOvertaken else { return false }
        }
        guard let mine = log.term(at: index) else {
            // Before the log's start. Terms never decrease along a log, so a higher term there is a
            // contradiction.
            return configuration.mayLoseEntries && log.precedingTerm > 0
                && term > log.precedingTerm
        }
        return mine != term && !(needsSnapshot && mine == 0)
    }

    /// Accepts the sender as leader of `senderTerm`, entering that term if necessary.
    private mutating func follow(
        _ sender: NodeID, term senderTerm: Term, now: Instant, liveness: PairLiveness,
        effects: inout RaftEffects
    ) {
        if senderTerm > term {
            // A majority elected it, so promises to an older leader no longer bind (L3 a).
            abandonFollowed(liveness: liveness)
            if role == .leader { stepDown(now: now, effects: &effects) }
            setTerm(senderTerm, effects: &effects)
        }
        setRole(.follower, effects: &effects)
        electionEnd = nil
        electionStep = nil
        if followed == nil {
            followed = Followed(
                leader: sender, boot: liveness.boot(of: sender), quoted: nil, since: now)
            jitter = randomUpTo(2)
            electionDeadline = now + configuration.electionTimeout + jitter
        } else if followed?.gone == false {
            followed?.boot = liveness.boot(of: sender)
        }
        if followed?.gone == false {
            setLeader(sender, effects: &effects)
            doubtsLeader = false
            probeAt = now + configuration.probeInterval + jitter
        }
    }

    /// Whether the log holds an entry of the append, or the one before it; then both logs match up
    /// to there (paper, 5.3). It is not enough that an index is committed here: the leader of this
    /// term may have been deposed before that, and an acknowledgement would let it commit another
    /// entry there.
    private func agrees(_ append: RaftMessage.Append, lastIndex: LogIndex) -> Bool {
        if append.previousIndex >= log.firstIndex - 1 {
            return log.term(at: append.previousIndex) == append.previousTerm
        }
        // All logs agree at 0. Otherwise the entries must reach the log's start: the term there is
        // known, and was compared.
        return lastIndex == 0 || lastIndex + 1 >= log.firstIndex
    }

    private func reject(
        _ append: RaftMessage.Append, to sender: NodeID, effects: inout RaftEffects
    ) {
        // Skip whole terms that the leader cannot have; what is committed always matches. If the
        // leader searches before this log's start, tell it where the log starts.
        let hint =
            append.previousIndex < log.firstIndex - 1
            ? log.firstIndex - 1
            : max(
                log.lastIndex(
                    upTo: min(append.previousIndex, log.lastIndex),
                    notAfter: append.previousTerm),
                commit)
        send(
            .appendReply(
                RaftMessage.AppendReply(
                    rejected: true, index: append.previousIndex, hintIndex: hint,
                    hintTerm: log.term(at: hint) ?? 0, readRound: 0, commit: commit,
                    followEpoch: 0)),
            to: sender, effects: &effects)
    }

    /// Appends the entries that the log lacks, after cutting off any that conflict. Returns the
    /// last index known to match the leader's log.
    private mutating func store(
        _ entries: Span<UInt8>, behind previous: LogIndex, now: Instant, effects: inout RaftEffects
    ) -> LogIndex {
        var records = EntryRecords(entries)
        var last = previous
        defer { adoptNewestMembers(now: now, effects: &effects) }
        while let entry = records.nextVerified() {
            last = entry.index
            if entry.index < log.firstIndex { continue }
            if let mine = log.term(at: entry.index) {
                if mine == entry.term { continue }
                invariant(
                    entry.index > commit,
                    "a committed entry \(entry.index) conflicts with the leader's log")
                log.truncate(from: entry.index)
                history.truncate(from: entry.index)
                durability.truncate(from: entry.index)
                verified = min(verified, entry.index - 1)
                invariant(acknowledged < entry.index, "an acknowledged entry is replaced")
            }
            log.append(entry)
            noteMembers(entry)
        }
        return last
    }

    /// Records the membership of an appended entry (R10).
    private mutating func noteMembers(_ entry: borrowing EntryView) {
        guard entry.kind == .membership else { return }
        do throws(DecodeError) {
            if let members = try GroupMembers(entry: entry) { history.append(members) }
        } catch {
            invariantFailed("members that were validated do not decode")
        }
    }

    /// Sends this turn's reply to the leader, if one is due.
    mutating func sendReply(liveness: PairLiveness, effects: inout RaftEffects) {
        guard role == .follower, let followed, durability.submittedTerm == term else { return }
        // Never reply in a term that a crash could make this node forget.
        guard durability.hardStateTicket <= durability.ticket else { return }
        let durable = needsSnapshot ? 0 : min(durability.index, verified)
        guard replyOwed || durable > acknowledged else { return }
        replyOwed = false
        acknowledged = max(acknowledged, durable)
        var epoch: UInt64 = 0
        // The append may come from a process that has not pinged yet, or that pinged only after it.
        // An epoch is quoted only if the process that this replica follows is the one that pinged
        // last. A leader that sees promises under an epoch that was never quoted to it asks again.
        if !followed.gone, followed.boot == liveness.boot(of: followed.leader) {
            epoch = liveness.followEpoch(for: followed.leader)
            self.followed?.quoted = epoch
        }
        send(
            .appendReply(
                RaftMessage.AppendReply(
                    rejected: false, index: durable,
                    hintIndex: needsSnapshot ? snapshotFloor : verified, hintTerm: 0,
                    readRound: roundSeen, commit: commit, followEpoch: epoch,
                    needsSnapshot: needsSnapshot, lacksEntries: !isLogWhole)),
            to: followed.leader, effects: &effects)
    }
}
