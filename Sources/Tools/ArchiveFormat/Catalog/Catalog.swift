internal import Bytes
internal import Snapshot

/// What an archive holds as of one manifest.
public struct Catalog: Equatable, Sendable {
    /// Oldest first, with gaps between them. Only the last one grows, and only it may lack a backup.
    public var timelines: [Timeline] = []
    /// Once it is set, nothing changes any more.
    public var promotion: Promotion?
    public var verification = VerificationRecord()

    public init() {}

    /// The last state that can be restored.
    public var latest: RestorePoint? {
        guard let timeline = timelines.last(where: { $0.newest != nil }) else { return nil }
        return timeline.newest.map { RestorePoint(timeline: timeline, cut: $0) }
    }

    /// The names of all chunks, and of the parts of all bases.
    public var objects: [String] {
        timelines.flatMap(\.groups).flatMap(\.bases).flatMap(\.parts)
            + timelines.flatMap(\.chunks).map(\.name)
    }

    /// The objects from which the last state is restored.
    public var latestObjects: [String] {
        guard let latest, let plan = latest.timeline.plan(for: latest.cut) else { return [] }
        return plan.steps.flatMap { $0.base?.parts ?? [] } + plan.chunks.map(\.name)
    }

    /// The catalog with another copy of a base in place of the one at the same position. Throws if there is none.
    public func replacing(_ base: ArchivedBase, in timeline: UInt64) throws(ArchiveError) -> Catalog
    {
        var next = try applying(.claim)
        let at = try place(of: timeline)
        guard let group = timelines[at].groups.place(of: base.id.group),
            let old = timelines[at].groups[group].bases.firstIndex(where: { $0.id == base.id })
        else { throw .refused("the archive has no base \(base.id)") }
        next.timelines[at].groups[group].bases[old] = base
        return next
    }

    /// Checks that the first and the last cut of each timeline can be reached. O(chunks).
    public func checkInvariants() {
        for timeline in timelines {
            invariant(
                (timeline.newest == nil) == timeline.backups.isEmpty,
                "a timeline has cuts without a backup")
            invariant(
                timeline.newest != nil || timeline.id == timelines.last?.id,
                "a closed timeline has no backup")
            for cut in [timeline.backups.first, timeline.newest].compactMap({ $0 }) {
                invariant(
                    timeline.plan(for: cut) != nil, "the catalog offers a cut that it cannot reach")
            }
        }
    }

    /// Returns the catalog after a change. Throws if the change does not fit.
    public func applying(_ change: CatalogChange) throws(ArchiveError) -> Catalog {
        var next = self
        try next.apply(change)
        return next
    }

    /// Applies a change in place. After an error the catalog must be discarded.
    public mutating func apply(_ change: CatalogChange) throws(ArchiveError) {
        guard promotion == nil else {
            throw .refused("the archive has ended, because a standby was promoted")
        }
        switch change {
        case .claim: break
        case .begin(let timeline):
            timelines.removeAll { $0.backups.isEmpty }
            timelines.append(timeline)
        case .append(let id, let chunk, let events):
            try timelines[place(of: id)].append(chunk, events)
        case .beginBackup(let id): try timelines[place(of: id)].beginBackup()
        case .addBase(let id, let base): try timelines[place(of: id)].add(base)
        case .compact(let id, let names, let chunk):
            try timelines[place(of: id)].replace(names, by: chunk)
        case .expire(let id, let backup):
            let at = try place(of: id)
            try timelines[at].expire(before: backup)
            timelines.removeFirst(at)
        case .verify(let record): verification = record
        case .promote(let record): promotion = record
        }
    }

    private func place(of timeline: UInt64) throws(ArchiveError) -> Int {
        guard let at = timelines.lastIndex(where: { $0.id == timeline }) else {
            throw .refused("the archive has no timeline \(timeline)")
        }
        return at
    }
}

/// The difference between two consecutive manifests.
public enum CatalogChange: Equatable, Sendable {
    /// Changes nothing. A writer begins with it, which fences all earlier writers.
    case claim
    case begin(Timeline)
    case append(timeline: UInt64, ChunkSummary, LogEvents)
    case beginBackup(timeline: UInt64)
    case addBase(timeline: UInt64, ArchivedBase)
    /// Replaces consecutive chunks by one with the same contents.
    case compact(timeline: UInt64, [String], ChunkSummary)
    /// Drops all history before the backup with this sequence number.
    case expire(timeline: UInt64, before: UInt64)
    case verify(VerificationRecord)
    case promote(Promotion)
}

/// What the entries of a new chunk mean for its timeline.
public struct LogEvents: Equatable, Sendable {
    var handovers: [Handover] = []
    var lastCut: ArchivedCut?
    var points: [NamedPoint] = []
}

/// The end of an archive: a standby continues from `cut`.
public struct Promotion: Equatable, Sendable {
    public var timeline: UInt64
    public var cut: ArchivedCut
    /// Identifies the standby.
    public var record: [UInt8]

    public init(timeline: UInt64, cut: ArchivedCut, record: [UInt8]) {
        self.timeline = timeline
        self.cut = cut
        self.record = record
    }
}

/// The state of scheduled verification. Times are those as of which the archive was then complete, in milliseconds since 1970, or 0.
public struct VerificationRecord: Equatable, Sendable {
    public var attempted: Int64 = 0
    public var succeeded: Int64 = 0
    /// What the last completed attempt found; empty if nothing.
    public var problem = ""
}
