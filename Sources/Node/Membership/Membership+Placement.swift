public import Bytes
public import Cluster
public import NodeCore
public import PeerProtocol
public import Peers
public import Planning
internal import Raft
internal import Replication
internal import Settings

/// Replica placement. A move has three steps, and each is taken by a different party when it sees that the step is due:
///
/// 1. The system group's leader decides which nodes should hold a group (`PlacementPlanner`).
/// 2. The group's leader changes its members accordingly (`Groups+MemberChanges`), and reports the result.
/// 3. A node that the report leaves out drops its replica (`Groups+Lifecycle`).
///
/// All decisions and reports are entries of the system group. So the successor of a failed party resumes where its
/// predecessor stopped.
extension Membership {
    /// Makes `map` this node's current map.
    mutating func adopt(_ map: ClusterMap, _ context: inout NodeContext) {
        if let count = map.scarceMachines, count != self.map?.scarceMachines {
            context.log(
                .warning,
                "too-few-hosts hosts=\(count) replication-factor=\(map.replicationFactor) effect=\"groups have one replica per host\""
            )
        }
        if let reason = map.unmetPolicyRequirement, reason != self.map?.unmetPolicyRequirement {
            context.log(.warning, "policy-unmet reason=\"\(reason)\"")
        }
        roster.adopt(map, context.configuration)
        // The configuration file only sets the initial value for a new cluster.
        context.configuration.replicationFactor = map.replicationFactor
        adoptSettings(of: map, &context)
    }

    // MARK: The system group's leader

    /// Decides the next replica move or merge. Returns whether there is more to decide.
    mutating func considerPlacements(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        guard control.replicas[.system].isLeader else { return false }
        for member in map.members {
            let node = NodeID(member.id)
            let zone =
                node == id ? context.configuration.zone : peers.hello(of: node)?.zone ?? member.zone
            let machine =
                node == id
                ? context.configuration.machine : peers.hello(of: node)?.machine ?? member.machine
            let region =
                node == id
                ? context.configuration.region : peers.hello(of: node)?.region ?? member.region
            if zone != member.zone || machine != member.machine || region != member.region {
                proposeNodes(
                    .describe(member.id, zone: zone, machine: machine, region: region), &control,
                    &peers, &context)
                return true
            }
        }
        if considerAbsence(map, &control, &peers, &context) { return true }
        let present = conditions(for: map, now: context.now.boot, control.replicas, peers, context)
        if considerLayout(map, &control, &peers, &context) { return true }
        guard let decision = PlacementPlanner.next(map, present) else {
            let ranges = RangePlan(map, present)
            if let merge = ranges.nextMerge, map.applying(merge) != nil {
                proposeNodes(merge, &control, &peers, &context)
                return true
            }
            // Poll: no event signals that a cool-down has ended, a node has free space again, or a move has stalled.
            loads.mustPlan =
                map.groups.contains { $0.placement.isMoving } || !ranges.merges.isEmpty
                || !PlacementPlanner.plan(
                    map, conditions(control.replicas, peers, context), atMost: 1
                )
                .isEmpty
            let isSplitting = map.groups.contains {
                map.isSplitting($0.id) || ranges.reason(forCutting: $0.id) != nil
            }
            if !isSplitting, !map.groups.contains(where: \.placement.isMoving) {
                reviewMemory(map, present, &control, &peers, &context)
            }
            if map.settings.holdsEviction || present.awaitsLoads { loads.mustPlan = true }
            return false
        }
        if proposeNodes(decision.change, &control, &peers, &context) {
            if decision.reason == .receiverStalls {
                // A receiver that is up can only have stalled because of its disk.
                for node in map.placement(of: decision.group)?.target ?? []
                where !decision.target.contains(node)
                    && (node == id.raw || peers.isLinked(NodeID(node)))
                {
                    loads.noteFilled(node, now: context.now.boot)
                }
            }
            let nodes = (decision.readers ?? decision.target).map { "\($0)" }.joined(separator: ",")
            context.log(
                .notice,
                "place group=\(decision.group) nodes=\(nodes) reason=\(decision.reason.rawValue)")
        }
        return true
    }

    /// Call when no replica is moving or about to. Reports a repair that waits for memory, and ends the hold on eviction once
    /// the keys of a restored cluster fit its nodes.
    private mutating func reviewMemory(
        _ map: ClusterMap, _ conditions: Conditions, _ control: inout LeaderControl,
        _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        let group = PlacementPlanner.groupShortOfMemory(map, conditions)
        if exchange(&groupShortOfMemory, with: group) != group, let group {
            context.log(
                .warning,
                "repair-needs-memory group=\(group) remedy=\"add a node, raise maxmemory or delete keys\""
            )
        }

        guard map.settings.holdsEviction, loads.covers(map), !context.isLoading,
            !context.capacity.memory.isExceeded,
            peers.all.allSatisfy({ $0.hello?.refusesForMemory != true }),
            PlacementPlanner.fitsMemory(map, conditions)
        else { return }
        // A replica that is still replaying its log looks smaller than it is.
        for group in control.replicas.ids.data {
            let applied = control.replicas[group].state.applied
            guard control.replicas[group].core.leader != nil,
                control.replicas[group].core.log.term(at: applied)
                    == control.replicas[group].core.term
            else { return }
        }
        let release = ClusterSettings.Change(
            base: map.settings.version, token: context.random.next(),
            values: [ClusterSettings.evictionHoldKey: Array("no".utf8)])
        proposeNodes(.configure(release), &control, &peers, &context)
    }

