internal import Raft

/// Limits the work of all groups' queries in one turn. A group always finishes the slice that it has begun, so without this,
/// an expensive query would block the loop for the sum of its slices.
struct QueryAllowance {
    /// In estimated nanoseconds.
    private static let workPerTurn = 10_000_000

    private var spent = 0
    /// The groups that have served queries since the allowance last sufficed. The first `restingCount` did so in earlier
    /// turns, and wait until the others have had theirs.
    private var served: [GroupID] = []
    private var restingCount = 0

    /// Whether a group's queries must wait for the next turn.
    func defers(_ group: GroupID) -> Bool {
        spent >= Self.workPerTurn || restingCount > 0 && served[..<restingCount].contains(group)
    }

    mutating func charge(_ work: Int, to group: GroupID) {
        guard work > 0 else { return }
        spent += work
        served.append(group)
    }

    /// Call it once per turn.
    mutating func renew() {
        if spent < Self.workPerTurn, !served.isEmpty { served.removeAll(keepingCapacity: true) }
        restingCount = served.count
        spent = 0
    }
}
