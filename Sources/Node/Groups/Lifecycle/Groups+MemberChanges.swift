internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication

/// An attempt to change a group's members.
struct MemberChange {
    /// No change is proposed before this time.
    var retryAt = Instant(nanoseconds: .min)
    /// Why the last change was refused or failed, so that each reason is logged once.
    var lastFailure = ""
    /// The voters and read replicas that the map requires, and when this node first saw them.
    var wanted: [NodeID] = []
    var wantedReaders: [NodeID] = []
    var wantedSince = Instant(nanoseconds: .min)
}

/// The map says who votes in which group. Each group's leader compares it with the group's members, and makes one
/// change at a time until they match. If the leader changes, the next one continues. A leader with an older map may
/// undo a change; the next leader with the newer map repeats it.
///
/// Once a node has been removed from all groups, the system group's leader removes it from the map.
extension Groups {
    private static let retryTime = Interval.milliseconds(500)

    /// A node gets this much notice before it leaves a group, so that it can stop serving the group's reads.
    private static let notice = Interval.milliseconds(300)

    /// A change is abandoned if one of its learners has had no link for this long.
    private static let catchUpTimeout = Interval.seconds(10)

    /// Takes the next step towards the members that the map demands. False if there is nothing to
    /// do here.
    mutating func changeMembers(
        _ group: GroupID, _ map: ClusterMap, _ peers: borrowing Peers, _ context: inout NodeContext
    ) -> Bool {
        guard replicas[group].isLeader, !map.isDropped(group.raw) else { return false }
        let members = replicas[group].core.members
        let (wanted, learners) = wantedMembers(of: group, map)
        if memberChanges[group].wanted != wanted
            || group != .system && memberChanges[group].wantedReaders != learners
        {
            memberChanges[group].wantedReaders = learners
            memberChanges[group].wanted = wanted
            memberChanges[group].wantedSince = context.now.boot
        }
        if !members.isChanging, members.voters == wanted, members.learners == learners {
            return false
        }
        if let wish = members.wish {
            let isVain = wish.voters.contains {
                !members.voters.contains($0)
                    && (!wanted.contains($0)
                        || peers.isAbsent($0, for: Self.catchUpTimeout, context))
            }
            // For each successor that is down, the change keeps an old voter: see below.
            let missing = wanted.count { !wish.voters.contains($0) && !peers.isLinked($0) }
            if isVain || wish.voters.count(where: { !wanted.contains($0) }) > missing {
                replicas[group].giveUpChange(now: context.now.boot)
            }
            return true
        }
        guard !members.isChanging, memberChanges[group].retryAt <= context.now.boot else {
            return true
        }
        if !wanted.contains(context.id) {
            // The new leader continues the change. If no voter can take over, this node removes itself, unless it is to
            // become a learner of the system group: see `wantedSystemMembers`.
            if handOver(group, to: wanted, peers, &context)
                || group == .system && learners.contains(context.id)
            {
                return true
            }
        }
        var target = wanted.filter {
            $0 == context.id || members.voters.contains($0) || peers.isLinked($0)
        }
        // A replacement for a missing node may be about to connect. Wait for it, to make one change
        // instead of two.
        if target != wanted,
            context.now.boot < memberChanges[group].wantedSince + EngineLimits.linkTimeout
        {
            return true
        }
        if group != .system,
            wanted != members.voters || !members.learners.allSatisfy(learners.contains),
            context.now.boot < memberChanges[group].wantedSince
                + context.liveness.scaled(Self.notice)
        {
            return true
        }
        if group != .system {
            // A replica stays until the one that replaces it is there, unless its node is being removed.
            let arriving = target.filter { !members.voters.contains($0) }.map(\.raw)
            let old = members.voters.filter {
                !wanted.contains($0) && map.member($0.raw)?.isLeaving == false
                    && !map.sharesMachine($0.raw, with: arriving)
            }
            let best =
                old.filter { $0 == context.id || peers.isLinked($0) }
                + old.filter { $0 != context.id && !peers.isLinked($0) }
            target = (target + best.prefix(wanted.count - target.count)).sorted()
        } else {
            // A new policy can replace all voters at once. While their successors are down, the leader would vote alone.
            let old = members.voters.filter {
                learners.contains($0) && peers.isLinked($0)
                    && map.member($0.raw)?.isLeaving == false
                    && !map.sharesMachine($0.raw, with: target.map(\.raw))
            }
            target = (target + old.prefix(wanted.count - target.count)).sorted()
        }
        // Without the missing node, witnesses may make up too many of the voters.
        guard group == .system || map.outnumberWitnesses(target.map(\.raw)) else { return true }
        let nonVoters = learners.filter { !target.contains($0) }
        guard !target.isEmpty, target != members.voters || nonVoters != members.learners else {
            return true
        }
        do throws(ChangeRefusal) {
            try replicas[group].changeMembers(to: target, learners: nonVoters, context.moment)
            let nodes = target.map { "\($0.raw)" }.joined(separator: ",")
            context.log(.notice, "members-change group=\(group) voters=\(nodes)")
        } catch {
            memberChanges[group].retryAt = context.now.boot + EngineLimits.reconcileInterval
            guard error != .notReady, error != .transferring, error != .changing else {
                return true
            }
            memberChanges[group].retryAt = context.now.boot + Self.retryTime
            noteFailure(group, "\(error)", &context)
        }
        return true
    }

