internal import Bytes
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Snapshot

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
/// breaks, the transfer ends. When it starts again, the follower says how much it has.
extension NodeState {
    /// A transfer is given up when the follower has been silent for this long.
    private static let silenceTime = Interval.seconds(30)

    // MARK: At the leader

    /// Starts to send the newest snapshot to a follower.
    mutating func beginSending(_ group: GroupID, to peer: NodeID, now: ClockReading) {
        snapshots.stopSending(group, to: peer)
        if let at = peers.index(of: peer), peers[at].snapshotRetryAt > now.boot {
            // The follower's disk was too full for the last snapshot.
            replicas[group].snapshotFailed(at: peer)
            return
        }
        if replicas[group].core.witnesses.contains(peer) {
            return sendOutline(of: group, to: peer, now: now)
        }
        if replicas[group].isWitness { return refuseSnapshot(of: group, to: peer) }
        let floor = replicas[group].core.snapshotFloor(of: peer)
        guard let stored = snapshots.groups[group].durable.first, stored.id.index >= floor,
            !snapshots.groups[group].isInherited
        else {
            // The newest snapshot ends before `floor`, or is inherited. A new one is worth writing
            // only if it reaches `floor`: a shorter one would be useless too, and written again and
            // again.
            if replicas[group].state.applied >= floor { snapshots.want(group) }
            replicas[group].snapshotFailed(at: peer)
            return
        }
        if awaitsSnapshot(of: group, for: peer, lacking: 1, now: now) {
            return replicas[group].snapshotFailed(at: peer)
        }
        log(.notice, "snapshot-send id=\(stored.id) peer=\(name(of: peer))")
        snapshots.send(
            stored, to: peer, leaderTerm: replicas[group].core.term,
            pieceBytes: limits.snapshotPieceBytes, now: now.boot)
    }

    /// Sends a piece that the host has read to all followers that are waiting for it.
    mutating func snapshotRead(
        _ id: SnapshotID, offset: Int, _ bytes: SharedBytes?, now: ClockReading
    ) {
        guard let group = group(of: id) else { return }
        guard let bytes else {
            for sending in snapshots.groups[group].sending where sending.id == id {
                replicas[group].snapshotFailed(at: sending.peer)
            }
            snapshots.stopSending(id)
            return
        }
        // Longer pieces are read for clients (`SnapshotExports`) and do not fit in a frame.
        guard bytes.count <= limits.snapshotPieceBytes else { return }
        for sending in snapshots.groups[group].sending where sending.id == id {
            guard let link = peers.links.index(to: sending.peer), offset < sending.asked,
                offset >= sending.acknowledged, !sending.isOutline
            else { continue }
            let header = SnapshotFrameHeader(
                group: group.raw, leaderTerm: sending.leaderTerm, index: id.index,
                term: id.term)
            peers.links[link].pieces.open(.snapshotPiece)
            SnapshotPieceFrame.encode(
                header, fileBytes: sending.fileBytes, offset: offset, piece: bytes.span,
                into: &peers.links[link].pieces.bytes)
            peers.links[link].pieces.close()
            peers.links.markFlushing(link)
        }
    }

    mutating func receiveSnapshotProgress(
        _ reader: inout ByteReader, from peer: NodeID, now: ClockReading
    ) throws(DecodeError) {
        let progress = try SnapshotProgressFrame(from: &reader)
        let group = GroupID(progress.header.group)
        guard replicas.contains(group),
            let at = snapshots.groups[group].sending.firstIndex(where: { $0.peer == peer }),
            snapshots.groups[group].sending[at].id == id(of: progress.header),
            snapshots.groups[group].sending[at].leaderTerm == progress.header.leaderTerm
        else { return }
        snapshots.heard(group, at, now: now.boot)
        switch progress.status {
        case .wants, .rewinds:
            // There is no file to read more from.
            if snapshots.groups[group].sending[at].isOutline { return }
            guard let offset = Int(exactly: progress.offset),
                offset <= snapshots.groups[group].sending[at].fileBytes
            else { throw .invalid("snapshot offset") }
            snapshots.acknowledged(
                group, at, upTo: offset, isRewind: progress.status == .rewinds, limits)
        case .installed:
            let id = snapshots.groups[group].sending[at].id
            snapshots.sent(group, to: peer)
            log(.notice, "snapshot-sent id=\(id) peer=\(name(of: peer))")
            replicas[group].snapshotInstalled(at: peer, index: progress.offset, now: now.boot)
        case .failed:
            snapshots.stopSending(group, to: peer)
            replicas[group].snapshotFailed(at: peer)
            if let at = peers.index(of: peer) {
                peers.failedToStore(at, retryAt: now.boot + Self.snapshotRetryTime)
            }
        }
    }

    /// Gives up transfers whose follower is silent, and those that an earlier leadership started.
    mutating func checkTransfers(_ group: GroupID, now: ClockReading) {
        let term = replicas[group].core.term
        let leads = replicas[group].core.isLeader
        if !leads { snapshots.endGrant(group) }
        if let holder = snapshots.groups[group].holder, holder.node != id,
            !peers.isLinked(holder.node)
        {
            snapshots.endGrant(group)
        }
        for sending in snapshots.groups[group].sending {
            let isMine = leads && sending.leaderTerm == term
            let patience = sending.isOutline ? Self.outlineSilenceTime : Self.silenceTime
            guard !isMine || sending.heardAt + patience <= now.boot else { continue }
            snapshots.stopSending(group, to: sending.peer)
            if isMine { replicas[group].snapshotFailed(at: sending.peer) }
        }
    }

