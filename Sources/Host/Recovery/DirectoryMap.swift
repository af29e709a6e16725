internal import Cluster
internal import NodeCore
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

    /// Whether a group whose log begins behind `index` needs no snapshot: see `ClusterMap.isSplitOffAgain`.
    public func isSplitOffAgain(
        _ group: GroupID, after index: LogIndex,
        replayed: (GroupID) -> (after: LogIndex, upTo: LogIndex)?
    ) -> Bool {
        map.isSplitOffAgain(group, after: index, replayed: replayed)
    }
}

extension ClusterMap {
    /// Whether a start makes a group's state again, by applying the entry at `index` of an older group, which split it off.
    ///
    /// - Parameter replayed: the entries of a group that a start applies; nil if the directory does not have it.
    func isSplitOffAgain(
        _ group: GroupID, after index: LogIndex,
        replayed: (GroupID) -> (after: LogIndex, upTo: LogIndex)?
    ) -> Bool {
        guard let slots = self.group(group.raw)?.slots else { return false }
        return groups.contains { parent in
            guard parent.id < group.raw, parent.slotsAtBirth.contains(slots.first),
                let entries = replayed(GroupID(parent.id))
            else { return false }
            return entries.after < index && index <= entries.upTo
        }
    }
}
