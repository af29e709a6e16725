internal import Cluster
internal import NodeCore
internal import PeerProtocol
public import Raft
internal import Slots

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

    /// Whether only other nodes vote in a group, or it is gone after a merge.
    public func isElsewhere(_ group: GroupID) -> Bool {
        map.isDropped(group.raw)
            || map.placement(of: group.raw)?.voters.contains { $0 == own } == false
    }

    /// Whether a group whose log begins behind `index` needs no snapshot: see `ClusterMap.isMadeAgain`.
    public func isMadeAgain(
        _ group: GroupID, after index: LogIndex,
        replayed: (GroupID) -> (after: LogIndex, upTo: LogIndex)?
    ) -> Bool {
        map.isMadeAgain(group, after: index, replayed: replayed)
    }
}

extension ClusterMap {
    /// Whether a start makes a group's state again, by applying the entry at `index` of an older group, which split it off
    /// or retired into it.
    ///
    /// - Parameter replayed: the entries of a group that a start applies; nil if the directory does not have it.
    func isMadeAgain(
        _ group: GroupID, after index: LogIndex,
        replayed: (GroupID) -> (after: LogIndex, upTo: LogIndex)?
    ) -> Bool {
        func isReplayed(in parent: Group) -> Bool {
            replayed(GroupID(parent.id)).map { $0.after < index && index <= $0.upTo } ?? false
        }
        guard let child = self.group(group.raw) ?? retiredGroup(group.raw) else { return false }
        if let parents = child.merge?.parents {
            return parents.allSatisfy { replayed(GroupID($0.id)) != nil }
                && parents.contains(where: isReplayed)
        }
        return allGroups.contains {
            $0.id < child.id && $0.slotsAtBirth.contains(child.slots.first) && isReplayed(in: $0)
        }
    }
}
