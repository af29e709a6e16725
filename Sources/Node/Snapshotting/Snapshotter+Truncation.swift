internal import Bytes
public import NodeCore
public import NodeWAL
public import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Settings
internal import Snapshot

/// Truncates the log that snapshots have replaced.
///
/// The log is truncated to the snapshot *before* the newest. If the newest turns out to be damaged, the older one and
/// the log still restore the state. If the log has outgrown `wal-max-size`, it is truncated to the newest instead, and older
/// snapshots that no longer connect to the log are removed. So disk use is bounded by the size of the data and the log
/// written during two snapshot intervals.
extension Snapshotter {
    /// Truncates the group's log as far as snapshots cover it and no connected follower needs it.
    mutating func considerCompaction(
        _ group: GroupID, _ replicas: inout LocalReplicas, _ wal: inout NodeLog,
        _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        // A witness must ask the leader first: see `askToCut`.
        if replicas[group].isWitness { return }
        let durable = groups[group].durable
        guard let newest = durable.first?.id, replicas[group].hasState else { return }
        wal.findOldestHolder()
        restartOutdatedTransfers(of: group, replicas, wal, peers, &context)
        var target = durable.count > 1 ? durable[1].id.index : 0
        // A log beyond its limit is truncated to the newest snapshot. If that is damaged, the peers have the state.
        let isLong = wal.heldBytes > context.walBytesMax
        let isIdle =
            wal.heldBytes > context.walBytesMax / 4 * 3
            && wal.oldestHolder == group
            && replicas[group].state.applied == newest.index
        // The log is also truncated to the newest snapshot when the disk is nearly full.
        let isTight = isDiskTight(context)
        // The older snapshot must not take the space that the next one needs.
        let host = context.diagnostics.host
        let isScarce =
            !growth.fitsOlderSnapshots
            || host.diskTotalBytes > 0 && host.diskFreeBytes < host.diskDataBytes
        if isLong || isIdle || isTight || isScarce { target = newest.index }
        // There is no space for an older large snapshot beside a log that is kept for others.
        if growthBytes > 0 || durable[0].fileBytes > context.walBytesMax {
            dropOld(of: group, before: target + 1)
        }
        target = min(target, truncationLimit(of: group, wal, context))
        // A snapshot is the quicker way past slow commands.
        let isWorthReplaying = groups[group].slowTimeInLog < Self.slowTimeMax
        if isWorthReplaying, !isScarce,
            awaitsVoter(of: group, behind: target, replicas, wal, context)
        {
            return
        }
        if replicas[group].isLeader {
            for follower in replicas[group].core.followers
            where peers.isLinked(follower.id) {
                // A read replica keeps the log only while it takes a snapshot, without which it could never catch up.
                if follower.isReader,
                    follower.state != .snapshot || isTight || !context.reaches(follower.id)
                {
                    continue
                }
                if let sending = groups[group].sending.first(where: {
                    $0.peer == follower.id
                }) {
                    if keepsLog(for: sending, wal, context) {
                        target = min(target, sending.delegation?.floor ?? sending.id.index)
                    }
                } else if wal.heldBytes <= logBytesMax(context), !isTight,
                    follower.state == .replicate, isWorthReplaying || context.reaches(follower.id)
                {
                    target = min(target, follower.match)
                }
            }
        }
        if isTight { dropUseless(group, wal, &context) }
        guard target >= replicas[group].core.log.firstIndex,
            target <= replicas[group].state.applied,
            target > 0
        else { return }
        cutLog(of: group, after: target, &replicas, wal, &context)
    }

    /// Whether to keep the log after a snapshot that is being sent. Otherwise the follower would need another snapshot after this
    /// one. The larger the file, the longer the log may become, as long as the next snapshot fits, with the log written meanwhile.
    func keepsLog(
        for sending: GroupSnapshots.Sending, _ wal: borrowing NodeLog,
        _ context: borrowing NodeContext
    ) -> Bool {
        let host = context.diagnostics.host
        if sending.isLarge(context), diskPressure == .exhausted { return false }
        if sending.isLarge(context), host.diskTotalBytes > 0,
            host.diskFreeBytes < sending.fileBytes / 4 * 7
        {
            return false
        }
        return wal.heldBytes < logBytesMax(context) + context.walBytesMax + sending.fileBytes
    }

    /// Whether to keep the log for a voter that is absent or has just returned, because a snapshot would take long to send.
    /// Followers keep it, too, since they may lead by then.
    private func awaitsVoter(
        of group: GroupID, behind index: LogIndex, _ replicas: borrowing LocalReplicas,
        _ wal: borrowing NodeLog, _ context: borrowing NodeContext
    ) -> Bool {
        let first = replicas[group].core.log.firstIndex
        guard index >= first, growthBytes > 0, wal.heldBytes <= logBytesMax(context),
            replicas[group].liveBytes > context.limits.longLoadBytes
        else { return false }
        guard replicas[group].isLeader else {
            return replicas[group].core.members.voters.contains {
                $0 != context.id && !context.reaches($0)
            }
        }
        // A new leader does not know an absent voter's position.
        return replicas[group].core.followers.contains {
            $0.isVoter && ($0.state == .probe || !$0.isLinked)
                && ($0.match == 0 || first - 1..<index ~= $0.match)
        }
    }

    mutating func cutLog(
        of group: GroupID, after target: LogIndex, _ replicas: inout LocalReplicas,
        _ wal: borrowing NodeLog, _ context: inout NodeContext
    ) {
        replicas[group].core.compact(upTo: target)
        logCut(group, after: target)
        context.log(
            .notice,
            "log-cut group=\(group) after=\(target) held=\(wal.heldBytes)")
        dropOld(of: group, before: replicas[group].core.log.firstIndex)
    }

