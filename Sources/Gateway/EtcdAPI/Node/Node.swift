internal import GatewayCore
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
internal import RPC
internal import Skein

/// The way to this process's own node, and what one tenant's connections to it share.
final class Node {
    let flusher: Flusher
    private let address: SocketAddress
    private let secret: String
    private let certificate: Certificate?
    /// Kept by the connections: their number, and the size of their commands that have no reply yet.
    let connections, commandBytes: SharedLimit.Share

    /// - Parameters:
    ///   - certificate: nil for plain text.
    ///   - limits: by default the connections compete with no others.
    init(
        _ address: SocketAddress, secret: String, _ certificate: Certificate?, _ flusher: Flusher,
        within limits: SharedLimits = SharedLimits()
    ) {
        connections = SharedLimit.Share(of: limits.nodeConnections)
        commandBytes = SharedLimit.Share(of: limits.commandBytes)
        self.address = address
        self.secret = secret
        self.certificate = certificate
        self.flusher = flusher
    }

    /// Returns a handle to this node for another tenant, with the given shared limits.
    func sharing(_ limits: SharedLimits) -> Node {
        Node(address, secret: secret, certificate, flusher, within: limits)
    }

    func proxy(_ words: any CommandArgument...) -> NodeCommand {
        var command = NodeCommand("SKEIN.PROXY", secret)
        for word in words { command.add(word.argumentBytes) }
        return command
    }

    func after(_ delay: TimeAmount, _ body: @escaping () -> Void) {
        flusher.loop.assumeIsolated().scheduleTask(in: delay, body)
    }

    /// The connection takes commands at once, but sends them only when the whole preamble has succeeded. Otherwise they
    /// could run as another user.
    func connect(preamble: [NodeCommand] = []) -> NodeConnection {
        let connection = NodeConnection(self, preamble: preamble)
        guard connections.hasCapacity(for: 0) else {
            after(.zero) { connection.close(.overloaded) }
            return connection
        }
        let handler = NIOLoopBound(connection, eventLoop: flusher.loop)
        let tls = certificate?.clientContext
        ClientBootstrap(group: flusher.loop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                let pipeline = channel.pipeline.syncOperations
                if let tls {
                    try pipeline.addHandler(NIOSSLClientHandler(context: tls, serverHostname: nil))
                }
                try pipeline.addHandler(handler.value)
            }
        }.connect(to: address).assumeIsolated().whenFailure { [self] _ in
            after(.zero) { connection.close() }
        }
        return connection
    }
}