    /// Logs new copysets, and the end of an operator's hold on merges. Returns whether such a change is pending.
    private mutating func considerLayout(
        _ map: ClusterMap, _ control: inout LeaderControl,
        _ peers: inout Peers, _ context: inout NodeContext
    ) -> Bool {
        if mayResumeMerging(context) {
            proposeNodes(.resumeMerging, &control, &peers, &context)
            return true
        }
        let sets = Copysets(map).sets
        // The zone of a new node is unknown until it is linked.
        let added = Set(sets.joined()).subtracting(map.layout.copysets.joined())
        guard map.holders.count > map.replicationFactor, sets != map.layout.copysets,
            added.allSatisfy({ $0 == id.raw || peers.hello(of: NodeID($0)) != nil }),
            map.applying(.arrange(copysets: sets)) != nil
        else { return false }
        if proposeNodes(.arrange(copysets: sets), &control, &peers, &context) {
            let names = sets.map { $0.map { "\($0)" }.joined(separator: ",") }
            context.log(.notice, "copysets nodes=\(names.joined(separator: "/"))")
        }
        return true
    }

    private func mayResumeMerging(_ context: borrowing NodeContext) -> Bool {
        context.configuration.autoSplit && context.configuration.autoMerge
            && loads.hasBeenManual(for: mergeAfter(context), now: context.now.boot)
    }

    private func mergeAfter(_ context: borrowing NodeContext) -> Interval {
        .seconds(Int64(context.configuration.mergeAfterSeconds))
    }

    /// Declares a node dead once it has been absent for longer than `node-replace-after`, and reinstates it when
    /// it returns. Returns whether such a change is pending.
    private mutating func considerAbsence(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        let timeout = Interval.seconds(Int64(context.configuration.nodeReplaceAfterSeconds))
        for member in map.staying {
            let node = NodeID(member.id)
            let isGone = peers.isAbsent(node, for: timeout, context)
            guard isGone != member.isAway,
                isGone || !peers.isAbsent(node, for: .seconds(0), context)
            else {
                continue
            }
            guard !isGone || timeout > .seconds(0) else { continue }
            if proposeNodes(.away(member.id, isGone), &control, &peers, &context) {
                context.log(
                    .warning,
                    isGone
                        ? "node-declared-dead node=\(member.name)" : "node-back node=\(member.name)"
                )
            }
            return true
        }
        return false
    }

