public import JSONCoding

extension ClusterStatus {
    /// What follows the verdict, such as `2 of 8 groups degraded, 2 of 3 nodes up`.
    public var summary: String {
        let withKeys = groups.filter { $0.number > 0 }
        var parts: [String] = []
        for verdict in [Verdict.unavailable, .degraded] {
            let count = withKeys.count { $0.verdict == verdict }
            if count > 0 {
                parts.append("\(count) of \(plural(withKeys.count, "group")) \(verdict.rawValue)")
            }
        }
        if groups.contains(where: { $0.number == 0 && $0.verdict == .unavailable }) {
            parts.append("system group unavailable")
        } else if parts.isEmpty {
            parts.append(
                groups.allSatisfy { $0.verdict == .healthy }
                    ? "all replicas in sync" : "system group degraded")
        }
        if !refusals.isEmpty {
            parts.insert("writes refused (\(refusals.joined(separator: ", ")))", at: 0)
        }
        let impaired = nodes.count {
            $0.state.hasPrefix("disk-") || ["files-deleted", "snapshot-overdue"].contains($0.state)
        }
        parts.append("\(nodes.count { $0.state == "up" } + impaired) of \(nodes.count) nodes up")
        if impaired > 0 { parts.append("\(impaired) with disk problems") }
        if nodes.contains(where: { !$0.relayed.isEmpty }) { parts.append("some links are relayed") }
        if nodes.contains(where: { $0.state == "up" && !$0.unheard.isEmpty }) {
            parts.append("some links are down")
        }
        if !fillingWitnessReporters.isEmpty { parts.append("a witness's log is filling up") }
        if policy?.unmet != nil { parts.append("the placement policy is not met") }
        let atRisk = regions.filter(\.isAtRisk).map(\.name)
        if !atRisk.isEmpty, verdict != .unavailable {
            parts.append("would not survive the loss of region \(atRisk.joined(separator: " or "))")
        }
        if let names = search?.building, !names.isEmpty {
            parts.append("building search indexes on \(names.joined(separator: ", "))")
        }
        if let standby {
            parts.append(
                "a read-only standby" + (standby.warning == nil ? "" : " that needs attention"))
        }
        if let archive, archive.warning != nil {
            parts.append(archive.isLagging ? "the archive lags" : "the archive is failing")
        }
        if let relaxedSyncs {
            parts.append("a power failure can lose writes (appendfsync \(relaxedSyncs))")
        }
        return parts.joined(separator: ", ")
    }

    /// A sentence on whether a node may be stopped.
    public var advice: String {
        if isSafeToStopNode { return "It is safe to stop one node." }
        return isSettled
            ? "With fewer than three replicas, stopping a node makes its groups unavailable."
            : "Do not stop another node."
    }

    /// The names of the nodes of each copyset.
    var copysets: [[String]] {
        let members = nodes.map(\.member)
        return Set(members.compactMap(\.copyset)).sorted().map { number in
            members.filter { $0.copyset == number }.map(\.name)
        }
    }

    /// Whether copysets tell the operator anything: there are several, or some node is outside the only one.
    public var hasCopysetsToShow: Bool {
        let sets = copysets
        return sets.count > 1 || (sets.count == 1 && sets[0].count < nodes.count)
    }

    /// Sentences on the copysets, and on what the next node would add.
    public var growth: String {
        let count = plural(copysets.count, "copyset") + "."
        // With several regions, what a node adds depends on where it is.
        guard let missing = nodesUntilCopyset, regions.count < 2 else { return count }
        let gain = copysets.joined().count < replicationFactor ? "redundancy" : "memory"
        let advice =
            missing > 1
            ? "The next node adds \(gain); write throughput grows with \(missing) more nodes."
            : "The next node completes another one, and adds write throughput."
        let hasZones = Set(nodes.map(\.member.zone)).count > 1
        return "\(count) \(advice)" + (hasZones ? " Add nodes to the zones that have fewest." : "")
    }

    /// The refusals and warnings of all nodes, as SKEIN.HEALTH names them.
    public var reasons: [String] { refusals + Set(nodes.flatMap(\.warnings)).sorted() }

    /// Why any node refuses or holds writes.
    private var refusals: [String] { Set(nodes.flatMap(\.refusals)).sorted() }

