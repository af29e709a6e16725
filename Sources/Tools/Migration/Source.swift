import Administration
import RESP
internal import Slots
internal import ToolSupport
import UV

/// The Redis or Valkey of a live import: one server, or the primaries of a Redis Cluster.
final class Source {
    struct Primary {
        let host: String
        let port: Int
        /// For commands. The replication stream has a connection of its own.
        let connection: NodeConnection

        var name: String { "\(host):\(port)" }

        /// Sends reads to a database, and returns their replies. Throws if one is an error, or if the database cannot be selected.
        func read(_ commands: [Words], in database: Int) throws -> [ParsedReply] {
            let all = [words("SELECT", "\(database)")] + commands
            let replies = try connection.call(all: all)
            for (reply, command) in zip(replies, all) {
                guard let error = reply.errorText else { continue }
                throw ImportTarget.Refusal(
                    description:
                        "the source cannot be compared: \(name) refuses \(ImportTarget.describe(command)): \(error)"
                )
            }
            return Array(replies.dropFirst())
        }

        /// How far it has written its replication stream.
        func writtenOffset() throws -> Int {
            guard let offset = Int(try connection.info("replication")["master_repl_offset"] ?? "")
            else {
                throw ImportTarget.Refusal(description: "\(name) reports no master_repl_offset")
            }
            return offset
        }

        /// Ends all blocking commands with an error. Returns their number.
        func unblockClients() throws -> Int {
            guard try connection.info("clients")["blocked_clients"] != "0" else { return 0 }
            let lines = try connection.call(["CLIENT", "LIST"]).string.split(
                whereSeparator: \.isNewline)
            var count = 0
            for fields in lines.map({ $0.split(separator: " ") })
            where fields.contains(where: { $0.hasPrefix("flags=") && $0.dropFirst(6).contains("b") }
            ) {
                let command = words(
                    "CLIENT", "UNBLOCK", String(fields[0].dropFirst("id=".count)), "ERROR")
                let reply = try connection.call(all: [command])[0]
                if let error = reply.errorText { throw ConnectionError(error) }
                count += Int(reply.number ?? 0)
            }
            return count
        }

        /// The addresses of its replicas that take clients.
        func replicas() throws -> [(host: String, port: Int)] {
            try connection.info("replication").filter { $0.key.hasPrefix("slave") }.compactMap {
                let fields = Self.fields(of: $0.value)
                guard let host = fields["ip"], let port = fields["port"].flatMap({ Int($0) }),
                    port > 0
                else { return nil }
                return (host, port)
            }
        }

        /// Splits a value of INFO such as `ip=10.0.0.1,port=6379`.
        static func fields(of line: String) -> [String: String] {
            let pairs = line.split(separator: ",").map { $0.split(separator: "=").map(String.init) }
            return Dictionary(pairs.map { ($0.first ?? "", $0.last ?? "") }) { $1 }
        }

        /// The one of these positions that lies in this server's history, if any.
        func position(among known: [ImportState.Position]) throws -> ImportState.Position? {
            let info = try connection.info("replication")
            let offset = info["master_repl_offset"].flatMap { Int($0) } ?? 0
            let forkedAt = info["second_repl_offset"].flatMap { Int($0) } ?? 0
            return known.first {
                $0.replicationID == info["master_replid"] && $0.offset <= offset
                    || $0.replicationID == info["master_replid2"] && $0.offset < forkedAt
            }
        }
    }

    private let location: Login.Location
    private let options: Import.LiveOptions
    /// Also those without slots, since they may get some.
    private(set) var primaries: [Primary] = []
    private var primaryOfSlot: [Int] = []
    /// The addresses of the primaries by CLUSTER NODES, when they were connected.
    private var members: Set<String> = []
    /// Such as "Valkey 9.1.0".
    private(set) var product = ""
    /// PEXPIRETIME came with Redis 7.0.
    private(set) var knowsExpiryTimes = true

    init(_ url: String, _ options: Import.LiveOptions) throws {
        location = try Login.Location(url)
        self.options = options
        let port = location.port ?? 6379
        let first = try connect(location.host, port)
        let server = try first.info("server")
        guard server["skein_version"] == nil else {
            throw ImportTarget.Refusal(
                description:
                    "the source is a Skein node: use skein backup and skein restore, or skein export"
            )
        }
        product =
            server["valkey_version"].map { "Valkey \($0)" }
            ?? "Redis \(server["redis_version"] ?? "")"
        knowsExpiryTimes = Int(server["redis_version"]?.prefix { $0 != "." } ?? "") ?? 0 >= 7
        guard try first.info("cluster")["cluster_enabled"] == "1" else {
            primaries = [Primary(host: location.host, port: port, connection: first)]
            return
        }
        let listed = try Self.primaries(listedBy: first)
        members = Set(listed.map(\.address))
        try readSlots(through: first)
        for (address, hasSlots) in listed where !hasSlots {
            guard let colon = address.lastIndex(of: ":"),
                let port = Int(address[colon...].dropFirst())
            else { continue }
            _ = try add(String(address[..<colon]), port)
        }
    }

