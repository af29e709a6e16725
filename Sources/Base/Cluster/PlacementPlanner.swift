internal import Bytes

/// Decides which nodes hold which group: as many as `replicationFactor` says, always on different machines, in
/// different zones if possible, and every node about as much to carry as the others (`PlacementCost`), as far as its
/// `maxmemory` allows.
///
/// It makes one decision at a time, from the map and the present conditions, and counts moves in progress as done. So it
/// needs no memory of its own, and another node can take its place at any time.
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
        /// A `host` label has changed, so that two replicas are on one machine.
        case sharedMachine = "shared-host"
        case sharedZone = "shared-zone"
        /// A node with keys can take the place of a witness.
        case needlessWitness = "needless-witness"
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

        public var change: NodeChange { .place(group: group, target: target) }
    }

    /// A replica that will move.
    public struct Step: Equatable, Sendable {
        public let decision: Decision
        /// The nodes that get a replica of the group.
        public let arriving: [UInt16]
        /// The nodes that lose theirs.
        public let leaving: [UInt16]
    }

    private let members: [UInt16: ClusterMap.Member]
    /// The nodes that can hold a group.
    private let candidates: [ClusterMap.Member]
    private let candidateIDs: Set<UInt16>
    private let replicationFactor: Int
    /// The number of machines among the candidates.
    private let machineCount: Int
    private var groups: [ClusterMap.Group]
    /// Groups that must not move now.
    private let splitting: Set<UInt32>
    private let conditions: Conditions

    /// What a replica of each of `groups` weighs.
    private let weights: [PlacementCost]
    /// For each node: the positions in `groups` of what it is to hold, and the sum of their weights.
    private var held: [UInt16: [Int]] = [:]
    private var costs: [UInt16: PlacementCost] = [:]
    private var bytesHeld: [UInt16: Int] = [:]
    private var arrivals: [UInt16: Int] = [:]
    private var departures: [UInt16: Int] = [:]

    private init(_ map: ClusterMap, _ conditions: Conditions) {
        self.init(
            members: map.members, candidates: map.holders, groups: map.groups,
            splitting: map.splittingGroups, replicationFactor: map.replicationFactor, conditions)
    }

    /// The planner itself is not bound by the limits of a map.
    init(
        members: [ClusterMap.Member], candidates: [ClusterMap.Member], groups: [ClusterMap.Group],
        splitting: Set<UInt32> = [], replicationFactor: Int, _ conditions: Conditions
    ) {
        self.members = Dictionary(uniqueKeysWithValues: members.map { ($0.id, $0) })
        self.candidates = candidates
        candidateIDs = Set(candidates.map(\.id))
        machineCount = ClusterMap.onePerMachine(candidates).count
        self.groups = groups
        self.splitting = splitting
        self.replicationFactor = replicationFactor
        self.conditions = conditions
        let mean = conditions.mean(of: groups)
        weights = groups.map {
            PlacementCost(replica: conditions.loads[$0.id] ?? GroupLoad(), mean: mean)
        }
        for (at, group) in groups.enumerated() {
            let placement = group.placement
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

    /// The next change of a group's `target`; nil if nothing is to be done, or not now.
    public static func next(_ map: ClusterMap, _ conditions: Conditions = Conditions()) -> Decision?
    {
        PlacementPlanner(map, conditions).next()
    }

    /// What will move once all moves in progress have ended, in this order.
    public static func plan(
        _ map: ClusterMap, _ conditions: Conditions = Conditions(), atMost most: Int
    ) -> [Step] {
        var planner = PlacementPlanner(map, conditions)
        return planner.plan(atMost: most)
    }

    /// The nodes that the next decisions will give more replicas to, once all moves in progress have ended.
    public static func recipients(_ map: ClusterMap, _ conditions: Conditions = Conditions())
        -> Set<UInt16>
    {
        // Decisions go to the emptiest node first, so a few of them name every node that is short of groups. A node that
        // has enough of them does not lack what bytes or load may bring.
        let steps = plan(map, conditions, atMost: 4 * arrivalsMax)
        return Set(
            steps.filter { ![.bytes, .load].contains($0.decision.reason) }.flatMap(\.arriving))
    }

    /// Whether a group lacks redundancy that a node could restore, as soon as the moves in progress let it.
    ///
    /// - Parameter down: the nodes that cannot be reached.
    public static func awaitsRepair(_ map: ClusterMap, down: Set<UInt16>) -> Bool {
        var conditions = Conditions()
        conditions.unavailable = down
        var planner = PlacementPlanner(map, conditions)
        planner.arrivals = [:]
        return map.groups.contains { group in
            let placement = group.placement
            guard let reason = planner.flaw(of: placement, 0) else { return false }
            let hasLostNode = placement.target.contains {
                down.contains($0) && !planner.candidateIDs.contains($0)
            }
            return (hasLostNode || reason == .tooFewReplicas || reason == .sharedMachine)
                && planner.mended(placement, 0, reason) != nil
        }
    }

    func next() -> Decision? {
        for group in groups where !splitting.contains(group.id) {
            let placement = group.placement
            guard let reason = flaw(of: placement, size(of: group)),
                let target = mended(placement, size(of: group), reason),
                placement.isMoving || canSend(group, to: target)
            else { continue }
            return Decision(group: group.id, target: target, reason: reason)
        }
        return conditions.awaitsLoads ? nil : balance()
    }

    mutating func plan(atMost most: Int) -> [Step] {
        (arrivals, departures) = ([:], [:])
        for at in groups.indices {
            groups[at].placement = Placement(founders: groups[at].placement.target)
        }
        var steps: [Step] = []
        while steps.count < most, let decision = next(),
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
        _ slots: [SlotRange], on members: [ClusterMap.Member], replicationFactor: Int
    ) -> [ClusterMap.Group] {
        var groups = slots.enumerated().map {
            ClusterMap.Group(id: UInt32($0 + 1), slots: $1, placement: Placement(founders: []))
        }
        var planner = PlacementPlanner(
            members: members, candidates: members, groups: groups,
            replicationFactor: replicationFactor, Conditions())
        for at in groups.indices {
            var nodes: [UInt16] = []
            while nodes.count < replicationFactor, let next = planner.newcomer(beside: nodes, 0) {
                nodes.append(next.id)
                planner.give(at, to: next.id)
            }
            groups[at].placement = Placement(founders: nodes.sorted())
        }
        return groups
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
    private func canSend(_ group: ClusterMap.Group, to target: [UInt16]) -> Bool {
        guard let sender = sender(of: group, to: target),
            departures[sender] ?? 0 >= Self.departuresMax
        else { return true }
        let names = group.placement.target.map { members[$0]?.name }
        return target.allSatisfy { names.contains(members[$0]?.name) }
    }

    // MARK: Memory

    /// A node gets replicas up to this share of its limit, in thousandths.
    private static let fillWelcome = 750
    /// It gives some away beyond this share. The gap keeps a replica from going back and forth, and the rest leaves space for
    /// writes until it has moved.
    private static let fillMax = 875

    /// What a replica adds to the bytes that `maxmemory` limits.
    private func size(of group: ClusterMap.Group) -> Int {
        let bytes = conditions.loads[group.id]?.bytes ?? 0
        return bytes == 0 ? 0 : bytes + GroupLoad.tableBytes
    }

    /// How much of its limit a node would use with so many more bytes, in thousandths; 0 if it has no limit, or no keys.
    private func fill(of node: UInt16, adding size: Int = 0) -> Int {
        guard let limit = conditions.memoryLimits[node], !isWitness(node) else { return 0 }
        return (bytesHeld[node, default: 0] + size) / max(1, limit / 1000)
    }

    private func hasCapacity(_ node: UInt16, for size: Int) -> Bool {
        fill(of: node, adding: size) <= Self.fillWelcome
    }

    private func isShortOfMemory(_ node: UInt16) -> Bool { fill(of: node) > Self.fillMax }

    /// Whether a node takes a replica that its group could do without.
    private func welcomes(_ node: UInt16, _ size: Int) -> Bool {
        !conditions.filled.contains(node) && hasCapacity(node, for: size)
    }

    // MARK: Where a replica fits best

    /// Whether one of the others is in the same zone.
    private func isCrowded(_ node: UInt16, beside others: [UInt16]) -> Bool {
        guard let zone = members[node]?.zone, !zone.isEmpty else { return false }
        return others.contains { $0 != node && members[$0]?.zone == zone }
    }

    private func sharesMachine(_ node: UInt16, with others: [UInt16]) -> Bool {
        guard let own = members[node], !own.machine.isEmpty else { return false }
        return others.contains { members[$0].map(own.sharesMachine) ?? false }
    }

    /// Lower is better: first another zone than those of the others, then a node with keys, then one with little to carry.
    private func rank(_ node: UInt16, beside others: [UInt16]) -> (Int, Int, Int, UInt16) {
        (
            isCrowded(node, beside: others) ? 1 : 0, isWitness(node) ? 1 : 0,
            cost(of: node).weight, node
        )
    }

    /// The nodes that could take a replica, now or soon.
    private func free(beside others: [UInt16]) -> [ClusterMap.Member] {
        candidates.filter { fits($0, beside: others) && !conditions.stalled.contains($0.id) }
    }

    private func canReceive(_ node: UInt16) -> Bool {
        arrivals[node] ?? 0 < Self.arrivalsMax && !conditions.unavailable.contains(node)
    }

    /// The best node for one more replica of `size` bytes. One that it would leave short of memory is chosen only if that is
    /// true of all, and then the one that it fills least.
    private func newcomer(beside others: [UInt16], _ size: Int) -> ClusterMap.Member? {
        let ranked = free(beside: others).map { node in
            let (zone, witness, weight, id) = rank(node.id, beside: others)
            let overfill = max(0, fill(of: id, adding: size) - Self.fillMax)
            return (
                node: node, fit: (overfill, zone, witness),
                load: (hasCapacity(id, for: size) ? 0 : 1, weight, id)
            )
        }
        guard let best = ranked.map(\.fit).min(by: <) else { return nil }
        // A node that fits worse does not stand in for one that is only busy: the replica would have to move again.
        return ranked.filter { $0.fit == best && canReceive($0.node.id) }.min { $0.load < $1.load }?
            .node
    }

    // MARK: Witnesses

    private func isWitness(_ node: UInt16) -> Bool { members[node]?.isWitness ?? false }

    private func outnumberWitnesses(_ nodes: [UInt16]) -> Bool {
        2 * nodes.count(where: isWitness) < nodes.count
    }

    /// Whether a node may join these in a group.
    private func fits(_ node: ClusterMap.Member, beside others: [UInt16]) -> Bool {
        !others.contains(node.id) && !sharesMachine(node.id, with: others)
            && (!node.isWitness || outnumberWitnesses(others + [node.id]))
    }

    /// The target with a node that has keys in the place of a witness, unless that costs a zone.
    private func replacingWitness(in target: [UInt16], _ size: Int) -> [UInt16]? {
        for node in target where isWitness(node) {
            let others = target.filter { $0 != node }
            guard let next = newcomer(beside: others, size), !next.isWitness,
                welcomes(next.id, size),
                !isCrowded(next.id, beside: others) || isCrowded(node, beside: others)
            else { continue }
            return (others + [next.id]).sorted()
        }
        return nil
    }

    // MARK: Repair

    /// Why a group is not well where it is; nil if it is, or if its last move must end first.
    private func flaw(of placement: Placement, _ size: Int) -> Reason? {
        let target = placement.target
        if !target.allSatisfy(candidateIDs.contains) { return .nodeGoes }
        if !placement.isMoving, target.contains(where: { sharesMachine($0, with: target) }) {
            return .sharedMachine
        }
        guard !placement.isMoving else {
            return stalledReceiver(of: placement) == nil ? nil : .receiverStalls
        }
        if target.count < replicationFactor { return .tooFewReplicas }
        if target.count > replicationFactor { return .tooManyReplicas }
        if replacingWitness(in: target, size) != nil { return .needlessWitness }
        return target.contains { isCrowded($0, beside: target) } ? .sharedZone : nil
    }

    private func stalledReceiver(of placement: Placement) -> UInt16? {
        placement.target.first { conditions.stalled.contains($0) && !placement.voters.contains($0) }
    }

    /// A better target; nil if there is none now.
    private func mended(_ placement: Placement, _ size: Int, _ reason: Reason) -> [UInt16]? {
        let target = placement.target
        switch reason {
        case .nodeGoes:
            // The map takes no target with a node that is leaving, so all of these go first, and together.
            guard target.contains(where: isLeaving) else {
                return replacing(target.filter { !candidateIDs.contains($0) }, in: target, size)
            }
            var next = target
            while let node = next.first(where: isLeaving) {
                guard let replaced = replacing([node], in: next, size) else { return nil }
                next = replaced
            }
            return next
        case .receiverStalls:
            let stalled = stalledReceiver(of: placement)
            let others = target.filter { $0 != stalled }
            // Staying costs no copy.
            let former = free(beside: others).first { placement.voters.contains($0.id) }
            return (former ?? newcomer(beside: others, size)).map { (others + [$0.id]).sorted() }
        case .tooFewReplicas:
            return newcomer(beside: target, size).map { (target + [$0.id]).sorted() }
        case .tooManyReplicas:
            let spare = target.filter { node in outnumberWitnesses(target.filter { $0 != node }) }
            let last =
                spare.last(where: conditions.stalled.contains)
                ?? spare.max { rank($0, beside: target) < rank($1, beside: target) }
            return target.filter { $0 != last }
        case .sharedMachine: return separating(target, size)
        case .sharedZone:
            for node in target where isCrowded(node, beside: target) {
                let others = target.filter { $0 != node }
                if let next = newcomer(beside: others, size), !isCrowded(next.id, beside: others),
                    welcomes(next.id, size)
                {
                    return (others + [next.id]).sorted()
                }
            }
            return nil
        case .needlessWitness: return replacingWitness(in: target, size)
        case .balance, .bytes, .load, .memory: return nil
        }
    }

    /// The target without one of the replicas that share a machine: it moves, or is dropped if there is no other machine.
    private func separating(_ target: [UInt16], _ size: Int) -> [UInt16]? {
        let sharing = target.filter { sharesMachine($0, with: target) }
        let node =
            sharing.last(where: conditions.unavailable.contains) ?? sharing.last(where: isWitness)
            ?? sharing.max { rank($0, beside: target) < rank($1, beside: target) }
        let others = target.filter { $0 != node }
        let next: [UInt16]
        if let newcomer = newcomer(beside: others, size) {
            next = (others + [newcomer.id]).sorted()
        } else {
            // Wait for a node that is only busy or down. And a smaller group may need all of its nodes for a majority.
            guard !candidates.contains(where: { fits($0, beside: others) }),
                !others.contains(where: conditions.unavailable.contains)
            else { return nil }
            next = others
        }
        let surplus = outnumberWitnesses(next) ? nil : next.last(where: isWitness)
        return next.filter { $0 != surplus }
    }

    private func isLeaving(_ node: UInt16) -> Bool { members[node]?.isLeaving ?? true }

    /// The target without one of the nodes that go, and with another one in its place.
    private func replacing(_ gone: [UInt16], in target: [UInt16], _ size: Int) -> [UInt16]? {
        for node in gone {
            let others = target.filter { $0 != node }
            // A node that comes back with an empty directory has another id, and takes its own place.
            let name = members[node]?.name
            let heir = candidates.first { $0.name == name && fits($0, beside: others) }
            if let next = heir ?? newcomer(beside: others, size) {
                return (others + [next.id]).sorted()
            }
            // Somebody who is away may come back, but nobody waits for a node that leaves. If the others are only busy,
            // one of them takes its place later.
            if isLeaving(node), !others.isEmpty, free(beside: others).isEmpty {
                let surplus = outnumberWitnesses(others) ? nil : others.last(where: isWitness)
                return others.filter { $0 != surplus }
            }
        }
        return nil
    }

    // MARK: Balance

    /// A move of a node that is short of memory, or else of the most burdened node that has any.
    private func balance() -> Decision? {
        let nodes = candidates.map { (cost(of: $0.id).weight, $0.id) }.sorted(by: <).map(\.1)
        let receivers = nodes.filter(canReceive)
        for source in nodes.filter(isShortOfMemory) + nodes.reversed() {
            let moves = (held[source] ?? []).compactMap { move($0, from: source, to: receivers) }
            let first = moves.min {
                Self.lot(of: $0.group, on: source) < Self.lot(of: $1.group, on: source)
            }
            if let first { return first }
        }
        return nil
    }

    /// Each node gives its groups away in an order of its own. If all began with the heaviest, these would end up on new
    /// nodes only and the rest on old ones, and no leadership could pass between the two.
    private static func lot(of group: UInt32, on node: UInt16) -> UInt64 {
        var random = SeededGenerator(seed: UInt64(group) << 16 | UInt64(node))
        return random.next()
    }

    /// Moves a replica to the first node that it fits, if that pays. `receivers` begin with the least burdened one.
    private func move(
        _ at: Int, from source: UInt16, to receivers: [UInt16]
    ) -> Decision? {
        let group = groups[at]
        let own = cost(of: source)
        let placement = group.placement
        guard !placement.isMoving, !splitting.contains(group.id),
            placement.target.count >= min(replicationFactor, machineCount),
            placement.target.allSatisfy(candidateIDs.contains)
        else { return nil }
        let size = size(of: group)
        let freesCapacity = size > 0 && isShortOfMemory(source)
        for node in receivers where !placement.target.contains(node) {
            guard freesCapacity || weights[at].gain(from: own, to: cost(of: node)) != nil else {
                break
            }
            guard isWitness(node) == isWitness(source), welcomes(node, size) else { continue }
            let others = placement.target.filter { $0 != source }
            guard !sharesMachine(node, with: others) else { continue }
            let target = (others + [node]).sorted()
            let reason = freesCapacity ? .memory : own.excess(over: cost(of: node))
            // Data that comes and goes in waves must not move a group in and out with each of them.
            let mayHurry =
                freesCapacity
                || reason == .balance && fill(of: node, adding: size) <= Self.fillMax / 2
            guard !isCrowded(node, beside: others) || isCrowded(source, beside: others),
                mayHurry || !conditions.resting.contains(group.id),
                canSend(group, to: target)
            else { continue }
            return Decision(group: group.id, target: target, reason: reason)
        }
        return nil
    }
}
