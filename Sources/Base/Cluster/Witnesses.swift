/// Nodes that vote and keep the logs of groups, but none of their keys.
///
/// The role is a part of the store id. So it is fixed when a data directory is made, and whoever knows of a directory knows
/// its role: no hello, founding or map can say anything else.
///
/// Invariant: the witnesses among a group's voters are fewer than half. So every committed entry is on a node with keys.
extension ClusterMap {
    /// The lowest bits of a witness's store id. The ids of all other directories are odd.
    private static let witnessMark: UInt64 = 0x5754

    /// The store id of a new directory.
    public static func storeID(random: UInt64, isWitness: Bool) -> UInt64 {
        isWitness ? random << 16 | witnessMark : random | 1
    }

    public static func isWitness(storeID: UInt64) -> Bool { storeID & 0xFFFF == witnessMark }

    public func isWitness(_ node: UInt16) -> Bool { member(node)?.isWitness ?? false }

    /// Whether more than half of these nodes hold keys, so that they may be a group's voters.
    public func outnumberWitnesses(_ nodes: [UInt16]) -> Bool {
        2 * nodes.count(where: isWitness) < nodes.count
    }

    /// Whether only witnesses would stay if this node left.
    public func isLastWithKeys(_ node: UInt16) -> Bool {
        staying.allSatisfy { $0.id == node || $0.isWitness }
    }

    /// The most voters that a group can have on these nodes.
    static func votersPossible(on members: [Member]) -> Int {
        let withKeys = onePerMachine(members.filter { !$0.isWitness }).count
        return min(onePerMachine(members).count, max(0, 2 * withKeys - 1))
    }
}

extension ClusterMap.Member {
    /// `witness yes`.
    public var isWitness: Bool { ClusterMap.isWitness(storeID: storeID) }
}
