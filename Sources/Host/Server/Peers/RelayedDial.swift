internal import Bytes
internal import Engine
internal import Raft
internal import UV

/// Where a member listens for its peers.
struct PeerEndpoint: Sendable {
    var node: NodeID
    var name: String
    var host: String
    var port: UInt16

    /// The current peers of a node.
    static func all(of engine: borrowing Engine) -> [PeerEndpoint] {
        engine.peerAddresses.compactMap { peer in
            UInt16(exactly: peer.port).map {
                PeerEndpoint(node: peer.node, name: peer.name, host: peer.host, port: $0)
            }
        }
    }
}

/// Chooses the members through which to reach one peer: those that are up, in turn.
struct RelayChoice {
    struct Relay {
        let member: PeerEndpoint
        /// How long the direct attempt before it may take; nil for the usual time.
        var directLimit: Interval?
    }

    private static let thirdRegionAttempts = 3
    /// After so long without an attempt, the peer must have dialed this node.
    private static let resetAfter = Interval.seconds(15)

    private var attempts = 0
    /// Attempts since the peer was last reached.
    private var failures = 0
    private var nextAt = Instant(nanoseconds: .min)

    /// Nil if there is none, or if the last attempt was too recent: most unreachable peers are simply down.
    mutating func next(
        to target: NodeID, among peers: [PeerEndpoint], _ liveness: PairLiveness, now: Instant
    ) -> Relay? {
        var candidates = peers.filter { $0.node != target && liveness.isUp($0.node, now: now) }
        guard now >= nextAt, !candidates.isEmpty else { return nil }
        if now > nextAt + Self.resetAfter { failures = 0 }
        nextAt = now + ServerLimits.relayAttemptInterval
        attempts += 1
        defer { failures += 1 }
        // If the path between two regions has failed, only a third one can help.
        if failures < Self.thirdRegionAttempts, let region = liveness.remoteRegion(of: target) {
            let third = candidates.filter { liveness.remoteRegion(of: $0.node) ?? region != region }
            if !third.isEmpty { candidates = third }
        }
        var relay = Relay(member: candidates[attempts % candidates.count])
        // Clients are waiting. Only the first attempt is short, because the round trip may have grown.
        if failures == 0, let distance = liveness.distance(to: target) {
            relay.directLimit = distance + ServerLimits.directConnectMargin
        }
        return relay
    }

    /// The peer was reached, directly or not.
    mutating func succeeded() { failures = 0 }
}

/// One attempt to reach a peer: directly, and if that fails, through another member (`PeerRelays`). Either way the result is
/// a greeted and authenticated stream to the peer, so a partial partition is hidden from everything above. Loop thread only.
final class RelayedDial {
    struct Connection {
        let stream: TCPStream
        /// Nil if it is direct.
        let relay: PeerEndpoint?
    }

    private let loop: Loop
    private let bind: BindAddresses
    private let target: NodeID
    private let purpose: ConnectionGreeting.Purpose
    private let security: TLSContext?
    private let limit: Interval
    private var dial: PeerDial?
    /// From the moment it is connected until it is handed over.
    private var stream: TCPStream?
    private var reader: GreetingReader?
    private var onResult: ((Result<Connection, UVError>) -> Void)?

    /// `onResult` is called exactly once, in a later turn, unless `cancel` is called. It must give the stream an owner. If the
    /// relay fails too, the error is that of the direct attempt.
    ///
    /// - Parameters:
    ///   - relay: nil to try only the direct way.
    ///   - limit: for each step: connecting directly, connecting to the relay, and its reply.
    init(
        _ loop: Loop, to target: NodeID, host: String, port: UInt16,
        for purpose: ConnectionGreeting.Purpose,
        through relay: RelayChoice.Relay?, from bind: BindAddresses, _ security: TLSContext?,
        within limit: Interval,
        onResult: @escaping (Result<Connection, UVError>) -> Void
    ) {
        self.loop = loop
        self.bind = bind
        self.target = target
        self.limit = limit
        self.purpose = purpose
        self.security = security
        self.onResult = onResult
        dial = PeerDial(
            loop, host: host, port: port, from: bind, within: relay?.directLimit ?? limit
        ) {
            [unowned self] result in
            switch result {
            case .success(let stream): greet(stream, through: nil, fallback: relay?.member)
            case .failure(let error):
                if let relay { ask(relay.member, after: error) } else { finish(.failure(error)) }
            }
        }
    }

    /// Ends the attempt without calling `onResult`.
    func cancel() {
        onResult = nil
        dial?.cancel()
        reader?.giveUp()
        stream?.close()
    }

    private func ask(_ relay: PeerEndpoint, after error: UVError) {
        dial = PeerDial(loop, host: relay.host, port: relay.port, from: bind, within: limit) {
            [unowned self] result in
            guard case .success(let stream) = result else { return finish(.failure(error)) }
            self.stream = stream
            stream.greet(for: .relay(to: target), security) { [unowned self] failure in
                guard failure == nil else { return finish(.failure(error)) }
                stream.stopTLS()
                reader = GreetingReader(stream, within: limit) { [unowned self] _, stream, reply in
                    guard reply?.purpose == .relay(to: target) else {
                        stream.close()
                        return finish(.failure(error))
                    }
                    greet(stream, through: relay)
                }
            }
        }
    }

    private func greet(
        _ stream: TCPStream, through relay: PeerEndpoint?, fallback: PeerEndpoint? = nil
    ) {
        self.stream = stream
        stream.greet(for: purpose, security) { [unowned self] error in
            // A proxy on the way accepts connections even if it cannot reach the peer.
            if let error, let fallback {
                self.stream = nil
                return ask(fallback, after: error)
            }
            finish(error.map { .failure($0) } ?? .success(Connection(stream: stream, relay: relay)))
        }
    }

    private func finish(_ result: Result<Connection, UVError>) {
        stream = nil
        onResult.take()?(result)
    }
}
