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
            Talks to the client port of any member. Give a node's name. Its 40-digit id works too, and so \
            does its number, unless another node's name ends in that number.
            """,
        subcommands: [Add.self, Remove.self, Drain.self, List.self, TransferLeader.self])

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
            abstract: "Removes a node from every group and from the cluster, dead or alive.",
            discussion: """
                Sends SKEIN.FORGET, and waits until the node is removed. Its leaderships are transferred \
                first. A removed node refuses all clients, even after a restart.

                If keys would have fewer copies than replication-factor, or the cluster would survive fewer \
                failures, this asks first. Without a terminal it then refuses, unless --yes is given.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The node.")
        var node: String

        @Option(help: "Seconds to wait for.")
        var wait: Seconds = 60

        @Flag(name: .shortAndLong, help: "Do not ask, even if the cluster loses redundancy.")
        var yes = false

        func run() throws {
            if !yes, let risk = try member.administer({ try await $0.risk(ofRemoving: node) }) {
                try confirm(risk)
            }
            try member.administer { try await $0.removeNode(node).show(waiting: wait.count) }
        }

        private func confirm(_ risk: String) throws {
            guard isatty(STDIN_FILENO) == 1 else {
                throw Output.failure(
                    "nothing was removed: \(risk). Add a node first, or say --yes")
            }
            guard isConfirmed("warning: \(risk)\nRemove it anyway?") else {
                throw Output.failure("nothing was removed")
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
        var wait: Seconds = 600

        func run() throws {
            try member.administer { try await $0.drain(node, undo: undo).show(waiting: wait.count) }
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
            abstract: "Lets a node lead a group; 0 is the group of the cluster itself.")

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
