internal import Bytes
internal import DataFiles
internal import Engine
internal import NodeCore
internal import Settings
internal import UV

/// A port for clients.
struct ClientPort {
    let number: Int
    let isInClusterMode, isSecure: Bool
    /// See `ClientListener.frontEndAddress`.
    var isForFrontEnd = false

    /// The client ports that the configuration enables.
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
    private var listeners: [(port: ClientPort, listener: TCPListener)] = []
    /// Connections in their TLS handshake, oldest first.
    private var handshaking: [any ClientConnection] = []
    private var refusals = RepeatedLines()
    /// Indexed by `SessionID.index`. Invariant: each connection's session has the index of its
    /// slot.
    private var connections: [(any ClientConnection)?] = []
    /// Empty with `io-threads 1`.
    private var threads: [IOThread] = []
    let ioPolicy: IOThreadPolicy
    private var sessionCount = 0
    private let lingering = LingeringSockets()
    /// Set once the node has begun to exit.
    private var exitTimer: Timer?

    init(_ host: NodeHost, _ listeners: [(port: ClientPort, listener: TCPListener)]) throws(UVError)
    {
        self.host = host
        ioPolicy = IOThreadPolicy(host.engine.configuration)
        for number in 1..<ioPolicy.threads {
            threads.append(try IOThread(host, name: "skein-io-\(number)"))
        }
        for (port, listener) in listeners { serve(port, on: listener) }
    }

    private func serve(_ port: ClientPort, on listener: TCPListener) {
        listeners.append((port, listener))
        listener.onConnection = { [unowned self] in accept($0, at: port) }
        listener.onFailure = { [unowned self] error in
            self.host.say(.warning, "client-not-accepted error=\"\(error)\"")
        }
    }

    /// The addresses of `port` or `tls-port`.
    func addresses(secure: Bool) -> [Address] {
        listeners.filter {
            !$0.port.isInClusterMode && !$0.port.isForFrontEnd && $0.port.isSecure == secure
        }.map(\.listener.address)
    }

    /// A loopback port for the etcd front end alone, so that other clients cannot take its connections. The first call opens it.
    func frontEndAddress(secure: Bool) throws(UVError) -> Address {
        if let open = listeners.first(where: \.port.isForFrontEnd) { return open.listener.address }
        func listen(on loopback: String) throws(UVError) -> TCPListener {
            try TCPListener(host.loop, address: Address(host: loopback, port: 0), backlog: 4096)
        }
        let listener: TCPListener
        do { listener = try listen(on: "127.0.0.1") } catch { listener = try listen(on: "::1") }
        let port = ClientPort(
            number: Int(listener.address.port), isInClusterMode: false, isSecure: secure,
            isForFrontEnd: true)
        serve(port, on: listener)
        return listener.address
    }

    private func accept(_ stream: TCPStream, at port: ClientPort) {
        let security = port.isSecure ? host.credentials.clients : nil
        guard let address = stream.peerAddress, security != nil || !port.isSecure else {
            return stream.close()
        }
        let origin = ClientOrigin(
            port: port, address: address, local: stream.localAddress?.description ?? "",
            descriptor: stream.descriptor)
        let isDirect = sessionCount + handshaking.count < ioPolicy.directConnections
        let thread = isDirect ? nil : threads.min { $0.connectionCount < $1.connectionCount }
        let connection: any ClientConnection =
            thread?.adopt(stream, from: origin) ?? DirectConnection(host, origin, stream)
        // The engine's copy, because CONFIG SET may have changed it.
        let configuration = host.engine.configuration
        if port.isSecure {
            // They need descriptors like clients, and must leave some.
            let limit = min(ServerLimits.clientHandshakesMax, max(1, configuration.maxclients / 2))
            let rivals = handshaking.indices.filter {
                handshaking[$0].origin.port.isForFrontEnd == port.isForFrontEnd
            }
            if rivals.count >= (port.isForFrontEnd ? ServerLimits.clientHandshakesMax : limit) {
                handshaking.remove(at: rivals[0]).end()
            }
            handshaking.append(connection)
        } else if !admit(connection, certificateName: nil) {
            return
        }
        let keepAlive = UInt32(clamping: configuration.tcpKeepaliveSeconds)
        connection.start(SocketSettings(keepAliveSeconds: keepAlive, security: security))
    }

    func handshakeEnded(_ connection: any ClientConnection, _ result: HandshakeResult) {
        handshaking.removeAll { $0 === connection }
        switch result {
        case .established(let name): admit(connection, certificateName: name)
        case .failed(let reason):
            connection.end()
            let address = connection.origin.address.host
            let line = "client-not-authenticated addr=\(address) reason=\"\(reason)\""
            if refusals.admits(line, now: bootInstant()) { host.say(.notice, line) }
        }
    }

