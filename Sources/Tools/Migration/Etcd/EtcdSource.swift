import Bytes
import JSONCoding
internal import ToolSupport

/// The etcd of a live import, read through its JSON gateway. Its keys and leases are never changed.
///
/// Methods throw `ConnectionError` if another attempt may succeed after `disconnect`.
///
/// The fence is the NOSPACE alarm. CORRUPT would also stop deletions, but it stops reads too, so the two sides could not be
/// compared.
final class EtcdSource {
    /// The source cannot supply a revision that the import needs.
    struct HistoryLost: Error {
        var reason = "the source has compacted a revision that the import needs"
    }

    /// One message of the watch.
    struct Changes {
        let pairs: [EtcdPair]
        /// Whether the next message may continue its last revision.
        let isFragment: Bool
    }

    /// Pages grow and shrink towards this size. Small ones are slow, because etcd counts all remaining keys for each.
    private static let pageBytes = 8 << 20
    private static let pageKeysMax = 10_000
    /// As a range's key it means from the first key, and as its end up to the last.
    private static let unbounded = JSON.string(JSON.base64([0]))
    /// The gRPC codes InvalidArgument, NotFound, PermissionDenied, FailedPrecondition and Unimplemented.
    private static let permanentCodes: Set<Double> = [3, 5, 7, 9, 12]
    private static let malformed = ImportTarget.Refusal(
        description: "the source's reply is not that of an etcd")

    private let location: Login.Location
    private let options: Import.LiveOptions
    private var requests, watch: HTTPConnection?
    private var token: String?
    private var pageKeys = 32
    /// From the last call of `revision`.
    private var seen: (cluster: String, revision: Int)?
    /// The member id of the alarm that is the fence. etcd accepts any, and this one lets a later run recognize it.
    private let fenceID: String
    /// Whether this run has raised that alarm, or tried to.
    private var hasFenced = false

    /// - Parameter target: distinguishes this import from others of the same source.
    init(_ url: String, _ options: Import.LiveOptions, target: String) throws {
        fenceID = "\(CRC64.checksum(Array(target.utf8).span) | 1)"
        location = try Login.Location(url, scheme: "etcd")
        self.options = options
        guard location.database == nil else {
            throw ConnectionError("the URL of an etcd has no path")
        }
    }

    private var port: Int { location.port ?? 2379 }
    var address: String {
        location.host.contains(":") ? "[\(location.host)]:\(port)" : "\(location.host):\(port)"
    }

    /// Ends the watch. The next request connects and authenticates again.
    func disconnect() {
        requests = nil
        watch = nil
        token = nil
    }

    /// The current revision, by a linearizable read. Throws if the source is not the one that it was before.
    func revision() throws -> Int {
        let header = try call("kv/range", ["key": Self.unbounded, "count_only": .bool(true)])[
            "header"]
        let revision = try Self.integer(header["revision"])
        guard (1..<1 << 61).contains(revision) else { throw Self.malformed }
        if let seen, seen.cluster != header["cluster_id"].plain || seen.revision > revision {
            throw ImportTarget.Refusal(
                description:
                    "the source has lost data, or is another etcd now: it was at revision \(seen.revision), and is at \(revision)"
            )
        }
        seen = (header["cluster_id"].plain, revision)
        return revision
    }

    /// As of the last call of `revision`. Never 0.
    var clusterID: Int { Int(truncatingIfNeeded: max(1, seen.flatMap { UInt64($0.cluster) } ?? 1)) }

    /// The number of keys as of a revision, or 0 for now. Throws unless the user may read all keys.
    func keyCount(at revision: Int = 0) throws -> Int {
        let request: JSON = [
            "key": Self.unbounded, "range_end": Self.unbounded, "count_only": .bool(true),
            "revision": "\(revision)",
        ]
        return try Self.integer(try call("kv/range", request)["count"])
    }

    // MARK: The fence

