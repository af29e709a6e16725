public import Bytes
internal import NodeCore
internal import NodeWAL
public import Raft
internal import Replication
public import Snapshot
public import Snapshotting

/// What the archiver reads of this node's replicas.
extension Groups {
    /// Small enough to pass a slow link within the timeout of SKEIN.ASK.
    private static let archiveReadBytes = 256 << 10

    /// The records of some entries from the start of `range` on; none if the first is not committed yet.
    public mutating func readEntries(
        _ range: ClosedRange<LogIndex>, of group: GroupID, now: Instant
    ) -> ArchiveRead {
        let first = range.lowerBound
        guard first >= replicas[group].core.log.firstIndex else { return .gone }
        let last = min(range.upperBound, replicas[group].core.commit)
        let firstInMemory = replicas[group].core.log.firstInMemory
        guard first <= last, first < firstInMemory else {
            var records = ByteBuffer()
            _ = replicas[group].core.log.copyRecords(
                from: first, upTo: last, maxBytes: Self.archiveReadBytes, into: &records)
            return .bytes(SharedBytes(records))
        }
        if let result = archiveReads.poll(.entries(group, range), now: now) { return result }
        if !wal.fetch(
            first, upTo: min(last, firstInMemory - 1), maxBytes: Self.archiveReadBytes, of: group,
            for: .archiver(range))
        {
            archiveReads.finish(.entries(group, range), nil)
        }
        return .pending
    }

    /// Pins the newest snapshot if it covers `index`. Otherwise it has one written, and returns nil.
    public mutating func pinSnapshot(of group: GroupID, covering index: LogIndex, now: Instant)
        -> StoredSnapshot?
    {
        // An inherited file names the cluster before `skein recover`.
        if let newest = snapshots.groups[group].durable.first, newest.id.index >= index,
            !snapshots.groups[group].isInherited
        {
            snapshots.exports.pin(newest.id, now: now)
            return newest
        }
        if replicas[group].state.applied >= index, !replicas[group].state.isRetired,
            !snapshots.groups[group].isWanted
        {
            snapshots.want(group)
            snapshots.checkSoon()
        }
        return nil
    }

    /// A piece of a snapshot's file, which stays pinned.
    public mutating func readPiece(of id: SnapshotID, at offset: Int, now: Instant) -> ArchiveRead {
        guard snapshots.groups[id.group].holds(id) || snapshots.exports.isPinned(id) else {
            return .gone
        }
        snapshots.exports.pin(id, now: now)
        if let result = archiveReads.poll(.piece(id, offset: offset), now: now) { return result }
        snapshots.ask(.read(id, offset: offset, count: Self.archiveReadBytes))
        return .pending
    }

    /// Whether entries that the archive awaits may be only on nodes that have left the group, which this node leads. New
    /// voters begin with a snapshot, and a small group moves faster than cuts follow each other.
    func archiveNeedsFormerVoters(of group: GroupID, _ context: borrowing NodeContext) -> Bool {
        guard let awaitedArchive = snapshots.awaitedArchive else { return false }
        // A leader that has left steps down, and leaves the question to its successor.
        guard replicas[group].core.members.voters.contains(context.id) else { return true }
        return awaitedArchive.position(of: group.raw) < replicas[group].core.log.firstIndex - 1
    }

}
