public import Bytes

// Elections: pre-vote, vote, and the conditions for leaving a leader (thesis, 3.4, 3.6.1, 9.6).
//
// A follower never campaigns while its leader's node is up, unless the leader said that it no
// longer leads or its process restarted.

extension RaftCore {
    // MARK: Campaigning

    /// Asks for pre-votes. That changes no state on other nodes, so a node that cannot win disturbs
    /// nobody.
    mutating func becomePreCandidate(
        _ reason: ElectionReason, now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        pendingReason = reason
        if mayVotesBeSyncing(now: now, liveness: liveness) {
            electionDeadline = now + quarter + randomUpTo(4)
            return
        }
        if isAlone {
            campaign(transfer: false, now: now, liveness: liveness, effects: &effects)
            return
        }
        if liveness.isWarmingUp, yieldedTerm != term, hasWarmPeer(now: now, liveness: liveness) {
            // Only once, since that peer's log may be too short to win.
            yieldedTerm = term
            electionDeadline = now + quarter + quarter
            return
        }
        setRole(.preCandidate, effects: &effects)
        setLeader(nil, effects: &effects)
        granted.removeAll(keepingCapacity: true)
        electionDeadline = now + quarter + randomUpTo(4)
        for position in peers.indices where !halves[position].isEmpty {
            send(
                .preVote(lastIndex: log.lastIndex, lastTerm: log.lastTerm), to: peers[position],
                effects: &effects)
        }
    }

    /// Whether a voter other than the last leader could serve queries at once.
    private func hasWarmPeer(now: Instant, liveness: PairLiveness) -> Bool {
        peers.contains {
            members.voters.contains($0) && !witnesses.contains($0) && $0 != followed?.leader
                && liveness.isUp($0, now: now) && !liveness.isWarmingUp($0)
                && !liveness.isLoading($0)
        }
    }

    /// A quarter of the election timeout: the shortest pause between two rounds of pre-votes.
    private var quarter: Interval {
        Interval(nanoseconds: configuration.electionTimeout.nanoseconds / 4)
    }

    /// Seeks election soon, because nobody has led the group before. The others may need a moment to learn of it.
    public mutating func campaignSoon(now: Instant) {
        guard role == .follower, leader == nil else { return }
        let moment = Interval(nanoseconds: configuration.electionTimeout.nanoseconds / 16)
        electionDeadline = min(electionDeadline, max(now + moment, silentUntil))
    }

    /// Stands for election in the next term. `transfer`: because the leader asked for it.
    mutating func campaign(
        transfer: Bool, now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        invariant(role != .leader, "a leader campaigns")
        // The leader itself asked for this, so no release is needed (L3 d).
        if !transfer, !releaseFollowed(now: now, liveness: liveness) {
            // The promise to the old leader has not expired yet.
            electionDeadline = now + quarter
            return
        }
        electionReason = pendingReason
        var asked: [NodeID] = []
        for position in peers.indices where !halves[position].isEmpty {
            asked.append(peers[position])
        }
        // A removed leader counts in no quorum, but the request tells it that it has a successor.
        if transfer, let leader = followed?.leader, !asked.contains(leader) { asked.append(leader) }
        setTerm(term + 1, effects: &effects)
        vote = configuration.id
        electionStep = now
        setRole(.candidate, effects: &effects)
        granted.removeAll(keepingCapacity: true)
        electionDeadline = now + electionDuration(lastTerm: log.lastTerm) + randomUpTo(2)
        electionEnd = electionDeadline
        // Held until the vote and the whole log are durable. Otherwise a crash could leave a
        // candidate of the same term with a shorter log than the one that it was elected for.
        for peer in asked {
            sendWhenDurable(
                .vote(lastIndex: log.lastIndex, lastTerm: log.lastTerm, transfer: transfer),
                to: peer)
        }
    }

    /// Becomes leader if the votes are enough. Its own vote counts once it is durable.
    mutating func countVotes(now: Instant, liveness: PairLiveness, effects: inout RaftEffects) {
        guard role == .candidate, hardStateIsDurable, vote == configuration.id else { return }
        if hasWon { becomeLeader(now: now, effects: &effects) }
    }

    // MARK: Leaving a leader

    /// Leaves the leader of this term if no promise to it forbids that (L2). A dead process holds
    /// no promise. Without that exception, a reply sent after the leader's process died would bind
    /// this replica to the next process on that node, which may ping forever and never lead.
    mutating func releaseFollowed(now: Instant, liveness: PairLiveness) -> Bool {
        if let followed, !followed.gone, let quoted = followed.quoted,
            !leaderRestarted(liveness: liveness)
        {
            guard liveness.release(followed.leader, quoted: quoted, now: now) else { return false }
            self.followed?.quoted = nil
        }
        return true
    }

    /// Leaves the leader of this term regardless of promises, because a later leader was elected
    /// (L3 a).
    mutating func abandonFollowed(liveness: PairLiveness) {
        if let followed, let quoted = followed.quoted {
            liveness.abandon(followed.leader, quoted: quoted)
            self.followed?.quoted = nil
        }
    }

