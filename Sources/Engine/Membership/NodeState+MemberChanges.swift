internal import Bytes
internal import Cluster
internal import Raft
internal import Replication

/// An attempt to change a group's members.
struct MemberChange {
    /// No change is proposed before this time.
    var retryAt = Instant(nanoseconds: .min)
    /// Why the last change was refused or failed, so that each reason is logged once.
    var lastFailure = ""
    /// The voters that the map demands, and since when this node knows that.
    var wanted: [NodeID] = []
    var wantedSince = Instant(nanoseconds: .min)
}

/// The map says who votes in which group. Each group's leader compares it with the group's members, and makes one
/// change at a time until they match. If the leader changes, the next one continues. A leader with an older map may
/// undo a change; the next leader with the newer map repeats it.
///
/// Once a node has been removed from all groups, the system group's leader removes it from the map.
extension NodeState {
    private static let checkInterval = Interval.milliseconds(100)
    private static let retryTime = Interval.milliseconds(500)
    /// How long to wait for a link to a node: before this node dials a lower id itself, and before
    /// it changes a group's members without a node that was just added.
    private static let patience = Interval.seconds(3)
    /// A node learns this much earlier that it is to leave a group, and has it answer no more reads.
    private static let notice = Interval.milliseconds(300)
    /// A change is abandoned if one of its learners has had no link for this long.
    private static let catchUpPatience = Interval.seconds(10)

    /// Called at the end of a turn: handles nodes that join or leave, and the groups' members.
    mutating func considerNodes(now: ClockReading) {
        guard identity.isStarted, roster.beginsCheck(at: now.boot) else { return }
        guard let map, standing.expulsion == nil, replicas.contains(.system), !shutdown.hasBegun
        else {
            return
        }
        considerMeetings(map, now: now)
        var isPending = considerApplicants(map, now: now) || !meetings.isEmpty
        if considerOwnPlace(map, now: now) { isPending = true }
        // Normally the lower of two ids dials. But a node that lost its directory knows no peers, and
        // nobody dials a node that was removed.
        if peers.dialMissing(below: id, after: Self.patience, now: now.boot) { isPending = true }
        for group in replicas.ids where changeMembers(group, map, now: now) {
            isPending = true
        }
        if let factor = roster.wantedFactor {
            submit(.replicate(factor: UInt8(factor)), now: now)
            isPending = true
        }
        if considerSplits(map, now: now) { isPending = true }
        if reportVoters(map, now: now) { isPending = true }
        if considerPlacements(map, now: now) { isPending = true }
        if considerLeavers(map, now: now) { isPending = true }
        if considerVersion(map, now: now) { isPending = true }
        if isPending {
            roster.check(at: now.boot + Self.checkInterval)
        } else if let absence = nextAbsence(map) {
            roster.check(at: absence)
        }
    }

    /// Takes the next step towards the members that the map demands. False if there is nothing to
    /// do here.
    private mutating func changeMembers(
        _ group: GroupID, _ map: ClusterMap, now: ClockReading
    ) -> Bool {
        guard replicas[group].isLeader else { return false }
        let members = replicas[group].core.members
        let (wanted, learners) = wantedMembers(of: group, map)
        if memberChanges[group].wanted != wanted {
            memberChanges[group].wanted = wanted
            memberChanges[group].wantedSince = now.boot
        }
        if !members.isChanging, members.voters == wanted, members.learners == learners {
            return false
        }
        if let wish = members.wish {
            let isVain = wish.voters.contains {
                !wanted.contains($0)
                    || !members.voters.contains($0)
                        && isUnlinked($0, for: Self.catchUpPatience, now: now)
            }
            if isVain { replicas[group].giveUpChange(now: now.boot) }
            return true
        }
        guard !members.isChanging, memberChanges[group].retryAt <= now.boot else { return true }
        if !wanted.contains(id) {
            // Whoever takes over goes on with the change. Without such a voter this node removes itself; but as a learner
            // it could not lead.
            if handOver(group, to: wanted, now: now) || learners.contains(id) { return true }
        }
        var target = wanted.filter {
            $0 == id || members.voters.contains($0) || peers.isLinked($0)
        }
        // A replacement for a missing node may be about to connect. Wait for it, to make one change
        // instead of two.
        if target != wanted, now.boot < memberChanges[group].wantedSince + Self.patience {
            return true
        }
        if group != .system,
            now.boot < memberChanges[group].wantedSince + Self.notice
        {
            return true
        }
        if group != .system {
            // A replica stays until the one that replaces it is there, unless its node is being removed.
            let old = members.voters.filter {
                !wanted.contains($0) && map.member($0.raw)?.isLeaving == false
            }
            let best =
                old.filter { $0 == id || peers.isLinked($0) }
                + old.filter { $0 != id && !peers.isLinked($0) }
            target = (target + best.prefix(wanted.count - target.count)).sorted()
        }
        // Without the missing node, the witnesses may be too many.
        guard group == .system || map.outnumberWitnesses(target.map(\.raw)) else { return true }
        guard !target.isEmpty, target != members.voters || learners != members.learners else {
            return true
        }
        do throws(ChangeRefusal) {
            try replicas[group].changeMembers(to: target, learners: learners, moment(now))
            let nodes = target.map { "\($0.raw)" }.joined(separator: ",")
            log(.notice, "members-change group=\(group) voters=\(nodes)")
        } catch {
            memberChanges[group].retryAt = now.boot + Self.checkInterval
            guard error != .notReady, error != .transferring, error != .changing else {
                return true
            }
            memberChanges[group].retryAt = now.boot + Self.retryTime
            noteFailure(group, "\(error)")
        }
        return true
    }

