public import Cluster
public import Slots

/// Decides which nodes hold which group. Repair comes first, and takes any node that the rules allow, if possible within
/// the group's copyset. All other moves take a group to a replica set of the `Copysets`.
///
/// It makes one decision at a time, from the map and the present conditions, and counts moves in progress as done. So it
/// needs no memory of its own, and another node can take its place at any time.
///
/// An instance moves the voters of the groups under one placement policy. `ReaderPlan` places the read replicas.
public struct PlacementPlanner {
    /// Replicas that one node may be receiving at a time.
    public static let arrivalsMax = 2
    /// Replicas that one node may be sending at a time.
    public static let departuresMax = 2

    /// Why a replica or a leadership moves: for the log and for operators.
    public enum Reason: String, Sendable {
        /// One of the group's nodes is leaving, drained, or gone for long.
        case nodeGoes = "node-goes"
        /// The node that was to get a replica is down, or its disk is full.
        case receiverStalls = "receiver-stalls"
        case tooFewReplicas = "too-few-replicas"
        case tooManyReplicas = "too-many-replicas"
        /// Two replicas are on one machine: a `host` label has changed, or they have the same address.
        case sharedMachine = "shared-host"
        /// The voters are not in the regions that the group's policy wants.
        case policy
        /// The group's read replicas change, and its voters do not.
        case readers = "read-replicas"
        case sharedZone = "shared-zone"
        /// A node with keys can take the place of a witness.
        case needlessWitness = "needless-witness"
        /// The group's nodes are no replica set, or another node leads the replica set's groups.
        case copyset
        /// The group joins its neighbor, to merge with it.
        case merge
        /// One node has more groups than another.
        case balance
        /// One node has more data than another.
        case bytes
        /// One node is busier than another.
        case load
        /// A node's keys are close to its `maxmemory`.
        case memory
    }

    /// A group shall be on these nodes.
    public struct Decision: Equatable, Sendable {
        public let group: UInt32
        public let target: [UInt16]
        public let reason: Reason
        /// The group's new read replicas; nil if the decision is about its voters.
        public internal(set) var readers: [UInt16]?

        public var change: NodeChange {
            readers.map { .placeReaders(group: group, readers: $0) }
                ?? .place(group: group, target: target)
        }
    }

    /// A replica that will move.
    public struct Step: Equatable, Sendable {
        public let decision: Decision
        /// The nodes that get a replica of the group.
        public let arriving: [UInt16]
        /// The nodes that lose theirs.
        public let leaving: [UInt16]
    }

    let map: ClusterMap
    let conditions: Conditions
    let rules: ReplicaSetRules
    /// The nodes that can hold a group, ascending.
    let candidates: [UInt16]
    let replicaSets: [[UInt16]]
    let ranges: RangePlan
    private(set) var groups: [ClusterMap.Group]
    /// Groups that must not move now, or are under another policy.
    let pinned: Set<UInt32>

    /// What a replica of each of `groups` weighs. Tenant groups weigh nothing, and are spread by their number.
    let weights: [PlacementCost]
    /// For each node: the positions in `groups` of what it is to hold, and the sum of their weights.
    private(set) var held: [UInt16: [Int]] = [:]
    private var costs: [UInt16: PlacementCost] = [:]
    private var bytesHeld: [UInt16: Int] = [:]
    /// The replicas that each node still has, although they are moving away.
    private var bytesLeaving: [UInt16: Int] = [:]
    private var arrivals: [UInt16: Int] = [:]
    private var departures: [UInt16: Int] = [:]

