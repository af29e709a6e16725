import Foundation
import Protos
import SwiftProtobuf
import Tracing

extension OTLPExport {
    /// Spans that the client library makes on behalf of the node name their service in an attribute.
    init(_ spans: ArraySlice<SpanRecord>, node: String?) {
        self.init()
        let services = Dictionary(grouping: spans) { span -> String in
            guard case .string(let name)? = span.attributes.get("service.name") else {
                return "skein-gateway"
            }
            return name
        }
        for (service, spans) in services {
            var scope = OTLPScopeSpans()
            scope.scope.name = "skein"
            scope.spans = spans.map { OTLPFinishedSpan($0) }
            var group = OTLPResourceSpans()
            group.scopeSpans = [scope]
            group.resource.attributes = [OTLPAttribute("service.name", .string(service))]
            if let node, service == "skein-gateway" {
                group.resource.attributes.append(
                    OTLPAttribute("service.instance.id", .string(node)))
            }
            resourceSpans.append(group)
        }
    }
}

extension OTLPFinishedSpan {
    fileprivate init(_ span: SpanRecord) {
        func bytes(_ id: UInt64) -> Data { withUnsafeBytes(of: id.bigEndian) { Data($0) } }
        self.init()
        traceID = bytes(span.identity.trace.high) + bytes(span.identity.trace.low)
        spanID = bytes(span.identity.span)
        if let parent = span.parent { parentSpanID = bytes(parent) }
        name = span.name
        kind = span.kind == .server ? .server : span.kind == .client ? .client : .internal
        startNanoseconds = span.start
        endNanoseconds = span.end
        span.attributes.forEach { name, value in
            if name != "service.name" { attributes.append(OTLPAttribute(name, value)) }
        }
        guard let outcome = span.status else { return }
        status.message = outcome.message ?? ""
        status.code = outcome.code == .ok ? .ok : .error
    }
}

extension OTLPAttribute {
    fileprivate init(_ name: String, _ attribute: SpanAttribute) {
        self.init()
        key = name
        switch attribute {
        case .string(let text): value.text = text
        case .int64(let number): value.integer = number
        default: value.text = "\(attribute)"
        }
    }
}
