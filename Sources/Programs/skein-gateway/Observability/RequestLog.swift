import HTTPTypes
import Hummingbird
import Logging
import Skein
import Tracing

extension HTTPField.Name {
    static let requestID = Self("X-Request-Id")!
    /// The console sends it with every request.
    static let console = Self("Skein-Console")!
}

/// Gives each request an id, a span and a line in the log, and every failure the same form.
struct RequestLog: RouterMiddleware {
    let logger: Logger

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        let id = Self.id(of: request)
        let begun = ContinuousClock.now
        let span = Self.isTraced(request) ? Self.startSpan(request) : nil
        var response: Response
        var failure: Failure?
        do {
            response = try await SkeinClient.$requestID.withValue(id) {
                try await ServiceContext.withValue(span?.context) {
                    try await next(request, context)
                }
            }
        } catch {
            let found = Failure(any: error)
            failure = found
            response = try found.response(from: request, context: context)
        }
        response.headers[.requestID] = id
        response.headers[.xContentTypeOptions] = "nosniff"
        // The route, not the path, which may contain a key.
        let route = context.endpointPath ?? "(no route)"
        let status = (failure?.status ?? response.status).code
        var fields: Logger.Metadata = [:]
        let level: Logger.Level =
            status >= 500 && request.headers[.console] == nil && Self.isTraced(request)
            ? .warning : .info
        if logger.logLevel <= level {
            fields = [
                "request_id": "\(id)", "method": "\(request.method)", "route": "\(route)",
                "status": "\(status)",
                "microseconds": "\(Int((.now - begun) / .microseconds(1)))",
            ]
            fields["client"] = Caller.current.map { "\($0.address)" }
            fields["trace_id"] = span?.context.spanIdentity.map { "\($0.traceText)" }
            fields["error"] = failure.map { "\($0.message)" }
            logger.log(level: level, "http-request", metadata: fields)
        }
        if let span {
            span.operationName = "\(request.method) \(route)"
            span.attributes["http.request.method"] = request.method.rawValue
            span.attributes["http.route"] = route
            span.attributes["http.response.status_code"] = status
            span.attributes["skein.request_id"] = id
            if status >= 500 { span.setStatus(SpanStatus(code: .error)) }
            span.end()
        }
        return response
    }

    /// The caller's own id, if the nodes can log it.
    private static func id(of request: Request) -> String {
        if let id = request.headers[.requestID], (1...128).contains(id.utf8.count),
            id.utf8.allSatisfy({ (0x21...0x7E).contains($0) && $0 != UInt8(ascii: "\"") })
        {
            return id
        }
        return hexadecimal(UInt64.random(in: 1 ... .max))
    }

    /// Probes, scrapes and the console's polling would bury the rest.
    private static func isTraced(_ request: Request) -> Bool {
        let path = request.uri.path
        return !["/", "/livez", "/readyz", "/health", "/metrics"].contains(path)
            && !path.hasPrefix("/console/")
            && (request.headers[.console] == nil || request.method != .get)
    }

    private struct Headers: Extractor {
        func extract(key: String, from headers: HTTPFields) -> String? {
            HTTPField.Name(key).flatMap { headers[$0] }
        }
    }

    private static func startSpan(_ request: Request) -> (any Tracing.Span)? {
        guard let tracer = InstrumentationSystem.tracer as? OTLPTracer else { return nil }
        var parent = ServiceContext.topLevel
        tracer.extract(request.headers, into: &parent, using: Headers())
        return tracer.startSpan(request.method.rawValue, context: parent, ofKind: .server)
    }
}

/// All 16 digits.
func hexadecimal(_ number: UInt64) -> String {
    let digits = String(number, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
}