    /// Whether the NOSPACE alarm is raised.
    func refusesPuts() throws -> Bool { try !alarmedMembers().isEmpty }

    /// Raises that alarm. It lasts through restarts, and leaves reads and deletions alone.
    func fence() throws {
        hasFenced = true
        _ = try alarm("ACTIVATE")
    }

    /// Disarms the alarm if `fence` has raised it.
    func liftFence() throws {
        if hasFenced { _ = try alarm("DEACTIVATE") }
        hasFenced = false
    }

    /// Disarms the alarm of an earlier run that was interrupted during its cut-over. Returns whether there was one.
    func liftEarlierFence() throws -> Bool {
        guard try alarmedMembers().contains(fenceID) else { return false }
        _ = try alarm("DEACTIVATE")
        return true
    }

    private func alarmedMembers() throws -> [String] {
        try alarm("GET")["alarms"].elements.filter { $0["alarm"].plain == "NOSPACE" }
            .map { $0["memberID"].plain }
    }

    private func alarm(_ action: String) throws -> JSON {
        let request: JSON = [
            "action": .string(action), "memberID": .string(fenceID), "alarm": "NOSPACE",
        ]
        do { return try call("maintenance/alarm", request) } catch let error as ImportTarget.Refusal
        {
            throw ImportTarget.Refusal(
                description:
                    "not cut over: the source cannot be fenced (\(error)). Use a user with the role root, or stop all clients yourself and pass --writers-stopped"
            )
        }
    }

    // MARK: Reading

    /// The keys from `key` on as of a revision, and the key at which to continue.
    func page(from key: [UInt8], at revision: Int) throws -> (pairs: [EtcdPair], next: [UInt8]?) {
        let reply: JSON
        do {
            reply = try call(
                "kv/range",
                [
                    "key": .string(JSON.base64(key)), "range_end": Self.unbounded,
                    "revision": "\(revision)", "limit": "\(pageKeys)",
                ])
        } catch is HTTPConnection.TooLarge where pageKeys > 1 {
            pageKeys = max(1, pageKeys / 16)
            disconnect()
            return try page(from: key, at: revision)
        }
        let pairs = try reply["kvs"].elements.map(Self.pair)
        guard reply["more"].plain == "true" else { return (pairs, nil) }
        guard let last = pairs.last, !last.key.lexicographicallyPrecedes(key) else {
            throw Self.malformed
        }
        let bytes = pairs.reduce(1) { $0 + $1.key.count + $1.value.count }
        pageKeys = max(1, min(Self.pageKeysMax, 2 * pageKeys, pairs.count * Self.pageBytes / bytes))
        return (pairs, last.key + [0])
    }

    /// Granted seconds by id. Each lease costs a request, unless it is among `known`.
    func leases(known: [Int: Int] = [:]) throws -> [Int: Int] {
        var leases: [Int: Int] = [:]
        for lease in try call("lease/leases", [:])["leases"].elements {
            let id = try Self.integer(lease["ID"])
            let seconds =
                try known[id]
                ?? Self.integer(try call("lease/timetolive", ["ID": "\(id)"])["grantedTTL"])
            // Otherwise it has just ended.
            if seconds > 0 { leases[id] = seconds }
        }
        return leases
    }

    /// The next message of the watch on all keys; nil if there is none within this many milliseconds.
    ///
    /// - Parameter revision: where to begin if no watch is open.
    func changes(after revision: Int, within milliseconds: Int32) throws -> Changes? {
        let stream = try watch ?? openWatch(from: revision + 1)
        watch = stream
        guard let line = try stream.bodyLine(within: milliseconds) else { return nil }
        guard let message = JSONReader.object(in: line) else { throw Self.malformed }
        let result = message["result"]
        guard try Self.integer(result["compact_revision"]) == 0 else { throw HistoryLost() }
        guard !result.fields.isEmpty, result["canceled"].plain != "true" else {
            throw ConnectionError(
                "the watch has ended: "
                    + Self.shown(result["cancel_reason"].plain + message["error"]["message"].plain))
        }
        return Changes(
            pairs: try result["events"].elements.map { try Self.pair($0["kv"]) },
            isFragment: result["fragment"].plain == "true")
    }

