public import JSONCoding

/// Something that happened in a cluster, with the nodes that have seen it.
public struct ClusterEvent: Sendable {
    /// Nodes that report the same within this many milliseconds have seen one event.
    private static let mergeWindow = 5000

    /// When the first node saw it, by that node's clock, in milliseconds since 1970.
    public let time: Int
    public let isWarning: Bool
    /// The first word of its line in the diagnostic log.
    public let kind: String
    /// The nodes that have seen it, in that order.
    public private(set) var nodes: [String]
    /// One for each line that was merged. An event that shares one with an earlier report's is the same.
    public private(set) var ids: [String]
    private(set) var fields: [(name: String, value: String)] = []
    /// The rest of its line. Bytes, because it may have names of users.
    private let details: [UInt8]

    subscript(name: String) -> String { fields.first { $0.name == name }?.value ?? "" }

    /// Parses an element of SKEIN.EVENTS.
    ///
    /// - Parameter names: the members' names by their numbers.
    init?(_ reply: NodeReply, of node: String, names: [String: String]) {
        let parts = reply.elements
        guard parts.count == 3 else { return nil }
        let line = Array(parts[2].string.utf8)
        time = max(0, parts[0].integer)
        isWarning = parts[1].string == "warning"
        kind = String(decoding: line.prefix { $0 != 0x20 }, as: UTF8.self)
        details = Array(line.drop { $0 != 0x20 }.dropFirst())
        nodes = [node]
        ids = ["\(node)@\(time)"]
        fields =
            Self.fields(in: details[...]) ?? [("reason", String(decoding: details, as: UTF8.self))]
        // A routine part of every move, which `replica-removed` reports.
        if kind == "removed", !self["group"].isEmpty { return nil }
        if kind == "place" {
            set("group", ["g" + self["group"]])
            set("nodes", self["nodes"].split(separator: ",").map { names[String($0)] ?? "#\($0)" })
        }
    }

    private mutating func set(_ name: String, _ values: [String]) {
        guard let at = fields.firstIndex(where: { $0.name == name }) else { return }
        fields[at].value = values.joined(separator: ",")
    }

    /// Parses `key=value key="a text"`; nil if the text has another form.
    private static func fields(in text: ArraySlice<UInt8>) -> [(name: String, value: String)]? {
        var rest = text
        func take(until ends: String) -> String {
            let part = rest.prefix { !ends.utf8.contains($0) }
            rest = rest[part.endIndex...]
            return String(decoding: part, as: UTF8.self)
        }
        var fields: [(name: String, value: String)] = []
        while !rest.isEmpty {
            let name = take(until: "= ")
            guard rest.popFirst() == UInt8(ascii: "=") else { return nil }
            let isQuoted = rest.first == UInt8(ascii: "\"")
            if isQuoted { rest.removeFirst() }
            fields.append((name, take(until: isQuoted ? "\"" : " ")))
            if isQuoted { rest = rest.dropFirst() }
            guard rest.popFirst() ?? 0x20 == 0x20 else { return nil }
        }
        return fields
    }

    // MARK: Merging

    /// Whether its line identifies it, however late a node learns of it.
    private var isUnique: Bool {
        ["leader", "flushed", "node-added", "node-removed", "cluster-version", "group-merged"]
            .contains(kind)
    }

    /// Whether every node may report it. All others are about the node that reports them.
    private var isShared: Bool {
        isUnique
            || [
                "genesis", "node-unreachable", "node-reachable", "groups-unavailable",
                "groups-available", "date-changed", "wall-clock-off", "wall-clock-corrected",
            ].contains(kind)
    }

    private mutating func absorb(_ other: ClusterEvent) {
        ids += other.ids
        for node in other.nodes where !nodes.contains(node) { nodes.append(node) }
    }

    /// Orders the reports of all nodes by time, and merges those of the same event.
    static func merge(_ reports: [ClusterEvent]) -> [ClusterEvent] {
        var events: [ClusterEvent] = []
        var latest: [[UInt8]: Int] = [:]
        for report in reports.sorted(by: { ($0.time, $0.ids[0]) < ($1.time, $1.ids[0]) }) {
            let key = report.kind.utf8 + [0x20] + report.details
            if report.isShared, let at = latest[key],
                report.isUnique
                    || report.time - events[at].time <= mergeWindow
                        && !events[at].nodes.contains(report.nodes[0])
            {
                events[at].absorb(report)
            } else {
                latest[key] = events.count
                events.append(report)
            }
        }
        return sumFlushes(events)
    }

