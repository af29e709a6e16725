internal import Bytes
public import NodeCore
public import NodeWAL
public import Peers
public import Raft
internal import Replication
public import Snapshot
internal import Tiering

/// Loads snapshots into replicas: at the start, and when a leader has sent one.
extension Snapshotter {
    /// Empties the replica and starts to load a durable snapshot into it.
    public mutating func beginLoading(
        _ stored: StoredSnapshot, into group: GroupID, isAtStart: Bool,
        _ replicas: inout LocalReplicas, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        abandonSnapshot(of: group, reason: "the state is replaced", &replicas, &peers, &context)
        abandonLoad(of: group, &replicas)
        replicas[group].beginLoading()
        load(stored, isAtStart: isAtStart, now: context.now.boot)
        context.log(.notice, "snapshot-load id=\(stored.id) file=\(stored.fileBytes)")
    }

    /// Decodes the next chunk of a snapshot that is being loaded. Ignores chunks of an abandoned load. Returns whether the load is complete.
    mutating func snapshotLoaded(
        _ id: SnapshotID, _ bytes: SharedBytes, isLast: Bool, _ replicas: inout LocalReplicas,
        _ peers: inout Peers, _ context: inout NodeContext
    ) -> Bool {
        guard let group = group(loading: id, replicas), let load = groups[group].loading else {
            return false
        }
        if !isLast { loadMore(id, isHeld: context.tier?.pressure.holdsSnapshots == true) }
        do throws(SnapshotContentError) {
            try replicas[group].load(bytes.span, isLast: isLast)
            load.loaded(bytes.count)
        } catch {
            ask(.abandon(id))
            // All checksums match, so the file is as it was written, but by another version.
            snapshotUnreadable(
                id, "this version cannot decode \(id.fileName): \(error.reason)",
                isLoad: true, &replicas, &peers, &context)
            return false
        }
        if load.mustTell(now: context.now.boot) {
            reportLoad(load, isComplete: false, replicas, &peers)
        }
        guard isLast else { return false }
        replicas[group].endLoading(upTo: id.index)
        reportLoad(load, isComplete: true, replicas, &peers)
        endLoad(of: group)
        context.log(
            .notice,
            "snapshot-loaded id=\(id) bytes=\(load.loadedBytes) ms=\((context.now.boot - load.startedAt).milliseconds)"
        )
        return true
    }

    /// Handles a damaged snapshot: removes it, and restores the state from an older one, the log or
    /// a peer.
    mutating func loadFailed(
        _ id: SnapshotID, _ reason: String, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard let group = group(loading: id, replicas), let load = groups[group].loading else {
            return
        }
        context.log(.warning, "snapshot-damaged id=\(id) reason=\"\(reason)\"")
        discard(id)
        loadAnother(
            than: load, "no snapshot of it can be read", into: group, &replicas, &peers, &context)
    }

    /// Handles a snapshot that the system failed to read: this process restores the state in
    /// another way. The file stays, since the next start may be able to read it.
    mutating func snapshotUnreadable(
        _ id: SnapshotID, _ reason: String, isLoad: Bool, _ replicas: inout LocalReplicas,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let group = id.group
        guard replicas.contains(group) else { return }
        let load = groups[group].loading
        let isKnown = groups[group].holds(id)
        guard isLoad ? load?.id == id : isKnown else { return }
        context.log(.warning, "snapshot-unreadable id=\(id) reason=\"\(reason)\"")
        unreadable(id)
        if isLoad, let load {
            loadAnother(than: load, reason, into: group, &replicas, &peers, &context)
        } else {
            // Followers need a snapshot that can be read.
            want(group)
        }
    }

