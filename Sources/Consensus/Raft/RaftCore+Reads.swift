public import Bytes

// Linearizable reads (thesis, 6.4).
//
// A read is served when this leader has committed an entry of its term (`committedInTerm`) and
// applied everything that was committed when the read arrived. In addition, either the lease must
// still hold after the read was executed, or a read round that began after the read arrived must be
// confirmed.

extension RaftCore {
    /// Returns the round that confirms all reads of this turn, which share it. Its heartbeats are
    /// sent in `endTurn`.
    public mutating func beginReadRound() -> UInt64 {
        if !roundOpen {
            round += 1
            roundOpen = true
        }
        return round
    }

    /// The end of this leader's lease, or nil if it has none. A returned end stays valid while this
    /// replica leads, is not muted and transfers no leadership, because promises are not taken
    /// back.
    ///
    /// Counted in each set of voters of the members in force. `PairLiveness`, "While the members
    /// change", explains why that also covers the previous and the next members.
    public func leaseEnd(liveness: PairLiveness) -> Instant? {
        guard configuration.readLease, committedInTerm, !leaseVoid, transfer == nil else {
            return nil
        }
        let none = Instant(nanoseconds: .min)
        // The quorum-th greatest. This node itself is bound without end.
        let end = agreed(own: .distantFuture, least: none) { leaseEnd(by: $0, liveness) ?? none }
        return end == none ? nil : end
    }

    /// When a follower's promise to this leader ends, in this group and term.
    private func leaseEnd(by position: Int, _ liveness: PairLiveness) -> Instant? {
        guard progress[position].followEpoch != 0 else { return nil }
        return liveness.leaseEnd(by: peers[position], epoch: progress[position].followEpoch)
    }

    /// Whether this leader's lease holds at `now`, a fresh reading of the boot clock.
    public func holdsLease(now: Instant, liveness: PairLiveness) -> Bool {
        if now < knownLeaseEnd { return true }
        guard let end = leaseEnd(liveness: liveness) else { return false }
        return now < end
    }

    /// Looks up the lease end again if the known one will expire soon. That only makes `holdsLease` cheaper.
    public mutating func refreshLease(now: Instant, liveness: PairLiveness) {
        let soon = Interval(nanoseconds: configuration.electionTimeout.nanoseconds / 2)
        guard now + soon >= knownLeaseEnd, let end = leaseEnd(liveness: liveness) else { return }
        knownLeaseEnd = max(knownLeaseEnd, end)
    }

    /// Forgets the known lease end.
    mutating func forgetLease() {
        knownLeaseEnd = Instant(nanoseconds: .min)
    }

    /// Records that a follower saw round `seen` in this term.
    mutating func confirmRound(_ seen: UInt64, at position: Int, effects: inout RaftEffects) {
        guard seen > progress[position].roundAcknowledged else { return }
        invariant(seen <= round, "a round that was never begun")
        progress[position].roundAcknowledged = seen
        updateConfirmedRound(effects: &effects)
    }

    /// Updates the newest round that a quorum has seen. This replica itself sees a round when it is
    /// sent.
    mutating func updateConfirmedRound(effects: inout RaftEffects) {
        let seen = agreed(own: round, least: 0) { progress[$0].roundAcknowledged }
        guard seen > confirmedReadRound else { return }
        confirmedReadRound = seen
        effects.readRoundConfirmed = true
    }
}