    /// Removes older snapshots that no longer connect to the log on disk: no state can be restored
    /// from them.
    private mutating func dropUseless(
        _ group: GroupID, _ wal: borrowing NodeLog, _ context: inout NodeContext
    ) {
        let first = wal.firstIndex(of: group)
        for old in groups[group].durable.dropFirst()
        where old.id.index + 1 < first
            && !groups[group].isSending(old.id)
        {
            context.log(.notice, "snapshot-dropped id=\(old.id) reason=\"the disk is full\"")
            discard(old.id)
        }
        // Unreadable ones are not needed: this process has read or written the newest.
        dropUnread(group)
    }

    /// How far the group's log may be truncated. Snapshots can follow each other within moments, so without this limit
    /// even an archiver that keeps up would miss entries. It never lets the WAL grow beyond its limit by more than half of `wal-max-size`.
    func truncationLimit(
        of group: GroupID, _ wal: borrowing NodeLog, _ context: borrowing NodeContext
    ) -> LogIndex {
        guard let archive = archive?.progress, context.capacity.onDisk == .ample,
            wal.heldBytes < logBytesMax(context) + context.walBytesMax / 2
        else { return .max }
        let position = archive.position(of: group.raw)
        // A long outage is worth bridging if the data is large, so that new bases would take long, and there is no gap yet.
        let bridgesOutage = growthBytes > 0 && position >= max(1, wal.firstIndex(of: group)) - 1
        return awaitedArchive != nil || bridgesOutage ? position : .max
    }
}

/// Log truncation on a witness. Its snapshots have no keys, so they cannot replace truncated entries for another node.
/// It therefore asks the leader first:
///
/// 1. It truncates what every member with keys has on disk.
/// 2. If one of them takes no entries, and the log has outgrown `wal-max-size` or the disk, it truncates what the
///    leader has on disk, and warns. That member can then catch up only from another one with keys.
/// 3. Without a leader that has keys it truncates nothing. Its log may be the last copy then, and does not grow.
extension Snapshotter {
    /// Long enough for a member that is only slow to take some entries between two replies.
    private static let cutRequestInterval = Interval.milliseconds(500)

    /// How far the witness would like to truncate; nil if that frees nothing.
    private func wantedCut(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog,
        _ context: borrowing NodeContext
    ) -> LogIndex? {
        // As on other nodes, the older snapshot stays usable while there is space.
        guard
            let index = groups[group].durable.dropFirst(isLogPressed(wal, context) ? 0 : 1)
                .first?.id
                .index,
            index >= replicas[group].core.log.firstIndex, index <= replicas[group].state.applied
        else { return nil }
        return index
    }

    /// Whether another snapshot would be useless, because this witness still waits to truncate its log to the last one.
    func waitsToCut(_ group: GroupID, _ replicas: borrowing LocalReplicas) -> Bool {
        replicas[group].isWitness
            && groups[group].newestIndex >= replicas[group].core.log.firstIndex
    }

    /// Whether this witness must ask the leader even with nothing to truncate. Only a reply can end the warning about a
    /// filling log, or restore it after a restart.
    func watchesLag(_ group: GroupID, _ replicas: borrowing LocalReplicas) -> Bool {
        replicas[group].isWitness && groups[group].isLogFilling != false
    }

    mutating func askToCut(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog,
        _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        guard wantedCut(of: group, replicas, wal, context) != nil || watchesLag(group, replicas),
            let leader = replicas.leader(of: group, context),
            mustAskToCut(group, every: Self.cutRequestInterval, now: context.now.boot)
        else { return }
        peers.send(.heldEntriesWanted, of: group, to: leader) { _ in }
    }

    public func tellHeldEntries(
        of group: GroupID, to peer: NodeID, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        // A new leader has not heard yet how far its followers have replicated.
        guard replicas[group].isLeader, let since = replicas[group].core.leadsSince,
            context.now.boot - since > context.liveness.longestTimeout
        else { return }
        let held = replicas[group].heldEntries
        peers.send(.heldEntries, of: group, to: peer) { held.encode(into: &$0) }
    }

    /// On a witness, truncates the log as far as the leader's reply to `askToCut` allows.
    public mutating func receive(
        _ held: HeldEntriesFrame, of group: GroupID, from peer: NodeID,
        _ replicas: inout LocalReplicas, _ wal: borrowing NodeLog, _ context: inout NodeContext
    ) {
        guard replicas[group].isWitness, replicas[group].core.leader == peer else { return }
        let first = replicas[group].core.log.firstIndex
        let isNeeded = held.byAll < min(first, held.byLeader)
        // `byAll` is 0 if the leader does not know some member's position.
        let hasDropped = held.byAll > 0 && held.byAll + 1 < first
        let isScarce =
            wal.bytesHeld(by: group) > context.walBytesMax / 2 || context.capacity.onDisk != .ample
        setLogFilling(
            isNeeded && (hasDropped || isScarce || groups[group].isLogFilling == true), of: group)
        guard let wanted = wantedCut(of: group, replicas, wal, context) else { return }
        if held.byAll >= first {
            return cutLog(of: group, after: min(wanted, held.byAll), &replicas, wal, &context)
        }
        let isFull =
            wal.bytesHeld(by: group) > logBytesMax(context) || context.capacity.onDisk != .ample
        guard isFull, held.byLeader >= first else { return }
        context.log(
            .warning,
            "witness-log-full group=\(group) effect=\"a node that is behind can catch up only from a node with keys\""
        )
        cutLog(of: group, after: min(wanted, held.byLeader), &replicas, wal, &context)
    }
}
