internal import Bytes
internal import DataFiles
internal import Engine
internal import NodeCore
internal import Raft
internal import UV

/// The links to peers: dials the peers that the engine names, and moves bytes. Loop thread only.
///
/// The engine does the handshake and decides when to retry; a failed attempt is reported to it as a
/// closed link. It does not know whether a link is direct or relayed by another member.
final class PeerLinks {
    private unowned let host: NodeHost
    private let bind: BindAddresses
    private var connections: [UInt64: PeerConnection] = [:]
    private var dials: [UInt16: RelayedDial] = [:]
    private var relayChoices: [UInt16: RelayChoice] = [:]
    /// Attempts to replace a relayed link by a direct one.
    private var probes: [UInt16: RelayedDial] = [:]
    private var probeAt = Instant(nanoseconds: .min)
    /// The last failure logged for each peer; the same failure is not logged twice in a row.
    private var toldFailures: [UInt16: String] = [:]
    private var refusals = RepeatedLines()
    private var nextLink: UInt64 = 1
    /// One buffer for all links: the engine takes each read's bytes before the next read begins.
    let readBuffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: ServerLimits.linkReadBytes, alignment: 16)

    init(_ host: NodeHost, from bind: BindAddresses) {
        self.host = host
        self.bind = bind
    }

    deinit { readBuffer.deallocate() }

    private func newLink() -> LinkID {
        defer { nextLink += 1 }
        return LinkID(nextLink)
    }

    /// Connects to a peer from the node's own address.
    func dial(_ dial: Dial) {
        let peer = dial.peer
        guard dials[peer.raw] == nil, let port = UInt16(exactly: dial.port) else { return }
        let peers = PeerEndpoint.all(of: host.engine)
        // Other members do not know a node that is only being met.
        let target = peers.first { $0.node == peer }
        let relay = target.flatMap { _ in
            relayChoices[peer.raw, default: RelayChoice()].next(
                to: peer, among: peers, host.liveness, now: bootInstant())
        }
        dials[peer.raw] = RelayedDial(
            host.loop, to: peer, host: dial.host, port: port, for: .peerLink, through: relay,
            from: bind, host.credentials.peers,
            within: (relay == nil ? ServerLimits.connectTime : ServerLimits.connectTimeWithRelay)
                + (host.liveness.distance(to: peer) ?? .seconds(0))
        ) { [unowned self] result in
            dials[peer.raw] = nil
            switch result {
            case .success(let connection):
                toldFailures[peer.raw] = nil
                relayChoices[peer.raw]?.succeeded()
                if let relay = connection.relay, let target {
                    host.say(.warning, "peer-relayed peer=\(target.name) through=\(relay.name)")
                }
                open(connection.stream, dialed: peer, isRelayed: connection.relay != nil)
            case .failure(let error):
                tell(error, of: peer)
                host.engine.linkClosed(newLink(), dialed: peer, now: SystemClock.reading())
            }
        }
    }

    /// The peers that this node has dialed through a relay.
    var relayedPeers: [NodeID] { connections.values.filter(\.isRelayed).compactMap(\.dialed) }

    /// Tries to reach directly the peers that this node has reached through a relay. The new link replaces the old one.
    func probeDirectPaths() {
        let relayed = relayedPeers
        guard !relayed.isEmpty, bootInstant() >= probeAt else { return }
        probeAt = bootInstant() + ServerLimits.directProbeInterval
        for peer in PeerEndpoint.all(of: host.engine)
        where relayed.contains(peer.node) && probes[peer.node.raw] == nil {
            probes[peer.node.raw] = RelayedDial(
                host.loop, to: peer.node, host: peer.host, port: peer.port, for: .peerLink,
                through: nil, from: bind, host.credentials.peers,
                within: ServerLimits.connectTime
            ) { [unowned self] result in
                probes[peer.node.raw] = nil
                guard case .success(let connection) = result else { return }
                host.say(.notice, "peer-direct peer=\(peer.name)")
                open(connection.stream, dialed: peer.node)
            }
        }
    }

    private func tell(_ error: UVError, of peer: NodeID) {
        guard toldFailures.updateValue(error.description, forKey: peer.raw) != error.description
        else { return }
        host.say(
            error.name == "EPROTO" ? .warning : .notice,
            "peer-unreachable peer=\(peer.raw) error=\"\(error)\"")
    }

    /// Takes over a connection for the peer protocol.
    func open(_ stream: TCPStream, dialed: NodeID?, isRelayed: Bool = false) {
        let link = newLink()
        stream.setNoDelay()
        stream.readBytesPerTurn = ServerLimits.readBytesPerTurn
        stream.setUnacknowledgedTimeout(host.liveness.scaled(ServerLimits.unacknowledgedTime))
        let connection = PeerConnection(host, link, dialed: dialed, stream)
        connection.isRelayed = isRelayed
        connections[link.raw] = connection
        stream.owner = connection
        host.engine.linkOpened(link, dialed: dialed, now: SystemClock.reading())
        stream.startReading()
    }

    /// Closes the links whose secret or certificate is no longer accepted.
    func closeRevoked(by security: TLSContext) {
        for connection in connections.values
        where connection.stream.tls.map(security.accepts) != true {
            lost(
                connection.link,
                UVError("TLS", because: "its secret or certificate is no longer accepted"))
        }
    }

    /// Writes the link's output.
    func flush(_ link: LinkID) {
        guard let connection = connections[link.raw], let error = connection.flush() else { return }
        lost(link, error)
    }

    /// Closes a link after writing as much of its output as the kernel accepts at once.
    func close(_ link: LinkID) {
        guard let connection = connections[link.raw] else { return }
        _ = connection.flush()
        forget(connection)
    }

    /// The connection was closed or broke.
    func lost(_ link: LinkID, _ error: UVError?) {
        guard let connection = connections[link.raw] else { return }
        // In TLS 1.3 a client learns only after its handshake that its certificate is refused.
        if let error, error.name == "EPROTO", let peer = connection.dialed {
            let line = "peer-link-lost peer=\(peer.raw) error=\"\(error)\""
            if refusals.admits(line, now: bootInstant()) { host.say(.warning, line) }
        } else if let error {
            host.say(.notice, "peer-link-lost link=\(link.raw) error=\"\(error)\"")
        }
        forget(connection)
    }

    private func forget(_ connection: PeerConnection) {
        connections[connection.link.raw] = nil
        connection.stream.close()
        host.engine.linkClosed(
            connection.link, dialed: connection.dialed, now: SystemClock.reading())
    }

    /// Closes all links and cancels all attempts at the end of the process.
    func closeAll() {
        for dial in dials.values { dial.cancel() }
        for probe in probes.values { probe.cancel() }
        for connection in connections.values { connection.stream.close() }
        dials = [:]
        probes = [:]
        connections = [:]
    }
}

