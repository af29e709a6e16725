internal import ArchiveFormat

/// Keeps the archive small: expires old history, deletes garbage, and compacts chunks.
struct Pruner: ArchiverTask {
    /// The grace period is the retention window, within these bounds.
    private static let graceMilliseconds: (min: Int64, max: Int64) = (4000, 3_600_000)

    private let writer: ArchiveWriter
    private let cluster: any ArchivedCluster
    private let schedule: Archiver.Schedule
    private var record: RetentionRecord?
    private var collector = GarbageCollector(graceMilliseconds: Self.graceMilliseconds.max)
    private var collectionAt: Int64 = 0
    private var recordCheckAt: Int64 = 0

    init(_ writer: ArchiveWriter, _ cluster: any ArchivedCluster, _ schedule: Archiver.Schedule) {
        self.writer = writer
        self.cluster = cluster
        self.schedule = schedule
    }

    mutating func step(now: Int64) throws -> Bool {
        let retention = try retentionInForce()
        try expire(by: retention)
        if let record, now >= recordCheckAt {
            let objects = try writer.current.archive.objects
            if try objects.readText(ArchiveFolder.retention).isEmpty {
                try objects.write(record.encoded, as: ArchiveFolder.retention)
            }
            recordCheckAt = now + Scrubber.roundMilliseconds
        }
        let bounds = Self.graceMilliseconds
        collector.graceMilliseconds = min(bounds.max, max(bounds.min, retention.windowMilliseconds))
        if now >= collectionAt {
            try collector.collect(writer, now: now)
            collectionAt = now + collector.graceMilliseconds / 4
        }
        return try compact()
    }

    private mutating func retentionInForce() throws -> Retention {
        var retention = schedule.retention
        if record == RetentionRecord(inForce: retention.limits) { return retention }
        let objects = try writer.current.archive.objects
        let stored =
            try record ?? RetentionRecord(decoding: objects.readText(ArchiveFolder.retention))
        let current =
            stored ?? (writer.wasEmpty ? RetentionRecord(inForce: retention.limits) : .unknown)
        let next = current.adopting(retention.limits, date: try cluster.facts().date)
        if next != stored { try objects.write(next.encoded, as: ArchiveFolder.retention) }
        record = next
        writer.note { $0.retentionFallsAt = next.pendingUntil }
        retention.limits = next.inForce
        return retention
    }

    private func expire(by retention: Retention) throws {
        let catalog = try writer.catalog
        let expiry = retention.expiry(in: catalog)
        if let expiry { try writer.commit(expiry) }
        guard let time = catalog.latest?.cut.time else { return }
        var unverified = retention
        unverified.keepsVerified = false
        let isHeldBack = expiry != unverified.expiry(in: catalog)
        writer.note { state in
            state.wantsVerification = isHeldBack
            state.damage.expireLostManifests(at: time, by: retention)
        }
    }

    /// Returns whether there may be more to compact.
    private func compact() throws -> Bool {
        let state = try writer.current
        guard let timeline = state.archive.catalog.timelines.last,
            let small = timeline.chunksToCompact(isDamaged: state.damage.contains)
        else { return false }
        var joined = Chunk()
        for summary in small {
            guard
                let chunk = try unlessDamaged({ () throws(ArchiveError) in
                    try state.archive.chunk(summary)
                })
            else {
                writer.note(damaged: summary.name)
                return true
            }
            joined.append(chunk)
        }
        try writer.commit(joined, level: small[0].level + 1) {
            .compact(timeline: timeline.id, small.map(\.name), $0)
        }
        return true
    }
}
