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

        func close() async {
            await cluster.close()
            await node.close()
        }
    }

    /// For callers without credentials.
    let anonymous: Pair
    private let node: String
    private let logger: Logger
    /// By credentials, the last used at the end.
    private let known = NIOLockedValueBox<[(user: String, password: String, pair: Pair)]>([])
    private static let knownMax = 100

    init(node: String, logger: Logger) throws {
        self.node = node
        self.logger = logger
        anonymous = try Self.pair(node, nil, logger)
    }

    private static func pair(
        _ node: String, _ credentials: SkeinClient.Credentials?, _ logger: Logger
    ) throws -> Pair {
        var configuration = SkeinClient.Configuration()
        configuration.name = "skein-gateway"
        configuration.credentials = credentials
        let cluster = try SkeinClient(nodes: [node], configuration: configuration, logger: logger)
        configuration.discoversNodes = false
        configuration.timeout = .seconds(2)
        return Pair(
            cluster: cluster,
            node: try SkeinClient(nodes: [node], configuration: configuration, logger: logger))
    }

    func client(for request: Request) throws -> SkeinClient { try pair(for: request).cluster }

    /// The clients with the credentials of a request: `Basic`, or `Bearer` with the password of the default user.
    func pair(for request: Request) throws -> Pair {
        guard let header = request.headers[.authorization] else { return anonymous }
        guard let (user, password) = Self.credentials(in: header) else {
            throw Failure(.badRequest, "the Authorization header is neither Basic nor Bearer")
        }
        return try known.withLockedValue { known in
            if let at = known.firstIndex(where: { $0.user == user && $0.password == password }) {
                known.append(known.remove(at: at))
                return known[known.count - 1].pair
            }
            let pair = try Self.pair(node, .init(user: user, password: password), logger)
            known.append((user, password, pair))
            if known.count > Self.knownMax {
                let oldest = known.removeFirst().pair
                Task {
                    // Requests in progress may still use it.
                    try? await Task.sleep(for: .seconds(60))
                    await oldest.close()
                }
            }
            return pair
        }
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