    /// The leader gave up this term, or its process restarted.
    mutating func leaderIsGone(
        _ reason: ElectionReason, now: Instant, effects: inout RaftEffects
    ) {
        guard followed != nil, followed?.gone == false else { return }
        followed?.gone = true
        pendingReason = reason
        setLeader(nil, effects: &effects)
        let soon = max(now, silentUntil) + randomUpTo(4)
        // The deadlines of followers that have slept are all past, and they must not all campaign at once.
        electionDeadline = electionDeadline < now ? soon : min(electionDeadline, soon)
    }

    /// When this replica last heard from the leader that it follows.
    func leaderContact(liveness: PairLiveness) -> Instant? {
        guard let followed, !followed.gone else { return nil }
        guard let heard = liveness.lastHeard(from: followed.leader) else { return followed.since }
        return max(heard, followed.since)
    }

    /// Whether the leader's node now runs another process than the one that led.
    func leaderRestarted(liveness: PairLiveness) -> Bool {
        guard let followed, let boot = followed.boot else { return false }
        return liveness.boot(of: followed.leader) != boot
    }

    /// Whether there is a live leader that this replica should support.
    func hasLiveLeader(now: Instant, liveness: PairLiveness) -> Bool {
        if role == .leader { return quorumIsActive(now: now, liveness: liveness) }
        guard role == .follower, leader != nil, !leaderRestarted(liveness: liveness),
            let contact = leaderContact(liveness: liveness)
        else { return false }
        return now < contact + leaderTimeout(liveness: liveness)
    }

    /// Whether an election is in progress in which this replica voted for somebody else. Votes count
    /// only when they are durable: with slow disks, every new candidate would otherwise end an
    /// election before it can succeed.
    private func isElecting(otherThan sender: NodeID, now: Instant) -> Bool {
        guard let electionEnd, vote != sender else { return false }
        return now < electionEnd
    }

    /// Whether a log that ends like this is at least as up to date as this one (paper, 5.4.1).
    func isUpToDate(lastIndex: LogIndex, lastTerm: Term) -> Bool {
        lastTerm > log.lastTerm || (lastTerm == log.lastTerm && lastIndex >= log.lastIndex)
    }

    /// Whether another candidate's log is more up to date; the higher id breaks a tie.
    private func isBetter(_ other: NodeID, _ lastIndex: LogIndex, _ lastTerm: Term) -> Bool {
        (lastTerm, lastIndex, other.raw)
            > (log.lastTerm, log.lastIndex, configuration.id.raw)
    }

    func isSilent(now: Instant) -> Bool { now < silentUntil }

    /// Whether this replica must neither vote nor campaign now: a promise from before a restart may
    /// still bind it (L5), entries may be missing (R8, R9), or it is not a member (R11).
    func isBarred(now: Instant) -> Bool {
        !isLogWhole || needsSnapshot && !votesWithoutState || isSilent(now: now) || !mayVote
    }

    /// Adopts a higher term learned from a refusal. Returns false if a promise forbids it.
    mutating func learn(
        term newTerm: Term, now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) -> Bool {
        guard !isBarred(now: now), releaseFollowed(now: now, liveness: liveness) else {
            return false
        }
        if role == .leader {
            pendingReason = .steppedDown
            stepDown(now: now, effects: &effects)
        }
        setTerm(newTerm, effects: &effects)
        electionStep = now
        setRole(.follower, effects: &effects)
        electionDeadline = now + quarter + randomUpTo(4)
        return true
    }

    // MARK: Messages

    mutating func receivePreVote(
        from sender: NodeID, at position: Int?, term senderTerm: Term, lastIndex: LogIndex,
        lastTerm: Term, now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        if let followed, followed.leader == sender, senderTerm >= term {
            // The leader of this term would not ask for votes if it still led.
            leaderIsGone(.leaderSteppedDown, now: now, effects: &effects)
        }
        let stands = hasLiveLeader(now: now, liveness: liveness)
        let isGranted =
            !isBarred(now: now) && senderTerm >= term && !stands
            && !isElecting(otherThan: sender, now: now)
            && isUpToDate(lastIndex: lastIndex, lastTerm: lastTerm)
        send(
            .preVoteReply(requested: senderTerm, granted: isGranted), to: sender,
            effects: &effects)
        if isGranted, role == .preCandidate, isBetter(sender, lastIndex, lastTerm) {
            // Two survivors that campaign at once would split the votes, so one of them yields.
            setRole(.follower, effects: &effects)
            electionDeadline = now + electionDuration(lastTerm: lastTerm) + randomUpTo(2)
        }
        if isGranted, role == .follower, slack.election.nanoseconds > 0,
            isBetter(sender, lastIndex, lastTerm), let contact = leaderContact(liveness: liveness)
        {
            // The sender waits for distant voters, and would not yield to a campaign begun meanwhile.
            // The delay counts from the leader's silence, so repeated requests do not prolong it.
            let due = contact + leaderTimeout(liveness: liveness) + jitter
            electionDeadline = max(electionDeadline, due + slack.election)
        }
        // A removed node that does not know of its removal is no reason to check on the leader.
        guard stands, let position else { return }
        if role == .leader {
            // The sender does not know that this replica leads.
            progress[position].heartbeatWanted = true
        } else {
            // The leader's node is healthy. Check soon that it still leads this group.
            probeAt = min(probeAt, now)
        }
    }

