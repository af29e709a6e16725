import ArgumentParser
import Foundation
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import ServiceLifecycle
import Tracing

/// Sends spans to a collector in batches: OTLP over HTTP, in the binary encoding.
///
/// A request only appends to a bounded queue. Spans that do not fit, or whose batch fails, are dropped and counted in the log.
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
                    try await post(OTLP.request(spans[start...].prefix(Self.batchMax), node: node))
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

/// `ExportTraceServiceRequest` in the wire format of Protocol Buffers. The field numbers are those of OpenTelemetry's
/// trace.proto, common.proto and resource.proto.
private enum OTLP {
    /// Spans that the client library makes on behalf of the node name their service in an attribute.
    static func request(_ spans: ArraySlice<SpanRecord>, node: String?) -> ByteBuffer {
        let services = Dictionary(grouping: spans) { span -> String in
            guard case .string(let name)? = span.attributes.get("service.name") else {
                return "skein-gateway"
            }
            return name
        }
        var request = ByteBuffer()
        for (service, spans) in services {
            request.message(1) { resourceSpans in
                resourceSpans.message(1) { resource in
                    resource.attribute(1, "service.name", .string(service))
                    if let node, service == "skein-gateway" {
                        resource.attribute(1, "service.instance.id", .string(node))
                    }
                }
                resourceSpans.message(2) { scopeSpans in
                    scopeSpans.message(1) { $0.string(1, "skein") }
                    for span in spans { scopeSpans.message(2) { write(span, to: &$0) } }
                }
            }
        }
        return request
    }

    private static func write(_ span: SpanRecord, to message: inout ByteBuffer) {
        message.message(1) {
            $0.writeMultipleIntegers(span.identity.trace.high, span.identity.trace.low)
        }
        message.message(2) { $0.writeInteger(span.identity.span) }
        if let parent = span.parent { message.message(4) { $0.writeInteger(parent) } }
        message.string(5, span.name)
        message.varint(6, span.kind == .server ? 2 : span.kind == .client ? 3 : 1)
        message.fixed(7, span.start)
        message.fixed(8, span.end)
        span.attributes.forEach { name, value in
            if name != "service.name" { message.attribute(9, name, value) }
        }
        guard let status = span.status else { return }
        message.message(15) {
            if let text = status.message { $0.string(2, text) }
            $0.varint(3, status.code == .ok ? 1 : 2)
        }
    }
}

extension ByteBuffer {
    private mutating func writeVarint(_ number: UInt64) {
        var rest = number
        while rest >= 0x80 {
            writeInteger(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        writeInteger(UInt8(rest))
    }

    fileprivate mutating func varint(_ field: UInt64, _ number: UInt64) {
        writeVarint(field << 3)
        writeVarint(number)
    }

    fileprivate mutating func fixed(_ field: UInt64, _ number: UInt64) {
        writeVarint(field << 3 | 1)
        writeInteger(number, endianness: .little)
    }

    /// Any field with a length.
    fileprivate mutating func message(_ field: UInt64, _ write: (inout ByteBuffer) -> Void) {
        var contents = ByteBuffer()
        write(&contents)
        writeVarint(field << 3 | 2)
        writeVarint(UInt64(contents.readableBytes))
        writeBuffer(&contents)
    }

    fileprivate mutating func string(_ field: UInt64, _ text: String) {
        message(field) { $0.writeString(text) }
    }

    fileprivate mutating func attribute(_ field: UInt64, _ name: String, _ value: SpanAttribute) {
        message(field) { pair in
            pair.string(1, name)
            pair.message(2) {
                switch value {
                case .string(let text): $0.string(1, text)
                case .int64(let number): $0.varint(3, UInt64(bitPattern: number))
                default: $0.string(1, "\(value)")
                }
            }
        }
    }
}
