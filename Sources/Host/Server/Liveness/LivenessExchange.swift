internal import Bytes
internal import DataFiles
internal import Logging
internal import Raft
internal import UV

/// Exchanges pings and pongs with all peers. Liveness thread only.
///
/// Of two nodes the one with the lower id dials. Both ping over that one connection, which another member relays
/// while there is no direct path.
///
/// An inbound connection is accepted only from the process that this node last found at the peer's address. For any other
/// process this node dials that address, whatever its id. Otherwise a copy of the peer's data directory could end the promises
/// made to the peer, and make promises in its name.
final class LivenessExchange {
    private struct Peer {
        var settings: PeerEndpoint
        var connection: LivenessConnection?
        var dial: RelayedDial?
        var relayChoice = RelayChoice()
        /// The process that replied when this node last dialed the peer.
        var verifiedProcess: UInt32?
        /// Another process has claimed to be the peer since the last dial.
        var isClaimed = false
        var dialAt = Instant(nanoseconds: .min)
    }

    private let loop: Loop
    private var settings: LivenessSettings
    private let liveness: PairLiveness
    private let log: Logger
    private var peers: [Peer]
    /// Pending connections, whose hello has not arrived.
    private var pendingConnections: [LivenessConnection] = []
    /// Connections in their TLS handshake, oldest first.
    private var unauthenticated: [TCPStream] = []
    /// Tells this process from another one that claims to be the same node.
    private let process = UInt32.random(in: 1...UInt32.max)
    private var heartbeat: Timer?
    private var nextWarningAt = Instant(nanoseconds: .min)

    init(_ loop: Loop, _ settings: LivenessSettings, _ liveness: PairLiveness, log: Logger) {
        self.loop = loop
        self.settings = settings
        self.liveness = liveness
        self.log = log
        peers = settings.peers.map { Peer(settings: $0) }
        heartbeat = Timer(loop) { [unowned self] in beat() }
        heartbeat?.start(after: .milliseconds(0), every: settings.heartbeat)
    }

    /// Replaces the list of peers. Connections to remaining peers stay open, unless this node just
    /// got a new id: then all connections are made anew.
    func change(to next: LivenessSettings) {
        let isRenamed = next.node != settings.node
        if let security = next.security, security !== settings.security {
            for connection in peers.compactMap(\.connection)
            where connection.stream.tls.map(security.accepts) != true {
                lost(connection, reason: "its secret or certificate is no longer accepted")
            }
        }
        settings = next
        for peer in peers
        where isRenamed || !next.peers.contains(where: { $0.node == peer.settings.node }) {
            peer.dial?.cancel()
            peer.connection?.stream.close()
        }
        peers = next.peers.map { named in
            guard !isRenamed, var known = peers.first(where: { $0.settings.node == named.node })
            else { return Peer(settings: named) }
            known.settings = named
            return known
        }
    }

    /// Takes over a connection that a peer opened.
    func adopt(descriptor: Int32) {
        guard let stream = try? TCPStream(loop, adopting: descriptor) else { return }
        guard let security = settings.security else { return accept(stream) }
        if unauthenticated.count == ServerLimits.greetingsMax {
            unauthenticated.removeFirst().close()
        }
        unauthenticated.append(stream)
        // The peer's link fails for the same reason, and the node's loop logs that.
        stream.startTLS(security, as: .server, within: ServerLimits.greetingTime) {
            [unowned self] error in
            unauthenticated.removeAll { $0 === stream }
            if error == nil { accept(stream) }
        }
    }

    private func accept(_ stream: TCPStream) {
        if pendingConnections.count >= ServerLimits.greetingsMax {
            lost(pendingConnections[0], reason: "too many")
        }
        greet(LivenessConnection(self, stream))
    }

    private func greet(_ connection: LivenessConnection) {
        pendingConnections.append(connection)
        connection.sendHello(settings.node, process: process, token: settings.token)
    }

    private func beat() {
        let now = bootInstant()
        // `busy-limit` applies to each command of a pipeline or a log entry, not to their sum.
        if CommandProgress.take() { liveness.noteProgress(now: now) }
        for connection in pendingConnections
        where now - connection.heardAt > liveness.scaled(settings.silence) {
            lost(connection, reason: "silent")
        }
        for at in peers.indices {
            if let connection = peers[at].connection,
                now - connection.heardAt > silence(of: peers[at].settings.node)
            {
                lost(connection, reason: "silent")
            }
            dialIfNeeded(at, now: now)
            guard let connection = peers[at].connection else { continue }
            // Read the clock for each ping: leases count from the time of sending.
            if let ping = liveness.ping(to: peers[at].settings.node, now: bootInstant()) {
                connection.send(.ping(ping))
            }
        }
    }