    private init(_ map: ClusterMap, _ conditions: Conditions, under policy: PlacementPolicy) {
        let copysets = Copysets(map, under: policy)
        self.map = map
        self.conditions = conditions
        rules = ReplicaSetRules(
            map.members, replicationFactor: map.replicationFactor,
            regions: map.regionRules(for: policy))
        candidates = map.holders.map(\.id)
        replicaSets = copysets.replicaSets.map(\.nodes)
        ranges = RangePlan(map, under: policy, on: copysets, conditions)
        groups = map.groups
        pinned = map.splittingGroups.union(
            map.groups.filter { map.policy(of: $0) != policy }.map(\.id))
        let mean = conditions.mean(of: map.keyGroups)
        weights = groups.map {
            $0.slots.holdsTenants
                ? PlacementCost()
                : PlacementCost(replica: conditions.loads[$0.id] ?? GroupLoad(), mean: mean)
        }
        for (at, group) in groups.enumerated() {
            let placement = group.placement
            for node in placement.voters where !placement.target.contains(node) {
                bytesLeaving[node, default: 0] += size(of: group)
            }
            for node in placement.target {
                give(at, to: node)
                guard !placement.voters.contains(node) else { continue }
                arrivals[node, default: 0] += 1
                // Nothing is sent to a node that is down.
                if !conditions.unavailable.contains(node),
                    let sender = sender(of: group, to: placement.target)
                {
                    departures[sender, default: 0] += 1
                }
            }
        }
    }

    /// The next change of a group's `target` or `readers`; nil if nothing is to be done, or not now.
    public static func next(_ map: ClusterMap, _ conditions: Conditions = Conditions()) -> Decision?
    {
        let planners = map.policies.all.map { PlacementPlanner(map, conditions, under: $0) }
        for planner in planners {
            if let decision = planner.repair() { return decision }
        }
        for planner in planners {
            if let decision = planner.improvement() { return decision }
        }
        return ReaderPlan(map, conditions).next
    }

    /// What will move once all moves in progress have ended, in this order.
    public static func plan(
        _ map: ClusterMap, _ conditions: Conditions = Conditions(), atMost most: Int
    ) -> [Step] {
        var steps: [Step] = []
        for policy in map.policies.all {
            var planner = PlacementPlanner(map, conditions, under: policy)
            steps += planner.plan(atMost: most - steps.count)
        }
        return steps + ReaderPlan(map, conditions).steps.prefix(most - steps.count)
    }

    /// The nodes that the next decisions will give more replicas to, once all moves in progress have ended.
    public static func recipients(_ map: ClusterMap, _ conditions: Conditions = Conditions())
        -> Set<UInt16>
    {
        // Decisions go to the emptiest node first, so a few of them name every node that is short of groups. A node that
        // has enough of them does not lack what bytes or load may bring.
        let steps = plan(map, conditions, atMost: 4 * arrivalsMax)
            .filter { ![.bytes, .load, .readers].contains($0.decision.reason) }
        return Set(steps.flatMap(\.arriving)).filter { node in
            steps.count { $0.arriving.contains(node) } > steps.count { $0.leaving.contains(node) }
        }
    }

    /// Whether a group lacks redundancy that a node could restore, as soon as the moves in progress let it.
    ///
    /// - Parameter down: the nodes that cannot be reached.
    public static func awaitsRepair(_ map: ClusterMap, down: Set<UInt16>) -> Bool {
        map.policies.all.contains { awaitsRepair(map, under: $0, down: down) }
    }

    private static func awaitsRepair(
        _ map: ClusterMap, under policy: PlacementPolicy, down: Set<UInt16>
    ) -> Bool {
        var conditions = Conditions()
        conditions.unavailable = down
        var planner = PlacementPlanner(map, conditions, under: policy)
        planner.arrivals = [:]
        return map.groups(under: policy).contains { group in
            let placement = group.placement
            guard let reason = planner.flaw(of: placement) else { return false }
            let hasLostNode = placement.target.contains {
                down.contains($0) && !planner.candidates.contains($0)
            }
            return (hasLostNode || reason == .tooFewReplicas || reason == .sharedMachine)
                && planner.mended(group, reason) != nil
        }
    }

    /// A group that cannot be repaired, or taken off a node, only because no node has the memory for it; nil if there is none.
    public static func groupShortOfMemory(_ map: ClusterMap, _ conditions: Conditions) -> UInt32? {
        guard !conditions.memoryLimits.isEmpty || !conditions.tenantLimits.isEmpty,
            !conditions.awaitsLoads
        else { return nil }
        var unlimited = conditions
        (unlimited.memoryLimits, unlimited.tenantLimits) = ([:], [:])
        for policy in map.policies.all {
            if let decision = PlacementPlanner(map, unlimited, under: policy).repair(),
                PlacementPlanner(map, conditions, under: policy).repair() == nil
            {
                return decision.group
            }
        }
        return nil
    }

