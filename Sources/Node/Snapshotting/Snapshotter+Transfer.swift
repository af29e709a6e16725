public import Bytes
internal import Cluster
internal import Commands
public import NodeCore
public import NodeWAL
internal import PeerProtocol
public import Peers
internal import Planning
public import Raft
internal import Replication
internal import Settings
internal import Slots
internal import Snapshot
internal import Store

/// Sends snapshots from a leader to followers that need entries which its log no longer has.
///
///     leader                                        follower
///       snapshotPiece, offset 0            ->         starts, or continues what it already has
///                                          <-         snapshotProgress wants(offset)
///       pieces, up to a window             ->         passes them to the host, in order
///                                          <-         wants(what the host has written)
///       the last piece                     ->         the host verifies and syncs the file;
///                                                     the core installs it; the state is loaded
///                                          <-         installed
///
/// Pieces have the link's lowest priority, so they delay neither consensus nor clients. If the link
/// breaks, the transfer ends. When it starts again, the follower says how much it has. Transfers that only move a
/// replica share the node's `MoveBudget`.
///
/// A follower that is far behind gets a snapshot even if the WAL has its entries. An index of each group's records would make
/// reading them cheap, but would cost memory for each entry and a disk read for each record.
extension Snapshotter {
    /// How long to wait before resending a snapshot to a follower that had no space for it.
    static let snapshotRetryTime = Interval.seconds(10)

    /// A transfer is abandoned when the follower has been silent for this long.
    private static let silenceTime = Interval.seconds(30)

    /// From this round trip on the fixed window would allow less than 100 MB a second.
    private static let distantRoundTrip = Interval.milliseconds(10)

    // MARK: At the leader

    /// Starts to send the newest snapshot to a follower.
    public mutating func beginSending(
        _ group: GroupID, to peer: NodeID, mayDelegate: Bool = true,
        _ replicas: inout LocalReplicas, _ wal: borrowing NodeLog, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        stopSending(group, to: peer)
        if let at = peers.index(of: peer), peers[at].snapshotRetryAt > context.now.boot {
            // The follower's disk was too full for the last snapshot.
            replicas[group].core.snapshotFailed(at: peer)
            return
        }
        if replicas[group].core.witnesses.contains(peer) {
            return sendOutline(of: group, to: peer, &replicas, &peers, &context)
        }
        if replicas[group].isWitness {
            return refuseSnapshot(of: group, to: peer, &replicas, &context)
        }
        let floor = replicas[group].core.snapshotFloor(of: peer)
        guard let stored = groups[group].durable.first, stored.id.index >= floor,
            !groups[group].isInherited
        else {
            // The newest snapshot ends before `floor`, or is inherited. A new one is worth writing
            // only if it reaches `floor`: a shorter one would be useless too, and written again and
            // again.
            if replicas[group].state.applied >= floor { want(group) }
            replicas[group].core.snapshotFailed(at: peer)
            return
        }
        if awaitsSnapshot(of: group, for: peer, lacking: 1, replicas, wal, peers, context) {
            return replicas[group].core.snapshotFailed(at: peer)
        }
        if mayDelegate, delegate(stored, for: peer, replicas, &context) { return }
        sendFile(stored, to: peer, replicas, peers, &context)
    }

    /// Starts to send one of this node's files.
    mutating func sendFile(
        _ stored: StoredSnapshot, to peer: NodeID, _ replicas: borrowing LocalReplicas,
        _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        let trip = context.liveness.roundTrip(to: peer) ?? Interval(nanoseconds: 0)
        let isDistant = trip >= Self.distantRoundTrip || remoteRegion(of: peer, context) != nil
        context.log(.notice, "snapshot-send id=\(stored.id) peer=\(context.name(of: peer))")
        send(
            stored, to: peer, leaderTerm: replicas[stored.id.group].core.term,
            pieceBytes: context.limits.snapshotPieceBytes, isDistant: isDistant,
            now: context.now.boot)
        throttleTransfers(replicas, peers, context)
    }

