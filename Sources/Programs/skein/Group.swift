import ArgumentParser
import Glibc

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

        @OptionGroup var member: Node.Member

        func run() throws {
            try member.run { connection in
                print("GROUP  SLOTS        STATE        LEADER  NODES          DOWN")
                for group in try GroupLine.all(through: connection) {
                    let slots = "\(group.first)-\(group.last)"
                    let state =
                        group.isWell || group.state == "new" && group.health == "degraded"
                        ? group.state : group.health
                    let leader = group.leader == 0 ? "-" : "\(group.leader)"
                    print(
                        pad("\(group.number)", 7) + pad(slots, 13) + pad(state, 13)
                            + pad(leader, 8) + pad(group.nodes, 15)
                            + (group.down.isEmpty ? "-" : group.down))
                }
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

        @OptionGroup var member: Node.Member

        @Argument(help: "The group's number.")
        var group: Int

        @Option(
            help:
                "The first slot of the new group, a multiple of 128; the middle if it is not given."
        )
        var at: Int?

        @Option(help: "Seconds to wait for.")
        var wait = 60

        func run() throws {
            try member.run { connection in
                // The first reply tells whether the slot is one of this group.
                var slot: Int?
                for _ in 0..<max(1, wait * 5) {
                    let new = try GroupLine.all(through: connection).first {
                        $0.first == slot && $0.number != group
                    }
                    if let new, let slot, new.state != "new", new.leader > 0 {
                        print("group \(new.number) has the slots \(slot) to \(new.last)")
                        return
                    }
                    if new == nil {
                        // Repeated, because the group's leader may have died with the wish.
                        let words =
                            ["SKEIN.SPLIT", "\(group)"] + ((slot ?? at).map { ["\($0)"] } ?? [])
                        slot = Int(try connection.call(words).string)
                    }
                    if wait > 0 { usleep(200_000) }
                }
                if wait > 0 {
                    throw ConnectionError("group \(group) is not split after \(wait) seconds")
                }
            }
        }
    }
}

/// A group as SKEIN.GROUPS describes it.
struct GroupLine {
    let number, first, last, leader: Int
    let state, nodes: String
    /// As the node that was asked sees it, and the voters that it does not hear.
    let health, down: String

    var isWell: Bool { health == "ok" }

    private init(_ reply: NodeReply) {
        let fields = ReplyFields(reply)
        (number, leader) = (fields.integer("number"), fields.integer("leader"))
        (first, last) = (fields.integer("first-slot"), fields.integer("last-slot"))
        (state, nodes) = (fields["state"], fields["nodes"])
        (health, down) = (fields["health"], fields["down"])
    }

    static func all(through node: NodeConnection) throws -> [GroupLine] {
        guard case .list(let lines) = try node.call(["SKEIN.GROUPS"]) else {
            throw ConnectionError("the server there is not a Skein node")
        }
        return lines.map { GroupLine($0) }
    }
}