    /// Whether the replicas of every node fit without eviction, as far as their sizes are known.
    public static func fitsMemory(_ map: ClusterMap, _ conditions: Conditions) -> Bool {
        let planner = PlacementPlanner(map, conditions, under: map.policies.base)
        return planner.candidates.allSatisfy { planner.fill(of: $0) <= planner.safeFill }
    }

    /// Why a group must not move to these nodes at an operator's request; nil if it may. A receiver that stalls would
    /// have the group copied there and back, and one that overflows would evict keys or refuse writes.
    public static func refusal(
        ofMoving group: ClusterMap.Group, to nodes: [UInt16], _ map: ClusterMap,
        _ conditions: Conditions
    ) -> String? {
        let planner = PlacementPlanner(map, conditions, under: map.policy(of: group))
        for node in nodes where !group.placement.target.contains(node) {
            let move = "group \(group.id) would move to \(map.member(node)?.name ?? "a node")"
            if conditions.unavailable.contains(node) {
                return "\(move), which is down or short of disk space"
            }
            if planner.fill(of: node, adding: planner.size(of: group)) > fillMax {
                return "\(move), which has too little memory for it"
            }
        }
        return nil
    }

    private func repair() -> Decision? {
        for group in groups where !pinned.contains(group.id) {
            let placement = group.placement
            guard let reason = flaw(of: placement),
                let target = mended(group, reason),
                placement.isMoving || canSend(group, to: target)
            else { continue }
            return Decision(group: group.id, target: target, reason: reason)
        }
        return nil
    }

    private func improvement() -> Decision? { conditions.awaitsLoads ? nil : balance() }

    private mutating func plan(atMost most: Int) -> [Step] {
        (arrivals, departures) = ([:], [:])
        bytesLeaving = [:]
        for at in groups.indices {
            groups[at].placement = Placement(founders: groups[at].placement.target)
        }
        var steps: [Step] = []
        while steps.count < most, let decision = repair() ?? improvement(),
            let at = groups.firstIndex(where: { $0.id == decision.group })
        {
            let before = groups[at].placement.target
            let step = Step(
                decision: decision, arriving: decision.target.filter { !before.contains($0) },
                leaving: before.filter { !decision.target.contains($0) })
            for node in step.arriving { give(at, to: node) }
            for node in step.leaving { take(at, from: node) }
            groups[at].placement = Placement(founders: decision.target)
            steps.append(step)
        }
        return steps
    }

    /// The groups of a new cluster.
    public static func found(
        _ slots: [SlotRange], on members: [ClusterMap.Member], replicationFactor: Int,
        policies: PlacementPolicies = PlacementPolicies()
    ) -> [ClusterMap.Group] {
        var copysets: [PlacementPolicy: Copysets] = [:]
        for policy in policies.all {
            copysets[policy] = Copysets(
                founders: members, under: policy, replicationFactor: replicationFactor)
        }
        var counts: [UInt16: Int] = [:]
        func count(_ replicaSet: [UInt16]) -> Int {
            replicaSet.reduce(0) { $0 + counts[$1, default: 0] }
        }
        return slots.enumerated().map { at, slots in
            let replicaSets = copysets[policies.policy(of: slots)]?.replicaSets.map(\.nodes) ?? []
            let replicaSet = replicaSets.min { count($0) < count($1) } ?? []
            for node in replicaSet { counts[node, default: 0] += 1 }
            return ClusterMap.Group(
                id: UInt32(at + 1), slots: slots, placement: Placement(founders: replicaSet))
        }
    }

    // MARK: What each node carries

    func cost(of node: UInt16) -> PlacementCost { costs[node] ?? PlacementCost() }

    private mutating func give(_ at: Int, to node: UInt16) {
        held[node, default: []].append(at)
        costs[node, default: PlacementCost()].add(weights[at])
        bytesHeld[node, default: 0] += size(of: groups[at])
    }

    private mutating func take(_ at: Int, from node: UInt16) {
        held[node]?.removeAll { $0 == at }
        costs[node]?.add(weights[at], times: -1)
        bytesHeld[node, default: 0] -= size(of: groups[at])
    }