/// Connects a peer's socket with its link in the engine. Loop thread only.
final class PeerConnection: TCPStreamOwner {
    private unowned let host: NodeHost
    let link: LinkID
    let dialed: NodeID?
    let stream: TCPStream
    /// This node has dialed it through another member.
    var isRelayed = false

    init(_ host: NodeHost, _ link: LinkID, dialed: NodeID?, _ stream: TCPStream) {
        self.host = host
        self.link = link
        self.dialed = dialed
        self.stream = stream
    }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer { host.links.readBuffer }

    func stream(_: TCPStream, received count: Int) {
        let bytes = UnsafeRawBufferPointer(rebasing: host.links.readBuffer[..<count])
        host.engine.receive(
            Span<UInt8>(_unsafeBytes: bytes), link: link, now: SystemClock.reading())
    }

    func streamEnded(_: TCPStream) { host.links.lost(link, nil) }

    func stream(_: TCPStream, failed error: UVError) { host.links.lost(link, error) }

    func streamWrote(_: TCPStream) { host.engine.outputQueued(stream.queuedBytes, for: link) }

    /// Writes the link's output. Returns the error if the link broke.
    func flush() -> UVError? {
        var failure: UVError?
        if stream.queuedBytes == 0 {
            let stream = stream
            host.engine.writeOutput(of: link) { bytes in
                do throws(UVError) {
                    return try stream.tryWrite(bytes)
                } catch {
                    failure = error
                    return 0
                }
            }
        }
        if let failure { return failure }
        if host.engine.output(of: link) > 0 {
            stream.write(host.engine.takeOutput(of: link))
            host.engine.outputQueued(stream.queuedBytes, for: link)
        }
        return nil
    }
}
