internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

/// The reply to SKEIN.NODES: the nodes as this node sees them. As in Redis, a node's public id has
/// 40 hexadecimal digits: its store id, half of the cluster id, and its node id.
enum ClusterReport {
    static func id(of storeID: UInt64, _ number: UInt16, _ map: ClusterMap?) -> String {
        IntegerText.hexadecimal(storeID) + IntegerText.hexadecimal(map?.clusterID.high ?? 0)
            + IntegerText.hexadecimal(UInt32(number))
    }

    /// What all nodes of a cluster show as `master_replid`.
    static func replicationID(of map: ClusterMap) -> String {
        IntegerText.hexadecimal(map.clusterID.high) + IntegerText.hexadecimal(map.clusterID.low)
            + "00000000"
    }

    static func id(of member: ClusterMap.Member, _ map: ClusterMap) -> String {
        id(of: member.storeID, member.id, map)
    }

    /// Finds a member by public id or by node id.
    static func member(_ text: String, in map: ClusterMap) -> ClusterMap.Member? {
        if let number = UInt16(text) { return map.member(number) }
        return map.members.first { id(of: $0, map) == text.lowercased() }
    }

    /// Whether a public id is that of a node that has left the cluster.
    static func hasLeft(_ text: String, _ map: ClusterMap) -> Bool {
        let text = text.lowercased()
        guard text.utf8.count == 40, let number = UInt16(text.suffix(8), radix: 16),
            number > 0, number <= map.lastNode, map.member(number) == nil
        else { return false }
        return text.dropFirst(16).hasPrefix(IntegerText.hexadecimal(map.clusterID.high))
    }

    /// The port for clients of a member.
    static func clientPort(_ member: ClusterMap.Member, _ node: borrowing NodeState) -> Int {
        if member.id == node.id.raw { return node.configuration.port }
        let hello = node.peers.hello(of: NodeID(member.id))
        return Int(hello?.clientPort ?? member.clientPort)
    }

    static func isLinked(_ member: ClusterMap.Member, _ node: borrowing NodeState) -> Bool {
        member.id == node.id.raw || node.peers.isLinked(NodeID(member.id))
    }

    struct Line {
        var texts: [(name: String, value: String)]
        var numbers: [(name: String, value: Int)]
    }

    /// How many groups the node is to hold, the system group included; in how many it has all that it needs for that;
    /// and in how many it is at least a member.
    private static func places(
        of raft: NodeID, _ node: borrowing NodeState
    ) -> (groups: Int, voting: Int, known: Int) {
        var (groups, voting, known) = (0, 0, 0)
        for group in node.routes.ids {
            if let placement = node.map?.placement(of: group.raw) {
                if placement.target.contains(raft.raw) { groups += 1 }
                guard placement.voters.contains(raft.raw) else { continue }
                known += 1
                if placement.target.contains(raft.raw) { voting += 1 }
                continue
            }
            groups += 1
            guard node.replicas.contains(group) else { continue }
            let members = node.replicas[group].core.committedMembers
            if members.contains(raft) { known += 1 }
            if members.contains(raft), !members.isChanging { voting += 1 }
        }
        return (groups, voting, known)
    }

    static func nodeList(_ node: borrowing NodeState, now: Instant) -> [Line] {
        var lines: [Line] = []
        let (health, reached) = (ClusterHealth(node, now: now), node.reachedNodes(now: now))
        let conditions = node.conditions
        let recipients = node.map.map { PlacementPlanner.recipients($0, conditions) } ?? []
        for member in node.map?.members ?? [] {
            let raft = NodeID(member.id)
            let led = node.routes.ids.filter {
                node.leader(of: $0) == raft && health.groups[$0]?.state.isAvailable == true
            }
            let (groups, voting, known) = places(of: raft, node)
            // Known only for groups that this node leads.
            var lag: Int?
            for group in node.replicas.ids {
                if let match = node.replicas[group].core.followers.first(where: { $0.id == raft })?
                    .match
                {
                    let behind = Int(node.replicas[group].core.lastIndex) - Int(match)
                    lag = max(lag ?? 0, behind)
                }
            }
            let isComplete = voting == groups && !recipients.contains(member.id)
            let isLoading =
                raft == node.id
                ? node.snapshots.isLoading : reached.contains(raft) && node.liveness.isLoading(raft)
            let state =
                if member.isLeaving { "leaving" } else if member.isDrained {
                    holdsKeys(member, node) ? "draining" : "drained"
                } else if isLoading { "loading" } else {
                    isComplete ? "member" : known > 0 ? "catching-up" : "joining"
                }
            lines.append(
                Line(
                    texts: [
                        ("id", id(of: member, node.map!)), ("name", member.name),
                        ("host", member.host), ("state", state),
                        (
                            "link",
                            member.id == node.id.raw
                                ? "myself" : reached.contains(raft) ? "up" : "down"
                        ), ("leads", led.map { "\($0.raw)" }.joined(separator: ",")),
                        ("lag", lag.map(String.init) ?? ""),
                        ("witness", member.isWitness ? "yes" : "no"),
                    ],
                    numbers: [
                        ("number", Int(member.id)), ("port", clientPort(member, node)),
                        ("cluster-port", Int(member.peerPort)), ("groups", groups),
                        ("voting", voting), ("leading", led.count),
                        ("cluster-groups", node.routes.ids.count),
                    ]))
        }
        for meeting in node.meetings.all {
            lines.append(
                Line(
                    texts: [
                        ("id", "-"), ("name", "-"), ("host", meeting.host),
                        ("state", meeting.isOver ? "refused" : "met"), ("link", "down"),
                        ("obstacle", meeting.obstacle),
                    ],
                    numbers: [
                        ("number", 0), ("port", Int(meeting.clientPort)),
                        ("cluster-port", Int(meeting.peerPort)), ("groups", 0), ("voting", 0),
                        ("leading", 0),
                    ]))
        }
        return lines
    }

