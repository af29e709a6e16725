internal import Bytes
internal import Cluster
internal import Raft
internal import Replication
internal import Snapshot

/// A node's in-memory state for merges in progress. All of it may be lost: the map and the logs say how far each has come.
struct Merges {
    /// Since when a planned merge could have begun, by lower group; or since when a merged group works.
    var since: [GroupID: Instant] = [:]
    /// When the system group was last asked to decide a merge, by lower group; or told of a merged group's snapshot.
    var submittedAt: [GroupID: Instant] = [:]
    /// Merged groups without a replica here, and when another node's replica first sent a message.
    var heardAt: [GroupID: Instant] = [:]
    /// Merged groups whose parents this node has asked to drop.
    var ending: Set<GroupID> = []
    /// The retired replicas.
    var retirements: [GroupID: Retirement] = [:]
    /// Snapshots of dropped groups, and the WAL batch that must be durable before they are removed.
    var obsoleteFiles: [(id: SnapshotID, batch: UInt64)] = []

    /// Bytes of keys that have left a retired replica, and are in no other one yet.
    var inheritedBytes: Int {
        retirements.isEmpty ? 0 : retirements.values.reduce(0) { $0 + $1.memoryBytes }
    }

    /// How long the group has been in `since`. The first call adds it.
    mutating func age(of group: GroupID, now: Instant) -> Interval {
        let start = since[group] ?? now
        since[group] = start
        return now - start
    }

    /// Forgets the times of merges that are over.
    mutating func prune(by map: ClusterMap) {
        since = since.filter { map.isMerging($0.key.raw) }
        submittedAt = submittedAt.filter { map.isMerging($0.key.raw) }
        ending = ending.filter { map.group($0.raw)?.merge != nil }
        heardAt = heardAt.filter { map.isMerging($0.key.raw) }
    }
}
