internal import Cluster
internal import PeerProtocol
internal import Raft
public import Snapshot
public import WAL

/// The first node of a restored cluster, as its configuration describes it.
public struct FirstNode: Sendable {
    var name: String
    var host: String
    var peerPort: UInt16
    var clientPort: UInt16

    public init(name: String, host: String, peerPort: UInt16, clientPort: UInt16) {
        self.name = name
        self.host = host
        self.peerPort = peerPort
        self.clientPort = clientPort
    }

    /// A node at the address of an old member, with its name unless another one is given.
    init(_ member: ClusterMap.Member, name: String?) {
        self.init(
            name: name ?? member.name, host: member.host, peerPort: member.peerPort,
            clientPort: member.clientPort)
    }
}

/// Builds a new cluster from a backup: `skein restore`.
///
/// A backup is like the directory of a lost cluster that has snapshots but no log. So the new
/// cluster is built in the same way (`ClusterRecovery`), with these differences:
///
/// - The node gets an id that the old cluster never used, and a higher start number than any old
///   node had. The groups' states remember replies to the old nodes' commands by node id and start
///   number, so they cannot mistake a new command for an old one.
/// - The hash seed stays, because it determines the order of the keys and seals the session ids of
///   SKEIN.ONCE. Old sessions remain valid: the requests in the backup were executed, and the
///   others were not. New session numbers come from log time, so they are greater than all earlier
///   ones.
/// - Log time continues from the backup's. Keys whose expiry time has passed since then are
///   expired.
/// - The snapshots get the new cluster's id, so that they can be sent to every node that joins.
///   (Nodes of a cluster that `skein recover` made know the old id by their lineage. A new node has
///   no lineage.)
/// - The map counts as changed since the founding. So nobody compares it with `initial-cluster`,
///   which names nodes that have yet to join.
/// - `archive-url` and `standby-of` are empty, so that a restore drill leaves the old cluster's archive alone.
extension ClusterRecovery {
    /// - Parameters:
    ///   - empty: the log of an empty directory. The caller copies the snapshots there before it
    ///     writes the batch.
    ///   - seed: random seed of the new ids.
    public init(
        restoring backup: BackupMap, _ snapshots: [SnapshotID], as node: FirstNode,
        in empty: inout RecoveredLog, random seed: UInt64
    ) throws(ClusterRecoveryError) {
        self.init(try Plan(backup.map, snapshots, node, seed), in: &empty)
    }

    /// The header of a snapshot file in the new cluster.
    public func header(of snapshot: SnapshotSummary) -> SnapshotHeader {
        var header = header(of: snapshot.id)
        header.chunkBytes = snapshot.header.chunkBytes
        return header
    }

    /// The header of a snapshot that is rewritten for the new cluster.
    public func header(of id: SnapshotID) -> SnapshotHeader {
        SnapshotHeader(
            id: id, clusterHigh: plan.map.clusterID.high, clusterLow: plan.map.clusterID.low)
    }
}

extension ClusterSettings {
    /// Without the old cluster's archive, and without the stored directives, which describe its machines. The values are empty
    /// rather than absent, so that a copy of the old configuration file cannot bring the archive back.
    fileprivate var forRestore: ClusterSettings {
        let stored = values[Self.storedKey] == nil ? [] : [Self.storedKey]
        return (["archive-url", "standby-of"] + stored).reduce(self) { settings, name in
            // Only a name that is absent may not fit.
            settings.applying(
                Change(base: settings.version, token: 0, values: [name: []]),
                clusterVersion: Hello.versions.upperBound)
                ?? settings
        }
    }
}

extension ClusterRecovery.Plan {
    fileprivate init(
        _ old: ClusterMap, _ snapshots: [SnapshotID], _ node: FirstNode, _ seed: UInt64
    ) throws(ClusterRecoveryError) {
        let stored = StoredVersions.range()
        guard stored.contains(old.clusterVersion) else {
            throw .unusable(
                "the backup has cluster version \(old.clusterVersion), but this program supports versions \(stored.lowerBound) to \(stored.upperBound)"
            )
        }
        let founding = try ClusterRecovery.Founding(
            after: old, InterruptedMerges(endingAllOf: old), by: node, boots: 0, epoch: 1,
            settings: old.settings.forRestore, seed: seed)
        self.founding = founding
        records = founding.records
        let groupIDs = [GroupID.system] + old.groups.map { GroupID($0.id) }
        groups = groupIDs.map { id in
            RecoveryGroup(id, nil, newest: snapshots.filter { $0.group == id }.max())
        }
        for group in groups where group.snapshotIndex == 0 {
            throw .unusable("the backup has no snapshot of \(group.id)")
        }
        // Every group starts with an entry that makes the new node its only member.
        changed = groupIDs
        account = []
    }
}
