public import Bytes
internal import Synchronization

// Timeouts that follow the round trip. None of them matters for safety.

extension PairLiveness {
    /// No timeout or promise exceeds this, unless the configured one does.
    public static let timeoutMax = RoundTripEstimate.timeoutMax

    /// The smoothed round trip to `peer`; nil before its first pong. Keeps its last value while the
    /// peer is silent.
    public func roundTrip(to peer: NodeID) -> Interval? {
        state.withLock { state in
            state.position(of: peer).flatMap { state.peers[$0].estimate.smoothed }
        }
    }

    /// Like `roundTrip`, but nil for a near peer.
    public func distance(to peer: NodeID) -> Interval? {
        state.withLock { state in
            state.position(of: peer).flatMap { state.peers[$0].estimate.distance }
        }
    }

    /// How long `peer` may be silent before it counts as down: `promise` for a near or unknown
    /// peer, and up to `timeoutMax` for a distant one.
    public func timeout(for peer: NodeID) -> Interval {
        guard slack.nanoseconds > 0 else { return promise }
        return state.withLock { state in
            state.position(of: peer).map { timeout(of: state.peers[$0]) } ?? promise
        }
    }

    /// How long a connection to `peer` may be silent before it is replaced. That is less than the
    /// timeout of a distant peer, because a new connection takes several round trips.
    public func reconnectTimeout(for peer: NodeID) -> Interval {
        let distance = distance(to: peer) ?? .seconds(0)
        return max(promise, timeout(for: peer) - min(distance + distance, .seconds(1)))
    }

    /// The greatest `distance` of all peers; zero if all are near. Takes no lock.
    public var longestDistance: Interval {
        Interval(nanoseconds: distanceNanoseconds.load(ordering: .relaxed))
    }

    /// By how much the greatest timeout of all peers exceeds the configured one. Takes no lock.
    public var slack: Interval { Interval(nanoseconds: slackNanoseconds.load(ordering: .relaxed)) }

    /// The greatest timeout of all peers.
    public var longestTimeout: Interval { scaled(promise) }

    /// Extends a time limit that suits near peers, so that it suits the most distant one.
    public func scaled(_ limit: Interval) -> Interval { limit + slack }

    /// Sets the region of `peer`. A peer in another region is distant, however short its round
    /// trip is. An empty name, on either side, says nothing about distance.
    public func setRegion(_ region: String, of peer: NodeID, own: String) {
        state.withLock { state in
            guard let at = state.position(of: peer) else { return }
            let isRemote = !region.isEmpty && !own.isEmpty && region != own
            state.peers[at].estimate.remoteRegion = isRemote ? region : nil
            summarizeTimeouts(state)
        }
    }

    /// The region of `peer`; nil unless it is known to differ from this node's.
    public func remoteRegion(of peer: NodeID) -> String? {
        state.withLock { state in
            state.position(of: peer).flatMap { state.peers[$0].estimate.remoteRegion }
        }
    }

    func timeout(of peer: Peer) -> Interval {
        max(promise, peer.estimate.timeout ?? promise)
    }

    func summarizeTimeouts(_ state: State) {
        var (longest, farthest) = (promise, Interval.seconds(0))
        for peer in state.peers where !peer.isRetired {
            longest = max(longest, timeout(of: peer))
            farthest = max(farthest, peer.estimate.distance ?? farthest)
        }
        slackNanoseconds.store((longest - promise).nanoseconds, ordering: .relaxed)
        distanceNanoseconds.store(farthest.nanoseconds, ordering: .relaxed)
    }
}
