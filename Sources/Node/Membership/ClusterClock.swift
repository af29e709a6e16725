// The clock by which keys expire. It depends on no single node.
//
// There are two separate questions. *How long are two seconds?* Boot clocks decide this; they keep
// running whatever happens to the date. *What is the date?* This matters for EXPIREAT and similar
// commands, and after a time in which no node ran. The wall clocks of a majority decide it.
//
// THE CLUSTER CLOCK determines expiry: it is the log time of new entries. Each node keeps it as an
// offset to its boot clock. `ahead` says how far it is ahead of the date: 0 until somebody sets the
// clocks of a majority. This number is part of the system group's state, and entries of the other
// groups carry it along.
//
//  C1  Every node copies the clock of the system group's leader (`follow`). A node that starts
//      copies it from any running member. So it hardly matters who leads.
//  C2  Only the leader compares the cluster clock with the wall clocks. It corrects something only
//      while more than half of *all* members are off by more than `tolerance` in the same
//      direction, and then by the smallest amount that suffices. Silent members count for neither direction.
//  C3  A small correction changes the clock, because clocks run at different rates. If the
//      difference is more than `step`, somebody set the wall clocks. Then `ahead` changes instead,
//      and keys keep their remaining time to live.
//  C4  If no member has a cluster clock, the leader starts it at a date that C2 would not correct
//      (`start`), once it has applied its logs or `EngineLimits.clockTimeout` has passed.
//  C5  The clock is never behind the log (`reach`). If the wall clocks were set back while no node
//      ran, log time continues where it was, and C3 finds `ahead`.
//
// The cluster clock itself never jumps, so it does no harm if the leader changes during a jump of
// the wall clocks. The next leader finds the same difference and logs `ahead` itself.
//
// Rejected: every node corrects its own clock, and log time compensates for the jumps. Nodes notice
// a jump at different moments, and miss some of several. Then their clocks differ by hours although
// each node follows the rule, and the next leader cannot tell which jumps an entry accounts for.

internal import Bytes
internal import NodeCore
internal import Raft

/// One node's copy of the cluster clock. All values are in milliseconds. Like the cluster clock
/// itself, other clocks are given as offsets to this node's boot clock.
struct ClusterClock: Sendable {
    /// A difference up to this is not corrected.
    static let tolerance: Int64 = 100
    /// A larger difference is a jump, not drift.
    static let step: Int64 = 1000

    /// The offset to the boot clock; nil until the node has a cluster clock.
    private(set) var offset: Int64?
    /// When to compare clocks again.
    private(set) var checkAt = Instant(nanoseconds: .min)
    /// The members whose wall clocks are off.
    private var wallsOff: [NodeID] = []

    /// The cluster time at a moment; nil while there is no cluster clock.
    func time(at boot: Instant) -> Int64? { offset.map { boot.milliseconds + $0 } }

    /// Follows another node's clock, given as lower and upper bounds on its offset (C1).
    mutating func follow(_ other: ClosedRange<Int64>) {
        let own = offset ?? other.lowerBound + (other.upperBound - other.lowerBound) / 2
        offset = min(max(own, other.lowerBound), other.upperBound)
    }

    /// Compares the leader's clock with the wall clocks (C2, C3).
    ///
    /// - Parameters:
    ///   - members: the number of members, including silent ones.
    ///   - ahead: how far the clock is ahead of the date, according to the log.
    /// - Returns: the new value of `ahead`.
    mutating func compare(
        _ walls: [ClosedRange<Int64>], of members: Int, ahead: Int64
    ) -> Int64 {
        guard let offset else { return ahead }
        let change = Self.correction(of: offset - ahead, by: walls, of: members)
        guard abs(change) <= Self.step else { return ahead - change }
        self.offset = offset + change
        invariant(
            Self.correction(of: offset + change - ahead, by: walls, of: members) == 0,
            "the cluster clock is still off after its correction")
        return ahead
    }

    /// Moves the clock forward to a time that the log has reached (C5).
    mutating func reach(_ time: Int64, at boot: Instant) {
        offset = offset.map { max($0, time - boot.milliseconds) }
    }

