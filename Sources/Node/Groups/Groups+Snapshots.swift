internal import Cluster
public import NodeCore
internal import NodeWAL
public import Peers
public import Raft
internal import Replication
public import Snapshot
internal import Snapshotting

extension Groups {
    /// Handles the result of one of the outbox's snapshot commands.
    public mutating func snapshotMoved(
        _ event: SnapshotEvent, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        if let group = snapshots.handleEvent(event, &replicas, &wal, &peers, &context) {
            // Groups may have been split off by entries that the snapshot covers.
            splits.mustArrange = true
            events.append(.snapshotLoaded(group))
        }
        guard case .read(let id, let offset, let bytes, _) = event else { return }
        events += snapshots.exports.replied(id, offset: offset, bytes).map { .exportRead($0) }
        archiveReads.finish(.piece(id, offset: offset), bytes)
    }

    /// Call when the replicas of the data directory have been created.
    public mutating func beginReplays(_ context: inout NodeContext) {
        for group in replicas.ids { snapshots.replays.begin(group, isAtStart: true) }
        snapshots.watchReplays(replicas, wal, &context)
    }

    /// Whether a snapshot is wanted, and either the last one has failed, or none is being written although the WAL is far beyond its limit.
    public func isSnapshotOverdue(_ context: borrowing NodeContext) -> Bool {
        guard snapshots.isBusy else { return false }
        let limit = snapshots.growthBytes + 4 * (context.walBytesMax + keyBytes() / 2)
        return snapshots.hasFailed || snapshots.taking == nil && wal.heldBytes > limit
    }

    /// The slowest follower in the group that holds the log's oldest part. Nil if none lags, or if this node does not
    /// lead that group.
    public var slowestFollower: NodeID? {
        guard let group = wal.oldestHolder, replicas.contains(group) else { return nil }
        let followers = replicas[group].core.followers.filter { !$0.isReader }
        guard let last = followers.min(by: { $0.match < $1.match }),
            last.match < replicas[group].core.commit
        else { return nil }
        return last.id
    }

    /// Finds the group's snapshots in the data directory, newest first, and the one to load, if the
    /// log connects to it. Completes `restored` with the members and the snapshot's position.
    mutating func snapshot(
        for group: GroupID, _ restored: inout RestoredGroup, _ context: inout NodeContext
    ) -> (
        stored: [StoredSnapshot], usable: StoredSnapshot?, isInherited: Bool
    ) {
        var stored: [StoredSnapshot] = []
        var isInherited = false
        for summary in snapshots.listed where summary.id.group == group {
            let cluster = Lineage(
                high: summary.header.clusterHigh, low: summary.header.clusterLow)
            let isOwn =
                cluster.high == context.map?.clusterID.high
                && cluster.low == context.map?.clusterID.low
            guard isOwn || recovered.descends(from: cluster) else {
                context.log(.warning, "snapshot-foreign id=\(summary.id)")
                continue
            }
            if stored.isEmpty { isInherited = !isOwn }
            stored.append(StoredSnapshot(summary))
        }
        guard let newest = stored.first, newest.id.index + 1 >= restored.firstIndex else {
            if restored.firstIndex > 1,
                let record = recovered.members(of: group),
                let members = snapshots.members(encoded: record, &context),
                // Otherwise the record is stale: the log has since begun again at a lower index.
                members.since < restored.firstIndex
            {
                restored.members = members
            }
            return (stored, nil, isInherited)
        }
        restored.members = snapshots.listed.first { $0.id == newest.id }.flatMap {
            snapshots.members(in: $0.header, &context)
        }
        restored.snapshotIndex = newest.id.index
        restored.snapshotTerm = newest.id.term
        return (stored, newest, isInherited)
    }
}