    /// Opens the connection's session. Returns false if the client is refused instead.
    @discardableResult
    private func admit(_ connection: any ClientConnection, certificateName: [UInt8]?) -> Bool {
        let origin = connection.origin
        let configuration = host.engine.configuration
        let isOpen = !configuration.protectedMode || !host.engine.admitsAnonymous
        guard isOpen || origin.address.isLoopback else {
            connection.refuse(Self.protectedModeText)
            return false
        }
        guard hasFreeDescriptor else {
            connection.refuse(Self.fullText)
            return false
        }
        let session = host.engine.open(
            address: origin.address.description, local: origin.local,
            descriptor: origin.descriptor, isInClusterMode: origin.port.isInClusterMode,
            isSecure: origin.port.isSecure, isFrontEnd: origin.port.isForFrontEnd,
            now: SystemClock.reading())
        guard let session else {
            connection.refuse(Self.fullText)
            return false
        }
        if configuration.tls.userField == .cn, let certificateName {
            host.engine.logIn(session, byCertificate: certificateName)
        }
        connection.session = session
        let index = Int(session.index)
        if index >= connections.count {
            connections.append(
                contentsOf: repeatElement(nil, count: index + 1 - connections.count))
        }
        invariant(connections[index] == nil, "a session index given out twice")
        connections[index] = connection
        sessionCount += 1
        return true
    }

    /// `maxclients` counts neither lingering sockets nor the etcd front end's, which must not take the descriptors of the log and the peers.
    private var hasFreeDescriptor: Bool {
        guard lingering.count > 0 || host.engine.hasFrontEnd || sessionCount > host.fittedMaxclients
        else { return true }
        let configuration = host.engine.configuration
        let limit = DescriptorLimit.clientsMax(
            ioThreads: ioPolicy.threads, engine: configuration.storage.engine)
        // At the limit itself, the engine may still make space by evicting an unauthenticated client.
        return sessionCount + lingering.count <= limit
    }

    private func connection(of session: SessionID) -> (any ClientConnection)? {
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
        // Unauthenticated clients must not be able to hold descriptors.
        let mayLinger = connection.flush() && host.engine.isAuthenticated(session)
        forget(session)
        if mayLinger { connection.leave(.init(lingering)) } else { connection.end() }
    }

    /// Stops or resumes reading when the engine's input limit for this client is reached or has
    /// space again.
    func setPaused(_ session: SessionID, _ isPaused: Bool) {
        connection(of: session)?.setPaused(isPaused)
    }

    /// The connection broke or ended.
    func lost(_ session: SessionID) {
        guard let connection = connection(of: session) else { return }
        if host.engine.outlivesSocket(session) {
            connections[Int(session.index)] = BrokenConnection(host, connection.origin, session)
        } else {
            forget(session)
        }
        connection.end()
    }

    /// Closes a connection instead of taking its input, if this process has just stood still and the client has closed its side. Returns whether it did.
    ///
    /// Such a client has probably repeated its command on another node. Executing it now could undo the client's later writes.
    func closeIfAbandoned(_ connection: some ClientConnection, now: Instant) -> Bool {
        guard host.engine.mayHaveOldInput(now: now), connection.origin.isClosedByClient else {
            return false
        }
        lost(connection.session)
        return true
    }

    private func forget(_ session: SessionID) {
        connections[Int(session.index)] = nil
        sessionCount -= 1
        host.engine.close(session)
    }

    /// Hands the turn's output and commands to the I/O threads.
    func endTurn() {
        for thread in threads { thread.endTurn() }
    }

    /// Stops accepting clients and closes all sessions. Calls `completion` when their output is sent, or after
    /// `exitLingerTime`. Only the first call counts.
    func closeGracefully(then completion: @escaping () -> Void) {
        guard exitTimer == nil else { return }
        for (_, listener) in listeners { listener.close() }
        for connection in exchange(&handshaking, with: []) { connection.end() }
        for case let connection? in connections { close(connection.session) }
        endTurn()
        let deadline = bootInstant() + ServerLimits.exitLingerTime
        exitTimer = Timer(host.loop) { [lingering] in
            if lingering.count == 0 || bootInstant() >= deadline { completion() }
        }
        exitTimer?.start(after: .milliseconds(2), every: .milliseconds(2))
        if lingering.count == 0 { completion() }
    }

    /// Closes all listeners and connections, and ends the I/O threads, at the end of the process.
    func closeAll() {
        exitTimer?.close()
        for (_, listener) in listeners { listener.close() }
        for connection in connections { connection?.end() }
        connections = []
        for thread in threads { thread.stop() }
    }

    private static let fullText = "-ERR max number of clients reached\r\n"
    private static let protectedModeText = """
        -DENIED Skein is running in protected mode: it has no password, so only clients on this \
        machine are served. To be reached from elsewhere, set protected-mode no in the \
        configuration file, but only in a network that strangers cannot enter.\r\n
        """
}
