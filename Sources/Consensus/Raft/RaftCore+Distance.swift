public import Bytes
internal import DequeModule

// What the round trip to a follower means for replication. Safety depends on none of it.
//
// The number of appends in flight grows with the round trip, but their bytes do not. Appends have the priority of votes, so more
// bytes would delay all groups on a slow link.

extension RaftCore {
    /// The unacknowledged entries that were sent to a distant follower within the last two round
    /// trips. A healthy follower always lacks them under load, so they do not count as lag.
    ///
    /// Returns 0 unless this replica leads, and for a round trip below 5 ms. O(appends in flight).
    public func entriesInTransit(to peer: NodeID, now: Instant, liveness: PairLiveness) -> LogIndex
    {
        guard role == .leader, let position = position(of: peer),
            let newest = progress[position].inflight.last,
            let trip = liveness.roundTrip(to: peer),
            trip.milliseconds >= Limits.windowStepMilliseconds
        else { return 0 }
        let dueAt = now - (trip + trip)
        let overdue = progress[position].inflight.last { $0.at < dueAt }
        return newest.last - (overdue?.last ?? progress[position].match)
    }

    /// Adapts the number of appends in flight to the round trip, once the smallest window is full.
    mutating func scaleWindow(of position: Int, liveness: PairLiveness) {
        guard progress[position].inflight.count >= Limits.inflightMessagesMax,
            let trip = liveness.roundTrip(to: peers[position])
        else { return }
        progress[position].windowScale = min(
            1 + Int(trip.milliseconds / Limits.windowStepMilliseconds), Limits.windowScaleMax)
    }
}
