public import Bytes

/// All that quiescent replicas rely on about a peer. It stays equal while the peer keeps pinging and replying, or
/// keeps silent.
public struct PeerHealth: Equatable, Sendable {
    private let peer: NodeID
    private let boot: UInt64?
    private let promisedEpoch: UInt64
    /// The last ping and the last one with a reply, if they are older than the timeout. They are times and not flags, so that
    /// a peer who came back and left again between two looks makes a difference.
    private let silentSince: Instant?
    private let deafSince: Instant?

    /// - Parameter validUntil: lowered to the moment at which the peer's silence alone would change its health.
    public init(of peer: NodeID, _ liveness: PairLiveness, now: Instant, validUntil: inout Instant)
    {
        let timeout = liveness.timeout(for: peer)
        func lapsed(_ contact: Instant?) -> Instant? {
            guard let contact else { return Instant(nanoseconds: .min) }
            guard now < contact + timeout else { return contact }
            validUntil = min(validUntil, contact + timeout)
            return nil
        }
        self.peer = peer
        boot = liveness.boot(of: peer)
        promisedEpoch = liveness.promisedEpoch(of: peer)
        silentSince = lapsed(liveness.lastHeard(from: peer))
        deafSince = lapsed(liveness.acknowledgedSend(by: peer))
    }
}
