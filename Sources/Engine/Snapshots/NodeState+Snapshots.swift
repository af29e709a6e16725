internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Snapshot
internal import Store
internal import WAL

/// Writes snapshots of this node's replicas, and cuts the log that the snapshots replace.
///
/// A group's snapshot is due when its log has grown by a third of `wal-max-size` since the last
/// one, or when the whole log is near its limit and the group holds its oldest part. A node writes
/// one snapshot at a time, and so does each group: its leader decides which replica's turn it is.
/// Otherwise two of three replicas might be busy at once, and commands would have to wait for one
/// of them.
///
/// The log is cut to the snapshot *before* the newest. If the newest turns out to be damaged, the
/// older one and the log still restore the state. If the log has outgrown its limit, it is cut to
/// the newest instead, and older snapshots that no longer connect to the log are removed. So disk
/// use is bounded by the size of the data and the log of two snapshots' time.
extension NodeState {
    /// How often a replica asks its leader for its turn.
    private static let askInterval = Interval.seconds(1)
    /// A replica that has held the turn for this long is considered stuck.
    private static let turnTime = Interval.seconds(600)
    private static let retryTime = Interval.seconds(30)

    /// Runs at the end of each event loop turn: starts snapshots that are due and continues the
    /// current one.
    mutating func proceedSnapshots(now: ClockReading) {
        if snapshots.beginCheck(now: now.boot) {
            wal.findOldestHolder()
            for group in isLogPressed ? replicas.ids : replicas.awake {
                considerSnapshot(group, now: now)
                considerCompaction(group)
                if replicas[group].isWitness { askToCut(group, now: now) }
                checkTransfers(group, now: now)
            }
            snapshots.endExports(now: now.boot, isDiskTight: room.onDisk != .ample)
        }
        writeSnapshot()
    }

    /// Whether the log is near its limit or that of the disk. Then idle groups may have to make room, too.
    var isLogPressed: Bool {
        wal.heldBytes > configuration.walMaxSize / 4 * 3 || room.onDisk != .ample
    }

    /// Whether `proceedSnapshots` must look at the group even while the log has room.
    func hasSnapshotWork(_ group: GroupID) -> Bool {
        let older = snapshots.groups[group].durable.dropFirst().first?.id.index ?? 0
        return snapshots.groups[group].isInUse || snapshots.taking?.group == group || isDue(group)
            || older >= replicas[group].core.log.firstIndex
    }

    /// Handles BGSAVE: requests a snapshot of every group, each as soon as it is its turn. Returns
    /// false if snapshots are already being written or wanted.
    mutating func saveAll() -> Bool {
        guard !snapshots.isBusy else { return false }
        snapshots.wantAll()
        return true
    }

    // MARK: Beginning

    private func isDue(_ group: GroupID) -> Bool {
        let newest = snapshots.groups[group].newestIndex
        guard replicas[group].state.applied > newest else { return false }
        if replicas[group].loggedBytes >= configuration.walMaxSize / 3 { return true }
        if waitsToCut(group) { return false }
        if room.onDisk != .ample, wal.oldestHolder == group,
            newest == 0 || wal.firstIndex(of: group) > newest
        {
            // The disk is nearly full, and the log cannot be cut further without a new snapshot.
            // One is worth writing if it frees at least two segments.
            let segment = WALLimits.segmentBytes(forLogOf: configuration.walMaxSize)
            return wal.bytesHeld(by: group) >= 2 * segment
        }
        return wal.heldBytes > configuration.walMaxSize / 4 * 3
            && wal.oldestHolder == group
    }

