public import Bytes
internal import Cluster
internal import Commands
public import NodeCore
public import NodeWAL
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Settings
public import Snapshot
internal import Store
internal import Tiering

/// Writes snapshots of this node's replicas.
///
/// A group's snapshot is due when its log has grown by a third of `wal-max-size` or by `LogGrowth` since the last one, when its
/// commands would take long to replay, or when the whole log is near its limit and the group holds its oldest part. A node writes
/// one snapshot at a time, and so does each group: its leader decides which replica has the permit.
/// Otherwise two of three replicas might be busy at once, and commands would have to wait for one
/// of them. The permit is a lease that its holder renews while it writes. So it also ends if the holder
/// is removed, restarts or cannot begin, and if its message is lost.
///
/// Rejected: a schedule that each replica derives from log positions, because the schedules would align again after restarts.
/// After a leader change two replicas may write at once, which is harmless.
extension Snapshotter {
    /// Handles the result of one of the outbox's snapshot commands. Returns the group whose load it has completed, if any.
    public mutating func handleEvent(
        _ event: SnapshotEvent, _ replicas: inout LocalReplicas, _ wal: inout NodeLog,
        _ peers: inout Peers, _ context: inout NodeContext
    ) -> GroupID? {
        taking?.waitingSince = nil
        switch event {
        case .written(let id, let chunks): written(id, chunks: chunks)
        case .durable(let summary): snapshotDurable(summary, &replicas, &wal, &peers, &context)
        case .failed(let id, let reason): snapshotFailed(id, reason, &replicas, &peers, &context)
        case .received(let id, let offset): snapshotReceived(id, upTo: offset, replicas, &peers)
        case .damaged(let id, let reason): snapshotDamaged(id, reason, replicas, &peers, &context)
        case .loaded(let id, let bytes, let isLast):
            return snapshotLoaded(id, bytes, isLast: isLast, &replicas, &peers, &context)
                ? id.group : nil
        case .loadFailed(let id, let reason): loadFailed(id, reason, &replicas, &peers, &context)
        case .unreadable(let id, let reason, let isLoad):
            snapshotUnreadable(id, reason, isLoad: isLoad, &replicas, &peers, &context)
        case .read(let id, let offset, let bytes, _):
            snapshotRead(id, offset: offset, bytes, &replicas, &peers, context)
        case .abandoned: break
        case .removed(let id, let error):
            if let error {
                context.log(.warning, "snapshot-not-removed id=\(id) error=\"\(error)\"")
            } else if hasFailed {
                // Otherwise the log could take the space before the next attempt.
                retrySoon()
            }
        }
        return nil
    }

    /// For how long the snapshot that is being written has been waiting for the host, at least. Call it once a second.
    public func diskWait(now: Instant) -> Interval {
        guard let taking, taking.isFinished || taking.given > taking.written else {
            return .seconds(0)
        }
        let since = taking.waitingSince ?? now
        taking.waitingSince = since
        return now - since
    }

    /// How often a replica asks its leader for its permit, or renews it.
    private static let askInterval = Interval.seconds(1)

    /// A permit that is not renewed for this long is over.
    private static let permitLease = Interval.seconds(3)

    /// A replica that has been writing for this long is considered stuck, and stops renewing its permit.
    private static let turnTimeMax = Interval.seconds(600)

    /// `Applier.slowTime` of all groups together, from which on a snapshot is due.
    static let slowTimeMax = Interval.seconds(20)
    private static let retryTime = Interval.seconds(30)
    /// The delay before retrying the failed first snapshot of a group that was split off.
    private static let unsavedRetryTime = Interval.seconds(3)

