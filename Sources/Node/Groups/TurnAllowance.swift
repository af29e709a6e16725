internal import Bytes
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

/// Divides the loop's time between the fast and the slow queue of queries, for all groups together.
///
/// A turn runs one slow slice at most. While fast queries keep arriving, each slow slice is followed by a pause of its own length,
/// so that a cheap query of many slices does not wait for a slow one before each.
struct QueryAllowance {
    /// For how long after a fast query slow ones pause.
    private static let contentionTime = Interval.seconds(1)

    private var fast = TurnAllowance(milliseconds: 2), slow = TurnAllowance(milliseconds: 1)
    private var (contendedUntil, pausedUntil) = (
        Instant(nanoseconds: .min), Instant(nanoseconds: .min)
    )

    func allowsFast(in group: GroupID) -> Bool { !fast.defers(group) }
    func allowsSlow(in group: GroupID, now: Instant) -> Bool {
        now >= pausedUntil && !slow.defers(group)
    }

    /// - Parameter now: a time before the work.
    mutating func charge(
        _ work: (fast: Int, slow: Int), to group: GroupID, hasMore: Bool, now: Instant
    ) {
        fast.charge(work.fast, to: group, hasMore: hasMore)
        slow.charge(work.slow, to: group, hasMore: hasMore)
        if work.fast > 0 { contendedUntil = now + Self.contentionTime }
        if work.slow > 0, now < contendedUntil {
            pausedUntil = now + Interval(nanoseconds: 2 * Int64(work.slow))
        }
    }

    /// Call it once per turn.
    mutating func renew(now: Instant) {
        fast.renew()
        // The rotation must not start over during a pause.
        if now >= pausedUntil { slow.renew() }
    }
}
