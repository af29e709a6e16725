public import JSONCoding

/// What an operator can see and do in a running cluster. `skein` and the gateway's admin API are both thin layers over it.
///
/// It sends ordinary commands, so the nodes check every permission. Reports are JSON documents, whose schemas are in
/// docs/using/openapi.yaml. All methods throw `AdminError`.
public struct ClusterAdmin: Sendable {
    let link: any ClusterLink

    public init(_ link: any ClusterLink) { self.link = link }

    /// The view of the member that the link leads to.
    public func ownStatus() async throws -> NodeStatus {
        try NodeStatus(try await link.call(["SKEIN.STATUS"]))
    }

    /// The status of the connected node. Throws if the node belongs to no cluster.
    func memberStatus() async throws -> NodeStatus {
        let own = try await ownStatus()
        guard !own.members.isEmpty else {
            throw AdminError(
                .unavailable, "the node at this address belongs to no cluster: \(own.reason)")
        }
        return own
    }

    /// Sends a command to all members. Returns the replies of those that could be reached, and the others' names.
    func askAll(_ words: [String]) async throws -> (
        replies: [(node: String, reply: NodeReply)], missing: [String]
    ) {
        try await askAll(words, try await memberStatus().members)
    }

    /// Sends a command to the given members. Returns the replies of the reachable ones, and the names of the others.
    func askAll(_ words: [String], _ members: [NodeStatus.Member]) async throws -> (
        replies: [(node: String, reply: NodeReply)], missing: [String]
    ) {
        var replies: [(String, NodeReply)] = []
        var missing: [String] = []
        for (member, outcome) in zip(members, try await link.ask(members, words)) {
            switch outcome {
            case .success(let reply): replies.append((member.name, reply))
            case .failure(let error) where error.kind == .unavailable: missing.append(member.name)
            case .failure(let error): throw error
            }
        }
        return (replies, missing)
    }

    /// Asks every node that any reply names. It needs no majority.
    public func status() async throws -> ClusterStatus {
        let first = try await memberStatus()
        var replies: [NodeStatus] = []
        var occupantReasons: [Int: String] = [:]
        var asked: Set<Int> = []
        var pending = first.members
        while !pending.isEmpty {
            asked.formUnion(pending.map(\.number))
            for (member, outcome) in zip(pending, try await link.ask(pending, ["SKEIN.STATUS"])) {
                guard let reply = try? NodeStatus(outcome.get()) else { continue }
                // Another node may have taken its address.
                if reply.cluster == first.cluster, reply.number == member.number {
                    replies.append(reply)
                } else if !reply.reason.isEmpty {
                    occupantReasons[member.number] = reply.reason
                } else if reply.cluster == first.cluster,
                    reply.name(of: reply.number) == member.name
                {
                    occupantReasons[member.number] = "its node id is \(reply.number)"
                }
            }
            let newest = replies.max { $0.mapVersion < $1.mapVersion }
            pending = newest?.members.filter { !asked.contains($0.number) } ?? []
        }
        if !replies.contains(where: { $0.number == first.number }) { replies.append(first) }
        guard let status = ClusterStatus(replies, occupantReasons: occupantReasons) else {
            throw AdminError.noSkein
        }
        return status
    }

    // MARK: Nodes and groups

    func nodeLines() async throws -> [NodeLine] {
        try NodeLine.all(in: try await link.call(["SKEIN.NODES"]))
    }

    /// Finds a node by its name, id or number.
    public func node(_ text: String) async throws -> NodeLine {
        let lines = try await nodeLines().filter { $0.number > 0 }
        if let named = lines.last(where: { $0.name.utf8.elementsEqual(text.utf8) || $0.id == text })
        {
            return named
        }
        guard let found = lines.first(where: { "\($0.number)" == text }) else {
            let names = lines.map(\.name).joined(separator: ", ")
            throw AdminError(.notFound, "there is no node \(text); the members are \(names)")
        }
        // Nodes are numbered in the order in which they join, so an operator who says 4 may well mean n4, whose number is 5.
        func endsInNumber(_ line: NodeLine) -> Bool {
            Int(String(line.name.reversed().prefix(while: \.isNumber).reversed())) == found.number
        }
        if !endsInNumber(found), let other = lines.first(where: endsInNumber) {
            throw AdminError(
                .invalid,
                "\(text) is ambiguous: it is the number of \(found.name), not of \(other.name). Use the node's name"
            )
        }
        return found
    }

    /// The members, and the nodes that are being added.
    public func nodes() async throws -> JSON {
        let lines = try await nodeLines()
        let lags = try await lags(of: lines)
        let rows: [JSON] = lines.map { line in
            // A member without a lag leads all groups; a node that has just joined follows none.
            let lag = lags.flatMap { $0[line.number] ?? (line.state == "member" ? 0 : nil) }
            return [
                "name": .string(line.name), "number": .integer(line.number), "id": .string(line.id),
                "host": .string(line.host), "port": .integer(line.port),
                "cluster_port": .integer(line.clusterPort), "state": .string(line.state),
                "witness": .bool(line.isWitness), "link": .string(line.link),
                "votes": .integer(line.voting), "groups": .integer(line.groups),
                "leads": .array(line.leads.map(JSON.integer)), "lag": JSON(lag),
                "obstacle": JSON(line.joinError.isEmpty ? nil : line.joinError),
                "region": .string(line.region), "read_replicas": .integer(line.reading),
            ]
        }
        return ["nodes": .array(rows), "lags_known": .bool(lags != nil)]
    }

