import ArgumentParser
import Foundation
import GatewayCore
import Hummingbird
import HummingbirdCore
import Logging
import NIOCore
import ServiceLifecycle
import Skein
import Tracing

/// Serves HTTP for a node, as its client. Nothing that happens here can stop the node.
struct Gateway: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skein-gateway",
        abstract: "Serves the keys, the admin API and the console of a Skein cluster over HTTP.",
        discussion:
            "Runs until SIGTERM. docs/using/http.md describes the requests. For the etcd API, see `skein-gateway etcd --help`.",
        version: "skein-gateway 0.2.0",
        // Otherwise `-h HOST` would print the help, and exit with 0.
        helpNames: .long)

    @Option(help: "Address of the node that this gateway belongs to, HOST:PORT.")
    var node = "127.0.0.1:6379"

    @Option(help: "Port for HTTP; may be given several times.")
    var port: [Int] = [8081]

    @Option(
        help: """
            Address to listen on; may be given several times. Every client that reaches it can read and write all keys.
            """)
    var bind: [String] = ["127.0.0.1"]

    @Flag(
        help:
            "Exit when standard input is closed, which means that the node that started this gateway has exited."
    )
    var endWithInput = false

    @Option(help: "The largest request body, in bytes.")
    var maxBody = 64 << 20

    @Option(help: "How many connections each port serves at once; others wait.")
    var maxConnections = 1000

    @Option(
        help: """
            Close connections that are idle for this many seconds. An upload can stall for ten \
            seconds while the cluster elects a new leader.
            """)
    var idleTimeout = 60

    @Option(
        help:
            "A host name under which callers without a password may reach this gateway; may be given several times."
    )
    var allowedHost: [String] = []

    @Option(
        help:
            "The address or network of a reverse proxy whose X-Forwarded-For names the caller; may be given several times."
    )
    var trustedProxy: [IPNetwork] = []

    @Flag(help: "Send all commands to --node, and none directly to the nodes that lead.")
    var ownNodeOnly = false

    @Flag(
        help:
            "Assume protected-mode no if the node does not let its default user read that directive."
    )
    var unprotected = false

    @Option(
        help: """
            Collector of traces, for OTLP over HTTP, such as http://127.0.0.1:4318. Default: $SKEIN_OTLP_ENDPOINT, which keeps \
            a password in it out of the process list.
            """)
    var otlpEndpoint: String?

    @Option(help: "The percentage of requests that are traced, unless their traceparent decides.")
    var otlpSamplePercent = 100

    @Option(help: "The node's name, for traces.")
    var nodeName: String?

    @OptionGroup(title: "TLS") var tls: TLSOptions

    @OptionGroup(title: "Backups") var backups: BackupOptions

    @OptionGroup(title: "Log") var log: LogOptions

    @OptionGroup(title: "JSON Web Tokens") var tokens: TokenOptions

    func validate() throws {
        if Parent.secret == nil, tokens.jwtAlgorithm != nil || tls.callers.nameUsers {
            throw ValidationError(
                "JWT and certificate authentication require a gateway that was started by its node")
        }
        guard (0...100).contains(otlpSamplePercent) else {
            throw ValidationError("--otlp-sample-percent must be from 0 to 100")
        }
        for port in port where !(1...65535).contains(port) {
            throw ValidationError("\(port) is not a valid port")
        }
        for (name, number) in [
            ("max-body", maxBody), ("max-connections", maxConnections),
            ("idle-timeout", idleTimeout),
        ] where number <= 0 {
            throw ValidationError("--\(name) must be positive")
        }
    }

    func run() async throws {
        let requestLog = Logger(label: "skein-gateway") { _ in GatewayLog(log) }
        defer { GatewayLog.flush() }
        // What libraries have to say below that level is about single requests, and `RequestLog` says it better.
        var logger = requestLog
        logger.logLevel = max(logger.logLevel, .notice)
        let exporter = try (otlpEndpoint ?? Parent.environment("SKEIN_OTLP_ENDPOINT")).map {
            try SpanExporter(endpoint: $0, node: nodeName, logger)
        }
        if let exporter {
            InstrumentationSystem.bootstrap(OTLPTracer(exporter, percent: otlpSamplePercent))
        }
        let certificate = try Certificate(tls, logger)
        var settings = SkeinClient.Configuration()
        settings.tls = tls.nodeTls ? certificate?.client : nil
        // Only its own node knows the secret, and so can be told who is calling.
        settings.discoversNodes = !ownNodeOnly && !tls.nodeTls && Parent.secret == nil
        let clients = try Clients(
            node: node, secret: Parent.secret, settings, Tokens(tokens, logger),
            ClientCertificates(tls),
            logger: logger)
        let door = AnonymousAccess(node: clients.anonymous.node, isUnprotected: unprotected)
        let router = Router(context: RequestInfo.self, options: .autoGenerateHeadEndpoints)
        router.add(middleware: CallerAddresses(trustedProxies: trustedProxy))
        router.add(middleware: RequestLog(logger: requestLog))
        router.add(middleware: ClientCertificates(tls))
        router.add(
            middleware: BrowserGuard(
                isLocal: bind.allSatisfy { ["127.0.0.1", "localhost", "::1"].contains($0) },
                allowedHosts: allowedHost.map { $0.lowercased() }, door: door))
        router.add(middleware: AddressGuard(addresses: bind))
        router.add(middleware: ProtectedMode(door: door))
        router.add(middleware: clients.logins)
        Routes(clients: clients, bodyBytesMax: maxBody).add(to: router)
        WatchRoute(clients: clients, watchersMax: max(1, maxConnections / 2)).add(to: router)
        ConsoleRoutes(clients: clients).add(to: router)
        let tool = BackupTool(backups, tls, node: node, secret: Parent.secret)
        AdminRoutes(clients: clients, backups: tool, operations: Operations(requestLog)).add(
            to: router)
        router.add(middleware: OtherMethods(router))
        var services: [any Service] = [clients]
        if let exporter { services.insert(exporter, at: 0) }
        for (host, port) in AddressGuard.sockets(for: bind)
            .flatMap({ host in port.map { (host, $0) } })
        {
            let server = HTTPServerBuilder.http1(
                idleTimeout: .seconds(Int64(idleTimeout)), tls: tls.https ? certificate : nil)
            services.append(
                Application(
                    router: router, server: server,
                    configuration: .init(
                        address: .hostname(host, port: port),
                        availableConnectionsDelegate: .maximum(maxConnections, logger: logger)),
                    logger: logger))
        }
        var configuration = ServiceGroupConfiguration(
            services: services, gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
        // No command takes longer, but a download can.
        configuration.maximumGracefulShutdownDuration = .seconds(10)
        if endWithInput { Parent.watchInput() }
        do { try await ServiceGroup(configuration: configuration).run() } catch let error as IOError
        {
            logger.error(
                "http-not-listening",
                metadata: [
                    "port": "\(port.map(String.init).joined(separator: ","))", "error": "\(error)",
                ])
            throw ExitCode.failure
        }
    }
}

/// What a request carries through the routes.
struct RequestInfo: RequestContext {
    var coreContext: CoreRequestContextStorage
    /// Who sent it, and to which address.
    let peer, local: SocketAddress?
    let channel: any Channel

    init(source: ApplicationRequestContextSource) {
        coreContext = .init(source: source)
        peer = source.channel.remoteAddress
        local = source.channel.localAddress
        channel = source.channel
    }
}
