public import Bytes
public import Cluster
internal import Configuration
public import NodeCore
public import PeerProtocol
public import Peers
internal import Raft
internal import Replication

/// Brings replicas to where they belong. Three parties do a step each, whenever they find that one is due:
///
/// 1. The system group's leader decides which nodes shall hold a group (`PlacementPlanner`).
/// 2. The group's leader changes its members accordingly (`Groups+MemberChanges`), and reports the result.
/// 3. A node that the report leaves out drops its replica (`Groups+Lifecycle`).
///
/// All decisions and reports are entries of the system group. So whoever takes over from a party that is gone goes on
/// where that one stopped.
extension Membership {
    /// Makes a map the one that this node goes by.
    mutating func adopt(_ map: ClusterMap, _ context: inout NodeContext) {
        roster.adopt(map, context.configuration)
        // The file says only what a new cluster begins with.
        context.configuration.replicationFactor = map.replicationFactor
    }

    // MARK: The system group's leader

    /// Decides about the next replica that is to move. Returns whether there is more to decide.
    mutating func considerPlacements(
        _ map: ClusterMap, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        guard replicas[.system].isLeader else { return false }
        for member in map.members {
            let node = NodeID(member.id)
            let zone =
                node == id ? context.configuration.zone : peers.hello(of: node)?.zone ?? member.zone
            if zone != member.zone {
                proposeNodes(.describe(member.id, zone: zone), &replicas, &peers, &context)
                return true
            }
        }
        if considerAbsence(map, &replicas, &peers, &context) { return true }
        guard
            let decision = PlacementPlanner.next(
                map, conditions(for: map, now: context.now.boot, replicas, peers, context))
        else {
            // No event tells when a cool-down is over, a node has room again, or a move has stalled.
            loads.mustPlan =
                map.groups.contains { $0.placement.isMoving }
                || !PlacementPlanner.plan(map, conditions(replicas, peers, context), atMost: 1)
                    .isEmpty
            return false
        }
        if proposeNodes(decision.change, &replicas, &peers, &context) {
            if decision.reason == .receiverStalls {
                // It is not down, so its disk is the reason.
                for node in map.placement(of: decision.group)?.target ?? []
                where !decision.target.contains(node)
                    && (node == id.raw || peers.isLinked(NodeID(node)))
                {
                    loads.noteFilled(node, now: context.now.boot)
                }
            }
            let nodes = decision.target.map { "\($0)" }.joined(separator: ",")
            context.log(
                .notice,
                "place group=\(decision.group) nodes=\(nodes) reason=\(decision.reason.rawValue)")
        }
        return true
    }

    /// Gives up a node that has been gone for longer than `node-replace-after`, and takes it back when it returns.
    /// Returns whether there is something to log.
    private mutating func considerAbsence(
        _ map: ClusterMap, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        let patience = Interval.seconds(Int64(context.configuration.nodeReplaceAfterSeconds))
        for member in map.staying {
            let node = NodeID(member.id)
            let isGone = peers.isUnlinked(node, for: patience, context)
            guard isGone != member.isAway, isGone || node == id || peers.isLinked(node) else {
                continue
            }
            guard !isGone || patience > .seconds(0) else { continue }
            if proposeNodes(.away(member.id, isGone), &replicas, &peers, &context) {
                context.log(
                    .warning,
                    isGone ? "node-given-up node=\(member.name)" : "node-back node=\(member.name)")
            }
            return true
        }
        return false
    }

    /// When a node has been gone for long enough to be given up; nil if all are here.
    public func nextAbsence(
        _ map: ClusterMap, _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Instant? {
        let patience = Interval.seconds(Int64(context.configuration.nodeReplaceAfterSeconds))
        guard replicas[.system].isLeader, patience > .seconds(0) else { return nil }
        var next: Instant?
        for at in peers.indices
        where peers[at].link == nil && map.member(peers[at].id.raw)?.isAway == false {
            let end = peers[at].unlinkedSince + patience
            next = min(next ?? end, end)
        }
        return next
    }

    /// How long a new leader of the system group waits for the figures of a group. It may have lost its majority.
    private static let loadPatience = Interval.seconds(30)

    /// How long a move waits for a node that is down, before the replica goes elsewhere.
    private static let receiverPatience = Interval.seconds(5)

    // MARK: For the planner

    /// What decides where replicas and leaders belong.
    public func conditions(
        _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Conditions {
        var conditions = Conditions()
        conditions.slight = context.limits.slightLoad
        conditions.loads = loads.reports.mapValues(\.load)
        conditions.priorities = prioritiesOfHealthyNodes(peers, context)
        if context.configuration.maxMemory > 0 {
            conditions.memoryLimits[id.raw] = context.configuration.maxMemory
        }
        for peer in peers.all {
            if let limit = peer.hello?.maxMemory, limit > 0 {
                conditions.memoryLimits[peer.id.raw] = limit
            }
        }
        for group in map?.groups ?? [] {
            conditions.leaders[group.id] = replicas.leader(of: GroupID(group.id), context)?.raw
        }
        return conditions
    }

    /// The same, with all that may hold a move back for now.
    public func conditions(
        for map: ClusterMap, now: Instant, _ replicas: borrowing LocalReplicas,
        _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Conditions {
        var conditions = conditions(replicas, peers, context)
        conditions.resting = loads.resting(at: now)
        conditions.filled = loads.filled(at: now)
        for peer in peers.all where !peers.isLinked(peer.id) || peer.space != .ample {
            conditions.unavailable.insert(peer.id.raw)
            if peers.isLinked(peer.id) || peer.unlinkedSince + Self.receiverPatience <= now {
                conditions.stalled.insert(peer.id.raw)
            }
        }
        if context.capacity.onDisk != .ample {
            conditions.unavailable.insert(id.raw)
            conditions.stalled.insert(id.raw)
        }
        // After a restart of all nodes, mere counting would undo what the figures have brought about.
        if !loads.covers(map), let since = replicas[.system].core.leadsSince {
            conditions.awaitsLoads = now < since + Self.loadPatience
        }
        return conditions
    }

    func prioritiesOfHealthyNodes(_ peers: borrowing Peers, _ context: borrowing NodeContext)
        -> [UInt16: Int]
    {
        var priorities: [UInt16: Int] = [:]
        if context.capacity.onDisk == .ample, !context.isLoading {
            priorities[id.raw] = context.configuration.leaderPriority
        }
        for peer in peers.all where peer.watch.wellSince != nil {
            priorities[peer.id.raw] = context.liveness.priority(of: peer.id)
        }
        for witness in context.cluster.witnesses { priorities[witness.raw] = nil }
        return priorities
    }

    /// Takes note of load reports, from this node's groups or from a peer's.
    public mutating func note(_ reports: [LoadReport]) {
        for report in reports { loads.note(report) }
        if !reports.isEmpty { leadsTooMany = true }
    }

    /// Has the planner run if the loads may have changed its mind.
    public func considerPlanning(_ replicas: borrowing LocalReplicas, _ context: inout NodeContext)
    {
        if loads.mustPlan, replicas[.system].isLeader { context.reconcile(at: context.now.boot) }
    }

    /// Whether the planner would move a replica now. Moves for bytes or load, and those to a disk that was full, do not count:
    /// they may have to wait for minutes.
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
