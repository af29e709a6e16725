internal import Bytes
public import Cluster
public import PeerProtocol

/// What a node knows of the size and the load of all groups, and of the moves that they have caused.
public struct LoadBoard {
    /// The newest report of each group.
    private(set) var reports: [UInt32: LoadReport] = [:]
    /// The planner may decide something although the map is the same.
    var mustPlan = false
    /// The nodes that could be handed a leadership when that was planned last.
    var priorities: [UInt16: Int] = [:]
    /// When each group was last seen moving.
    private var movedAt: [UInt32: Instant] = [:]
    /// When each node's disk last ran short while it was getting a replica.
    private(set) var filledAt: [UInt16: Instant] = [:]

    /// How long a group stays where it is before its bytes or its load move it again. Its figures have settled by then.
    private static let coolDown = Interval.seconds(60)
    /// How long such a node gets no needless one. It has room again as soon as it drops the copy.
    private static let filledCoolDown = Interval.seconds(300)

    /// Keeps a report, unless it is from a former leader or from before a split.
    public mutating func note(_ report: LoadReport) {
        if let known = reports[report.group] {
            guard (report.term, known.lastSlot) >= (known.term, report.lastSlot) else { return }
        } else if reports.count == ClusterMap.groupsMax {
            return
        }
        reports[report.group] = report
        mustPlan = true
    }

    /// Until their leaders report, each part of a group that is split counts as half of it.
    public mutating func divide(_ parent: UInt32, for child: ClusterMap.Group) {
        guard var report = reports[parent], report.lastSlot >= child.slots.first else { return }
        report.load = GroupLoad(bytes: report.load.bytes / 2, rate: report.load.rate / 2)
        report.notice = nil
        report.lastSlot = HashSlot(child.slots.first.raw - 1)
        note(report)
        note(LoadReport(group: child.id, term: 0, lastSlot: child.slots.last, load: report.load))
    }

    /// Call this with a map that is being replaced: the moves that it shows have lasted until now.
    mutating func noteMoves(in map: ClusterMap, now: Instant) {
        for group in map.groups where group.placement.isMoving { movedAt[group.id] = now }
    }

    /// The groups whose cool-down is not over.
    func resting(at now: Instant) -> Set<UInt32> {
        Set(movedAt.filter { now < $0.value + Self.coolDown }.keys)
    }

    mutating func noteFilled(_ node: UInt16, now: Instant) { filledAt[node] = now }

    /// The nodes whose disk a copy has filled a short time ago.
    func filled(at now: Instant) -> Set<UInt16> {
        Set(filledAt.filter { now < $0.value + Self.filledCoolDown }.keys)
    }

    /// Whether there are figures of every group.
    func covers(_ map: ClusterMap) -> Bool { map.groups.allSatisfy { reports[$0.id] != nil } }

    public func checkInvariants() {
        invariant(reports.count <= ClusterMap.groupsMax, "reports of more groups than can exist")

    }
}
