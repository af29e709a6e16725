import Administration
import Foundation
import HTTPTypes
import Hummingbird
import JSONCoding
import Skein

/// `/api/admin/`: `ClusterAdmin` over HTTP, with the caller's login. docs/using/openapi.yaml describes the requests.
struct AdminRoutes: Sendable {
    let clients: Clients
    let backups: BackupTool
    let operations: Operations

    private struct Call {
        let request: Request
        let context: RequestInfo
        let pair: Clients.Pair

        var admin: ClusterAdmin { ClusterAdmin(GatewayLink(node: pair.node)) }
        var query: Query { get throws { try Query(request) } }

        func parameter(_ name: String) throws -> String {
            String(
                decoding: try PercentEncoding.decode(
                    ArraySlice(try context.parameters.require(name).utf8)),
                as: UTF8.self)
        }

        func group() throws -> Int {
            guard let number = UInt32(try parameter("group")) else {
                throw Failure(.badRequest, "a group is named by its number")
            }
            return Int(number)
        }

        /// No body counts as an empty object. A field that is not in `fields` is refused: it may be a mistyped safeguard.
        func body<Body: Decodable>(_: Body.Type, fields: Set<String>) async throws -> Body {
            try await pair.node.checkLogin()
            var bytes = try await request.body.collect(upTo: 16 << 10)
            if bytes.readableBytes == 0 { bytes.writeString("{}") }
            guard let object = JSONReader.object(in: Array(bytes.readableBytesView)) else {
                throw Failure(.badRequest, "the body is not a JSON object with distinct fields")
            }
            for (name, value) in object.fields {
                guard fields.contains(name) else {
                    throw Failure(.badRequest, "there is no field \"\(name)\"")
                }
                if case .null = value { throw Failure(.badRequest, "\"\(name)\" is null") }
            }
            return try Body.read(bytes)
        }
    }

    private struct NewNode: Decodable {
        let address: String
        let cluster_port: Int?
    }
    private struct Split: Decodable { let at: Int? }
    private struct Merge: Decodable { let with: Int }
    private struct Transfer: Decodable { let node: String }
    private struct NewBackup: Decodable { let keep: Int? }
    private struct Settings: Decodable {
        let settings: [String: String]
        let node: String?
    }

