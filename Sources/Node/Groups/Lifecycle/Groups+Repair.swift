internal import Bytes
internal import Cluster
public import NodeCore
internal import NodeWAL
public import Raft
internal import Replication

/// Repair of a log that was truncated at damage. The node does not vote in a group until a leader has seen it
/// acknowledge everything again that it may have acknowledged before (`RaftCore+Recovery.swift`). A node record lists
/// the affected groups, so that this survives restarts.
extension Groups {
    /// Marks groups that may lack entries.
    mutating func distrust(_ groups: [GroupID], _ context: inout NodeContext) {
        groupsUnderRepair = groups
        wal.write(NodeRecord.distrusted(groups.map(\.raw)))
        context.log(
            .warning,
            "repair groups=\(groups.count) reason=\"the damaged log was truncated\" effect=\"no vote until the leader has restored the missing entries\""
        )
    }

    /// Clears the repair mark of groups that have recovered all their entries.
    public mutating func considerRepaired(_ context: inout NodeContext) {
        let distrusted = groupsUnderRepair
        guard !distrusted.isEmpty, context.cluster.isStarted else { return }
        var remaining: [GroupID] = []
        for group in distrusted {
            guard replicas.contains(group) else {
                // A group that does not belong here needs no entries. A group that is still to be split off does need
                // them.
                let place = context.map?.group(group.raw) ?? context.map?.retiredGroup(group.raw)
                let isAwaited = place.map { awaitsSplit($0) } ?? false
                if group == .system || context.map == nil || isAwaited { remaining.append(group) }
                continue
            }
            // An unapplied entry may split off a group that this node held before.
            if !replicas[group].core.isLogWhole
                || replicas[group].state.applied < replicas[group].core.commit
            {
                remaining.append(group)
            }
        }
        guard remaining.count < distrusted.count else { return }
        for group in distrusted where !remaining.contains(group) {
            context.log(.notice, "repaired group=\(group) remaining=\(remaining.count)")
        }
        groupsUnderRepair = remaining
        wal.write(NodeRecord.distrusted(remaining.map(\.raw)))
    }

    /// Whether the log of a group may lack entries, for whatever reason.
    public func doubtsLog(of group: GroupID, _ context: borrowing NodeContext) -> Bool {
        context.cluster.mayLackEntries || groupsUnderRepair.contains(group)
    }

    /// Lets the replicas vote again after the machine went down with relaxed `appendfsync`.
    ///
    /// - Parameter isCaughtUp: false if the node has stopped waiting for the missing entries.
    public mutating func resumeVoting(isCaughtUp: Bool, _ context: borrowing NodeContext) {
        for group in replicas.ids {
            replicas[group].core.endSilence(
                now: context.now.boot, startedAt: context.diagnostics.startedAt)
            if !isCaughtUp, !doubtsLog(of: group, context) { replicas[group].core.trustLog() }
        }
    }
}