    /// Transfers leadership to a voter that is to stay. Returns false if none can take over.
    private mutating func handOver(
        _ group: GroupID, to wanted: [NodeID], _ peers: borrowing Peers,
        _ context: inout NodeContext
    ) -> Bool {
        if replicas[group].core.isTransferring { return true }
        let moment = context.moment
        func isWarmingUp(_ node: NodeID) -> Bool { moment.liveness.isWarmingUp(node) }
        for heir in wanted.filter({ !isWarmingUp($0) }) + wanted.filter(isWarmingUp)
        where replicas[group].core.members.voters.contains(heir) && peers.isLinked(heir) {
            guard replicas[group].transferLeadership(to: heir, moment) else { continue }
            context.log(
                .notice,
                "leader-transfer group=\(group) to=\(context.name(of: heir)) reason=placement")
            return true
        }
        return false
    }

    /// The nodes that should be voters of a group, and those that should be learners.
    private func wantedMembers(
        of group: GroupID, _ map: ClusterMap
    ) -> (voters: [NodeID], learners: [NodeID]) {
        if group == .system { return wantedSystemMembers(map) }
        guard let placement = map.placement(of: group.raw) else {
            // The map is older than the group.
            let members = replicas[group].core.members
            return (members.wish?.voters ?? members.voters, members.learners)
        }
        return (placement.target.map { NodeID($0) }, placement.readers.map { NodeID($0) })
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
            } else if members.contains(node), map.placesReplicas(on: node.raw) {
                // One machine must not have two votes, or its failure could cost the majority.
                if members.voters.contains(node), !map.isReplaced(node.raw),
                    !map.sharesMachine(node.raw, with: voters.map(\.raw))
                {
                    voters.append(node)
                } else {
                    learners.append(node)
                }
            }
        }
        // A leader becomes a learner only after it has handed over, so it votes until one of its successors does.
        if !voters.contains(where: members.voters.contains),
            let leader = replicas[.system].core.leader, let at = learners.firstIndex(of: leader)
        {
            voters.append(learners.remove(at: at))
        }
        return (voters.sorted(), learners.sorted())
    }

    /// Handles a change of a group's members, or the end of one.
    mutating func noteMembers(
        _ events: Replica.Events, of group: GroupID, _ context: inout NodeContext
    ) {
        if events.membersChanged {
            let members = replicas[group].core.members
            let nodes = members.voters.map { "\($0.raw)" }.joined(separator: ",")
            let learners = members.learners.map { "\($0.raw)" }.joined(separator: ",")
            context.log(
                .notice,
                "members group=\(group) voters=\(nodes) learners=\(learners) joint=\(members.isJoint) committed=\(members.since <= replicas[group].core.commit)"
            )
            context.reconcile(at: context.now.boot)
        }
        if let outcome = events.changeEnded {
            context.reconcile(at: context.now.boot)
            switch outcome {
            case .completed: memberChanges[group].lastFailure = ""
            case .failed(let failure):
                memberChanges[group].retryAt = context.now.boot + Self.retryTime
                noteFailure(group, "\(failure)", &context)
            }
        }
        if events.removed {
            context.log(
                .warning,
                "removed group=\(group) reason=\"this node is no longer a member of the group\"")
        }
    }

    private mutating func noteFailure(
        _ group: GroupID, _ text: String, _ context: inout NodeContext
    ) {
        guard memberChanges[group].lastFailure != text else { return }
        memberChanges[group].lastFailure = text
        context.log(
            .warning,
            "members-change-failed group=\(group) reason=\"\(text)\" effect=\"tried again\""
        )
    }

    /// Reports the voters of the groups that this node leads, if the map does not know them. Returns whether any report
    /// has yet to reach the map.
    mutating func reportVoters(_ map: ClusterMap, _ context: borrowing NodeContext) -> Bool {
        var isWaiting = false
        for group in replicas.ids.data where replicas[group].isLeader {
            let members = replicas[group].core.committedMembers
            // A member that was added and removed again counts too: it may be waiting for this report to drop its
            // replica.
            guard let entry = map.group(group.raw),
                case let known = entry.placement,
                entry.parent != nil || known.voters != members.voters.map(\.raw)
                    || members.since > known.since
            else { continue }
            isWaiting = true
            // The report makes the former voters delete their logs.
            if entry.parent == nil, known.voters != members.voters.map(\.raw),
                archiveNeedsFormerVoters(of: group, context)
            {
                continue
            }
            let commit = replicas[group].core.commit
            guard !members.isChanging, members == replicas[group].core.members,
                replicas[group].core.committedInTerm,
                let term = replicas[group].core.log.term(at: commit)
            else { continue }
            // The map only accepts a report for a later entry. After a reverted move there may be none, so propose a
            // no-op.
            if commit <= known.since { replicas[group].proposeNothing(context.moment) }
            events.append(
                .request(
                    .changeNodes(
                        .settled(
                            group: group.raw, voters: members.voters.map(\.raw), since: commit,
                            term: term))))
        }
        return isWaiting
    }
}