    /// Runs at the end of each full turn: starts snapshots that are due and continues the
    /// current one.
    public mutating func proceedSnapshots(
        _ replicas: inout LocalReplicas, _ wal: inout NodeLog, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        watchReplays(replicas, wal, &context)
        if deferred.contains(where: { replicas.contains($0) && !replicas[$0].isBetweenStates }) {
            checkSoon()
        }
        if wal.hasUnsealedTruncation {
            // The group that has just written a snapshot would still seem to pin the WAL, and write another one.
            postponeCheck(to: context.now.boot)
        } else if beginCheck(now: context.now.boot) {
            wal.findOldestHolder()
            measureGroups(replicas, context)
            diskPressure = forecastDisk(replicas, wal, context)
            findPinningMerge(replicas, now: context.now.boot)
            renewPermit(replicas, &peers, context)
            handOverIfStuck(&replicas, context)
            expirePermits(renewedBefore: context.now.boot - Self.permitLease)
            let checked = isLogPressed(wal, context) ? replicas.ids : replicas.active
            for group in wantedByUrgency(among: checked, replicas, wal, &peers, context) {
                considerSnapshot(group, &replicas, wal, &peers, &context)
            }
            for group in checked {
                considerCompaction(group, &replicas, &wal, peers, &context)
                if replicas[group].isWitness { askToCut(group, replicas, wal, &peers, context) }
                checkTransfers(group, &replicas, peers, context)
                checkDelegations(group, &replicas, wal, &peers, &context)
            }
            throttleTransfers(replicas, peers, context)
            relieveDisk(&replicas, wal, &peers, &context)
            endExports(now: context.now.boot, isDiskTight: isDiskTight(context))
        }
        writeSnapshot(&replicas, context)
    }

    /// Whether a snapshot is being written or is deferred, or a log is being replayed.
    public func needsFullTurns(_ replicas: borrowing LocalReplicas) -> Bool {
        taking != nil || !deferred.isEmpty || !replays.isEmpty
            || groups.active.contains { replicas[$0].state.context.keyspace.isImaging }
    }

    /// The size up to which the WAL is kept for followers that are behind.
    public func logBytesMax(_ context: borrowing NodeContext) -> Int {
        context.walBytesMax + 2 * growthBytes
    }

    /// Updates `growthBytes`, and requests a snapshot of the slowest group if a replay would take too long.
    private mutating func measureGroups(
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        let (host, cold) = (context.diagnostics.host, context.tier?.storedBytes ?? 0)
        let keyBytesBefore = growth.keyBytes
        // The value store takes up to twice the size of its values.
        growth = LogGrowth(
            percentage: context.configuration.walGrowthPercentage, baseBytes: context.walBytesMax,
            keyBytes: 0, snapshotBytes: cold,
            diskBytes: host.diskTotalBytes > 0
                ? host.diskShare(peerCount: context.cluster.peers.count) - 2 * cold : nil)
        var (slowTime, slowest) = (Interval(nanoseconds: 0), GroupID?.none)
        for group in replicas.ids.data where !replicas[group].state.isRetired {
            guard !replicas[group].isWitness else {
                growth.keyBytes += context.cluster.loads[group.raw]?.load.bytes ?? 0
                continue
            }
            let bytes = replicas[group].liveBytes + (groups[group].loading?.remainingBytes ?? 0)
            growth.keyBytes += bytes
            growth.snapshotBytes += bytes
            slowTime = slowTime + replicas[group].applier.slowTime
            if replicas[group].applier.slowTime >= replicas[slowest ?? group].applier.slowTime {
                slowest = group
            }
        }
        // Otherwise a FLUSHALL would truncate the log, and with it the last writes that the archive needs to undo it.
        if let archive, archive.lag >= ArchiveLag.usualMax {
            growth.keyBytes = max(growth.keyBytes, keyBytesBefore)
        }
        growthBytes = context.capacity.onDisk == .ample ? growth.bytes : 0
        if slowTime >= Self.slowTimeMax, !replays.delaysStart, let slowest { want(slowest) }
    }

    /// Whether the WAL is near `wal-max-size` or the disk is nearly full. Idle groups may then have to free space too.
    func isLogPressed(_ wal: borrowing NodeLog, _ context: borrowing NodeContext) -> Bool {
        wal.heldBytes > context.walBytesMax / 4 * 3 || isDiskTight(context)
    }

    /// Whether `proceedSnapshots` must look at the group even while the log has space.
    public func hasSnapshotWork(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog,
        _ context: borrowing NodeContext
    ) -> Bool {
        let older = groups[group].durable.dropFirst().first?.id.index ?? 0
        return groups[group].isInUse || taking?.group == group
            || isDue(group, replicas, wal, context) || unsaved[group] != nil
            || older >= replicas[group].core.log.firstIndex || watchesLag(group, replicas)
    }

    /// Handles BGSAVE: requests a snapshot of every group, each as soon as it has its permit. Returns
    /// false if snapshots are already being written or wanted.
    public mutating func saveAll() -> Bool {
        guard !isBusy else { return false }
        wantAll()
        return true
    }

    // MARK: Beginning

