internal import Bytes
internal import NodeCore
internal import Raft

/// Chooses the other node that serves a route's `ReplicaReads`.
struct NearestReplica {
    struct Candidate {
        let node: NodeID
        let roundTrip: Interval
    }

    /// How often the choice is made again, to follow the map, the round trips and the peers' health.
    private static let reviewInterval = Interval.milliseconds(100)

    /// Nil if there is no candidate.
    private(set) var chosen: Candidate?
    /// Replicas that have failed lately. They are chosen only if there is no other.
    private var avoided: [(node: NodeID, until: Instant)] = []
    private var reviewAt = Instant(nanoseconds: .min)

    func isReviewDue(now: Instant) -> Bool { reviewAt <= now }

    func avoids(_ node: NodeID) -> Bool { avoided.contains { $0.node == node } }

    mutating func avoidChosen(until: Instant) {
        guard let node = chosen?.node else { return }
        avoided.removeAll { $0.node == node }
        avoided.append((node, until))
    }

    /// Keeps the replica unless it is gone, avoided, or clearly farther than another.
    ///
    /// - Parameter lot: chooses among replicas that are equally near.
    mutating func choose(from all: [Candidate], lot: Int, now: Instant) {
        reviewAt = now + Self.reviewInterval
        avoided.removeAll { $0.until <= now }
        var fit = all.filter { !avoids($0.node) }
        // The one whose failure is longest ago.
        for entry in avoided where fit.isEmpty { fit = all.filter { $0.node == entry.node } }
        let current = chosen?.node
        chosen = fit.first { $0.node == current }
        guard let nearest = fit.map(\.roundTrip).min() else { return }
        if let chosen, !Proximity.isClearlyFarther(chosen.roundTrip, than: nearest) { return }
        let near = fit.filter { Proximity.isAsNear($0.roundTrip, as: nearest) }
        chosen = near[lot % near.count]
    }
}
