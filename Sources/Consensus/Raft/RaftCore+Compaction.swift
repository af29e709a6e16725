public import Bytes

// Where this replica's log begins: after a durable snapshot of the state at some index (thesis,
// chapter 5).
//
// What the host must do, in this order:
//
// - Own snapshot. The state at `index` is durable on disk (file, name and directory synced) ->
//   `compact` -> the turn's `RaftIO.start` goes into the log batch like any other operation. A
//   crash between the two costs nothing: a restart finds the snapshot, and a log that reaches
//   further back.
// - A leader's snapshot. All of it is received, verified and durable -> `install`. If that returns
//   true, the state becomes the snapshot's and `applied` its index, before anything else is
//   applied. The host may load the snapshot before the call (into another keyspace) or after it
//   (applying nothing meanwhile); either way a restart starts from it. If it returns false, this
//   replica already has more. In both cases the host tells the leader the index from which this
//   replica wants entries: `commit`.
// - A restart. The newest readable snapshot goes into `RestoredGroup.snapshotIndex`. If the log
//   continues none of them (`snapshotIndex + 1 >= firstIndex`), call `requireSnapshot`. The same
//   applies later, if a snapshot turns out to be damaged while it is loaded and no older one
//   reaches the log. If entries are gone that the disk once had (damage below the durable mark, or
//   a machine that went down with relaxed appendfsync), call `distrustLog`; see
//   `RaftCore+Recovery.swift`.
//
// Why a snapshot may be installed in any role and term, although it carries only the term of its
// last entry: its contents are committed, so every log that will ever win an election has them. A
// tail that disagrees with the snapshot holds nothing committed, and a tail that agrees is kept.
// One consequence is R7: that this replica now knows more must not help a deposed leader of this
// term.

extension RaftCore {
    /// Forgets the entries up to `index`, on disk too, through this turn's operations. Does nothing
    /// if the log no longer holds `index`.
    ///
    /// - Precondition: everything up to `index` is applied and in a durable snapshot.
    public mutating func compact(upTo index: LogIndex) {
        invariant(index <= commit, "compacted what may still change")
        guard index >= log.firstIndex, let term = log.term(at: index) else { return }
        log.compact(upTo: index)
        history.compact(upTo: index)
        durability.begin(after: index, term: term, replaced: false)
    }

    /// Makes the log begin after a durable snapshot, which ends at entry `index` of `term` and is
    /// this replica's state from now on. Later entries stay if the log holds that very entry.
    ///
    /// Returns false, and changes nothing, if everything in the snapshot is committed here already;
    /// or, for a replica that lost its state, if the snapshot ends before `snapshotFloor`, where
    /// its log begins. After true, the host must do what is described above.
    ///
    /// - Parameter members: the members stored in the snapshot; nil if the group's members have
    ///   never changed.
    public mutating func install(
        index: LogIndex, term snapshotTerm: Term, members: GroupMembers? = nil, now: Instant,
        liveness: PairLiveness, effects: inout RaftEffects
    ) -> Bool {
        guard needsSnapshot ? index >= snapshotFloor : index > commit else { return false }
        invariant(snapshotTerm <= Limits.termMax, "a snapshot's term is above the limit")
        if role == .leader {
            // Another leader has committed entries that this one lacks: it was deposed.
            pendingReason = .steppedDown
            stepDown(now: now, effects: &effects)
        }
        if snapshotTerm > term {
            // A majority elected a leader in that term (L3 a).
            abandonFollowed(liveness: liveness)
            setTerm(snapshotTerm, effects: &effects)
        }
        if role != .follower || leader == nil {
            // There is a leader, or there was one a moment ago.
            setRole(.follower, effects: &effects)
            electionDeadline = now + configuration.electionTimeout + randomUpTo(2)
        }
        let before = commit
        begin(after: index, term: snapshotTerm, members: members)
        // After a diverged history, only the snapshot is known to be committed.
        if isOvertaken { commit = index }
        if commit < before {
            committedMembers = history.asOf(commit)
            effects.membersChanged = true
        }
        adoptNewestMembers(now: now, effects: &effects)
        needsSnapshot = false
        isOvertaken = false
        if index > commit {
            commit = index
            effects.commitAdvanced = true
        }
        return true
    }

    /// This replica has no state that its log continues. It keeps following and tells its leader
    /// that it needs a snapshot. Until `install` it takes no entries and never campaigns (R8).
    ///
    /// - Parameter logIsWhole: only the state is lost; log, term and vote are intact. Then this
    ///   replica still votes, so that two of three nodes can elect a leader even if one of them has
    ///   no state. If entries may be missing as well, also call `distrustLog`.
    public mutating func requireSnapshot(
        logIsWhole: Bool = false, now: Instant, effects: inout RaftEffects
    ) {
        guard !needsSnapshot else { return }
        needsSnapshot = true
        votesWithoutState = logIsWhole
        standBack(now: now, effects: &effects)
    }

    /// Returns to the follower role from any other.
    mutating func standBack(now: Instant, effects: inout RaftEffects) {
        if role == .leader {
            pendingReason = .steppedDown
            stepDown(now: now, effects: &effects)
        }
        setRole(.follower, effects: &effects)
        replyOwed = followed != nil
        electionDeadline = max(now, silentUntil) + configuration.electionTimeout + randomUpTo(2)
    }

    /// A replica that lost its state needs a snapshot that ends here or later; otherwise the
    /// entries between that end and the log's start would be missing. An overtaken replica keeps
    /// nothing of its log, so any snapshot will do.
    public var snapshotFloor: LogIndex { isOvertaken ? 0 : log.firstIndex - 1 }

    /// Starts from the snapshot that a restart found.
    mutating func startFrom(_ index: LogIndex, _ snapshotTerm: Term) {
        if snapshotTerm > term {
            // The snapshot became durable before the term in which it arrived.
            term = snapshotTerm
            vote = nil
        }
        if log.term(at: index) != snapshotTerm {
            begin(after: index, term: snapshotTerm, members: nil)
        }
        commit = index
    }

    private mutating func begin(after index: LogIndex, term: Term, members: GroupMembers?) {
        if log.term(at: index) == term {
            if index >= log.firstIndex { log.compact(upTo: index) }
            history.compact(upTo: index, members: members)
            durability.begin(after: index, term: term, replaced: false)
            return
        }
        // Without its state, a replica may not know the term of the entry before its log's start. It
        // is still unknown at a restart if the snapshot that ended that became durable, and the log's new start did not.
        let isUnknown = log.term(at: index) == 0 && (needsSnapshot || log.lastIndex == index)
        // If entries may be lost, a snapshot that contradicts what is committed here is proof
        // enough of that.
        let isOvertaken = needsSnapshot && configuration.mayLoseEntries
        invariant(
            index > commit || isUnknown || isOvertaken,
            "a snapshot contradicts the committed entry \(index)")
        log.restart(after: index, term: term)
        if index < commit, isOvertaken {
            commit = index
            // Nil: at that index the members had never changed, whatever this log says happened
            // later.
            history = MembersHistory(
                base: members ?? GroupMembers(voters: configuration.members))
        } else {
            // What this log holds after its commit index may never have been committed.
            if members == nil { history.truncate(from: commit + 1) }
            history.compact(upTo: .max, members: members)
        }
        durability.begin(after: index, term: term, replaced: true)
        // The acknowledgements of the old log were true at the time; nothing more is said about it.
        verified = 0
        acknowledged = 0
    }
}