    private func isDue(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog,
        _ context: borrowing NodeContext
    ) -> Bool {
        let newest = groups[group].newestIndex
        guard replicas[group].state.applied > newest, !replicas[group].state.isRetired else {
            return false
        }
        // A snapshot would only delay the end of the replay.
        if replays.delaysStart, context.capacity.onDisk == .ample { return false }
        // It would not fit beside the parents' files.
        if newest > 0, awaitsEndOfMerge(context) { return false }
        // A large snapshot would take much space, and free none.
        if groups[group].sending.contains(where: {
            $0.id.index == newest && $0.isLarge(context) && keepsLog(for: $0, wal, context)
        }) {
            return false
        }
        // So much was deleted that the snapshot itself takes the missing space.
        if isDiskTight(context), let file = groups[group].durable.first,
            file.fileBytes > 2 * replicas[group].dataBytes + wal.segmentBytes
        {
            return true
        }
        // A witness's snapshots cost nothing.
        let growth = replicas[group].isWitness ? 0 : growthBytes
        if replicas[group].applier.loggedBytes >= max(context.walBytesMax / 3, growth) {
            return true
        }
        // Its first snapshot has failed. Until it has one, its parents' logs stay, even if they fill the disk.
        if unsaved[group] != nil { return true }
        // While the log cannot be truncated to this snapshot, another one would free nothing.
        if waitsToCut(group, replicas) || truncationLimit(of: group, wal, context) < newest {
            return false
        }
        if isDiskTight(context), wal.oldestHolder == group,
            newest == 0 || wal.firstIndex(of: group) > newest
        {
            // The disk is nearly full, and the log cannot be truncated further without a new snapshot. One is worth
            // writing if it frees at least two segments.
            return wal.bytesHeld(by: group) >= 2 * wal.segmentBytes
        }
        let limit = context.walBytesMax / 4 * 3
        guard wal.oldestHolder == group, wal.heldBytes > limit else { return false }
        guard growth > 0 else { return true }
        // A small group is cheap to write, and should not pin the long log that the large ones are allowed.
        let share = min(growth, 8 * replicas.ids.count * replicas[group].liveBytes)
        let freed =
            wal.bytes(from: newest + 1, of: group)
            - wal.bytes(from: replicas[group].state.applied + 1, of: group)
        return freed > limit + share
    }

    /// Requests the snapshots that are due, and returns the groups that want one. New groups come first, since their parents wait for
    /// them, and then those that pin the most log. In a fixed order, a few busy groups could keep the writer for ever.
    private mutating func wantedByUrgency(
        among checked: GroupIDs, _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog,
        _ peers: inout Peers, _ context: borrowing NodeContext
    ) -> [GroupID] {
        var wanted: [(group: GroupID, bytes: Int)] = []
        for group in checked {
            if replicas[group].state.isRetired {
                // Its keys have left. Only its log and its older snapshots can bring them back.
                if groups[group].isWanted { releasePermit(of: group, replicas, &peers, context) }
                continue
            }
            if !groups[group].isWanted, isDue(group, replicas, wal, context) { want(group) }
            guard groups[group].isWanted, taking == nil else { continue }
            retryIfShrunk(group, toBytes: replicas[group].liveBytes)
            wanted.append(
                (group, unsaved[group] == nil ? bytesSinceSnapshot(of: group, wal) : .max))
        }
        return wanted.sorted { $0.bytes > $1.bytes }.map(\.group)
    }

    /// The WAL, of all groups, from the first entry that the group's newest snapshot lacks.
    private func bytesSinceSnapshot(of group: GroupID, _ wal: borrowing NodeLog) -> Int {
        wal.bytes(from: max(groups[group].newestIndex + 1, wal.firstIndex(of: group)), of: group)
    }