    private mutating func considerSnapshot(_ group: GroupID, now: ClockReading) {
        if !snapshots.groups[group].isWanted, isDue(group) { snapshots.want(group) }
        guard snapshots.groups[group].isWanted, snapshots.taking == nil,
            now.boot >= snapshots.groups[group].retryAt, map != nil,
            standing.muteReason == nil,
            replicas[group].hasState, !shutdown.hasBegun, !splits.needLog(of: group)
        else { return }
        let newest = snapshots.groups[group].newestIndex
        guard replicas[group].state.applied > newest else {
            // Nothing was applied since the last snapshot. An inherited one stays wanted, so that
            // it is replaced as soon as something is.
            if !snapshots.groups[group].isInherited { endTurn(of: group) }
            return
        }
        guard !replicas[group].isRunningScript, hasTurn(group, now: now) else { return }
        beginSnapshot(group, now: now)
    }

    /// Whether this replica may write a snapshot now. Asks the leader if necessary.
    private mutating func hasTurn(_ group: GroupID, now: ClockReading) -> Bool {
        if peers.isEmpty || snapshots.groups[group].isGranted { return true }
        // An outline keeps nobody busy.
        if replicas[group].isWitness { return true }
        guard let leader = replicas[group].core.leader else { return false }
        if leader == id {
            guard snapshots.groups[group].holder == nil else { return false }
            snapshots.grant(group, to: id, now: now.boot)
            return true
        }
        if snapshots.mustAskForTurn(group, every: Self.askInterval, now: now.boot) {
            sendSnapshotTurn(.ask, group: group, to: leader)
        }
        return false
    }

    /// The header for a snapshot of the replica's state as it is now.
    func snapshotHeader(of group: GroupID) -> SnapshotHeader? {
        let index = replicas[group].state.applied
        guard let term = replicas[group].core.log.term(at: index), let map,
            let members = replicas[group].core.members(asOf: index)
        else { return nil }
        let id = SnapshotID(group: group, index: index, term: term)
        return SnapshotHeader(
            id: id, clusterHigh: map.clusterID.high, clusterLow: map.clusterID.low,
            members: members.since == 0 ? [] : members.encoded)
    }

    private mutating func beginSnapshot(_ group: GroupID, now: ClockReading) {
        guard let next = snapshots.groups[group].frozen ?? beginImage(of: group, now: now) else {
            return
        }
        snapshots.begin(next)
        log(.notice, "snapshot-begin id=\(next.id)")
    }

    private mutating func beginImage(of group: GroupID, now: ClockReading) -> SnapshotTaking? {
        guard let header = snapshotHeader(of: group) else { return nil }
        return SnapshotTaking(header, image: replicas[group].beginImage(), now: now.boot)
    }

    /// The replica has just applied a backup's mark. Its state of this moment becomes its next snapshot.
    mutating func freeze(_ group: GroupID, now: ClockReading) {
        abandonSnapshot(of: group, reason: "a backup needs a newer one")
        if let next = beginImage(of: group, now: now) { snapshots.freeze(next) }
    }

    /// Turns a slice of the image into chunks for the host. The slice grows with what the group has
    /// logged since the last one: otherwise the log could grow faster than the snapshot, without
    /// bound.
    private mutating func writeSnapshot() {
        guard let taking = snapshots.taking else { return }
        let group = taking.group
        let grown = taking.growth(to: replicas[group].loggedBytes)
        var budget = min(
            max(limits.snapshotBytesPerTurn, EngineLimits.snapshotBytesPerLogged * grown),
            EngineLimits.snapshotBytesPerTurnMax)
        while budget > 0, taking.hasRoom {
            let before = taking.stream.count
            let slice = min(budget, SnapshotLimits.chunkBytes)
            let isOver = replicas[group].continueImage(
                &taking.image, into: &taking.stream, budget: slice)
            budget -= max(taking.stream.count - before, 1024)
            snapshots.giveChunks(isOver: isOver)
        }
    }

