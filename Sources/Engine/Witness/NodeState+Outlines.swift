internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Snapshot

/// Snapshots to and from witnesses. One that has fallen behind the leader's log gets a file with only the outline of the
/// state, made in memory and sent as a single piece. So it needs no room for the keys, not even for a moment.
extension NodeState {
    /// The piece or its answer counts as lost after this time.
    static let outlineSilenceTime = Interval.seconds(3)

    mutating func sendOutline(of group: GroupID, to peer: NodeID, now: ClockReading) {
        invariant(map?.isWitness(peer.raw) == true, "an outline for a node with keys")
        guard replicas[group].hasState,
            replicas[group].state.applied >= max(1, replicas[group].core.snapshotFloor(of: peer)),
            let header = snapshotHeader(of: group)
        else { return replicas[group].snapshotFailed(at: peer) }
        let outline = replicas[group].state.outline()
        var file = ByteBuffer()
        var writer = SnapshotFileWriter(header, into: &file)
        writer.append(outline.readable, to: &file)
        let stored = StoredSnapshot(writer.finish(into: &file))
        let frame = SnapshotFrameHeader(
            group: group.raw, leaderTerm: replicas[group].core.term, index: stored.id.index,
            term: stored.id.term)
        log(.notice, "outline-send id=\(stored.id) peer=\(name(of: peer))")
        snapshots.sendOutline(stored, to: peer, leaderTerm: frame.leaderTerm, now: now.boot)
        peers.links.send(.snapshotPiece, to: peer) {
            SnapshotPieceFrame.encode(
                frame, fileBytes: stored.fileBytes, offset: 0, piece: file.readable, into: &$0)
        }
    }

    /// A node with keys needs more than this witness's log has. The group waits for another one.
    mutating func refuseSnapshot(of group: GroupID, to peer: NodeID) {
        replicas[group].snapshotFailed(at: peer)
        guard snapshots.isFirstRefusal(group, in: replicas[group].core.term) else { return }
        log(
            .warning,
            "witness-cannot-help group=\(group) peer=\(name(of: peer)) effect=\"it waits for a snapshot from a node with keys\""
        )
    }
}