    /// Begins a wanted snapshot if it may be written now.
    private mutating func considerSnapshot(
        _ group: GroupID, _ replicas: inout LocalReplicas, _ wal: borrowing NodeLog,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard taking == nil,
            context.now.boot >= groups[group].retryAt, context.map != nil,
            context.cluster.muteReason == nil,
            replicas[group].hasState, !context.isShuttingDown, !unsaved.needLog(of: group),
            !yieldsToIncoming(group)
        else { return }
        let newest = groups[group].newestIndex
        guard replicas[group].state.applied > newest else {
            // Nothing was applied since the last snapshot. An inherited one stays wanted, so that
            // it is replaced as soon as something is.
            if !groups[group].isInherited { releasePermit(of: group, replicas, &peers, context) }
            return
        }
        // The permit only protects latency. A slow holder must not fill this node's disk.
        let fileBytes = min(groups[group].durable.first?.fileBytes ?? 0, context.walBytesMax)
        // Nor must the lack of a leader keep the only copy of the state in memory.
        let hasLostSnapshot =
            !groups[group].unread.isEmpty && newest + 1 < replicas[group].core.log.firstIndex
        let cannotWait =
            hasLostSnapshot
            || bytesSinceSnapshot(of: group, wal) - growthBytes > 2
                * (context.walBytesMax + fileBytes)
            || replicas[group].applier.slowTime > Self.slowTimeMax + .seconds(10)
        let pausesLong =
            replicas[group].applier.pausesForImage
            && replicas[group].liveBytes > context.limits.longLoadBytes
        if pausesLong, !cannotWait, replicas[group].isLeader {
            replicas[group].transferLeadership(context.moment)
            if replicas[group].core.isTransferring { return }
        }
        // If all replicas paused at once, none could lead.
        let needsSpace = diskPressure >= .urgent && !pausesLong
        guard !replicas[group].isBetweenStates else {
            // A follower's permit takes a round trip, so it must be requested in advance.
            if !replicas[group].isLeader { _ = hasPermit(group, replicas, &peers, context) }
            return deferSnapshot(of: group)
        }
        guard cannotWait || needsSpace || hasPermit(group, replicas, &peers, context) else {
            return
        }
        beginSnapshot(group, &replicas, &context)
        if let taking { taking.pausesLong = pausesLong }
    }

    /// Whether this replica may write a snapshot now. Asks the leader if necessary.
    private mutating func hasPermit(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        if peers.isEmpty { return context.now.boot >= groups[group].withheldUntil }
        if groups[group].grantedAt != nil { return true }
        // A witness writes only an outline, which is too cheap to need a permit.
        if replicas[group].isWitness { return true }
        // No command waits for a read replica, and no voter should wait for its permit.
        if replicas[group].core.members.isReader(context.id) || replicas[group].isReader {
            return true
        }
        guard let leader = replicas[group].core.leader else { return false }
        if leader == context.id { return grant(group, to: leader, now: context.now.boot) }
        if mustAskForPermit(group, every: Self.askInterval, now: context.now.boot) {
            sendSnapshotPermit(.ask, group: group, to: leader, &peers)
        }
        return false
    }

    /// Renews the permit for the snapshot that is being written. That also tells a new leader about it.
    private mutating func renewPermit(
        _ replicas: borrowing LocalReplicas, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        let now = context.now.boot
        guard let taking, now < taking.startedAt + Self.turnTimeMax,
            context.capacity.disk.condition != .stalled,
            !replicas[taking.group].isWitness, !replicas[taking.group].isReader,
            let leader = replicas[taking.group].core.leader
        else { return }
        if leader == context.id {
            _ = grant(taking.group, to: leader, now: now)
        } else if mustAskForPermit(taking.group, every: Self.askInterval, now: now) {
            sendSnapshotPermit(.ask, group: taking.group, to: leader, &peers)
        }
    }

