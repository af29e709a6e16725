internal import Bytes
public import NodeCore
public import NodeWAL
public import Raft
internal import Replication
internal import Snapshot

/// The replicas that are rebuilding their state from a snapshot and the log, until they have applied all committed entries.
///
/// Commands simply wait for a short replay. During a long one the node reports that it is loading, so that clients and
/// leaderships go elsewhere.
public struct Replays {
    private struct Replay {
        let group: GroupID
        let isAtStart: Bool
        var isLong = false
    }

    private static let longTime = Interval.milliseconds(500)
    /// After a start, only a leader can tell which entries are committed. A group that has none for longer is unavailable, and
    /// must not keep the node from serving its other groups.
    private static let electionTime = Interval.seconds(3)

    private var replays: [Replay] = []
    /// Nil unless a snapshot is being loaded, or a long replay is in progress.
    public private(set) var progress: LoadProgress?
    /// Whether a long one is in progress that began with the node's start, and whether one of a voter is.
    private(set) var delaysStart = false, delaysVoter = false

    public mutating func begin(_ group: GroupID, isAtStart: Bool) {
        guard group != .system, !replays.contains(where: { $0.group == group }) else { return }
        replays.append(Replay(group: group, isAtStart: isAtStart))
    }

    fileprivate var isEmpty: Bool { replays.isEmpty }

    fileprivate mutating func update(
        _ groups: borrowing GroupTable<GroupSnapshots>, _ replicas: borrowing LocalReplicas,
        _ wal: borrowing NodeLog, _ context: inout NodeContext
    ) {
        replays.removeAll { !replicas.contains($0.group) || replicas[$0.group].hasReplayedLog }
        (delaysStart, delaysVoter) = (false, false)
        var (snapshotBytes, logBytes, isActive) = (0, 0, false)
        for (at, replay) in replays.enumerated() {
            let (group, load) = (replay.group, groups[replay.group].loading)
            let applied = load?.id.index ?? replicas[group].state.applied
            guard
                load != nil || applied < replicas[group].core.commit
                    || context.now.boot < context.diagnostics.startedAt + Self.electionTime
            else { continue }
            let (unloaded, unapplied) = (
                load?.remainingBytes ?? 0, wal.bytes(from: applied + 1, of: group)
            )
            // The groups share the WAL, and read it side by side.
            (snapshotBytes, logBytes) = (snapshotBytes + unloaded, max(logBytes, unapplied))
            if load != nil { isActive = true }
            guard
                replay.isLong || unloaded + unapplied > context.limits.longLoadBytes
                    || replicas[group].applier.slowTime > Self.longTime
            else { continue }
            (replays[at].isLong, isActive) = (true, true)
            if replay.isAtStart { delaysStart = true }
            if replicas[group].core.members.isVoter(context.id) { delaysVoter = true }
        }
        guard isActive else { return progress = nil }
        var current =
            progress ?? LoadProgress(remainingBytes: snapshotBytes + logBytes, now: context.now)
        if current.update(remainingBytes: snapshotBytes + logBytes, now: context.now.boot) {
            let left = current.secondsLeft.map { "\($0)" } ?? "unknown"
            context.log(
                .notice,
                "load-progress percent=\(current.share / 100) bytes=\(current.loadedBytes) total=\(current.totalBytes) seconds_left=\(left)"
            )
        }
        progress = current
    }
}

extension Snapshotter {
    /// Updates `replays` and `isLoading`. Call it at the start, and in each turn.
    public mutating func watchReplays(
        _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog, _ context: inout NodeContext
    ) {
        guard !replays.isEmpty else { return }
        var updated = exchange(&replays, with: Replays())
        updated.update(groups, replicas, wal, &context)
        replays = updated
    }

    /// Whether a group would stand still for long if this node became its leader.
    public var isUnfitToLead: Bool {
        isLoading || replays.delaysVoter || taking?.pausesLong == true
    }
}
