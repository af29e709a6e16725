internal import Bytes
internal import Cluster
internal import Commands
public import NodeCore
internal import NodeWAL
internal import Peers
public import Raft
internal import Replication
internal import Store

/// Keeps the WAL from taking the disk space that the next snapshot needs: see `DiskForecast`.
///
/// As space runs short, a node first skips the wait for its snapshot permit, and then paces the writes that it leads. When the
/// disk is exhausted, it also paces the entries of other leaders, by acknowledging them late as a slow disk would. A leader
/// sends only one window beyond the acknowledgements, and waits if it needs this node for its majority.
extension Snapshotter {
    func forecastDisk(
        _ replicas: borrowing LocalReplicas, _ wal: borrowing NodeLog,
        _ context: borrowing NodeContext
    ) -> DiskForecast.Pressure {
        let host = context.diagnostics.host
        guard host.diskTotalBytes > 0 else { return .none }
        // New groups have no snapshot yet, and compress like the others.
        var (fileBytes, rawBytes) = (1, 1)
        for group in replicas.ids.data {
            guard let newest = groups[group].durable.first else { continue }
            (fileBytes, rawBytes) = (fileBytes + newest.fileBytes, rawBytes + newest.rawBytes)
        }
        var forecast = DiskForecast(compression: min(1, Double(fileBytes) / Double(rawBytes)))
        // The next segment is preallocated, and snapshots leave space for one more.
        var takenBytes = wal.allocatedBytes + 2 * wal.segmentBytes + exports.keptBytes
        for group in replicas.ids.data {
            forecast.add(
                fileBytes: groups[group].durable.first?.fileBytes ?? 0,
                dataBytes: replicas[group].dataBytes)
            takenBytes += groups[group].transferBytes
        }
        let usableBytes = LogGrowth.usableBytes(
            of: host.diskShare(peerCount: context.cluster.peers.count))
        return forecast.pressure(
            availableBytes: usableBytes - takenBytes - host.diskReserveBytes - host.diskStoreBytes)
    }

    /// Updates `pinnedByMergeSince` for a new `diskPressure`.
    mutating func findPinningMerge(_ replicas: borrowing LocalReplicas, now: Instant) {
        let since = exchange(&pinnedByMergeSince, with: nil)
        guard diskPressure == .exhausted else { return }
        for parent in replicas.ids.data {
            // A merge cannot end until the new group has a snapshot and has committed an entry, so writes must not wait before.
            guard let child = replicas[parent].state.retirement?.child, replicas.contains(child),
                groups[child].newestIndex > 0, replicas[child].core.leader != nil,
                replicas[child].core.log.term(at: replicas[child].core.commit)
                    == replicas[child].core.term
            else { continue }
            pinnedByMergeSince = since ?? now
        }
    }

    /// Whether writes and further snapshots wait for a merge to end. The timeout frees two nodes that block each other's merge.
    public func awaitsEndOfMerge(_ context: borrowing NodeContext) -> Bool {
        guard let since = pinnedByMergeSince else { return false }
        return context.now.boot - since < .seconds(30)
    }

    /// Whether the disk is short of space now, or will be during the next snapshot.
    func isDiskTight(_ context: borrowing NodeContext) -> Bool {
        context.capacity.onDisk != .ample || diskPressure == .exhausted
    }

    /// Whether the group must leave the disk to the snapshot that it is receiving, which replaces its own anyway.
    func yieldsToIncoming(_ group: GroupID) -> Bool {
        diskPressure >= .critical && groups[group].receiving != nil
    }

    /// Acts on a new `diskPressure`.
    mutating func relieveDisk(
        _ replicas: inout LocalReplicas, _ wal: borrowing NodeLog, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        if let group = taking?.group, yieldsToIncoming(group) {
            abandonSnapshot(
                of: group, reason: "an incoming one needs the space", &replicas, &peers, &context)
        }
        isBacklogFillingDisk = false
        guard diskPressure == .exhausted else { return }
        for group in replicas.active where replicas[group].hasState {
            // A follower must not wait for uncommitted entries, which may need its acknowledgement.
            let last =
                replicas[group].isLeader
                ? replicas[group].core.lastIndex : replicas[group].core.commit
            let first = replicas[group].state.applied + 1
            guard first <= last else { continue }
            let bytes = wal.bytes(from: first, of: group) - wal.bytes(from: last + 1, of: group)
            if bytes > context.walBytesMax / 4 { isBacklogFillingDisk = true }
        }
    }

    /// Takes the size of the entries that a replica has added to the WAL.
    public mutating func noteAppended(bytes: Int, asLeader: Bool, _ context: inout NodeContext) {
        if diskPressure >= (asLeader ? .critical : .exhausted) {
            taking?.pace.charge(walBytes: bytes)
        }
        uncheckedBytes += bytes
        guard uncheckedBytes > burstBytes(context) else { return }
        advanceCheck(to: context.now.boot)
        context.needsFullTurn = true
    }

    /// How much the WAL may grow before the disk is checked again. At full speed, a small disk fills within a few periodic checks.
    /// It is a quarter of a segment on such a disk, so that batches leave little of their segments unused.
    private func burstBytes(_ context: borrowing NodeContext) -> Int {
        context.capacity.walBytesMax / 64
    }

    /// See `WriteBackpressure.bytesPerTurn`.
    public func writeBytesPerTurn(_ context: borrowing NodeContext) -> Int {
        pacesAllWrites ? EngineLimits.batchBytesMax : burstBytes(context)
    }

    /// Whether the writes of all groups must keep in step with the snapshot, because they would take its disk space.
    var pacesAllWrites: Bool { diskPressure >= .critical && taking != nil }

    /// Whether the writes of all groups must wait now, for the snapshot, a backlog or a merge.
    public func holdsAllWrites(_ context: borrowing NodeContext) -> Bool {
        isBacklogFillingDisk || awaitsEndOfMerge(context) || pacesAllWrites && isPacing(context)
    }

    /// Whether not even the entries of other leaders, nor the fragments of commands that have begun, may be added to the WAL now.
    public func holdsAllEntries(_ context: borrowing NodeContext) -> Bool {
        diskPressure == .exhausted && holdsAllWrites(context)
    }

    /// Whether a replica must not learn yet that its entries are durable, so that it does not acknowledge them. Votes never wait.
    public func delaysAcknowledgements(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        holdsAllEntries(context) && group != .system
            && (replicas[group].core.leader ?? context.id) != context.id
    }
}

extension Replica {
    /// The size of its keys, in memory and in the value store.
    var dataBytes: Int { liveBytes + state.context.keyspace.coldBytes }
}
