internal import NIOConcurrencyHelpers
internal import Tracing

/// The span of one call of the client, and the tag that lets the node log and time its commands (`SKEIN.TAG`).
///
/// Spans have the names of commands, but neither keys nor values.
struct CommandTrace: Sendable {
    private let span: (any Tracing.Span)?
    private let name: String
    private let requestID: String?
    /// When the span has ended, in nanoseconds since 1970. The node's report follows the reply, so it may come later.
    private let endedAt = NIOLockedValueBox<UInt64?>(nil)

    private struct Time: TracerInstant {
        let nanosecondsSinceEpoch: UInt64

        static var now: Time {
            Time(nanosecondsSinceEpoch: DefaultTracerClock.now.nanosecondsSinceEpoch)
        }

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
        let sent = Time.now.nanosecondsSinceEpoch
        let parent = span.context
        return (
            .random(in: 0 ... .max),
            { [name, endedAt] report in
                let received = endedAt.withLockedValue { $0 ?? Time.now.nanosecondsSinceEpoch }
                let times = Self.place(
                    microseconds: report.map { $0.integer ?? 0 }, from: sent, to: received
                ).map(Time.init)
                let tracer = InstrumentationSystem.tracer
                let server = tracer.startSpan(name, context: parent, ofKind: .server, at: times[0])
                server.attributes["service.name"] = "skein-server"
                for (phase, at) in zip(["queue", "sync", "replication", "apply"], report.indices) {
                    let child = tracer.startSpan(phase, context: server.context, at: times[at])
                    child.attributes["service.name"] = "skein-server"
                    child.end(at: times[at + 1])
                }
                server.end(at: times[report.count])
            }
        )
    }

    /// The start of the first phase and the end of each, all within the time that the client waited. Times are nanoseconds.
    ///
    /// Only durations come from the node, so its clock does not matter. The network gets equal time each way. A node reads
    /// its clock once per turn, possibly before the command was sent: phases that are too long are scaled down.
    static func place(microseconds: [Int64], from sent: UInt64, to received: UInt64) -> [UInt64] {
        let waited = received > sent ? received - sent : 0
        let phases = microseconds.map { Double(max(0, $0)) * 1000 }
        let total = phases.reduce(0, +)
        let scale = total > Double(waited) ? Double(waited) / total : 1
        var offsets = [max(0, Double(waited) - total) / 2]
        for phase in phases { offsets.append(offsets[offsets.count - 1] + phase * scale) }
        return offsets.map { sent + min(waited, UInt64($0)) }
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
        let now = endedAt.withLockedValue { endedAt in
            let now = Time.now
            endedAt = now.nanosecondsSinceEpoch
            return now
        }
        span.end(at: now)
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
