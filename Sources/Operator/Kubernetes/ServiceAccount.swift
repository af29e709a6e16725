internal import AsyncHTTPClient
internal import FoundationEssentials
internal import JSONCoding
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import NIOSSL

/// The credentials and the API server's address that Kubernetes gives to a pod.
public struct ServiceAccount: Sendable {
    private static let directory = "/var/run/secrets/kubernetes.io/serviceaccount"
    /// For a whole request, including its reply's body.
    private static let timeout = TimeAmount.seconds(10)

    /// The pod's namespace.
    public let namespace: String
    private let origin: String

    /// Throws outside a pod.
    public init() throws {
        let environment = ProcessInfo.processInfo.environment
        guard let host = environment["KUBERNETES_SERVICE_HOST"],
            let port = environment["KUBERNETES_SERVICE_PORT"]
        else {
            throw APIError(
                "KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set: this program runs in a pod"
            )
        }
        origin = host.contains(":") ? "https://[\(host)]:\(port)" : "https://\(host):\(port)"
        namespace = try Self.read("namespace")
    }

    /// A client with connections of its own. Keep it until the process exits.
    public func makeClient() -> APIClient {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.minimumTLSVersion = .tlsv12
        tls.trustRoots = .file("\(Self.directory)/ca.crt")
        var configuration = HTTPClient.Configuration()
        configuration.tlsConfiguration = tls
        // A redirect would take the token to another host.
        configuration.redirectConfiguration = .disallow
        // So that a request that times out takes its connection along.
        configuration.httpVersion = .http1Only
        configuration.connectionPool.retryConnectionEstablishment = false
        configuration.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit = 32
        let client = HTTPClient(
            eventLoopGroup: MultiThreadedEventLoopGroup.singleton, configuration: configuration)
        return APIClient { try await send($0, with: client) }
    }

    private func send(_ request: APIClient.Request, with client: HTTPClient) async throws -> (
        status: Int, body: [UInt8]
    ) {
        try Task.checkCancellation()
        let headers: HTTPHeaders = [
            // The kubelet replaces the token before it expires.
            "Authorization": "Bearer \(try Self.read("token"))",
            "User-Agent": APIClient.fieldManager,
            "Accept": "application/json", "Content-Type": request.contentType,
        ]
        do {
            let message = try HTTPClient.Request(
                url: origin + request.path, method: HTTPMethod(rawValue: request.method),
                headers: headers,
                body: request.body.map { .string($0.text) })
            let accumulator = ResponseAccumulator(
                request: message, maxBodySize: APIClient.replyBytesMax)
            let reply = try await client.execute(
                request: message, delegate: accumulator, deadline: .now() + Self.timeout
            ).futureResult.get()
            return (Int(reply.status.code), reply.body.map { Array(buffer: $0) } ?? [])
        } catch {
            // The long description may quote headers.
            let reason = (error as? HTTPClientError)?.shortDescription ?? "\(error)"
            throw APIError("cannot reach the API server: \(reason)")
        }
    }

    private static func read(_ name: String) throws -> String {
        guard let bytes = FileManager.default.contents(atPath: "\(directory)/\(name)") else {
            throw APIError("cannot read \(directory)/\(name)")
        }
        return String(decoding: bytes.prefix { $0 > 0x20 }, as: UTF8.self)
    }
}
