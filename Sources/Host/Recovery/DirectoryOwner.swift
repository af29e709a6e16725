internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Snapshot

/// Whose directory it is, according to the node's own records.
struct DirectoryOwner {
    let history: NodeHistory
    let map: ClusterMap
    let member: ClusterMap.Member

    init(_ records: [[UInt8]]) throws(ClusterRecoveryError) {
        do {
            history = try NodeHistory(records)
            guard let bytes = history.map else { throw ClusterRecoveryError.unbound }
            map = try ClusterMap(decoding: bytes.span)
        } catch let error as ClusterRecoveryError {
            throw error
        } catch {
            throw .unusable("the node's own records cannot be read: \(error)")
        }
        guard let storeID = history.storeID, let member = map.member(storeID: storeID.raw) else {
            throw .unusable("the directory's node is not a member of its cluster")
        }
        guard history.floatBits == Hello.floatBits else {
            throw .unusable("the directory was written on another CPU architecture")
        }
        self.member = member
    }

    /// Its cluster, after those that this one was recovered from.
    var lineage: [Lineage] {
        history.lineage + [Lineage(high: map.clusterID.high, low: map.clusterID.low)]
    }

    /// Whether a snapshot is of one of these clusters.
    func isOwn(_ snapshot: SnapshotSummary) -> Bool {
        lineage.contains(
            Lineage(high: snapshot.header.clusterHigh, low: snapshot.header.clusterLow))
    }
}
