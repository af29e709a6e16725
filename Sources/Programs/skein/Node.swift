import ArgumentParser
import Engine
import Glibc

/// `skein node`: the nodes of a running cluster.
struct Node: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Adds, removes, drains and lists the nodes of a running cluster.",
        discussion: """
            Talks to the client port of any member. A node is named by its number, its name or its \
            40-digit id.
            """,
        subcommands: [Add.self, Remove.self, Drain.self, List.self, TransferLeader.self])

    /// The member to connect to.
    struct Member: ParsableArguments {
        @Option(help: "A member's address: HOST, or HOST:PORT; 127.0.0.1 if it is not given.")
        var host: String?

        @Option(name: .shortAndLong, help: "Its port for clients; 6379 if it is not given.")
        var port: Int?

        @OptionGroup(title: "Login") var login: Login

        func validate() throws {
            guard (1...65535).contains(port ?? 1) else {
                throw ValidationError("--port must be from 1 to 65535.")
            }
        }

        func connect(seconds: Int = 15) throws -> NodeConnection {
            let place = host.flatMap(NodePlace.init)
            if let port, let other = place?.port, port != other {
                throw ConnectionError("--host says port \(other), --port \(port)")
            }
            let location = try login.location
            return try login.connect(
                host: place?.host ?? host ?? location?.host ?? "127.0.0.1",
                port: place?.port ?? port ?? location?.port ?? 6379, seconds: seconds)
        }

        /// Connects to another member at the address that the cluster reports; nil if it does not
        /// answer soon.
        func connect(to node: NodeLine) -> NodeConnection? {
            try? login.connect(host: node.host, port: node.port, seconds: 2)
        }

        /// Runs `body` with a connection. Prints an error as one line and exits with code 1.
        func run(_ body: (NodeConnection) throws -> Void) throws {
            do { try body(try connect()) } catch let error as ConnectionError {
                complain("skein: \(error)")
                throw ExitCode(1)
            }
        }
    }

    /// `skein node add HOST:PORT`
    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Makes a node a member that waits with 'join yes' and an empty directory.",
            discussion: """
                Sends SKEIN.MEET, and waits until the node is a member and has the groups that it is to hold; \
                with 0 seconds to wait it returns when the node is being looked for.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The new node's address and port for clients.")
        var address: String

        @Option(help: "Its port for nodes; the port for clients + 10000 if it is not given.")
        var clusterPort: Int?

        @Option(help: "Seconds to wait for.")
        var wait = 600

        func run() throws {
            guard let place = NodePlace(address) else {
                throw ValidationError("'\(address)' is not HOST:PORT")
            }
            try member.run { node in
                var words = ["SKEIN.MEET", place.host, "\(place.port)"]
                if let clusterPort { words.append("\(clusterPort)") }
                try node.call(words)
                try follow(
                    place.host, clusterPort ?? place.port + 10_000, seconds: wait, through: node)
            }
        }

        /// Prints the progress until the node is a member.
        private func follow(
            _ host: String, _ port: Int, seconds: Int, through node: NodeConnection
        ) throws {
            var told = ""
            for _ in 0..<max(0, seconds * 2) {
                let found = try NodeLine.all(through: node).first {
                    $0.host == host && $0.clusterPort == port && $0.state != "leaving"
                }
                guard let found else {
                    throw ConnectionError("\(address) is not being added any more: was it removed?")
                }
                if found.state == "refused" {
                    throw ConnectionError("\(address) cannot be added: \(found.obstacle)")
                }
                let text =
                    found.state == "met"
                    ? found.obstacle.isEmpty ? "being looked for" : found.obstacle
                    : "\(found.state), votes in \(found.voting) of \(found.groups) groups"
                if text != told { print("\(address): \(text)") }
                told = text
                if found.state == "member" { return }
                usleep(500_000)
            }
            if seconds > 0 {
                throw ConnectionError("not a member after \(seconds) seconds: \(told)")
            }
        }
    }

    /// `skein node remove ID`
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes a node from every group and from the cluster, dead or alive.",
            discussion: """
                Sends SKEIN.FORGET, and waits until the node is removed. Its leaderships are transferred \
                first. A removed node refuses all clients, even after a restart.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The node.")
        var node: String

        @Option(help: "Seconds to wait for.")
        var wait = 60

        func run() throws {
            try member.run { connection in
                let found = try NodeLine.named(node, through: connection)
                warnOfFewerCopies(without: found, try NodeStatus(asking: connection))
                // A node closes its clients' connections when it is removed, so another one must tell.
                let observer =
                    try found.link != "myself"
                    ? nil
                    : NodeLine.all(through: connection).filter { $0.link == "up" }.compactMap {
                        member.connect(to: $0)
                    }.first
                complain("removing \(found.name) (\(found.number))")
                try connection.call(["SKEIN.FORGET", "\(found.number)"])
                try follow(found, through: observer ?? connection)
            }
        }

        private func warnOfFewerCopies(without node: NodeLine, _ status: NodeStatus) {
            /// Nodes with the same `host` label hold one copy together.
            func copies(on members: [NodeStatus.Member]) -> Int {
                Set(members.map { $0.machine.isEmpty ? " \($0.number)" : $0.machine }).count
            }
            let withKeys = status.members.filter(\.flags.isEmpty)
            let left = copies(on: withKeys.filter { $0.number != node.number })
            guard left > 0, left < copies(on: withKeys), left < status.replicationFactor else {
                return
            }
            complain(
                "warning: without \(node.name), each key has \(left == 1 ? "1 copy" : "\(left) copies"), "
                    + "though replication-factor is \(status.replicationFactor)")
        }

        /// Prints what the removal waits for, whenever that changes.
        private func follow(_ node: NodeLine, through connection: NodeConnection) throws {
            var told = ""
            for _ in 0..<max(0, wait * 2) {
                let lines = try NodeLine.all(through: connection)
                guard lines.contains(where: { $0.number == node.number }) else {
                    return print("\(node.name) (\(node.number)) is no member any more")
                }
                let held = try GroupLine.all(through: connection).count {
                    $0.nodes.split(separator: ",").contains("\(node.number)")
                }
                let down = lines.filter {
                    $0.link == "down" && $0.number > 0 && $0.number != node.number
                }
                let text =
                    "\(node.name) is still in "
                    + (held == 0 ? "the system group" : held == 1 ? "1 group" : "\(held) groups")
                    + (down.isEmpty ? "" : "; down: " + down.map(\.name).joined(separator: ", "))
                if text != told { complain("waiting: \(text)") }
                told = text
                usleep(500_000)
            }
            if wait > 0 {
                throw ConnectionError(
                    "not removed after \(wait) seconds, and the cluster keeps trying: \(told)")
            }
        }
    }

    /// `skein node drain NODE`
    struct Drain: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Moves all data off a node, which stays a member: for maintenance.",
            discussion: """
                Sends SKEIN.DRAIN, and waits until other nodes hold and lead all groups. The node still serves clients. \
                With --undo it gets its share of the groups again.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The node.")
        var node: String

        @Flag(help: "Let the node hold groups again.")
        var undo = false

        @Option(help: "Seconds to wait for.")
        var wait = 600

        func run() throws {
            try member.run { connection in
                let found = try NodeLine.named(node, through: connection)
                try connection.call(["SKEIN.DRAIN", "\(found.number)", undo ? "OFF" : "ON"])
                let wanted = undo ? "member" : "drained"
                for _ in 0..<max(0, wait * 2) {
                    let state = try NodeLine.named("\(found.number)", through: connection).state
                    if state == wanted {
                        print(
                            "\(found.name) (\(found.number)) is \(undo ? "in use again" : "drained")"
                        )
                        return
                    }
                    usleep(500_000)
                }
                if wait > 0 {
                    throw ConnectionError(
                        "still not \(undo ? "in use" : "drained") after \(wait) seconds: see 'skein balance'"
                    )
                }
            }
        }
    }

    /// `skein node list`
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the nodes, as the member that is asked knows them.",
            discussion: """
                LEADS: the groups that the node leads; 0 is the group of the cluster itself. LAG: how many \
                entries of a group's log it lacks at most, as the groups' leaders tell; "?" if they do not.
                """)

        @OptionGroup var member: Member

        func run() throws {
            try member.run { connection in
                var rows = [
                    ["NODE", "NAME", "ADDRESS", "STATE", "LINK", "VOTES", "LEADS", "LAG", "ID"]
                ]
                let lines = try NodeLine.all(through: connection)
                let lags = lags(of: lines)
                for line in lines {
                    rows.append([
                        line.number == 0 ? "-" : "\(line.number)", line.name,
                        "\(line.host):\(line.port)@\(line.clusterPort)",
                        line.state + (line.isWitness ? ",witness" : ""), line.link,
                        "\(line.voting)/\(line.groups)", line.leads.isEmpty ? "-" : line.leads,
                        lag(of: line, lags), line.id,
                    ])
                }
                let widths = rows[0].indices.map { column in
                    rows.map { $0[column].count }.max() ?? 0
                }
                for row in rows {
                    // The id is last and needs no padding.
                    let cells = zip(row.dropLast(), widths).map { cell, width in
                        cell + String(repeating: " ", count: width - cell.count)
                    }
                    print((cells + [row[row.count - 1]]).joined(separator: "  "))
                }
            }
        }

        private func lag(of line: NodeLine, _ lags: [Int: Int]?) -> String {
            guard let lags else { return "?" }
            if let lag = lags[line.number] { return "\(lag)" }
            // A member without a lag leads all groups; a node that has just joined follows none.
            return line.state == "member" ? "0" : "-"
        }

        /// The lag of each node, by its number; nil if the leader of some group cannot be asked.
        private func lags(of lines: [NodeLine]) -> [Int: Int]? {
            let led = lines.reduce(0) { $0 + $1.leads.split(separator: ",").count }
            guard led == lines.first?.clusterGroups else { return nil }
            var lags: [Int: Int] = [:]
            for leader in lines where !leader.leads.isEmpty {
                guard let node = member.connect(to: leader),
                    let seen = try? NodeLine.all(through: node)
                else { return nil }
                for line in seen where line.lag != nil {
                    lags[line.number] = max(lags[line.number] ?? 0, line.lag ?? 0)
                }
            }
            return lags
        }
    }

    /// `skein node transfer-leader GROUP NODE`
    struct TransferLeader: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lets a node lead a group; 0 is the group of the cluster itself.")

        @OptionGroup var member: Member

        @Argument(help: "The group's number, from 0.")
        var group: Int

        @Argument(help: "The node.")
        var node: String

        func run() throws {
            try member.run { connection in
                let found = try NodeLine.named(node, through: connection)
                try connection.call(["SKEIN.TRANSFER", "\(group)", "\(found.number)"])
                print("\(found.name) (\(found.number)) leads group \(group)")
            }
        }
    }
}

/// HOST:PORT, with an IPv6 address in brackets.
struct NodePlace {
    let host: String
    let port: Int

    init?(_ text: String) {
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
        (self.host, self.port) = (String(host), port)
    }
}

/// A node as SKEIN.NODES describes it.
struct NodeLine {
    private let fields: ReplyFields

    var id: String { fields["id"] }
    var name: String { fields["name"] }
    var host: String { fields["host"] }
    var state: String { fields["state"] }
    var isWitness: Bool { fields["witness"] == "yes" }
    var link: String { fields["link"] }
    /// Why it is not a member yet, or cannot become one.
    var obstacle: String { fields["obstacle"] }
    /// How many groups it leads, and which.
    var leading: Int { fields.integer("leading") }
    var leads: String { fields["leads"] }
    /// The largest lag of this node, in log entries, in the groups that the queried node leads; nil
    /// if it leads none.
    var lag: Int? { Int(fields["lag"]) }
    var number: Int { fields.integer("number") }
    var port: Int { fields.integer("port") }
    var clusterPort: Int { fields.integer("cluster-port") }
    var groups: Int { fields.integer("groups") }
    /// All groups of the cluster.
    var clusterGroups: Int { fields.integer("cluster-groups") }
    var voting: Int { fields.integer("voting") }

    private init(_ reply: NodeReply) { fields = ReplyFields(reply) }

    static func all(through node: NodeConnection) throws -> [NodeLine] {
        guard case .list(let lines) = try node.call(["SKEIN.NODES"]) else {
            throw ConnectionError("the server there is not a Skein node")
        }
        return lines.map { NodeLine($0) }
    }

    /// Finds the node that an operator names by number, name or id.
    static func named(_ text: String, through node: NodeConnection) throws -> NodeLine {
        let lines = try all(through: node).filter { $0.number > 0 }
        let found =
            lines.first { "\($0.number)" == text || $0.id == text }
            ?? lines.last { $0.name == text }
        guard let found else { throw ConnectionError("there is no node \(text)") }
        return found
    }
}