    /// The position of a primary, which is connected if it is new.
    private func add(_ named: String, _ port: Int) throws -> Int {
        let host = named.isEmpty ? location.host : named
        if let at = primaries.firstIndex(where: { $0.host == host && $0.port == port }) {
            return at
        }
        primaries.append(Primary(host: host, port: port, connection: try connect(host, port)))
        return primaries.count - 1
    }

    private func readSlots(through connection: NodeConnection) throws {
        primaryOfSlot = Array(repeating: 0, count: HashSlot.count)
        let ranges = try connection.call(all: [words("CLUSTER", "SLOTS")])[0].elements.map(
            \.elements
        )
        .filter { $0.count >= 3 && $0[2].elements.count >= 2 }
        guard !ranges.isEmpty else {
            throw ConnectionError("no node of the source cluster has slots")
        }
        for range in ranges.sorted(by: { $0[0].number ?? 0 < $1[0].number ?? 0 }) {
            let at = try add(
                String(decoding: range[2].elements[0].bytes ?? [], as: UTF8.self),
                Int(range[2].elements[1].number ?? 0))
            let (first, last) = (Int(range[0].number ?? 0), Int(range[1].number ?? 0))
            for slot in stride(from: max(0, first), through: min(last, HashSlot.count - 1), by: 1) {
                primaryOfSlot[slot] = at
            }
        }
    }

    private static func primaries(listedBy connection: NodeConnection) throws -> [(
        address: String, hasSlots: Bool
    )] {
        try connection.call(["CLUSTER", "NODES"]).string.split(whereSeparator: \.isNewline)
            .compactMap {
                let fields = $0.split(separator: " ")
                guard fields.count >= 8 else { return nil }
                let flags = Set(fields[2].split(separator: ","))
                guard flags.contains("master"),
                    flags.isDisjoint(with: ["fail", "handshake", "noaddr"])
                else { return nil }
                return (
                    String(fields[1].prefix { $0 != "@" }),
                    fields[8...].contains { !$0.hasPrefix("[") }
                )
            }
    }

    /// Learns where the slots of a Redis Cluster are now. Throws if it has other primaries by now.
    func refresh() throws {
        guard isCluster else { return }
        let connection = primaries[0].connection
        let count = primaries.count
        try readSlots(through: connection)
        guard primaries.count == count,
            Set(try Self.primaries(listedBy: connection).map(\.address)) == members
        else { throw ConnectionError("its primaries have changed") }
    }

    /// They came with the same version.
    var hasFunctions: Bool { knowsExpiryTimes }
    var isCluster: Bool { !primaryOfSlot.isEmpty }

    /// The position in `primaries` of a key's server.
    func primary(of key: [UInt8]) -> Int {
        isCluster ? primaryOfSlot[Int(HashSlot.of(key: key.span).raw)] : 0
    }

    /// Connects and authenticates. The cluster's own credentials are never sent here.
    func connect(_ host: String, _ port: Int) throws -> NodeConnection {
        let connection = try options.connect(host, port, usesTLS: location.usesTLS)
        if let password = location.password ?? Login.bytes(of: "SKEIN_SOURCE_PASSWORD") {
            try connection.call(words("AUTH") + (location.user.map { [$0] } ?? []) + [password])
        }
        return connection
    }
}

extension Import.LiveOptions {
    /// Connects to a source, with the certificates for it.
    func connect(_ host: String, _ port: Int, usesTLS: Bool) throws -> NodeConnection {
        var files = TLSContext.Certificates()
        files.clientCheck = .none
        files.authorities = sourceCacert
        files.chain = sourceCert
        files.key = sourceKey ?? sourceCert
        do {
            let session = usesTLS ? TLSSession(try TLSContext(files), as: .client(host: host)) : nil
            return try NodeConnection(host: host, port: port, session, seconds: 60)
        } catch let error as UVError { throw ConnectionError("\(host):\(port): \(error)") }
    }
}
