internal import ArchiveFormat
internal import Raft

/// Copies the cluster's logs into the archive's last timeline, and begins a new one when that is impossible.
struct LogCopier: ArchiverTask {
    /// Without a chunk for so long, all logs are read to their ends: cuts may be failing while the logs grow.
    private static let readAheadMilliseconds: Int64 = 2000
    /// Entries count as lost when no node has offered them for so long. Their node may be restarting.
    private static let lossMilliseconds: Int64 = 1000
    /// How long a requested cut may take.
    private static let cutMilliseconds: Int64 = 2000

    private let writer: ArchiveWriter
    private let cluster: any ArchivedCluster
    /// Nil after an error: the catalog says where to continue.
    private var builder: ChunkBuilder?
    /// Set while a new timeline is needed.
    private var breakReason: String?
    /// Where its first cut will appear in the system group's log.
    private var awaitedCut: (index: LogIndex, deadline: Int64)?
    private var missingSince: [GroupID: Int64] = [:]
    private var readAheadAt: Int64 = 0

    init(_ writer: ArchiveWriter, _ cluster: any ArchivedCluster) {
        self.writer = writer
        self.cluster = cluster
    }

    mutating func step(now: Int64) throws -> Bool {
        if let breakReason { return try beginTimeline(because: breakReason, now: now) }
        do {
            if builder == nil {
                let timeline = try checkedTimeline()
                if timeline.newest != nil || !timeline.mayLackWrites, let reason = try divergence()
                {
                    throw TimelineBreak(reason)
                }
                builder = ChunkBuilder(continuing: timeline)
            }
            return try copy(now: now)
        } catch let end as TimelineBreak {
            builder = nil
            missingSince = [:]
            breakReason = end.reason
            return true
        }
    }

    /// The last timeline. Throws unless the cluster at the other end of the connection continues it.
    private func checkedTimeline() throws -> Timeline {
        let facts = try checkedFacts()
        guard let timeline = try writer.catalog.timelines.last else { throw TimelineBreak("") }
        guard timeline.skipList == facts.skipList else {
            throw TimelineBreak("a command was skipped with 'skein recover'")
        }
        return timeline
    }

    /// Why the cluster may lack archived writes, if the log does not continue the archive; nil if it has them all.
    private func divergence() throws -> String? {
        let archive = try writer.current.archive
        // A timeline without a backup is dropped when the next begins.
        if let last = archive.catalog.timelines.last, last.newest == nil, last.mayLackWrites {
            return last.reason
        }
        guard let cut = archive.catalog.latest?.cut else { return nil }
        if let isContained = try logContains(cut) {
            return isContained ? nil : Timeline.setBackReason
        }
        return try archive.objects.wasTakenOver(after: cut) ? Timeline.unverifiedReason : nil
    }

    /// Directories that were set back use the same indexes and terms again, so only an entry's contents tell the histories apart.
    /// Nil if the entry is gone.
    private func logContains(_ archived: ArchivedCut) throws -> Bool? {
        let index = archived.sequence
        let request = ChunkBuilder.Request(group: .system, first: index, last: index)
        guard let records = try cluster.entries(request)?.records else { return nil }
        var entries = EntryRecords(records.span)
        guard let entry = try entries.next() else {
            throw ArchiveError.refused("the cluster has not committed the archive's newest cut yet")
        }
        guard entry.kind == .cut else { return false }
        return archived.matches(try Cut(decoding: entry.payload))
    }

    private func checkedFacts() throws -> ClusterFacts {
        let facts = try cluster.facts()
        try writer.current.archive.identity.check(owner: facts.map)
        return facts
    }

    /// Reads once from each log that is due. A group that cannot be read does not hold up the others.
    private mutating func copy(now: Int64) throws -> Bool {
        let readsAhead = now >= readAheadAt
        var (hasEntries, hasBacklog) = (false, false)
        var failure: (any Error)?
        for request in builder?.requests(readsAhead: readsAhead) ?? [] {
            do {
                let count = try fetch(request, now: now)
                hasEntries = hasEntries || count > 0
                hasBacklog = hasBacklog || count > 64 << 10
            } catch {
                guard builder != nil, !(error is TimelineBreak) else { throw error }
                failure = error
            }
            if builder?.isFull == true { try flush(now: now) }
        }
        if builder?.isReady == true { try flush(now: now) }
        if readsAhead, !hasBacklog { readAheadAt = now + Self.readAheadMilliseconds }
        if let failure, !hasBacklog { throw failure }
        return hasEntries
    }

    /// Returns the number of bytes.
    private mutating func fetch(_ request: ChunkBuilder.Request, now: Int64) throws -> Int {
        let group = request.group
        guard let (records, term) = try cluster.entries(request) else {
            let since = missingSince[group] ?? now
            missingSince[group] = since
            guard now - since >= Self.lossMilliseconds else { return 0 }
            throw TimelineBreak(
                "the nodes dropped entry \(request.first) of group \(group.raw) before it was archived"
            )
        }
        missingSince[group] = nil
        do { try builder?.receive(records, of: group, precedingTerm: term) } catch {
            builder = nil
            throw error
        }
        return records.count
    }

    private mutating func flush(now: Int64) throws {
        guard var next = builder.take() else { return }
        let (chunk, events) = next.take()
        let timeline = try checkedTimeline().id
        try writer.commit(chunk) { .append(timeline: timeline, $0, events) }
        builder = next
        if !chunk.cuts.isEmpty { readAheadAt = now + Self.readAheadMilliseconds }
    }

    /// A timeline begins at a cut, since no split or merge is half done there.
    private mutating func beginTimeline(because reason: String, now: Int64) throws -> Bool {
        guard let awaited = awaitedCut, now < awaited.deadline else {
            awaitedCut = (try checkedFacts().systemIndex + 1, now + Self.cutMilliseconds)
            try cluster.requestCut()
            return true
        }
        guard let cut = try lastCut(from: awaited.index) else { return false }
        awaitedCut = nil
        let facts = try checkedFacts()
        let id = (try writer.catalog.timelines.last?.id ?? 0) + 1
        guard
            let timeline = Timeline(
                id: id, reason: try divergence() ?? reason, after: cut, map: facts.map,
                skipList: facts.skipList)
        else { return false }
        try writer.commit(.begin(timeline))
        breakReason = nil
        return true
    }

    private func lastCut(from index: LogIndex) throws -> Cut? {
        let request = ChunkBuilder.Request(group: .system, first: index, last: .max)
        let records = try cluster.entries(request)?.records ?? []
        var entries = EntryRecords(records.span)
        var cut: Cut?
        while let entry = try entries.next() {
            if entry.kind == .cut { cut = try Cut(decoding: entry.payload) }
        }
        return cut
    }
}
