internal import Bytes
internal import Cluster
internal import NodeCore
internal import Peers
internal import Raft
internal import Replication
internal import Snapshot
internal import Tiering

/// Loads snapshots into replicas: at the start, and when a leader has sent one.
extension Groups {
    /// Empties the replica and starts to load a durable snapshot into it.
    mutating func beginLoading(
        _ stored: StoredSnapshot, into group: GroupID, isAtStart: Bool, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        abandonSnapshot(of: group, reason: "the state is replaced", &peers, &context)
        abandonLoad(of: group)
        replicas[group].beginLoading()
        snapshots.load(stored, isAtStart: isAtStart, now: context.now.boot)
        context.log(.notice, "snapshot-load id=\(stored.id) file=\(stored.fileBytes)")
    }

    /// Decodes the next chunk of a snapshot that is being loaded. Ignores chunks of an abandoned load.
    mutating func snapshotLoaded(
        _ id: SnapshotID, _ bytes: SharedBytes, isLast: Bool, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard let group = group(loading: id), let load = snapshots.groups[group].loading else {
            return
        }
        if !isLast { snapshots.loadMore(id, isHeld: context.tier?.pressure.holdsSnapshots == true) }
        do throws(SnapshotContentError) {
            try replicas[group].load(bytes.span, isLast: isLast)
            load.loaded(bytes.count)
        } catch {
            snapshots.ask(.abandon(id))
            // All checksums match, so the file is as it was written, but by another version.
            snapshotUnreadable(
                id, "this version cannot decode \(id.fileName): \(error.reason)",
                isLoad: true, &peers, &context)
            return
        }
        if load.mustTell(now: context.now.boot) {
            context.log(.notice, "snapshot-loading id=\(id) bytes=\(load.loadedBytes)")
        }
        guard isLast else { return }
        replicas[group].endLoading(upTo: id.index)
        // Groups may have been split off by entries that the snapshot covers.
        splits.mustArrange = true
        snapshots.endLoad(of: group)
        events.append(.snapshotLoaded(group))
        context.log(
            .notice,
            "snapshot-loaded id=\(id) bytes=\(load.loadedBytes) ms=\((context.now.boot - load.startedAt).milliseconds)"
        )
    }

    /// Handles a damaged snapshot: removes it, and restores the state from an older one, the log or
    /// a peer.
    mutating func loadFailed(
        _ id: SnapshotID, _ reason: String, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard let group = group(loading: id), let load = snapshots.groups[group].loading else {
            return
        }
        context.log(.warning, "snapshot-damaged id=\(id) reason=\"\(reason)\"")
        snapshots.discard(id)
        loadAnother(than: load, "no snapshot of it can be read", into: group, &peers, &context)
    }

    /// Handles a snapshot that the system failed to read: this process restores the state in
    /// another way. The file stays, since the next start may be able to read it.
    mutating func snapshotUnreadable(
        _ id: SnapshotID, _ reason: String, isLoad: Bool, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        let group = id.group
        guard replicas.contains(group) else { return }
        let load = snapshots.groups[group].loading
        let isKnown = snapshots.groups[group].holds(id)
        guard isLoad ? load?.id == id : isKnown else { return }
        context.log(.warning, "snapshot-unreadable id=\(id) reason=\"\(reason)\"")
        snapshots.unreadable(id)
        if isLoad, let load {
            loadAnother(than: load, reason, into: group, &peers, &context)
        } else {
            // Followers need a snapshot that can be read.
            snapshots.want(group)
        }
    }

    /// Restores the state without this snapshot: from an older one, the log or a peer.
    private mutating func loadAnother(
        than load: SnapshotLoad, _ reason: String, into group: GroupID, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        replicas[group].abandonLoading()
        snapshots.endLoad(of: group)
        replicas[group].forgetState()
        let first = replicas[group].core.log.firstIndex
        if let next = snapshots.groups[group].durable.first(where: { $0.id.index + 1 >= first }) {
            beginLoading(next, into: group, isAtStart: load.isAtStart, &peers, &context)
        } else if first == 1 {
            // The log is complete: it restores the state from its first entry.
            context.log(.warning, "state-from-log group=\(group)")
        } else {
            lackState(group, reason, peers, &context)
        }
    }

