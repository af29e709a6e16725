internal import ArchiveFormat
internal import Bytes
internal import Cluster
internal import ObjectStorage
internal import Raft
internal import Snapshot

/// Takes the rounds of bases, one group at a time. Their state is in the catalog, so the next archiver continues a round.
///
/// A scheduled round reuses the base of a group that has not changed. After damage, and on request, a round is *independent*:
/// it copies all groups again. The catalog does not record that, so a round that another archiver began counts as independent.
struct BaseCopier: ArchiverTask {
    /// Between requests for the cut that completes a backup.
    private static let cutRequestMilliseconds: Int64 = 2000

    private let writer: ArchiveWriter
    private let cluster: any ArchivedCluster
    private let intervalMilliseconds: Int64
    private var cutRequestAt: Int64 = 0
    /// The groups that an independent round has yet to copy.
    private var renewals: Set<GroupID> = []
    private var isFirstStep = true
    private var handledRequest: Int64 = 0
    private var pollAt: Int64 = 0

    init(_ writer: ArchiveWriter, _ cluster: any ArchivedCluster, intervalMilliseconds: Int64) {
        self.writer = writer
        self.cluster = cluster
        self.intervalMilliseconds = intervalMilliseconds
    }

    mutating func step(now: Int64) throws -> Bool {
        let state = try writer.current
        guard let timeline = state.archive.catalog.timelines.last else { return false }
        if exchange(&isFirstStep, with: false) {
            renewals = Set(timeline.groupsReusingBases.map(\.id))
        }
        let isDamaged =
            !timeline.isBackingUp && state.damage.obstruction(in: state.archive.catalog) != nil
        if try isRequested(in: timeline, now: now) {
            writer.note { $0.wantsBackup = true }
            return true
        }
        let isIndependent = isDamaged || state.wantsBackup
        if isIndependent { try probeStorage() }
        if isIndependent || timeline.isBackupDue(everyMilliseconds: intervalMilliseconds) {
            try writer.commit(.beginBackup(timeline: timeline.id))
            if state.wantsBackup { writer.note { $0.wantsBackup = false } }
            if isIndependent { renewals = Set(timeline.liveGroups.map(\.id)) }
            return true
        }
        // The groups that the catalog waits for come last, so that the backup is not complete before all are copied.
        let lacking = timeline.groupsLackingBases
        let unchanged = timeline.liveGroups.filter {
            renewals.contains($0.id) && !lacking.contains($0)
        }
        if let group = unchanged.first ?? lacking.first {
            let index = max(group.baseIndexMin, group.bases.last?.id.index ?? 0)
            guard let snapshot = try cluster.snapshot(of: group.id, atLeast: index),
                snapshot.id.index >= index
            else { return false }
            try copy(snapshot, into: timeline)
            renewals.remove(group.id)
            cutRequestAt = now
            return true
        }
        // An idle cluster logs no cut by itself.
        if timeline.isBackingUp, now >= cutRequestAt {
            cutRequestAt = now + Self.cutRequestMilliseconds
            try cluster.requestCut()
        }
        return false
    }

    /// Throws unless new objects can be read. Otherwise a repair would end the warning without making anything restorable, and
    /// be repeated for ever.
    private func probeStorage() throws {
        for folder in [ArchiveFolder.bases, .chunks] {
            let name = try writer.upload([0], to: folder)
            defer { writer.release([name]) }
            try writer.readBack(name)
            try? writer.current.archive.objects.store.delete(name)
        }
    }

    /// Whether an operator has asked for a backup since the last one. Asks the node once a second.
    private mutating func isRequested(in timeline: Timeline, now: Int64) throws -> Bool {
        guard now >= pollAt else { return false }
        pollAt = now + 1000
        let request = try cluster.facts().backupRequest
        return exchange(&handledRequest, with: request) != request
            && request > timeline.backups.last?.time ?? 0
    }

    /// Verifies the file on its way, including its position and its cluster.
    private func copy(_ snapshot: OfferedSnapshot, into timeline: Timeline) throws {
        let isReplacement = timeline.group(snapshot.id.group)?.bases.last?.id == snapshot.id
        var parts: [String] = []
        defer { writer.release(parts) }
        var file = SnapshotFileReader(of: snapshot.id)
        var scratch = ByteBuffer()
        var (part, offset) = ([UInt8](), 0)
        while offset < snapshot.fileBytes {
            guard let piece = try snapshot.read(offset), !piece.isEmpty else {
                throw ArchiveError.refused("a node has dropped the snapshot \(snapshot.id)")
            }
            file.feed(piece.span)
            do { while try file.next(into: &scratch) == .chunk { scratch.removeAll() } } catch {
                throw ArchiveError.refused("a node's snapshot \(snapshot.id) is damaged \(error)")
            }
            part += piece
            offset += piece.count
            guard part.count >= ArchiveLimits.objectBytes || offset >= snapshot.fileBytes else {
                continue
            }
            guard try writer.catalog.timelines.last?.id == timeline.id else { return }
            let name = try writer.upload(part, to: .bases)
            parts.append(name)
            if try isReplacement || !writer.current.damage.found.isEmpty {
                try writer.readBack(name)
            }
            part.removeAll(keepingCapacity: true)
        }
        guard let summary = file.summary, summary.fileBytes == offset,
            (summary.header.clusterHigh, summary.header.clusterLow) == timeline.map.clusterID
        else {
            throw ArchiveError.refused(
                "the snapshot \(snapshot.id) is incomplete, or another cluster's")
        }
        let base = ArchivedBase(id: snapshot.id, fileBytes: offset, parts: parts)
        if isReplacement {
            try writer.commitCheckpoint { (catalog) throws(ArchiveError) in
                try catalog.replacing(base, in: timeline.id)
            }
        } else {
            try writer.commit(.addBase(timeline: timeline.id, base))
        }
    }
}
