import HTTPTypes
import Hummingbird
import JSONCoding
import NIOConcurrencyHelpers
import NIOCore
import ServiceLifecycle
import Skein

/// `GET /api/watch`: the changes of the keys with a prefix, as server-sent events.
///
/// The gateway keeps no history and no buffer. Each event's id is the cursor of `SKEIN.CHANGES`, and the next changes are
/// fetched when the caller has taken the last ones.
struct WatchRoute: Sendable {
    let clients: Clients
    /// Each watcher holds a connection for good, and other requests need some, too.
    let watchersMax: Int
    private let count = NIOLockedValueBox(0)

    init(clients: Clients, watchersMax: Int) {
        self.clients = clients
        self.watchersMax = watchersMax
    }

    /// Counts a watcher for as long as its response exists.
    private final class WatcherSlot: Sendable {
        private let count: NIOLockedValueBox<Int>

        init(_ count: NIOLockedValueBox<Int>) {
            self.count = count
            count.withLockedValue { $0 += 1 }
        }

        deinit { count.withLockedValue { $0 -= 1 } }
    }

    func add(to router: Router<RequestInfo>) {
        router.get("/api/watch") { request, _ in try await watch(request) }
    }

    private func watch(_ request: Request) async throws -> Response {
        let query = try Query(request)
        let prefix = query.bytes("prefix") ?? []
        let deadline = try query.integer("timeout", in: 0...86_400).map {
            ContinuousClock.now + .seconds($0)
        }
        // A browser that reconnects repeats the URL, and has a later position in the header.
        let after =
            request.headers[HTTPField.Name("Last-Event-ID")!].flatMap { $0.isEmpty ? nil : $0 }
            ?? query["after"]
        let seat = WatcherSlot(count)
        guard count.withLockedValue({ $0 }) <= watchersMax else {
            var failure = Failure(
                .serviceUnavailable, "this gateway has \(watchersMax) watchers already")
            failure.headers[.retryAfter] = "1"
            throw failure
        }
        let permit = try await clients.permit(for: request)
        // A failure before the first byte still has a status.
        let first = try await permit.pair.cluster.changes(prefix: prefix, after: after)
        // A node checks permissions before arguments, and these ones read nothing.
        let probe: Permit.Check = {
            try await permit.pair.node.command("SKEIN.CHANGES", prefix, "COUNT", 0)
        }
        let body = ResponseBody { writer in
            defer { withExtendedLifetime(seat) {} }
            try await permit.enforce(probe: probe) {
                var page = first
                // Its id must not pass changes that the caller has yet to get.
                var text =
                    "retry: 1000\nevent: ready\ndata: {}\nid: \(page.changes.isEmpty ? page.cursor : after ?? "")\n\n"
                while true {
                    // Also while nothing changes, so that a caller that is gone is noticed.
                    text += Self.events(page.changes) + "id: \(page.cursor)\n\n"
                    try await permit.write(ByteBuffer(string: text), to: &writer)
                    let left = deadline.map { $0 - .now } ?? .seconds(2)
                    guard left > .zero, !Task.isShuttingDownGracefully, !Task.isCancelled else {
                        break
                    }
                    // Lets a batch gather.
                    if (1..<500).contains(page.changes.count) {
                        try await Task.sleep(for: .milliseconds(5))
                    }
                    page.changes = []
                    text = ""
                    do {
                        page = try await permit.unlessRevoked { [cursor = page.cursor] in
                            try await permit.pair.cluster.changes(
                                prefix: prefix, after: cursor, waitingUpTo: min(left, .seconds(2)))
                        }
                    } catch SkeinError.notExecuted {
                        text = ": some group is unavailable\n"
                    } catch {
                        let report: JSON = ["error": .string(Failure(any: error).message)]
                        try await writer.write(
                            ByteBuffer(string: "event: error\ndata: \(report.text)\n\n"))
                        break
                    }
                }
            }
            try await writer.finish(nil)
        }
        let headers: HTTPFields = [
            .contentType: "text/event-stream", .cacheControl: "no-store",
            HTTPField.Name("X-Accel-Buffering")!: "no",
        ]
        return Response(status: .ok, headers: headers, body: body)
    }

    private static func events(_ changes: [Change]) -> String {
        changes.reduce(into: "") { text, change in
            let subject =
                change.key == nil
                ? [("slots", "\(change.slots.lowerBound)-\(change.slots.upperBound)")]
                : JSON.fields(ofBytes: ["key": change.key, "value": change.value])
            let data = JSON.object(
                [("event", .string(change.event))] + subject + [
                    ("revision", .integer(Int(change.revision)))
                ])
            text +=
                "event: \(change.key == nil ? change.event : "change")\ndata: \(data.text)\nid: \(change.cursor)\n\n"
        }
    }
}
