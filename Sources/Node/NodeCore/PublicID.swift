internal import Bytes
public import Cluster

/// The ids that clients see. As in Redis, a node's has 40 hexadecimal digits: its store id, half of the cluster id, and
/// its node id.
public enum PublicID {
    public static func id(of storeID: UInt64, _ number: UInt16, _ map: ClusterMap?) -> String {
        IntegerText.hexadecimal(storeID) + IntegerText.hexadecimal(map?.clusterID.high ?? 0)
            + IntegerText.hexadecimal(UInt32(number))
    }

    /// What all nodes of a cluster show as `master_replid`.
    public static func replicationID(of map: ClusterMap) -> String {
        IntegerText.hexadecimal(map.clusterID.high) + IntegerText.hexadecimal(map.clusterID.low)
            + "00000000"
    }

    public static func id(of member: ClusterMap.Member, _ map: ClusterMap) -> String {
        id(of: member.storeID, member.id, map)
    }

    /// Finds a member by name, node id or public id. Nil if the text stands for two members, such as the name of one and the
    /// node id of another.
    public static func member(_ text: String, in map: ClusterMap) -> ClusterMap.Member? {
        let found = map.members.filter {
            $0.name.utf8.elementsEqual(text.utf8) || $0.id == UInt16(text)
                || id(of: $0, map) == text.lowercased()
        }
        return found.count == 1 ? found[0] : nil
    }

    /// Another member that an operator may have meant by `member`'s number. Nodes are numbered in the order in which they
    /// join, so n4 may well have the number 5.
    public static func lookalike(
        of member: ClusterMap.Member, named text: String, in map: ClusterMap
    ) -> ClusterMap.Member? {
        func endsInNumber(_ each: ClusterMap.Member) -> Bool {
            UInt16(String(each.name.reversed().prefix(while: \.isNumber).reversed())) == member.id
        }
        return UInt16(text) != member.id || endsInNumber(member)
            ? nil : map.members.first(where: endsInNumber)
    }

    /// Whether a public id belongs to a node that has left the cluster.
    public static func hasLeft(_ text: String, _ map: ClusterMap) -> Bool {
        let text = text.lowercased()
        guard text.utf8.count == 40, let number = UInt16(text.suffix(8), radix: 16),
            number > 0, number <= map.lastNode, map.member(number) == nil
        else { return false }
        return text.dropFirst(16).hasPrefix(IntegerText.hexadecimal(map.clusterID.high))
    }
}
