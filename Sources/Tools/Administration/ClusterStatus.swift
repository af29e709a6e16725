/// Whether a cluster serves all of its keys, and whether all replicas are up. A worse verdict compares greater.
public enum Verdict: String, Comparable, CaseIterable, Sendable {
    case healthy
    /// Every group serves, but some have less redundancy than they should, writes are refused, or a node warns.
    case degraded
    /// Some group does not serve.
    case unavailable

    /// The exit code of `skein status`: 0, 1 or 2.
    public var code: Int32 { Int32(Self.allCases.firstIndex(of: self) ?? 0) }

    public static func < (left: Self, right: Self) -> Bool { left.code < right.code }
}

/// What `skein status` says: whether the data is safe right now, based on the reports of all nodes that replied.
///
/// 1. A node is up only if it says so itself, and a group serves only if its leader says so and reaches a majority.
///    What a node remembers of others, such as the last leader that it heard of, never counts.
/// 2. The map only says which nodes and groups to ask about. The newest one among the reports is used.
/// 3. What cannot be confirmed is reported as unknown, and is never healthy.
public struct ClusterStatus: Sendable {
    public struct Node: Sendable {
        public let member: NodeStatus.Member
        /// `up`, `loading`, `stopping`, `disk-low`, `disk-full`, `disk-slow`, `disk-stalled`, `files-deleted`,
        /// `snapshot-overdue`; `outside` if it
        /// takes no part in the cluster; without a reply `down`, or `unreachable` if other nodes hear it.
        public let state: String
        /// Such as `40% loaded, 25 s left`; nil unless it is loading a snapshot or replaying a long log.
        public let loadProgress: String?
        /// The peers that it reaches only through another member. Stopping that member would separate them.
        public let relayed: [String]
        /// The running peers whose heartbeats it does not get. They could not elect a leader together.
        let unheard: [String]
        /// Whether it still has older cluster-wide settings or users than another node.
        public let hasOldSettings: Bool
        /// The cluster-wide and stored directives for which its configuration file has another value. It does not affect the verdict.
        public let fileDiffers: [String]
        /// The port of its gateway; nil if it has none, or does not reply.
        public let httpPort: Int?
        /// Nil if it keeps all data in memory, or does not reply.
        public let storage: NodeStatus.Storage?
        /// Why it refuses or holds writes: `import-mode`, `memory-full`, `disk-full`, `busy-script`, `client-pause` or `no-clock`.
        public let refusals: [String]
        /// Its other reasons of SKEIN.HEALTH that it knows first-hand. Each makes the cluster degraded.
        let warnings: [String]
        /// If a process with another data directory replies at its address: why that process is not a member.
        let occupantReason: String?
        /// How many groups with keys it votes in, leads, and has a read replica of.
        public fileprivate(set) var replicas = 0, leaders = 0, readReplicas = 0
        /// The size of the groups that it has the keys of.
        public fileprivate(set) var dataBytes = 0
        /// Nil if it does not reply.
        public fileprivate(set) var traffic: SpreadSummary.Traffic?

        /// A drained node may be stopped for as long as the operator likes.
        public var needsAttention: Bool {
            (state != "up" || !relayed.isEmpty || !unheard.isEmpty || hasOldSettings)
                && !member.flags.contains("drained")
        }
    }

    /// One node's copy of a group.
    public struct Replica: Sendable {
        public let node: String
        /// `leader`, `follower`, `reader`, or `arriving` and `leaving` while the group moves.
        public let role: String
        /// The committed entries that it has not applied; nil if that is unknown.
        public let lag: Int?
        /// Why it could not stand in for another voter, or why a read replica is not current.
        public let problem: String?
    }

    struct Voter: Sendable {
        let number: Int
        let name, region: String
        /// Nil if it is up and in sync.
        let problem: String?
    }

    public struct Group: Sendable {
        /// 0 for the system group.
        public let number: Int
        /// `first-last`; empty for the system group.
        public let slots: String
        public let verdict: Verdict
        /// The leader's name, if the leader itself has confirmed its role.
        public let leader: String?
        /// Voters that are up and current, and how many there should be.
        public let inSync, wanted: Int
        /// Empty if the group is healthy.
        public let problems: [String]
        /// Why the group is not split although it should be, or why its split is costly. It does not affect the
        /// verdict.
        public fileprivate(set) var notice: String?
        public let replicas: [Replica]
        /// A split or a merge is just creating it.
        public let isNew: Bool
        /// Bytes of its keys, and accesses per second.
        public let bytes, rate: Int
        /// Whether it has a leader, and all the voters that the present nodes allow are in sync.
        let isSettled: Bool
        /// Whether a majority of current voters would remain without any one of them.
        let toleratesFailure: Bool
        /// The sets of voters that each need a majority: two during a membership change.
        let quorums: [[Voter]]
        let isMoving, mustSurviveRegion: Bool

