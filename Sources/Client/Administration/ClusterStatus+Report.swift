public import JSONValue

extension ClusterStatus {
    /// What follows the verdict, such as `2 of 8 groups degraded, 2 of 3 nodes up`.
    public var summary: String {
        let withKeys = groups.filter { $0.number > 0 }
        var parts: [String] = []
        for verdict in [Verdict.unavailable, .degraded] {
            let count = withKeys.count { $0.verdict == verdict }
            if count > 0 {
                parts.append("\(count) of \(withKeys.count) groups \(verdict.rawValue)")
            }
        }
        if groups.contains(where: { $0.number == 0 && $0.verdict == .unavailable }) {
            parts.append("system group unavailable")
        } else if parts.isEmpty {
            parts.append(
                groups.allSatisfy { $0.verdict == .healthy }
                    ? "all replicas in sync" : "system group degraded")
        }
        parts.append("\(nodes.count { $0.state == "up" }) of \(nodes.count) nodes up")
        if nodes.contains(where: { !$0.relayed.isEmpty }) { parts.append("some links are relayed") }
        return parts.joined(separator: ", ")
    }

    /// A sentence on whether a node may be stopped.
    public var advice: String {
        if isSafeToStopNode { return "It is safe to stop one node." }
        return verdict == .healthy
            ? "With fewer than three replicas, stopping a node makes its groups unavailable."
            : "Do not stop another node."
    }

    /// The groups that are not healthy or have a notice, the worst first.
    public var groupsNeedingAttention: [Group] {
        groups.filter { $0.verdict != .healthy || $0.notice != nil }.sorted {
            ($1.verdict, $0.number) < ($0.verdict, $1.number)
        }
    }

    /// The schema `ClusterStatus` of docs/openapi.yaml.
    public var json: JSON {
        [
            "verdict": .string(verdict.rawValue), "summary": .string(summary),
            "safe_to_stop_a_node": .bool(isSafeToStopNode), "advice": .string(advice),
            "nodes": .array(nodes.map(\.json)), "group_count": .integer(groups.count - 1),
            "groups_needing_attention": .array(groupsNeedingAttention.map(\.json)),
            "groups": .array(groups.map(\.json)),
        ]
    }
}

extension ClusterStatus.Node {
    fileprivate var json: JSON {
        [
            "name": .string(member.name), "number": .integer(member.number),
            "address": .string(member.address), "state": .string(state),
            "host_label": .string(member.machine), "zone": .string(member.zone),
            "flags": JSON(member.flags), "relayed_to": JSON(relayed),
            "old_settings": .bool(hasOldSettings), "file_differs": JSON(fileDiffers),
            "replicas": .integer(replicas), "leads": JSON(state == "unreachable" ? nil : leaders),
            "http_port": JSON(httpPort),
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
