import ArgumentParser
import Foundation
import Hummingbird
import Logging
import NIOCore
import ServiceLifecycle
import Skein

/// Serves HTTP for a node, as its client. Nothing that happens here can stop the node.
@main struct Gateway: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skein-gateway",
        abstract: "Serves the keys of a Skein cluster over HTTP.",
        discussion: "Runs until SIGTERM. docs/http.md describes the requests.")

    @Option(help: "Address of the node that this gateway belongs to, HOST:PORT.")
    var node = "127.0.0.1:6379"

    @Option(help: "Port for HTTP; may be given several times.")
    var port: [Int] = [8081]

    @Option(
        help: """
            Address to listen on; may be given several times. Every client that reaches it can read and write all keys.
            """)
    var bind: [String] = ["127.0.0.1"]

    @Flag(help: "End when standard input is closed: the node that started this gateway has ended.")
    var endWithInput = false

    @Option(help: "The largest request body, in bytes.")
    var maxBody = 64 << 20

    @Option(help: "How many connections each port serves at once; others wait.")
    var maxConnections = 1000

    @Option(
        help: """
            Close connections on which nothing happens for so many seconds. An upload can stand still for ten, until the \
            cluster has a new leader.
            """)
    var idleTimeout = 60

    func validate() throws {
        for port in port where !(1...65535).contains(port) {
            throw ValidationError("\(port) is no port")
        }
        for (name, number) in [
            ("max-body", maxBody), ("max-connections", maxConnections),
            ("idle-timeout", idleTimeout),
        ] where number <= 0 {
            throw ValidationError("--\(name) must be positive")
        }
    }

    func run() async throws {
        var logger = Logger(label: "skein-gateway")
        logger.logLevel = .notice
        let clients = try Clients(node: node, logger: logger)
        let router = Router(context: RequestInfo.self, options: .autoGenerateHeadEndpoints)
        router.add(middleware: ErrorReplies())
        router.add(
            middleware: BrowserGuard(
                isLocal: bind.allSatisfy { ["127.0.0.1", "localhost", "::1"].contains($0) }))
        router.add(middleware: AddressGuard(addresses: bind))
        router.add(middleware: ProtectedMode(node: clients.anonymous.node))
        Routes(clients: clients, bodyBytesMax: maxBody).add(to: router)
        router.add(middleware: OtherMethods(router))
        var services: [any Service] = [clients]
        for (host, port) in AddressGuard.sockets(for: bind)
            .flatMap({ host in port.map { (host, $0) } })
        {
            services.append(
                Application(
                    router: router, server: .http1(idleTimeout: .seconds(Int64(idleTimeout))),
                    configuration: .init(
                        address: .hostname(host, port: port),
                        availableConnectionsDelegate: .maximum(maxConnections, logger: logger)),
                    logger: logger))
        }
        var configuration = ServiceGroupConfiguration(
            services: services, gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
        // No command takes longer, but a download can.
        configuration.maximumGracefulShutdownDuration = .seconds(10)
        if endWithInput { Self.watchInput() }
        try await ServiceGroup(configuration: configuration).run()
    }

    /// Ends the process like SIGTERM once standard input is closed.
    private static func watchInput() {
        Thread.detachNewThread {
            while !FileHandle.standardInput.availableData.isEmpty {}
            kill(getpid(), SIGTERM)
        }
    }
}

/// What a request carries through the routes.
struct RequestInfo: RequestContext {
    var coreContext: CoreRequestContextStorage
    /// Who sent it, and to which address.
    let peer, local: SocketAddress?

    init(source: ApplicationRequestContextSource) {
        coreContext = .init(source: source)
        peer = source.channel.remoteAddress
        local = source.channel.localAddress
    }
}
