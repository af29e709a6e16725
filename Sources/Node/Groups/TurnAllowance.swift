internal import Raft

/// Limits one kind of work of all groups in a turn, and rotates it among the groups that have some. A group always finishes
/// the slice that it has begun, so without this, the loop would block for the sum of all groups' slices.
struct TurnAllowance {
    /// In estimated nanoseconds.
    private let workPerTurn: Int
    private var spent = 0
    /// The groups that have had their share in this rotation. The first `restingCount` had it in earlier turns, and wait
    /// for the others.
    private var served: [GroupID] = []
    private var restingCount = 0
    /// Whether a group that has not had its share was deferred in this turn.
    private var isContended = false

    init(milliseconds: Int) { workPerTurn = milliseconds * 1_000_000 }

    /// Whether a group's work must wait for the next turn.
    func defers(_ group: GroupID) -> Bool {
        spent >= workPerTurn || restingCount > 0 && served[..<restingCount].contains(group)
    }

    /// - Parameter hasMore: whether the group has work left.
    mutating func charge(_ work: Int, to group: GroupID, hasMore: Bool) {
        if work > 0 {
            spent += work
            served.append(group)
        } else if hasMore, spent >= workPerTurn, !served.contains(group) {
            isContended = true
        }
    }

    /// Call it once per turn.
    mutating func renew() {
        if !isContended, !served.isEmpty { served.removeAll(keepingCapacity: true) }
        restingCount = served.count
        (spent, isContended) = (0, false)
    }
}
