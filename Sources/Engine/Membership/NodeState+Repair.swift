internal import Bytes
internal import Cluster
internal import Raft
internal import Replication
internal import WAL

// Repair of a log that was cut at damage. The node does not vote in a group until a leader has seen
// it acknowledge everything again that it may have acknowledged before (`RaftCore+Recovery.swift`).
// A node record lists the affected groups, so that this survives restarts.

extension NodeState {
    /// Marks groups that may lack entries.
    mutating func distrust(_ groups: [GroupID]) {
        logTrust.distrust(groups)
        wal.write(NodeRecord.distrusted(groups.map(\.raw)))
        log(
            .warning,
            "repair groups=\(groups.count) reason=\"the damaged log was truncated\" effect=\"no vote until the leader has restored the missing entries\""
        )
    }

    /// Unmarks groups that have recovered all their entries.
    mutating func considerRepaired() {
        let distrusted = logTrust.distrustedGroups
        guard !distrusted.isEmpty, identity.isStarted else { return }
        var remaining: [GroupID] = []
        for group in distrusted {
            guard replicas.contains(group) else {
                // A group that does not belong here needs no entries. One that is still to be split off does.
                let place = map?.group(group.raw)
                let isAwaited = place.map { awaitsSplit($0) } ?? false
                if group == .system || map == nil || isAwaited { remaining.append(group) }
                continue
            }
            // What it has not applied may split off a group that was here before.
            if !replicas[group].core.isLogWhole
                || replicas[group].state.applied < replicas[group].core.commit
            {
                remaining.append(group)
            }
        }
        guard remaining.count < distrusted.count else { return }
        for group in distrusted where !remaining.contains(group) {
            log(.notice, "repaired group=\(group) remaining=\(remaining.count)")
        }
        logTrust.restored(allBut: remaining)
        wal.write(NodeRecord.distrusted(remaining.map(\.raw)))
    }
}
