public import Administration
import Glibc
public import RESP
internal import Slots
public import ToolSupport

/// How far an import has come. It is kept in the key `skein:import` of database 0, so that it can change in one transaction
/// with the data, and is gone when the import is complete. The key also has its writer's id, because it stays when an operator
/// ends the import by hand.
public enum ImportState: Equatable {
    /// A place in a source's replication stream.
    public struct Position: Equatable, Sendable {
        var replicationID: String
        /// Of the last byte that is applied.
        var offset: Int
        /// The database that the stream has selected.
        var database = 0
    }

    /// The file with this fingerprint is being loaded.
    case file(String)
    /// The sources' RDB files are being loaded.
    case loading
    /// One position for each source.
    case following([Position])

    public static let key = Array("skein:import".utf8)

    /// Nil if there is none, or if it is left from an import up to `ended`.
    init?(_ reply: ParsedReply, ended: Int = 0) {
        var fields = String(decoding: reply.bytes ?? [], as: UTF8.self).split(separator: " ").map(
            String.init)
        guard !fields.isEmpty, Int(fields.removeFirst()) ?? 0 > ended else { return nil }
        switch fields.first {
        case "file" where fields.count == 2: self = .file(fields[1])
        case "loading": self = .loading
        case "following" where fields.count % 3 == 1:
            self = .following(
                stride(from: 1, to: fields.count, by: 3).map {
                    Position(
                        replicationID: fields[$0], offset: Int(fields[$0 + 1]) ?? 0,
                        database: Int(fields[$0 + 2]) ?? 0)
                })
        default: return nil
        }
    }

    fileprivate func command(by id: Int) -> Words {
        let text =
            switch self {
            case .file(let fingerprint): "file \(fingerprint)"
            case .loading: "loading"
            case .following(let positions):
                positions.reduce("following") {
                    "\($0) \($1.replicationID) \($1.offset) \($1.database)"
                }
            }
        return words("SET") + [Self.key] + words("\(id) \(text)")
    }
}

/// A key's name for a message, cut to 80 bytes.
public func quoted(key: [UInt8]) -> String {
    "'\(String(decoding: key.prefix(80), as: UTF8.self))'"
}

/// The cluster that an import writes to, through any node that works.
public final class ImportTarget {
    /// An error that another attempt would meet again.
    public struct Refusal: Error, CustomStringConvertible {
        public let description: String

        public init(description: String) { self.description = description }
    }

    /// How long the cluster may be unavailable, in milliseconds.
    private static let outageMax: Int64 = 300_000

    private let member: Member
    /// The members, as they were at the start.
    public let nodes: [NodeLine]
    private var connection: NodeConnection?
    private var nextNode = 0
    /// A connection was given up. A node that is frozen may execute its writes at any later time, unless the id is renewed.
    private var mustRenew = false
    private let requestTimeout: Int64
    /// What `begin` has got from the cluster.
    private var id: Int?

    /// - Parameter usesOtherNodes: false if the login is valid only on the given one.
    public init(_ member: Member, usesOtherNodes: Bool = true) throws {
        self.member = member
        let first = try member.connect()
        nodes = try NodeLine.all(through: first).filter {
            usesOtherNodes && $0.number > 0 && $0.port > 0
        }
        requestTimeout = Int64(
            ReplyFields(try first.call(["CONFIG", "GET", "request-timeout"])).integer(
                "request-timeout"))
    }

    /// Runs `body` until it throws no `ConnectionError`, each time on a new connection that has database 0 selected.
    public func retrying<Result>(_ body: (NodeConnection) throws -> Result) throws -> Result {
        let begun = now()
        var hasComplained = false
        while true {
            do {
                let node = try connection ?? connect()
                connection = node
                return try body(node)
            } catch let error as ConnectionError {
                guard !error.isAboutPassword, now() - begun < Self.outageMax else {
                    throw Refusal(description: error.description)
                }
                if !hasComplained { complain("skein: the cluster: \(error); trying again") }
                hasComplained = true
                abandonConnection()
                nextNode = (nextNode + 1) % (nodes.count + 1)
                usleep(100_000)
            }
        }
    }

    /// Gives up the connection. The next one first shuts out the writes that may still be in flight.
    public func abandonConnection() {
        connection = nil
        mustRenew = true
    }

