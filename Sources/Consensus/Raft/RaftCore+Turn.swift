public import Bytes

// The entry points of a turn: messages, time, and the end of the turn.

extension RaftCore {
    /// Handles a message from a peer. `entries`: the records that follow an append; empty for any
    /// other message.
    ///
    /// - Throws: if the records are damaged or do not fit the message. Nothing has changed then;
    ///   the host drops the link that delivered them.
    public mutating func receive(
        _ message: RaftMessage, entries: Span<UInt8>, from sender: NodeID, now: Instant,
        liveness: PairLiveness, effects: inout RaftEffects
    ) throws(DecodeError) {
        guard !isMuted else { return }
        guard message.term <= Limits.termMax else { throw .invalid("term") }
        if case .append(let append) = message.body {
            try receiveAppend(
                append, entries: entries, from: sender, term: message.term, now: now,
                liveness: liveness, effects: &effects)
            return
        }
        guard entries.isEmpty else { throw .invalid("records behind a message without") }
        // The sender may be a member by an entry that this log does not have yet. So only messages
        // that count towards a quorum require membership.
        let position = position(of: sender)
        switch message.body {
        case .append:
            break
        case .appendReply(let reply):
            guard let position else { return tellIfRemoved(sender, effects: &effects) }
            receiveAppendReply(
                reply, at: position, term: message.term, now: now, liveness: liveness,
                effects: &effects)
        case .preVote(let lastIndex, let lastTerm):
            tellIfRemoved(sender, effects: &effects)
            receivePreVote(
                from: sender, at: position, term: message.term, lastIndex: lastIndex,
                lastTerm: lastTerm, now: now, liveness: liveness, effects: &effects)
        case .preVoteReply(let requested, let isGranted):
            receivePreVoteReply(
                from: sender, term: message.term, requested: requested,
                isGranted: isGranted, now: now, liveness: liveness, effects: &effects)
        case .vote(let lastIndex, let lastTerm, let transfer):
            // A replica that was quiescent has not ticked for a long time.
            measureDistances(liveness: liveness)
            tellIfRemoved(sender, effects: &effects)
            receiveVote(
                from: sender, term: message.term, lastIndex: lastIndex, lastTerm: lastTerm,
                transfer: transfer, now: now, liveness: liveness, effects: &effects)
        case .voteReply(let isGranted):
            receiveVoteReply(
                from: sender, term: message.term, isGranted: isGranted, now: now,
                liveness: liveness, effects: &effects)
        case .timeoutNow:
            measureDistances(liveness: liveness)
            receiveTimeoutNow(
                from: sender, term: message.term, now: now, liveness: liveness, effects: &effects)
        case .steppedDown(let led):
            receiveSteppedDown(
                from: sender, led: led, now: now, liveness: liveness, effects: &effects)
        case .logIsWhole(let boot):
            receiveLogIsWhole(
                from: sender, term: message.term, boot: boot, now: now, liveness: liveness)
        case .notMember(let index, let indexTerm):
            receiveNotMember(index: index, indexTerm: indexTerm, now: now, effects: &effects)
        case .probe:
            tellIfRemoved(sender, effects: &effects)
            receiveProbe(from: sender, at: position, term: message.term, effects: &effects)
        case .probeReply(let asked, let leads):
            receiveProbeReply(
                from: sender, term: message.term, asked: asked, leads: leads, now: now,
                liveness: liveness, effects: &effects)
        }
    }

    /// Ends a turn. Afterwards `effects` holds everything that the turn wants done.
    public mutating func endTurn(
        now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        invariant(!isOvertaken || needsSnapshot, "a state that was overtaken is kept")
        staging.forgetOffered()
        noteCommittedMembers(now: now, effects: &effects)
        advanceChange(now: now, liveness: liveness, effects: &effects)
        submit(effects: &effects)
        if role == .leader {
            advanceRounds(now: now, effects: &effects)
            for position in progress.indices {
                scaleWindow(of: position, liveness: liveness)
                replicate(to: position, now: now, effects: &effects)
            }
            notices.endTurn()
            advanceTransfer(now: now, effects: &effects)
            refreshLease(now: now, liveness: liveness)
        }
        staging.offer()
        releaseHeld(effects: &effects)
        sendReply(liveness: liveness, effects: &effects)
    }

    // MARK: Time

    /// When to call `tick` next.
    public var nextDeadline: Instant {
        if isMuted { return .distantFuture }
        switch role {
        case .preCandidate, .candidate:
            return electionDeadline
        case .follower:
            return leader == nil ? electionDeadline : min(electionDeadline, probeAt)
        case .leader:
            var deadline = min(quorumCheckAt, notices.dueAt, roundFallbackAt)
            for position in progress.indices where progress[position].linkUp {
                if let since = progress[position].waitingSince {
                    deadline = min(deadline, since + retransmitTimeout)
                }
                if let notBefore = progress[position].fetchNotBefore {
                    deadline = min(deadline, notBefore)
                }
                if let notBefore = progress[position].snapshotNotBefore {
                    deadline = min(deadline, notBefore)
                }
            }
            deadline = min(deadline, changeCheckAt)
            if let transfer {
                deadline = min(deadline, transfer.resendAt ?? transfer.deadline, transfer.deadline)
            }
            return deadline
        }
    }