    /// Transfers leadership to a voter that is to stay. Returns false if none can take over.
    private mutating func handOver(
        _ group: GroupID, to wanted: [NodeID], now: ClockReading
    ) -> Bool {
        if replicas[group].core.isTransferring { return true }
        let moment = moment(now)
        for heir in wanted
        where replicas[group].core.members.voters.contains(heir) && peers.isLinked(heir) {
            guard replicas[group].transferLeadership(to: heir, moment) else { continue }
            log(.notice, "leader-transfer group=\(group) to=\(name(of: heir)) reason=placement")
            return true
        }
        return false
    }

    func isUnlinked(_ node: NodeID, for time: Interval, now: ClockReading) -> Bool {
        guard node != id, !peers.isLinked(node) else { return false }
        guard let at = peers.index(of: node) else { return true }
        return peers[at].unlinkedSince + time <= now.boot
    }

    /// Removes leaving nodes from the map once they are in no group. Returns whether any node is
    /// leaving.
    private mutating func considerLeavers(_ map: ClusterMap, now: ClockReading) -> Bool {
        guard replicas[.system].isLeader else { return false }
        var isAnyLeaving = false
        for member in map.members where member.isLeaving {
            isAnyLeaving = true
            let node = NodeID(member.id)
            if !isMember(node, of: .system), !holdsGroups(node, map) {
                proposeNodes(.remove(member.id), now: now)
            }
        }
        return isAnyLeaving
    }

    /// The nodes that should be voters of a group, and those that should be learners.
    private func wantedMembers(
        of group: GroupID, _ map: ClusterMap
    ) -> (voters: [NodeID], learners: [NodeID]) {
        if group == .system { return wantedSystemMembers(map) }
        return (
            map.placement(of: group.raw)?.target.map { NodeID($0) }
                ?? map.staying.map { NodeID($0.id) }, []
        )
    }

    /// Every node is a member of the system group, and a few of them vote.
    ///
    /// The group also keeps a leaving node until all other groups have removed it. That way the node learns that it
    /// is leaving, and that it must change the members of the groups that it leads.
    private func wantedSystemMembers(_ map: ClusterMap) -> (voters: [NodeID], learners: [NodeID]) {
        let members = replicas[.system].core.members
        var voters = map.systemVoters.map { NodeID($0) }
        var learners: [NodeID] = []
        for member in map.members where !voters.contains(NodeID(member.id)) {
            let node = NodeID(member.id)
            if !member.isLeaving {
                learners.append(node)
            } else if members.contains(node), holdsGroups(node, map) {
                if members.voters.contains(node) {
                    voters.append(node)
                } else {
                    learners.append(node)
                }
            }
        }
        return (voters.sorted(), learners.sorted())
    }

    private func isMember(_ node: NodeID, of group: GroupID) -> Bool {
        replicas[group].core.committedMembers.contains(node)
            || replicas[group].core.members.contains(node)
    }

    /// Whether a node still holds groups with keys.
    private func holdsGroups(_ node: NodeID, _ map: ClusterMap) -> Bool {
        map.groups.contains { $0.placement.names(node.raw) }
    }

    /// Handles a change of a group's members, or the end of one.
    mutating func noteMembers(_ events: Replica.Events, of group: GroupID, now: ClockReading) {
        if events.membersChanged {
            let members = replicas[group].core.members
            let nodes = members.voters.map { "\($0.raw)" }.joined(separator: ",")
            let learners = members.learners.map { "\($0.raw)" }.joined(separator: ",")
            log(
                .notice,
                "members group=\(group) voters=\(nodes) learners=\(learners) joint=\(members.isJoint) committed=\(members.since <= replicas[group].core.commit)"
            )
            roster.check(at: now.boot)
        }
        if let outcome = events.changeEnded {
            roster.check(at: now.boot)
            switch outcome {
            case .completed: memberChanges[group].lastFailure = ""
            case .failed(let failure):
                memberChanges[group].retryAt = now.boot + Self.retryTime
                noteFailure(group, "\(failure)")
            }
        }
        if events.removed {
            log(
                .warning,
                "removed group=\(group) reason=\"this node is no member of the group any more\"")
        }
    }

    private mutating func noteFailure(_ group: GroupID, _ text: String) {
        guard memberChanges[group].lastFailure != text else { return }
        memberChanges[group].lastFailure = text
        log(
            .warning,
            "members-change-failed group=\(group) reason=\"\(text)\" effect=\"tried again\""
        )
    }
}
