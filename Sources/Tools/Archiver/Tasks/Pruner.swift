internal import ArchiveFormat

/// Keeps the archive small: expires old history, deletes garbage, and compacts chunks.
struct Pruner: ArchiverTask {
    /// The grace period is the retention window, within these bounds.
    private static let graceMilliseconds: (min: Int64, max: Int64) = (4000, 3_600_000)

    private let writer: ArchiveWriter
    private let retention: Retention
    private var collector: GarbageCollector
    private var collectionAt: Int64 = 0

    init(_ writer: ArchiveWriter, _ retention: Retention) {
        self.writer = writer
        self.retention = retention
        let bounds = Self.graceMilliseconds
        collector = GarbageCollector(
            graceMilliseconds: min(bounds.max, max(bounds.min, retention.windowMilliseconds)))
    }

    /// Compaction comes last, so that a damaged chunk stops nothing else, and expires in the end.
    mutating func step(now: Int64) throws -> Bool {
        if let expiry = retention.expiry(in: try writer.catalog) { try writer.commit(expiry) }
        if now >= collectionAt {
            try collector.collect(writer, now: now)
            collectionAt = now + collector.graceMilliseconds / 4
        }
        let archive = try writer.current.archive
        guard let timeline = archive.catalog.timelines.last, let small = timeline.chunksToCompact
        else { return false }
        var joined = Chunk()
        for summary in small { joined.append(try archive.chunk(summary)) }
        try writer.commit(joined, level: small[0].level + 1) {
            .compact(timeline: timeline.id, small.map(\.name), $0)
        }
        return true
    }
}
