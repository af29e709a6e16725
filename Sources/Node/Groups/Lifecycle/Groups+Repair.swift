internal import Bytes
internal import Cluster
public import NodeCore
internal import PeerProtocol
internal import Peers
public import Raft
internal import Replication

/// Repair of a log that was truncated at damage. The node does not vote in a group until a leader has seen it
/// acknowledge everything again that it may have acknowledged before (`RaftCore+Recovery.swift`). A node record lists
/// the affected groups, so that this survives restarts.
extension Groups {
    /// Marks groups that may lack entries.
    mutating func distrust(_ groups: [GroupID], _ context: inout NodeContext) {
        groupsUnderRepair = groups
        wal.write(NodeRecord.distrusted(groups.map(\.raw)))
        context.log(
            .warning,
            "repair groups=\(groups.count) reason=\"the damaged log was truncated\" effect=\"no vote until the leader has restored the missing entries\""
        )
    }

    /// Clears the repair mark of groups that have recovered all their entries.
    public mutating func considerRepaired(_ context: inout NodeContext) {
        let distrusted = groupsUnderRepair
        guard !distrusted.isEmpty, context.cluster.isStarted else { return }
        var remaining: [GroupID] = []
        for group in distrusted {
            guard replicas.contains(group) else {
                // A group that does not belong here needs no entries. A group that is still to be split off does need
                // them.
                let place = context.map?.group(group.raw)
                let isAwaited = place.map { awaitsSplit($0) } ?? false
                if group == .system || context.map == nil || isAwaited { remaining.append(group) }
                continue
            }
            // An unapplied entry may split off a group that this node held before.
            if !replicas[group].core.isLogWhole
                || replicas[group].state.applied < replicas[group].core.commit
            {
                remaining.append(group)
            }
        }
        guard remaining.count < distrusted.count else { return }
        for group in distrusted where !remaining.contains(group) {
            context.log(.notice, "repaired group=\(group) remaining=\(remaining.count)")
        }
        groupsUnderRepair = remaining
        wal.write(NodeRecord.distrusted(remaining.map(\.raw)))
    }

    /// Whether the log of a group may lack entries, for whatever reason.
    public func doubtsLog(of group: GroupID, _ context: borrowing NodeContext) -> Bool {
        context.cluster.mayLackEntries || groupsUnderRepair.contains(group)
    }

    /// Lets the replicas vote again after the machine went down with relaxed `appendfsync`.
    ///
    /// - Parameter isCaughtUp: false if the node has stopped waiting for the missing entries.
    public mutating func resumeVoting(isCaughtUp: Bool, _ context: borrowing NodeContext) {
        for group in replicas.ids {
            replicas[group].core.endSilence(
                now: context.now.boot, startedAt: context.diagnostics.startedAt)
            if !isCaughtUp, !doubtsLog(of: group, context) { replicas[group].core.trustLog() }
        }
    }
}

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
        let all = replicas[group].core.members.all
        let members = replicas[group].withKeys(all).count
        let contradicted = replicas[group].checker.add(
            digest, of: node, at: index, members: members)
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
        rebuild(group, "it differs from the majority's at entry \(index)", &peers, &context)
    }
}
