import Administration
import ArgumentParser
import JSONCoding
internal import ToolSupport

/// `skein status`
struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows the health of the cluster, and whether a node can be stopped safely.",
        discussion: """
            Asks every node for its state, and prints the overall health, the nodes, and any \
            groups that need attention. For each region, it shows whether the cluster would \
            currently survive the loss of that region.

            Exits with 0 if the cluster is healthy, with 1 if it is degraded, and with 2 if a \
            group is unavailable or the member cannot be reached. A cluster also counts as \
            degraded while it refuses writes, has too few nodes for its replication-factor, or \
            does not meet its placement policy.

            With --wait, the exit code only indicates whether a node can be stopped safely.
            """)

    @OptionGroup var member: Member

    @Flag(help: "Wait until the next node can be stopped safely, and exit with 0 only then.")
    var wait = false

    @Option(help: "Seconds after which --wait gives up.")
    var timeout = 600

    /// So many groups are listed as text, the worst first, so that the verdict stays on the screen.
    private static let groupRowsMax = 20
    private static let tenantRowsMax = 10

    func validate() throws {
        guard (0...1_000_000).contains(timeout) else {
            throw ValidationError("--timeout must be from 0 to 1000000.")
        }
    }

    func run() throws { try member.administer(replySeconds: 2) { try await report($0) } }

    private func report(_ admin: ClusterAdmin) async throws {
        let deadline = ContinuousClock.now + .seconds(wait ? timeout : 0)
        var told = ""
        while true {
            let isLast = ContinuousClock.now >= deadline
            let reason: String
            do {
                let status = try await admin.status()
                // With fewer than three replicas, waiting would not help.
                let isFinal = status.isSettled && status.groups.contains { $0.inSync < 3 }
                if isLast || isFinal || status.isSafeToStopNode {
                    Output.result(status.json) { Self.lines(status) }
                    guard wait else { throw ExitCode(status.verdict.code) }
                    throw ExitCode(status.isSafeToStopNode ? 0 : max(1, status.verdict.code))
                }
                reason = status.summary
            } catch let error as AdminError {
                // The member may be the node that is just being restarted.
                if isLast || [.unauthenticated, .forbidden].contains(error.kind) {
                    throw giveUp(error)
                }
                reason = error.description
            }
            if reason != told { complain("waiting: \(reason)") }
            told = reason
            try await Task.sleep(for: .milliseconds(250))
        }
    }

    private func giveUp(_ error: AdminError) -> ExitCode {
        Output.result([
            "verdict": "unknown", "summary": .string(error.description),
            "safe_to_stop_a_node": .bool(false),
        ])
        if !Output.isJSON { complain("skein: \(error)") }
        return ExitCode(Verdict.unavailable.code)
    }

    static func headline(_ status: ClusterStatus) -> String {
        "\(Style.state(status.verdict.rawValue.uppercased())): \(status.summary)"
    }

    static func state(of node: ClusterStatus.Node) -> String {
        ([Style.state(node.state)] + node.member.flags + node.relayed.map { "relayed-to-\($0)" }
            + (node.hasOldSettings ? ["old-settings"] : [])).joined(separator: ",")
            + (node.loadProgress.map { " (\($0))" } ?? "")
    }

    private static let storageProblems = [
        "full": "the disk of its value store is full",
        "max-size": "memory is nearly full, and storage-max-size is reached",
        "nothing-to-spill":
            "memory is nearly full of keys, and of values that cannot move to disk. Raise maxmemory",
    ]

    private static func storage(of node: ClusterStatus.Node) -> [String] {
        guard let storage = node.storage else {
            return [["down", "unreachable"].contains(node.state) ? "?" : "memory", "", "", ""]
        }
        return [
            storage.engine, "\(FileSize(storage.coldBytes))",
            "\(storage.hitRate / 10).\(storage.hitRate % 10) %",
            latency(storage.loadP99 > 0 ? storage.loadP99 : nil),
        ]
    }

    private static func contribution(of node: ClusterStatus.Node) -> [String] {
        [node.dataBytes > 0 ? "\(FileSize(node.dataBytes))" : "none"]
            + (node.traffic.map { ["\($0.commands)", "\($0.busyPercent) %"] } ?? ["?", "?"])
    }

    private static func tenantLines(_ status: ClusterStatus) -> [String] {
        let tenants = status.json["tenants"].elements
        guard !tenants.isEmpty else { return [] }
        let rest = tenants.count - tenantRowsMax
        return [""] + table(Etcd.columns, tenants.prefix(tenantRowsMax).map(Etcd.cells))
            + (rest > 0 ? ["and \(rest) more: skein etcd list has them all"] : [])
    }

    private static func regionLines(_ status: ClusterStatus) -> [String] {
        guard !status.regions.isEmpty else { return [] }
        let rows: [[String]] = status.regions.map { region in
            let trips = region.roundTrips.map { "\($0.region) \(latency($0.microseconds))" }
            return [
                region.name, "\(region.nodesUp)/\(region.nodes.count)", "\(region.leaders)",
                trips.joined(separator: ", "),
                region.reason.map { "\(Style.yellow("no")): \($0)" } ?? Style.green("yes"),
            ]
        }
        return [""] + table(["REGION", "UP", "LEADS", "ROUND TRIPS", "LOSS SURVIVABLE"], rows)
    }

    private static func lines(_ status: ClusterStatus) -> [String] {
        var lines = [headline(status), status.advice, ""]
        let hasLabels = status.nodes.contains {
            !$0.member.zone.isEmpty || !$0.member.machine.isEmpty
        }
        let hasStorage = status.nodes.contains { $0.storage != nil }
        let hasReaders = status.nodes.contains { $0.readReplicas > 0 }
        var columns = ["NODE", "ADDRESS", "STATE", "REPLICAS", "LEADS"]
        if status.hasCopysetsToShow { columns.append("COPYSET") }
        let hasGrown = status.nodes.count > status.replicationFactor
        if hasGrown { columns += ["DATA", "COMMANDS/S", "BUSY"] }
        if hasReaders { columns.append("READ REPLICAS") }
        if hasStorage { columns += ["STORAGE", "COLD", "HIT RATE", "LOAD P99"] }
        if hasLabels { columns += ["HOST", "ZONE"] }
        if !status.regions.isEmpty { columns.append("REGION") }
        lines += table(
            columns,
            status.nodes.map { node in
                var row: [String] = [
                    node.member.name, node.member.address, state(of: node), "\(node.replicas)",
                    node.state == "unreachable" ? "?" : "\(node.leaders)",
                ]
                if status.hasCopysetsToShow {
                    row.append(node.member.copyset.map { "\($0)" } ?? "")
                }
                if hasGrown { row += contribution(of: node) }
                if hasReaders { row.append("\(node.readReplicas)") }
                if hasStorage { row += storage(of: node) }
                if hasLabels { row += [node.member.machine, node.member.zone] }
                return status.regions.isEmpty ? row : row + [node.member.region]
            })
        // Advice on adding nodes would distract from a problem, and a cluster that has never grown does not need it.
        if hasGrown, status.verdict == .healthy { lines.append(status.growth) }
        if status.verdict == .healthy { lines += status.spread.notes }
        if let policy = status.policy { lines.append(policy.line) }
        if let archive = status.archive { lines.append(archive.line) }
        if let standby = status.standby { lines.append(standby.line) }
        if let search = status.search {
            lines.append(
                "search indexes: \(search.count), with up to \(FileSize(search.bytesMax)) of memory on a node"
            )
        }
        lines += status.remedies
        if status.isOnOneMachine { lines += status.machineWarnings }
        for node in status.nodes {
            guard let problem = node.storage.flatMap({ storageProblems[$0.status] }) else {
                continue
            }
            lines.append("\(node.member.name): \(problem)")
        }
        for node in status.nodes where !node.fileDiffers.isEmpty {
            lines.append(
                "\(node.member.name): its configuration file differs from the cluster in \(node.fileDiffers.joined(separator: ", ")) (skein config diff)"
            )
        }
        lines += regionLines(status) + tenantLines(status)
        let groups = status.groupsNeedingAttention
        guard !groups.isEmpty else { return lines }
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
        return lines
    }
}
