import Administration
import ArgumentParser
import JSONCoding
internal import ToolSupport

/// `skein balance`
struct Balance: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows which replicas and leaders are moving, and why.",
        discussion: """
            A cluster balances itself automatically. This command only lists the moves that are in \
            progress or planned. It changes nothing, with or without --dry-run.
            """)

    @OptionGroup var member: Member

    @Flag(help: "Has no effect, because this command never changes anything.")
    var dryRun = false

    func run() throws {
        let (report, groups) = try member.administer {
            (try await $0.balance(), try await $0.groups()["groups"].elements)
        }
        Output.result(report) {
            let health = report["health"].plain
            let steps = report["steps"].elements
            var lines: [String] = []
            if health != "healthy" {
                let unwell = groups.count { $0["health"].plain != "ok" }
                // An unmet placement policy, for one, degrades the cluster while all replicas are up.
                let detail =
                    unwell == 0
                    ? ""
                    : ", and \(unwell) of \(plural(groups.count, "group")) \(unwell == 1 ? "needs" : "need") attention"
                lines.append("the cluster is \(health)\(detail): see 'skein status'")
            }
            guard !steps.isEmpty else {
                return lines + [
                    health == "healthy" ? "every group is where it belongs" : "no move is planned"
                ]
            }
            let columns = ["group", "what", "from", "to", "bytes", "rate", "reason"]
            return lines
                + table(
                    columns.map { $0.uppercased() },
                    steps.map { step in columns.map { step[$0].plain } })
                + steps.filter { $0["what"].plain == "notice" }.map {
                    "group \($0["group"].plain) has keys such as \($0["keys"].plain): \($0["remedy"].plain)"
                }
        }
    }
}
