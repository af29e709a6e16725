public import Bytes
internal import Cluster
public import Raft

/// Compares round trips. The gap between `isAsNear` and `isClearlyFarther` is the hysteresis of a choice by distance.
public enum Proximity {
    /// Whether a node is as good a choice as the nearest one.
    public static func isAsNear(_ roundTrip: Interval, as nearest: Interval) -> Bool {
        roundTrip <= Interval(nanoseconds: nearest.nanoseconds / 4 * 5) + .milliseconds(1)
    }

    /// Whether the difference is more than jitter and busy machines cause.
    public static func isClearlyFarther(_ roundTrip: Interval, than other: Interval) -> Bool {
        roundTrip > Interval(nanoseconds: other.nanoseconds / 2 * 3) + .milliseconds(5)
    }
}

extension NodeContext {
    /// Whether two members have the same region, or none.
    public func shareRegion(_ one: NodeID, _ other: NodeID) -> Bool {
        map?.member(one.raw)?.region == map?.member(other.raw)?.region
    }

    /// The key by which nodes are listed for clients: 0 within this node's region, so that the order there is stable, and
    /// otherwise the round trip, but never 0.
    public func listingDistance(to node: NodeID) -> Interval {
        if shareRegion(node, id) { return .seconds(0) }
        return max(.microseconds(1), liveness.roundTrip(to: node) ?? Interval(nanoseconds: .max))
    }
}
