import Administration
import ArgumentParser
import Glibc
import JSONCoding
internal import ToolSupport

/// `skein node`: the nodes of a running cluster.
struct Node: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Adds, removes, drains and lists the nodes of a running cluster.",
        discussion: """
            Connects to the client port of any member. Identify a node by its name, its 40-digit \
            id or its number. A number is not accepted if another node's name ends in that number.
            """,
        subcommands: [Add.self, Remove.self, Drain.self, List.self, TransferLeader.self])

    /// `skein node add HOST:PORT`
    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds a node that was started with 'join yes' and an empty data directory.",
            discussion: """
                Sends SKEIN.MEET, and waits until the node is a member and has received its \
                replicas. If the time to wait is 0, it returns as soon as the cluster starts \
                connecting to the node.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The new node's address and client port.")
        var address: String

        @Option(help: "The new node's cluster port. Default: its client port + 10000.")
        var clusterPort: Int?

        @Option(help: "How many seconds to wait.")
        var wait: Seconds = 600

        func validate() throws {
            guard NodePlace(address) != nil else {
                throw ValidationError("'\(address)' is not HOST:PORT")
            }
        }

        func run() throws {
            try member.administer {
                try await $0.addNode(address, clusterPort: clusterPort).show(waiting: wait.count)
            }
        }
    }

    /// `skein node remove NODE`
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes a node from the cluster, whether it is running or not.",
            discussion: """
                Sends SKEIN.FORGET, and waits until the node is removed. The groups that it leads \
                get new leaders first. A removed node refuses all clients, even after a restart.

                Asks for confirmation if keys would have fewer copies than replication-factor, or \
                if the cluster would tolerate fewer failures. Without a terminal, such a removal \
                requires --yes.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The node.")
        var node: String

        @Option(help: "How many seconds to wait.")
        var wait: Seconds = 60

        @Flag(
            name: .shortAndLong,
            help: "Do not ask for confirmation, even if the cluster loses redundancy.")
        var yes = false

        func run() throws {
            if let risk = try member.administer({ try await $0.risk(ofRemoving: node) }) {
                if yes {
                    complain("warning: \(risk.loss)")
                } else {
                    try confirm(risk.loss, remedy: risk.remedy)
                }
            }
            try member.administer { try await $0.removeNode(node).show(waiting: wait.count) }
        }

        private func confirm(_ risk: String, remedy: String) throws {
            guard isatty(STDIN_FILENO) == 1 else {
                throw Output.failure(
                    "nothing was removed: \(risk). \(remedy), or pass --yes")
            }
            guard isConfirmed("warning: \(risk)\nRemove it anyway?") else {
                throw Output.failure("nothing was removed")
            }
        }
    }

    /// `skein node drain NODE`
    struct Drain: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Moves all data off a node for maintenance. The node remains a member.",
            discussion: """
                Sends SKEIN.DRAIN, and waits until all replicas and leaders have moved to other \
                nodes. The drained node still serves clients. With --undo, it gets its share of \
                the groups back.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The node.")
        var node: String

        @Flag(help: "Let the node hold groups again.")
        var undo = false

        @Option(help: "How many seconds to wait.")
        var wait: Seconds = 600

        func run() throws {
            try member.administer { try await $0.drain(node, undo: undo).show(waiting: wait.count) }
        }
    }

    /// `skein node list`
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the nodes, as seen by the member that you connect to.",
            discussion: """
                LEADS lists the groups that the node leads; 0 is the system group. LAG is the \
                largest number of log entries by which the node is behind in any group, or "?" if \
                the leaders do not report it.
                """)

        @OptionGroup var member: Member

        func run() throws {
            let report = try member.administer { try await $0.nodes() }
            let extra = OptionalColumns(
                ["REGION": "region", "READ REPLICAS": "read_replicas"], of: report["nodes"])
            Output.result(report) {
                table(
                    ["NODE", "NAME", "ADDRESS", "STATE", "LINK", "VOTES", "LEADS", "LAG", "ID"]
                        + extra.titles,
                    report["nodes"].elements.map { node in
                        let cells: [String] = [
                            node["number"].integer == 0 ? "" : node["number"].plain,
                            node["name"].plain,
                            "\(node["host"].plain):\(node["port"].plain)@\(node["cluster_port"].plain)",
                            Style.state(node["state"].plain)
                                + (node["witness"].plain == "true" ? ",witness" : ""),
                            Style.state(node["link"].plain),
                            "\(node["votes"].plain)/\(node["groups"].plain)",
                            node["leads"].plain,
                            report["lags_known"].plain == "true" ? node["lag"].plain : "?",
                            node["id"].plain,
                        ]
                        return cells + extra.cells(of: node)
                    })
            }
        }
    }

    /// `skein node transfer-leader GROUP NODE`
    struct TransferLeader: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Transfers the leadership of a group to a node. Group 0 is the system group.")

        @OptionGroup var member: Member

        @Argument(help: "The group's number, from 0.")
        var group: Int

        @Argument(help: "The node.")
        var node: String

        func run() throws {
            try member.administer { try await $0.transfer(group, to: node).show(waiting: 1) }
        }
    }
}

/// The value of `--wait`.
struct Seconds: ExpressibleByArgument, ExpressibleByIntegerLiteral {
    let count: Int

    init(integerLiteral count: Int) { self.count = count }

    init?(argument: String) {
        guard let count = Int(argument), (0...1_000_000).contains(count) else { return nil }
        self.count = count
    }

    var defaultValueDescription: String { "\(count)" }
}
