internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication
internal import Slots
internal import Snapshotting

/// How a node gets its replica of a merged group.
///
/// It builds it from its replicas of the parents, and again after a restart until it has a snapshot of it. That is always
/// possible, also for a node that lags, because a retired replica writes no snapshot and so keeps its log. A node that
/// cannot get a parent's state asks for the merged group's snapshot instead, once another node has built the group.
extension Groups {
    /// How long a node tries to catch up with the parents after another one has built the merged group.
    private static let buildTimeout = Interval.seconds(10)

    /// Handles a replica that has just retired, or does nothing. Call it before the replica's image is continued.
    mutating func noteRetirement(
        of group: GroupID, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard let retirement = replicas[group].state.retirement,
            merges.retirements[group] !== retirement
        else { return }
        merges.retirements[group] = retirement
        snapshots.abandonSnapshot(
            of: group, reason: "the group was merged", &replicas, &peers, &context)
        splits.mustArrange = true
        context.log(
            .notice,
            "group-retired group=\(group) into=\(retirement.child) index=\(retirement.index)")
    }

    /// Notes a Raft message for a group that has no replica here.
    mutating func hear(ofAbsent group: GroupID, _ context: borrowing NodeContext) {
        guard merges.heardAt[group] == nil, context.map?.group(group.raw)?.merge != nil else {
            return
        }
        merges.heardAt[group] = context.now.boot
    }

    /// Adds the replica of a merged group if that is possible now, and frees the parents' keys if it does not need them.
    mutating func arrange(
        merged child: ClusterMap.Group, _ merge: ClusterMap.Merge, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        let group = GroupID(child.id)
        let parents = merge.parents.map { GroupID($0.id) }
        if child.placement.names(context.id.raw), !replicas.contains(group) {
            if !snapshots.hasListed(group), let lower = inheritance(of: parents[0]),
                let upper = inheritance(of: parents[1])
            {
                build(child, of: parents, lower, upper, &context)
            } else if !snapshots.hasListed(group), !cannotBuild(group, merge, context) {
                return
            }
            if !replicas.contains(group) {
                addReplica(
                    group, slots: child.slotsAtBirth, restored: recovered.take(group), &peers,
                    &context)
                // It may vote, but must not lead the group without its keys.
                if replicas[group].hasState {
                    replicas[group].requireSnapshot(now: context.now.boot)
                }
            }
        }
        for parent in parents where inheritance(of: parent) != nil {
            replicas[parent].discardInheritance()
        }
    }

    private func inheritance(of parent: GroupID) -> Retirement? {
        guard replicas.contains(parent), let retirement = replicas[parent].state.retirement,
            retirement.hasInheritance
        else { return nil }
        return retirement
    }

    /// Does nothing if the WAL has another beginning of the group, because this node has asked for its snapshot before.
    private mutating func build(
        _ child: ClusterMap.Group, of parents: [GroupID], _ lower: Retirement, _ upper: Retirement,
        _ context: inout NodeContext
    ) {
        let group = GroupID(child.id)
        let index = max(lower.index, upper.index)
        guard
            let restored = beginLog(
                of: group, after: index, term: max(lower.term, upper.term), context)
        else { return }
        let founders = child.placement.founders.map { NodeID($0) }
        addChild(
            lower.join(upper), of: parents[0], founders: founders, restored: restored, &context)
        context.log(
            .notice,
            "group-merged group=\(group) left=\(parents[0]) right=\(parents[1]) after=\(index)")
    }

    /// Whether to stop waiting for the parents. Their leaders may lack a snapshot that would help, and write none.
    private func cannotBuild(
        _ group: GroupID, _ merge: ClusterMap.Merge, _ context: borrowing NodeContext
    ) -> Bool {
        guard let heardAt = merges.heardAt[group] else { return false }
        for parent in merge.parents where readers.isSuspended(GroupID(parent.id)) { return true }
        for parent in merge.parents.map({ GroupID($0.id) }) where replicas.contains(parent) {
            if replicas[parent].lacksState { return true }
        }
        // With entries of the group, this node may be the only one that can win an election.
        return !recovered.holdsEntries(of: group) && heardAt + Self.buildTimeout <= context.now.boot
    }

    /// Reports to the system group once this node can do without the parents' logs.
    mutating func considerSaved(
        _ child: ClusterMap.Group, _ merge: ClusterMap.Merge, _ context: inout NodeContext
    ) {
        let group = GroupID(child.id)
        guard replicas.contains(group) else {
            if cannotBuild(group, merge, context) { splits.mustArrange = true }
            return
        }
        guard !replicas[group].isReader, !merge.savedOn.contains(context.id.raw),
            replicas[group].hasState,
            snapshots.groups[group].newestIndex > 0
        else { return }
        // One parent may have been split off the other, and will never have a snapshot of its own.
        for parent in merge.parents
        where hasUnsavedSplits(parent, besides: merge.parents[1].id, context) {
            return
        }
        if merges.submittedAt.updateValue(context.now.boot, forKey: group) == nil {
            context.log(.notice, "merge-saved group=\(group)")
        }
        events.append(.request(.changeNodes(.mergeSaved(group: child.id, node: context.id.raw))))
    }

    /// Whether a parent's log may be this node's only copy of a group that was split off it.
    private func hasUnsavedSplits(
        _ parent: ClusterMap.Group, besides sibling: UInt32, _ context: borrowing NodeContext
    ) -> Bool {
        let group = GroupID(parent.id)
        if replicas.contains(group) {
            if snapshots.unsaved.parents.contains(where: {
                $0.value == group && $0.key.raw != sibling
            }) {
                return true
            }
            if replicas[group].lacksState { return false }
        } else if !recovered.holdsEntries(of: group) {
            return false
        }
        // The parent may never get as far as its splits. That matters only for a group whose entries wait for them.
        return (context.map?.allGroups ?? []).contains {
            let isIncluded =
                replicas.contains(group)
                ? replicas[group].state.includes($0.slots)
                : parent.slotsAtBirth.contains($0.slots.first)
                    && (!$0.slots.holdsTenants || $0.id > parent.id)
            return $0.id != sibling && $0.id != parent.id && isIncluded
                && recovered.holdsEntries(of: GroupID($0.id))
        }
    }
}
