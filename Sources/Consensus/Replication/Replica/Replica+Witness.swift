internal import Bytes
public import PeerProtocol
public import Raft

/// A witness's replica takes part in consensus like any other, but applies only splits, and so has no keys.
///
/// It must be able to win an election: it may be the only survivor with a committed entry, and then it votes for nobody
/// who lacks that. As Raft's leader it serves nothing (`isLeader` is false). It only sends its log, and hands over.
extension Replica {
    public var isWitness: Bool { state.isWitness }

    /// Names the cluster's witnesses, whether they are members of this group or not.
    public mutating func setWitnesses(_ nodes: [NodeID]) {
        core.witnesses = nodes
        noteResponder()
    }

    /// The given nodes without the witnesses.
    public func withKeys(_ nodes: [NodeID]) -> [NodeID] {
        let witnesses = core.witnesses
        return witnesses.isEmpty ? nodes : nodes.filter { !witnesses.contains($0) }
    }

    /// The followers that are neither witnesses nor read replicas.
    public var followersWithKeys: [FollowerStatus] { core.followersWithKeys }

    /// A leader replies to all nodes in full but those that work out the replies themselves.
    mutating func noteResponder() {
        // Members that are being removed may miss entries.
        delivery.voters = isLeader ? withKeys(core.members.voters).map(\.raw) : nil
    }

    /// How far the members with keys have the log, as their leader knows it.
    public var heldEntries: HeldEntriesFrame {
        invariant(isLeader, "only a leader with keys vouches for entries")
        let own = min(core.commit, core.durableIndex)
        return HeldEntriesFrame(
            byAll: followersWithKeys.reduce(own) { min($0, $1.match) }, byLeader: own)
    }

    /// Passes on the leadership that a witness has won, as soon as somebody has its whole log. Returns to whom.
    public mutating func handOverAsWitness(_ moment: Moment) -> NodeID? {
        invariant(isWitness, "a replica with keys does not want to lead")
        guard let since = core.leadsSince, !core.isTransferring else { return nil }
        let last = core.lastIndex
        let linked = followersWithKeys.filter { $0.isLinked && $0.isVoter }
        var ready = linked.filter { $0.match == last }
        // This log does not reach back far enough for any of them. That of another witness may.
        if !linked.contains(where: { $0.state == .replicate }),
            moment.now - since > moment.liveness.scaled(ReplicationLimits.witnessTimeout)
        {
            ready = core.followers.filter { $0.isLinked && $0.isVoter && $0.match == last }
        }
        guard !ready.isEmpty else { return nil }
        // At random, so that one that cannot win does not get every attempt.
        let first = Int(random.below(UInt64(ready.count)))
        // The core refuses one that is silent or loading. The group has no leader meanwhile, so the next one is tried at once.
        for successor in ready[first...] + ready[..<first]
        where transferLeadership(to: successor.id, moment) {
            return successor.id
        }
        return nil
    }
}

extension RaftCore {
    var followersWithKeys: [FollowerStatus] {
        followers.filter { !$0.isReader && !witnesses.contains($0.id) }
    }
}