    private func openWatch(from start: Int) throws -> HTTPConnection {
        // Authenticates, and makes sure that the events continue the same history.
        _ = try revision()
        let stream = try connect()
        let request: JSON = [
            "key": Self.unbounded, "range_end": Self.unbounded, "start_revision": "\(start)",
            "fragment": .bool(true),
        ]
        try post("watch", ["create_request": request], on: stream)
        return stream
    }

    // MARK: Requests

    private func connect() throws -> HTTPConnection {
        let socket = try options.connect(location.host, port, usesTLS: location.usesTLS)
        socket.tlsAdvice = "if it expects TLS, use etcds://"
        return HTTPConnection(socket)
    }

    private func call(_ method: String, _ request: JSON) throws -> JSON {
        let connection = try requests ?? connect()
        if exchange(&requests, with: connection) == nil { try logIn() }
        try post(method, request, on: connection)
        // Default values are omitted, so only the header tells an empty result from some other server's reply.
        guard let reply = JSONReader.object(in: try connection.body()),
            !reply["header"].fields.isEmpty
        else { throw Self.malformed }
        return reply
    }

    private func logIn() throws {
        // Unlike Redis, etcd has no default user, so a single word in the URL names one.
        guard let user = location.user ?? location.password else { return }
        let password =
            (location.user == nil ? nil : location.password) ?? Login.bytes(
                of: "SKEIN_SOURCE_PASSWORD") ?? []
        let login: JSON = [
            "name": .string(String(decoding: user, as: UTF8.self)),
            "password": .string(String(decoding: password, as: UTF8.self)),
        ]
        token = try call("auth/authenticate", login)["token"].plain
    }

    private func post(_ method: String, _ request: JSON, on connection: HTTPConnection) throws {
        var headers = ["Host: \(address)", "Content-Type: application/json"]
        if let token { headers.append("Authorization: \(token)") }
        let status = try connection.post("/v3/" + method, headers: headers, body: request.text)
        guard status == 200 else { throw Self.failure(status, try connection.body()) }
    }

    private static func failure(_ status: Int, _ body: [UInt8]) -> any Error {
        guard let error = JSONReader.object(in: body), case .number(let code) = error["code"] else {
            let advice =
                status == 404 ? ". It must be etcd 3.4 or newer, with enable-grpc-gateway" : ""
            return ConnectionError(
                "HTTP \(status) \(shown(String(decoding: body, as: UTF8.self)))\(advice)")
        }
        let text = shown(error["message"].plain)
        if text.hasSuffix("has been compacted") { return HistoryLost() }
        // Any change of users or roles invalidates the token in this way.
        guard permanentCodes.contains(code), !text.hasSuffix("auth store is old") else {
            return ConnectionError(text)
        }
        return ImportTarget.Refusal(description: "the source refuses: \(text)")
    }

    /// The beginning of a text from the source, safe for a terminal.
    private static func shown(_ text: String) -> String {
        printable(Array(text.utf8.prefix(200).prefix { $0 != 0x0A }))
    }

    private static func integer(_ field: JSON) throws -> Int {
        guard let number = field.plain.isEmpty ? 0 : Int(field.plain) else { throw malformed }
        return number
    }

    private static func pair(_ fields: JSON) throws -> EtcdPair {
        guard let key = JSON.bytes(base64: fields["key"].plain), !key.isEmpty,
            let value = JSON.bytes(base64: fields["value"].plain)
        else { throw malformed }
        return EtcdPair(
            key: key, value: value, createRevision: try integer(fields["create_revision"]),
            modRevision: try integer(fields["mod_revision"]),
            version: try integer(fields["version"]), lease: try integer(fields["lease"]))
    }
}
