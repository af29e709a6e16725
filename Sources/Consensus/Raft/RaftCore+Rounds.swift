internal import Bytes

// Read rounds: how a leader without a lease proves that it still led after a read had arrived (thesis, 6.4).
//
// The proof is a quorum whose members were all still in the leader's term after the read began. A later leader that had
// acknowledged a write by then was elected by a quorum in a higher term, and the two quorums share a member. No clock is involved.
//
// A round collects that proof with appends, which followers reply to without waiting for their disks. Three things keep it cheap:
//
// 1. A follower that forwards reads states its own term. Where it and the leader are a quorum, they need no round at all.
// 2. A round goes only to the followers that confirmed the previous one first.
// 3. While `Limits.roundsInFlightMax` rounds await those followers, new reads gather in one open round.
//
// If nothing is confirmed for `Limits.roundFallbackDelay`, 2 and 3 are suspended until something is. So a follower that is
// slow, distant or gone delays a read by that much at most.

extension RaftCore {
    /// Returns the round that confirms the reads which have arrived so far. `endTurn` sends it.
    public mutating func beginReadRound() -> UInt64 {
        if !roundOpen {
            round += 1
            roundOpen = true
        }
        return round
    }

    /// Whether this follower confirms, for the reads that it has received so far, that `leader` leads in `term`.
    public func confirms(_ leader: NodeID, term: Term) -> Bool {
        self.leader == leader && self.term == term
    }

    /// Whether this leader needs no round for reads that `peer` `confirms`.
    public func isQuorum(with peer: NodeID) -> Bool {
        committedInTerm && agreed(own: 1, least: 0) { peers[$0] == peer ? 1 : 0 } == 1
    }

    /// The newest round that no further read can join. Only such a round may be sent.
    private var closedRound: UInt64 { roundOpen ? round - 1 : round }

    private var asksAllFollowers: Bool { progress.allSatisfy(\.getsRounds) }

    /// The round that an append to this follower carries.
    func round(for position: Int) -> UInt64 {
        progress[position].getsRounds ? closedRound : progress[position].roundSent
    }

    /// Closes the open round if it may be sent now. Call it at the end of a turn, before the appends are made.
    mutating func advanceRounds(now: Instant, effects: inout RaftEffects) {
        guard confirmedReadRound < round else { return }
        if roundOpen,
            closedRound - confirmedReadRound < Limits.roundsInFlightMax || asksAllFollowers
        {
            roundOpen = false
            updateConfirmedRound(effects: &effects)
        }
        if confirmedReadRound < round, !asksAllFollowers {
            roundFallbackAt = min(roundFallbackAt, now + Limits.roundFallbackDelay)
        }
    }

    /// Turns to all followers if the chosen ones have taken too long.
    mutating func tickRounds(now: Instant) {
        guard now >= roundFallbackAt else { return }
        roundFallbackAt = .distantFuture
        for position in progress.indices { progress[position].getsRounds = true }
    }

    /// Records that a follower saw round `seen` in this term.
    mutating func confirmRound(_ seen: UInt64, at position: Int, effects: inout RaftEffects) {
        guard seen > progress[position].roundAcknowledged else { return }
        invariant(seen <= closedRound, "a round that was never sent")
        progress[position].roundAcknowledged = seen
        updateConfirmedRound(effects: &effects)
    }

    /// Updates the newest round that a quorum has seen. This replica itself sees a round when it is sent.
    mutating func updateConfirmedRound(effects: inout RaftEffects) {
        let seen = agreed(own: closedRound, least: 0) { progress[$0].roundAcknowledged }
        guard seen > confirmedReadRound else { return }
        confirmedReadRound = seen
        effects.readRoundConfirmed = true
        roundFallbackAt = .distantFuture
        for position in progress.indices {
            progress[position].getsRounds =
                progress[position].roundAcknowledged >= seen && !halves[position].isEmpty
        }
    }
}
