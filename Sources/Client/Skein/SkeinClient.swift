public import Logging
internal import Metrics
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import NIOPosix
public import NIOSSL
public import ServiceLifecycle

/// A client of a Skein cluster.
///
/// It finds a node that lives and the nodes that lead, shares few connections among all tasks, and tries again with
/// growing pauses when a node fails. Writes go through `SKEIN.ONCE`, so they are executed once even if they had to be sent
/// several times.
///
///     let client = try SkeinClient(nodes: ["127.0.0.1:7001", "127.0.0.1:7002"])
///     try await client.set("greeting", to: "hello")
///     let greeting = try await client.get("greeting")
///     await client.close()
///
/// All methods throw `SkeinError`, which tells whether a command was executed. If a tracer is bootstrapped
/// (swift-distributed-tracing), each call has a span, with the node's phases as its children.
public final class SkeinClient: Service, Sendable {
    public struct Configuration: Sendable {
        /// How long a command is tried. After that no further attempt begins.
        public var timeout = Duration.seconds(10)
        /// A node that gives no sign for so long is left for another one. Longer than the nodes' `request-timeout`,
        /// so that they can say themselves that they reach no leader.
        public var responseTimeout = Duration.seconds(6)
        /// Connections to each node in use. All tasks share them.
        public var connectionsPerNode = 1
        /// Whether nodes that the given ones know are used, too. Turn it off if the nodes' own addresses cannot be
        /// reached from here.
        public var discoversNodes = true
        /// Whether writes are executed once even if a reply is lost. Otherwise such a write fails with
        /// `SkeinError.unknownOutcome`; that saves the server some memory and time.
        public var writesOnce = true
        /// Whether reads may miss recent writes of other clients. If they may, the client stays with the first of its nodes
        /// that it reaches instead of seeking the leader, and uses one connection to it. In a cluster of several regions it
        /// moves to a near node.
        public var consistency = Consistency.linearizable
        /// From 0 to 15.
        public var database = 0
        /// The name that CLIENT LIST shows.
        public var name = "skein-swift"
        public var credentials: Credentials?
        /// Nil for plaintext. The nodes' addresses must be those of their `tls-port`.
        public var tls: TLS?
        /// Whether nodes close the connections as soon as `credentials` would no longer be accepted, instead of letting them
        /// stay authenticated. For proxies that share connections among callers.
        public var isLoginStrict = false
        /// Commands for each new connection, before `credentials`. If one gets an error, the connection is not used.
        public var preamble: [Command] = []
        /// A connection closes if it receives more bytes than this without being idle in between. For untrusted nodes.
        package var replyBytesMax = Int.max

        public init() {}
    }

    /// What a client demands of its reads. It always sees its own writes. Scripts, transactions and reads of keys in several
    /// groups stay linearizable.
    public enum Consistency: Sendable, Equatable {
        /// A read sees every acknowledged write.
        case linearizable
        /// The nearest replica serves a read if it has every write that was acknowledged this long ago: 1 ms to one day.
        case bounded(staleness: Duration)
        /// It does so however far it lags, even without a majority.
        case eventual

        /// The arguments of `SKEIN.CONSISTENCY`.
        var words: [String] {
            switch self {
            case .linearizable: ["LINEARIZABLE"]
            case .bounded(let staleness):
                ["BOUNDED", "\(Int64((staleness / .milliseconds(1)).rounded()))"]
            case .eventual: ["EVENTUAL"]
            }
        }
    }

    public struct TLS: Sendable {
        /// Called for each new connection, so it can return a context with renewed certificates.
        public var context: @Sendable () throws -> NIOSSLContext
        /// A certificate must have this name, or the node's IP address. Nil for the name under which the node is dialed.
        public var serverName: String?

        /// - Throws: NIOSSL's error if a certificate or key cannot be loaded.
        public init(
            _ configuration: TLSConfiguration = .makeClientConfiguration(),
            serverName: String? = nil
        ) throws {
            let context = try NIOSSLContext(configuration: configuration)
            self.init(serverName: serverName) { context }
        }

        public init(
            serverName: String? = nil, context: @escaping @Sendable () throws -> NIOSSLContext
        ) {
            self.serverName = serverName
            self.context = context
        }
    }

    public struct Credentials: Sendable {
        public var user: String
        public var password: String

        public init(user: String = "default", password: String) {
            self.user = user
            self.password = password
        }
    }

    /// Names the commands that the current task sends. It appears in their entries of the slow log, and in their spans. It is
    /// ignored unless it has 1 to 128 printable ASCII characters without spaces.
    ///
    ///     try await SkeinClient.$requestID.withValue(id) { try await client.get("a") }
    @TaskLocal public static var requestID: String?

