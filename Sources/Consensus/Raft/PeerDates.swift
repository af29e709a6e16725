public import Bytes

/// A peer's clocks according to one pong, as distances from this node's boot clock, in
/// milliseconds.
///
/// The peer read its clocks between our readings s (ping sent) and r (pong received), so each
/// distance lies between the one computed from r and the one computed from s. A slow network widens
/// that range, but never makes a good clock look wrong.
public struct PeerDates: Sendable, Equatable {
    /// When the ping was sent.
    public let asked: Instant
    /// The wall clock; nil if the peer sent none.
    public let wall: ClosedRange<Int64>?
    /// The cluster clock; nil if the peer has none.
    public let clusterClock: ClosedRange<Int64>?

    init(_ pong: LivenessPong, received: Instant) {
        asked = pong.pingTime
        func distance(_ time: Int64) -> ClosedRange<Int64> {
            time - received.milliseconds...time - pong.pingTime.milliseconds
        }
        wall = pong.wall.map(distance)
        clusterClock = pong.clusterTime.map(distance)
    }
}
