internal import Cluster
@_spi(Admin) internal import Engine
internal import Groups
internal import Membership
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Planning
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Slots
internal import Snapshotting

/// The reply to SKEIN.NODES: the nodes as this node sees them.
enum ClusterReport {
    typealias Line = ReportLine

    /// A node's part in the groups, including the system group.
    private struct Places {
        /// The groups in which it should vote, those in which it does, and its read replicas.
        var groups = 0, voting = 0, reading = 0
        /// Whether it is a member of any group, and whether it has all of its replicas.
        var isKnown = false, isComplete = true
    }

    private static func places(of raft: NodeID, systemVoters: [UInt16], _ engine: borrowing Engine)
        -> Places
    {
        var places = Places()
        for group in engine.router.routes.ids {
            if let placement = engine.membership.map?.placement(of: group.raw) {
                let votes = placement.voters.contains(raft.raw)
                if votes { places.isKnown = true }
                if placement.readers.contains(raft.raw) { places.reading += 1 }
                if placement.arrivingReaders.contains(raft.raw) { places.isComplete = false }
                guard placement.target.contains(raft.raw) else { continue }
                places.groups += 1
                if votes { places.voting += 1 } else { places.isComplete = false }
            } else if engine.groups.replicas.contains(group) {
                // Every node is in the system group, but only some vote there.
                let members = engine.groups.replicas[group].core.committedMembers
                let shouldVote = systemVoters.contains(raft.raw)
                if members.contains(raft) { places.isKnown = true }
                if !members.contains(raft) || members.isChanging { places.isComplete = false }
                if members.isVoter(raft) || shouldVote { places.groups += 1 }
                if members.isVoter(raft) { places.voting += 1 }
            } else {
                places.isComplete = false
            }
        }
        return places
    }

    static func nodeList(_ engine: borrowing Engine, secure: Bool) -> [Line] {
        var lines: [Line] = []
        let health = ClusterHealth(engine.groups.replicas, engine.context)
        let reached = engine.context.reachedNodes()
        let conditions = engine.membership.conditions(
            engine.groups.replicas, engine.peers, engine.context)
        let recipients =
            engine.membership.map.map { PlacementPlanner.recipients($0, conditions) } ?? []
        let copysets = engine.membership.map.map { Copysets($0) }
        let systemVoters = engine.membership.map?.systemVoters ?? []
        for member in engine.membership.map?.members ?? [] {
            let raft = NodeID(member.id)
            let led = engine.router.routes.ids.filter {
                engine.groups.replicas.leader(of: $0, engine.context) == raft
                    && health.groups[$0]?.state.isAvailable == true
            }
            let places = places(of: raft, systemVoters: systemVoters, engine)
            // Known only for groups that this node leads.
            var lag: Int?
            for group in engine.groups.replicas.ids {
                if let match = engine.groups.replicas[group].core.followers.first(where: {
                    $0.id == raft
                })?
                .match {
                    let behind = Int(engine.groups.replicas[group].core.lastIndex) - Int(match)
                    lag = max(lag ?? 0, behind)
                }
            }
            let isComplete = places.isComplete && !recipients.contains(member.id)
            let isLoading =
                raft == engine.membership.id
                ? engine.groups.snapshots.isLoading
                : reached.contains(raft) && engine.context.liveness.isLoading(raft)
            let state =
                if member.isLeaving { "leaving" } else if member.isDrained {
                    holdsKeys(member, engine) ? "draining" : "drained"
                } else if isLoading { "loading" } else {
                    isComplete ? "member" : places.isKnown ? "catching-up" : "joining"
                }
            lines.append(
                Line(
                    texts: [
                        ("id", PublicID.id(of: member, engine.membership.map!)),
                        ("name", member.name),
                        ("host", member.host), ("state", state),
                        (
                            "link",
                            member.id == engine.membership.id.raw
                                ? "myself" : reached.contains(raft) ? "up" : "down"
                        ), ("leads", led.map { "\($0.raw)" }.joined(separator: ",")),
                        ("lag", lag.map(String.init) ?? ""),
                        ("witness", member.isWitness ? "yes" : "no"),
                        ("zone", member.zone), ("host-label", member.machine),
                        ("region", member.region),
                    ],
                    numbers: [
                        ("number", Int(member.id)),
                        ("port", engine.context.clientPort(of: member, secure: secure)),
                        ("cluster-port", Int(member.peerPort)), ("groups", places.groups),
                        ("voting", places.voting), ("leading", led.count),
                        ("copyset", copysets?.number(of: member.id) ?? 0),
                        ("cluster-groups", engine.router.routes.ids.count),
                        ("reading", places.reading),
                    ]))
        }
        for pendingJoin in engine.membership.pendingJoins.all {
            lines.append(
                Line(
                    texts: [
                        ("id", "-"), ("name", "-"), ("host", pendingJoin.host),
                        ("state", pendingJoin.isOver ? "refused" : "met"), ("link", "down"),
                        ("obstacle", pendingJoin.joinError),
                    ],
                    numbers: [
                        ("number", 0), ("port", Int(pendingJoin.clientPort)),
                        ("cluster-port", Int(pendingJoin.peerPort)), ("groups", 0), ("voting", 0),
                        ("leading", 0),
                    ]))
        }
        return lines
    }