    func add(to router: Router<RequestInfo>) {
        func route(
            _ method: HTTPRequest.Method, _ path: String,
            _ reply: @escaping @Sendable (Call) async throws -> Response
        ) {
            router.on(RouterPath("/api/admin/" + path), method: method) { request, context in
                var response = try await reply(
                    Call(
                        request: request, context: context,
                        pair: try await clients.pair(for: request)))
                response.headers[.cacheControl] = "no-store"
                return response
            }
        }
        func report(_ path: String, _ make: @escaping @Sendable (Call) async throws -> JSON) {
            route(.get, path) { .json(document: try await make($0)) }
        }
        func change(
            _ method: HTTPRequest.Method, _ path: String,
            _ begin: @escaping @Sendable (Call) async throws -> ClusterChange
        ) {
            route(method, path) { call in
                try operations.checkCapacity()
                let change = try await begin(call)
                return operations.begin(change.title, warning: change.warning, user: call.pair.user)
                { progress in
                    (try await change.follow(for: 3600, progress), change.warning)
                }
            }
        }

        report("status") { try await $0.admin.status().json }
        report("nodes") { try await $0.admin.nodes() }
        report("groups") { try await $0.admin.groups() }
        report("balance") { try await $0.admin.balance() }
        report("settings") { call in
            let isDescribed = try call.query.integer("describe", in: 0...1) == 1
            let report = try await call.admin.settings(matching: [try call.query["pattern"] ?? "*"])
            return isDescribed ? Manual.describe(report) : report
        }
        report("slowlog") {
            try await $0.admin.slowCommands(count: try $0.query.integer("count", in: 1...128) ?? 20)
        }
        report("events") {
            try await $0.admin.events(
                seconds: try $0.query.integer("seconds", in: 1...1_000_000_000)
            ).json
        }
        report("hot-keys") { try await $0.admin.hotKeys() }
        report("largest-keys") {
            try await $0.admin.largestKeys(from: try $0.query["cursor"] ?? "0")
        }
        report("metrics") {
            try await $0.admin.metrics(
                seconds: try $0.query.integer("seconds", in: 1...86400) ?? 60
            ) {
                Int(Date().timeIntervalSince1970 * 1000)
            }
        }
        route(.patch, "settings") { call in
            let body = try await call.body(Settings.self, fields: ["settings", "node"])
            let report = try await call.admin.set(
                body.settings.sorted(by: <).map { ($0, $1) }, on: body.node)
            let isPartial = report["results"].elements.contains { !$0["error"].plain.isEmpty }
            return .json(
                document: report,
                status: isPartial ? .init(code: 207, reasonPhrase: "Multi-Status") : .ok)
        }

        change(.post, "nodes") { call in
            let body = try await call.body(NewNode.self, fields: ["address", "cluster_port"])
            return try await call.admin.addNode(body.address, clusterPort: body.cluster_port)
        }
        change(.delete, "nodes/{node}") { call in
            let node = try call.parameter("node")
            let risk = try await call.admin.risk(ofRemoving: node)
            var removal = try await call.admin.removeNode(node)
            removal.warning = risk?.loss
            return removal
        }
        change(.post, "nodes/{node}/drain") { try await $0.admin.drain(try $0.parameter("node")) }
        change(.delete, "nodes/{node}/drain") {
            try await $0.admin.drain(try $0.parameter("node"), undo: true)
        }
        change(.post, "groups/{group}/split") {
            try await $0.admin.split(
                try $0.group(), at: try await $0.body(Split.self, fields: ["at"]).at)
        }
        change(.post, "groups/{group}/merge") {
            try await $0.admin.merge(
                try $0.group(), with: try await $0.body(Merge.self, fields: ["with"]).with)
        }
        change(.post, "groups/{group}/transfer") {
            try await $0.admin.transfer(
                try $0.group(), to: try await $0.body(Transfer.self, fields: ["node"]).node)
        }

        route(.get, "backups") { call in
            try await backups.checkPermission(of: call.pair)
            return .json(bytes: try await backups.list())
        }
        route(.post, "backups") { call in
            let keep = try await call.body(NewBackup.self, fields: ["keep"]).keep
            guard (1...1_000_000).contains(keep ?? 1) else {
                throw Failure(.badRequest, "\"keep\" must be from 1 to 1000000")
            }
            try await backups.checkPermission(of: call.pair)
            try operations.checkCapacity(alone: "backup")
            return operations.begin("backup", user: call.pair.user) {
                [pair = call.pair] progress in
                try await backups.take(keep: keep, as: pair, progress)
            }
        }

        report("operations") { call in
            try await call.pair.node.checkLogin()
            return ["operations": .array(operations.all(of: call.pair.user))]
        }
        report("operations/{id}") { call in
            try await call.pair.node.checkLogin()
            let id = try call.parameter("id")
            guard
                let found = operations.all(of: call.pair.user).first(where: { $0["id"].plain == id }
                )
            else {
                throw Failure(.notFound, "this gateway knows no such operation of yours")
            }
            return found
        }
    }
}

/// Reaches the other nodes through the gateway's own, so that neither passwords nor certificates need to suit them.
private struct GatewayLink: ClusterLink {
    let node: SkeinClient

    private func send(_ words: [String]) async throws -> Reply {
        do {
            // Some wait for `request-timeout`, and none may hold up a probe.
            return try await node.command(
                Command(words[0], Array(words[1...])), blockingFor: .seconds(10))
        } catch SkeinError.refused(let error) {
            throw AdminError(reply: error.message)
        } catch { throw AdminError(.unavailable, "\(error)") }
    }

    func call(_ words: [String]) async throws -> NodeReply { NodeReply(try await send(words)) }

    func ask(_ members: [NodeStatus.Member], _ words: [String]) async throws -> [Result<
        NodeReply, AdminError
    >] {
        // One by one if they change something, so that no other node is affected.
        let targets =
            members.count > 1 && words.prefix(2) != ["CONFIG", "SET"]
            ? ["ALL"] : members.map { "\($0.number)" }
        var replies: [Int64?: Reply] = [:]
        for target in targets {
            guard case .map(let fields) = try await send(["SKEIN.ASK", target] + words) else {
                continue
            }
            for field in fields { replies[field.name.integer] = field.value }
        }
        return members.map { member in
            switch replies[Int64(member.number)] {
            case nil: .failure(AdminError(.unavailable, "the node is not a member any more"))
            case .error(let error): .failure(AdminError(reply: error.message))
            case let reply?: .success(NodeReply(reply))
            }
        }
    }
}

extension NodeReply {
    fileprivate init(_ reply: Reply) {
        switch reply {
        case .null: self = .null
        case .bytes(let bytes): self = .bytes(bytes)
        case .integer(let number): self = .integer(Int(number))
        case .boolean(let value): self = .integer(value ? 1 : 0)
        case .double(let number): self = .text("\(number)")
        case .error(let error): self = .text(error.message)
        case .array(let parts): self = .list(parts.map(NodeReply.init))
        case .map(let fields):
            self = .list(fields.flatMap { [NodeReply($0.name), NodeReply($0.value)] })
        }
    }
}
