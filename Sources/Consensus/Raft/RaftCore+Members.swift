public import Bytes

// Which members are in force, and what follows from that (R10, R11). `RaftCore+Change.swift`
// changes them.
//
// What a host must provide:
//
// - The initial voters in `RaftConfiguration.members`. They must be the same on every member, also
//   on one that joins later and is not among them; or empty where they are not known.
// - A replica that was deleted, with its log and state, must never come back under the same node
//   id: it could vote twice, or help a leader that does not know of its removal.
// - With each snapshot, store `members(asOf:)` its index, and pass both back in `RestoredGroup` or
//   `install`. If the log's start is stored separately, store the members there too. Otherwise a
//   replica that finds no snapshot at a restart falls back to the initial members; it only votes
//   then, but may not know that it may.
// - At a restart, the membership entries of the log (`RestoredGroup.memberEntries`).
// - Links to, and liveness of, all members in force and all committed members of all its groups.
//   Update them when `RaftEffects.membersChanged` is set. A node that `PairLiveness` does not know
//   gives no lease and counts as silent.

extension GroupMembers {
    /// Decodes an entry of kind `membership`; nil for any other kind.
    ///
    /// - Throws: if the payload is damaged or has another version.
    public init?(entry: borrowing EntryView) throws(DecodeError) {
        guard entry.kind == .membership else { return nil }
        try self.init(decoding: entry.payload)
        guard since == entry.index else { throw .invalid("members of another entry") }
    }
}

extension MembersHistory {
    /// The history after a restart: the members at its start, then those in the log.
    init(initial: GroupMembers, restored: borrowing RestoredGroup, log: borrowing RaftLog) {
        self.init(base: restored.members ?? initial)
        let start = restored.members == nil ? 0 : restored.snapshotIndex
        let from = max(start, log.firstIndex - 1)
        for members in restored.memberEntries where members.since < log.firstInMemory {
            if members.since > from, members.since <= log.lastIndex { append(members) }
        }
        for index in log.firstInMemory..<(log.lastIndex + 1) where index > from {
            guard let entry = log.entry(at: index) else { continue }
            do throws(DecodeError) {
                if let members = try GroupMembers(entry: entry) { append(members) }
            } catch {
                invariantFailed("restored members are damaged: \(error)")
            }
        }
    }
}

extension RaftCore {
    // MARK: What a host asks

    /// The members as of entry `index`, which must be committed here. A snapshot of that index must
    /// store them. Nil if a replica that joined does not know them yet; it cannot take a snapshot
    /// then.
    public func members(asOf index: LogIndex) -> GroupMembers? {
        invariant(index <= commit && index + 1 >= log.firstIndex, "members that may still change")
        let members = history.asOf(index)
        return members.isUnknown ? nil : members
    }

    /// Whether this replica may vote according to its log (R11). A learner may: an entry that it
    /// does not have yet may have made it a voter, and only a node that has this entry asks it.
    var mayVote: Bool {
        !isRemoved
            && history.contains(from: commit) {
                isAfterRemoval($0) && $0.contains(configuration.id)
            }
    }

    /// Whether this replica may campaign according to its log (R11). It may even if an uncommitted
    /// entry removes it, because the others may be unable to win without it (thesis, 4.2.2).
    var mayCampaign: Bool {
        !isRemoved
            && history.contains(from: commit) {
                isAfterRemoval($0) && $0.isVoter(configuration.id)
            }
    }

    private func isAfterRemoval(_ members: GroupMembers) -> Bool {
        guard let removedAsOf else { return true }
        return members.since > removedAsOf
    }

    // MARK: Members in force

    /// Puts the newest members in the log into force.
    mutating func adoptNewestMembers(now: Instant, effects: inout RaftEffects) {
        guard history.newest != members else { return }
        members = history.newest
        effects.membersChanged = true
        if isAfterRemoval(members), members.contains(configuration.id) { isRemoved = false }
        let known = progress
        arrangePeers()
        guard role == .leader else { return }
        progress.removeAll(keepingCapacity: true)
        for peer in peers {
            progress.append(known.first { $0.id == peer } ?? newProgress(of: peer))
        }
        // The lease was counted among other voters.
        forgetLease()
        quorumCheckAt =
            isAlone
            ? .distantFuture : min(quorumCheckAt, now + configuration.electionTimeout)
        // The new quorum may be smaller.
        advanceCommit(effects: &effects)
        updateConfirmedRound(effects: &effects)
    }