    /// Ends transfers of a large snapshot that is no longer the newest, if its space is needed. A leader continues with the newest
    /// at once, which puts off the next snapshot.
    mutating func restartOutdatedTransfers(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog,
        _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard let newest = groups[group].durable.first else { return }
        for sending in groups[group].sending
        where sending.id < newest.id && sending.delegation == nil && sending.isLarge(context)
            && !keepsLog(for: sending, wal, context)
        {
            stopSending(group, to: sending.peer)
            if replicas[group].isLeader, sending.leaderTerm == replicas[group].core.term {
                sendFile(newest, to: sending.peer, replicas, peers, &context)
            }
        }
    }

    /// Refills the budget of `replica-move-rate`, decides anew which transfers it limits, and continues those that wait.
    mutating func throttleTransfers(
        _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) {
        let rate = context.configuration.replicaMoveRate
        let now = context.now.boot
        moveBudget.refill(rate: rate, now: now)
        let senders = replicas.active.filter { !groups[$0].sending.isEmpty }
        guard !senders.isEmpty, let map = context.map else { return }
        let down = downNodesIfLimited(map, peers, context)
        for group in senders {
            for (at, sending) in groups[group].sending.enumerated() {
                // Once there is a newer snapshot, the writes are outrunning the move: its file and its log will soon be
                // dropped, and it would start over for ever. A large file's successor is put off, so then it is enough that one is due.
                let isOverdue =
                    sending.isLarge(context)
                    && replicas[group].applier.loggedBytes
                        > max(context.walBytesMax / 3, growthBytes)
                let isThrottled =
                    !isOverdue && sending.id.index >= groups[group].newestIndex
                    && down.map { isMereMove(of: group, to: sending.peer, map, down: $0, replicas) }
                        == true
                resume(group, at, isThrottled: isThrottled, context.limits, now: now)
            }
        }
    }

    /// Applies `replica-move-rate` to this turn's appends. A move needs no snapshot while the log is complete.
    public mutating func throttleBacklogs(
        of group: GroupID, _ replicas: inout LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) {
        for learner in replicas[group].core.members.learners {
            moveBudget.charge(replicas[group].core.takeThrottledBytes(of: learner))
            guard replicas[group].core.isSendingBacklog(to: learner), let map = context.map,
                let down = downNodesIfLimited(map, peers, context),
                isMereMove(of: group, to: learner, map, down: down, replicas)
            else { continue }
            replicas[group].core.throttle(learner, toBytes: moveBudget.allowance)
        }
    }

