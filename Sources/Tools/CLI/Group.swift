import Administration
import ArgumentParser
import JSONCoding
internal import ToolSupport

/// `skein group`: the groups of a running cluster.
struct Group: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract:
            "Lists, splits and merges the groups (shards) of a running cluster.",
        subcommands: [List.self, Split.self, Merge.self])

    /// `skein group list`
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the groups with their slots, and the nodes that hold them.")

        @OptionGroup var member: Member

        func run() throws {
            let report = try member.administer { try await $0.groups() }
            let extra = OptionalColumns(
                ["LEADER REGION": "leader_region", "READ REPLICAS": "readers"], of: report["groups"]
            )
            Output.result(report) {
                table(
                    ["GROUP", "SLOTS", "STATE", "LEADER", "NODES", "DOWN"] + extra.titles,
                    report["groups"].elements.map { group in
                        let state = group["state"].plain
                        let health = group["health"].plain
                        let isWell = health == "ok" || state == "new" && health == "degraded"
                        let cells: [String] = [
                            group["number"].plain,
                            "\(group["first_slot"].plain)-\(group["last_slot"].plain)",
                            Style.state(isWell ? state : health), group["leader"].plain,
                            group["nodes"].plain,
                            group["down"].plain,
                        ]
                        return cells + extra.cells(of: group)
                    })
            }
        }
    }

    /// `skein group split GROUP`
    struct Split: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Gives half of a group's slots to a new group, so that other nodes can take it.",
            discussion: """
                Sends SKEIN.SPLIT, and waits until the new group is available. Afterwards, a \
                command with keys in both groups needs several fsyncs. Unless auto-merge is off, \
                groups that are not needed are merged again later.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The group's number.")
        var group: Int

        @Option(
            help:
                "The first slot of the new group, a multiple of 128. Default: the middle of the group's range."
        )
        var at: Int?

        @Option(help: "How many seconds to wait.")
        var wait: Seconds = 60

        func run() throws {
            try member.administer { try await $0.split(group, at: at).show(waiting: wait.count) }
        }
    }

    /// `skein group merge GROUP OTHER`
    struct Merge: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Merges two groups with adjacent slots into one.",
            discussion: """
                Sends SKEIN.MERGE, and waits until the merged group is available under a new \
                number. If the two groups are on different nodes, the smaller one moves first. \
                Unless auto-split is off, the group is split again within seconds if it is too \
                large or should be spread over more nodes.
                """)

        @OptionGroup var member: Member

        @Argument(help: "A group's number.")
        var group: Int

        @Argument(help: "The number of the group before or after it in 'skein group list'.")
        var other: Int

        @Option(help: "How many seconds to wait.")
        var wait: Seconds = 600

        func run() throws {
            try member.administer {
                try await $0.merge(group, with: other).show(waiting: wait.count)
            }
        }
    }
}