    mutating func arrangePeers() {
        peers = members.all.filter { $0 != configuration.id }
        halves = peers.map { members.halves(of: $0) }
        ownHalves = members.halves(of: configuration.id)
    }

    /// Detects that a new membership was committed. A leader tells the removed nodes; a removed
    /// replica steps back itself.
    mutating func noteCommittedMembers(now: Instant, effects: inout RaftEffects) {
        if committedMembers.since != members.since {
            let newest = history.asOf(commit)
            if newest != committedMembers {
                let before = committedMembers
                committedMembers = newest
                effects.membersChanged = true
                if before.contains(configuration.id), !newest.contains(configuration.id),
                    isAfterRemoval(newest)
                {
                    mustLeave = true
                }
                if role == .leader {
                    for node in before.all where !newest.contains(node) && node != configuration.id
                    {
                        tellIfRemoved(node, effects: &effects)
                    }
                    endChange(effects: &effects)
                }
            }
        }
        if mustLeave, members.contains(configuration.id) { mustLeave = false }
        if mustLeave, role != .leader {
            becomeRemoved(asOf: commit, now: now, effects: &effects)
        }
    }

    // MARK: Removal

    /// Tells a sender that it is not a member, if neither the committed members nor those in force
    /// include it. A replica without its state stays quiet: the lost state may have held newer
    /// members.
    func tellIfRemoved(_ sender: NodeID, effects: inout RaftEffects) {
        guard commit > 0, !needsSnapshot, !members.contains(sender),
            !history.asOf(commit).contains(sender),
            !history.asOf(commit).isUnknown, let term = log.term(at: commit)
        else { return }
        send(.notMember(index: commit, indexTerm: term), to: sender, effects: &effects)
    }

    /// A peer says that this replica is not a member as of a committed entry. That is true unless a
    /// later entry in this replica's own log makes it a member; "later" compares term first, then
    /// index, as between two logs. A replica that may lack such an entry cannot tell; it is silent
    /// anyway, or follows.
    mutating func receiveNotMember(
        index: LogIndex, indexTerm: Term, now: Instant, effects: inout RaftEffects
    ) {
        // A leader notices its removal by itself, or by losing its quorum.
        guard role != .leader, mayVote, isLogWhole, !needsSnapshot,
            isNoMember(asOf: index, term: indexTerm)
        else { return }
        becomeRemoved(asOf: index, now: now, effects: &effects)
    }

    /// Whether a committed entry, as of which this replica is not a member, comes after every entry of its own log that
    /// makes it one.
    public func isNoMember(asOf index: LogIndex, term indexTerm: Term) -> Bool {
        let since = history.newest { $0.contains(configuration.id) }.since
        if let term = since >= log.firstIndex ? log.term(at: since) : 0 {
            guard (indexTerm, index) >= (term, since) else { return false }
        }
        // Whatever lies before the log's start is committed, as the other entry is, so the higher
        // index is the later one.
        return since >= log.firstIndex || index >= since
    }

    /// Takes note that an entry is committed, for a removed replica, which no leader tells any more. Entries here of the
    /// same term and no later index are from the same leader's log, and so committed with it (paper, 5.3).
    public mutating func learnCommitted(
        _ index: LogIndex, term indexTerm: Term, effects: inout RaftEffects
    ) {
        guard role != .leader, isLogWhole, !needsSnapshot, index > commit else { return }
        let last = log.lastIndex(upTo: min(index, log.lastIndex), notAfter: indexTerm)
        guard last > commit, log.term(at: last) == indexTerm else { return }
        commit = last
        effects.commitAdvanced = true
    }

    /// Records that this replica is not a member as of entry `index`.
    private mutating func becomeRemoved(
        asOf index: LogIndex, now: Instant, effects: inout RaftEffects
    ) {
        invariant(role != .leader, "a leader is removed before it transferred its leadership")
        isRemoved = true
        removedAsOf = max(index, removedAsOf ?? 0)
        mustLeave = false
        effects.removed = true
        setRole(.follower, effects: &effects)
        setLeader(nil, effects: &effects)
        electionDeadline = now + configuration.electionTimeout
    }
}