    /// Handles a replica whose state neither snapshots nor the log can restore: a peer must send
    /// it. Without peers the node fails.
    mutating func lackState(
        _ group: GroupID, _ reason: String, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard !peers.isEmpty else {
            let first = replicas[group].core.log.firstIndex
            let text =
                snapshots.groups[group].unread.contains { $0.index + 1 >= first }
                ? "the state of \(group) cannot be loaded: \(reason). Nothing was removed: start the node again when its snapshots can be read"
                : "the state of \(group) is lost: \(reason), and the log begins at entry \(first). 'skein check' tells what is damaged"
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
    mutating func overtaken(_ group: GroupID, _ peers: inout Peers, _ context: inout NodeContext) {
        abandonLoad(of: group)
        snapshots.abandonReceiving(group)
        rebuild(
            group,
            "the cluster went on without entries that were committed here, because too many members lost unsynced writes",
            &peers, &context)
    }

    /// Discards a replica's state, which a peer must then replace. Its snapshots are removed as well, since nobody
    /// knows when the state went wrong. They are removed before anything received from now on can become durable.
    mutating func rebuild(
        _ group: GroupID, _ reason: String, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let finished = snapshots.taking.flatMap {
            $0.group == group && $0.isFinished ? $0.id : nil
        }
        abandonSnapshot(of: group, reason: "the state is given up", &peers, &context)
        // The snapshot may have become durable before it was abandoned.
        if let finished { snapshots.ask(.remove(finished)) }
        for stored in snapshots.groups[group].durable { snapshots.discard(stored.id) }
        snapshots.dropUnread(group)
        // Pending reads of the log are useless now, and other entries may soon replace the ones being read.
        wal.forgetReads(of: group)
        replicas[group].applier.cancelFetch()
        replicas[group].forgetState()
        lackState(group, reason, peers, &context)
    }

    mutating func abandonLoad(of group: GroupID) {
        guard let load = snapshots.groups[group].loading else { return }
        snapshots.ask(.abandon(load.id))
        replicas[group].abandonLoading()
        snapshots.endLoad(of: group)
    }

    private func group(loading id: SnapshotID) -> GroupID? {
        replicas.ids.first { snapshots.groups[$0].loading?.id == id }
    }

    /// Finds the group's snapshots in the data directory, newest first, and the one to load, if the
    /// log connects to it. Completes `restored` with the members and the snapshot's position.
    mutating func snapshot(
        for group: GroupID, _ restored: inout RestoredGroup, _ context: inout NodeContext
    ) -> (
        stored: [StoredSnapshot], usable: StoredSnapshot?, isInherited: Bool
    ) {
        var stored: [StoredSnapshot] = []
        var isInherited = false
        for summary in snapshots.listed where summary.id.group == group {
            let cluster = Lineage(
                high: summary.header.clusterHigh, low: summary.header.clusterLow)
            let isOwn =
                cluster.high == context.map?.clusterID.high
                && cluster.low == context.map?.clusterID.low
            guard isOwn || recovered.descends(from: cluster) else {
                context.log(.warning, "snapshot-foreign id=\(summary.id)")
                continue
            }
            if stored.isEmpty { isInherited = !isOwn }
            stored.append(StoredSnapshot(summary))
        }
        guard let newest = stored.first, newest.id.index + 1 >= restored.firstIndex else {
            if restored.firstIndex > 1,
                let record = recovered.members(of: group),
                let members = members(encoded: record, &context),
                // Otherwise the record is stale: the log has since begun again at a lower index.
                members.since < restored.firstIndex
            {
                restored.members = members
            }
            return (stored, nil, isInherited)
        }
        restored.members = snapshots.listed.first { $0.id == newest.id }.flatMap {
            members(in: $0.header, &context)
        }
        restored.snapshotIndex = newest.id.index
        restored.snapshotTerm = newest.id.term
        return (stored, newest, isInherited)
    }

    /// Nil if the members had never changed.
    func members(in header: SnapshotHeader, _ context: inout NodeContext) -> GroupMembers? {
        header.members.isEmpty ? nil : members(encoded: header.members, &context)
    }

    private func members(encoded bytes: [UInt8], _ context: inout NodeContext) -> GroupMembers? {
        do throws(DecodeError) {
            return try GroupMembers(decoding: bytes.span)
        } catch {
            // All checksums match, so another program wrote this.
            context.fail("the members of a group cannot be read: \(error)")
            return nil
        }
    }
}