        /// Whether it has a majority, but cannot serve until an absent data node returns.
        var lacksCurrentDataNode: Bool { problems.first == ClusterStatus.noCurrentDataNode }
    }

    public private(set) var nodes: [Node] = []
    /// The system group first, then in the order of their slots.
    public private(set) var groups: [Group] = []
    /// Sorted by name; empty if no node has a `region`.
    public private(set) var regions: [RegionSummary] = []
    /// Nil if no node has a region and no policy is set.
    public let policy: PolicySummary?
    public let replicationFactor: Int
    /// The number of hosts, if they are too few for `replicationFactor` replicas; otherwise nil.
    public let scarceMachines: Int?
    /// The replicas that each group can have, if the nodes are too few for `replicationFactor`; otherwise nil.
    let scarceReplicas: Int?
    /// How many more nodes make another copyset; nil while a witness holds groups.
    let nodesUntilCopyset: Int?
    let hasImporter: Bool
    /// The `appendfsync` of a node that acknowledges writes before it syncs them; nil if none does. It does not affect the verdict.
    let relaxedSyncs: String?
    /// They do not affect the verdict.
    let tenants: [TenantSummary]
    /// Nil without `archive-url`. Its problems make the cluster degraded, but do not keep a node from being stopped.
    public let archive: ArchiveSummary?
    /// Nil without `standby-of`. Its problems make the cluster degraded, but do not keep a node from being stopped.
    public let standby: StandbySummary?
    /// Nil without secondary indexes. It does not affect the verdict.
    public let search: SearchSummary?
    /// The `traffic` line of the node with the newest map.
    private let plan: [String: String]

    /// The reports of the nodes that take part in the cluster, by node number.
    private var reports: [Int: NodeStatus] = [:]

    /// A replica that lacks no more committed entries than this is merely busy, and could take over: nodes
    /// transfer leaderships up to the same lag.
    private static let lagMax = 64

    private static let noCurrentDataNode = "no up-to-date data node"

    /// Evaluates the replies of the nodes of one cluster; nil if none of them has a map.
    ///
    /// - Parameter occupantReasons: by member number, why the process at that member's address is not a member.
    public init?(_ replies: [NodeStatus], occupantReasons: [Int: String] = [:]) {
        let newest = replies.max {
            ($0.mapVersion, $0.settingsVersion) < ($1.mapVersion, $1.settingsVersion)
        }
        guard let map = newest, !map.members.isEmpty else { return nil }
        policy = PolicySummary(map)
        plan = map.traffic
        replicationFactor = map.replicationFactor
        scarceMachines = map.scarceMachines > 0 ? map.scarceMachines : nil
        scarceReplicas = map.replicasPossible < map.replicasWanted ? map.replicasPossible : nil
        nodesUntilCopyset = map.nodesUntilCopyset > 0 ? map.nodesUntilCopyset : nil
        hasImporter = replies.contains(where: \.hasImporter)
        relaxedSyncs = replies.compactMap(\.relaxedSyncs).first
        tenants = TenantSummary.all(in: replies.filter(\.reason.isEmpty))
        archive = ArchiveSummary(replies.filter(\.reason.isEmpty))
        standby = StandbySummary(replies.filter(\.reason.isEmpty))
        search = SearchSummary(replies.filter(\.reason.isEmpty))
        for reply in replies where reply.reason.isEmpty { reports[reply.number] = reply }
        let heard = Set(reports.values.flatMap { $0.members.filter(\.isHeard).map(\.number) })
        let newestSettings = replies.map(\.settingsVersion).max() ?? 0
        nodes = map.members.map { member in
            let own = replies.first { $0.number == member.number }
            return Node(
                member: member,
                state: own?.state ?? (heard.contains(member.number) ? "unreachable" : "down"),
                loadProgress: own?.loadProgress, relayed: own?.relayed ?? [],
                unheard: (own?.members ?? []).filter { peer in
                    !peer.isHeard && !peer.flags.contains("drained")
                        && replies.contains { $0.number == peer.number && $0.state == "up" }
                }.map(\.name),
                hasOldSettings: own.map { $0.settingsVersion < newestSettings } ?? false,
                fileDiffers: own?.fileDiffers ?? [], httpPort: own?.httpPort, storage: own?.storage,
                refusals: own?.refusals ?? [], warnings: own?.warnings ?? [],
                occupantReason: occupantReasons[member.number])
        }
        for at in nodes.indices {
            nodes[at].traffic = reports[nodes[at].member.number].map { .init($0.traffic) }
        }
        for group in map.groups {
            var judged = judge(group, in: map)
            judged.notice = replies.lazy.compactMap { $0.notices[group.number] }.first
            groups.append(judged)
        }
        let labels = Set(map.members.map(\.region)).subtracting([""]).sorted()
        regions = labels.map { RegionSummary($0, in: self, reports: reports) }
    }

