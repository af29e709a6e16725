internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// Brings replicas to where they belong. Three parties do a step each, whenever they find that one is due:
///
/// 1. The system group's leader decides which nodes shall hold a group (`PlacementPlanner`).
/// 2. The group's leader changes its members accordingly (`NodeState+MemberChanges`), and reports the result.
/// 3. A node that the report leaves out drops its replica (`NodeState+Groups`).
///
/// All decisions and reports are entries of the system group. So whoever takes over from a party that is gone goes on
/// where that one stopped.
extension NodeState {
    /// Makes a map the one that this node goes by.
    mutating func adopt(_ map: ClusterMap) {
        roster.adopt(map, configuration)
        // The file says only what a new cluster begins with.
        configuration.replicationFactor = map.replicationFactor
    }

    // MARK: The system group's leader

    /// Decides about the next replica that is to move. Returns whether there is more to decide.
    mutating func considerPlacements(_ map: ClusterMap, now: ClockReading) -> Bool {
        guard replicas[.system].isLeader else { return false }
        for member in map.members {
            let node = NodeID(member.id)
            let zone = node == id ? configuration.zone : peers.hello(of: node)?.zone ?? member.zone
            if zone != member.zone {
                proposeNodes(.describe(member.id, zone: zone), now: now)
                return true
            }
        }
        if considerAbsence(map, now: now) { return true }
        guard let decision = PlacementPlanner.next(map, conditions(for: map, now: now.boot)) else {
            // No event tells when a cool-down is over, a node has room again, or a move has stalled.
            loads.mustPlan =
                map.groups.contains { $0.placement.isMoving }
                || !PlacementPlanner.plan(map, conditions, atMost: 1).isEmpty
            return false
        }
        if proposeNodes(decision.change, now: now) {
            if decision.reason == .receiverStalls {
                // It is not down, so its disk is the reason.
                for node in map.placement(of: decision.group)?.target ?? []
                where !decision.target.contains(node)
                    && (node == id.raw || peers.isLinked(NodeID(node)))
                {
                    loads.noteFilled(node, now: now.boot)
                }
            }
            let nodes = decision.target.map { "\($0)" }.joined(separator: ",")
            log(
                .notice,
                "place group=\(decision.group) nodes=\(nodes) reason=\(decision.reason.rawValue)")
        }
        return true
    }

    /// Gives up a node that has been gone for longer than `node-replace-after`, and takes it back when it returns.
    /// Returns whether there is something to log.
    private mutating func considerAbsence(_ map: ClusterMap, now: ClockReading) -> Bool {
        let patience = Interval.seconds(Int64(configuration.nodeReplaceAfterSeconds))
        for member in map.staying {
            let node = NodeID(member.id)
            let isGone = isUnlinked(node, for: patience, now: now)
            guard isGone != member.isAway, isGone || node == id || peers.isLinked(node) else {
                continue
            }
            guard !isGone || patience > .seconds(0) else { continue }
            if proposeNodes(.away(member.id, isGone), now: now) {
                log(
                    .warning,
                    isGone ? "node-given-up node=\(member.name)" : "node-back node=\(member.name)")
            }
            return true
        }
        return false
    }

    /// When a node has been gone for long enough to be given up; nil if all are here.
    func nextAbsence(_ map: ClusterMap) -> Instant? {
        let patience = Interval.seconds(Int64(configuration.nodeReplaceAfterSeconds))
        guard replicas[.system].isLeader, patience > .seconds(0) else { return nil }
        var next: Instant?
        for at in peers.indices
        where peers[at].link == nil && map.member(peers[at].id.raw)?.isAway == false {
            let end = peers[at].unlinkedSince + patience
            next = min(next ?? end, end)
        }
        return next
    }

    // MARK: Each group's leader

    /// Reports the voters of the groups that this node leads, if the map does not know them. Returns whether it waits
    /// for a report to arrive there.
    mutating func reportVoters(_ map: ClusterMap, now: ClockReading) -> Bool {
        var isWaiting = false
        for group in replicas.ids.data where replicas[group].isLeader {
            let members = replicas[group].core.committedMembers
            // Members that came and went again count, too: a node may wait for that report to drop its replica.
            guard let entry = map.group(group.raw),
                case let known = entry.placement,
                entry.parent != nil || known.voters != members.voters.map(\.raw)
                    || members.since > known.since
            else { continue }
            isWaiting = true
            let commit = replicas[group].core.commit
            guard !members.isChanging, members == replicas[group].core.members,
                replicas[group].core.committedInTerm,
                let term = replicas[group].core.log.term(at: commit)
            else { continue }
            // The map takes only a report of a later entry. After a move that was taken back, there may be none.
            if commit <= known.since { replicas[group].proposeNothing(moment(now)) }
            submit(
                .settled(
                    group: group.raw, voters: members.voters.map(\.raw), since: commit, term: term),
                now: now)
        }
        return isWaiting
    }
}
