import CConsole
import HTTPTypes
import Hummingbird
import JSONCoding
import NIOCore
import Skein

/// The console's files, its login, and `POST /api/commands`, on which its key browser and command box are built.
struct ConsoleRoutes: Sendable {
    let clients: Clients

    /// Nothing but our own files may run or load, no page may frame this one, and no string can become markup.
    private static let policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
        + "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

    private static let types = [
        "html": "text/html; charset=utf-8", "js": "text/javascript; charset=utf-8",
        "css": "text/css; charset=utf-8",
        "svg": "image/svg+xml",
    ]

    func add(to router: Router<RequestInfo>) {
        for number in 0..<skein_console_file_count() {
            let file = skein_console_file(number)
            let name = String(cString: file.name)
            let bytes = ByteBuffer(
                bytes: UnsafeRawBufferPointer(start: file.bytes, count: file.count))
            let headers: HTTPFields = [
                .contentType: Self.types[String(name.split(separator: ".").last ?? "")]
                    ?? "text/plain",
                .contentSecurityPolicy: Self.policy, .cacheControl: "no-cache",
                HTTPField.Name("Referrer-Policy")!: "no-referrer",
                HTTPField.Name("Cross-Origin-Opener-Policy")!: "same-origin",
                .crossOriginResourcePolicy: "same-origin",
            ]
            router.get(RouterPath(name == "index.html" ? "/" : "/console/\(name)")) { _, _ in
                Response(status: .ok, headers: headers, body: .init(byteBuffer: bytes))
            }
        }
        router.get("/api/session") { request, _ in try await describeSession(request) }
        router.post("/api/session") { request, _ in try await logIn(request) }
        router.delete("/api/session") { request, _ in
            clients.logins.end(of: request)
            return Response.json(["success": true])
        }
        router.post("/api/commands") { request, _ in try await execute(request) }
    }

    private func describeSession(_ request: Request) async throws -> Response {
        let pair = try await clients.pair(for: request)
        try await pair.node.checkLogin()
        return .json(["user": String(decoding: pair.user, as: UTF8.self)])
    }

    private func logIn(_ request: Request) async throws -> Response {
        struct Body: Decodable {
            let user: String?
            let password: String
        }
        let body = try Body.read(try await request.body.collect(upTo: 16 << 10))
        let login = Login(user: (body.user ?? "").utf8, password: body.password.utf8)
        try await clients.pair(for: login).node.checkLogin()
        var response = Response.json([
            "user": String(decoding: login.user, as: UTF8.self),
            "token": clients.logins.begin(login),
        ])
        response.headers[.cacheControl] = "no-store"
        return response
    }

    // MARK: Commands

    /// Their replies are not one for each command.
    private static let streamingCommands: Set = [
        "MONITOR", "PSUBSCRIBE", "PSYNC", "PUNSUBSCRIBE", "REPLCONF", "SKEIN.TAG", "SSUBSCRIBE",
        "SUBSCRIBE", "SUNSUBSCRIBE",
        "SYNC", "UNSUBSCRIBE", "CLIENT REPLY",
    ]

    /// Nothing tells the gateway that a caller has gone, so one of these could pop an element for nobody.
    private static func blocks(_ name: String, _ words: [[UInt8]]) -> Bool {
        ["BLMOVE", "BLMPOP", "BLPOP", "BRPOP", "BRPOPLPUSH", "BZMPOP", "BZPOPMAX", "BZPOPMIN"]
            .contains(name)
            || name.hasPrefix("XREAD")
                && words.lazy.map { String(decoding: $0, as: UTF8.self).uppercased() }.prefix {
                    $0 != "STREAMS"
                }.contains("BLOCK")
    }

    /// Runs commands in a pipeline, on a connection of their own to the gateway's node.
    private func execute(_ request: Request) async throws -> Response {
        struct Body: Decodable { let commands: [[String]] }
        let encoding = try Encoding(try Query(request))
        _ = try await clients.client(for: request)
        let body = try Body.read(try await request.body.collect(upTo: 8 << 20))
        guard (1...1000).contains(body.commands.count), !body.commands.contains([]) else {
            throw Failure(
                .badRequest, "\"commands\" must have 1 to 1000 commands, each with a name")
        }
        let commands = try body.commands.map { texts in
            let words = try texts.map(encoding.decode)
            let names = words.prefix(2).map { String(decoding: $0, as: UTF8.self).uppercased() }
            guard
                Self.streamingCommands.isDisjoint(with: [names[0], names.joined(separator: " ")]),
                !Self.blocks(names[0], words)
            else {
                throw Failure(
                    .unprocessableContent,
                    "\(names[0]) needs a persistent connection: use redis-cli")
            }
            // Without the secret, the node takes every caller for the gateway, which may be local.
            if names[0] == "DEBUG", clients.secret == nil,
                Caller.current?.address.isLoopback != true
            {
                throw Failure(.forbidden, "DEBUG is only for callers on this machine")
            }
            return Command(String(decoding: words[0], as: UTF8.self), Array(words[1...]))
        }
        let node = try await clients.pair(for: request).node
        // Otherwise each command would get NOAUTH as its reply.
        try await node.checkLogin()
        let replies = try await node.withConnection(replyBytesMax: Routes.valueBytesMax) {
            try await $0.pipeline(commands)
        }
        return .json(document: ["replies": .array(try replies.map { try Self.json($0, encoding) })])
    }

    private static func json(_ reply: Reply, _ encoding: Encoding) throws -> JSON {
        switch reply {
        case .null: .null
        case .bytes(let bytes):
            .string(
                encoding == .text
                    ? String(decoding: bytes, as: UTF8.self) : try encoding.encode(bytes))
        // JavaScript would round larger ones.
        case .integer(let number):
            number.magnitude < 1 << 53 ? .integer(Int(number)) : ["integer": "\(number)"]
        case .double(let number): ["double": "\(number)"]
        case .boolean(let value): .bool(value)
        case .error(let error): ["error": .string(error.message)]
        case .array(let parts): .array(try parts.map { try json($0, encoding) })
        case .map(let fields):
            [
                "map": .array(
                    try fields.map {
                        .array([try json($0.name, encoding), try json($0.value, encoding)])
                    })
            ]
        }
    }
}