    /// It does not affect the verdict.
    public var spread: SpreadSummary { SpreadSummary(self, plan: plan) }

    public var verdict: Verdict {
        max(
            groups.map(\.verdict).max() ?? .healthy,
            policy?.unmet != nil || regions.contains(where: \.isAtRisk) ? .degraded : .healthy,
            nodes.contains { $0.needsAttention || !$0.refusals.isEmpty || !$0.warnings.isEmpty }
                ? .degraded : .healthy)
    }

    /// Whether all nodes are up and all voters are in sync and have their indexes, so that waiting would not add redundancy.
    public var isSettled: Bool {
        groups.allSatisfy(\.isSettled) && !nodes.contains(where: \.needsAttention)
            && search?.building.isEmpty != false && fillingWitnessReporters.isEmpty
    }

    /// The names of the nodes that report `witness-log-filling`.
    var fillingWitnessReporters: [String] {
        nodes.filter { $0.warnings.contains("witness-log-filling") }.map(\.member.name)
    }

    /// Whether any one node can be stopped now without making a group unavailable. Never with fewer than three
    /// replicas. Refused writes do not count: a rolling restart may be their remedy.
    public var isSafeToStopNode: Bool {
        isSettled && groups.allSatisfy(\.toleratesFailure)
    }

    private mutating func judge(_ group: NodeStatus.Group, in map: NodeStatus) -> Group {
        let replicas = reports.compactMapValues { $0.replicas[group.number] }
        let leader = Self.confirmedLeader(among: replicas)
        let known =
            leader.flatMap { replicas[$0] }
            ?? replicas.values.filter { !$0.voters.isEmpty }.max { $0.commit < $1.commit }
        let voters = known?.voters ?? group.voters
        // During a membership change, the old voters need a majority too.
        let quorums = [voters, known?.outgoing ?? []].filter { !$0.isEmpty }
        var inSync: [Int] = []
        var problems: [String] = []
        for voter in Set(quorums.joined()).sorted() {
            if let problem = problem(of: voter, replicas, leader: leader) {
                problems.append("\(name(of: voter)) \(problem)")
            } else {
                inSync.append(voter)
            }
        }
        let isSettled =
            leader != nil && problems.isEmpty
            && (group.number == 0 || voters.count >= map.replicasPossible)
        let wanted = max(voters.count, group.number == 0 ? 0 : map.replicasWanted)
        if voters.count < wanted { problems.insert("too few replicas", at: 0) }
        let readers = group.readers.filter { !voters.contains($0) }
        let readCopies = readers.map { readReplica(on: $0, of: group, replicas, leader: leader) }
        for copy in readCopies {
            if let problem = copy.problem {
                problems.append("read replica \(copy.node) \(problem)")
            }
        }
        if let violation = group.violation { problems.append(violation) }
        var verdict: Verdict = problems.isEmpty ? .healthy : .degraded
        if leader == nil {
            let cause: String
            (verdict, cause) = judgeWithoutLeader(quorums, replicas, isNew: group.isNew)
            problems.insert(cause, at: 0)
        }
        for at in nodes.indices where group.number > 0 {
            if voters.contains(nodes[at].member.number) { nodes[at].replicas += 1 }
            if readers.contains(nodes[at].member.number) { nodes[at].readReplicas += 1 }
            if leader == nodes[at].member.number { nodes[at].leaders += 1 }
            if (voters + readers).contains(nodes[at].member.number),
                !nodes[at].member.flags.contains("witness")
            {
                nodes[at].dataBytes += group.bytes
            }
        }
        let copies = Set(voters + group.target).sorted().map { node in
            let role =
                if !voters.contains(node) { "arriving" } else if node == leader { "leader" } else {
                    group.target.isEmpty || group.target.contains(node) ? "follower" : "leaving"
                }
            return Replica(
                node: name(of: node), role: role, lag: Self.lag(of: node, replicas, leader: leader),
                problem: problem(of: node, replicas, leader: leader))
        }
        return Group(
            number: group.number, slots: group.slots, verdict: verdict,
            leader: leader.map { name(of: $0) }, inSync: voters.count(where: inSync.contains),
            wanted: wanted, problems: problems, replicas: copies + readCopies, isNew: group.isNew,
            bytes: group.bytes, rate: leader == nil ? 0 : group.rate, isSettled: isSettled,
            toleratesFailure: quorums.allSatisfy {
                2 * ($0.count(where: inSync.contains) - 1) > $0.count
            }, quorums: quorums.map { $0.map { voter($0, replicas, leader: leader) } },
            isMoving: quorums.count > 1 || !group.target.isEmpty && group.target != voters,
            mustSurviveRegion: group.mustSurviveRegion)
    }