    private static func holdsKeys(
        _ member: ClusterMap.Member, _ engine: borrowing Engine
    ) -> Bool {
        engine.membership.map?.groups.contains { $0.placement.names(member.id) } ?? false
    }

    /// The replica moves in progress, the planned moves in order, the planned leadership transfers, and the groups
    /// whose keys should not be split apart.
    static func plan(_ engine: borrowing Engine, for user: [UInt8]) -> [Line] {
        guard let map = engine.membership.map else { return [] }
        let conditions = engine.membership.conditions(
            engine.groups.replicas, engine.peers, engine.context)
        let most = EngineLimits.plannedMovesMax
        func names(_ nodes: [UInt16]) -> String { nodes.map { "\($0)" }.joined(separator: ",") }
        var lines: [Line] = []
        func add(_ what: String, _ group: UInt32, from: [UInt16], to: [UInt16], _ reason: String) {
            let load = conditions.loads[group] ?? GroupLoad()
            let isDown = to.contains {
                $0 != engine.membership.id.raw && !engine.peers.isLinked(NodeID($0))
            }
            lines.append(
                Line(
                    texts: [
                        ("what", what), ("from", names(from)), ("to", names(to)),
                        ("reason", isDown ? "receiver-down" : reason),
                    ],
                    numbers: [("group", Int(group)), ("bytes", load.bytes), ("rate", load.rate)]))
        }
        for group in map.groups {
            if map.isMerging(group.id) {
                add("merge", group.id, from: [], to: [], "in-progress")
            } else if let parent = group.parent {
                add("split", parent, from: [], to: [], "in-progress")
            }
            let placement = group.placement
            if !placement.arrivingReaders.isEmpty {
                add("replica", group.id, from: [], to: placement.arrivingReaders, "in-progress")
            }
            guard placement.isMoving else { continue }
            add(
                "replica", group.id,
                from: placement.voters.filter { !placement.target.contains($0) },
                to: placement.target.filter { !placement.voters.contains($0) }, "in-progress")
        }
        let ranges = RangePlan(map, conditions)
        for group in map.groups {
            guard let reason = ranges.reason(forCutting: group.id) else { continue }
            add("split", group.id, from: [], to: [], reason.rawValue)
        }
        for (lower, _) in ranges.merges.prefix(most) where !map.isMerging(lower.id) {
            add("merge", lower.id, from: [], to: [], "same-nodes")
        }
        for step in PlacementPlanner.plan(map, conditions, atMost: most) {
            add(
                "replica", step.decision.group, from: step.leaving, to: step.arriving,
                step.decision.reason.rawValue)
        }
        for step in LeaderPlan(map, conditions).transfers.prefix(most) {
            add("leader", step.group, from: [step.source], to: [step.target], step.reason.rawValue)
        }
        for group in map.groups {
            guard let notice = engine.context.cluster.loads[group.id]?.notice else { continue }
            let reason = notice.kind == .keptTogether ? "keys-used-together" : "keys-split-apart"
            add("notice", group.id, from: [], to: [], reason)
            lines[lines.count - 1].texts += [
                ("keys", engine.showsKeys(to: user) ? notice.keys : Engine.hiddenKeys),
                ("remedy", Groups.affinityRemedy),
            ]
        }
        return lines
    }

    /// The groups that hold keys, in the order of their slots.
    static func groupList(_ engine: borrowing Engine) -> [Line] {
        guard let map = engine.membership.map else { return [] }
        let health = ClusterHealth(engine.groups.replicas, engine.context)
        return map.keyGroups.map { group in
            let isMoving = group.placement.isMoving
            let state =
                group.parent != nil
                ? "new"
                : map.isMerging(group.id)
                    ? "merging"
                    : map.isSplitting(group.id) ? "splitting" : isMoving ? "moving" : "settled"
            let nodes = group.placement.voters
            let readers = group.placement.readers.map { "\($0)" }.joined(separator: ",")
            let load = engine.context.cluster.loads[group.id]?.load ?? GroupLoad()
            let seen = health.groups[GroupID(group.id)]
            let leader =
                seen?.state.isAvailable == true
                ? engine.groups.replicas.leader(of: GroupID(group.id), engine.context) : nil
            return Line(
                texts: [
                    ("state", state), ("nodes", nodes.map { "\($0)" }.joined(separator: ",")),
                    ("health", seen?.state.rawValue ?? "unknown"),
                    ("down", (seen?.down ?? []).map { "\($0.raw)" }.joined(separator: ",")),
                    ("readers", readers),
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
            for (name, value) in line.texts { reply.field(name, value) }
            for (name, value) in line.numbers { reply.field(name, integer: Int64(value)) }
        }
    }
}
