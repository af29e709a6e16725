import NIOConcurrencyHelpers
import Tracing

/// What W3C Trace Context says about a span.
struct SpanIdentity: Sendable {
    var trace: (high: UInt64, low: UInt64)
    var span: UInt64
    var isSampled: Bool

    var traceText: String { hexadecimal(trace.high) + hexadecimal(trace.low) }
    var traceparent: String { "00-\(traceText)-\(hexadecimal(span))-\(isSampled ? "01" : "00")" }
}

extension SpanIdentity: ServiceContextKey {
    typealias Value = SpanIdentity

    /// Nil for a malformed header, which begins a new trace.
    init?(traceparent: String) {
        guard traceparent.utf8.count <= 512 else { return nil }
        let parts = traceparent.split(separator: "-", omittingEmptySubsequences: false)
        // Later versions may have more parts.
        guard parts.prefix(4).map(\.utf8.count) == [2, 32, 16, 2], parts[0] != "ff",
            parts[0] != "00" || parts.count == 4,
            parts.prefix(4).joined().allSatisfy("0123456789abcdef".contains),
            let high = UInt64(parts[1].prefix(16), radix: 16),
            let low = UInt64(parts[1].suffix(16), radix: 16),
            let span = UInt64(parts[2], radix: 16), let flags = UInt8(parts[3], radix: 16),
            high | low != 0, span != 0
        else { return nil }
        self.init(trace: (high, low), span: span, isSampled: flags & 1 == 1)
    }
}

extension ServiceContext {
    var spanIdentity: SpanIdentity? {
        get { self[SpanIdentity.self] }
        set { self[SpanIdentity.self] = newValue }
    }
}

/// The backend of swift-distributed-tracing that hands finished spans to a `SpanExporter`.
///
/// Traces begin only at requests: a command of the gateway's own has no span. A caller's decision to sample or not is followed.
struct OTLPTracer: Tracer {
    private let exporter: SpanExporter
    private let percent: Int

    init(_ exporter: SpanExporter, percent: Int) {
        self.exporter = exporter
        self.percent = percent
    }

    func startSpan<Instant: TracerInstant>(
        _ operationName: String, context: @autoclosure () -> ServiceContext, ofKind kind: SpanKind,
        at instant: @autoclosure () -> Instant, function: String, file fileID: String, line: UInt
    ) -> OTLPSpan {
        var context = context()
        let parent = context.spanIdentity
        let identity = SpanIdentity(
            trace: parent?.trace ?? (.random(in: 0 ... .max), .random(in: 1 ... .max)),
            span: .random(in: 1 ... .max),
            isSampled: parent?.isSampled ?? (kind == .server && Int.random(in: 0..<100) < percent))
        context.spanIdentity = identity
        let record = SpanRecord(
            identity: identity, parent: parent?.span, name: operationName, kind: kind,
            start: instant().nanosecondsSinceEpoch)
        return OTLPSpan(context, record, identity.isSampled ? exporter : nil)
    }

    func extract<Carrier, Extract: Extractor>(
        _ carrier: Carrier, into context: inout ServiceContext, using extractor: Extract
    ) where Extract.Carrier == Carrier {
        context.spanIdentity = extractor.extract(key: "traceparent", from: carrier).flatMap(
            SpanIdentity.init)
    }

    func inject<Carrier, Inject: Injector>(
        _ context: ServiceContext, into carrier: inout Carrier, using injector: Inject
    )
    where Inject.Carrier == Carrier {
        if let identity = context.spanIdentity {
            injector.inject(identity.traceparent, forKey: "traceparent", into: &carrier)
        }
    }

    /// The exporter sends by itself, also when it is shut down.
    func forceFlush() {}
}

struct SpanRecord: Sendable {
    let identity: SpanIdentity
    let parent: UInt64?
    var name: String
    let kind: SpanKind
    /// Nanoseconds since 1970.
    let start: UInt64
    var end: UInt64 = 0
    var attributes = SpanAttributes()
    var status: SpanStatus?
}

/// Nothing in the gateway adds events or links, so they are not kept.
final class OTLPSpan: Tracing.Span {
    let context: ServiceContext
    private let record: NIOLockedValueBox<SpanRecord>
    private let exporter: SpanExporter?

    fileprivate init(_ context: ServiceContext, _ record: SpanRecord, _ exporter: SpanExporter?) {
        self.context = context
        self.record = NIOLockedValueBox(record)
        self.exporter = exporter
    }

    var isRecording: Bool { exporter != nil }

    var operationName: String {
        get { record.withLockedValue(\.name) }
        set { record.withLockedValue { $0.name = newValue } }
    }

    var attributes: SpanAttributes {
        get { record.withLockedValue(\.attributes) }
        set { record.withLockedValue { $0.attributes = newValue } }
    }

    func setStatus(_ status: SpanStatus) { record.withLockedValue { $0.status = status } }
    func addEvent(_ event: SpanEvent) {}
    func addLink(_ link: SpanLink) {}

    func recordError<Instant: TracerInstant>(
        _ error: any Error, attributes: SpanAttributes, at instant: @autoclosure () -> Instant
    ) { setStatus(SpanStatus(code: .error, message: "\(error)")) }

    func end<Instant: TracerInstant>(at instant: @autoclosure () -> Instant) {
        guard let exporter else { return }
        var finished = record.withLockedValue { $0 }
        finished.end = instant().nanosecondsSinceEpoch
        exporter.add(finished)
    }
}
