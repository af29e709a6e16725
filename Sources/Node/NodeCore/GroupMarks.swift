internal import Bytes
public import Raft

/// Which groups of a `GroupTable` a turn must look at.
///
/// It is not generic, so that its methods need no type metadata at run time.
@usableFromInline
struct GroupMarks {
    @usableFromInline enum Activity {
        /// All turns skip the group, and its timers do not run: see `Quiescence`.
        case quiescent
        /// Only full turns look at it.
        case idle
        /// The end of the turn looks at it.
        case due
        /// Due, and changed since `markSettled`.
        case touched
    }

    /// Indexed by `GroupID.raw`.
    @usableFromInline var activities: [Activity] = []
    private var isVisited: [Bool] = []
    @usableFromInline var active = GroupIDs()
    @usableFromInline var due = GroupIDs()
    @usableFromInline var visited: [GroupID] = []
    @usableFromInline var quiescenceVersion = 0

    @inlinable
    subscript(group: GroupID) -> Activity {
        Int(group.raw) < activities.count ? activities[Int(group.raw)] : .quiescent
    }

    /// Adds a quiescent group.
    mutating func add(_ group: GroupID) {
        while activities.count <= Int(group.raw) {
            activities.append(.quiescent)
            isVisited.append(false)
        }
    }

    mutating func remove(_ group: GroupID) {
        quiesce(group)
        if exchange(&isVisited[Int(group.raw)], with: false) { visited.removeAll { $0 == group } }
    }

    @usableFromInline
    mutating func touch(_ group: GroupID) {
        let before = exchange(&activities[Int(group.raw)], with: .touched)
        if before == .quiescent {
            active.insert(group)
            quiescenceVersion += 1
        }
        if before == .quiescent || before == .idle { due.insert(group) }
    }

    @usableFromInline
    mutating func touchActive() {
        for at in active.indices { touch(active[at]) }
    }

    @inlinable
    mutating func markSettled(_ group: GroupID) {
        if self[group] == .touched { activities[Int(group.raw)] = .due }
    }

    @usableFromInline
    mutating func markIdle(_ group: GroupID) {
        invariant(self[group] == .due, "\(group) has not settled")
        activities[Int(group.raw)] = .idle
        due.remove(group)
    }

    @usableFromInline
    mutating func quiesce(_ group: GroupID) {
        activities[Int(group.raw)] = .quiescent
        active.remove(group)
        due.remove(group)
        quiescenceVersion += 1
    }

    @usableFromInline
    mutating func visit(_ group: GroupID) {
        if !exchange(&isVisited[Int(group.raw)], with: true) { visited.append(group) }
    }

    @usableFromInline
    mutating func forgetVisited() {
        while let group = visited.popLast() { isVisited[Int(group.raw)] = false }
    }

    @usableFromInline
    func checkInvariants(_ ids: GroupIDs) {
        var (activeCount, dueCount) = (0, 0)
        for group in ids where self[group] != .quiescent {
            activeCount += 1
            if self[group] != .idle { dueCount += 1 }
        }
        invariant(activeCount == active.count, "a group is active, and not listed")
        invariant(dueCount == due.count, "a group is due, and not listed")
    }
}
