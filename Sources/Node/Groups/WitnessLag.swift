public import NodeCore
internal import NodeWAL
public import Raft
internal import Replication

/// How far a voter with keys is behind in a group whose quorums a witness completes. The witness keeps that much log for it,
/// up to `wal-max-size`. Beyond that, the group may not survive the loss of its leader.
public struct WitnessLag: Equatable, Sendable {
    /// The voter with keys that is furthest behind.
    public let node: NodeID
    /// The committed entries that it is known to lack.
    public let entries: UInt64
    /// About how many bytes of WAL were written since; `wal-max-size` or more if the leader's log no longer reaches there.
    public let bytes: Int
    /// Whether that is more than half of the leader's `wal-max-size`.
    public let isCritical: Bool
}

extension Groups {
    /// Nil unless this node leads the group, a witness votes in it, and a voter with keys is known to lack entries.
    public func witnessLag(of group: GroupID, _ context: borrowing NodeContext) -> WitnessLag? {
        guard replicas.contains(group), replicas[group].isLeader else { return nil }
        let voters = replicas[group].core.members.voters
        guard replicas[group].withKeys(voters).count < voters.count else { return nil }
        let last = min(replicas[group].core.commit, replicas[group].core.durableIndex)
        // A voter that has acknowledged nothing to this leader lacks at least the entries of its term.
        let beforeTerm = replicas[group].core.termStartIndex - 1
        let positions = replicas[group].followersWithKeys.filter(\.isVoter).map {
            (id: $0.id, match: $0.match > 0 || $0.state == .snapshot ? $0.match : beforeTerm)
        }
        guard let slowest = positions.min(by: { $0.match < $1.match }), slowest.match < last else {
            return nil
        }
        let bytes =
            slowest.match + 1 < wal.firstIndex(of: group)
            ? max(wal.bytesHeld(by: group), context.walBytesMax)
            : wal.distance(from: slowest.match + 1, to: last, of: group)
        return WitnessLag(
            node: slowest.id, entries: last - slowest.match, bytes: bytes,
            isCritical: bytes > context.walBytesMax / 2)
    }
}
