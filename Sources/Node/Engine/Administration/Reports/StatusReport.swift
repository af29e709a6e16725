internal import Cluster
internal import Groups
internal import Membership
internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Replication

/// The reply to SKEIN.STATUS, which `NodeStatus` parses. It works even when no group is available, and separates what
/// the node knows first-hand (`self`, `replica` and `notice` lines) from its possibly stale map (`member` and `group`
/// lines).
enum StatusReport {
    typealias Line = ClusterReport.Line

    static func lines(_ engine: borrowing Engine, secure: Bool) -> [Line] {
        var lines = [ownLine(engine)]
        guard let map = engine.membership.map else { return lines }
        let reached = engine.context.reachedNodes()
        for member in map.members {
            let flags = [
                ("witness", member.isWitness), ("drained", member.isDrained),
                ("leaving", member.isLeaving),
            ]
            lines.append(
                Line(
                    texts: [
                        ("kind", "member"), ("name", member.name), ("host", member.host),
                        ("flags", flags.filter(\.1).map(\.0).joined(separator: ",")),
                        ("zone", member.zone), ("host-label", member.machine),
                    ],
                    numbers: [
                        ("number", Int(member.id)),
                        ("port", engine.context.clientPort(of: member, secure: secure)),
                        ("heard", reached.contains(NodeID(member.id)) ? 1 : 0),
                    ]))
        }
        lines.append(groupLine(0, slots: "", voters: map.systemVoters, parent: nil))
        for group in map.groups {
            lines.append(
                groupLine(
                    group.id, slots: "\(group.slots.first.raw)-\(group.slots.last.raw)",
                    voters: group.placement.voters, parent: group.parent))
        }
        for group in engine.groups.replicas.ids {
            lines.append(replicaLine(group, engine, reached: reached))
        }
        for group in engine.groups.replicas.ids.data where engine.groups.replicas[group].isLeader {
            guard
                let notice = engine.groups.meters[group].flatMap({
                    engine.groups.notice(of: $0, engine.context)
                })
            else {
                continue
            }
            let what = notice.kind == .keptTogether ? "not split" : "split for its size"
            let text =
                "\(what): the keys \(notice.keys) are used together; \(Groups.affinityRemedy)"
            lines.append(
                Line(
                    texts: [("kind", "notice"), ("text", text)],
                    numbers: [("number", Int(group.raw))]))
        }
        return lines
    }

    private static func ownLine(_ engine: borrowing Engine) -> Line {
        let state =
            if engine.context.whyNoMember != nil { "outside" } else if engine.context.isShuttingDown
            {
                "stopping"
            } else if engine.groups.snapshots.isLoading {
                "loading"
            } else if engine.context.capacity.onDisk != .ample {
                "disk-\(engine.context.capacity.onDisk)"
            } else { "up" }
        // Each change of the map increments one of these counters.
        let changes =
            engine.membership.map.map { $0.epoch + $0.revision + UInt64($0.clusterVersion) } ?? 0
        return Line(
            texts: [
                ("kind", "self"),
                ("cluster", engine.membership.map.map(PublicID.replicationID) ?? ""),
                ("state", state), ("reason", engine.context.whyNoMember ?? ""),
                ("relayed", engine.context.diagnostics.host.relayedPeers.joined(separator: ",")),
                ("file-differs", engine.membership.settings.differences.joined(separator: ",")),
            ],
            numbers: [
                ("number", Int(engine.membership.id.raw)), ("map-version", Int(clamping: changes)),
                ("settings-version", Int(clamping: engine.membership.map?.settings.version ?? 0)),
                ("replication-factor", engine.membership.map?.replicationFactor ?? 0),
                ("replicas-possible", engine.membership.map?.replicasPossible() ?? 0),
                ("scarce-hosts", engine.membership.map?.scarceMachines ?? 0),
            ])
    }

    private static func groupLine(_ id: UInt32, slots: String, voters: [UInt16], parent: UInt32?)
        -> Line
    {
        Line(
            texts: [("kind", "group"), ("slots", slots), ("voters", list(voters))],
            numbers: [("number", Int(id)), ("parent", Int(parent ?? 0))])
    }

    private static func replicaLine(
        _ group: GroupID, _ engine: borrowing Engine, reached: Set<NodeID>
    ) -> Line {
        let (commit, members) = (
            engine.groups.replicas[group].core.commit, engine.groups.replicas[group].core.members
        )
        let state =
            if engine.groups.replicas[group].isLoading {
                "loading"
            } else if engine.groups.replicas[group].lacksState {
                "needs a snapshot"
            } else if engine.groups.doubtsLog(of: group, engine.context)
                || !engine.groups.replicas[group].core.isLogWhole
            {
                "repairing its log"
            } else { "" }
        let leads =
            engine.groups.replicas[group].isLeader
            && engine.groups.replicas[group].core.committedInTerm
            && engine.groups.replicas[group].hasState
        // For each follower being replicated to: how many committed entries it lacks.
        let followers = engine.groups.replicas[group].core.followers
            .filter { $0.state == .replicate && reached.contains($0.id) }
            .map { "\($0.id.raw):\(commit - min(commit, $0.match))" }
        let unapplied = commit - min(commit, engine.groups.replicas[group].state.applied)
        return Line(
            texts: [
                ("kind", "replica"), ("state", state), ("voters", list(members.voters.map(\.raw))),
                ("outgoing", list(members.outgoing.map(\.raw))),
                ("followers", followers.joined(separator: ",")),
            ],
            numbers: [
                ("number", Int(group.raw)),
                ("term", Int(clamping: engine.groups.replicas[group].core.term)),
                ("commit", Int(clamping: commit)), ("unapplied", Int(clamping: unapplied)),
                ("leads", leads ? 1 : 0),
                ("leader", Int(engine.groups.replicas[group].core.leader?.raw ?? 0)),
            ])
    }

