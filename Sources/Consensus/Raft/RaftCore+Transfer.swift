public import Bytes

// Leadership transfer (thesis, 3.10).

extension RaftCore {
    /// Begins to transfer leadership to `target`, or to the healthy follower that is most caught
    /// up, preferably one that is not warming up. Until the transfer ends, proposals are refused and no lease holds. It ends with a new
    /// leader, or fails after the pair's timeout (`RaftEffects.transferFailed`). Returns whether
    /// it began.
    @discardableResult
    public mutating func transferLeadership(
        to target: NodeID?, now: Instant, liveness: PairLiveness, effects: inout RaftEffects
    ) -> Bool {
        guard role == .leader, transfer == nil, !isMuted else { return false }
        // A node whose own log does not list it as a member could not campaign (S11 f).
        guard let successor = successor(target, now: now, liveness: liveness) else { return false }
        forgetLease()
        transfer = Transfer(target: successor, deadline: now + liveness.timeout(for: successor))
        return true
    }

    private func successor(
        _ wanted: NodeID?, now: Instant, liveness: PairLiveness
    ) -> NodeID? {
        func rank(_ follower: Progress) -> (Int, LogIndex) {
            (liveness.isWarmingUp(follower.id) ? 0 : 1, follower.match)
        }
        var best: Progress?
        for follower in progress where follower.linkUp && follower.state != .snapshot {
            if let wanted, follower.id != wanted { continue }
            if witnesses.contains(follower.id), !witnesses.contains(configuration.id) { continue }
            guard members.voters.contains(follower.id), follower.vouchesForLog else { continue }
            // A node that this one does not hear from could not win.
            guard liveness.isUp(follower.id, now: now) else { continue }
            // Its log may be complete, but the group would stand still until it has its state.
            guard !liveness.isLoading(follower.id) else { continue }
            if let best, rank(follower) <= rank(best) { continue }
            best = follower
        }
        return best?.id
    }

    /// Tells the successor to campaign once it has the whole log.
    mutating func advanceTransfer(now: Instant, effects: inout RaftEffects) {
        guard let transfer, let position = position(of: transfer.target) else { return }
        invariant(members.voters.contains(transfer.target), "leadership is handed to no voter")
        guard progress[position].match == log.lastIndex else {
            // The successor has not caught up, or lost entries that it had. Send TimeoutNow only
            // when it has them all.
            self.transfer?.resendAt = nil
            return
        }
        if let resendAt = transfer.resendAt, now < resendAt { return }
        self.transfer?.resendAt =
            now + Interval(nanoseconds: configuration.electionTimeout.nanoseconds / 4)
        // From here on the successor may be elected at any moment of this term (L4).
        leaseVoid = true
        send(.timeoutNow, to: transfer.target, effects: &effects)
    }
}
