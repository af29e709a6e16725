internal import Bytes
internal import Cluster
internal import PeerProtocol
public import Raft

/// The cluster map in the directory of a stopped node.
public struct DirectoryMap {
    private let map: ClusterMap
    private let own: UInt16?

    /// Nil if the node's records have no map.
    public init?(_ records: [[UInt8]]) {
        guard let history = try? NodeHistory(records), let bytes = history.map,
            let map = try? ClusterMap(decoding: bytes.span)
        else { return nil }
        self.map = map
        own = history.storeID.flatMap { map.member(storeID: $0.raw)?.id }
    }

    /// Whether only other nodes vote in a group.
    public func isElsewhere(_ group: GroupID) -> Bool {
        map.placement(of: group.raw)?.voters.contains { $0 == own } == false
    }
}
