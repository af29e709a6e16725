internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication
internal import Snapshotting

/// The leaders' steps of a merge: see `Merging.swift` in `Cluster`.
///
/// Once the map shows the merged group, its slots are unavailable until both parents have retired. So both are closed
/// and drained first, as for a split. Their leaders need no messages for that, since each has a replica of the other group.
///
///     lower:  open --ready--> closed --both drained--> asks for the map --> retire entry
///     upper:  open --lower is closed--> closed -----------------------map--> retire entry
///                               either: '--timeout--> reopening entry --> open
extension Groups {
    /// A plan is cancelled if the groups have been on the same nodes for this long.
    private static let planTimeout = Interval.seconds(60)

    /// Takes this node's next step in each merge. Returns whether any is in progress.
    mutating func considerMerges(
        _ map: ClusterMap, _ peers: borrowing Peers, _ context: inout NodeContext
    ) -> Bool {
        var isPending = false
        for group in map.groups {
            if let partner = group.partner.flatMap({ map.group($0) }) {
                isPending = true
                if leads(group) { prepare(group, for: partner, map, peers, &context) }
                if group.precedes(partner) { considerCancelling(group, partner, &context) }
            } else if let merge = group.merge {
                isPending = true
                for (parent, other) in zip(merge.parents, merge.parents.reversed())
                where leads(parent) {
                    retire(
                        GroupID(parent.id), with: GroupID(other.id), into: GroupID(group.id),
                        &context)
                }
                if map.isHeld(group, by: context.id.raw) { considerSaved(group, merge, &context) }
                considerEnding(group, merge, map, peers, &context)
            }
        }
        return isPending
    }

    private func leads(_ group: ClusterMap.Group) -> Bool {
        replicas.contains(GroupID(group.id)) && replicas[GroupID(group.id)].isLeader
    }

    /// Closes a group that is planned to merge, asks for the merge, or reopens the group.
    private mutating func prepare(
        _ own: ClusterMap.Group, for partner: ClusterMap.Group, _ map: ClusterMap,
        _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        let (group, other) = (GroupID(own.id), GroupID(partner.id))
        // The map may be older than the log.
        guard !replicas[group].state.isRetired else { return }
        guard !replicas[group].isClosedForSplit else {
            return proceed(withClosed: group, other, isLower: own.precedes(partner), &context)
        }
        guard own.sharesNodes(with: partner), replicas.contains(other),
            own.precedes(partner) || replicas[other].isClosedForSplit,
            prepareToSplit(group, map, peers, context),
            canSave(on: own.placement.voters, map, peers, context),
            isReadyToMerge(group, context), isReadyToMerge(other, context),
            replicas[group].proposeClosing(toMergeWith: other, context.moment)
        else { return }
        context.log(.notice, "merge-closing group=\(group) partner=\(other)")
    }

    /// What a follower can tell, too. A retired group writes no snapshot, so none may be owed.
    private func isReadyToMerge(_ group: GroupID, _ context: borrowing NodeContext) -> Bool {
        guard let now = replicas[group].logTime(at: context.moment)?.time else { return false }
        let oldest = now - drainTimeout(context).milliseconds
        return replicas[group].hasState && replicas.leader(of: group, context) != nil
            && snapshots.unsaved[group] == nil && snapshots.groups[group].frozen == nil
            && replicas[group].state.openTransactions(where: { $1 <= oldest }).isEmpty
    }

    /// Whether enough of these voters could write the merged group's snapshot now for the parents to be dropped.
    private func canSave(
        on voters: [UInt16], _ map: ClusterMap, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        var able = 0
        for node in voters where !map.isWitness(node) && space(on: node, peers, context) == .ample {
            able += 1
        }
        return 2 * able > voters.count
    }

    /// The disk space of a node; nil if it cannot be reached.
    func space(on node: UInt16, _ peers: borrowing Peers, _ context: borrowing NodeContext)
        -> LogSpace?
    {
        if node == context.id.raw { return context.capacity.onDisk }
        guard context.reaches(NodeID(node)), let at = peers.index(of: NodeID(node)) else {
            return nil
        }
        return peers[at].space
    }

    private mutating func proceed(
        withClosed group: GroupID, _ other: GroupID, isLower: Bool, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        let since = splits.closedSince[group] ?? now
        splits.closedSince[group] = since
        let timeout = drainTimeout(context)
        let areDrained = isDrainedForMerge(group) && isDrainedForMerge(other)
        if now < since + timeout {
            guard isLower, areDrained,
                merges.submittedAt[group].map({ $0 + Self.submitInterval <= now }) ?? true
            else { return }
            merges.submittedAt[group] = now
            return events.append(.request(.changeNodes(.merge(lower: group.raw, upper: other.raw))))
        }
        // The last request needs time to arrive.
        if areDrained, now < since + timeout + timeout { return }
        if !splits.isBackingOff(group, now: now) {
            // The upper group must be ready again when the lower one is.
            let pauses =
                isLower
                ? (timeout + timeout)...(timeout + timeout + Self.planTimeout) : timeout...timeout
            splits.backOff(group, within: pauses, now: now)
            let reason =
                areDrained
                ? "map-unchanged" : isDrainedForMerge(group) ? "partner-not-ready" : "keys-locked"
            context.log(.warning, "merge-postponed group=\(group) reason=\(reason)")
        }
        replicas[group].proposeReopening(context.moment)
    }

    private func isDrainedForMerge(_ group: GroupID) -> Bool {
        replicas.contains(group) && replicas[group].isClosedForSplit
            && replicas[group].state.hasNoTransactions
    }

    /// Whether the entries that a replica has just applied call for `considerMerges`.
    func isMergeStepDue(_ group: GroupID, _ context: borrowing NodeContext) -> Bool {
        replicas[group].isClosedForSplit && context.map?.group(group.raw)?.partner != nil
    }

    /// Cancels a plan that makes no progress, as the system group's leader. It would prevent splits for ever.
    private mutating func considerCancelling(
        _ lower: ClusterMap.Group, _ upper: ClusterMap.Group, _ context: inout NodeContext
    ) {
        let group = GroupID(lower.id)
        guard replicas[.system].isLeader, lower.sharesNodes(with: upper) else {
            return merges.since[group] = nil
        }
        guard merges.age(of: group, now: context.now.boot) >= Self.planTimeout else { return }
        merges.since[group] = nil
        events.append(.request(.changeNodes(.cancelMerge(group: lower.id))))
        context.log(.warning, "merge-cancelled group=\(group) partner=\(GroupID(upper.id))")
    }

    private mutating func retire(
        _ group: GroupID, with other: GroupID, into child: GroupID, _ context: inout NodeContext
    ) {
        guard !replicas[group].state.isRetired else { return }
        if !replicas[group].isClosedForSplit {
            // The group was reopened before the map showed the merge.
            replicas[group].proposeClosing(toMergeWith: other, context.moment)
        } else if replicas[group].proposeRetirement(into: child, context.moment) {
            context.log(.notice, "group-retire group=\(group) into=\(child)")
        }
    }
}
