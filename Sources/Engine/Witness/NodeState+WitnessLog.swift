internal import Bytes
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Snapshot

/// When a witness cuts its log. Its snapshots have no keys, so what it cuts it can give to nobody. It asks the leader first:
///
/// 1. It cuts what every member with keys has on disk.
/// 2. If one of them takes no entries, and the log has outgrown `wal-max-size` or the disk, it cuts what the leader has on
///    disk, and warns. That member can then catch up only from another one with keys.
/// 3. Without a leader that has keys it cuts nothing. Its log may be the last copy then, and does not grow.
extension NodeState {
    /// Long enough for a member that is only slow to take some entries between two answers.
    private static let askInterval = Interval.milliseconds(500)

    /// How far the witness would like to cut; nil if that frees nothing.
    private func wantedCut(of group: GroupID) -> LogIndex? {
        // As on other nodes, the older snapshot stays usable while there is room.
        guard
            let index = snapshots.groups[group].durable.dropFirst(isLogPressed ? 0 : 1).first?.id
                .index,
            index >= replicas[group].core.log.firstIndex, index <= replicas[group].state.applied
        else { return nil }
        return index
    }

    /// Whether another snapshot would be in vain, because this witness still waits to cut its log to the last one.
    func waitsToCut(_ group: GroupID) -> Bool {
        replicas[group].isWitness
            && snapshots.groups[group].newestIndex >= replicas[group].core.log.firstIndex
    }

    mutating func askToCut(_ group: GroupID, now: ClockReading) {
        guard wantedCut(of: group) != nil, let leader = leader(of: group),
            snapshots.mustAskToCut(group, every: Self.askInterval, now: now.boot)
        else { return }
        peers.links.send(.heldEntriesWanted, of: group, to: leader) { _ in }
    }

    mutating func tellHeldEntries(of group: GroupID, to peer: NodeID, now: ClockReading) {
        // A new leader has not heard yet how far its followers are.
        guard replicas[group].isLeader, let since = replicas[group].core.leadsSince,
            now.boot - since > configuration.electionTimeout
        else { return }
        let held = replicas[group].heldEntries
        peers.links.send(.heldEntries, of: group, to: peer) { held.encode(into: &$0) }
    }

    mutating func receive(_ held: HeldEntriesFrame, of group: GroupID, from peer: NodeID) {
        guard replicas[group].isWitness, replicas[group].core.leader == peer,
            let wanted = wantedCut(of: group)
        else { return }
        let first = replicas[group].core.log.firstIndex
        if held.byAll >= first { return cutLog(of: group, after: min(wanted, held.byAll)) }
        let isFull = wal.bytesHeld(by: group) > configuration.walMaxSize || room.onDisk != .ample
        guard isFull, held.byLeader >= first else { return }
        log(
            .warning,
            "witness-log-full group=\(group) effect=\"a node that is behind can catch up only from a node with keys\""
        )
        cutLog(of: group, after: min(wanted, held.byLeader))
    }
}