    /// The members without a link; nil if no move is throttled now.
    private func downNodesIfLimited(
        _ map: ClusterMap, _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Set<UInt16>? {
        guard context.configuration.replicaMoveRate > 0 else { return nil }
        var down: Set<UInt16> = []
        for member in map.members where member.id != context.id.raw {
            if !peers.isLinked(NodeID(member.id)) { down.insert(member.id) }
        }
        // A node takes part in few moves at a time, so a slow one would hold up a repair.
        return PlacementPlanner.awaitsRepair(map, down: down) ? nil : down
    }

    /// Whether a group has its full redundancy without the replica on `peer`.
    private func isMereMove(
        of group: GroupID, to peer: NodeID, _ map: ClusterMap, down: Set<UInt16>,
        _ replicas: borrowing LocalReplicas
    ) -> Bool {
        guard let target = map.placement(of: group.raw)?.target else { return false }
        let voters = replicas[group].core.members.voters.map(\.raw)
        return !voters.contains(peer.raw) && voters.count >= target.count
            && !voters.contains { down.contains($0) || map.sharesMachine($0, with: voters) }
    }

    /// Sends a piece that the host has read to all followers that are waiting for it.
    mutating func snapshotRead(
        _ id: SnapshotID, offset: Int, _ bytes: SharedBytes?, _ replicas: inout LocalReplicas,
        _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        guard let group = group(of: id, replicas) else { return }
        guard let bytes else {
            for sending in groups[group].sending where sending.id == id {
                replicas[group].core.snapshotFailed(at: sending.peer)
            }
            stopSending(id)
            return
        }
        // Longer pieces are read for clients (`SnapshotExports`) and do not fit in a frame.
        guard bytes.count <= context.limits.snapshotPieceBytes else { return }
        for (at, sending) in groups[group].sending.enumerated() where sending.id == id {
            guard let unsent = takeUnsent(group, at, of: offset..<offset + bytes.count)
            else { continue }
            let part = (unsent.lowerBound - offset)..<(unsent.upperBound - offset)
            let header = SnapshotFrameHeader(
                group: group.raw, leaderTerm: sending.leaderTerm, index: id.index,
                term: id.term)
            let kind: PeerFrameKind = sending.lease == nil ? .snapshotPiece : .delegatedPiece
            peers.send(kind, to: sending.peer, in: .bulk) {
                SnapshotPieceFrame.encode(
                    header, fileBytes: sending.fileBytes, offset: unsent.lowerBound,
                    piece: bytes.span.extracting(part),
                    into: &$0)
            }
        }
    }

    public mutating func receiveSnapshotProgress(
        _ reader: inout ByteReader, from peer: NodeID, _ replicas: inout LocalReplicas,
        _ peers: inout Peers, _ context: inout NodeContext
    ) throws(DecodeError) {
        let progress = try SnapshotProgressFrame(from: &reader)
        let group = GroupID(progress.header.group)
        guard replicas.contains(group),
            let at = groups[group].sending.firstIndex(where: { $0.peer == peer }),
            groups[group].sending[at].id == id(of: progress.header),
            groups[group].sending[at].delegation == nil,
            groups[group].sending[at].leaderTerm == progress.header.leaderTerm
        else { return }
        heard(group, at, now: context.now.boot)
        switch progress.status {
        case .wants, .rewinds:
            // There is no file to read more from.
            if groups[group].sending[at].isOutline { return }
            guard let offset = Int(exactly: progress.offset),
                offset <= groups[group].sending[at].fileBytes
            else { throw .invalid("snapshot offset") }
            acknowledged(
                group, at, upTo: offset, isRewind: progress.status == .rewinds, context.limits,
                now: context.now.boot)
        case .installed:
            let sending = groups[group].sending[at]
            sent(group, to: peer)
            context.log(.notice, "snapshot-sent id=\(sending.id) peer=\(context.name(of: peer))")
            if let lease = sending.lease {
                return tell(.installed(progress.offset), of: sending, to: lease.leader, &peers)
            }
            replicas[group].snapshotInstalled(
                at: peer, index: progress.offset, now: context.now.boot)
        case .failed:
            stopSending(group, to: peer)
            replicas[group].core.snapshotFailed(at: peer)
            if let at = peers.index(of: peer) {
                peers.failedToStore(at, retryAt: context.now.boot + Self.snapshotRetryTime)
            }
        }
    }

    /// Abandons transfers whose follower is silent, that began in an earlier term, or whose lease has expired.
    mutating func checkTransfers(
        _ group: GroupID, _ replicas: inout LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) {
        let term = replicas[group].core.term
        let leads = replicas[group].core.isLeader
        let now = context.now.boot
        if !leads { endGrant(group) }
        if let holder = groups[group].holder, holder.node != context.id,
            !peers.isLinked(holder.node)
        {
            endGrant(group)
        }
        for sending in groups[group].sending {
            let isEntitled = sending.lease.map { now < $0.until } ?? leads
            let isMine = isEntitled && sending.leaderTerm == term
            let timeout = sending.isOutline ? Self.outlineSilenceTime : Self.silenceTime
            guard !isMine || sending.heardAt + timeout <= now else { continue }
            stopSending(group, to: sending.peer)
            if isMine { replicas[group].core.snapshotFailed(at: sending.peer) }
        }
    }

    /// Ends transfers to a peer whose link is gone. They start again when it is back.
    public mutating func stopSending(to peer: NodeID) {
        for group in groups.ids { stopSending(group, to: peer) }
    }

    // MARK: At the follower

    public mutating func receiveSnapshotPiece(
        _ reader: inout ByteReader, from peer: NodeID, isDelegated: Bool,
        _ replicas: borrowing LocalReplicas, _ peers: inout Peers, _ context: inout NodeContext
    ) throws(DecodeError) {
        let piece = try SnapshotPieceFrame(from: &reader)
        let group = GroupID(piece.header.group)
        // While the replica asks for votes it knows no leader. The term is enough: only its leader sends snapshots, and
        // the leader would mistake a dropped piece for a slow one.
        let id = id(of: piece.header)
        guard replicas.contains(group), isDelegated || replicas[group].core.leader ?? peer == peer,
            replicas[group].core.term == piece.header.leaderTerm
        else { return }
        guard !unsaved.needLog(of: group) || replicas[group].lacksState else {
            return tell(.failed, id, leaderTerm: piece.header.leaderTerm, to: peer, &peers)
        }
        if !replicas[group].lacksState, replicas[group].core.commit >= id.index {
            tellInstalled(id, leaderTerm: piece.header.leaderTerm, to: peer, replicas, &peers)
            return
        }
        // The snapshot is already durable here and being loaded.
        if groups[group].holds(id) { return }
        if isDelegated, !admitsDelegate(peer, of: group, isFirstPiece: piece.offset == 0, replicas)
        {
            return tell(.failed, id, leaderTerm: piece.header.leaderTerm, to: peer, &peers)
        }
        let isNew = receive(
            id, fileBytes: piece.fileBytes, from: peer, leaderTerm: piece.header.leaderTerm,
            isDelegated: isDelegated)
        if isNew { context.log(.notice, "snapshot-receive id=\(id) bytes=\(piece.fileBytes)") }
        let have = groups[group].receiving?.have ?? 0
        // After a restart of the transfer, the pieces may have other boundaries.
        let (known, count) = (have - piece.offset, piece.bytes.count)
        guard known == 0 || (0..<count).contains(known) else {
            // Offset 0 means that the leader has restarted the transfer: tell it where to continue. Other pieces were
            // sent before the restart, or after a piece that the host dropped.
            guard piece.offset == 0 else { return }
            tell(.wants, id, leaderTerm: piece.header.leaderTerm, to: peer, offset: have, &peers)
            return
        }
        take(piece.bytes.extracting(known..<count), of: id, at: have)
    }

    /// Reports to the leader how much the host has written.
    mutating func snapshotReceived(
        _ id: SnapshotID, upTo offset: Int, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers
    ) {
        guard let group = group(of: id, replicas), let receiving = groups[group].receiving,
            receiving.id == id
        else { return }
        // The report may be about another sender's file of the same name, which was abandoned.
        guard offset <= receiving.have else { return }
        let isBehind = received(id, upTo: offset)
        tell(
            isBehind ? .rewinds : .wants, id, leaderTerm: receiving.leaderTerm, to: receiving.from,
            offset: offset, &peers)
    }

    mutating func receivingFailed(
        _ id: SnapshotID, _ reason: String, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard let group = group(of: id, replicas), let receiving = groups[group].receiving,
            receiving.id == id
        else { return }
        endReceiving(group)
        context.log(.warning, "snapshot-receive-failed id=\(id) reason=\"\(reason)\"")
        tell(.failed, id, leaderTerm: receiving.leaderTerm, to: receiving.from, &peers)
    }

    /// Installs a snapshot from the leader, which is now complete and durable, as this replica's
    /// state.
    mutating func snapshotArrived(
        _ summary: SnapshotSummary, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        let id = summary.id
        guard let group = group(of: id, replicas), let receiving = groups[group].receiving,
            receiving.id == id
        else { return }
        endReceiving(group)
        keep(summary)
        unsaved.remove(group)
        let isNew = replicas[group].install(
            index: id.index, term: id.term, members: members(in: summary.header, &context),
            context.moment)
        if isNew {
            installed()
            // Unreadable snapshots are of the previous state, which may have had another history.
            dropUnread(group)
            beginLoading(
                StoredSnapshot(summary), into: group, isAtStart: false, &replicas, &peers, &context)
            // A learner would be promoted during the load. If all voters are replaced, none could then serve.
            if summary.rawBytes > context.limits.longLoadBytes,
                !replicas[group].core.members.isVoter(context.id),
                context.map?.placement(of: group.raw)?.voters.contains(context.id.raw) != true
            {
                let load = groups[group].loading
                load?.unconfirmed = receiving
                return
            }
        }
        tellInstalled(id, leaderTerm: receiving.leaderTerm, to: receiving.from, replicas, &peers)
    }

    /// Keeps the transfer of a snapshot alive while a learner loads it, and completes it afterwards.
    func reportLoad(
        _ load: SnapshotLoad, isComplete: Bool, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers
    ) {
        guard let transfer = load.unconfirmed else { return }
        if isComplete {
            tellInstalled(
                load.id, leaderTerm: transfer.leaderTerm, to: transfer.from, replicas, &peers)
        } else {
            tell(
                .wants, load.id, leaderTerm: transfer.leaderTerm, to: transfer.from,
                offset: transfer.fileBytes, &peers)
        }
    }

    /// Tells the leader that the snapshot is installed, even if it was not needed. The leader
    /// continues after the last entry committed here.
    private func tellInstalled(
        _ id: SnapshotID, leaderTerm: Term, to peer: NodeID, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers
    ) {
        tell(
            .installed, id, leaderTerm: leaderTerm, to: peer,
            offset: Int(replicas[id.group].core.commit), &peers)
    }

    /// Handles a snapshot file that turned out to be damaged while it was received or read.
    mutating func snapshotDamaged(
        _ id: SnapshotID, _ reason: String, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard let group = group(of: id, replicas) else { return }
        if groups[group].receiving?.id == id {
            receivingFailed(id, reason, replicas, &peers, &context)
            return
        }
        context.log(.warning, "snapshot-damaged id=\(id) reason=\"\(reason)\"")
        discard(id)
        want(group)
    }

    // MARK: Helpers

    /// A peer's region; nil if it has none, or that of this node.
    func remoteRegion(of peer: NodeID, _ context: borrowing NodeContext) -> String? {
        let region = context.cluster.hello(of: peer)?.region ?? ""
        if region == context.configuration.region { return nil }
        return region.isEmpty ? nil : region
    }

    private func group(of id: SnapshotID, _ replicas: borrowing LocalReplicas) -> GroupID? {
        replicas.contains(id.group) ? id.group : nil
    }

    private func id(of header: SnapshotFrameHeader) -> SnapshotID {
        SnapshotID(group: GroupID(header.group), index: header.index, term: header.term)
    }

    private func tell(
        _ status: SnapshotProgressFrame.Status, _ id: SnapshotID, leaderTerm: Term, to peer: NodeID,
        offset: Int = 0, _ peers: inout Peers
    ) {
        let header = SnapshotFrameHeader(
            group: id.group.raw, leaderTerm: leaderTerm, index: id.index, term: id.term)
        peers.send(.snapshotProgress, to: peer) {
            SnapshotProgressFrame(header, status, offset: UInt64(offset)).encode(into: &$0)
        }
    }
}

/// Chooses between the log and a snapshot for a follower that is new or far behind.
///
/// All groups share the log, so reading one group's old entries means reading every other group's too. A node that gets
/// forty groups would have the whole log read forty times. So a leader sends a snapshot if that is much smaller than
/// the log that it saves, and writes a new one if necessary. It also does so if the log, which is sized for the leader's disk,
/// would fill the follower's.
extension Snapshotter {
    /// Bytes of log that cost about as much to read as a byte of keys costs to write, send and load.
    private static let logBytesPerKeyByte = 8

