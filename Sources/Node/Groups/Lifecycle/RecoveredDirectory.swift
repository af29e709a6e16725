internal import Bytes
internal import NodeCore
internal import NodeWAL
internal import Raft
internal import WAL

/// The per-group state recovered from the data directory at startup, and the state retained for groups that the node
/// has left since.
struct RecoveredDirectory {
    private var groups: [RecoveredGroup]
    private var departures: [GroupID: Departure] = [:]
    /// Groups that this node has just rejoined.
    private var returns: [GroupID] = []
    /// Whether the directory was empty, so that this node cannot have promised anything before.
    private let wasEmpty: Bool
    /// The members of each group as of the beginning of its log.
    private let members: [(group: GroupID, encoded: [UInt8])]
    /// The clusters from which `skein recover` rebuilt this one. Their snapshots are valid here.
    private let lineage: [Lineage]

    init(_ log: borrowing RecoveredLog, _ history: NodeHistory) {
        groups = log.groups
        wasEmpty = log.isEmpty
        members = history.members
        lineage = history.lineage
    }

    /// Removes and returns a group's recovered log state.
    mutating func take(_ group: GroupID) -> RestoredGroup {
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

    /// Removes and returns the log state of a split child, whose log begins after entry `index` of its parent.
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

    mutating func leave(_ group: GroupID, _ departure: Departure) {
        departures[group] = departure
    }

    /// Forgets groups that will never get a replica. Returns where the logs end of those that still have entries.
    mutating func takeLogs(where isDropped: (GroupID) -> Bool) -> [(GroupID, Departure)] {
        departures = departures.filter { !isDropped($0.key) }
        defer { groups.removeAll { isDropped($0.group) } }
        return groups.filter { isDropped($0.group) && $0.lastIndex >= $0.firstIndex }.map {
            let term = $0.termStarts.last?.term ?? $0.precedingTerm
            return (
                $0.group,
                Departure(term: $0.term, vote: $0.vote, index: $0.lastIndex, indexTerm: term)
            )
        }
    }

    /// Whether the log holds entries of a group that no replica has claimed yet.
    func holdsEntries(of group: GroupID) -> Bool {
        groups.contains { $0.group == group && $0.lastIndex >= $0.firstIndex }
    }

    /// Whether the replica that was just added follows one that the node had dropped.
    mutating func takeReturn(to group: GroupID) -> Bool {
        guard let at = returns.firstIndex(of: group) else { return false }
        returns.remove(at: at)
        return true
    }

    /// The initial state of a group that is absent from the WAL.
    func blank() -> RestoredGroup { wasEmpty ? .fresh() : RestoredGroup() }

    /// The encoded members of a group as of the beginning of its log; nil if they had never changed.
    func members(of group: GroupID) -> [UInt8]? {
        members.last { $0.group == group }?.encoded
    }

    /// Whether this cluster was recovered from `cluster`.
    func descends(from cluster: Lineage) -> Bool { lineage.contains(cluster) }

    func checkInvariants() {
        invariant(!wasEmpty || groups.isEmpty, "an empty directory held groups")
        for (at, group) in groups.enumerated() {
            invariant(
                !groups[..<at].contains { $0.group == group.group },
                "the log was recovered twice for \(group.group)")
        }
    }
}
