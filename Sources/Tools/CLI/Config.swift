import Administration
import ArgumentParser
import JSONCoding
internal import ToolSupport

/// `skein config`
struct Config: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows, changes and compares the directives of all nodes.",
        discussion:
            "Exits with 1 if a node is unreachable or refuses the request. `diff` also exits with 1 if it finds differences.",
        subcommands: [Get.self, Put.self, Unset.self, Diff.self])

    struct Get: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints directives, with each node's value if they differ.")

        @OptionGroup var member: Member

        @Argument(help: "Names, or patterns such as 'tls-*'.")
        var patterns: [String]

        func run() throws {
            let report = try member.administer { try await $0.settings(matching: patterns) }
            guard !report["settings"].elements.isEmpty else {
                throw Output.failure("no directive matches")
            }
            Output.result(report) { report["settings"].elements.map(line) }
            try requireAll(report)
        }
    }

    struct Put: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Changes directives on all nodes.",
            discussion:
                "The cluster stores the values, which then take precedence over the configuration files. A change with --node lasts until that node restarts."
        )

        @OptionGroup var member: Member

        @Flag(help: "Also update each node's configuration file (CONFIG REWRITE).")
        var rewrite = false

        @Option(help: "Change only this node.")
        var node: String?

        @Argument(help: "Names, each followed by its value.")
        var words: [String]

        func validate() throws {
            guard words.count.isMultiple(of: 2) else {
                throw ValidationError("\(words[words.count - 1]) has no value.")
            }
        }

        func run() throws {
            let pairs = stride(from: 0, to: words.count, by: 2).map {
                (name: words[$0], value: words[$0 + 1])
            }
            let report = try member.administer {
                try await $0.set(pairs, on: node, rewrite: rewrite)
            }
            let results = report["results"].elements
            Output.result(report) {
                (report["cluster"].plain == "true" ? ["cluster: ok"] : [])
                    + results.filter(\.["error"].plain.isEmpty).map { "\($0["node"].plain): ok" }
            }
            let failures = results.filter { !$0["error"].plain.isEmpty }
            for failure in failures {
                complain("skein: \(failure["node"].plain): \(failure["error"].plain)")
            }
            if !report["temporary"].plain.isEmpty {
                complain(
                    "skein: the change lasts only until a restart: \(report["temporary"].plain)")
            }
            if !failures.isEmpty { throw ExitCode(1) }
        }
    }

    struct Unset: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Undoes `set`, so that each node uses the value in its own file again.")

        @OptionGroup var member: Member

        @Argument(help: "Names of directives that are not cluster-wide.")
        var names: [String]

        func run() throws {
            try member.administer { try await $0.unset(names) }
            Output.result(["unset": JSON(names)]) { ["cluster: ok"] }
        }
    }

    struct Diff: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Prints the directives that differ between nodes, or between a node's configuration file and the cluster."
        )

        @OptionGroup var member: Member

        /// These name a node, its addresses or its files.
        private static func isIndividual(_ name: String) -> Bool {
            [
                "node-name", "bind", "dir", "logfile", "aclfile", "join", "initial-cluster", "zone",
                "host", "witness", "port", "acl-reset", "backup-dir", "etcd-tenant", "region",
            ].contains(name)
                || name.hasSuffix("-port") || name.hasSuffix("-file")
                || name.hasPrefix("cluster-announce-")
        }

        func run() throws {
            let (report, files) = try member.administer {
                (try await $0.settings(matching: ["*"]), try await $0.differingFiles())
            }
            let differing = report["settings"].elements.filter {
                if case .null = $0["value"] { !Self.isIndividual($0["name"].plain) } else { false }
            }
            let lines =
                files.flatMap { node, names in
                    names.map { "\($0): the file of \(node) differs from the cluster" }
                }
                + differing.map(line)
            Output.result([
                "settings": .array(differing),
                "files": .object(files.map { ($0.node, JSON($0.directives)) }),
                "missing": report["missing"],
            ]) { lines.isEmpty && report["missing"].elements.isEmpty ? ["no differences"] : lines }
            try requireAll(report)
            if !lines.isEmpty { throw ExitCode(1) }
        }
    }

    private static func line(_ setting: JSON) -> String {
        func shown(_ value: JSON) -> String { value.plain.isEmpty ? "\"\"" : value.plain }
        let name = setting["name"].plain
        guard case .null = setting["value"] else { return "\(name) \(shown(setting["value"]))" }
        return "\(name): "
            + setting["values"].fields.map { "\($0)=\(shown($1))" }.joined(separator: ", ")
    }

    private static func requireAll(_ report: JSON) throws {
        for node in report["missing"].elements {
            complain("skein: \(node.plain): the node cannot be reached")
        }
        if !report["missing"].elements.isEmpty { throw ExitCode(1) }
    }
}
