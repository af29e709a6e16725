import Administration
import ArgumentParser
import JSONValue

/// `skein group`: the groups of a running cluster.
struct Group: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract:
            "Lists and splits the groups that the keys of a running cluster are divided into.",
        subcommands: [List.self, Split.self])

    /// `skein group list`
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the groups with their slots, and the nodes that hold them.")

        @OptionGroup var member: Member

        func run() throws {
            let report = try member.administer { try await $0.groups() }
            Output.result(report) {
                table(
                    ["GROUP", "SLOTS", "STATE", "LEADER", "NODES", "DOWN"],
                    report["groups"].elements.map { group in
                        let state = group["state"].plain
                        let health = group["health"].plain
                        let isWell = health == "ok" || state == "new" && health == "degraded"
                        return [
                            group["number"].plain,
                            "\(group["first_slot"].plain)-\(group["last_slot"].plain)",
                            Style.state(isWell ? state : health), group["leader"].plain,
                            group["nodes"].plain,
                            group["down"].plain,
                        ]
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
                Sends SKEIN.SPLIT, and waits until the new group serves. From then on, a command whose keys are in both \
                groups takes several syncs. Groups are never merged.
                """)

        @OptionGroup var member: Member

        @Argument(help: "The group's number.")
        var group: Int

        @Option(
            help:
                "The first slot of the new group, a multiple of 128; the middle if it is not given."
        )
        var at: Int?

        @Option(help: "Seconds to wait for.")
        var wait: Seconds = 60

        func run() throws {
            try member.administer { try await $0.split(group, at: at).show(waiting: wait.count) }
        }
    }
}