    /// The lag of each node, by its number; nil if the leader of some group cannot be asked.
    private func lags(of lines: [NodeLine]) async throws -> [Int: Int]? {
        guard lines.map(\.leads.count).reduce(0, +) == lines.first?.clusterGroups,
            let own = try? await ownStatus()
        else { return nil }
        let leaders = own.members.filter { member in
            lines.contains { $0.number == member.number && !$0.leads.isEmpty }
        }
        var lags: [Int: Int] = [:]
        for outcome in try await link.ask(leaders, ["SKEIN.NODES"]) {
            guard let seen = try? NodeLine.all(in: outcome.get()) else { return nil }
            for line in seen {
                if let lag = line.lag { lags[line.number] = max(lags[line.number] ?? 0, lag) }
            }
        }
        return lags
    }

    /// Returns a function from the numbers of nodes to their names.
    private static func names(of lines: [NodeLine]) -> (Int) -> String {
        { number in lines.first { $0.number == number }?.name ?? "\(number)" }
    }

    func groupLines() async throws -> [ReplyFields] {
        try await link.call(["SKEIN.GROUPS"]).elements.map(ReplyFields.init)
    }

    /// The groups with keys, as one member sees them.
    public func groups() async throws -> JSON {
        let nodes = try await nodeLines()
        let name = Self.names(of: nodes)
        let rows: [JSON] = try await groupLines().map { group in
            let leader = nodes.first { $0.number > 0 && $0.number == group.integer("leader") }
            return [
                "number": .integer(group.integer("number")),
                "first_slot": .integer(group.integer("first-slot")),
                "last_slot": .integer(group.integer("last-slot")), "state": .string(group["state"]),
                "health": .string(group["health"]),
                "leader": JSON(group.integer("leader") > 0 ? name(group.integer("leader")) : nil),
                "nodes": JSON(group.integers("nodes").map(name)),
                "down": JSON(group.integers("down").map(name)),
                "readers": JSON(group.integers("readers").map(name)),
                "leader_region": .string(leader?.region ?? ""),
                "bytes": .integer(group.integer("bytes")), "rate": .integer(group.integer("rate")),
            ]
        }
        return ["groups": .array(rows)]
    }

    /// The moves in progress and those that will follow, with their reasons.
    public func balance() async throws -> JSON {
        let name = Self.names(of: try await nodeLines())
        let steps: [JSON] = try await link.call(["SKEIN.BALANCE"]).elements.map(ReplyFields.init)
            .map {
                [
                    "group": .integer($0.integer("group")), "what": .string($0["what"]),
                    "from": JSON($0.integers("from").map(name)),
                    "to": JSON($0.integers("to").map(name)),
                    "bytes": .integer($0.integer("bytes")), "rate": .integer($0.integer("rate")),
                    "reason": .string($0["reason"]), "keys": JSON($0.fields["keys"]),
                    "remedy": JSON($0.fields["remedy"]),
                ]
            }
        return [
            "health": .string(try await link.call(["SKEIN.HEALTH"]).string), "steps": .array(steps),
        ]
    }
}

/// A node as SKEIN.NODES describes it.
public struct NodeLine: Sendable {
    private let fields: ReplyFields

    public var id: String { fields["id"] }
    public var name: String { fields["name"] }
    public var host: String { fields["host"] }
    public var state: String { fields["state"] }
    public var link: String { fields["link"] }
    /// 0 while it is being looked for.
    public var number: Int { fields.integer("number") }
    public var port: Int { fields.integer("port") }
    /// The groups that it leads.
    public var leads: [Int] { fields.integers("leads") }
    public var isWitness: Bool { fields["witness"] == "yes" }
    /// Why it is not a member yet, or cannot become one.
    var joinError: String { fields["obstacle"] }
    /// Its largest lag, in log entries, in the groups that the queried node leads; nil if that leads none.
    var lag: Int? { Int(fields["lag"]) }
    var clusterPort: Int { fields.integer("cluster-port") }
    /// The groups in which it should vote, those in which it does, and all groups of the cluster.
    var groups: Int { fields.integer("groups") }
    var voting: Int { fields.integer("voting") }
    var clusterGroups: Int { fields.integer("cluster-groups") }
    /// How many read replicas it has.
    var reading: Int { fields.integer("reading") }
    var region: String { fields["region"] }

    /// - Throws: `AdminError` if it is not a SKEIN.NODES reply.
    public static func all(in reply: NodeReply) throws -> [NodeLine] {
        guard case .list(let lines) = reply else { throw AdminError.noSkein }
        return lines.map { NodeLine(fields: ReplyFields($0)) }
    }
}

/// `HOST:PORT`, with an IPv6 address in brackets.
public struct NodePlace: Sendable {
    public let host: String
    public let port: Int

    public init(host: String, port: Int) { (self.host, self.port) = (host, port) }

    public init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"),
            let port = Int(text[text.index(after: colon)...]), (1...65535).contains(port)
        else { return nil }
        var host = text[..<colon]
        if host.first == "[", host.last == "]" {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            return nil
        }
        guard !host.isEmpty else { return nil }
        self.init(host: String(host), port: port)
    }
}
