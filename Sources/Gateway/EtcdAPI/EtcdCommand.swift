public import ArgumentParser
internal import GatewayCore
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import RPC
internal import Skein
internal import UnixSignals

/// `skein-gateway etcd`
public struct EtcdCommand: AsyncParsableCommand, Sendable {
    public static let configuration = CommandConfiguration(
        commandName: "etcd", _superCommandName: "skein-gateway",
        abstract: "Serves the etcd API for a node.",
        discussion:
            "A node with etcd-port or etcd-tenant starts it, and tells it the ports. See docs/using/etcd.md.",
        helpNames: .long)

    @Option(help: "Address of the node, HOST:PORT.")
    var node = "127.0.0.1:6379"

    @Option(help: "Address to listen on; may be given several times.")
    var bind: [String] = ["127.0.0.1"]

    @Flag(help: "End when standard input is closed: the node has ended.")
    var endWithInput = false

    @Option(help: "Milliseconds between progress notifications to the watchers that ask for them.")
    var progressInterval: Int64 = 600_000

    @Option(help: "The node's name, for the log.")
    var nodeName: String?

    @OptionGroup(title: "TLS") var tls: TLSOptions

    @OptionGroup(title: "Log") var log: LogOptions

    public init() {}

    @concurrent public func run() async throws {
        guard let secret = Parent.secret else {
            throw ValidationError("only a node can start this: set etcd-port")
        }
        guard (1...1 << 40).contains(progressInterval) else {
            throw ValidationError("--progress-interval is out of range")
        }
        var logger = Logger(label: "skein-gateway") { _ in GatewayLog(log) }
        logger[metadataKey: "node"] = nodeName.map { .string($0) }
        defer { GatewayLog.flush() }
        let certificate = try Certificate(tls, protocols: Server.protocols, logger)
        let name = try NodeAddress(node)
        let address = try SocketAddress.makeAddressResolvingHost(name.host, port: name.port)
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        if endWithInput { Parent.watchInput() }
        // One thread, like the node's engine: calls share connections and feeds without locks.
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        loop.execute { [logger] in
            let flusher = Flusher(loop)
            FrontEnd(
                self, Node(address, secret: secret, tls.nodeTls ? certificate : nil, flusher),
                Server(flusher, certificate: tls.https ? certificate : nil), logger
            ).tick()
        }
        // Nothing is kept here. Clients resume their streams elsewhere, and a successor may be waiting for the ports.
        for await _ in signals { break }
    }
}
