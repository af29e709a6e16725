internal import Bytes
internal import PeerProtocol
internal import Raft
internal import Replication

/// Takes the digests of audits to the leader, and its judgement to the replicas: see `Replica+Audit.swift`.
extension NodeState {
    /// Sends the digests of this node's replica to the leader.
    mutating func reportAudits(_ group: GroupID, now: ClockReading) {
        let digests = replicas[group].takeAuditDigests()
        guard !digests.isEmpty, let leader = replicas[group].core.leader else { return }
        for (index, digest) in digests {
            if leader == id {
                judgeAudit(group, digest, of: id, at: index, now: now)
            } else {
                let frame = AuditDigestFrame(group: group.raw, index: index, digest: digest)
                peers.links.send(.auditDigest, to: leader) { frame.encode(into: &$0) }
            }
        }
    }

    mutating func receiveAuditDigest(
        _ reader: inout ByteReader, from peer: NodeID, now: ClockReading
    ) throws(DecodeError) {
        let frame = try AuditDigestFrame(from: &reader)
        let group = GroupID(frame.group)
        guard replicas.contains(group), replicas[group].isLeader else { return }
        judgeAudit(group, frame.digest, of: peer, at: frame.index, now: now)
    }

    private mutating func judgeAudit(
        _ group: GroupID, _ digest: UInt64, of node: NodeID, at index: LogIndex, now: ClockReading
    ) {
        let all = replicas[group].core.members.all
        let members = replicas[group].withKeys(all).count
        let contradicted = replicas[group].judge(
            digest: digest, of: node, at: index, members: members)
        // A witness breaks ties in elections, but not here.
        if members < all.count, replicas[group].isAuditTied(at: index, members: members) {
            log(.warning, "state-diverged group=\(group) index=\(index) node=unknown")
        }
        for node in contradicted {
            log(
                .warning, "state-diverged group=\(group) index=\(index) node=\(name(of: node))")
            if node == id {
                diverged(group, at: index, now: now)
            } else {
                peers.links.send(.diverged, of: group, to: node) {
                    DivergedFrame(index: index).encode(into: &$0)
                }
            }
        }
    }

    /// This replica's state differs from the majority's: gives it up and rebuilds it from a peer's.
    mutating func diverged(_ group: GroupID, at index: LogIndex, now: ClockReading) {
        guard replicas[group].hasState else { return }
        if replicas[group].isLeader {
            // The next leader will find the same difference, and then this replica is a follower.
            replicas[group].transferLeadership(moment(now))
            return
        }
        rebuild(group, "it differs from the majority's at entry \(index)", now: now)
    }
}
