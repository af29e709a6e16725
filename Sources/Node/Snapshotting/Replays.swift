public import Bytes
public import NodeCore
public import NodeWAL
public import Raft
internal import Replication
internal import Snapshot

/// The replicas that are rebuilding their state from a snapshot and the log, or working off a backlog, until they have applied all
/// committed entries.
///
/// Commands simply wait for a short replay. During a long one the node reports that it is loading, so that leaderships go
/// elsewhere. If the replay began with the node's start, clients get -LOADING.
///
/// Invariant: once `mayDelayStart` is false, it stays false. The node is not ready before, so no client that a load balancer has
/// sent here gets -LOADING.
///
/// Elections ignore whether a node is loading, because its log may be the only complete one.
public struct Replays {
    private struct Replay {
        let group: GroupID
        var isAtStart: Bool
        /// `Applier.slowTime` when it began.
        var slowTimeBefore: Interval
        var isLong = false

        func hasEnded(_ replicas: borrowing LocalReplicas) -> Bool {
            guard replicas.contains(group) else { return true }
            // Only a leader can tell how much the node has missed while it was down.
            let knowsCommit =
                !isAtStart || replicas[group].core.isLeader || replicas[group].core.isCaughtUp
            return knowsCommit && replicas[group].hasReplayedLog
        }
    }

    private static let longTime = Interval.milliseconds(500)
    /// After a start, only a leader can tell which entries are committed. A group that has none for longer is unavailable, and
    /// must not keep the node from serving its other groups.
    private static let electionTime = Interval.seconds(3)

    private var replays: [Replay] = []
    /// When the node was last without a quorum while it was starting.
    private var isolatedAt = Instant(nanoseconds: .min)
    /// Nil unless a snapshot is being loaded, or a long replay is in progress.
    public private(set) var progress: LoadProgress?
    /// Whether a long one is in progress that began with the node's start, and whether one of a voter is.
    private(set) var delaysStart = false, delaysVoter = false

    /// Whether a replay that began with the node's start is in progress, or waits for an election. It may yet turn out to be long.
    fileprivate var mayDelayStart: Bool { replays.contains { $0.isAtStart } }
    /// The groups whose replay is long.
    var delayedGroups: [GroupID] { replays.filter(\.isLong).map(\.group) }

    public mutating func begin(_ group: GroupID, isAtStart: Bool, slowTime: Interval = .seconds(0))
    {
        guard group != .system, !replays.contains(where: { $0.group == group }) else { return }
        replays.append(Replay(group: group, isAtStart: isAtStart, slowTimeBefore: slowTime))
    }

    var isEmpty: Bool { replays.isEmpty }

    fileprivate mutating func update(
        _ groups: borrowing GroupTable<GroupSnapshots>, _ replicas: borrowing LocalReplicas,
        _ wal: borrowing NodeLog, _ context: inout NodeContext
    ) {
        replays.removeAll { $0.hasEnded(replicas) }
        (delaysStart, delaysVoter) = (false, false)
        if mayDelayStart, !context.reachesQuorum(replicas) { isolatedAt = context.now.boot }
        var (snapshotBytes, logBytes, isActive) = (0, 0, false)
        for (at, replay) in replays.enumerated() {
            let (group, load) = (replay.group, groups[replay.group].loading)
            let applied = load?.id.index ?? replicas[group].state.applied
            guard
                load != nil || applied < replicas[group].core.commit
                    || context.now.boot < context.diagnostics.startedAt + Self.electionTime
            else {
                if context.now.boot >= isolatedAt + Self.electionTime {
                    replays[at].isAtStart = false
                }
                continue
            }
            // Each snapshot restarts the count.
            let slowTime = replicas[group].applier.slowTime
            if slowTime < replay.slowTimeBefore { replays[at].slowTimeBefore = .seconds(0) }
            let (unloaded, unapplied) = (
                load?.remainingBytes ?? 0, wal.bytes(from: applied + 1, of: group)
            )
            // The groups share the WAL, and read it side by side.
            (snapshotBytes, logBytes) = (snapshotBytes + unloaded, max(logBytes, unapplied))
            if load != nil { isActive = true }
            guard
                replay.isLong || unloaded + unapplied > context.limits.longLoadBytes
                    || slowTime - replay.slowTimeBefore > Self.longTime
                    || !replay.isAtStart && replicas[group].isFarBehind(now: context.now.boot)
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
    /// Updates `replays`, `isLoading` and `NodeContext.isStarting`. Call it at the start, and in each turn.
    public mutating func watchReplays(
        _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog, _ context: inout NodeContext
    ) {
        guard !replays.isEmpty else { return }
        var updated = exchange(&replays, with: Replays())
        updated.update(groups, replicas, wal, &context)
        replays = updated
        context.isStarting = replays.mayDelayStart
    }

    /// Begins a replay if a follower has more committed entries to apply than a leadership transfer may wait for, or if any
    /// replica is far behind in time.
    public mutating func watchBacklog(
        of group: GroupID, _ replicas: borrowing LocalReplicas, now: Instant
    ) {
        let entries = replicas[group].core.commit - replicas[group].state.applied
        guard
            entries > EngineLimits.transferLagMax && !replicas[group].isLeader
                || entries > 0 && replicas[group].isFarBehind(now: now),
            replicas[group].hasState
        else { return }
        replays.begin(group, isAtStart: false, slowTime: replicas[group].applier.slowTime)
    }

    /// Whether a group would stand still for long if this node became its leader.
    public var isUnfitToLead: Bool {
        isLoading || replays.delaysVoter || taking?.pausesLong == true
    }
}

extension Replica {
    /// Whether committed entries wait so long for this replica that reads come close to their timeout. Followers say so first, so
    /// that a leader does not hand over to one that is just as slow.
    fileprivate func isFarBehind(now: Instant) -> Bool {
        applier.lag.time(now: now) > .seconds(isLeader ? 2 : 1)
    }
}