    /// When the next absent node is due to be declared dead. Nil if there is none, if this node does not lead the
    /// system group, or if `node-replace-after` is 0.
    public func nextAbsence(
        _ map: ClusterMap, _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Instant? {
        let timeout = Interval.seconds(Int64(context.configuration.nodeReplaceAfterSeconds))
        guard replicas[.system].isLeader, timeout > .seconds(0) else { return nil }
        var next: Instant?
        for at in peers.indices
        where map.member(peers[at].id.raw)?.isAway == false {
            guard let since = peers.absentSince(at) else { continue }
            let end = since + timeout
            next = min(next ?? end, end)
        }
        return next
    }

    /// How long a new leader of the system group waits for a group's load report. The group may have lost its quorum.
    private static let loadTimeout = Interval.seconds(30)

    /// How long a move waits for a node that is down, before the replica goes elsewhere.
    private static let receiverTimeout = Interval.seconds(5)

    // MARK: For the planner

    /// The planner's inputs for placing replicas and leaders.
    public func conditions(
        _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Conditions {
        var conditions = Conditions()
        conditions.slight = context.limits.slightLoad
        conditions.evicts = context.configuration.eviction.policy != .noEviction
        if let map { loads.describe(map, in: &conditions) }
        conditions.demand = traffic.demand
        let disks =
            peers.all.map { $0.hello?.diskBytes ?? 0 } + [context.capacity.announcedDisk.bytes]
        // Smaller groups do not help a disk that cannot hold its share, and one such disk must not cause hundreds of splits.
        let share = conditions.loads.values.reduce(0) { $0 + $1.bytes } / disks.count
        conditions.smallestDiskBytes = max(share, disks.filter { $0 > 0 }.min() ?? .max)
        var held: [UInt16: Int] = [:]
        for group in map?.groups ?? [] {
            for node in group.placement.target where map?.isWitness(node) == false {
                held[node, default: 0] += conditions.loads[group.id]?.bytes ?? 0
            }
        }
        conditions.fullestNodeBytes = held.values.max() ?? 0
        if context.configuration.autoSplit {
            conditions.mayMerge = context.configuration.autoMerge
            conditions.policy = SplitPolicy(
                bytes: min(context.configuration.splitSize, conditions.groupBytesMax),
                shareBytes: shareBytes(context),
                rate: context.configuration.splitLoad,
                groupsMax: context.configuration.splitMaxGroups)
        }
        conditions.priorities = prioritiesOfHealthyNodes(peers, context)
        conditions.redirectsClients =
            context.ownRedirects.port != 0
            || peers.all.contains { $0.hello?.redirects.port ?? 0 != 0 }
        if let map, !map.tenantGroups.isEmpty {
            let own = MemoryLimits.Node(
                processBytes: context.capacity.announcedBytes, maxMemory: context.keyBytesMax)
            let nodes = peers.indices.map { (peers.all[$0].id.raw, peers.memory(of: $0)) }
            // A node with tiering moves the values of tenants to disk, too.
            let tiered =
                peers.indices.filter { peers.isTiered($0) }.map { peers.all[$0].id.raw }
                + (context.tier == nil ? [] : [id.raw])
            for (number, node) in nodes + [(id.raw, own)]
            where node.processBytes > 0 && !tiered.contains(number) {
                let keys = map.keyGroups.filter { $0.placement.target.contains(number) }
                conditions.tenantLimits[number] = MemoryLimits.tenantLimit(
                    on: node,
                    keyBytes: keys.reduce(0) { $0 + (conditions.loads[$1.id]?.bytes ?? 0) })
            }
        }
        describeMemory(in: &conditions, peers, context)
        for group in map?.groups ?? [] {
            conditions.leaders[group.id] = replicas.leader(of: GroupID(group.id), context)?.raw
        }
        return conditions
    }

    /// The planner's inputs, plus everything that can delay a move: cool-downs, unavailable nodes and missing load
    /// reports.
    public func conditions(
        for map: ClusterMap, now: Instant, _ replicas: borrowing LocalReplicas,
        _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Conditions {
        var conditions = conditions(replicas, peers, context)
        conditions.resting = loads.resting(at: now)
        conditions.filled = loads.filled(at: now)
        for peer in peers.all
        where !peers.isLinked(peer.id) || peer.space != .ample || peer.disk == .stalled {
            conditions.unavailable.insert(peer.id.raw)
            if peers.isLinked(peer.id) || peer.unlinkedSince + Self.receiverTimeout <= now {
                conditions.stalled.insert(peer.id.raw)
            }
        }
        if context.capacity.onDisk != .ample || context.capacity.disk.condition == .stalled {
            conditions.unavailable.insert(id.raw)
            conditions.stalled.insert(id.raw)
        }
        // After a full cluster restart, balancing by replica count alone would undo the load-based placement.
        if !loads.covers(map), let since = replicas[.system].core.leadsSince {
            conditions.awaitsLoads = now < since + Self.loadTimeout
        }
        return conditions
    }

    func prioritiesOfHealthyNodes(_ peers: borrowing Peers, _ context: borrowing NodeContext)
        -> [UInt16: Int]
    {
        var priorities: [UInt16: Int] = [:]
        if context.capacity.isDiskHealthy, !context.isLoading {
            priorities[id.raw] = context.configuration.leaderPriority
        }
        for peer in peers.all where peer.watch.wellSince != nil {
            priorities[peer.id.raw] = context.liveness.priority(of: peer.id)
        }
        for witness in context.cluster.witnesses { priorities[witness.raw] = nil }
        return priorities
    }

    /// Records load reports from local groups or from a peer.
    public mutating func note(_ reports: [LoadReport]) {
        for report in reports where map?.mayHaveSlots(report.group) != false { loads.note(report) }
        if !reports.isEmpty { leadsTooMany = true }
    }

    /// Called once a second. Publishes where groups are to split, and schedules a planner run if one is due and this
    /// node leads the system group.
    public mutating func considerPlanning(
        _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard let map else { return }
        let period = mergeAfter(context)
        if loads.age(map, period: period, now: context.now.boot) || mayResumeMerging(context) {
            loads.mustPlan = true
            leadsTooMany = true
        }
        let demand = traffic.demand
        traffic.advance(
            map, period: period, slightRate: context.limits.slightRate, now: context.now.boot)
        if traffic.demand != demand, context.configuration.autoSplit { loads.mustPlan = true }
        context.cluster.ranges = nil
        var relief = MemoryRelief()
        if context.configuration.autoSplit {
            let conditions = conditions(for: map, now: context.now.boot, replicas, peers, context)
            var ranges = RangePlan(map, conditions)
            relief = MemoryRelief(for: id.raw, map, conditions, ranges)
            loads.borderBackoff.apply(to: &ranges, now: context.now.boot)
            context.cluster.ranges = ranges
        }
        adopt(relief, &context)
        if loads.mustPlan, replicas[.system].isLeader { context.reconcile(at: context.now.boot) }
    }

    /// Whether the planner would move a replica now. Moves for bytes or load, and moves to a disk that was full, do not
    /// count: they may have to wait for minutes.
    public func hasUrgentMove(
        _ map: ClusterMap, _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        var conditions = conditions(replicas, peers, context)
        conditions.resting = Set(map.groups.map(\.id))
        conditions.filled = Set(loads.filledAt.keys)
        return PlacementPlanner.next(map, conditions) != nil
    }
}