    /// Whether the group's writes must wait for its snapshot: since the snapshot began, the log has
    /// grown by more than `wal-max-size` plus half of the bytes written so far.
    ///
    /// The log reaches back to the start of the previous snapshot. This limit keeps it shorter than
    /// the data plus twice `wal-max-size`, however slowly snapshots are written.
    func outrunsSnapshot(_ group: GroupID) -> Bool {
        guard let taking = snapshots.taking, taking.group == group else { return false }
        let written = taking.given * SnapshotLimits.chunkBytes
        return replicas[group].loggedBytes > configuration.walMaxSize + written / 2
    }

    // MARK: Ending

    /// Ends this replica's turn to write a snapshot, or its wish for one.
    private mutating func endTurn(of group: GroupID) {
        guard snapshots.endTurn(of: group, at: id) else { return }
        if let leader = replicas[group].core.leader, leader != id {
            sendSnapshotTurn(.done, group: group, to: leader)
        }
    }

    /// Abandons the group's snapshot if one is being written, and frees what the keyspace kept for
    /// it.
    mutating func abandonSnapshot(of group: GroupID, reason: String) {
        snapshots.forgetMark(of: group)
        if snapshots.thaw(group) { replicas[group].abandonImage() }
        guard let taking = snapshots.taking, taking.group == group else { return }
        replicas[group].abandonImage()
        snapshots.abandonTaking()
        log(.notice, "snapshot-abandoned id=\(taking.id) reason=\"\(reason)\"")
        endTurn(of: group)
    }

    /// Handles a snapshot that is now durable. It is this replica's own, or one from a leader, or
    /// one that was given up when the host already had all of it. The last kind does not match any
    /// state of this replica, so it is removed before the next start can find it.
    mutating func snapshotDurable(_ summary: SnapshotSummary, now: ClockReading) {
        let id = summary.id
        let group = id.group
        guard replicas.contains(group) else { return }
        if snapshots.taking?.id == id {
            snapshotTaken(summary, now: now)
        } else if snapshots.groups[group].receiving?.id == id {
            snapshotArrived(summary, now: now)
        } else if !snapshots.groups[group].holds(id) {
            log(.notice, "snapshot-dropped id=\(id) reason=\"it was given up\"")
            snapshots.discardGivenUp(id)
        }
    }

    /// Handles a snapshot of this replica's own that is now durable.
    mutating func snapshotTaken(_ summary: SnapshotSummary, now: ClockReading) {
        guard let taking = snapshots.taking, taking.id == summary.id else { return }
        snapshots.taken(summary, now: now)
        log(
            .notice,
            "snapshot-durable id=\(summary.id) bytes=\(summary.rawBytes) file=\(summary.fileBytes) ms=\(snapshots.lastDuration.milliseconds) checksum=\(summary.rawChecksum)"
        )
        snapshots.keep(summary)
        splits.isSaved(taking.group)
        endTurn(of: taking.group)
        considerCompaction(taking.group)
    }

    mutating func snapshotFailed(_ id: SnapshotID, _ reason: String, now: ClockReading) {
        guard let taking = snapshots.taking, taking.id == id else {
            receivingFailed(id, reason, now: now)
            return
        }
        let group = taking.group
        replicas[group].abandonImage()
        snapshots.takingFailed(retryAt: now.boot + Self.retryTime)
        log(.warning, "snapshot-failed id=\(id) reason=\"\(reason)\"")
        endTurn(of: group)
    }

    // MARK: The log