    /// Whether the follower gets a snapshot instead of these entries, now or when it is written.
    public mutating func replaces(
        _ fetch: LogFetch, of group: GroupID, for peer: NodeID, _ replicas: inout LocalReplicas,
        _ wal: borrowing NodeLog, _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Bool {
        if awaitsSnapshot(of: group, for: peer, lacking: fetch.from, replicas, wal, peers, context)
        {
            return true
        }
        let newest = groups[group].newestIndex
        guard
            isSnapshotCheaper(
                than: fetch.from, upTo: newest, of: group, for: peer, replicas, wal, peers, context)
        else { return false }
        replicas[group].core.preferSnapshot(for: peer, upTo: newest)
        return true
    }

    /// Asks for a new snapshot if one would be cheaper than the log for a follower that lacks the entries from `first`
    /// on. Returns whether to wait for it.
    mutating func awaitsSnapshot(
        of group: GroupID, for peer: NodeID, lacking first: LogIndex,
        _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        let uncovered = max(first, groups[group].newestIndex + 1)
        guard context.capacity.onDisk == .ample, replicas[group].core.committedInTerm,
            !replicas[group].state.isRetired,
            isSnapshotCheaper(
                than: uncovered, upTo: replicas[group].state.applied, of: group, for: peer,
                replicas, wal, peers,
                context)
        else { return false }
        return wantSoon(group, now: context.now.boot)
    }

    private func isSnapshotCheaper(
        than first: LogIndex, upTo last: LogIndex, of group: GroupID, for peer: NodeID,
        _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        guard !groups[group].isInherited,
            // What a witness has in its log may be the only other copy.
            !replicas[group].isWitness, !replicas[group].core.witnesses.contains(peer),
            let at = peers.index(of: peer), peers[at].space == .ample,
            peers[at].prefersLogUntil <= context.now.boot
        else { return false }
        if first <= last, let diskBytes = peers[at].hello?.diskBytes, diskBytes > 0 {
            var theirs = growth
            theirs.diskBytes = diskBytes
            if wal.bytes(from: first, of: group) > theirs.backlogBytesMax { return true }
        }
        let logBytes = wal.distance(
            from: first, to: min(last, replicas[group].core.log.firstInMemory - 1), of: group)
        guard replicas.ids.data.count > 1, logBytes > context.walBytesMax / 64 else { return false }
        var keyBytes = 0
        for block in 0..<HashSlot.count / HashSlot.perBlock {
            keyBytes += replicas[group].state.context.keyspace.bytes(inBlock: block)
        }
        return logBytes > Self.logBytesPerKeyByte * keyBytes
    }
}

/// Snapshots to and from witnesses. A witness that has fallen behind the leader's log gets a file with only the outline
/// of the state, made in memory and sent as a single piece. So it needs no space for the keys, not even for a moment.
extension Snapshotter {
    /// The piece or its reply counts as lost after this time.
    static let outlineSilenceTime = Interval.seconds(3)

