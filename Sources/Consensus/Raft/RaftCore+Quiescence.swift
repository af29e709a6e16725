public import Bytes

// When a host may stop calling `tick` and `endTurn`.
//
// The timers of an idle replica do two things. They look at pair liveness, which is the same for all groups, so a host
// can watch that once for all of them (`PeerHealth`). And a follower probes its leader, in case the message was lost in
// which that stepped down. Messages are lost only with their link, and a follower stays active then until it has heard
// from its leader again.
//
// Safety does not depend on any of this: a timer may always be late.

extension RaftCore {
    /// Whether another `endTurn` would do nothing until a message arrives, a write becomes durable or a timer expires.
    public var isIdle: Bool {
        guard role == .leader else { return true }
        guard transfer == nil, change == nil, staging.isEmpty, notices.dueAt == .distantFuture
        else { return false }
        for position in progress.indices where progress[position].linkUp {
            let hasSentAll =
                switch progress[position].state {
                case .probe: progress[position].probeSent
                case .replicate: progress[position].next > log.lastIndex
                case .snapshot: false
                }
            if !hasSentAll || progress[position].heartbeatWanted { return false }
        }
        return true
    }

    /// Whether this replica needs no `tick` and no `endTurn` until something else calls it, or a peer's `PeerHealth`
    /// changes. Ask right after `endTurn`.
    public func mayQuiesce(now: Instant, liveness: PairLiveness) -> Bool {
        guard commit == log.lastIndex, durability.ticket == durability.lastTicket, held.isEmpty,
            !members.isChanging, let leader, members.isVoter(leader)
        else { return false }
        guard role == .leader else {
            return isCaughtUp && !doubtsLeader && !isRemoved && probeAt > now
                && liveness.isUp(leader, now: now) && !leaderRestarted(liveness: liveness)
        }
        // Until then its election counts as contact with a quorum, whatever the peers' health.
        guard now >= electedAt + liveness.longestTimeout, transfer == nil, change == nil,
            staging.isEmpty, roundFallbackAt == .distantFuture,
            quorumIsActive(now: now, liveness: liveness)
        else { return false }
        for position in progress.indices where progress[position].linkUp {
            // A link can outlast a frozen node. Its return changes its `PeerHealth`.
            if members.isReader(peers[position]), !liveness.isUp(peers[position], now: now) {
                continue
            }
            guard progress[position].state == .replicate, progress[position].match == commit,
                !progress[position].isWaiting(commit: commit),
                !hasNewEpoch(position, now: now, liveness: liveness)
            else { return false }
        }
        return true
    }
}
