public import Bytes

// When a host may stop calling `tick` and `endTurn`.
//
// The timers of an idle replica do two things. They look at pair liveness, which is the same for all groups, so a host
// can watch that once for all of them (`PeerHealth`). And a follower probes its leader, in case the message was lost in
// which that stepped down. Messages are lost only with their link, and a follower stays awake then until it has heard
// from its leader again.
//
// Safety does not depend on any of this: a timer may always be late.

extension RaftCore {
    /// Whether this replica needs no `tick` and no `endTurn` until something else calls it, or a peer's `PeerHealth`
    /// changes. Ask right after `endTurn`.
    public func maySleep(now: Instant, liveness: PairLiveness) -> Bool {
        guard commit == log.lastIndex, durability.ticket == durability.lastTicket, held.isEmpty,
            !members.isChanging, let leader, members.isVoter(leader)
        else { return false }
        guard role == .leader else {
            return isCaughtUp && !doubtsLeader && !isRemoved && probeAt > now
                && liveness.isUp(leader, now: now) && !leaderRestarted(liveness: liveness)
        }
        // Until then its election counts as contact with a quorum, whatever the peers' health.
        guard now >= electedAt + configuration.electionTimeout, transfer == nil, change == nil,
            staging.isEmpty, quorumIsActive(now: now, liveness: liveness)
        else { return false }
        for position in progress.indices where progress[position].linkUp {
            guard progress[position].state == .replicate, progress[position].match == commit,
                !progress[position].isWaiting(commit: commit),
                !hasNewEpoch(position, now: now, liveness: liveness)
            else { return false }
        }
        return true
    }
}

/// All that sleeping replicas rely on about a peer. It stays equal while the peer keeps pinging and answering, or
/// keeps silent.
public struct PeerHealth: Equatable, Sendable {
    private let peer: NodeID
    private let boot: UInt64?
    private let promisedEpoch: UInt64
    /// The last ping and the last answered one, if they are older than a promise. They are times and not flags, so that
    /// a peer who came back and left again between two looks makes a difference.
    private let silentSince: Instant?
    private let deafSince: Instant?

    /// - Parameter validUntil: lowered to the moment at which the peer's silence alone would change its health.
    public init(of peer: NodeID, _ liveness: PairLiveness, now: Instant, validUntil: inout Instant)
    {
        func lapsed(_ contact: Instant?) -> Instant? {
            guard let contact else { return Instant(nanoseconds: .min) }
            guard now < contact + liveness.promise else { return contact }
            validUntil = min(validUntil, contact + liveness.promise)
            return nil
        }
        self.peer = peer
        boot = liveness.boot(of: peer)
        promisedEpoch = liveness.promisedEpoch(of: peer)
        silentSince = lapsed(liveness.lastHeard(from: peer))
        deafSince = lapsed(liveness.acknowledgedSend(by: peer))
    }
}