    private func voter(_ node: Int, _ replicas: [Int: NodeStatus.Replica], leader: Int?) -> Voter {
        Voter(
            number: node, name: name(of: node),
            region: nodes.first { $0.member.number == node }?.member.region ?? "",
            problem: problem(of: node, replicas, leader: leader))
    }

    private func readReplica(
        on node: Int, of group: NodeStatus.Group, _ replicas: [Int: NodeStatus.Replica],
        leader: Int?
    ) -> Replica {
        let reason: String? =
            switch reports[node]?.readers[group.number] {
            case "suspended": "suspended for lack of memory"
            case "loading": "loading"
            default: problem(of: node, replicas, leader: leader)
            }
        return Replica(
            node: name(of: node), role: "reader", lag: Self.lag(of: node, replicas, leader: leader),
            problem: reason)
    }

    private static func lag(of node: Int, _ replicas: [Int: NodeStatus.Replica], leader: Int?)
        -> Int?
    {
        let lacking = node == leader ? 0 : leader.flatMap { replicas[$0]?.followers[node] }
        return lacking.flatMap { lacking in replicas[node].map { lacking + $0.unapplied } }
    }

    /// The node that leads in the highest term and reaches a majority. A leader that was just partitioned away does not
    /// know yet that it has been deposed.
    private static func confirmedLeader(among replicas: [Int: NodeStatus.Replica]) -> Int? {
        let term = replicas.values.filter { $0.leader > 0 }.map(\.term).max()
        return replicas.first { node, replica in
            replica.leads && replica.term == term
                && [replica.voters, replica.outgoing].allSatisfy { quorum in
                    let reached = quorum.count { $0 == node || replica.followers[$0] != nil }
                    return quorum.isEmpty || 2 * reached > quorum.count
                }
        }?.key
    }

    private func judgeWithoutLeader(
        _ quorums: [[Int]], _ replicas: [Int: NodeStatus.Replica], isNew: Bool
    ) -> (Verdict, String) {
        for quorum in quorums {
            let running = quorum.count { !["down", "outside"].contains(state(of: $0)) }
            if 2 * running <= quorum.count { return (.unavailable, "no majority") }
        }
        // A leader that cannot be asked needs a majority of voters that follow it, or that cannot be asked either.
        func mayFollowHiddenLeader(_ node: Int) -> Bool {
            [node, replicas[node]?.leader ?? node].contains { state(of: $0) == "unreachable" }
        }
        if !quorums.isEmpty,
            quorums.allSatisfy({ 2 * $0.count(where: mayFollowHiddenLeader) > $0.count })
        {
            return (.degraded, "leader unknown")
        }
        let withKeys = quorums.joined().compactMap { replicas[$0] }.filter { $0.witnessFirst == 0 }
        if !withKeys.isEmpty, withKeys.allSatisfy({ Self.isBeyondWitnesses($0, among: replicas) }) {
            return (.unavailable, Self.noCurrentDataNode)
        }
        return isNew ? (.degraded, "being created") : (.unavailable, "no leader")
    }

    /// Whether a replica with keys needs entries that all witnesses have dropped. Only another data node can then bring
    /// it up to date. A replica that is loading does not know its position yet.
    private static func isBeyondWitnesses(
        _ replica: NodeStatus.Replica, among replicas: [Int: NodeStatus.Replica]
    ) -> Bool {
        let oldest = replicas.values.map(\.witnessFirst).filter { $0 > 0 }.min() ?? 0
        return replica.witnessFirst == 0 && replica.state != "loading"
            && replica.commit + 1 < oldest
    }

    /// Why a voter could not stand in for another one now; nil if it could.
    private func problem(of node: Int, _ replicas: [Int: NodeStatus.Replica], leader: Int?)
        -> String?
    {
        let state = state(of: node)
        guard state == "up" else { return state }
        guard let replica = replicas[node] else { return "has no replica yet" }
        guard replica.state.isEmpty else { return replica.state }
        var lag = replica.unapplied
        if let leader, leader != node {
            if replicas[leader]?.fillsWitness == node {
                return "lagging so far that the witness's log is filling up"
            }
            guard replica.leader == leader, let lacking = replicas[leader]?.followers[node] else {
                return "not replicating"
            }
            lag += lacking
        } else if leader == nil {
            if Self.isBeyondWitnesses(replica, among: replicas) {
                return "lacks entries that the witness has dropped"
            }
            lag += (replicas.values.map(\.commit).max() ?? 0) - replica.commit
        }
        return lag > Self.lagMax ? "lagging by \(plural(lag, "entry", "entries"))" : nil
    }

    private func state(of node: Int) -> String {
        nodes.first { $0.member.number == node }?.state ?? "down"
    }

    private func name(of node: Int) -> String {
        nodes.first { $0.member.number == node }?.member.name ?? "node \(node)"
    }
}