    private func silence(of peer: NodeID) -> Interval {
        max(settings.silence, liveness.reconnectTimeout(for: peer))
    }

    private func dialIfNeeded(_ at: Int, now: Instant) {
        let peer = peers[at].settings
        let isRelayed = peers[at].connection?.isRelayed == true
        let isMissing = settings.node < peer.node && peers[at].connection == nil
        guard isMissing || isRelayed || peers[at].isClaimed,
            peers[at].dial == nil,
            now >= peers[at].dialAt,
            !pendingConnections.contains(where: { $0.dialed == peer.node })
        else { return }
        peers[at].isClaimed = false
        // Retry at a constant rate, without backoff: a peer that is back must be noticed at once,
        // and an attempt every two heartbeats costs little.
        peers[at].dialAt =
            now
            + (isRelayed
                ? ServerLimits.directProbeInterval : settings.heartbeat + settings.heartbeat)
        let relay =
            isRelayed
            ? nil
            : peers[at].relayChoice.next(to: peer.node, among: settings.peers, liveness, now: now)
        peers[at].dial = RelayedDial(
            loop, to: peer.node, host: peer.host, port: peer.port, for: .liveness, through: relay,
            from: settings.bind, settings.security, within: silence(of: peer.node)
        ) { [unowned self] result in
            // The peer list may have changed during the attempt.
            if let at = peers.firstIndex(where: { $0.settings.node == peer.node }) {
                peers[at].dial = nil
            }
            guard case .success(let opened) = result else { return }
            let connection = LivenessConnection(self, opened.stream, dialed: peer.node)
            connection.isRelayed = opened.relay != nil
            greet(connection)
        }
    }

    /// Checks a hello. The newest connection of a peer replaces the older one.
    func admit(_ connection: LivenessConnection, node: NodeID, token: UInt64) -> Bool {
        guard let at = peers.firstIndex(where: { $0.settings.node == node }),
            settings.tokens.contains(token), connection.dialed == nil || connection.dialed == node
        else {
            // A node that was removed dials several times a second until it is stopped.
            if bootInstant() >= nextWarningAt {
                nextWarningAt = bootInstant() + .seconds(60)
                let address = connection.stream.peerAddress?.description ?? "unknown"
                log.warning(
                    "liveness-refused addr=\(address) node=\(node.raw) reason=\"another cluster, or not a member\""
                )
            }
            lost(connection, reason: "refused")
            return false
        }
        if connection.dialed != nil {
            peers[at].verifiedProcess = connection.process
            peers[at].isClaimed = false
        } else if connection.process != peers[at].verifiedProcess {
            lost(connection, reason: "unverified")
            // A member that has restarted is silent on its old connection.
            if peers[at].connection == nil || !liveness.isUp(node, now: bootInstant()) {
                peers[at].isClaimed = true
                dialIfNeeded(at, now: bootInstant())
            }
            return false
        }
        pendingConnections.removeAll { $0 === connection }
        peers[at].connection?.stream.close()
        peers[at].connection = connection
        peers[at].relayChoice.succeeded()
        log.info("liveness-connected peer=\(peers[at].settings.name)")
        return true
    }

    /// Replies to a ping or records a pong.
    func take(_ message: LivenessMessage, from peer: NodeID, on connection: LivenessConnection) {
        switch message {
        case .ping(let ping):
            guard ping.sender == peer else { return lost(connection, reason: "foreign sender") }
            let now = SystemClock.reading()
            if let pong = liveness.receive(ping, now: now.boot, wall: now.wall) {
                connection.send(.pong(pong))
            }
        case .pong(let pong):
            guard pong.sender == peer else { return lost(connection, reason: "foreign sender") }
            liveness.receive(pong, now: bootInstant())
        }
    }

    /// Closes a connection and logs why.
    func lost(_ connection: LivenessConnection, reason: String) {
        connection.stream.close()
        pendingConnections.removeAll { $0 === connection }
        guard let at = peers.firstIndex(where: { $0.connection === connection }) else { return }
        peers[at].connection = nil
        peers[at].dialAt = Instant(nanoseconds: .min)
        log.info("liveness-lost peer=\(peers[at].settings.name) reason=\"\(reason)\"")
    }

    /// Closes all connections.
    func close() {
        heartbeat?.close()
        for peer in peers {
            peer.dial?.cancel()
            peer.connection?.stream.close()
        }
        for connection in pendingConnections { connection.stream.close() }
    }
}
