import HTTPTypes
import Hummingbird
import Logging
import NIOConcurrencyHelpers
import ServiceLifecycle
import Skein

/// The connections to the cluster. Each caller's credentials are passed on to the nodes, so that HTTP opens no door that
/// RESP keeps shut.
final class Clients: Service, Sendable {
    /// The clients with the same credentials. They connect when they are used.
    struct Pair {
        /// To the whole cluster: for keys.
        let cluster: SkeinClient
        /// Only to the gateway's own node: for its state.
        let node: SkeinClient
        /// Nil for callers without credentials.
        let credentials: SkeinClient.Credentials?

        var user: String { credentials?.user ?? "default" }

        func close() async {
            await cluster.close()
            await node.close()
        }
    }

    /// For callers without credentials.
    let anonymous: Pair
    private let node: String
    private let settings: SkeinClient.Configuration
    private let tokens: Tokens?
    private let logger: Logger
    /// By credentials that a node has accepted, the last used at the end.
    private let known = NIOLockedValueBox<[(user: String, password: String, pair: Pair)]>([])
    let logins = ConsoleLogins()
    private static let knownMax = 100
    /// A longer body is read only after the node has confirmed the caller's login.
    private static let uncheckedBodyBytes = 16 << 10

    /// - Parameter settings: whether to use TLS and other nodes.
    init(node: String, _ settings: SkeinClient.Configuration, _ tokens: Tokens?, logger: Logger)
        throws
    {
        (self.node, self.settings, self.tokens, self.logger) = (node, settings, tokens, logger)
        anonymous = try Self.pair(node, settings, nil, logger)
    }

    private static func pair(
        _ node: String, _ settings: SkeinClient.Configuration,
        _ credentials: SkeinClient.Credentials?, isOwnNodeOnly: Bool = false, _ logger: Logger
    ) throws -> Pair {
        var configuration = settings
        configuration.name = "skein-gateway"
        configuration.credentials = credentials
        // HTTP authenticates each request, so a changed password must not live on in a shared connection.
        configuration.isLoginStrict = true
        if isOwnNodeOnly { configuration.discoversNodes = false }
        let cluster = try SkeinClient(nodes: [node], configuration: configuration, logger: logger)
        configuration.discoversNodes = false
        configuration.timeout = .seconds(2)
        return Pair(
            cluster: cluster,
            node: try SkeinClient(nodes: [node], configuration: configuration, logger: logger),
            credentials: credentials)
    }

    /// Call it before reading the request's body: it throws if the caller is not logged in.
    func client(for request: Request) async throws -> SkeinClient {
        let client = try await pair(for: request).cluster
        let length =
            request.headers[.contentLength].flatMap { Int($0) }
            ?? (request.headers[.transferEncoding] == nil ? 0 : .max)
        if length > Self.uncheckedBodyBytes { try await client.checkLogin() }
        return client
    }

    /// The clients with the credentials of a request: `Basic`, or `Bearer` with a JWT, the token of a console's login, or
    /// the password of the default user.
    func pair(for request: Request) async throws -> Pair {
        guard let header = request.headers[.authorization] else { return anonymous }
        guard var (user, password) = Self.credentials(in: header) else {
            throw Failure(.badRequest, "the Authorization header is neither Basic nor Bearer")
        }
        if password.hasPrefix(ConsoleLogins.prefix), header.lowercased().hasPrefix("bearer") {
            (user, password) = try logins.credentials(of: password)
        } else if let tokens, header.lowercased().hasPrefix("bearer"), Tokens.isToken(password) {
            (user, password) = (try await tokens.user(of: password), tokens.nodePassword)
        }
        return try await pair(user: user, password: password)
    }

    func pair(user: String, password: String) async throws -> Pair {
        if let pair = remember(user, password, nil) { return pair }
        // Wrong passwords must not push the right ones out.
        let new = try Self.pair(
            node, settings, .init(user: user, password: password),
            // Other nodes have other passwords for their gateways.
            isOwnNodeOnly: password == tokens?.nodePassword, logger)
        do { try await new.cluster.checkLogin() } catch {
            await new.close()
            throw error
        }
        let pair = remember(user, password, new) ?? new
        if pair.cluster !== new.cluster { await new.close() }
        return pair
    }

    /// Returns the clients for these credentials. If there are none, `new` becomes them.
    private func remember(_ user: String, _ password: String, _ new: Pair?) -> Pair? {
        known.withLockedValue { known in
            if let at = known.firstIndex(where: {
                $0.user == user && Self.areEqual($0.password, password)
            }) {
                known.append(known.remove(at: at))
                return known[known.count - 1].pair
            }
            guard let new else { return nil }
            known.append((user, password, new))
            if known.count > Self.knownMax {
                let oldest = known.removeFirst().pair
                Task {
                    // Requests in progress may still use it.
                    try? await Task.sleep(for: .seconds(60))
                    await oldest.close()
                }
            }
            return new
        }
    }

    /// Takes the same time wherever the two differ.
    private static func areEqual(_ left: String, _ right: String) -> Bool {
        zip(left.utf8, right.utf8).reduce(left.utf8.count ^ right.utf8.count) {
            $0 | Int($1.0 ^ $1.1)
        } == 0
    }

    static func credentials(in header: String) -> (user: String, password: String)? {
        let words = header.split(separator: " ", maxSplits: 1)
        guard words.count == 2 else { return nil }
        switch words[0].lowercased() {
        case "bearer": return ("default", String(words[1]))
        case "basic":
            guard let bytes = Base64.decode(String(words[1])) else { return nil }
            let parts = String(decoding: bytes, as: UTF8.self).split(
                separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2 else { return nil }
            return (parts[0].isEmpty ? "default" : String(parts[0]), String(parts[1]))
        default: return nil
        }
    }

    func run() async throws {
        try? await gracefulShutdown()
        await anonymous.close()
        for (_, _, pair) in known.withLockedValue({ $0 }) { await pair.close() }
    }
}

extension SkeinClient {
    /// Throws NOAUTH or WRONGPASS unless the client is logged in. It needs no permission, no leader and no majority.
    func checkLogin() async throws { try await command("SKEIN.SESSION", "HELP") }
}
