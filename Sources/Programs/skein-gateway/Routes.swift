import HTTPTypes
import Hummingbird
import NIOCore
import Skein

/// The requests that the gateway serves: see docs/using/http.md.
struct Routes: Sendable {
    let clients: Clients
    let bodyBytesMax: Int
    /// Bytes of values in one reply to a batch or a listing, unless a single value is longer. Building the JSON takes
    /// several times as much memory.
    static let valueBytesMax = 8 << 20
    /// The paths for load balancers and monitors, which need no authentication.
    static let probes = ["/livez", "/readyz", "/health"]

    func add(to router: Router<RequestInfo>) {
        router.post("/api/set") { request, _ in try await set(request) }
        router.get("/api/get") { request, _ in try await get(request) }
        router.delete("/api/delete") { request, _ in try await delete(request) }
        router.get("/api/list") { request, _ in try await list(request) }
        router.get("/api/stats") { request, _ in try await stats(request) }
        router.post("/api/batch") { request, _ in try await batch(request) }
        router.post("/api/import") { request, _ in try await importPairs(request) }
        router.get("/api/export") { request, _ in try await exportPairs(request) }

        router.put("/store") { request, _ in try await store(request) }
        router.get("/store/**") { request, _ in try await storeValue(request) }
        router.delete("/store/**") { request, _ in try await storeDelete(request) }

        router.get("/get/**") { request, _ in try await plainGet(request) }
        router.put("/set/**") { request, _ in try await plainSet(request) }
        router.post("/set/**") { request, _ in try await plainSet(request) }

        router.get("/metrics") { request, _ in
            try await Metrics.response(from: clients.pair(for: request).node)
        }
        router.get("/livez") { _, _ in Response.json(["status": "ok"]) }
        router.get("/readyz") { _, _ in try await ready() }
        router.get("/health") { _, _ in try await health() }
    }

    private func write(_ request: Request) async throws {
        let encoding = try Encoding(try Query(request))
        let client = try await clients.client(for: request)
        let body = try await request.body.collect(upTo: bodyBytesMax)
        try await client.command(try Pair.read(body).command(encoding).command)
    }

    // MARK: /api

    private func set(_ request: Request) async throws -> Response {
        try await write(request)
        return .json(["success": true])
    }

    private func key(_ query: Query) throws -> [UInt8] {
        guard let key = query.bytes("key") else {
            throw Failure(.badRequest, "the query has no \"key\"")
        }
        return try Encoding(query) == .text
            ? key : Encoding.base64.decode(String(decoding: key, as: UTF8.self))
    }

    private struct Found: Encodable {
        var value: String?
        var found: Bool

