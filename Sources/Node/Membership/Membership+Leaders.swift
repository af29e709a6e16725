public import Bytes
internal import Cluster
public import NodeCore
internal import PeerProtocol
public import Peers
internal import Planning
internal import Raft
internal import Replication
internal import Settings

/// Gives groups their planned leaders. Every node computes the same plan from the same metrics (`LeaderPlan`),
/// so no orders are needed. Each node carries out its own transfers, since only
/// a leader knows whether a follower can take over.
extension Membership {
    /// Notes that a group's leader changed, so the plan must be recomputed.
    public mutating func leaderChanged(now: Instant) {
        leadsTooMany = true
        clusterClock.requestComparison(at: now)
    }

    /// The most leadership transfers that a node starts at once. A group's commands stall during its transfer, so this
    /// is a small fraction of the groups.
    private func transfersAtOnce(_ replicas: borrowing LocalReplicas) -> Int {
        max(4, replicas.ids.count / 32)
    }

    /// Called once a second.
    mutating func arrangeLeaders(
        _ control: inout LeaderControl, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard let map = map, !context.isShuttingDown else { return }
        let priorities = prioritiesOfHealthyNodes(peers, context)
        guard leadsTooMany || priorities != loads.priorities else { return }
        loads.priorities = priorities
        leadsTooMany = false
        let plan = LeaderPlan(map, conditions(control.replicas, peers, context))
        var handedOver = 0
        let moment = context.moment
        for transfer in plan.transfers where transfer.source == id.raw {
            leadsTooMany = true
            let group = GroupID(transfer.group)
            let next = NodeID(transfer.target)
            guard handedOver < transfersAtOnce(control.replicas),
                control.replicas.contains(group),
                let follower = control.replicas[group].core.followers.first(where: { $0.id == next }
                ),
                canTakeOver(follower, group, moment, control.replicas, peers),
                control.transferLeadership(in: group, to: next, moment)
            else { continue }
            handedOver += 1
            context.log(
                .notice,
                "leader-transfer group=\(group) to=\(context.name(of: next)) reason=\(transfer.reason.rawValue)"
            )
        }
    }

    /// Whether a follower is a voter, is nearly caught up, could serve queries, and has been healthy for long enough under
    /// this leader. The same period acts as the cool-down between transfers.
    func canTakeOver(
        _ follower: FollowerStatus, _ group: GroupID, _ moment: Moment,
        _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers
    ) -> Bool {
        guard let since = replicas[group].core.leadsSince, let at = peers.index(of: follower.id),
            peers.isCalm(at, since: since, now: moment.now),
            !moment.liveness.isWarmingUp(follower.id)
        else { return false }
        return isCaughtUp(follower, group, moment, replicas)
    }

    private func isCaughtUp(
        _ follower: FollowerStatus, _ group: GroupID, _ moment: Moment,
        _ replicas: borrowing LocalReplicas
    ) -> Bool {
        let inTransit = replicas[group].core.entriesInTransit(
            to: follower.id, now: moment.now, liveness: moment.liveness)
        return follower.isVoter && follower.state == .replicate
            && follower.match + inTransit + EngineLimits.transferLagMax
                >= replicas[group].core.lastIndex
    }

    /// Transfers the leadership of groups whose indexes this node is still building to followers that have theirs. Called once a
    /// second. The first second does not count, because the followers may not have reported their own builds yet.
    mutating func considerIndexes(_ control: inout LeaderControl, _ context: inout NodeContext) {
        let isWarmingUp = context.liveness.isWarmingUp
        guard exchange(&wasWarmingUp, with: isWarmingUp), isWarmingUp, !context.isShuttingDown
        else { return }
        let moment = context.moment
        for group in control.replicas.ids
        where control.replicas[group].isLeader && control.replicas[group].isBuildingDerivedState {
            let ready = control.replicas[group].followersWithKeys.filter {
                !moment.liveness.isWarmingUp($0.id) && map?.member($0.id.raw)?.isDrained != true
                    && context.cluster.space(of: $0.id) ?? .ample == .ample
                    && isCaughtUp($0, group, moment, control.replicas)
            }
            guard
                let next = ready.first(where: {
                    control.transferLeadership(in: group, to: $0.id, moment)
                })
            else { continue }
            context.log(
                .notice,
                "leader-transfer group=\(group) to=\(context.name(of: next.id)) reason=building-index"
            )
        }
    }

    /// Transfers leadership to members with a better disk while this node's is short of space or slow. Called once per turn.
    public func considerSpace(
        _ control: inout LeaderControl, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard context.capacity.mustTransfer(now: context.now.boot) else { return }
        // A slow disk still accepts all commands, and a nearly full one at least deletions.
        func severity(_ space: LogSpace, _ disk: DiskCondition) -> Int {
            space == .full || disk == .stalled ? 3 : space == .low ? 2 : disk == .slow ? 1 : 0
        }
        let own = severity(context.capacity.onDisk, context.capacity.disk.condition)
        let better = peers.all.filter { severity($0.space, $0.disk) < own && peers.isLinked($0.id) }
            .sorted { severity($0.space, $0.disk) < severity($1.space, $1.disk) }
        let moment = context.moment
        for group in control.replicas.ids where control.replicas[group].isLeader {
            _ = better.first { control.transferLeadership(in: group, to: $0.id, moment) }
        }
    }
}

/// A preference is a hint (`leader-priority`): elections ignore it, and a leader transfers
/// leadership once the group is stable. Every node sends its own priority in its pings, so all
/// nodes see the same order and leadership does not flap. A preferred member that cannot keep the
/// leadership waits longer each time to get it back.
extension Membership {
    /// Whether this node leads a group although a peer has a higher priority. Then the check runs
    /// once a second even when nothing else happens.
    func prefersPeer(
        _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        guard !context.isShuttingDown else { return false }
        for at in peers.indices
        where context.liveness.priority(of: peers[at].id) > context.configuration.leaderPriority {
            for group in replicas.ids where replicas[group].isLeader {
                return true
            }
        }
        return false
    }

    func considerPreference(
        _ control: inout LeaderControl, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard prefersPeer(control.replicas, peers, context), context.capacity.isDiskHealthy
        else {
            return
        }
        let moment = context.moment
        for group in control.replicas.ids where control.replicas[group].isLeader {
            guard let at = preferredPeer(for: group, control.replicas, peers, context),
                let since = control.replicas[group].core.leadsSince,
                control.transferLeadership(in: group, to: peers[at].id, moment)
            else { continue }
            peers.preferred(at, since: since, now: moment.now)
            context.log(
                .notice,
                "leader-transfer group=\(group) to=\(peers[at].name) reason=leader-priority"
            )
        }
    }

    /// The peer that should lead a group instead of this node: the one with the highest priority
    /// among those in an equally good `leader-region` that have been healthy for long enough and are
    /// nearly caught up. nil if this node should continue to lead.
    private func preferredPeer(
        for group: GroupID, _ replicas: borrowing LocalReplicas,
        _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Int? {
        var best: (at: Int, priority: Int)?
        let rank = map?.leaderRank(of: id.raw, in: group.raw)
        for follower in replicas[group].followersWithKeys
        where map?.member(follower.id.raw)?.isDrained != true {
            guard canTakeOver(follower, group, context.moment, replicas, peers),
                map?.leaderRank(of: follower.id.raw, in: group.raw) == rank,
                let at = peers.index(of: follower.id)
            else { continue }
            let priority = context.liveness.priority(of: follower.id)
            if priority > best?.priority ?? context.configuration.leaderPriority {
                best = (at, priority)
            }
        }
        return best?.at
    }
}
