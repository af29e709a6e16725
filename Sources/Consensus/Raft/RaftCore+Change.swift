public import Bytes

// Changing the members (paper, section 6; thesis, chapter 4): the leader's side. `GroupMembers`
// describes the steps.
//
//     proposeChange --+-- new voters --> staging: they learn --+-- caught up --> joint --> settled
//                     |                                        +-- not in time --> as before
//                     +-- voters go only ----------------------------------------> joint --> settled
//                     +-- learners only -----------------------------------------------------> settled
//
// Each step is an entry. `advanceChange` appends the next one at the end of the turn in which the
// previous one is committed; if this leader is gone by then, its successor does. So at most one
// membership entry waits for its commit. A new leader knows that this holds for earlier terms only
// once it has committed an entry of its own term (S11 a), so it changes nothing before.
//
// A removed node gets no more entries once the entry that removes it is in the leader's log, so it
// never holds that entry. By its own log it remains a voter, in case the entry is lost and somebody
// needs its vote. It is told (`notMember`) when the entry is committed, and whenever it asks later.
// If it never hears that, it asks for pre-votes and is refused: followers of a live leader grant
// none, and the nodes that hold the entry which began its removal have the more up-to-date log. It
// never raises anybody's term.
//
// A leader that removes itself keeps leading, without counting itself, until the removal is
// committed. Then it transfers leadership to a voter. The vote request tells it that it has a
// successor (`campaign`).

extension RaftCore {
    /// Changes the group's voters and learners, from any set to any other. Returns when the first
    /// step is in this leader's log. `RaftEffects.changeEnded` reports the outcome, on this leader.
    ///
    /// New voters join as learners first. When all of them have caught up and a majority of the
    /// future voters is healthy, the leader continues by itself. If that takes longer than
    /// `RaftConfiguration.catchUpTimeout`, it undoes the change.
    public mutating func proposeChange(
        voters: [NodeID], learners: [NodeID], now: Instant, liveness: PairLiveness,
        effects: inout RaftEffects
    ) throws(ChangeRefusal) {
        guard role == .leader, !isMuted else { throw .notLeader }
        guard committedInTerm else { throw .notReady }
        guard transfer == nil, members.isVoter(configuration.id) else { throw .transferring }
        guard !members.isChanging, members.since <= commit else { throw .changing }
        let wished = GroupMembers(voters: voters, learners: learners)
        guard !wished.isUnknown else { throw .noVoters }
        guard wished.voters.count <= Limits.votersMax, wished.all.count <= Limits.membersMax else {
            throw .tooManyMembers
        }
        if wished.voters == members.voters {
            guard wished.learners != members.learners else { throw .unchanged }
            append(members: wished, now: now, effects: &effects)
        } else if wished.voters.allSatisfy({ members.voters.contains($0) }) {
            guard hasReadyMajority(of: wished.voters, now: now, liveness: liveness) else {
                throw .noQuorum
            }
            append(
                members: members.joint(voters: voters, learners: wished.learners), now: now,
                effects: &effects)
        } else {
            append(
                members: members.staging(voters: voters, learners: wished.learners), now: now,
                effects: &effects)
        }
        change = Change(deadline: now + configuration.catchUpTimeout)
    }

    /// Gives up a change whose new voters are still catching up. Returns false if there is none, or
    /// if it has gone too far.
    @discardableResult
    public mutating func giveUpChange(now: Instant, effects: inout RaftEffects) -> Bool {
        guard role == .leader, !isMuted, transfer == nil, committedInTerm, members.wish != nil,
            members.since <= commit
        else { return false }
        giveUp(.cancelled, now: now, effects: &effects)
        return true
    }

    /// Takes the next step of a change, if the time has come.
    mutating func advanceChange(
        now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) {
        guard role == .leader else { return }
        changeCheckAt = .distantFuture
        if members.isChanging, change == nil {
            change = Change(deadline: now + configuration.catchUpTimeout)
        }
        if let wish = members.wish {
            changeCheckAt =
                now + Interval(nanoseconds: configuration.electionTimeout.nanoseconds / 4)
            noteRounds(of: wish, now: now)
        }
        guard committedInTerm, members.since <= commit, transfer == nil, !isMuted else { return }
        if members.isJoint {
            append(members: members.settled(), now: now, effects: &effects)
        } else if let wish = members.wish {
            advance(to: wish, now: now, liveness: liveness, effects: &effects)
        } else if !members.isVoter(configuration.id) {
            // It is removed, or a learner now. As such it could never begin another change.
            let successor = transferLeadership(
                to: nil, now: now, liveness: liveness, effects: &effects)
            if !successor { stepDown(now: now, effects: &effects) }
        }
    }