    private func connect() throws -> NodeConnection {
        let seconds = Int(requestTimeout / 1000) + 10
        let node =
            nextNode == 0
            ? try member.connect(seconds: seconds)
            : try member.login.connect(
                host: nodes[nextNode - 1].host, port: nodes[nextNode - 1].port, seconds: seconds)
        try node.relaxPipelineOrder()
        guard var id else { return node }
        func call(_ command: Words) throws {
            try Self.check(try node.call(all: [command])[0], of: command)
        }
        let renews = mustRenew
        if renews {
            try call(words("SKEIN.IMPORT", "RENEW", "\(id)"))
            id += 1
            self.id = id
        }
        try call(words("CLIENT", "IMPORT-SOURCE", "\(id)"))
        if renews { try Self.confirm(through: node) }
        mustRenew = false
        return node
    }

    /// Throws an error reply: as a `ConnectionError` if another attempt may succeed.
    public static func check(_ reply: ParsedReply, of command: @autoclosure () -> Words) throws {
        guard let text = reply.errorText else { return }
        if ["TRYAGAIN", "CLUSTERDOWN", "UNCERTAIN", "LOADING", "BUSY "].contains(
            where: text.hasPrefix)
        {
            throw ConnectionError(text)
        }
        guard !text.contains("NOIMPORT") else {
            throw Refusal(
                description:
                    "this import has ended: it was aborted, or another importer has taken over")
        }
        let remedy =
            text.contains("OOM ")
            ? " Give the nodes more memory. An import must then be run again." : ""
        throw Refusal(description: "the cluster refuses \(describe(command())): \(text)\(remedy)")
    }

    /// The name and the first argument of a command.
    static func describe(_ command: Words) -> String {
        "'"
            + command.prefix(2).map { String(decoding: $0.prefix(80), as: UTF8.self) }.joined(
                separator: " ") + "'"
    }

    /// Executes commands that may be repeated, and returns their replies, none of which is an error.
    @discardableResult
    public func perform(_ commands: [Words], in database: Int = 0) throws -> [ParsedReply] {
        let all = [words("SELECT", "\(database)")] + commands
        return try retrying { node in
            let replies = try node.call(all: all)
            for (reply, command) in zip(replies, all) { try Self.check(reply, of: command) }
            return Array(replies.dropFirst())
        }
    }

    // MARK: The right to write

    /// Whether the cluster refuses the late writes of connections that were given up.
    var isFenced: Bool { id != nil }

    /// Becomes the cluster's importer. When this returns, no earlier one can write any more.
    public func begin(with command: String = "SKEIN.IMPORT") throws {
        id = try perform([words(command, "BEGIN")])[0].number.map { Int($0) }
        connection = nil
        mustRenew = false
        try confirm()
    }

    /// Throws unless every group takes this importer's writes. It sends one that changes nothing.
    public func confirm() throws { try retrying(Self.confirm) }

    private static func confirm(through node: NodeConnection) throws {
        let command = words("SWAPDB", "0", "0")
        var reply = try node.call(all: [command])[0]
        // The groups log a new id a moment after it was given.
        for _ in 0..<200 where reply.errorText?.hasPrefix("TRYAGAIN") == true {
            usleep(10_000)
            reply = try node.call(all: [command])[0]
        }
        try check(reply, of: command)
    }

    /// Throws if the node knows that this import has ended. Unlike `confirm`, it costs the cluster nothing.
    func throwIfEnded() throws {
        if let id { try perform([words("CLIENT", "IMPORT-SOURCE", "\(id)")]) }
    }

    /// Gives up the right to write, ends `import-mode`, and removes the state.
    func end() throws {
        guard id != nil else { return }
        // No write of a connection that was given up may follow.
        try confirm()
        // A repetition must not fail because the first attempt has succeeded.
        let ended = id.take() ?? 0
        connection = nil
        try perform([words("SKEIN.IMPORT", "END", "\(ended)")])
        // It no longer counts, so it may stay if the cluster refuses this.
        _ = try? perform([words("DEL") + [ImportState.key]])
    }

    // MARK: State

    /// Nil if no import is in progress.
    func state() throws -> ImportState? {
        let replies = try perform([
            words("GET") + [ImportState.key], words("SKEIN.IMPORT", "ENDED"),
        ])
        return ImportState(replies[0], ended: Int(replies[1].number ?? 0))
    }

    func command(storing state: ImportState) -> Words { state.command(by: id ?? 0) }

    func setState(_ state: ImportState) throws { try perform([command(storing: state)]) }