    /// A line for each problem that does not go away by itself, with what to do about it.
    public var remedies: [String] {
        var lines = refusals.map { refusal in
            let names = nodes.filter { $0.refusals.contains(refusal) }.map(\.member.name)
            return "\(refusal) on \(names.joined(separator: ", ")): \(remedy(for: refusal))"
        }
        // An unavailable group cannot change its members, and the absent node may have the last copy of its keys.
        let mayRemove = verdict != .unavailable
        lines += nodes.filter(\.needsAttention).compactMap {
            remedy(forNamesake: $0) ?? $0.remedy(mayRemove: mayRemove)
        }
        if groups.contains(where: \.lacksCurrentDataNode) {
            lines.append(
                "only an absent data node has all acknowledged writes. Start it, and keep its data directory. If it is permanently lost, restore a backup, or use skein recover, which loses the writes that the other data nodes lack: see docs/operating/recovery.md"
            )
        } else if !fillingWitnessReporters.isEmpty {
            lines.append(
                "witness-log-filling on \(fillingWitnessReporters.joined(separator: ", ")): the witness may have to drop entries that an absent or lagging data node needs. Bring that node back, and do not stop another data node until it has caught up"
            )
        }
        if groups.contains(where: { $0.problems.first == "no majority" }) {
            lines.append(
                "if these nodes are permanently lost, skein recover can rebuild the cluster from the surviving nodes: see docs/operating/recovery.md"
            )
        }
        if let scarceMachines {
            lines.append(
                "too few hosts: \(scarceMachines) for replication-factor \(replicationFactor). Add a host, or lower the factor"
            )
        } else if let scarceReplicas {
            lines.append(
                "too few nodes: \(scarceReplicas) for replication-factor \(replicationFactor). Add a node, or lower the factor"
            )
        }
        if !isOnOneMachine { lines += machineWarnings }
        if let unmetRequirement = policy?.unmetRequirement {
            lines.append(
                "the placement policy cannot be met: \(unmetRequirement). Add nodes, or change the policy"
            )
        }
        if let warning = archive?.warning { lines.append(warning) }
        if let notice = archive?.notice { lines.append("archive: \(notice)") }
        if let warning = standby?.warning { lines.append(warning) }
        if let warning = search?.warning { lines.append(warning) }
        // A standby's tenants are imports until its promotion.
        return standby == nil ? lines + tenants.flatMap(\.warnings) : lines
    }

    private func remedy(for refusal: String) -> String {
        switch refusal {
        case "import-mode" where hasImporter: "clients get -READONLY until the importer cuts over"
        case "import-mode":
            "clients get -READONLY, and no importer is connected. Run skein import again, or skein config set import-mode no"
        case "memory-full":
            "commands that add data get -OOM. Delete keys, give the nodes more memory, or allow eviction. After a restore, eviction is suspended: add the other nodes, and wait until the keys have spread"
        case "disk-full": "commands that add data get -MISCONF. Free disk space"
        case "busy-script": "clients get -BUSY. SCRIPT KILL or FUNCTION KILL stops the script"
        case "client-pause": "writes wait until the pause ends, or until CLIENT UNPAUSE"
        case "no-clock":
            "commands wait for the cluster clock. Start the missing nodes, and check their clocks"
        default: "see the node's log"
        }
    }

    /// Why a node is down, if that has to do with another member of the same name.
    private func remedy(forNamesake node: Node) -> String? {
        guard node.state == "down" else { return nil }
        let (name, number) = (node.member.name, node.member.number)
        let others = nodes.filter { $0.member.name == name && $0.member.number != number }
        func groups(of voter: Int) -> [Group] {
            self.groups.filter { $0.quorums.joined().contains { $0.number == voter } }
        }
        if let new = others.last(where: { $0.member.number > number }) {
            let fact = "\(name) (\(number)) has been replaced by a new node with the same name."
            guard groups(of: number).contains(where: { $0.verdict == .unavailable }) else {
                return "\(fact) It is listed until its groups have removed it"
            }
            let isNewNeeded =
                new.state != "down" && node.occupantReason != nil
                && groups(of: new.member.number).contains { group in
                    // Halfway through exchanging the two ids, a group needs both.
                    group.verdict == .unavailable
                        ? groups(of: number).contains { $0.number == group.number }
                        : !group.toleratesFailure
                }
            return isNewNeeded
                ? "\(fact) An unavailable group still needs it, but the new node is needed too, so do not stop that one. To run both, see docs/operating/scaling.md#bringing-back-the-old-directory"
                : "\(fact) An unavailable group still needs it: if its former data directory exists, start \(name) with that directory, at its former address"
        }
        guard node.occupantReason != nil, others.contains(where: { $0.state != "down" }) else {
            return nil
        }
        return
            "\(name) (\(number)) is down because \(name) is running with its former data directory. When the other nodes are up and in sync, restart \(name) with the newer directory or with an empty one"
    }

    /// The groups that are not healthy or have a notice, the worst first.
    public var groupsNeedingAttention: [Group] {
        groups.filter { $0.verdict != .healthy || $0.notice != nil }.sorted {
            ($1.verdict, $0.number) < ($0.verdict, $1.number)
        }
    }