    private mutating func advance(
        to wish: GroupMembers.Wish, now: Instant, liveness: PairLiveness,
        effects: inout RaftEffects
    ) {
        let late = wish.voters.filter {
            !members.voters.contains($0) && !hasCaughtUp($0, now: now, liveness: liveness)
        }
        let isReady =
            late.isEmpty && hasReadyMajority(of: wish.voters, now: now, liveness: liveness)
        if isReady {
            changeCheckAt = .distantFuture
            append(
                members: members.joint(voters: wish.voters, learners: wish.learners), now: now,
                effects: &effects)
        } else if let change, now >= change.deadline {
            giveUp(late.isEmpty ? .noQuorum : .notCaughtUp(late), now: now, effects: &effects)
        }
    }

    private mutating func giveUp(
        _ failure: ChangeFailure, now: Instant, effects: inout RaftEffects
    ) {
        changeCheckAt = .distantFuture
        change?.failure = failure
        append(members: members.givenUp(), now: now, effects: &effects)
    }

    private mutating func append(
        members next: GroupMembers, now: Instant, effects: inout RaftEffects
    ) {
        // This way the leader knows every change that earlier leaders began, and successive
        // memberships share a majority.
        invariant(
            committedInTerm && members.since <= commit,
            "members change before those in force are committed")
        var next = next
        next.since = log.lastIndex + 1
        var payload = ByteBuffer()
        next.encode(into: &payload)
        // Never refused for lack of space: the change may be what frees space.
        let index = append(.membership, payload.readable)
        invariant(index == next.since, "members of another entry")
        history.append(next)
        adoptNewestMembers(now: now, effects: &effects)
    }

    /// Called when new members are committed under this leader. Reports to the host if that ends a
    /// change.
    mutating func endChange(effects: inout RaftEffects) {
        guard let change, !committedMembers.isChanging else { return }
        self.change = nil
        effects.changeEnded = change.failure.map { .failed($0) } ?? .completed
    }

    // MARK: Catching up

    /// Begins and ends the catch-up rounds of future voters.
    private mutating func noteRounds(of wish: GroupMembers.Wish, now: Instant) {
        for position in peers.indices
        where halves[position].isEmpty && wish.voters.contains(peers[position]) {
            let match = progress[position].match
            var isQuick = match == log.lastIndex
            if let round = progress[position].catchUp {
                let isTimely =
                    now <= round.began + configuration.electionTimeout + slack.replication
                guard match >= round.upTo else {
                    if !isTimely { progress[position].catchUp?.isQuick = false }
                    continue
                }
                if isTimely { isQuick = true }
            }
            progress[position].catchUp = Progress.CatchUp(
                upTo: log.lastIndex, began: now, isQuick: isQuick)
        }
    }

    /// Whether a learner has everything except what arrived within the last election timeout, and
    /// vouches for its log.
    private func hasCaughtUp(_ node: NodeID, now: Instant, liveness: PairLiveness) -> Bool {
        guard let position = position(of: node), let round = progress[position].catchUp else {
            return false
        }
        // From `members.since` on its own log lists it as a member; without that entry it would not
        // vote (R11).
        return round.isQuick && progress[position].match >= members.since
            && isReady(position, now: now, liveness: liveness)
    }

    /// Whether enough of the future voters are healthy for the group to continue with them.
    private func hasReadyMajority(
        of voters: [NodeID], now: Instant, liveness: PairLiveness
    ) -> Bool {
        let ready = voters.filter { voter in
            if voter == configuration.id { return true }
            guard let position = position(of: voter) else { return false }
            return isReady(position, now: now, liveness: liveness)
        }
        return ready.count > voters.count / 2
    }

    /// Whether a follower is healthy, has a state, and lacks no more than what may be in flight.
    private func isReady(_ position: Int, now: Instant, liveness: PairLiveness) -> Bool {
        let follower = progress[position]
        guard follower.linkUp, follower.state == .replicate, follower.vouchesForLog,
            liveness.isUp(follower.id, now: now)
        else { return false }
        if follower.match >= commit { return true }
        return follower.match + 1 >= log.firstInMemory
            && log.recordBytes(from: follower.match + 1) <= configuration.inflightBytesMax
    }
}
