public import Cluster
public import PeerProtocol
public import Raft
public import Snapshot

/// An unbroken stretch of a cluster's history. It needs nothing from other timelines.
///
/// Bases are taken in rounds, one group after the other. A *backup* is the first cut at which each group has a base of
/// that round. Every cut from the first backup to `newest` can be restored.
///
/// A gap in one group begins a new timeline for all. That takes some needless bases, but retention then only ever deletes what
/// precedes a base.
public struct Timeline: Equatable, Sendable {
    /// Values of `reason`: see `mayLackWrites`.
    public static let setBackReason = "the cluster was set back to an earlier state"
    public static let unverifiedReason =
        "all nodes were restarted during a gap, so the cluster may have been set back"

    /// From 1, ascending.
    public var id: UInt64
    /// Why the previous timeline ended; empty for an archive's first.
    public var reason: String
    /// The map at its beginning. The map at a cut results from replaying the system group.
    public var map: ClusterMap
    public var skipList: [CommandPosition]
    /// By ascending id.
    public var groups: [ArchivedGroup]
    /// In the order of the logs.
    public var chunks: [ChunkSummary] = []
    /// Oldest first.
    public var backups: [ArchivedCut] = []
    /// Whether a round of bases is in progress.
    public var isBackingUp = true
    /// The last cut; nil until there is a backup.
    public var newest: ArchivedCut?
    /// Oldest first.
    public var points: [NamedPoint] = []
}

extension Timeline {
    /// A timeline whose logs begin after `cut`. Nil if that names other groups than `map`.
    public init?(
        id: UInt64, reason: String, after cut: Cut, map: ClusterMap, skipList: [CommandPosition]
    ) {
        let ids: [UInt32] = [0] + map.groups.map(\.id).sorted()
        guard cut.positions.map(\.group.raw) == ids else { return nil }
        let groups = cut.entries.map { position in
            let known = map.group(position.group.raw)
            var group = ArchivedGroup(after: position, slots: known?.slots)
            group.slotsAtBirth = known?.slotsAtBirth
            return group
        }
        self.init(id: id, reason: reason, map: map, skipList: skipList, groups: groups)
    }

    /// Nil if the timeline holds nothing of it.
    public func group(_ id: GroupID) -> ArchivedGroup? { groups.first { $0.id == id } }

    /// The timeline as if it did not have this base.
    public func without(base id: SnapshotID) -> Timeline {
        var rest = self
        if let at = groups.place(of: id.group) { rest.groups[at].bases.removeAll { $0.id == id } }
        return rest
    }

    /// The times that can be restored, in milliseconds since 1970; nil until there is a backup.
    public var times: ClosedRange<Int64>? {
        guard let first = backups.first, let newest, first.time <= newest.time else { return nil }
        return first.time...newest.time
    }

    /// The groups that have not been merged into others.
    public var liveGroups: [ArchivedGroup] { groups.filter { $0.successor == nil } }

    /// The groups that the backup in progress is waiting for.
    public var groupsLackingBases: [ArchivedGroup] {
        liveGroups.filter { isBackingUp && !$0.hasFreshBase(upTo: .max) }
    }

    /// The groups whose newest base the backup in progress would share with the one before it.
    public var groupsReusingBases: [ArchivedGroup] {
        guard isBackingUp, let previous = backups.last else { return [] }
        return liveGroups.filter { $0.hasFreshBase(upTo: previous.position(of: $0.id)?.index ?? 0) }
    }

    /// Whether it may lack writes that the timeline before it has.
    public var mayLackWrites: Bool { [Self.setBackReason, Self.unverifiedReason].contains(reason) }

    /// Whether a round of bases should begin. An idle cluster needs none.
    public func isBackupDue(everyMilliseconds interval: Int64) -> Bool {
        guard !isBackingUp, let last = backups.last, let newest else { return false }
        return newest.time - last.time >= interval
            && newest.positions.dropFirst() != last.positions.dropFirst()
    }

    mutating func beginBackup() {
        isBackingUp = true
        for at in groups.indices { groups[at].baseIndexMin = groups[at].end.index }
    }

    mutating func add(_ base: ArchivedBase) throws(ArchiveError) {
        guard let at = groups.place(of: base.id.group), base.id.index >= groups[at].start,
            groups[at].bases.allSatisfy({ $0.id.index < base.id.index })
        else { throw .refused("the base \(base.id) does not fit the archived log") }
        groups[at].bases.append(base)
    }

    mutating func append(_ chunk: ChunkSummary, _ events: LogEvents) throws(ArchiveError) {
        let ends = Dictionary(groups.map { ($0.id, $0.end.index) }) { $1 }
        for handover in events.handovers { groups.apply(handover) }
        for run in chunk.runs {
            guard let at = groups.place(of: run.group),
                run.first - 1 == ends[run.group] ?? groups[at].start
            else { throw .damaged("\(chunk.name) does not continue the log of \(run.group)") }
            groups[at].end = SnapshotID(group: run.group, index: run.last, term: run.lastTerm)
        }
        chunks.append(chunk)
        if let cut = events.lastCut { reach(cut) }
        for point in events.points { add(point) }
    }

    private mutating func reach(_ cut: ArchivedCut) {
        if isBackingUp,
            cut.positions.allSatisfy({ group($0.group)?.hasFreshBase(upTo: $0.index) == true })
        {
            backups.append(cut)
            isBackingUp = false
        }
        if !backups.isEmpty { newest = cut }
    }

    /// A node that did not hear of its cut in time also reports the point as missed.
    private mutating func add(_ reported: NamedPoint) {
        var point = reported
        if let cut = point.cut, cut.sequence < backups.first?.sequence ?? .max { point.cut = nil }
        if let at = points.lastIndex(where: { $0.id == point.id }) {
            if points[at].cut == nil { points[at].cut = point.cut }
            return
        }
        if points.count >= ArchiveLimits.pointsMax { points.removeFirst() }
        points.append(point)
    }
}

extension Cut {
    var entries: [SnapshotID] {
        positions.map { SnapshotID(group: $0.group, index: $0.index, term: $0.term) }
    }
}
