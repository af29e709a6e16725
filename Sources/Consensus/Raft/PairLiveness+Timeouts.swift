public import Bytes
internal import Synchronization

// Timeouts that follow the round trip. None of them matters for safety.

extension PairLiveness {
    /// The smoothed round trip to `peer`; nil before its first pong. Keeps its last value while the
    /// peer is silent.
    public func roundTrip(to peer: NodeID) -> Interval? {
        state.withLock { state in
            state.position(of: peer).flatMap { state.peers[$0].estimate.smoothed }
        }
    }

    /// How long `peer` may be silent before it counts as down: `promise` for a near or unknown
    /// peer, and up to 3 s for a distant one.
    public func timeout(for peer: NodeID) -> Interval {
        state.withLock { state in
            state.position(of: peer).map { timeout(of: state.peers[$0]) } ?? promise
        }
    }

    /// The greatest timeout of all peers.
    public var longestTimeout: Interval {
        state.withLock { $0.peers.reduce(promise) { max($0, timeout(of: $1)) } }
    }

    /// Extends a time limit that suits near peers, so that it suits the most distant one.
    public func scaled(_ limit: Interval) -> Interval {
        limit + Interval(nanoseconds: longestTimeout.nanoseconds - promise.nanoseconds)
    }

    func timeout(of peer: Peer) -> Interval {
        max(promise, peer.estimate.timeout ?? promise)
    }
}
