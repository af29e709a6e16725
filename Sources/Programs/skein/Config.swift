import ArgumentParser
import Configuration
import Engine

/// `skein config`
struct Config: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows, changes and compares the directives of all nodes.",
        discussion:
            "Exits with 1 if a node could not be asked or refused, and `diff` also if there are differences.",
        subcommands: [Get.self, Put.self, Diff.self])

    struct Get: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints directives, with each node's value if they differ.")

        @OptionGroup var member: Node.Member

        @Argument(help: "Names, or patterns such as 'tls-*'.")
        var patterns: [String]

        func run() throws {
            var values = Values()
            defer { for name in values.names { print(values.line(name)) } }
            try forEachNode(through: member) { node, connection in
                try values.add(patterns, of: node, connection)
            }
            if values.names.isEmpty { throw ConnectionError("no directive matches") }
        }
    }

    struct Put: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Changes directives on all nodes.",
            discussion:
                "Cluster-wide directives are durable. The others last until a node restarts, unless --rewrite is given."
        )

        @OptionGroup var member: Node.Member

        @Flag(help: "Also update each node's configuration file (CONFIG REWRITE).")
        var rewrite = false

        @Argument(help: "Names, each followed by its value.")
        var words: [String]

        func validate() throws {
            guard words.count.isMultiple(of: 2) else {
                throw ValidationError("\(words[words.count - 1]) has no value.")
            }
        }

        func run() throws {
            let pairs = stride(from: 0, to: words.count, by: 2).map { [words[$0], words[$0 + 1]] }
            let shared = pairs.filter { Directive.named($0[0])?.change == .clusterWide }
            let own = pairs.filter { !shared.contains($0) }
            try forEachNode(through: member) { first in
                // Only now: a new password would keep this command from connecting to the other nodes.
                guard !shared.isEmpty else { return }
                try first.call(["CONFIG", "SET"] + shared.joined())
                print("cluster: ok")
            } _: { node, connection in
                guard rewrite || !own.isEmpty else { return }
                if !own.isEmpty { try connection.call(["CONFIG", "SET"] + own.joined()) }
                if rewrite { try connection.call(["CONFIG", "REWRITE"]) }
                print("\(node): ok")
            }
        }
    }

    struct Diff: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Prints the directives in which the nodes differ, and those in which a node's file differs from the cluster."
        )

        @OptionGroup var member: Node.Member

        /// These name a node, its addresses or its files.
        private static func isIndividual(_ name: String) -> Bool {
            [
                "node-name", "bind", "dir", "logfile", "aclfile", "join", "initial-cluster", "zone",
                "host", "witness", "port", "acl-reset",
            ].contains(name)
                || name.hasSuffix("-port") || name.hasSuffix("-file")
                || name.hasPrefix("cluster-announce-")
        }

        func run() throws {
            var (values, lines) = (Values(), [String]())
            defer { for line in lines { print(line) } }
            try forEachNode(through: member) { node, connection in
                try values.add(["*"], of: node, connection)
                lines += try NodeStatus(asking: connection).fileDiffers.map {
                    "\($0): the file of \(node) differs from the cluster"
                }
            }
            lines += values.names.filter { values.differ(in: $0) && !Self.isIndividual($0) }.map(
                values.line)
            guard lines.isEmpty else { throw ExitCode(1) }
            print("no differences")
        }
    }

    /// The values of directives on several nodes.
    private struct Values {
        private var all: [String: [(node: String, value: String)]] = [:]

        var names: [String] { all.keys.sorted() }

        mutating func add(_ patterns: [String], of node: String, _ connection: NodeConnection)
            throws
        {
            for (name, value) in ReplyFields(try connection.call(["CONFIG", "GET"] + patterns))
                .fields
            {
                all[name, default: []].append((node, value))
            }
        }

        func differ(in name: String) -> Bool { Set(all[name]?.map(\.value) ?? []).count > 1 }

        func line(_ name: String) -> String {
            func shown(_ value: String) -> String {
                value.isEmpty
                    ? "\"\"" : ["requirepass", "masterauth"].contains(name) ? "(hidden)" : value
            }
            let values = all[name] ?? []
            guard differ(in: name) else { return "\(name) \(shown(values[0].value))" }
            return "\(name): "
                + values.map { "\($0.node)=\(shown($0.value))" }.joined(separator: ", ")
        }
    }

    /// Connects to all members, calls `before` with the one that was named, and then `body` with each. A node that fails is
    /// reported, and does not stop the others.
    private static func forEachNode(
        through member: Node.Member, before: (NodeConnection) throws -> Void = { _ in },
        _ body: (String, NodeConnection) throws -> Void
    ) throws {
        try member.run { first in
            let status = try NodeStatus(asking: first)
            guard !status.members.isEmpty else { throw ConnectionError(status.reason) }
            let connections = status.members.map { node in
                Result {
                    node.number == status.number
                        ? first : try member.login.connect(host: node.host, port: node.port)
                }
            }
            try before(first)
            var hasFailed = false
            for (node, connection) in zip(status.members, connections) {
                do { try body(node.name, connection.get()) } catch {
                    complain("skein: \(node.name): \(error)")
                    hasFailed = true
                }
            }
            if hasFailed { throw ExitCode(1) }
        }
    }
}
