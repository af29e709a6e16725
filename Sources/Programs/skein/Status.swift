import ArgumentParser
import Engine
import Glibc
internal import NodeCore

/// `skein status`
struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Tells whether the data is safe right now.",
        discussion: """
            Asks every node for its own state, and prints a verdict, the nodes, and the groups that need attention. \
            Exits with 0 if the cluster is healthy, with 1 if it is degraded, and with 2 if some group is unavailable \
            or the member cannot be asked.
            """)

    enum Format: String, ExpressibleByArgument, CaseIterable { case text, json }

    @OptionGroup var member: Node.Member

    @Option(name: .shortAndLong, help: "The format of the output.")
    var output = Format.text

    @Flag(help: "Wait until the next node can be stopped safely, and exit with 0 only then.")
    var wait = false

    @Option(help: "Seconds after which --wait gives up.")
    var timeout = 600

    /// How long one node may take to accept the connection, and to reply.
    private static let replySeconds = 2
    /// So many groups are listed as text, the worst first, so that the verdict stays on the screen.
    private static let groupRowsMax = 20

    func validate() throws {
        guard (0...1_000_000).contains(timeout) else {
            throw ValidationError("--timeout must be from 0 to 1000000.")
        }
    }

    func run() throws {
        let deadline = ContinuousClock.now + .seconds(wait ? timeout : 0)
        var told = ""
        while true {
            let isLast = ContinuousClock.now >= deadline
            let obstacle: String
            do {
                let status = try survey()
                // With fewer than three replicas, waiting would not help.
                let isFinal = status.verdict == .healthy && status.groups.contains { $0.wanted < 3 }
                if isLast || isFinal || status.isSafeToStopNode {
                    print(output == .json ? Self.json(status) : Self.text(status))
                    throw ExitCode(
                        max(status.verdict.code, wait && !status.isSafeToStopNode ? 1 : 0))
                }
                obstacle = Self.summary(status)
            } catch let error as ConnectionError {
                // The member may be the node that is just being restarted.
                if isLast || error.isAboutPassword { throw giveUp(error) }
                obstacle = error.description
            }
            if obstacle != told { complain("waiting: \(obstacle)") }
            told = obstacle
            usleep(250_000)
        }
    }

    private func giveUp(_ error: ConnectionError) -> ExitCode {
        if output == .json {
            print(
                Self.object([
                    "verdict": Self.quoted("unknown"), "summary": Self.quoted(error.description),
                    "safe_to_stop_a_node": "false",
                ]))
        } else {
            complain("skein: \(error)")
        }
        return ExitCode(HealthVerdict.unavailable.code)
    }

    /// Asks the member, and every node that any reply names.
    private func survey() throws -> ClusterStatus {
        let connection = try member.connect(seconds: Self.replySeconds)
        let first = try NodeStatus(asking: connection)
        var (replies, asked, pending) = ([NodeStatus](), Set([first.number]), first.members)
        // Nodes that seem down come first, and the member last: no reply grows old while others time out.
        while let next = pending.first(where: { !$0.isHeard }) ?? pending.first {
            pending.removeAll { $0.number == next.number }
            guard asked.insert(next.number).inserted,
                let other = try? member.login.connect(
                    host: next.host, port: next.port,
                    seconds: Self.replySeconds),
                let reply = try? NodeStatus(asking: other),
                // Another node may have taken its address.
                reply.cluster == first.cluster, reply.number == next.number
            else { continue }
            replies.append(reply)
            pending += reply.members.filter { !asked.contains($0.number) }
        }
        guard let status = ClusterStatus(replies + [try NodeStatus(asking: connection)]) else {
            throw ConnectionError("the node there belongs to no cluster: \(first.reason)")
        }
        return status
    }

    private static func summary(_ status: ClusterStatus) -> String {
        let withKeys = status.groups.filter { $0.number > 0 }
        var parts: [String] = []
        for verdict in [HealthVerdict.unavailable, .degraded] {
            let count = withKeys.count { $0.verdict == verdict }
            if count > 0 {
                parts.append("\(count) of \(withKeys.count) groups \(verdict.rawValue)")
            }
        }
        if status.groups.contains(where: { $0.number == 0 && $0.verdict == .unavailable }) {
            parts.append("system group unavailable")
        } else if parts.isEmpty {
            parts.append(
                status.groups.allSatisfy { $0.verdict == .healthy }
                    ? "all replicas in sync" : "system group degraded")
        }
        parts.append("\(status.nodes.count { $0.state == "up" }) of \(status.nodes.count) nodes up")
        if status.nodes.contains(where: { !$0.relayed.isEmpty }) {
            parts.append("some links are relayed")
        }
        return parts.joined(separator: ", ")
    }

    private static func text(_ status: ClusterStatus) -> String {
        let advice =
            if status.isSafeToStopNode {
                "It is safe to stop one node."
            } else if status.verdict == .healthy {
                "With fewer than three replicas, stopping a node makes its groups unavailable."
            } else { "Do not stop another node." }
        var lines = ["\(status.verdict.rawValue.uppercased()): \(summary(status))", advice, ""]
        let hasLabels = status.nodes.contains {
            !$0.member.zone.isEmpty || !$0.member.machine.isEmpty
        }
        lines += table(
            ["NODE", "ADDRESS", "STATE", "REPLICAS", "LEADS"]
                + (hasLabels ? ["HOST", "ZONE"] : []),
            status.nodes.map { node in
                let row: [String] = [
                    node.member.name, node.member.address,
                    ([node.state] + node.member.flags + node.relayed.map { "relayed-to-\($0)" }
                        + (node.hasOldSettings ? ["old-settings"] : []))
                        .joined(separator: ","), "\(node.replicas)",
                    node.state == "unreachable" ? "?" : "\(node.leaders)",
                ]
                let labels = [node.member.machine, node.member.zone].map { $0.isEmpty ? "-" : $0 }
                return hasLabels ? row + labels : row
            })
        if let count = status.scarceMachines {
            lines.append(
                "too few hosts: \(count) for replication-factor \(status.replicationFactor). Add a host, or lower the factor"
            )
        }
        for node in status.nodes where !node.fileDiffers.isEmpty {
            lines.append(
                "\(node.member.name): its file differs from the cluster in \(node.fileDiffers.joined(separator: ", ")) (skein config diff)"
            )
        }
        let groups = needingAttention(status)
        guard !groups.isEmpty else { return lines.joined(separator: "\n") }
        lines.append("")
        lines += table(
            ["GROUP", "SLOTS", "LEADER", "IN SYNC", "PROBLEMS"],
            groups.prefix(groupRowsMax).map { group in
                [
                    group.number == 0 ? "system" : "\(group.number)", group.slots,
                    group.leader ?? "",
                    "\(group.inSync)/\(group.wanted)",
                    (group.problems + [group.notice].compactMap { $0 }).joined(separator: ", "),
                ]
            })
        if groups.count > groupRowsMax {
            lines.append("and \(groups.count - groupRowsMax) more: -o json lists them all")
        }
        return lines.joined(separator: "\n")
    }

    private static func needingAttention(_ status: ClusterStatus) -> [ClusterStatus.Group] {
        status.groups.filter { $0.verdict != .healthy || $0.notice != nil }.sorted {
            ($1.verdict, $0.number) < ($0.verdict, $1.number)
        }
    }

    private static func table(_ head: [String], _ rows: [[String]]) -> [String] {
        let rows = [head] + rows
        let widths = head.indices.map { column in rows.map { $0[column].count }.max() ?? 0 }
        return rows.map { row in
            zip(row.dropLast(), widths).map { pad($0, $1 + 2) }.joined() + row[row.count - 1]
        }
    }

    private static func json(_ status: ClusterStatus) -> String {
        let nodes = status.nodes.map { node in
            object([
                "name": quoted(node.member.name), "number": "\(node.member.number)",
                "address": quoted(node.member.address), "state": quoted(node.state),
                "host_label": quoted(node.member.machine), "zone": quoted(node.member.zone),
                "flags": array(node.member.flags.map(quoted)),
                "relayed_to": array(node.relayed.map(quoted)),
                "old_settings": "\(node.hasOldSettings)",
                "file_differs": array(node.fileDiffers.map(quoted)), "replicas": "\(node.replicas)",
                "leads": node.state == "unreachable" ? "null" : "\(node.leaders)",
            ])
        }
        let groups = needingAttention(status).map { group in
            object([
                "number": "\(group.number)", "slots": quoted(group.slots),
                "verdict": quoted(group.verdict.rawValue),
                "leader": group.leader.map(quoted) ?? "null",
                "in_sync": "\(group.inSync)", "wanted": "\(group.wanted)",
                "problems": array(group.problems.map(quoted)),
                "notice": group.notice.map(quoted) ?? "null",
            ])
        }
        return object([
            "verdict": quoted(status.verdict.rawValue), "summary": quoted(summary(status)),
            "safe_to_stop_a_node": "\(status.isSafeToStopNode)", "nodes": array(nodes),
            "group_count": "\(status.groups.count - 1)", "groups_needing_attention": array(groups),
        ])
    }

    private static func object(_ fields: KeyValuePairs<String, String>) -> String {
        "{" + fields.map { "\(quoted($0.key)):\($0.value)" }.joined(separator: ",") + "}"
    }

    private static func array(_ values: [String]) -> String {
        "[" + values.joined(separator: ",") + "]"
    }

    private static func quoted(_ text: String) -> String {
        var result = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"", "\\": result += "\\\(scalar)"
            case ..<" ":
                result += "\\u00\(scalar.value < 16 ? "0" : "")\(String(scalar.value, radix: 16))"
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "\""
    }
}

extension NodeStatus {
    init(asking node: NodeConnection) throws {
        guard case .list(let lines) = try node.call(["SKEIN.STATUS"]),
            let status = NodeStatus(lines.map { ReplyFields($0).fields })
        else { throw ConnectionError("the server there is not a Skein node") }
        self = status
    }
}

extension NodeStatus.Member {
    fileprivate var address: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
