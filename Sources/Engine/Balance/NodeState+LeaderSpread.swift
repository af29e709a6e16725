internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// Spreads the leaders of the groups over the nodes. All nodes make the same plan from the same figures (`LeaderPlan`), so
/// they do not all hand their groups to the one that is idle. Each carries out its own part, since only a leader knows
/// whether a follower could take over.
extension NodeState {
    /// Groups that one node hands over at a time. Their commands wait meanwhile, so it is a small part of all.
    private var transfersAtOnce: Int { max(4, replicas.ids.count / 32) }

    /// Called once a second.
    mutating func spreadLeaders(now: ClockReading) {
        guard let map, !shutdown.hasBegun else { return }
        let priorities = prioritiesOfHealthyNodes
        guard leadsTooMany || priorities != loads.priorities else { return }
        loads.priorities = priorities
        leadsTooMany = false
        var plan = LeaderPlan(map, conditions)
        var handedOver = 0
        let moment = moment(now)
        for transfer in plan.transfers(atMost: EngineLimits.plannedMovesMax)
        where transfer.source == id.raw {
            leadsTooMany = true
            let (group, next) = (GroupID(transfer.group), NodeID(transfer.target))
            // The others may be unable to do their part.
            guard handedOver < transfersAtOnce, plan.pays(transfer),
                replicas.contains(group),
                let follower = replicas[group].core.followers.first(where: { $0.id == next }),
                canTakeOver(follower, group, now: now.boot),
                replicas[group].transferLeadership(to: next, moment)
            else { continue }
            plan.count(transfer)
            handedOver += 1
            log(
                .notice,
                "leader-transfer group=\(group) to=\(name(of: next)) reason=\(transfer.reason.rawValue)"
            )
        }
    }

    /// Whether a voter lacks almost nothing, and has been well for some time under this leader. That time is also the
    /// cool-down of a leadership.
    func canTakeOver(_ follower: FollowerStatus, _ group: GroupID, now: Instant) -> Bool {
        guard let since = replicas[group].core.leadsSince, let at = peers.index(of: follower.id),
            peers.isCalm(at, since: since, now: now)
        else { return false }
        return follower.isVoter && follower.state == .replicate
            && follower.match + EngineLimits.transferLagMax >= replicas[group].core.lastIndex
    }
}
