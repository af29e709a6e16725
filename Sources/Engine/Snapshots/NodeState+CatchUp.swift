internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import Raft
internal import Replication
internal import Store

/// Chooses between the log and a snapshot for a follower that is new or far behind.
///
/// All groups share the log, so reading one group's old entries means reading those of all others, too. A node that gets
/// forty groups would have the whole log read forty times. So a leader sends a snapshot if that is much smaller than the
/// log that it saves, and writes a new one if necessary.
extension NodeState {
    /// Bytes of log that cost about as much to read as a byte of keys costs to write, send and load.
    private static let logBytesPerKeyByte = 8

    /// Whether the follower gets a snapshot instead of these entries, now or when it is written.
    mutating func replaces(
        _ fetch: LogFetch, of group: GroupID, for peer: NodeID, now: ClockReading
    ) -> Bool {
        if awaitsSnapshot(of: group, for: peer, lacking: fetch.from, now: now) { return true }
        let newest = snapshots.groups[group].newestIndex
        guard isSnapshotCheaper(than: fetch.from, upTo: newest, of: group, for: peer, now: now)
        else { return false }
        replicas[group].preferSnapshot(for: peer, upTo: newest)
        return true
    }

    /// Asks for a new snapshot if that pays for a follower that lacks the entries from `first` on. Returns whether to wait
    /// for it.
    mutating func awaitsSnapshot(
        of group: GroupID, for peer: NodeID, lacking first: LogIndex, now: ClockReading
    ) -> Bool {
        let uncovered = max(first, snapshots.groups[group].newestIndex + 1)
        guard room.onDisk == .ample, replicas[group].core.committedInTerm,
            isSnapshotCheaper(
                than: uncovered, upTo: replicas[group].state.applied, of: group, for: peer, now: now
            )
        else { return false }
        return snapshots.wantSoon(group, now: now.boot)
    }

    private func isSnapshotCheaper(
        than first: LogIndex, upTo last: LogIndex, of group: GroupID, for peer: NodeID,
        now: ClockReading
    ) -> Bool {
        guard replicas.ids.data.count > 1, !snapshots.groups[group].isInherited,
            // What a witness has in its log may be the only other copy.
            !replicas[group].isWitness, !replicas[group].core.witnesses.contains(peer),
            let at = peers.index(of: peer), peers[at].space == .ample,
            peers[at].prefersLogUntil <= now.boot
        else { return false }
        let logBytes = wal.distance(
            from: first, to: min(last, replicas[group].core.log.firstInMemory - 1), of: group)
        guard logBytes > configuration.walMaxSize / 64 else { return false }
        var keyBytes = 0
        for block in 0..<HashSlot.count / HashSlot.perBlock {
            keyBytes += replicas[group].state.context.keyspace.bytes(inBlock: block)
        }
        return logBytes > Self.logBytesPerKeyByte * keyBytes
    }
}
