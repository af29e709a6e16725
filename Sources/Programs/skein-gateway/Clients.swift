import GatewayCore
import HTTPTypes
import Hummingbird
import Logging
import NIOConcurrencyHelpers
import ServiceLifecycle
import Skein

/// The connections to the cluster. Each caller's credentials and address are passed on to the node, so that HTTP opens no door
/// that RESP keeps shut.
///
/// Requests share connections only if both their login and their address are the same. So a password that was accepted from one
/// address does not let a guesser at another one bypass the node's login throttle. At the same address, a new wrong password
/// ends the sharing until the right one has passed the throttle again.
final class Clients: Service, Sendable {
    /// The clients of one caller. They connect when they are used, and disconnect with their last reference.
    struct Pair {
        /// For keys.
        let cluster: SkeinClient
        /// Only to the gateway's own node, with a short timeout: for its state.
        let node: SkeinClient
        let login: Login

        var user: [UInt8] { login.user }

        func close() async {
            await cluster.close()
            await node.close()
        }
    }

    private struct Key: Hashable {
        let login: Login
        /// Nil if the node cannot be told.
        let address: IPAddress?
    }

    /// Forgets the least recently used pair when it is full.
    private struct Cache {
        typealias Entries = [Key: (pair: Pair, usedAt: ContinuousClock.Instant)]

        private static let countMax = 500
        var entries: Entries = [:]
        /// Passwords that the node has found wrong. Repeating one is not a guess.
        private var refused: Set<Key> = []

        /// Removes and returns the other passwords of the key's user and address, if it is a new guess at them.
        mutating func removeGuessed(by key: Key) -> Entries {
            guard key.login.hasPassword, !refused.contains(key) else { return [:] }
            let guessed = entries.filter {
                $0.key.login.hasPassword && $0.key.login.user == key.login.user
                    && $0.key.address == key.address
            }
            for each in guessed.keys { entries[each] = nil }
            return guessed
        }

        mutating func noteRefusal(of key: Key) {
            if refused.count >= Self.countMax { refused.removeFirst() }
            refused.insert(key)
        }

        mutating func use(_ key: Key) -> Pair? {
            entries[key]?.usedAt = .now
            return entries[key]?.pair
        }

        /// Returns the pair that another request has added meanwhile, or else `pair`.
        mutating func add(_ pair: Pair, for key: Key) -> Pair {
            refused.remove(key)
            if let known = use(key) { return known }
            if entries.count >= Self.countMax,
                let oldest = entries.min(by: { $0.value.usedAt < $1.value.usedAt })
            {
                entries[oldest.key] = nil
            }
            entries[key] = (pair, .now)
            return pair
        }
    }

    private static let idleTimeout = Duration.seconds(300)
    /// A longer body is read only after the node has confirmed the caller's login.
    private static let uncheckedBodyBytes = 16 << 10

    /// For the gateway's own requests, without authentication.
    let anonymous: Pair
    /// For `SKEIN.PROXY`. Nil unless the node has started this gateway.
    let secret: String?
    let logins = ConsoleLogins()
    private let node: String
    private let settings: SkeinClient.Configuration
    private let tokens: Tokens?
    private let certificates: ClientCertificates
    private let revocations: Revocations
    private let logger: Logger
    /// Separate, so that unauthenticated callers cannot push out those with one.
    private let accepted = NIOLockedValueBox(Cache())
    private let unauthenticated = NIOLockedValueBox(Cache())

    /// - Parameter settings: whether to use TLS and other nodes.
    init(
        node: String, secret: String?, _ settings: SkeinClient.Configuration, _ tokens: Tokens?,
        _ certificates: ClientCertificates, logger: Logger
    ) throws {
        self.node = node
        self.secret = secret
        self.settings = settings
        self.tokens = tokens
        self.certificates = certificates
        self.logger = logger
        anonymous = try Self.pair(node, settings, .anonymous, preamble: [], logger)
        revocations = Revocations(node: anonymous.node, secret: secret)
    }

    // MARK: Requests

    /// Call it before reading the request's body: it throws if the caller is not authenticated.
    func client(for request: Request) async throws -> SkeinClient {
        let client = try await pair(for: request).cluster
        try await admitBody(of: request, client)
        return client
    }

    /// The clients with the login of a request.
    func pair(for request: Request) async throws -> Pair {
        try await pair(for: try await identify(request).login)
    }

    /// For a request that streams its body or its response.
    func permit(for request: Request) async throws -> Permit {
        let (login, recheck) = try await identify(request)
        // First, so that no revocation falls between authentication and the beginning of the stream.
        let version = await revocations.version()
        let pair = try await pair(for: login)
        try await admitBody(of: request, pair.cluster)
        return Permit(pair, Caller.current, revocations, since: version, recheck: recheck)
    }

    private func admitBody(of request: Request, _ client: SkeinClient) async throws {
        let length =
            request.headers[.contentLength].flatMap { Int($0) }
            ?? (request.headers[.transferEncoding] == nil ? 0 : .max)
        guard length > Self.uncheckedBodyBytes else { return }
        try await client.checkLogin()
        Caller.current?.channel.triggerUserOutboundEvent(BodyAdmitted(), promise: nil)
    }

