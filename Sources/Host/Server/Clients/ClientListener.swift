internal import Bytes
internal import Configuration
internal import Engine
internal import NodeCore
internal import UV

/// A port for clients.
struct ClientPort {
    let number: Int
    let isInClusterMode, isSecure: Bool

    /// Those that are set.
    static func all(of configuration: Configuration) -> [ClientPort] {
        [
            ClientPort(number: configuration.port, isInClusterMode: false, isSecure: false),
            ClientPort(number: configuration.redirectPort, isInClusterMode: true, isSecure: false),
            ClientPort(number: configuration.tls.port, isInClusterMode: false, isSecure: true),
            ClientPort(
                number: configuration.tls.redirectPort, isInClusterMode: true, isSecure: true),
        ].filter { $0.number != 0 }
    }
}

/// Accepts clients and finds their connections by session. Loop thread only.
final class ClientListener {
    private unowned let host: NodeHost
    private let listeners: [(port: ClientPort, listener: TCPListener)]
    /// Connections in their TLS handshake, oldest first.
    private var handshaking: [TCPStream] = []
    private var refusals = RepeatedLines()
    /// Indexed by `SessionID.index`. Invariant: each connection's session has the index of its
    /// slot.
    private var connections: [ClientConnection?] = []

    init(_ host: NodeHost, _ listeners: [(port: ClientPort, listener: TCPListener)]) {
        self.host = host
        self.listeners = listeners
        for (port, listener) in listeners {
            listener.onConnection = { [unowned self] in
                if port.isSecure { shakeHands($0, at: port) } else { accept($0, at: port) }
            }
            listener.onFailure = { [unowned self] error in
                self.host.say(.warning, "client-not-accepted error=\"\(error)\"")
            }
        }
    }

    /// The addresses of `port` or `tls-port`.
    func addresses(secure: Bool) -> [Address] {
        listeners.filter { !$0.port.isInClusterMode && $0.port.isSecure == secure }.map(
            \.listener.address)
    }

    private func shakeHands(_ stream: TCPStream, at port: ClientPort) {
        guard let security = host.credentials.clients, let address = stream.peerAddress else {
            return stream.close()
        }
        // They need descriptors like clients, and must leave some.
        let limit = min(
            ServerLimits.clientHandshakesMax, max(1, host.engine.configuration.maxclients / 2))
        if handshaking.count >= limit { handshaking.removeFirst().close() }
        handshaking.append(stream)
        stream.setNoDelay()
        stream.startTLS(security, as: .server, within: ServerLimits.clientHandshakeTime) {
            [unowned self] error in
            handshaking.removeAll { $0 === stream }
            guard let error else { return accept(stream, at: port) }
            let line = "client-not-authenticated addr=\(address.host) reason=\"\(error.reason)\""
            if refusals.admits(line, now: bootInstant()) { host.say(.notice, line) }
        }
    }

    private func accept(_ stream: TCPStream, at port: ClientPort) {
        guard let address = stream.peerAddress else { return stream.close() }
        // The engine's copy, because CONFIG SET may have changed it.
        let configuration = host.engine.configuration
        let isOpen = !configuration.protectedMode || !host.engine.admitsAnonymous
        guard isOpen || address.isLoopback else {
            return refuse(stream, Self.protectedModeText)
        }
        let session = host.engine.open(
            address: address.description, local: stream.localAddress?.description ?? "",
            descriptor: stream.descriptor, isInClusterMode: port.isInClusterMode,
            isSecure: port.isSecure,
            now: SystemClock.reading())
        guard let session else {
            return refuse(stream, "-ERR max number of clients reached\r\n")
        }
        if configuration.tls.userField == .cn, let name = stream.tls?.peerName {
            host.engine.logIn(session, byCertificate: name)
        }
        stream.setNoDelay()
        stream.readBytesPerTurn = ServerLimits.readBytesPerTurn
        let keepAlive = UInt32(clamping: configuration.tcpKeepaliveSeconds)
        if keepAlive > 0 { stream.setKeepAlive(after: keepAlive) }
        let connection = ClientConnection(host, session, stream)
        stream.owner = connection
        let index = Int(session.index)
        if index >= connections.count {
            connections.append(
                contentsOf: repeatElement(nil, count: index + 1 - connections.count))
        }
        invariant(connections[index] == nil, "a session index given out twice")
        connections[index] = connection
        stream.startReading()
    }

    private func refuse(_ stream: TCPStream, _ text: StaticString) {
        var reply = ByteBuffer()
        reply.append(text)
        // The send buffer of a new socket has space for a line; if the write fails, closing is
        // enough.
        _ = try? stream.tryWrite(reply.readable)
        stream.close()
    }

    private func connection(of session: SessionID) -> ClientConnection? {
        let index = Int(session.index)
        guard index < connections.count, let connection = connections[index],
            connection.session == session
        else { return nil }
        return connection
    }

    /// Writes the session's output.
    func flush(_ session: SessionID) {
        guard let connection = connection(of: session), !connection.flush() else { return }
        lost(session)
    }

    /// Closes the connection after flushing its output.
    func close(_ session: SessionID) {
        guard let connection = connection(of: session) else { return }
        let isOpen = connection.flush()
        forget(session)
        if isOpen { connection.leave() } else { connection.end() }
    }

    /// Stops or resumes reading when the engine's input limit for this client is reached or has
    /// space again.
    func setPaused(_ session: SessionID, _ isPaused: Bool) {
        guard let stream = connection(of: session)?.stream else { return }
        if isPaused { stream.pauseReading() } else { stream.startReading() }
    }

    /// The connection broke or ended.
    func lost(_ session: SessionID) {
        guard let connection = connection(of: session) else { return }
        forget(session)
        connection.end()
    }

    private func forget(_ session: SessionID) {
        connections[Int(session.index)] = nil
        host.engine.close(session)
    }

    /// Closes all listeners and connections at the end of the process.
    func closeAll() {
        for (_, listener) in listeners { listener.close() }
        for connection in connections { connection?.end() }
        connections = []
    }

    private static let protectedModeText: StaticString = """
        -DENIED Skein is running in protected mode: it has no password, so only clients on this \
        machine are served. To be reached from elsewhere, set protected-mode no in the \
        configuration file, but only in a network that strangers cannot enter.\r\n
        """
}
