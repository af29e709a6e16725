internal import ArchiveFormat
internal import Bytes
internal import Cluster
internal import Snapshot

/// Takes the rounds of bases, one group at a time. Their state is in the catalog, so the next archiver continues a round.
struct BaseCopier: ArchiverTask {
    /// Between requests for the cut that completes a backup.
    private static let cutRequestMilliseconds: Int64 = 2000

    private let writer: ArchiveWriter
    private let cluster: any ArchivedCluster
    private let intervalMilliseconds: Int64
    private var cutRequestAt: Int64 = 0

    init(_ writer: ArchiveWriter, _ cluster: any ArchivedCluster, intervalMilliseconds: Int64) {
        self.writer = writer
        self.cluster = cluster
        self.intervalMilliseconds = intervalMilliseconds
    }

    mutating func step(now: Int64) throws -> Bool {
        guard let timeline = try writer.catalog.timelines.last else { return false }
        if timeline.isBackupDue(everyMilliseconds: intervalMilliseconds) {
            try writer.commit(.beginBackup(timeline: timeline.id))
            return true
        }
        if let group = timeline.groupsLackingBases.first {
            guard let snapshot = try cluster.snapshot(of: group.id, atLeast: group.baseIndexMin),
                snapshot.id.index >= group.baseIndexMin
            else { return false }
            try copy(snapshot, into: timeline)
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

    /// Verifies the file on its way, including its position and its cluster.
    private func copy(_ snapshot: OfferedSnapshot, into timeline: Timeline) throws {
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
            parts.append(try writer.upload(part, to: .bases))
            part.removeAll(keepingCapacity: true)
        }
        guard let summary = file.summary, summary.fileBytes == offset,
            (summary.header.clusterHigh, summary.header.clusterLow) == timeline.map.clusterID
        else {
            throw ArchiveError.refused(
                "the snapshot \(snapshot.id) is incomplete, or another cluster's")
        }
        let base = ArchivedBase(id: snapshot.id, fileBytes: offset, parts: parts)
        try writer.commit(.addBase(timeline: timeline.id, base))
    }
}