    /// Handles the passing of time. Harmless before `nextDeadline`.
    public mutating func tick(
        now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        invariant(
            liveness.promise <= configuration.restartSilence ?? configuration.electionTimeout,
            "promises outlive the silence after a restart")
        guard !isMuted else { return }
        measureDistances(liveness: liveness)
        switch role {
        case .follower: tickFollower(now: now, liveness: liveness, effects: &effects)
        case .preCandidate: tickPreCandidate(now: now, liveness: liveness, effects: &effects)
        case .candidate:
            guard now >= electionDeadline else { return }
            becomePreCandidate(.retry, now: now, liveness: liveness, effects: &effects)
        case .leader: tickLeader(now: now, liveness: liveness, effects: &effects)
        }
    }

    private mutating func tickFollower(
        now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        if isRemoved {
            // There is nobody to ask until this replica is made a member again.
            electionDeadline = now + configuration.electionTimeout
            probeAt = .distantFuture
            return
        }
        if now >= probeAt, let leader {
            probe(leader, now: now, effects: &effects)
            // The leader's `logIsWhole` may have been lost: ask again.
            if !isLogWhole { replyOwed = true }
        }
        guard now >= electionDeadline else { return }
        if isSilent(now: now) {
            electionDeadline = silentUntil + randomUpTo(2)
            return
        }
        if needsSnapshot || !isLogWhole || !mayCampaign {
            // This replica must not campaign. Any leader will contact it.
            if let leader = currentLeader(now: now, liveness: liveness) {
                if self.leader == nil { stand(by: leader, now: now, effects: &effects) }
            } else {
                setLeader(nil, effects: &effects)
            }
            electionDeadline = now + configuration.electionTimeout + jitter
            return
        }
        guard let contact = leaderContact(liveness: liveness) else {
            becomePreCandidate(pendingReason, now: now, liveness: liveness, effects: &effects)
            return
        }
        if leaderRestarted(liveness: liveness) {
            becomePreCandidate(.leaderRestarted, now: now, liveness: liveness, effects: &effects)
            return
        }
        // The deadline moves only when it is reached, so it costs one tick per election timeout.
        electionDeadline = contact + leaderTimeout(liveness: liveness) + jitter
        if now >= electionDeadline {
            becomePreCandidate(.leaderSilent, now: now, liveness: liveness, effects: &effects)
        }
    }

    private mutating func tickPreCandidate(
        now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        guard now >= electionDeadline else { return }
        if let leader = currentLeader(now: now, liveness: liveness) {
            // The leader's node is back and nobody else leads: follow it again, and ask whether it
            // still leads.
            setRole(.follower, effects: &effects)
            stand(by: leader, now: now, effects: &effects)
            return
        }
        becomePreCandidate(pendingReason, now: now, liveness: liveness, effects: &effects)
    }

    /// The leader that this replica last followed in this term, if it is up and has neither
    /// restarted nor given up the term.
    private func currentLeader(now: Instant, liveness: PairLiveness) -> NodeID? {
        guard let followed, !followed.gone, !leaderRestarted(liveness: liveness),
            liveness.isUp(followed.leader, now: now)
        else { return nil }
        return followed.leader
    }

    /// Follows its former leader again, and asks it whether it still leads.
    private mutating func stand(by leader: NodeID, now: Instant, effects: inout RaftEffects) {
        setLeader(leader, effects: &effects)
        electionDeadline = now + configuration.electionTimeout + jitter
        probe(leader, now: now, effects: &effects)
    }

    private mutating func probe(_ leader: NodeID, now: Instant, effects: inout RaftEffects) {
        probeAt = now + configuration.probeInterval + jitter
        doubtsLeader = true
        send(.probe, to: leader, effects: &effects)
    }

    private mutating func tickLeader(
        now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        if now >= quorumCheckAt {
            guard quorumIsActive(now: now, liveness: liveness) else {
                // CheckQuorum (thesis, 6.2): another leader may have been elected already.
                pendingReason = .steppedDown
                stepDown(now: now, effects: &effects)
                return
            }
            quorumCheckAt = isAlone ? .distantFuture : quorumDeadline(liveness: liveness)
            refreshEpochs(now: now, liveness: liveness)
        }
        tickRounds(now: now)
        for position in progress.indices where progress[position].linkUp {
            if let notBefore = progress[position].fetchNotBefore, now >= notBefore {
                progress[position].fetchNotBefore = nil
            }
            if let notBefore = progress[position].snapshotNotBefore, now >= notBefore {
                progress[position].snapshotNotBefore = nil
            }
            guard let since = progress[position].waitingSince,
                now >= since + retransmitTimeout
            else { continue }
            progress[position].waitingSince = nil
            guard progress[position].isWaiting(commit: commit) else { continue }
            if progress[position].state == .replicate, progress[position].inflight.isEmpty {
                progress[position].heartbeatWanted = true
            } else {
                restart(position)
            }
        }
        if let transfer, now >= transfer.deadline {
            self.transfer = nil
            effects.transferFailed = true
            // No successor took over from this removed leader: the members elect one without it.
            if mustLeave { stepDown(now: now, effects: &effects) }
        }
    }

    /// Asks a follower for a reply if its promises carry a newer epoch than its replies: after that
    /// the lease counts it again. Happens only after the follower stopped following this node in
    /// another group.
    private mutating func refreshEpochs(now: Instant, liveness: PairLiveness) {
        for position in progress.indices where hasNewEpoch(position, now: now, liveness: liveness) {
            progress[position].heartbeatWanted = true
        }
    }

    func hasNewEpoch(_ position: Int, now: Instant, liveness: PairLiveness) -> Bool {
        configuration.readLease && progress[position].state != .probe
            && liveness.promisedEpoch(of: peers[position]) > progress[position].followEpoch
            && liveness.isUp(peers[position], now: now)
    }
}