    /// The schema `ClusterStatus` of docs/using/openapi.yaml.
    public var json: JSON {
        let report: JSON = [
            "verdict": .string(verdict.rawValue), "summary": .string(summary),
            "safe_to_stop_a_node": .bool(isSafeToStopNode), "advice": .string(advice),
            "writes_refused": JSON(refusals), "remedies": JSON(remedies),
            "relaxed_syncs": JSON(relaxedSyncs),
            "nodes": .array(nodes.map(\.json)), "group_count": .integer(groups.count - 1),
            "majority_hosts": JSON(majorityMachines.map(\.name)),
            "copysets": .array(copysets.map { JSON($0) }),
            "nodes_until_copyset": JSON(nodesUntilCopyset), "growth": .string(growth),
            "spread": spread.json,
            "groups_needing_attention": .array(groupsNeedingAttention.map(\.json)),
            "groups": .array(groups.map(\.json)), "archive": archive?.json ?? .null,
            "standby": standby?.json ?? .null, "search": search?.json ?? .null,
            "policy": policy?.json ?? .null, "regions": .array(regions.map(\.json)),
        ]
        return tenants.isEmpty
            ? report : .object(report.fields + [("tenants", .array(tenants.map(\.json)))])
    }
}

extension ClusterStatus.Node {
    /// The cause of the node's state, and the next step; nil if waiting is enough.
    fileprivate func remedy(mayRemove: Bool) -> String? {
        let name = member.name
        if state == "down", let occupantReason {
            return
                "\(name) is running with another data directory, and says: \(occupantReason). If the directory that it last used as a member still exists, for example on an unmounted volume or hidden by a mounted one, restart it with that directory"
                + (mayRemove ? "" : ". It is not replaced while a group needs that directory")
        }
        let peers = (unheard + relayed.filter { !unheard.contains($0) }).joined(separator: ", ")
        return switch state {
        case "down" where !mayRemove: "\(name) is not responding. Start it"
        case "down":
            "\(name) is not responding. Start it. If it is lost, add a new node, and then run skein node remove \(name)"
        case "unreachable":
            "\(name) is running, but cannot be reached from here. Check its client port and its log"
        case "outside": "\(name) is not participating in the cluster. See its log for the reason"
        case "disk-low", "disk-full":
            "\(name) is short of disk space. Free some, or enlarge its volume"
        case "disk-slow":
            "the disk of \(name) is too slow for a quorum to rely on. Check the device, or move its replicas with skein node drain"
        case "disk-stalled":
            "the disk of \(name) does not respond. Unless you repair it, its replicas move to other nodes after node-replace-after"
        case "files-deleted":
            "the WAL of \(name) was deleted or moved while the node was running, so a restart would lose its data. Run skein backup now, and then replace the node"
        case "snapshot-overdue":
            "\(name) cannot write snapshots, so its WAL keeps growing. Look for snapshot-failed in its log"
        case "up" where !peers.isEmpty:
            "\(name) has no direct link to \(peers). Check the network between them, and look for peer-refused in their logs"
        default: nil
        }
    }

    fileprivate var json: JSON {
        [
            "name": .string(member.name), "number": .integer(member.number),
            "address": .string(member.address), "state": .string(state),
            "host_label": .string(member.machine), "zone": .string(member.zone),
            "region": .string(member.region), "read_replicas": .integer(readReplicas),
            "flags": JSON(member.flags), "relayed_to": JSON(relayed),
            "old_settings": .bool(hasOldSettings), "file_differs": JSON(fileDiffers),
            "replicas": .integer(replicas), "leads": JSON(state == "unreachable" ? nil : leaders),
            "http_port": JSON(httpPort), "copyset": JSON(member.copyset),
            "data_bytes": .integer(dataBytes), "commands_per_second": JSON(traffic?.commands),
            "busy_percent": JSON(traffic?.busyPercent),
            "storage": storage.map {
                [
                    "engine": .string($0.engine), "status": .string($0.status),
                    "cold_bytes": .integer($0.coldBytes),
                    "hits": .integer($0.hits), "misses": .integer($0.misses),
                    "load_p99": .integer($0.loadP99),
                ]
            } ?? .null,
        ]
    }
}

extension ClusterStatus.Group {
    fileprivate var json: JSON {
        let copies: [JSON] = replicas.map {
            [
                "node": .string($0.node), "role": .string($0.role), "lag": JSON($0.lag),
                "problem": JSON($0.problem),
            ]
        }
        return [
            "number": .integer(number), "slots": .string(slots),
            "verdict": .string(verdict.rawValue),
            "leader": JSON(leader), "in_sync": .integer(inSync), "wanted": .integer(wanted),
            "problems": JSON(problems), "notice": JSON(notice), "new": .bool(isNew),
            "bytes": .integer(bytes), "rate": .integer(rate), "replicas": .array(copies),
        ]
    }
}
