internal import JSONCoding

/// What the cluster's nodes contribute, and what its groups cost.
public struct SpreadSummary: Sendable {
    /// One node's means over the last ten seconds. All are 0 while every node holds the only group.
    public struct Traffic: Sendable {
        public let commands, busyPercent: Int
        let crossGroup: Int
        /// Two keys that its clients have used together; empty if there were none.
        let keys: String

        init(_ line: [String: String]) {
            commands = line.integer("commands")
            busyPercent = line.integer("busy-percent")
            crossGroup = line.integer("cross-group")
            keys = line.text("keys")
        }
    }

    /// The names of the nodes that could hold keys, and hold none.
    private let idleNodes: [String]
    /// Why not, as SKEIN.STATUS names it.
    private let reason: String
    /// The size of the keys from which they get some; 0 if it does not depend on that.
    private let untilBytes: Int
    /// Nil with a single group, or without commands.
    private let crossGroupPercent: Int?
    private let keys: String?

    /// - Parameter plan: the `traffic` line of the node with the newest map.
    init(_ status: ClusterStatus, plan: [String: String]) {
        idleNodes = status.nodes.filter {
            $0.replicas + $0.readReplicas == 0 && $0.state == "up" && $0.member.flags.isEmpty
                && $0.member.copyset != nil
        }.map(\.member.name)
        reason = plan.text("restraint")
        untilBytes = plan.integer("until-bytes")
        let all = status.nodes.compactMap(\.traffic)
        let (commands, crossGroup) = all.reduce((0, 0)) {
            ($0.0 + $1.commands, $0.1 + $1.crossGroup)
        }
        let hasSeveralGroups = status.groups.count { $0.number > 0 } > 1
        crossGroupPercent =
            hasSeveralGroups && commands > 0 ? (100 * crossGroup + commands - 1) / commands : nil
        keys =
            all.filter { !$0.keys.isEmpty }
            .max { ($0.crossGroup, $0.commands) < ($1.crossGroup, $1.commands) }?.keys
    }

    /// A sentence or two on the nodes without keys, and one on cross-group commands, as far as there are such.
    public var notes: [String] {
        let example = keys.map { ", with keys such as \($0)" } ?? ""
        var notes: [String] = []
        if let cause, !idleNodes.isEmpty {
            let names = idleNodes.joined(separator: ", ")
            let detail = reason == "keys-used-together" ? example : ""
            let megabytes = max(1, (untilBytes + 500_000) / 1_000_000)
            let outlook =
                untilBytes > 0 ? " It spreads at the latest when it reaches \(megabytes) MB." : ""
            notes.append(
                "\(names) \(idleNodes.count == 1 ? "holds" : "hold") no data yet: \(cause)\(detail).\(outlook)"
            )
        }
        if let crossGroupPercent {
            notes.append(
                crossGroupPercent == 0
                    ? "No commands cross groups."
                    : "\(crossGroupPercent) % of the commands cross groups\(example).")
        }
        return notes
    }

    private var cause: String? {
        switch reason {
        case "fits": "the data fits on the other nodes, and they are not busy"
        case "leftover":
            "the data fits on the other nodes, and only a whole copyset adds throughput"
        case "keys-used-together":
            "the data fits on the other nodes, and too many commands would cross groups"
        case "hot-keys": "the data fits on the other nodes, and most commands use a few keys"
        case "auto-split-off": "auto-split is off, and there are too few groups"
        case "pending": "the data is being divided and moved"
        case "indivisible":
            "the groups cannot be divided further. See skein balance, and split-max-groups"
        default: nil
        }
    }

    var json: JSON {
        let isIdle = cause != nil && !idleNodes.isEmpty
        return [
            "nodes_without_data": JSON(idleNodes), "reason": JSON(isIdle ? reason : nil),
            "until_bytes": JSON(isIdle && untilBytes > 0 ? untilBytes : nil),
            "cross_group_percent": JSON(crossGroupPercent), "keys": JSON(keys),
            "notes": JSON(notes),
        ]
    }
}
