public import GatewayCore
internal import Glibc
public import NIOCore
internal import NIOPosix
internal import NIOSSL

/// Serves gRPC and JSON on any number of ports, on one event loop. Its limits hold for all of them together.
public final class Server {
    /// For ALPN.
    public static let protocols = ["h2", "http/1.1"]

    let flusher: Flusher
    let budget = Budget()
    private let certificate: Certificate?
    /// By the order of their arrival.
    fileprivate var connections: [Int: Connection] = [:]
    private var accepted = 0
    fileprivate var untrustedCalls = CircularBuffer<Call>()

    /// - Parameter certificate: nil for plain text.
    public init(_ flusher: Flusher, certificate: Certificate?) {
        self.flusher = flusher
        self.certificate = certificate
    }

    /// Enforces all deadlines. Call it a few times per second: that is cheaper than a timer for each call.
    public func expire(now: NIODeadline) {
        for connection in connections.values { connection.expire(now: now) }
        untrustedCalls.removeAll { $0.hasEnded || $0.isTrusted }
    }

    fileprivate func accept(_ channel: any Channel, for listener: Listener) throws {
        if connections.count >= Limits.connectionsMax {
            let oldest = connections.lazy.filter { !$0.value.peer.isTrusted }.map(\.key).min()
            guard let oldest else { throw Status.overloaded }
            connections.removeValue(forKey: oldest)?.close()
        }
        let pipeline = channel.pipeline.syncOperations
        if let certificate {
            try pipeline.addHandler(NIOSSLServerHandler(context: certificate.server))
        }
        let connection = Connection(channel, listener)
        try pipeline.addHandler(connection)
        accepted += 1
        connections[accepted] = connection
        channel.closeFuture.assumeIsolated().whenComplete { [self, accepted] _ in
            connections[accepted] = nil
        }
    }
}

/// One listening socket.
public final class Listener {
    let server: Server
    private let serve: (Call) -> Void
    private var channel: (any Channel)?
    private var isClosed = false

    /// - Parameter serve: gets each call as soon as its headers have arrived.
    public init(_ server: Server, serve: @escaping (Call) -> Void) {
        self.server = server
        self.serve = serve
    }

    public func bind(host: String, port: Int, failed: @escaping (any Error) -> Void) {
        let loop = server.flusher.loop
        let listener = NIOLoopBound(self, eventLoop: loop)
        var bootstrap = ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: 60)
            .childChannelInitializer { channel in
                loop.makeCompletedFuture {
                    try listener.value.server.accept(channel, for: listener.value)
                }
            }
        if host.contains(":") {
            // Otherwise `::` would take all IPv4 addresses, too.
            bootstrap = bootstrap.serverChannelOption(
                ChannelOptions.Types.SocketOption(level: .ipv6, name: .ipv6_v6only), value: 1)
        }
        bootstrap.bind(host: host, port: port).assumeIsolated().whenComplete { [self] result in
            do { channel = try result.get() } catch { failed(error) }
            if isClosed { close() }
        }
    }

    /// Also closes the connections that it has accepted.
    public func close() {
        isClosed = true
        channel.take()?.close(promise: nil)
        for connection in server.connections.values where connection.listener === self {
            connection.close()
        }
    }

    func begin(_ call: Call) {
        guard !isClosed else {
            return call.end(Status(.unavailable, "skein: this port was closed"))
        }
        serve(call)
        guard !call.isTrusted, !call.hasEnded else { return }
        server.untrustedCalls.append(call)
        guard server.untrustedCalls.count > Limits.untrustedCallsMax else { return }
        let oldest = server.untrustedCalls.removeFirst()
        if !oldest.isTrusted { oldest.end(.overloaded) }
    }
}
