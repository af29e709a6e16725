import ArgumentParser

/// `skein balance`
struct Balance: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows which replicas and leaders move, and why.",
        discussion: """
            A cluster balances itself, so there is nothing to start: this lists the moves under way, and those that \
            will follow. It changes nothing, with or without --dry-run.
            """)

    @OptionGroup var member: Node.Member

    @Flag(help: "For those who expect to need it.")
    var dryRun = false

    func run() throws {
        try member.run { connection in
            guard case .list(let steps) = try connection.call(["SKEIN.BALANCE"]) else {
                throw ConnectionError("the server there is not a Skein node")
            }
            let groups = try GroupLine.all(through: connection)
            let health = try connection.call(["SKEIN.HEALTH"]).string
            if health != "healthy" {
                let unwell = groups.count { !$0.isWell }
                print(
                    "the cluster is \(health), and \(unwell) of \(groups.count) groups need attention: see 'skein status'"
                )
            }
            guard !steps.isEmpty else {
                return print(
                    health == "healthy" ? "every group is where it belongs" : "no move is planned")
            }
            print("GROUP  WHAT     FROM    TO      BYTES        RATE     REASON")
            let columns = [
                ("group", 7), ("what", 9), ("from", 8), ("to", 8), ("bytes", 13), ("rate", 9),
            ]
            for step in steps.map(ReplyFields.init) {
                print(columns.map { pad(step[$0.0], $0.1) }.joined() + step["reason"])
                if step["what"] == "notice" {
                    print("       keys such as \(step["keys"]): \(step["remedy"])")
                }
            }
        }
    }
}

/// Pads a cell of a table.
func pad(_ text: String, _ width: Int) -> String {
    let text = text.isEmpty ? "-" : text
    return text + String(repeating: " ", count: max(1, width - text.count))
}
