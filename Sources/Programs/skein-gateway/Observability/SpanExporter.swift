import ArgumentParser
import Foundation
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import Protos
import ServiceLifecycle
import SwiftProtobuf
import Tracing

/// Sends spans to a collector in batches: OTLP over HTTP, in the binary encoding.
///
/// A request only appends to a bounded queue. Spans that do not fit, or whose batch fails, are dropped and counted in the log.
///
/// The exporter uses no HTTP client library, which would add minutes to each build of the gateway.
final class SpanExporter: Service {
    private static let queueMax = 16_384
    private static let batchMax = 2048
    private static let timeout = TimeAmount.seconds(3)

    private let host, path: String
    private let port: Int
    private let tls: NIOSSLContext?
    private let authorization: String?
    private let node: String?
    private let logger: Logger
    private let queue = NIOLockedValueBox((spans: [SpanRecord](), dropped: 0))

    /// - Parameter endpoint: a URL. Without a path it gets `/v1/traces`; a user and password in it are sent as `Basic`.
    init(endpoint: String, node: String?, _ logger: Logger) throws {
        guard let url = URLComponents(string: endpoint), let host = url.host, !host.isEmpty,
            ["http", "https"].contains(url.scheme), (1...65535).contains(url.port ?? 1)
        else {
            throw ValidationError("--otlp-endpoint must be a URL such as http://127.0.0.1:4318")
        }
        self.host = host.trimmingCharacters(in: ["[", "]"])
        port = url.port ?? (url.scheme == "https" ? 443 : 80)
        path = url.path.count > 1 ? url.percentEncodedPath : "/v1/traces"
        tls =
            url.scheme == "https"
            ? try NIOSSLContext(configuration: .makeClientConfiguration()) : nil
        authorization = url.user.map {
            "Basic " + Data("\($0):\(url.password ?? "")".utf8).base64EncodedString()
        }
        self.node = node
        self.logger = logger
    }

    func add(_ span: SpanRecord) {
        queue.withLockedValue {
            if $0.spans.count < Self.queueMax { $0.spans.append(span) } else { $0.dropped += 1 }
        }
    }

    func run() async throws {
        var reportAt = ContinuousClock.now
        var reason = "the collector is too slow"
        var isOver = false
        while !isOver {
            isOver =
                (try? await cancelWhenGracefulShutdown {
                    try await Task.sleep(for: .milliseconds(500))
                }) == nil
            let spans = queue.withLockedValue { exchange(&$0.spans, with: []) }
            for start in stride(from: 0, to: spans.count, by: Self.batchMax) {
                do {
                    let export = OTLPExport(spans[start...].prefix(Self.batchMax), node: node)
                    try await post(ByteBuffer(bytes: try export.serializedBytes() as [UInt8]))
                } catch {
                    queue.withLockedValue { $0.dropped += spans.count - start }
                    reason = "\(error)"
                    break
                }
            }
            guard .now >= reportAt, queue.withLockedValue(\.dropped) > 0 else { continue }
            let count = queue.withLockedValue { exchange(&$0.dropped, with: 0) }
            logger.warning("spans-dropped", metadata: ["count": "\(count)", "reason": "\(reason)"])
            reportAt = .now + .seconds(60)
            reason = "the collector is too slow"
        }
    }

    private struct Refusal: Error, CustomStringConvertible { let description: String }

    private func post(_ body: ByteBuffer) async throws {
        let name = (try? SocketAddress(ipAddress: host, port: 0)) == nil ? host : nil
        let connection = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connectTimeout(Self.timeout)
            .connect(host: host, port: port) { [tls] channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    if let tls {
                        try pipeline.addHandler(
                            NIOSSLClientHandler(context: tls, serverHostname: name))
                    }
                    try pipeline.addHTTPClientHandlers()
                    return try NIOAsyncChannel<HTTPClientResponsePart, HTTPClientRequestPart>(
                        wrappingChannelSynchronously: channel)
                }
            }
        let timer = connection.channel.eventLoop.scheduleTask(in: Self.timeout) {
            connection.channel.close(promise: nil)
        }
        defer { timer.cancel() }
        var headers: HTTPHeaders = [
            "Host": host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)",
            "Content-Type": "application/x-protobuf",
            "Content-Length": "\(body.readableBytes)", "Connection": "close",
        ]
        if let authorization { headers.add(name: "Authorization", value: authorization) }
        let head = HTTPRequestHead(version: .http1_1, method: .POST, uri: path, headers: headers)
        let status = try await connection.executeThenClose { inbound, outbound -> UInt? in
            try await outbound.write(contentsOf: [.head(head), .body(.byteBuffer(body)), .end(nil)])
            for try await case .head(let reply) in inbound { return reply.status.code }
            return nil
        }
        guard let status else { throw Refusal(description: "the collector does not reply") }
        guard (200..<300).contains(status) else {
            throw Refusal(description: "the collector replies \(status)")
        }
    }
}