    /// The login that a request claims: by `Basic`; by `Bearer` with the token of a console's login, a JWT or the password of the
    /// default user; or else by its certificate.
    ///
    /// - Returns: also a function that throws once the token has ended.
    private func identify(_ request: Request) async throws -> (
        login: Login, recheck: Permit.Check
    ) {
        guard let header = request.headers[.authorization] else {
            let user = await certificates.user(of: Caller.current)
            return (user.map { Login(user: $0, proof: .certificate) } ?? .anonymous, {})
        }
        switch Authorization(header) {
        case nil: throw Failure(.badRequest, "the Authorization header is neither Basic nor Bearer")
        case .basic(let login): return (login, {})
        case .bearer(let text):
            if ConsoleLogins.isToken(text) {
                return (try logins.login(of: text), { [logins] in _ = try logins.login(of: text) })
            }
            guard let tokens, Tokens.isToken(text) else {
                return (Login(user: Login.defaultUser, password: text), {})
            }
            let verified = try tokens.verify(text)
            return (
                Login(user: verified.user, proof: .token), { try tokens.recheck(verified) }
            )
        }
    }

    // MARK: Connections

    /// The clients of the current caller with this login. Throws if it is new, and the node refuses it.
    func pair(for login: Login) async throws -> Pair {
        let key = Key(
            login: login, address: secret == nil ? nil : Caller.current?.address ?? .unknown)
        let cache = login == .anonymous ? unauthenticated : accepted
        if let pair = cache.withLockedValue({ $0.use(key) }) { return pair }
        let new = try Self.pair(node, settings, login, preamble: try preamble(key), logger)
        let guessed = cache.withLockedValue { $0.removeGuessed(by: key) }
        do {
            // Wrong passwords must not push the right ones out.
            if login != .anonymous { try await new.cluster.checkLogin() }
        } catch SkeinError.refused(let error)
            where login.proof == .certificate && error.code == "WRONGPASS"
        {
            // As on the node's TLS port, a certificate that names no user does not authenticate the caller.
            return try await pair(for: .anonymous)
        } catch SkeinError.refused(let error) where error.message.hasPrefix("WRONGPASS invalid") {
            cache.withLockedValue { $0.noteRefusal(of: key) }
            throw SkeinError.refused(error)
        }
        return cache.withLockedValue {
            for (other, entry) in guessed { _ = $0.add(entry.pair, for: other) }
            return $0.add(new, for: key)
        }
    }

    /// The commands that tell the node who is calling.
    private func preamble(_ key: Key) throws -> [Command] {
        var verified: [any CommandArgument] = []
        var password: [UInt8]?
        switch key.login.proof {
        case .nothing: break
        case .password(let bytes): password = bytes
        case .token: verified = ["jwt", key.login.user]
        case .certificate: verified = ["certificate", key.login.user]
        }
        guard max(key.login.user.count, password?.count ?? 0) <= Login.bytesMax else {
            throw Failure(unauthorized: "the user or the password is too long")
        }
        var commands: [Command] = []
        if let secret, let address = key.address {
            commands.append(
                Command("SKEIN.PROXY", [secret, "CALLER", address.withPort] + verified))
        }
        if let password { commands.append(Command("AUTH", key.login.user, password)) }
        return commands
    }

    private static func pair(
        _ node: String, _ settings: SkeinClient.Configuration, _ login: Login, preamble: [Command],
        _ logger: Logger
    ) throws -> Pair {
        var configuration = settings
        configuration.name = "skein-gateway"
        configuration.preamble = preamble
        // HTTP authenticates each request, so a changed password must not live on in a shared connection.
        configuration.isLoginStrict = true
        let cluster = try SkeinClient(nodes: [node], configuration: configuration, logger: logger)
        configuration.discoversNodes = false
        configuration.timeout = .seconds(2)
        return Pair(
            cluster: cluster,
            node: try SkeinClient(nodes: [node], configuration: configuration, logger: logger),
            login: login)
    }

    /// Forgets idle callers, and closes all connections at the end.
    func run() async throws {
        try? await cancelWhenGracefulShutdown { [self] in
            while true {
                try await Task.sleep(for: Self.idleTimeout / 10)
                for cache in [accepted, unauthenticated] {
                    cache.withLockedValue {
                        $0.entries = $0.entries.filter { $0.value.usedAt + Self.idleTimeout > .now }
                    }
                }
            }
        }
        await anonymous.close()
        for cache in [accepted, unauthenticated] {
            for entry in cache.withLockedValue(\.entries.values) { await entry.pair.close() }
        }
    }
}

extension SkeinClient {
    /// Throws NOAUTH or WRONGPASS unless the client is authenticated. It needs no permission, no leader and no majority.
    func checkLogin() async throws { try await command("SKEIN.SESSION", "HELP") }
}