    private static func list(_ nodes: [UInt16]) -> String {
        nodes.map { "\($0)" }.joined(separator: ",")
    }
}

/// One node's reply to SKEIN.STATUS.
public struct NodeStatus {
    /// A node of the cluster according to this node's map.
    public struct Member {
        public let number: Int
        public let name, host: String
        /// The labels `zone` and `host`; empty if the node has none.
        public let zone, machine: String
        /// The client port; 0 if unknown.
        public let port: Int
        /// Any of `witness`, `drained` and `leaving`.
        public let flags: [String]
        /// Whether the reporting node gets its heartbeats.
        public let isHeard: Bool
    }

    struct Group {
        let number: Int
        let slots: String
        let voters: [Int]
        let isNew: Bool
    }

    struct Replica {
        /// Why it cannot serve or vote; empty if it can.
        let state: String
        let voters, outgoing: [Int]
        let term, commit, unapplied, leader: Int
        /// It is the leader, and can serve.
        let leads: Bool
        /// On a leader: the lag, in entries, of each follower that it reaches and sends entries to.
        let followers: [Int: Int]
    }

    public let number: Int
    /// The cluster's id; empty if the node has never belonged to one.
    public let cluster: String
    /// Why the node is not a member; empty if it is.
    public let reason: String
    public private(set) var members: [Member] = []
    let state: String
    /// The peers that it reaches only through another member.
    let relayed: [String]
    /// The cluster-wide directives for which its configuration file has another value.
    public let fileDiffers: [String]
    let settingsVersion: Int
    public let replicationFactor: Int
    let mapVersion, replicasPossible: Int
    /// `ClusterMap.scarceMachines`; 0 if there are enough.
    let scarceMachines: Int
    private(set) var groups: [Group] = []
    private(set) var replicas: [Int: Replica] = [:]
    /// By group, what its leader says about keys that are used together.
    private(set) var notices: [Int: String] = [:]

    /// Parses the lines of the reply, with numbers given as text; nil if they are not a SKEIN.STATUS reply.
    public init?(_ lines: [[String: String]]) {
        guard let own = lines.first, own["kind"] == "self" else { return nil }
        (number, mapVersion) = (own.integer("number"), own.integer("map-version"))
        (cluster, state, reason) = (own.text("cluster"), own.text("state"), own.text("reason"))
        relayed = own.words("relayed")
        (fileDiffers, settingsVersion) = (
            own.words("file-differs"), own.integer("settings-version")
        )
        replicationFactor = own.integer("replication-factor")
        replicasPossible = own.integer("replicas-possible")
        scarceMachines = own.integer("scarce-hosts")
        for line in lines { add(line) }
    }

    private mutating func add(_ line: [String: String]) {
        let number = line.integer("number")
        switch line.text("kind") {
        case "member":
            members.append(
                Member(
                    number: number, name: line.text("name"), host: line.text("host"),
                    zone: line.text("zone"), machine: line.text("host-label"),
                    port: line.integer("port"), flags: line.words("flags"),
                    isHeard: line.integer("heard") == 1))
        case "group":
            groups.append(
                Group(
                    number: number, slots: line.text("slots"), voters: line.integers("voters"),
                    isNew: line.integer("parent") > 0))
        case "replica":
            var followers: [Int: Int] = [:]
            for word in line.words("followers") {
                let pair = word.split(separator: ":").compactMap { Int($0) }
                if pair.count == 2 { followers[pair[0]] = pair[1] }
            }
            replicas[number] = Replica(
                state: line.text("state"), voters: line.integers("voters"),
                outgoing: line.integers("outgoing"), term: line.integer("term"),
                commit: line.integer("commit"), unapplied: line.integer("unapplied"),
                leader: line.integer("leader"), leads: line.integer("leads") == 1,
                followers: followers)
        case "notice": notices[number] = line.text("text")
        default: break
        }
    }
}

extension [String: String] {
    fileprivate func text(_ name: String) -> String { self[name] ?? "" }
    fileprivate func integer(_ name: String) -> Int { Int(text(name)) ?? 0 }
    fileprivate func words(_ name: String) -> [String] {
        text(name).split(separator: ",").map { String($0) }
    }
    fileprivate func integers(_ name: String) -> [Int] { words(name).compactMap { Int($0) } }
}