    /// The node that sends a group to its new replicas: the leader, which first hands over if it is to leave.
    private func sender(of group: ClusterMap.Group, to target: [UInt16]) -> UInt16? {
        guard let leader = conditions.leaders[group.id] else { return nil }
        let voters = group.placement.voters
        return target.contains(leader) ? leader : target.first(where: voters.contains) ?? leader
    }

    /// Whether the sender has time for the replicas that a new target needs. A node that comes back with an empty directory
    /// does not wait for that: it takes all its own places at once.
    func canSend(_ group: ClusterMap.Group, to target: [UInt16]) -> Bool {
        guard let sender = sender(of: group, to: target),
            departures[sender] ?? 0 >= Self.departuresMax
        else { return true }
        let names = group.placement.target.map { map.member($0)?.name }
        return target.allSatisfy { names.contains(map.member($0)?.name) }
    }

    func canReceive(_ node: UInt16) -> Bool {
        arrivals[node] ?? 0 < Self.arrivalsMax && !conditions.unavailable.contains(node)
    }

    // MARK: Memory

    /// A node gets replicas up to this share of its limit, in thousandths.
    static let fillWelcome = 750
    /// It gives some away beyond this share. The gap keeps a replica from going back and forth, and the rest leaves space for
    /// writes until it has moved.
    static let fillMax = 875
    /// No move fills a node beyond this share if it may evict keys, which it does from 950 on.
    static let fillBeforeEviction = 930
    /// How far a node's load report may be off.
    private static let fillTolerance = 20
    private var safeFill: Int { conditions.evicts ? Self.fillBeforeEviction : 1000 }

    /// What a replica adds to the bytes that `maxmemory` limits.
    func size(of group: ClusterMap.Group) -> Int {
        let bytes = conditions.loads[group.id]?.bytes ?? 0
        return bytes == 0 || group.slots.holdsTenants ? 0 : bytes + GroupLoad.tableBytes
    }

    /// How much of its limit a node would use with this many more bytes, in thousandths; 0 if it has no limit, or no keys.
    func fill(of node: UInt16, adding size: Int = 0) -> Int {
        guard let limit = conditions.memoryLimits[node], !rules.isWitness(node) else { return 0 }
        return (bytesHeld[node, default: 0] + size) / max(1, limit / 1000)
    }

    /// Whether a node can take a replica without evicting keys or refusing writes because of it. Every move obeys this: a group
    /// with too few replicas is visible and can be mended, but an evicted key is gone.
    ///
    /// A cache is always full. So a node may also become as full as other nodes are, if every group that it would hold is
    /// limited by such a node already.
    func canHold(_ group: ClusterMap.Group, on node: UInt16) -> Bool {
        if group.placement.voters.contains(node) { return true }
        if group.slots.holdsTenants {
            guard let limit = conditions.tenantLimits[node] else { return true }
            let all = [group] + held[node, default: []].map { groups[$0] }
            let ids = Set(all.filter(\.slots.holdsTenants).map(\.id))
            return !conditions.awaitsLoads
                && ids.reduce(0) { $0 + (conditions.loads[$1]?.bytes ?? 0) } <= limit
        }
        guard conditions.memoryLimits[node] != nil else { return true }
        if conditions.awaitsLoads { return false }
        let filled = fill(of: node, adding: size(of: group) + bytesLeaving[node, default: 0])
        if filled <= safeFill { return true }
        return ([group] + held[node, default: []].map { groups[$0] }).allSatisfy { group in
            let fullest = group.placement.target.map { fill(of: $0) }.max() ?? 0
            return fullest > safeFill && filled <= fullest + Self.fillTolerance
        }
    }

    func hasCapacity(_ node: UInt16, for size: Int) -> Bool {
        fill(of: node, adding: size) <= Self.fillWelcome
    }

    func isShortOfMemory(_ node: UInt16) -> Bool { fill(of: node) > Self.fillMax }

    /// Whether a node takes a replica that its group could do without.
    func welcomes(_ node: UInt16, _ size: Int) -> Bool {
        !conditions.filled.contains(node) && hasCapacity(node, for: size)
    }
}