    mutating func receivePreVoteReply(
        from sender: NodeID, term senderTerm: Term, requested: Term,
        isGranted: Bool, now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        guard role == .preCandidate else { return }
        if !isGranted {
            // A refusal carries the higher term; without it this candidate would never catch up
            // (S12).
            if senderTerm > term {
                _ = learn(term: senderTerm, now: now, liveness: liveness, effects: &effects)
            }
            return
        }
        guard requested == term else { return }
        if !granted.contains(sender) { granted.append(sender) }
        if hasWon {
            campaign(transfer: false, now: now, liveness: liveness, effects: &effects)
        }
    }

    mutating func receiveVote(
        from sender: NodeID, term senderTerm: Term, lastIndex: LogIndex, lastTerm: Term,
        transfer: Bool, now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        if role == .leader, mustLeave, transfer, senderTerm > term {
            // This is the election that the leader asked for when it found that it was removed.
            stepDown(now: now, effects: &effects)
        }
        if isBarred(now: now) { return }
        if senderTerm > term {
            if let followed, followed.leader == sender {
                leaderIsGone(.leaderSteppedDown, now: now, effects: &effects)
            }
            // The leader itself asked for this, so no release is needed (L3 d).
            let mayLeave =
                transfer
                || !hasLiveLeader(now: now, liveness: liveness)
                    && releaseFollowed(now: now, liveness: liveness)
            guard mayLeave else {
                send(.voteReply(granted: false), to: sender, effects: &effects)
                return
            }
            if role == .leader {
                pendingReason = .steppedDown
                stepDown(now: now, effects: &effects)
            }
            setTerm(senderTerm, effects: &effects)
            setRole(.follower, effects: &effects)
            electionDeadline = now + quarter + randomUpTo(4)
        }
        let isFree = vote == nil && followed == nil && (role == .follower || role == .preCandidate)
        guard senderTerm == term, isFree || vote == sender,
            isUpToDate(lastIndex: lastIndex, lastTerm: lastTerm)
        else {
            send(.voteReply(granted: false), to: sender, effects: &effects)
            return
        }
        vote = sender
        electionStep = now
        setRole(.follower, effects: &effects)
        electionDeadline = now + electionDuration(lastTerm: lastTerm) + randomUpTo(2)
        electionEnd = electionDeadline
        pendingReason = .retry
        sendWhenDurable(.voteReply(granted: true), to: sender)
    }

    mutating func receiveVoteReply(
        from sender: NodeID, term senderTerm: Term, isGranted: Bool, now: Instant,
        liveness: PairLiveness, effects: inout RaftEffects
    ) {
        if senderTerm > term {
            _ = learn(term: senderTerm, now: now, liveness: liveness, effects: &effects)
            return
        }
        guard role == .candidate, senderTerm == term, isGranted else { return }
        if !granted.contains(sender) { granted.append(sender) }
        countVotes(now: now, liveness: liveness, effects: &effects)
    }

    mutating func receiveProbe(
        from sender: NodeID, at position: Int?, term senderTerm: Term, effects: inout RaftEffects
    ) {
        let leads = role == .leader && senderTerm == term
        send(.probeReply(asked: senderTerm, leads: leads), to: sender, effects: &effects)
        if role == .leader, !leads, let position { progress[position].heartbeatWanted = true }
    }

    mutating func receiveProbeReply(
        from sender: NodeID, term senderTerm: Term, asked: Term, leads: Bool, now: Instant,
        liveness: PairLiveness, effects: inout RaftEffects
    ) {
        guard asked == term, senderTerm >= term, followed?.leader == sender else { return }
        doubtsLeader = false
        if !leads { leaderIsGone(.leaderDenied, now: now, effects: &effects) }
    }

    mutating func receiveSteppedDown(
        from sender: NodeID, led: Term, now: Instant, liveness: PairLiveness,
        effects: inout RaftEffects
    ) {
        guard led == term, followed?.leader == sender else { return }
        leaderIsGone(.leaderSteppedDown, now: now, effects: &effects)
    }

    mutating func receiveTimeoutNow(
        from sender: NodeID, term senderTerm: Term, now: Instant, liveness: PairLiveness,
        effects: inout RaftEffects
    ) {
        guard senderTerm == term, role == .follower, followed?.leader == sender,
            !isBarred(now: now), !needsSnapshot, mayCampaign
        else { return }
        pendingReason = .transfer
        campaign(transfer: true, now: now, liveness: liveness, effects: &effects)
    }
}
