internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import Planning
internal import Slots

/// This node's view of the size and load of every group, plus the cool-downs of recent replica moves.
struct GroupLoadTable {
    /// The newest report of each group.
    private(set) var reports: [UInt32: LoadReport] = [:]
    /// The planner must run again even though the map has not changed.
    var mustPlan = false
    /// The leader priorities of the healthy nodes when leader balancing last ran.
    var priorities: [UInt16: Int] = [:]
    /// When each group was last seen moving.
    private var movedAt: [UInt32: Instant] = [:]
    /// When each node's disk last ran short while it was receiving a replica.
    private(set) var filledAt: [UInt16: Instant] = [:]
    /// The highest metrics that each group has had, in this period of `merge-after` and in the one before.
    private var peaks: (recent: [UInt32: GroupLoad], older: [UInt32: GroupLoad]) = ([:], [:])
    private var periodBegan: Instant?
    /// Since when the layout has been manual without another split, as far as this process has seen.
    private var manualSince: Instant?
    var borderBackoff = BorderBackoff()

    /// How long after a move a group is not moved again for its size or load. Its metrics have settled by then.
    private static let coolDown = Interval.seconds(60)
    /// How long a node in `filledAt` gets no optional replicas. Its free space is misleading, because it recovers as
    /// soon as the node drops the copy.
    private static let filledCoolDown = Interval.seconds(300)

    /// Keeps a report, unless it is from a former leader or from before a split.
    mutating func note(_ report: LoadReport) {
        if let known = reports[report.group] {
            guard (report.term, known.lastSlot) >= (known.term, report.lastSlot) else { return }
            if known.lastSlot == report.lastSlot {
                peaks.recent[report.group] = known.load.raised(
                    to: peaks.recent[report.group] ?? known.load)
            }
        } else if reports.count == ClusterMap.groupsMax {
            return
        }
        reports[report.group] = report
        mustPlan = true
    }

    /// Follows a change of the map: passes metrics on to the groups that now have the slots, forgets the groups that
    /// are gone, and restarts the cool-down of those that were moving.
    mutating func follow(from former: ClusterMap, to map: ClusterMap, now: Instant) {
        let reshaped = map.groups.filter { former.group($0.id)?.slots != $0.slots }
        let estimates = reshaped.filter { reports[$0.id]?.lastSlot != $0.slots.last }
            .compactMap { estimate(for: $0, from: former) }
        for group in former.groups where group.placement.isMoving { movedAt[group.id] = now }
        for group in reshaped {
            peaks.recent[group.id] = nil
            peaks.older[group.id] = nil
        }
        reports = reports.filter { map.mayHaveSlots($0.key) }
        movedAt = movedAt.filter { map.mayHaveSlots($0.key) }
        for report in estimates { note(report) }
        if !map.layout.isManual || map.keyGroups.count > former.keyGroups.count {
            manualSince = nil
        }
    }

    /// A report that stands in for that of a split or merged group's leader; nil if a part of it is unknown.
    private func estimate(for group: ClusterMap.Group, from former: ClusterMap) -> LoadReport? {
        var sources: [LoadReport] = []
        for source in former.groups where source.slots.overlaps(group.slots) {
            guard let report = reports[source.id], report.lastSlot == source.slots.last else {
                return nil
            }
            sources.append(report)
        }
        var report = LoadReport(
            group: group.id, term: reports[group.id]?.term ?? 0, lastSlot: group.slots.last,
            blocks: group.slots.blocks.map { number in
                GroupLoad(sumOf: sources.compactMap { $0.block(number) })
            })
        report.protected = Set(sources.flatMap(\.protected)).intersection(group.slots.blocks)
        return report
    }

    /// Lets time pass. Returns whether peaks have ended.
    mutating func age(_ map: ClusterMap, period: Interval, now: Instant) -> Bool {
        if map.layout.isManual { manualSince = manualSince ?? now }
        periodBegan = periodBegan ?? now
        guard now - (periodBegan ?? now) >= period else { return false }
        defer { peaks = ([:], peaks.recent) }
        periodBegan = now
        return !peaks.older.isEmpty
    }

    func hasBeenManual(for period: Interval, now: Instant) -> Bool {
        manualSince.map { now - $0 >= period } ?? false
    }

    /// Enters the metrics of the map's groups.
    func describe(_ map: ClusterMap, in conditions: inout Conditions) {
        conditions.peaks = peaks.recent.merging(peaks.older) { $0.raised(to: $1) }
        for group in map.groups {
            guard let report = reports[group.id] else { continue }
            conditions.loads[group.id] = report.load
            conditions.blocks[group.id] = report.blocks
            conditions.protected.formUnion(report.protected)
        }
    }

    /// The groups whose cool-down is not over.
    func resting(at now: Instant) -> Set<UInt32> {
        Set(movedAt.filter { now < $0.value + Self.coolDown }.keys)
    }

    mutating func noteFilled(_ node: UInt16, now: Instant) { filledAt[node] = now }

    /// The nodes whose disk recently filled up while they were receiving a replica.
    func filled(at now: Instant) -> Set<UInt16> {
        Set(filledAt.filter { now < $0.value + Self.filledCoolDown }.keys)
    }

    /// Whether every group has reported its load.
    func covers(_ map: ClusterMap) -> Bool { map.groups.allSatisfy { reports[$0.id] != nil } }

    func checkInvariants() {
        invariant(reports.count <= ClusterMap.groupsMax, "reports of more groups than can exist")
    }
}

extension ClusterMap {
    /// Whether a group has slots, or is newer than this map.
    func mayHaveSlots(_ id: UInt32) -> Bool { id > lastGroup || group(id) != nil }
}