    /// Each group applies a flush by itself. This makes one event of them, whose `group` lists them all.
    private static func sumFlushes(_ parts: [ClusterEvent]) -> [ClusterEvent] {
        var events: [ClusterEvent] = []
        /// The flushes within the window, oldest first, with their groups.
        var recent: [(at: Int, groups: Set<String>)] = []
        for var part in parts {
            guard part.kind == "flushed" else {
                events.append(part)
                continue
            }
            part.fields.removeAll { $0.name == "index" }
            recent.removeAll { part.time - events[$0.at].time > mergeWindow }
            let group = part["group"]
            let database = part["db"]
            guard
                let found = recent.firstIndex(where: {
                    !$0.groups.contains(group) && events[$0.at]["db"] == database
                })
            else {
                recent.append((events.count, [group]))
                events.append(part)
                continue
            }
            recent[found].groups.insert(group)
            var sum = events[recent[found].at]
            sum.absorb(part)
            sum.set("group", [sum["group"], group])
            sum.set("keys", ["\((Int(sum["keys"]) ?? 0) &+ (Int(part["keys"]) ?? 0))"])
            events[recent[found].at] = sum
        }
        return events
    }

    // MARK: Reporting

    /// A sentence for people, without a full stop.
    public var message: String {
        let node = nodes[0]
        let name = self["group"]
        let group = name == "g0" ? "the system group" : "group \(name.dropFirst())"
        let address = self["addr"].isEmpty ? "" : " at \(self["addr"])"
        let user =
            self["user"].isEmpty ? "A disconnected client" : "User \(self["user"])\(address)"
        let command = self["command"].uppercased().split(separator: "|").joined(separator: " ")
        switch kind {
        case "start": return "\(node) has started"
        case "shutdown": return "\(node) is shutting down"
        case "fatal": return "\(node) has stopped: \(String(decoding: details, as: UTF8.self))"
        case "genesis": return "The cluster was founded"
        case "joined": return "\(node) has joined the cluster"
        case "node-added": return "\(self["name"]) was added"
        case "node-removed": return "\(self["name"]) was removed"
        case "node-unreachable": return "\(self["peer"]) is unreachable"
        case "node-reachable": return "\(self["peer"]) is reachable again"
        case "groups-unavailable": return "Groups without a leader or a majority: \(self["groups"])"
        case "groups-available": return "All groups are available again"
        case "leader": return "\(self["leader"]) leads \(group)"
        case "place": return "The replicas of \(group) move to \(self["nodes"]) (\(self["reason"]))"
        case "replica-removed": return "\(node) has dropped its replica of \(group)"
        case "group-split":
            return "Group \(self["into"]) is split off \(group) at slot \(self["at"])"
        case "group-merged":
            let parents = [self["left"], self["right"]].map { $0.drop { $0 == "g" } }
            return "Groups \(parents[0]) and \(parents[1]) are merged into \(group)"
        case "flush-requested":
            let place =
                ["multi": " in a transaction", "lua": " in a script"][self["context"]] ?? ""
            return "\(user) sent \(command)\(place)"
        case "flushed":
            let keys = "\(self["keys"]) \(self["keys"] == "1" ? "key" : "keys")"
            return self["db"] == "all"
                ? "FLUSHALL has deleted \(keys)"
                : "FLUSHDB has deleted \(keys) of database \(self["db"])"
        case "setting-changed":
            let value = fields.first { $0.name == "value" }
            return "\(user) set \(self["directive"])" + (value.map { " to \"\($0.value)\"" } ?? "")
        case "users-changed", "change-requested":
            return "\(user) sent \(command)"
                + (self["arguments"].isEmpty ? "" : " \(self["arguments"])")
        default:
            return "\(node): \(kind)"
                + (details.isEmpty ? "" : " \(String(decoding: details, as: UTF8.self))")
        }
    }

    /// As in the admin API.
    public var json: JSON {
        var seen: Set<String> = []
        return [
            "time_ms": .integer(time), "level": isWarning ? "warning" : "notice",
            "kind": .string(kind), "message": .string(message), "nodes": JSON(nodes),
            "fields": .object(
                fields.filter { seen.insert($0.name).inserted }.map { ($0.name, .string($0.value)) }
            ),
            "ids": JSON(ids),
        ]
    }
}