    /// Starts the clock when no member has one, if enough is known (C4).
    ///
    /// - Parameters:
    ///   - newest: the newest log time on this node.
    ///   - mayGuess: false while members that are still silent might tell which clock is right.
    mutating func start(
        _ walls: [ClosedRange<Int64>], of members: Int, ahead: Int64, newest: Int64, mayGuess: Bool
    ) {
        invariant(offset == nil, "a cluster clock that starts twice")
        guard walls.count > members / 2 else { return }
        let dates = walls.map { $0.lowerBound + ($0.upperBound - $0.lowerBound) / 2 }.sorted()
            .filter { Self.correction(of: $0, by: walls, of: members) == 0 }
        guard let lowest = dates.first, let highest = dates.last else {
            invariantFailed("no wall clock agrees with a majority")
        }
        guard mayGuess || highest - lowest <= 2 * Self.tolerance else { return }
        // A clock that is behind the log is wrong. Of the others, the lowest expires no key early.
        // The log may be slightly ahead of the clocks if the cluster stopped a moment ago.
        offset = (dates.first { $0 + ahead >= newest - Self.step } ?? highest) + ahead
    }

    /// The smallest correction of a date after which no majority of wall clocks is off in the same
    /// direction.
    private static func correction(
        of date: Int64, by walls: [ClosedRange<Int64>], of members: Int
    ) -> Int64 {
        invariant(walls.count <= members, "more wall clocks than members")
        // Index of the wall clock that completes a majority, counted from either end.
        let last = members / 2
        guard walls.count > last else { return 0 }
        let ahead = walls.map(\.lowerBound).sorted(by: >)[last] - tolerance
        if ahead > date { return ahead - date }
        let behind = walls.map(\.upperBound).sorted()[last] + tolerance
        return min(0, behind - date)
    }

    // MARK: When to compare

    /// Notes the log time of applied entries. If it is more than `step` ahead of the clock, a comparison is due at
    /// once.
    mutating func noteLogTime(_ time: Int64, at boot: Instant) {
        if let own = self.time(at: boot), time > own + Self.step { checkAt = boot }
    }

    /// Makes a comparison due at once. A new leader needs one before it sets an expiry: if its machine was paused together with its
    /// clocks, the key would expire early by the length of the pause.
    mutating func requestComparison(at boot: Instant) { checkAt = min(checkAt, boot) }

    /// Schedules the next comparison, sooner while there is no cluster clock. Returns whether there is a cluster clock.
    mutating func compared(at boot: Instant) -> Bool {
        let hasClock = offset != nil
        checkAt =
            boot + (hasClock ? EngineLimits.peerWatchInterval : EngineLimits.clockSearchInterval)
        return hasClock
    }

    // MARK: Wall clocks that are off

    /// How far a wall clock is ahead of the cluster's date, at least; negative if it is behind, 0
    /// if they may be equal.
    func distance(of wall: ClosedRange<Int64>, ahead: Int64) -> Int64 {
        guard let offset else { return 0 }
        return max(0, wall.lowerBound - (offset - ahead))
            + min(0, wall.upperBound - (offset - ahead))
    }

    /// Records the skew of a member's wall clock. Returns whether `isOff` changed for the member.
    mutating func noteWall(of node: NodeID, distance: Int64) -> Bool {
        if let at = wallsOff.firstIndex(of: node) {
            guard abs(distance) <= Self.step / 2 else { return false }
            wallsOff.remove(at: at)
        } else {
            guard abs(distance) > Self.step else { return false }
            wallsOff.append(node)
        }
        return true
    }

    func isOff(_ node: NodeID) -> Bool { wallsOff.contains(node) }

    func checkInvariants() {
        invariant(offset != nil || wallsOff.isEmpty, "a wall clock is off without a cluster clock")
        for node in wallsOff {
            invariant(wallsOff.count { $0 == node } == 1, "the clock of \(node) is off twice")
        }
    }
}