    private static func holdsKeys(
        _ member: ClusterMap.Member, _ node: borrowing NodeState
    ) -> Bool {
        node.map?.groups.contains { $0.placement.names(member.id) } ?? false
    }

    /// The replicas that are on their way, those that will follow in this order, the leaderships that will move, and the
    /// groups with keys that should not be split apart.
    static func plan(_ node: borrowing NodeState) -> [Line] {
        guard let map = node.map else { return [] }
        let (conditions, most) = (node.conditions, EngineLimits.plannedMovesMax)
        func names(_ nodes: [UInt16]) -> String { nodes.map { "\($0)" }.joined(separator: ",") }
        var lines: [Line] = []
        func add(_ what: String, _ group: UInt32, from: [UInt16], to: [UInt16], _ reason: String) {
            let load = conditions.loads[group] ?? GroupLoad()
            let isDown = to.contains { $0 != node.id.raw && !node.peers.isLinked(NodeID($0)) }
            lines.append(
                Line(
                    texts: [
                        ("what", what), ("from", names(from)), ("to", names(to)),
                        ("reason", isDown ? "receiver-down" : reason),
                    ],
                    numbers: [("group", Int(group)), ("bytes", load.bytes), ("rate", load.rate)]))
        }
        for group in map.groups {
            if let parent = group.parent { add("split", parent, from: [], to: [], "under-way") }
            let placement = group.placement
            guard placement.isMoving else { continue }
            add(
                "replica", group.id,
                from: placement.voters.filter { !placement.target.contains($0) },
                to: placement.target.filter { !placement.voters.contains($0) }, "under-way")
        }
        for step in PlacementPlanner.plan(map, conditions, atMost: most) {
            add(
                "replica", step.decision.group, from: step.leaving, to: step.arriving,
                step.decision.reason.rawValue)
        }
        for step in LeaderPlan(map, conditions).transfers(atMost: most) {
            add("leader", step.group, from: [step.source], to: [step.target], step.reason.rawValue)
        }
        for group in map.groups {
            guard let notice = node.loads.reports[group.id]?.notice else { continue }
            let reason = notice.kind == .keptTogether ? "keys-used-together" : "keys-split-apart"
            add("notice", group.id, from: [], to: [], reason)
            lines[lines.count - 1].texts += [
                ("keys", notice.keys), ("remedy", NodeState.affinityRemedy),
            ]
        }
        return lines
    }

    /// The groups that hold keys, in the order of their slots.
    static func groupList(_ node: borrowing NodeState, now: Instant) -> [Line] {
        guard let map = node.map else { return [] }
        let health = ClusterHealth(node, now: now)
        return map.groups.map { group in
            let isMoving = group.placement.isMoving
            let state =
                group.parent != nil
                ? "new" : map.isSplitting(group.id) ? "splitting" : isMoving ? "moving" : "settled"
            let nodes = group.placement.voters
            let load = node.loads.reports[group.id]?.load ?? GroupLoad()
            let seen = health.groups[GroupID(group.id)]
            let leader = seen?.state.isAvailable == true ? node.leader(of: GroupID(group.id)) : nil
            return Line(
                texts: [
                    ("state", state), ("nodes", nodes.map { "\($0)" }.joined(separator: ",")),
                    ("health", seen?.state.rawValue ?? "unknown"),
                    ("down", (seen?.down ?? []).map { "\($0.raw)" }.joined(separator: ",")),
                ],
                numbers: [
                    ("number", Int(group.id)), ("first-slot", Int(group.slots.first.raw)),
                    ("last-slot", Int(group.slots.last.raw)),
                    ("leader", Int(leader?.raw ?? 0)),
                    ("bytes", load.bytes), ("rate", load.rate),
                ])
        }
    }

    static func write(_ lines: [Line], to reply: inout ReplyWriter) {
        reply.array(lines.count)
        for line in lines {
            reply.map(line.texts.count + line.numbers.count)
            for (name, value) in line.texts {
                reply.bulk(name)
                reply.bulk(value)
            }
            for (name, value) in line.numbers {
                reply.bulk(name)
                reply.integer(Int64(value))
            }
        }
    }
}