        func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: CodingKeys.self)
            // Null, not left out.
            try container.encode(value, forKey: .value)
            try container.encode(found, forKey: .found)
        }

        private enum CodingKeys: CodingKey { case value, found }
    }

    private func get(_ request: Request) async throws -> Response {
        let query = try Query(request)
        let encoding = try Encoding(query)
        let key = try key(query)
        let value = try await value(of: key, for: request)
        return .json(Found(value: try value.map { try encoding.encode($0) }, found: value != nil))
    }

    /// Reads a key with the consistency that the request asks for.
    private func value(of key: [UInt8], for request: Request) async throws -> [UInt8]? {
        guard let level = try Self.staleness(try Query(request)) else {
            return try await clients.client(for: request).get(key, as: [UInt8].self)
        }
        // Callers share the connection, so each pipeline leaves it linearizable. It carries no writes, which would make
        // reads wait for the leader.
        let outcomes = try await clients.pair(for: request).node.pipeline([
            level, Command("GET", key), Command("SKEIN.CONSISTENCY", "LINEARIZABLE"),
        ])
        _ = try outcomes[0].get()
        return try outcomes[1].get().bytes
    }

    /// The command that allows a stale read; nil for a linearizable one.
    private static func staleness(_ query: Query) throws -> Command? {
        guard let text = query["consistency"], text != "linearizable" else { return nil }
        if text == "eventual" { return Command("SKEIN.CONSISTENCY", "EVENTUAL") }
        guard text.hasSuffix("ms"), text.first != "+", text.first != "0",
            let bound = Int(text.dropLast(2)),
            (1...9_999_999).contains(bound)
        else {
            throw Failure(
                .badRequest,
                "consistency is linearizable, eventual, or a staleness bound from 1ms to 9999999ms")
        }
        return Command("SKEIN.CONSISTENCY", "BOUNDED", bound)
    }

    private func delete(_ request: Request) async throws -> Response {
        let key = try key(try Query(request))
        try await clients.client(for: request).delete(key)
        return .json(["success": true])
    }

    private struct Page: Encodable {
        struct Pair: Encodable { var key, value: String }
        var pairs: [Pair]
        /// Continues the listing; absent at its end.
        var cursor: String?
    }

    /// One page of keys with a prefix, in the order of their bytes.
    private func list(_ request: Request) async throws -> Response {
        let query = try Query(request)
        let encoding = try Encoding(query)
        let limit = try query.integer("limit", in: 1...1000) ?? 100
        let cursor = query["cursor"] ?? "0"
        guard KeyPage.isCursor(cursor) else {
            throw Failure(.badRequest, "\"cursor\" is not from an earlier reply")
        }
        let prefix = query.bytes("prefix") ?? []
        let client = try await clients.client(for: request)
        var pairs: [Page.Pair] = []
        var next: String?
        var bytesLeft = Self.valueBytesMax
        let end = ContinuousClock.now + .milliseconds(500)
        repeat {
            let page = try await client.listPage(
                prefix: prefix, cursor: next ?? cursor, limit: limit - pairs.count,
                valueBytes: bytesLeft)
            for pair in page.pairs {
                bytesLeft -= pair.value.count
                pairs.append(
                    Page.Pair(
                        key: try encoding.encode(pair.key), value: try encoding.encode(pair.value)))
            }
            next = page.cursor
        } while next != nil && pairs.count < limit && bytesLeft > 0 && ContinuousClock.now < end
        return .json(Page(pairs: pairs, cursor: next))
    }

    // MARK: /store

    /// The key in a path: everything behind the route's name, so that it may contain slashes.
    private func key(in request: Request, after route: String) throws -> [UInt8] {
        let path = request.uri.path.utf8
        guard path.starts(with: route.utf8), path.count > route.utf8.count else {
            throw Failure(.badRequest, "the path has no key")
        }
        return try PercentEncoding.decode(Array(path).dropFirst(route.utf8.count))
    }

    private func store(_ request: Request) async throws -> Response {
        try await write(request)
        return .json(["status": "success"])
    }

    private static let notFound = Failure(.notFound, "Key not found")

    private func storeValue(_ request: Request) async throws -> Response {
        let encoding = try Encoding(try Query(request))
        let key = try key(in: request, after: "/store/")
        guard let value = try await value(of: key, for: request) else {
            throw Self.notFound
        }
        return .json(["value": try encoding.encode(value)])
    }

    private func storeDelete(_ request: Request) async throws -> Response {
        let key = try key(in: request, after: "/store/")
        guard try await clients.client(for: request).delete(key) > 0 else { throw Self.notFound }
        return .json(["status": "success"])
    }

    // MARK: /get and /set

    private func plainGet(_ request: Request) async throws -> Response {
        let encoding = try Encoding(try Query(request))
        let key = try key(in: request, after: "/get/")
        guard let value = try await value(of: key, for: request) else {
            throw Self.notFound
        }
        return .json(try encoding.encode(value))
    }

    /// The body is a JSON string.
    private func plainSet(_ request: Request) async throws -> Response {
        let encoding = try Encoding(try Query(request))
        let key = try key(in: request, after: "/set/")
        let client = try await clients.client(for: request)
        let value = try String.read(try await request.body.collect(upTo: bodyBytesMax))
        try await client.set(key, to: try encoding.decode(value))
        return .json(["success": true])
    }

    // MARK: State

    /// Whether this node has loaded, belongs to the cluster and can route.
    private func ready() async throws -> Response {
        try await clients.anonymous.node.command("SKEIN.READY")
        return .json(["status": "ok"])
    }

    /// Whether all groups of the cluster serve, as this node sees it.
    private func health() async throws -> Response {
        let reply = try await clients.anonymous.node.command("SKEIN.HEALTH", "WITHREASONS")
        let words = reply.array?.compactMap(\.string) ?? []
        if words.first == "healthy" { return .json(["status": "ok"]) }
        if words.first == "degraded" {
            return .json(["status": "degraded", "reason": words.dropFirst().joined(separator: ",")])
        }
        // A node that is loading or was removed has a better reason.
        _ = try await ready()
        throw Failure(.serviceUnavailable, "some groups are unavailable: run 'skein status'")
    }

    private struct Stats: Encodable {
        struct Group: Encodable {
            var group: Int
            var role, leader: String
            var term, commit_index, applied_index, lag: Int64
        }
        var node, state, leader: String
        var term, commit_index: Int64
        var groups: [Group]
    }

    /// The state of this node's replicas. The metrics at the top are those of the first group with keys.
    private func stats(_ request: Request) async throws -> Response {
        let lines =
            try await clients.pair(for: request).node.command("INFO", "raft").string?.split(
                whereSeparator: \.isNewline) ?? []
        var node = ""
        var groups: [Stats.Group] = []
        for line in lines {
            let parts = line.split(separator: ":", maxSplits: 1)
            guard parts.count == 2 else { continue }
            if parts[0] == "raft_node_name" { node = String(parts[1]) }
            guard parts[0].hasPrefix("raft_group"),
                let number = Int(parts[0].dropFirst("raft_group".count))
            else {
                continue
            }
            var facts: [Substring: Substring] = [:]
            for fact in parts[1].split(separator: ",") {
                let pair = fact.split(separator: "=", maxSplits: 1)
                if pair.count == 2 { facts[pair[0]] = pair[1] }
            }
            func metric(_ name: Substring) -> Int64 { facts[name].flatMap { Int64($0) } ?? 0 }
            groups.append(
                Stats.Group(
                    group: number, role: String(facts["role"] ?? ""),
                    leader: String(facts["leader"] ?? ""),
                    term: metric("term"), commit_index: metric("commit"),
                    applied_index: metric("applied"),
                    lag: metric("lag")))
        }
        // A drained node has only the system group.
        guard let first = groups.first(where: { $0.group > 0 }) ?? groups.first else {
            throw Failure(.serviceUnavailable, "the node belongs to no cluster yet")
        }
        return .json(
            Stats(
                node: node, state: first.role, leader: first.leader, term: first.term,
                commit_index: first.commit_index, groups: groups))
    }
}