    let configuration: Configuration
    let pool: NodePool
    let sessions: OnceSessions
    let facts = CommandFacts()
    /// The digests of the scripts that the cluster has, by their source.
    let scriptDigests = NIOLockedValueBox<[[UInt8]: String]>([:])
    let logger: Logger
    private let shutdown = NIOLockedValueBox<[CheckedContinuation<Void, Never>]?>([])
    private let retries = Counter(label: "skein_client_retries_total")
    private let duration = Timer(label: "skein_client_command_duration_seconds")
    private let failures = Counter(label: "skein_client_failures_total")

    /// Creates a client; it connects when it is first used.
    ///
    /// - Parameter nodes: addresses of some nodes, `host:port` each. One that can be reached is enough.
    /// - Throws: `SkeinError.invalidNode`.
    public init(
        nodes: [String], configuration: Configuration = Configuration(),
        logger: Logger = Logger(label: "skein-client")
    ) throws {
        var addresses: [NodeAddress] = []
        for node in nodes {
            let address = try NodeAddress(node)
            if !addresses.contains(address) { addresses.append(address) }
        }
        guard !addresses.isEmpty else { throw SkeinError.invalidNode("") }
        self.configuration = configuration
        self.logger = logger
        let pool = NodePool(
            addresses, configuration, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        self.pool = pool
        sessions = OnceSessions { window, deadline in
            // A session that was opened without our knowledge expires at the server.
            let job = Job(
                .command(Command("SKEIN.SESSION", "OPEN", "WINDOW", window)), .harmless)
            let done = await Attempts(
                pool: pool, sessions: nil, deadline: deadline
            ).run([
                job
            ])
            guard let id = try done.jobs[0].result().string else {
                throw SkeinError.unexpectedValue("a session without an id")
            }
            return id
        }
    }

    deinit { Task { [pool] in await pool.close() } }

    /// Waits for a graceful shutdown, then closes the client: for `ServiceGroup`. The client also works without.
    ///
    /// - Throws: nothing; `Service` demands the signature.
    public func run() async throws {
        await withTaskCancellationOrGracefulShutdownHandler {
            await withCheckedContinuation { continuation in
                let isOver = shutdown.withLockedValue { waiting in
                    waiting?.append(continuation)
                    return waiting == nil
                }
                if isOver { continuation.resume() }
            }
        } onCancelOrGracefulShutdown: {
            self.endRun()
        }
        await pool.close()
    }

    private func endRun() {
        let waiting = shutdown.withLockedValue { waiting in
            defer { waiting = nil }
            return waiting ?? []
        }
        for continuation in waiting { continuation.resume() }
    }

    /// Closes all connections. Later commands fail with `SkeinError.closed`. Releasing the last reference closes them, too.
    public func close() async {
        endRun()
        await pool.close()
    }

    // MARK: Execution

    func execute(_ jobs: [Job]) async -> [Job] {
        let begun = ContinuousClock.now
        let trace = CommandTrace(of: jobs)
        let attempts = Attempts(
            pool: pool, sessions: sessions, deadline: begun + configuration.timeout, trace: trace)
        let done = await attempts.run(jobs)
        trace?.end(done.jobs, retries: done.retries)
        duration.recordNanoseconds((ContinuousClock.now - begun).nanoseconds)
        if done.retries > 0 { retries.increment(by: done.retries) }
        let failed = done.jobs.count { if case .failure = $0.outcome { true } else { false } }
        if failed > 0 { failures.increment(by: failed) }
        return done.jobs
    }

    func execute(_ work: Job.Work, _ repetition: Repetition) async throws(SkeinError) -> Reply {
        let isOnce = repetition == .once && !configuration.writesOnce
        return try await execute([Job(work, isOnce ? .never : repetition)])[0].result()
    }
}

extension Job {
    func result() throws(SkeinError) -> Reply {
        guard let outcome else { throw .notExecuted("no attempt was made") }
        return try outcome.get()
    }
}

extension Duration {
    /// At most 292 years.
    var nanoseconds: Int64 { units(1_000_000_000) }
    var milliseconds: Int64 { units(1000) }

    private func units(_ perSecond: Int64) -> Int64 {
        let (whole, overflow) = components.seconds.multipliedReportingOverflow(by: perSecond)
        let part = components.attoseconds / (1_000_000_000_000_000_000 / perSecond)
        let (sum, carry) = whole.addingReportingOverflow(part)
        return overflow || carry ? (components.seconds < 0 ? .min : .max) : sum
    }
}