    /// Cuts the group's log as far as snapshots cover it and no connected follower needs it.
    mutating func considerCompaction(_ group: GroupID) {
        // It must ask first: see `NodeState+WitnessLog.swift`.
        if replicas[group].isWitness { return }
        let durable = snapshots.groups[group].durable
        guard let newest = durable.first?.id, replicas[group].hasState else { return }
        wal.findOldestHolder()
        var target = durable.count > 1 ? durable[1].id.index : 0
        // A log beyond its limit is cut to the newest snapshot. If that is damaged, the peers have
        // the state.
        let isLong = wal.heldBytes > configuration.walMaxSize
        let isIdle =
            wal.heldBytes > configuration.walMaxSize / 4 * 3
            && wal.oldestHolder == group
            && replicas[group].state.applied == newest.index
        // The same applies when the disk is nearly full.
        let isTight = room.onDisk != .ample
        if isLong || isIdle || isTight { target = newest.index }
        if replicas[group].isLeader {
            for follower in replicas[group].core.followers
            where peers.isLinked(follower.id) {
                if let sending = snapshots.groups[group].sending.first(where: {
                    $0.peer == follower.id
                }) {
                    // Keep the log after the snapshot that is being sent. Otherwise the follower
                    // would need another snapshot after this one, and so on. The larger the file,
                    // the longer it takes to send, and the longer the log may become meanwhile.
                    if wal.heldBytes < 2 * configuration.walMaxSize + sending.fileBytes {
                        target = min(target, sending.id.index)
                    }
                } else if !isLong, !isTight, follower.state == .replicate {
                    target = min(target, follower.match)
                }
            }
        }
        if isTight { dropUseless(group) }
        guard target >= replicas[group].core.log.firstIndex,
            target <= replicas[group].state.applied,
            target > 0
        else { return }
        cutLog(of: group, after: target)
    }

    mutating func cutLog(of group: GroupID, after target: LogIndex) {
        replicas[group].compact(upTo: target)
        snapshots.logCut(group, after: target)
        log(
            .notice,
            "log-cut group=\(group) after=\(target) held=\(wal.heldBytes)")
        snapshots.dropOld(of: group, before: replicas[group].core.log.firstIndex)
    }

    /// Removes older snapshots that no longer connect to the log on disk: no state can be restored
    /// from them.
    private mutating func dropUseless(_ group: GroupID) {
        let first = wal.firstIndex(of: group)
        for old in snapshots.groups[group].durable.dropFirst()
        where old.id.index + 1 < first
            && !snapshots.groups[group].isSending(old.id)
        {
            log(.notice, "snapshot-dropped id=\(old.id) reason=\"the disk is full\"")
            snapshots.discard(old.id)
        }
        // Unreadable ones are not needed: this process has read or written the newest.
        snapshots.dropUnread(group)
    }

    /// The follower that lags most in the group that holds the log's oldest part. Nil if none lags,
    /// or if this node does not lead that group.
    var slowestFollower: NodeID? {
        guard let holder = wal.oldestHolder,
            let group = replicas.ids.first(where: { $0 == holder })
        else { return nil }
        let followers = replicas[group].core.followers
        guard let last = followers.min(by: { $0.match < $1.match }),
            last.match < replicas[group].core.commit
        else { return nil }
        return last.id
    }

    // MARK: Whose turn it is

    private mutating func sendSnapshotTurn(_ turn: SnapshotTurn, group: GroupID, to peer: NodeID) {
        peers.links.send(.snapshotTurn, of: group, to: peer) { turn.encode(into: &$0) }
    }

    mutating func receiveSnapshotTurn(
        _ reader: inout ByteReader, group: GroupID, from peer: NodeID, now: ClockReading
    ) throws(DecodeError) {
        switch try SnapshotTurn(from: &reader) {
        case .ask:
            guard replicas[group].isLeader else { return }
            if let holder = snapshots.groups[group].holder, holder.node != peer,
                holder.since + Self.turnTime > now.boot,
                holder.node == id || peers.isLinked(holder.node)
            {
                return
            }
            snapshots.grant(group, to: peer, now: now.boot)
            sendSnapshotTurn(.grant, group: group, to: peer)
        case .grant:
            // The grant is late: the snapshot is no longer wanted, or there is another leader.
            guard snapshots.groups[group].isWanted, replicas[group].core.leader == peer else {
                sendSnapshotTurn(.done, group: group, to: peer)
                return
            }
            snapshots.granted(group)
        case .done:
            snapshots.endGrant(group, of: peer)
        }
    }
}
