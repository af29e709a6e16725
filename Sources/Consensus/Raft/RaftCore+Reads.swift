public import Bytes

// Linearizable reads (thesis, 6.4).
//
// A read is served when this leader has committed an entry of its term (`committedInTerm`) and
// applied everything that was committed when the read arrived. In addition, either the lease must
// still hold after the read was executed, or a quorum must confirm the leader after the read began
// (`RaftCore+Rounds.swift`).

extension RaftCore {
    /// The end of this leader's lease, or nil if it has none. A returned end stays valid while this
    /// replica leads, is not muted and transfers no leadership, because promises are not taken
    /// back.
    ///
    /// Counted in each set of voters of the members in force. `PairLiveness`, "While the members
    /// change", explains why that also covers the previous and the next members.
    public func leaseEnd(liveness: PairLiveness) -> Instant? {
        // The lease of a sole voter rests on no promise, and hence on no clock.
        guard configuration.readLease || isAlone else { return nil }
        guard committedInTerm, !leaseVoid, transfer == nil else { return nil }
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
}