    /// The header for a snapshot of the replica's state as it is now.
    func snapshotHeader(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> SnapshotHeader? {
        let index = replicas[group].state.applied
        guard let term = replicas[group].core.log.term(at: index), let map = context.map,
            let members = replicas[group].core.members(asOf: index)
        else { return nil }
        let id = SnapshotID(group: group, index: index, term: term)
        return SnapshotHeader(
            id: id, clusterHigh: map.clusterID.high, clusterLow: map.clusterID.low,
            members: members.since == 0 ? [] : members.encoded)
    }

    private mutating func beginSnapshot(
        _ group: GroupID, _ replicas: inout LocalReplicas, _ context: inout NodeContext
    ) {
        guard let next = groups[group].frozen ?? beginImage(of: group, &replicas, context) else {
            return
        }
        begin(next)
        context.log(.notice, "snapshot-begin id=\(next.id)")
    }

    private mutating func beginImage(
        of group: GroupID, _ replicas: inout LocalReplicas, _ context: borrowing NodeContext
    )
        -> SnapshotInProgress?
    {
        guard let header = snapshotHeader(of: group, replicas, context) else { return nil }
        noteSlowTime(replicas[group].applier.slowTime, of: group)
        return SnapshotInProgress(
            header, image: replicas[group].beginImage(), dataBytes: replicas[group].liveBytes,
            now: context.now.boot)
    }

    /// The replica has just applied a backup's mark. Its current state becomes its next snapshot.
    public mutating func freeze(
        _ group: GroupID, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        abandonSnapshot(
            of: group, reason: "a backup needs a newer one", &replicas, &peers, &context)
        if let next = beginImage(of: group, &replicas, context) { freeze(next) }
    }

    /// Turns a slice of the image into chunks for the host. The slice grows with what the group has
    /// logged since the last one: otherwise the log could grow faster than the snapshot, without
    /// bound.
    private mutating func writeSnapshot(
        _ replicas: inout LocalReplicas, _ context: borrowing NodeContext
    ) {
        guard let taking else { return }
        let group = taking.group
        let grown = taking.pace.charge(
            loggedBytes: replicas[group].applier.loggedBytes,
            oldValueBytes: replicas[group].state.context.keyspace.imageChargedBytes,
            slowTime: replicas[group].applier.slowTime)
        var budget = min(
            max(
                context.limits.snapshotBytesPerTurn, EngineLimits.snapshotBytesPerLogged * grown,
                taking.pace.debt),
            EngineLimits.snapshotBytesPerTurnMax)
        while budget > 0, taking.hasCapacity {
            let before = taking.stream.count
            let slice = min(budget, taking.reserveRestOfChunk())
            let isOver = replicas[group].continueImage(
                &taking.image, into: &taking.stream, budget: slice)
            let done = max(taking.stream.count - before, 1024)
            budget -= done
            taking.pace.pay(done)
            giveChunks(isOver: isOver)
            taking.awaitsValue = replicas[group].state.context.keyspace.isImageAwaitingValue
            if taking.awaitsValue { break }
        }
        taking.pace.oldValueBytes = replicas[group].state.context.keyspace.imageChargedBytes
        // A leader holds new writes instead, and so keeps serving reads.
        let awaits = isPacing(context) && !replicas[group].isLeader
        if replicas[group].applier.awaitsImage != awaits {
            replicas[group].applier.awaitsImage = awaits
        }
    }

    func isPacing(_ context: borrowing NodeContext) -> Bool {
        guard let taking else { return false }
        return taking.pace.holdsWrites && (!taking.isFinished || pacesAllWrites)
            && context.capacity.disk.condition != .stalled
    }

    /// Whether the group's writes must wait for its snapshot: see `SnapshotPace`. They also wait when the log has grown, since the
    /// snapshot began, by more than `wal-max-size` plus the bytes written so far, or half of them beyond `growthBytes`. That
    /// bounds the log however slowly snapshots are written.
    public func outrunsSnapshot(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        guard let taking, taking.group == group else { return false }
        let written = taking.given * SnapshotLimits.chunkBytes
        return isPacing(context)
            || replicas[group].applier.loggedBytes > context.walBytesMax
                + max(written / 2, min(written, growthBytes))
    }

    /// Gives up the leadership of groups whose commands would time out: during a long replay, since an election looks only at the
    /// logs, and while writes wait for a snapshot that makes no progress, before the disk counts as stalled.
    private func handOverIfStuck(_ replicas: inout LocalReplicas, _ context: borrowing NodeContext)
    {
        var stuck = replays.delayedGroups
        if let taking, let since = taking.waitingSince, context.now.boot - since >= .seconds(1),
            outrunsSnapshot(taking.group, replicas, context)
        {
            stuck += holdsAllWrites(context) ? Array(replicas.ids.data) : [taking.group]
        }
        for group in stuck where replicas[group].isLeader && !replicas[group].core.isTransferring {
            replicas[group].transferLeadership(context.moment)
        }
    }

    // MARK: Ending

    /// Ends this replica's permit to write a snapshot, or cancels its request for one.
    private mutating func releasePermit(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        guard releasePermit(of: group, at: context.id) else { return }
        if let leader = replicas[group].core.leader, leader != context.id {
            sendSnapshotPermit(.done, group: group, to: leader, &peers)
        }
    }

    /// Abandons the group's snapshot if one is being written, and frees what the keyspace kept for
    /// it.
    public mutating func abandonSnapshot(
        of group: GroupID, reason: String, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        forgetMark(of: group)
        if thaw(group) { replicas[group].abandonImage() }
        guard let taking, taking.group == group else { return }
        replicas[group].abandonImage()
        abandonTaking()
        context.log(.notice, "snapshot-abandoned id=\(taking.id) reason=\"\(reason)\"")
        releasePermit(of: group, replicas, &peers, context)
    }

    /// Handles a snapshot that is now durable. It is this replica's own, or one from a leader, or one that was
    /// abandoned when the host already had all of it. The last kind does not match any state of this replica, so it is
    /// removed before the next start can find it.
    mutating func snapshotDurable(
        _ summary: SnapshotSummary, _ replicas: inout LocalReplicas, _ wal: inout NodeLog,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let id = summary.id
        let group = id.group
        guard replicas.contains(group) else { return ask(.remove(id)) }
        if taking?.id == id {
            snapshotTaken(summary, &replicas, &wal, &peers, &context)
        } else if groups[group].receiving?.id == id {
            snapshotArrived(summary, &replicas, &peers, &context)
        } else if !groups[group].holds(id) {
            context.log(.notice, "snapshot-dropped id=\(id) reason=\"it was abandoned\"")
            discardGivenUp(id)
        }
    }

    /// Handles a snapshot of this replica's own that is now durable.
    mutating func snapshotTaken(
        _ summary: SnapshotSummary, _ replicas: inout LocalReplicas, _ wal: inout NodeLog,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard let taking, taking.id == summary.id else { return }
        taken(summary, now: context.now)
        context.log(
            .notice,
            "snapshot-durable id=\(summary.id) bytes=\(summary.rawBytes) file=\(summary.fileBytes) ms=\(lastDuration.milliseconds) checksum=\(summary.rawChecksum)"
        )
        keep(summary)
        unsaved.remove(taking.group)
        releasePermit(of: taking.group, replicas, &peers, context)
        considerCompaction(taking.group, &replicas, &wal, peers, &context)
    }

    mutating func snapshotFailed(
        _ id: SnapshotID, _ reason: String, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard let taking, taking.id == id else {
            receivingFailed(id, reason, replicas, &peers, &context)
            return
        }
        let group = taking.group
        replicas[group].abandonImage()
        let pause = unsaved[group] == nil ? Self.retryTime : Self.unsavedRetryTime
        takingFailed(retryAt: context.now.boot + pause)
        context.log(.warning, "snapshot-failed id=\(id) reason=\"\(reason)\"")
        releasePermit(of: group, replicas, &peers, context)
    }

    // MARK: Permits

    private func sendSnapshotPermit(
        _ permit: SnapshotPermit, group: GroupID, to peer: NodeID, _ peers: inout Peers
    ) {
        peers.send(.snapshotPermit, of: group, to: peer) { permit.encode(into: &$0) }
    }

    public mutating func receiveSnapshotPermit(
        _ reader: inout ByteReader, group: GroupID, from peer: NodeID,
        _ replicas: borrowing LocalReplicas, _ peers: inout Peers, _ context: borrowing NodeContext
    ) throws(DecodeError) {
        switch try SnapshotPermit(from: &reader) {
        case .ask:
            guard !replicas[group].core.members.isReader(peer) else { return }
            guard replicas[group].isLeader, grant(group, to: peer, now: context.now.boot)
            else { return }
            sendSnapshotPermit(.grant, group: group, to: peer, &peers)
        case .grant:
            // The grant is late: the snapshot is no longer wanted, or there is another leader.
            guard groups[group].isWanted, replicas[group].core.leader == peer else {
                sendSnapshotPermit(.done, group: group, to: peer, &peers)
                return
            }
            granted(group, now: context.now.boot)
        case .done:
            endGrant(group, of: peer)
        }
    }

    /// Caps the memory that snapshots in progress may retain, and abandons any snapshot that exceeds its share.
    public mutating func limitImages(
        _ replicas: inout LocalReplicas, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let imaging = groups.active.count {
            replicas[$0].state.context.keyspace.isImaging
        }
        guard imaging > 0 else { return }
        for group in groups.active where replicas[group].state.context.keyspace.isImaging {
            let limit = context.capacity.memory.imageBytes / imaging
            if let taking, taking.group == group {
                taking.pace.isMemoryShort =
                    replicas[group].state.context.keyspace.imageChargedBytes > limit / 2
            }
            if replicas[group].limitImage(toBytes: limit) {
                continue
            }
            abandonSnapshot(
                of: group,
                reason:
                    "the values that have changed since it began do not fit in memory or in the store",
                &replicas,
                &peers, &context)
            // BGSAVE may have asked for it. Nothing is applied during the next attempt, so that one succeeds.
            want(group)
        }
    }
}
