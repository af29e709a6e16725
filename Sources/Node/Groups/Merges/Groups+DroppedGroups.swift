internal import Bytes
internal import Cluster
internal import NodeCore
internal import NodeWAL
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication
internal import Settings
internal import Snapshot
internal import Snapshotting

/// The end of a merge: the system group's leader drops the parents from the map, and each node then deletes them.
///
/// A node whose disk is exhausted holds writes until then. So it asks for the end itself, without the time for lost replies.
extension Groups {
    /// How long the parents wait for a voter's snapshot at most. Their logs pin the WAL meanwhile.
    private static let saveTimeout = Interval.seconds(600)

    /// How long the parents stay to repeat lost replies. A long `request-timeout` must not pin the WAL or hold up repair.
    private static func replyTime(_ context: borrowing NodeContext) -> Interval {
        min(context.configuration.requestTimeout, .seconds(15))
    }

    /// Asks to drop the parents, as the system group's leader or as a node that holds writes for them.
    mutating func considerEnding(
        _ child: ClusterMap.Group, _ merge: ClusterMap.Merge, _ map: ClusterMap,
        _ peers: borrowing Peers,
        _ context: inout NodeContext
    ) {
        guard child.parent == nil else { return }
        let group = GroupID(child.id)
        // Both parents have retired by now.
        let age = merges.age(of: group, now: context.now.boot)
        let voters = child.placement.voters
        let holdsWrites = replicas.contains(group) && snapshots.awaitsEndOfMerge(context)
        let replyTime = Self.replyTime(context)
        guard holdsWrites || replicas[.system].isLeader && age >= replyTime,
            2 * merge.savedOn.count > voters.count
        else { return }
        var isUrgent =
            age >= Self.saveTimeout
            || wal.heldBytes / 2 > context.walBytesMax + snapshots.growthBytes
        for node in voters where space(on: node, peers, context) ?? .ample != .ample {
            isUrgent = true
        }
        // Slower voters and the archive get their chance, but the writes that wait must not time out.
        if holdsWrites { isUrgent = age + age >= replyTime }
        // The archive needs the parents' logs until it has a cut with their child.
        if !isUrgent, snapshots.awaitedArchive?.position(of: child.id) == 0 { return }
        // A witness can help a node that is behind only while it has the parents' logs.
        let needsWitness = 2 * merge.savedOn.count { !map.isWitness($0) } <= voters.count
        for node in voters where !merge.savedOn.contains(node) {
            if map.member(node).map({ $0.isAway || $0.isLeaving }) ?? true { continue }
            let isDown =
                peers.isUnlinked(NodeID(node), for: EngineLimits.linkTimeout, context)
                || peers.isLinked(NodeID(node)) && !context.reaches(NodeID(node))
            guard needsWitness ? isDown && isUrgent : isDown || isUrgent else { return }
        }
        if merges.ending.insert(group).inserted {
            context.log(
                needsWitness ? .warning : .notice,
                "merge-ended group=\(group) saved=\(merge.savedOn.count) voters=\(voters.count)")
        }
        events.append(.request(.changeNodes(.endMerge(group: child.id))))
    }

    /// Deletes what the directory has of dropped groups that have no replica, as after a crash during their removal.
    mutating func removeRemains(by map: ClusterMap) {
        for (group, end) in recovered.takeLogs(where: { map.isDropped($0.raw) }) {
            wal.release(group, end)
            wal.forgetMembers(of: group)
        }
        for group in snapshots.listed.map(\.id.group)
        where map.isDropped(group.raw) && !replicas.contains(group) {
            removeFilesLater(of: group)
        }
    }

    /// Removes a dropped group's snapshots once the map that drops it is durable here. A start with an older map would
    /// take their absence for damage.
    mutating func removeFilesLater(of group: GroupID) {
        // This also makes sure that the batch is written.
        wal.forgetMembers(of: group)
        for id in snapshots.takeFiles(of: group) {
            merges.obsoleteFiles.append((id, wal.openBatch))
        }
    }

    mutating func removeObsoleteFiles() {
        while let file = merges.obsoleteFiles.first, file.batch <= wal.durableBatch {
            snapshots.ask(.remove(file.id))
            merges.obsoleteFiles.removeFirst()
        }
    }
}
