internal import Bytes
public import NodeCore
public import Raft
public import WAL

/// What a node keeps of a group that it has left: see `Groups.removeReplica`.
public struct Departure: Equatable {
    /// The highest term that its replica has seen, and its vote there.
    public internal(set) var term: Term
    var vote: NodeID?
    /// A committed entry as of which the node was no member, and its term.
    public internal(set) var index: LogIndex
    var indexTerm: Term
}

/// What the data directory held when this node started, for the groups that begin from it; and what is left of groups
/// that the node has left since.
public struct RecoveredDirectory {
    private var groups: [RecoveredGroup]
    private var departures: [GroupID: Departure] = [:]
    /// Groups that this node has just got back.
    private var returns: [GroupID] = []
    /// Whether the directory was empty, so that this node cannot have promised anything before.
    private let wasEmpty: Bool
    /// The members of each group as of the beginning of its log.
    private let members: [(group: GroupID, encoded: [UInt8])]
    /// The clusters that `skein recover` made this one from. Their snapshots are valid here.
    private let lineage: [Lineage]

    public init(_ log: borrowing RecoveredLog, _ history: NodeHistory) {
        groups = log.groups
        wasEmpty = log.isEmpty
        members = history.members
        lineage = history.lineage
    }

    /// Takes out what the log holds of a group.
    public mutating func take(_ group: GroupID) -> RestoredGroup {
        if let departure = departures.removeValue(forKey: group) {
            returns.append(group)
            var restored = RestoredGroup()
            (restored.term, restored.vote) = (departure.term, departure.vote)
            (restored.firstIndex, restored.lastIndex) = (departure.index + 1, departure.index)
            restored.precedingTerm = departure.indexTerm
            return restored
        }
        guard let at = groups.firstIndex(where: { $0.group == group }) else { return blank() }
        return groups.remove(at: at).restored()
    }

    /// Takes out what the log holds of a group that begins behind an entry of another one.
    ///
    /// - Parameter isUnknown: set if the log does not hold the group.
    /// - Returns: nil if the group has a history of its own here, or has left this node.
    mutating func takeBirth(
        of group: GroupID, after index: LogIndex, term: Term, isUnknown: inout Bool
    ) -> RestoredGroup? {
        guard departures[group] == nil else { return nil }
        guard let at = groups.firstIndex(where: { $0.group == group }) else {
            isUnknown = true
            var restored = RestoredGroup()
            (restored.term, restored.precedingTerm) = (term, term)
            (restored.firstIndex, restored.lastIndex) = (index + 1, index)
            return restored
        }
        guard groups[at].firstIndex == index + 1 else { return nil }
        return groups.remove(at: at).restored()
    }

    public mutating func leave(_ group: GroupID, _ departure: Departure) {
        departures[group] = departure
    }

    /// Whether the log holds entries of a group that nobody has taken out.
    func holdsEntries(of group: GroupID) -> Bool {
        groups.contains { $0.group == group && $0.lastIndex >= $0.firstIndex }
    }

    /// Whether the replica that was just added follows one that the node had dropped.
    mutating func takeReturn(to group: GroupID) -> Bool {
        guard let at = returns.firstIndex(of: group) else { return false }
        returns.remove(at: at)
        return true
    }

    /// The beginning of a group that the log does not know.
    func blank() -> RestoredGroup { wasEmpty ? .fresh() : RestoredGroup() }

    /// The encoded members of a group as of the beginning of its log; nil if they had never changed.
    public func members(of group: GroupID) -> [UInt8]? {
        members.last { $0.group == group }?.encoded
    }

    /// Whether this cluster was made from another one.
    func descends(from cluster: Lineage) -> Bool { lineage.contains(cluster) }

    public func checkInvariants() {
        invariant(!wasEmpty || groups.isEmpty, "an empty directory held groups")
        for (at, group) in groups.enumerated() {
            invariant(
                !groups[..<at].contains { $0.group == group.group },
                "the log was recovered twice for \(group.group)")
        }
    }
}