    mutating func sendOutline(
        of group: GroupID, to peer: NodeID, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        invariant(context.map?.isWitness(peer.raw) == true, "an outline for a node with keys")
        guard replicas[group].hasState,
            replicas[group].state.applied >= max(1, replicas[group].core.snapshotFloor(of: peer)),
            let header = snapshotHeader(of: group, replicas, context)
        else { return replicas[group].core.snapshotFailed(at: peer) }
        let outline = replicas[group].state.outline()
        var file = ByteBuffer()
        var writer = SnapshotFileWriter(header, into: &file)
        writer.append(outline.readable, to: &file)
        let stored = StoredSnapshot(writer.finish(into: &file))
        let frame = SnapshotFrameHeader(
            group: group.raw, leaderTerm: replicas[group].core.term, index: stored.id.index,
            term: stored.id.term)
        context.log(.notice, "outline-send id=\(stored.id) peer=\(context.name(of: peer))")
        sendOutline(stored, to: peer, leaderTerm: frame.leaderTerm, now: context.now.boot)
        peers.send(.snapshotPiece, to: peer) {
            SnapshotPieceFrame.encode(
                frame, fileBytes: stored.fileBytes, offset: 0, piece: file.readable, into: &$0)
        }
    }

    /// Handles a data node that needs entries older than this witness's log. It must wait for another data node's
    /// snapshot.
    mutating func refuseSnapshot(
        of group: GroupID, to peer: NodeID, _ replicas: inout LocalReplicas,
        _ context: inout NodeContext
    ) {
        replicas[group].core.snapshotFailed(at: peer)
        guard isFirstRefusal(group, in: replicas[group].core.term) else { return }
        context.log(
            .warning,
            "witness-cannot-help group=\(group) peer=\(context.name(of: peer)) effect=\"it waits for a snapshot from a node with keys\""
        )
    }
}
