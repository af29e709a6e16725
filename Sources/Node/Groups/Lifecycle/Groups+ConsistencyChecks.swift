internal import Bytes
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication
internal import Snapshotting

/// Sends consistency check digests to the leader, and its verdict to the replicas: see
/// `ConsistencyChecker`.
extension Groups {
    /// Sends the digests of this node's replica to the leader.
    mutating func reportConsistencyChecks(
        _ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let digests = replicas[group].takeCheckDigests()
        guard !digests.isEmpty, let leader = replicas[group].core.leader else { return }
        for (index, digest) in digests {
            if leader == context.id {
                judgeConsistencyCheck(group, digest, of: context.id, at: index, &peers, &context)
            } else {
                let frame = CheckDigestFrame(group: group.raw, index: index, digest: digest)
                peers.send(.checkDigest, to: leader) { frame.encode(into: &$0) }
            }
        }
    }

    mutating func receiveCheckDigest(
        _ reader: inout ByteReader, from peer: NodeID, _ peers: inout Peers,
        _ context: inout NodeContext
    ) throws(DecodeError) {
        let frame = try CheckDigestFrame(from: &reader)
        let group = GroupID(frame.group)
        guard replicas.contains(group), replicas[group].isLeader else { return }
        judgeConsistencyCheck(group, frame.digest, of: peer, at: frame.index, &peers, &context)
    }

    private mutating func judgeConsistencyCheck(
        _ group: GroupID, _ digest: UInt64, of node: NodeID, at index: LogIndex,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let current = replicas[group].core.members
        let all = current.all.filter { !current.isReader($0) }
        let members = replicas[group].withKeys(all).count
        let contradicted =
            all.contains(node)
            ? replicas[group].checker.add(digest, of: node, at: index, members: members)
            : replicas[group].checker.add(digest, ofReader: node, at: index)
        // A witness breaks ties in elections, but not here.
        if members < all.count, replicas[group].checker.isTied(at: index, members: members) {
            context.log(.warning, "state-diverged group=\(group) index=\(index) node=unknown")
        }
        for node in contradicted {
            context.log(
                .warning,
                "state-diverged group=\(group) index=\(index) node=\(context.name(of: node))")
            if node == context.id {
                diverged(group, at: index, &peers, &context)
            } else {
                peers.send(.diverged, of: group, to: node) {
                    DivergedFrame(index: index).encode(into: &$0)
                }
            }
        }
    }

    /// Handles a replica that has diverged from the majority: discards its state and rebuilds it from a peer's. A
    /// leader transfers leadership instead.
    mutating func diverged(
        _ group: GroupID, at index: LogIndex, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard replicas[group].hasState else { return }
        if replicas[group].isLeader {
            // The next leader will find the same difference, and this replica will be a follower by then.
            replicas[group].transferLeadership(context.moment)
            return
        }
        snapshots.rebuild(
            group, "it differs from the majority's at entry \(index)", &replicas, &wal, &peers,
            &context)
    }
}