    /// Restores the state without this snapshot: from an older one, the log or a peer.
    private mutating func loadAnother(
        than load: SnapshotLoad, _ reason: String, into group: GroupID,
        _ replicas: inout LocalReplicas, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        replicas[group].abandonLoading()
        endLoad(of: group)
        replicas[group].forgetState()
        let first = replicas[group].core.log.firstIndex
        if let next = groups[group].durable.first(where: { $0.id.index + 1 >= first }) {
            beginLoading(next, into: group, isAtStart: load.isAtStart, &replicas, &peers, &context)
        } else if first == 1 {
            // The log is complete: it restores the state from its first entry.
            context.log(.warning, "state-from-log group=\(group)")
        } else {
            lackState(group, reason, &replicas, peers, &context)
        }
    }

    /// Handles a replica whose state neither snapshots nor the log can restore: a peer must send
    /// it. Without peers the node fails.
    public mutating func lackState(
        _ group: GroupID, _ reason: String, _ replicas: inout LocalReplicas,
        _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard !peers.isEmpty else {
            let first = replicas[group].core.log.firstIndex
            let text =
                groups[group].unread.contains { $0.index + 1 >= first }
                ? "the state of \(group) cannot be loaded: \(reason). Nothing was removed: start the node again when its snapshots can be read"
                : "the state of \(group) is lost: \(reason), and the log begins at entry \(first). 'skein check' shows what is damaged"
            replicas[group].fail(text)
            context.fail(text)
            return
        }
        replicas[group].requireSnapshot(now: context.now.boot)
        context.log(
            .warning,
            "state-lost group=\(group) reason=\"\(reason)\" effect=\"no vote until a peer has sent its snapshot\""
        )
    }

    /// Handles a replica whose committed history differs from what the other members have
    /// committed. It adopts theirs (`RaftCore+Overtaking.swift`). Possible only with appendfsync
    /// relaxed, when too many machines lost unsynced writes at once.
    public mutating func overtaken(
        _ group: GroupID, _ replicas: inout LocalReplicas, _ wal: inout NodeLog,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        abandonLoad(of: group, &replicas)
        abandonReceiving(group)
        rebuild(
            group,
            "the cluster went on without entries that were committed here, because too many members lost unsynced writes",
            &replicas, &wal,
            &peers, &context)
    }

    /// Discards a replica's state, which a peer must then replace. Its snapshots are removed as well, since nobody
    /// knows when the state went wrong. They are removed before anything received from now on can become durable.
    public mutating func rebuild(
        _ group: GroupID, _ reason: String, _ replicas: inout LocalReplicas, _ wal: inout NodeLog,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let finished = taking.flatMap {
            $0.group == group && $0.isFinished ? $0.id : nil
        }
        abandonSnapshot(of: group, reason: "the state is discarded", &replicas, &peers, &context)
        // The snapshot may have become durable before it was abandoned.
        if let finished { ask(.remove(finished)) }
        for stored in groups[group].durable { discard(stored.id) }
        dropUnread(group)
        // Pending reads of the log are useless now, and other entries may soon replace the ones being read.
        wal.forgetReads(of: group)
        replicas[group].applier.cancelFetch()
        replicas[group].forgetState()
        lackState(group, reason, &replicas, peers, &context)
    }

    public mutating func abandonLoad(of group: GroupID, _ replicas: inout LocalReplicas) {
        guard let load = groups[group].loading else { return }
        ask(.abandon(load.id))
        replicas[group].abandonLoading()
        endLoad(of: group)
    }

    private func group(loading id: SnapshotID, _ replicas: borrowing LocalReplicas) -> GroupID? {
        replicas.ids.first { groups[$0].loading?.id == id }
    }

    /// Nil if the members had never changed.
    public func members(in header: SnapshotHeader, _ context: inout NodeContext) -> GroupMembers? {
        header.members.isEmpty ? nil : members(encoded: header.members, &context)
    }

    public func members(encoded bytes: [UInt8], _ context: inout NodeContext) -> GroupMembers? {
        do throws(DecodeError) {
            return try GroupMembers(decoding: bytes.span)
        } catch {
            // All checksums match, so another program wrote this.
            context.fail("the members of a group cannot be read: \(error)")
            return nil
        }
    }
}
