internal import Bytes
internal import Cluster
internal import PeerProtocol

/// This node's view of the size and load of every group, plus the cool-downs of recent replica moves.
struct LoadBoard {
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

    /// How long after a move a group is not moved again for its size or load. Its metrics have settled by then.
    private static let coolDown = Interval.seconds(60)
    /// How long a node in `filledAt` gets no optional replicas. Its free space is misleading, because it recovers as
    /// soon as the node drops the copy.
    private static let filledCoolDown = Interval.seconds(300)

    /// Keeps a report, unless it is from a former leader or from before a split.
    mutating func note(_ report: LoadReport) {
        if let known = reports[report.group] {
            guard (report.term, known.lastSlot) >= (known.term, report.lastSlot) else { return }
        } else if reports.count == ClusterMap.groupsMax {
            return
        }
        reports[report.group] = report
        mustPlan = true
    }

    /// Assigns half of a split group's load to the parent and half to the child, until their leaders report.
    mutating func divide(_ parent: UInt32, for child: ClusterMap.Group) {
        guard var report = reports[parent], report.lastSlot >= child.slots.first else { return }
        report.load = GroupLoad(bytes: report.load.bytes / 2, rate: report.load.rate / 2)
        report.notice = nil
        report.lastSlot = HashSlot(child.slots.first.raw - 1)
        note(report)
        note(LoadReport(group: child.id, term: 0, lastSlot: child.slots.last, load: report.load))
    }

    /// Restarts the cool-down of the groups that are moving in `map`. Call it with the map that is being replaced.
    mutating func noteMoves(in map: ClusterMap, now: Instant) {
        for group in map.groups where group.placement.isMoving { movedAt[group.id] = now }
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
