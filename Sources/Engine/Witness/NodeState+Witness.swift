internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// Who is a witness, and what follows for leaders and founders: see `Witnesses.swift` in `Cluster`, and
/// `Replica+Witness.swift`. In the system group, which has no keys, a witness is a member like any other.
extension NodeState {
    /// The cluster's witnesses.
    var witnesses: [NodeID] { map?.members.filter(\.isWitness).map { NodeID($0.id) } ?? [] }

    /// Gives away a group in which this witness was elected.
    mutating func handOverAsWitness(_ group: GroupID, now: ClockReading) {
        guard let heir = replicas[group].handOverAsWitness(moment(now)) else { return }
        log(.notice, "leader-transfer group=\(group) to=\(name(of: heir)) reason=witness")
    }

    /// Why the founders, who have all said hello, cannot begin; nil if they can.
    var objectionToWitnesses: String? {
        let hellos = peers.all.compactMap(\.hello) + [hello]
        let count = hellos.count { ClusterMap.isWitness(storeID: $0.storeID.raw) }
        return count == hellos.count ? "all nodes of initial-cluster are witnesses" : nil
    }
}
