internal import Tracing

/// The span of one call of the client, and the tag that lets the node log and time its commands (`SKEIN.TAG`).
///
/// Spans have the names of commands, but neither keys nor values.
struct CommandTrace: Sendable {
    private let span: (any Tracing.Span)?
    private let name: String
    private let requestID: String?

    private struct Time: TracerInstant {
        let nanosecondsSinceEpoch: UInt64

        static func < (left: Time, right: Time) -> Bool {
            left.nanosecondsSinceEpoch < right.nanosecondsSinceEpoch
        }
    }

    /// Nil if there is neither a span nor a request id.
    init?(of jobs: [Job]) {
        requestID = SkeinClient.validRequestID
        let tracer = InstrumentationSystem.tracer
        guard requestID != nil || !(tracer is NoOpTracer) else { return nil }
        name =
            switch jobs.first?.work {
            case .command(let command) where jobs.count == 1: command.name
            case .transaction where jobs.count == 1: "MULTI"
            default: "PIPELINE"
            }
        let span = tracer.startSpan(name, ofKind: .client)
        self.span = span.isRecording ? span : nil
        guard span.isRecording else {
            span.end()
            return
        }
        span.attributes["db.system.name"] = "skein"
        span.attributes["db.operation.name"] = name
        span.attributes["skein.request_id"] = requestID
        if jobs.count > 1 { span.attributes["db.operation.batch.size"] = jobs.count }
    }

    /// - Parameter token: from `expectReport`, if the node is to time the command.
    func tag(token: Int64?) -> Command? {
        guard let token else { return requestID.map { Command("SKEIN.TAG", $0, "NOREPLY") } }
        return Command("SKEIN.TAG", requestID ?? "traced", "TRACE", token, "NOREPLY")
    }

    /// Call right before a command is sent. The handler turns the node's report into spans.
    func expectReport(from node: NodeAddress) -> (
        token: Int64, handler: @Sendable ([Reply]) -> Void
    )? {
        guard let span else { return nil }
        span.attributes["server.address"] = node.host
        span.attributes["server.port"] = node.port
        let sent = DefaultTracerClock.now.nanosecondsSinceEpoch
        let parent = span.context
        return (
            .random(in: 0 ... .max),
            { [name] report in
                let phases = report.map { UInt64(clamping: $0.integer ?? 0) * 1000 }
                let total = phases.reduce(0, +)
                let now = DefaultTracerClock.now.nanosecondsSinceEpoch
                // Only durations come from the node, so its clock does not matter. The network gets equal time each way.
                var time = sent + (max(now, sent + total) - sent - total) / 2
                let tracer = InstrumentationSystem.tracer
                let server = tracer.startSpan(
                    name, context: parent, ofKind: .server, at: Time(nanosecondsSinceEpoch: time))
                server.attributes["service.name"] = "skein-server"
                for (phase, length) in zip(["queue", "sync", "replication", "apply"], phases) {
                    let child = tracer.startSpan(
                        phase, context: server.context, at: Time(nanosecondsSinceEpoch: time))
                    child.attributes["service.name"] = "skein-server"
                    time += length
                    child.end(at: Time(nanosecondsSinceEpoch: time))
                }
                server.end(at: Time(nanosecondsSinceEpoch: time))
            }
        )
    }

    func end(_ jobs: [Job], retries: Int) {
        guard let span else { return }
        if retries > 0 { span.attributes["skein.retries"] = retries }
        for case .failure(let error)? in jobs.map(\.outcome) {
            // An error's text can quote arguments.
            let kind =
                switch error {
                case .refused(let refusal): refusal.code
                case .unknownOutcome: "unknown outcome"
                default: "not executed"
                }
            span.setStatus(SpanStatus(code: .error, message: kind))
            break
        }
        span.end()
    }
}

extension SkeinClient {
    /// A node would reply to a tag with any other id, and that reply would be taken for the next command's.
    static var validRequestID: String? {
        requestID.flatMap { id in
            (1...128).contains(id.utf8.count) && id.utf8.allSatisfy({ 0x21...0x7E ~= $0 })
                ? id : nil
        }
    }
}
