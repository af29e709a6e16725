public import GatewayCore
internal import Glibc
public import NIOCore
internal import NIOPosix
internal import NIOSSL

/// Serves gRPC and JSON on any number of ports, on one event loop. The ports share its limits (`SharedLimit`).
public final class Server {
    /// For ALPN.
    public static let protocols = ["h2", "http/1.1"]

    let flusher: Flusher
    fileprivate let bufferLimit = SharedLimit(Limits.bufferedBytesMax)
    fileprivate let connectionLimit = SharedLimit(Limits.connectionsMax)
    fileprivate let untrustedCallLimit = SharedLimit(Limits.untrustedCallsMax)
    private let certificate: Certificate?
    /// By the order of their arrival.
    fileprivate var connections: [Int: Connection] = [:]
    private var accepted = 0

    /// - Parameter certificate: nil for plain text.
    public init(_ flusher: Flusher, certificate: Certificate?) {
        self.flusher = flusher
        self.certificate = certificate
    }

    /// Enforces all deadlines. Call it a few times per second: that is cheaper than a timer for each call.
    public func expire(now: NIODeadline) {
        for connection in connections.values { connection.expire(now: now) }
    }

    fileprivate func accept(_ channel: any Channel, for listener: Listener) throws {
        if !listener.connections.hasCapacity() {
            let oldest = connections.lazy
                .filter { $0.value.listener === listener && !$0.value.peer.isTrusted }.map(\.key)
                .min()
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
        listener.connections.used += 1
        channel.closeFuture.assumeIsolated().whenComplete { [self, accepted] _ in
            connections[accepted] = nil
            listener.connections.used -= 1
        }
    }
}

/// One listening socket.
public final class Listener {
    let server: Server
    let budget: Budget
    fileprivate let connections: SharedLimit.Share
    private let untrustedShare: SharedLimit.Share
    /// Oldest first. Some may have ended or authenticated since.
    private var untrustedCalls = CircularBuffer<Call>() {
        didSet { untrustedShare.used = untrustedCalls.count }
    }
    private let serve: (Call) -> Void
    private var channel: (any Channel)?
    private var isClosed = false

    /// - Parameter serve: gets each call as soon as its headers have arrived.
    public init(_ server: Server, serve: @escaping (Call) -> Void) {
        self.server = server
        self.serve = serve
        budget = Budget(within: server.bufferLimit)
        connections = SharedLimit.Share(of: server.connectionLimit)
        untrustedShare = SharedLimit.Share(of: server.untrustedCallLimit)
    }

    /// Releases the calls that have ended. Call it with `Server.expire`.
    public func expire() { untrustedCalls.removeAll { $0.hasEnded || $0.isTrusted } }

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
        untrustedCalls.removeAll()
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
        untrustedCalls.append(call)
        guard !untrustedShare.hasCapacity(for: 0) else { return }
        let oldest = untrustedCalls.removeFirst()
        if !oldest.isTrusted { oldest.end(.overloaded) }
    }
}