    /// Ends transfers to a peer whose link is gone. They start again when it is back.
    mutating func stopSending(to peer: NodeID) {
        for group in snapshots.groups.ids { snapshots.stopSending(group, to: peer) }
    }

    // MARK: At the follower

    mutating func receiveSnapshotPiece(
        _ reader: inout ByteReader, from peer: NodeID, now: ClockReading
    ) throws(DecodeError) {
        let piece = try SnapshotPieceFrame(from: &reader)
        let group = GroupID(piece.header.group)
        // While the replica asks for votes it knows no leader. The term is enough: only its leader sends
        // snapshots, and it would take a refused piece for a slow one.
        guard replicas.contains(group), let id = self.id(of: piece.header),
            replicas[group].core.leader ?? peer == peer,
            replicas[group].core.term == piece.header.leaderTerm
        else { return }
        guard !splits.needLog(of: group) || replicas[group].lacksState else {
            return tell(.failed, id, leaderTerm: piece.header.leaderTerm, group: group, to: peer)
        }
        if !replicas[group].lacksState, replicas[group].core.commit >= id.index {
            tellInstalled(id, leaderTerm: piece.header.leaderTerm, group: group, to: peer)
            return
        }
        // The snapshot is already durable here and being loaded.
        if snapshots.groups[group].holds(id) { return }
        let isNew = snapshots.receive(
            id, fileBytes: piece.fileBytes, from: peer, leaderTerm: piece.header.leaderTerm)
        if isNew { log(.notice, "snapshot-receive id=\(id) bytes=\(piece.fileBytes)") }
        let have = snapshots.groups[group].receiving?.have ?? 0
        guard piece.offset == have else {
            // Offset 0 means that the leader starts anew: tell it where to continue. Other pieces
            // were sent before that, or after a piece that the host dropped.
            guard piece.offset == 0 else { return }
            tell(
                .wants, id, leaderTerm: piece.header.leaderTerm, group: group, to: peer,
                offset: have)
            return
        }
        snapshots.take(piece.bytes, of: id, at: piece.offset)
    }

    /// Reports to the leader how much the host has written.
    mutating func snapshotReceived(_ id: SnapshotID, upTo offset: Int) {
        guard let group = group(of: id), let receiving = snapshots.groups[group].receiving,
            receiving.id == id
        else { return }
        let isBehind = snapshots.received(id, upTo: offset)
        tell(
            isBehind ? .rewinds : .wants, id, leaderTerm: receiving.leaderTerm, group: group,
            to: receiving.from,
            offset: offset)
    }

    mutating func receivingFailed(_ id: SnapshotID, _ reason: String, now: ClockReading) {
        guard let group = group(of: id), let receiving = snapshots.groups[group].receiving,
            receiving.id == id
        else { return }
        snapshots.endReceiving(group)
        log(.warning, "snapshot-receive-failed id=\(id) reason=\"\(reason)\"")
        tell(.failed, id, leaderTerm: receiving.leaderTerm, group: group, to: receiving.from)
    }

    /// Installs a snapshot from the leader, which is now complete and durable, as this replica's
    /// state.
    mutating func snapshotArrived(_ summary: SnapshotSummary, now: ClockReading) {
        let id = summary.id
        guard let group = group(of: id), let receiving = snapshots.groups[group].receiving,
            receiving.id == id
        else { return }
        snapshots.endReceiving(group)
        snapshots.keep(summary)
        splits.isSaved(group)
        let isNew = replicas[group].install(
            index: id.index, term: id.term, members: members(in: summary.header), moment(now))
        if isNew {
            snapshots.installed()
            // Unreadable snapshots are of the previous state, which may have had another history.
            snapshots.dropUnread(group)
            beginLoading(StoredSnapshot(summary), into: group, isAtStart: false, now: now)
        }
        tellInstalled(id, leaderTerm: receiving.leaderTerm, group: group, to: receiving.from)
    }

    /// Tells the leader that the snapshot is installed, even if it was not needed. The leader
    /// continues after the last entry committed here.
    private mutating func tellInstalled(
        _ id: SnapshotID, leaderTerm: Term, group: GroupID, to peer: NodeID
    ) {
        tell(
            .installed, id, leaderTerm: leaderTerm, group: group, to: peer,
            offset: Int(replicas[group].core.commit))
    }

    /// Handles a snapshot file that turned out to be damaged while it was received or read.
    mutating func snapshotDamaged(_ id: SnapshotID, _ reason: String, now: ClockReading) {
        guard let group = group(of: id) else { return }
        if snapshots.groups[group].receiving?.id == id {
            receivingFailed(id, reason, now: now)
            return
        }
        log(.warning, "snapshot-damaged id=\(id) reason=\"\(reason)\"")
        snapshots.discard(id)
        snapshots.want(group)
    }

    // MARK: Helpers

    private func group(of id: SnapshotID) -> GroupID? {
        replicas.contains(id.group) ? id.group : nil
    }

    private func id(of header: SnapshotFrameHeader) -> SnapshotID? {
        let group = GroupID(header.group)
        guard replicas.contains(group) else { return nil }
        return SnapshotID(group: group, index: header.index, term: header.term)
    }

    private mutating func tell(
        _ status: SnapshotProgressFrame.Status, _ id: SnapshotID, leaderTerm: Term, group: GroupID,
        to peer: NodeID, offset: Int = 0
    ) {
        let header = SnapshotFrameHeader(
            group: group.raw, leaderTerm: leaderTerm, index: id.index, term: id.term)
        peers.links.send(.snapshotProgress, to: peer) {
            SnapshotProgressFrame(header, status, offset: UInt64(offset)).encode(into: &$0)
        }
    }
}