    /// Of all databases, with the key of the state.
    func keyCount() throws -> Int {
        try perform((0..<16).flatMap { [words("SELECT", "\($0)"), words("DBSIZE")] }).reduce(0) {
            $0 + Int($1.number ?? 0)
        }
    }

    public func hasKeys() throws -> Bool { try keyCount() > 0 }

    func isInImportMode() throws -> Bool {
        try perform([words("CONFIG", "GET", "import-mode")])[0].elements.last
            == .bulk(Array("yes".utf8))
    }

    /// When this has turned the mode on, no group takes the writes of other clients any more.
    func setImportMode(_ isOn: Bool) throws {
        try perform([words("CONFIG", "SET", "import-mode", isOn ? "yes" : "no")])
        guard isOn else { return }
        // Each group takes the mode from its own log. One that has a newer id has the mode, too.
        abandonConnection()
        try retrying { _ in }
    }

    /// Whether the cluster evicts keys when its memory is full.
    func mayEvict() throws -> Bool {
        let policy = try perform([words("CONFIG", "GET", "maxmemory-policy")])[0].elements.last
        return try policy != .bulk(Array("noeviction".utf8)) && !isInImportMode()
    }

    /// The lines of INFO about the nodes' Redis replicas, and the names of the members that do not reply.
    func exports() -> (lines: [String], silent: [String]) {
        let reports = nodes.map { (node: $0, fields: info("replication", of: $0)) }
        return (
            reports.flatMap { $0.fields.filter { $0.key.hasPrefix("export") }.map(\.value) },
            reports.filter { $0.fields.isEmpty && $0.node.state == "member" }.map(\.node.name)
        )
    }

    /// A section of INFO; empty if the node does not reply.
    public func info(_ section: String, of node: NodeLine) -> [String: String] {
        (try? connect(to: node)?.info(section)) ?? [:]
    }

    private func connect(to node: NodeLine) -> NodeConnection? {
        try? node.link == "myself" ? member.connect() : member.connect(to: node)
    }

    // MARK: The cluster

    /// The groups' slots.
    struct GroupMap {
        fileprivate var groupOfSlot = [Int](repeating: 0, count: HashSlot.count)
        fileprivate(set) var count = 0

        /// From 0 to `count` - 1.
        func group(of key: [UInt8]) -> Int {
            count == 1 ? 0 : groupOfSlot[Int(HashSlot.of(key: key.span).raw)]
        }
    }

    func groupMap() throws -> GroupMap {
        var map = GroupMap()
        for line in try perform([words("SKEIN.GROUPS")])[0].elements {
            let fields = ReplyFields(try NodeReply(line))
            guard fields.integer("number") > 0 else { continue }
            for slot in fields.integer("first-slot")...fields.integer("last-slot") {
                map.groupOfSlot[slot] = map.count
            }
            map.count += 1
        }
        guard map.count > 0 else { throw Refusal(description: "the cluster is not founded yet") }
        return map
    }

    /// Throws if some node cannot hold its share of this many bytes.
    ///
    /// - Parameter besideKeys: whether the keys that it has now stay.
    func checkMemory(for bytes: Int, besideKeys: Bool) throws {
        let holders = nodes.filter { $0.state == "member" && !$0.isWitness }
        let factor = ReplyFields(
            try NodeReply(try perform([words("CONFIG", "GET", "replication-factor")])[0])
        ).integer("replication-factor")
        let share = bytes * min(factor, holders.count) / max(1, holders.count)
        for node in holders {
            guard let connection = connect(to: node),
                let memory = try? connection.info("memory"),
                let storage = try? connection.info("storage")
            else { continue }
            let info = memory.merging(storage) { first, _ in first }.compactMapValues { Int($0) }
            var limit = ["maxmemory", "dataset_capacity"].compactMap { info[$0] }.filter { $0 > 0 }
                .min()
            if let hot = info["storage_memory_limit"], let cold = info["storage_max_size"] {
                limit = cold > 0 ? hot + cold : nil
            }
            guard let limit else { continue }
            let used = (info["used_memory_dataset"] ?? 0) + (info["cold_bytes"] ?? 0)
            let free = limit - (besideKeys ? used : 0)
            guard share > free else { continue }
            throw Refusal(
                description:
                    "nothing was written: node \(node.name) would need about \(FileSize(share)) of memory, and has \(FileSize(max(0, free))). "
                    + "Raise maxmemory or storage-max-size, set storage-engine, add memory or nodes, or pass --skip-memory-check"
            )
        }
    }
}
