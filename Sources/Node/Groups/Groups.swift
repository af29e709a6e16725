public import Bytes
internal import Cluster
internal import Commands
public import NodeCore
public import NodeWAL
public import PeerProtocol
public import Peers
internal import RESP
public import Raft
public import Replication
public import Snapshot
public import Snapshotting
internal import Store
internal import Tiering
public import WAL

/// This node's replicas, with the WAL and the snapshots that they share.
///
/// Its inputs are frames from peers, the host's I/O results and the cluster map. It notifies other components through
/// `Event`s, which the engine drains after each call.
public struct Groups: ~Copyable {
    public enum Event {
        /// A replica was created. The map may not name its group yet.
        case replicaAdded(GroupID)
        case leaderChanged(GroupID)
        /// The leader has refused commands that it had accepted in this turn. Their origins must resend them.
        case refused(GroupID)
        /// The replica's state was replaced, so the skipped entries will produce no replies.
        case snapshotLoaded(GroupID)
        /// A piece of a snapshot has been read for a client.
        case exportRead(SessionID)
        /// A request to submit to the leader of the system group.
        case request(OperatorRequest)
    }

    public var replicas = LocalReplicas()
    public var wal: NodeLog
    public var snapshots: Snapshotter
    var recovered: RecoveredDirectory
    var splits = Splits()
    var merges = Merges()
    var readers = ReadReplicas()
    var archiveReads = ArchiveReads()
    /// Attempts to change the members of each group.
    var memberChanges = GroupTable<MemberChange>()
    /// Groups whose replica on this node is due to be removed.
    var leaving: [GroupID] = []
    /// Groups whose logs may lack entries, because a damaged WAL was truncated.
    public internal(set) var groupsUnderRepair: [GroupID]
    /// Load meters of the groups that this node leads.
    public internal(set) var meters: [GroupID: LoadMeter] = [:]
    /// When the meters are next read.
    var measureAt = Instant(nanoseconds: .min)
    var quiescence = Quiescence()
    var freedMemory = FreedMemory()
    public internal(set) var defragmenter = Defragmenter()
    var scriptScheduler = ScriptScheduler()
    /// The slow scripts that have been reported to peers and logged locally.
    var busyNotices = BusyNotices()
    var provisional = ProvisionalReplies()
    var promiseLimit: PromiseLimit
    /// The remaining budget for applying entries in this turn.
    public var applyAllowance: ApplyAllowance
    public var applyTimer = ApplyTimer()
    var queryAllowance = QueryAllowance()
    var buildAllowance = TurnAllowance(milliseconds: 1)
    public internal(set) var events: [Event] = []
    var decoder = ArgumentDecoder()
    var scratch = ByteBuffer()
    var pressure = MemoryPressure()
    var pace = GrowthPace()
    public var memoryDrift = MemoryDrift()
    public internal(set) var spiller = Spiller()
    private let addressOnly = AddressOnly()

    /// - Parameter listed: the complete snapshots in the directory.
    public init(
        _ log: consuming RecoveredLog, _ history: NodeHistory, snapshots listed: [SnapshotSummary],
        _ context: borrowing NodeContext
    ) {
        recovered = RecoveredDirectory(log, history)
        wal = NodeLog(log.takeWriter())
        snapshots = Snapshotter(listed: listed.sorted { $0.id > $1.id }, now: context.now)
        groupsUnderRepair = history.distrusted.map { GroupID($0) }
        promiseLimit = PromiseLimit(history, context)
        applyAllowance = ApplyAllowance(bytesPerTurn: context.limits.applyBytesPerTurn)
    }

    /// Logs the restart silence, and marks all groups for repair if the WAL was damaged. Call before adding replicas.
    ///
    /// - Parameter wasCut: the WAL was truncated at damage.
    public mutating func start(_ history: NodeHistory, wasCut: Bool, _ context: inout NodeContext) {
        promiseLimit.start(history, wasCut: wasCut, now: context.now.boot, &wal)
        if wasCut {
            distrust(
                [GroupID.system] + (context.map?.allGroups ?? []).map { GroupID($0.id) }, &context)
        }
    }

    /// Adapts the length of this node's promises to the distance of its peers. Call it about once a second.
    public mutating func considerPromises(now: Instant, _ context: borrowing NodeContext) {
        if context.cluster.isStarted { promiseLimit.adjust(context.liveness, now: now, &wal) }
    }

    public mutating func takeEvents() -> [Event] { exchange(&events, with: []) }

    // MARK: The WAL

    /// Appends a record about the node itself. Returns the batch that will hold it.
    @discardableResult
    public mutating func write(_ record: NodeRecord) -> UInt64 {
        wal.write(record)
        return wal.openBatch
    }

    /// Handles a completed WAL write. Batches up to `written` are as durable as `appendfsync` requires; batches up to
    /// `synced` are on disk.
    public mutating func logDurable(
        written: UInt64, synced: UInt64, _ context: borrowing NodeContext
    ) {
        promiseLimit.synced(upTo: synced, context.liveness)
        let moment = context.moment
        for (group, ticket) in wal.written(upTo: written, synced: synced)
        where replicas.contains(group) {
            if snapshots.delaysAcknowledgements(of: group, replicas, context) {
                replicas[group].delayedTicket = ticket
            } else {
                replicas[group].durable(upTo: ticket, moment)
            }
        }
        removeObsoleteFiles()
    }

    /// Handles a completed WAL read (`bytes` is nil if it failed). Returns the next read to issue, or nil once the
    /// fetch has ended.
    public mutating func logRead(_ id: LogReadID, bytes: Span<UInt8>?, _ context: inout NodeContext)
        -> LogReadRequest?
    {
        do throws(WALError) {
            switch try wal.read(id, bytes) {
            case .unknown: break
            case .more(let request): return request
            case .ended(let entry, let succeeded):
                finishFetch(entry, succeeded: succeeded, &context)
            }
        } catch {
            context.fail("the log cannot be read back: \(error)")
        }
        return nil
    }

    private mutating func finishFetch(
        _ entry: LogFetches.Entry, succeeded: Bool, _ context: inout NodeContext
    ) {
        guard replicas.contains(entry.group) else { return }
        let fetch: LogFetch
        switch entry.reader {
        case .replica(let asked): fetch = asked
        case .archiver(let range):
            return archiveReads.finish(
                .entries(entry.group, range), succeeded ? SharedBytes(entry.takeRecords()) : nil)
        }
        let records = SharedBytes(entry.takeRecords())
        let failure =
            switch fetch.purpose {
            case .apply:
                replicas[entry.group].takeFetched(
                    succeeded ? records : nil, of: fetch, end: entry.end)
            case .follower:
                succeeded
                    ? replicas[entry.group].fetched(
                        records.span, of: fetch, now: context.now.boot)
                    : replicas[entry.group].fetched(nil, of: fetch, now: context.now.boot)
            }
        if let failure { context.fail(failure) }
    }

    /// The backpressure on writes from the snapshot and the WAL write in progress.
    public func writeBackpressure(_ context: borrowing NodeContext) -> WriteBackpressure {
        let imaged = snapshots.taking?.group
        var backpressure = WriteBackpressure(
            throttledGroup: imaged.flatMap {
                snapshots.outrunsSnapshot($0, replicas, context) ? $0 : nil
            },
            holdsAllWrites: snapshots.holdsAllWrites(context),
            batchUntil: wal.isWriting ? wal.batchingDeadline : nil,
            isBatching: wal.mayBatch(now: context.now.boot) && !context.isShuttingDown)
        let pacedBytes = pacedBytes
        if awaitsMemory(context) || pacedBytes == 0 {
            backpressure.holdKeys(sparing: context.cluster.tenantGroups.map(\.id))
        }
        backpressure.bytesPerTurn = snapshots.writeBytesPerTurn(context)
        if pacedBytes > 0 { backpressure.bytesPerTurn = min(backpressure.bytesPerTurn, pacedBytes) }
        return backpressure
    }

    /// By how much the keys may grow before `GrowthPace` holds writes.
    public var pacedHeadroomBytes: Int { pace.headroomBytes }

    /// The bytes of commands that `GrowthPace` still admits, beside those that this node has proposed.
    var pacedBytes: Int {
        var bytes = pace.flightBytes
        guard bytes < .max else { return bytes }
        for group in replicas.active where replicas[group].isLeader {
            bytes -= replicas[group].core.uncommittedBytes + replicas[group].proposer.pendingBytes
        }
        return max(0, bytes)
    }

    /// Whether the writes of keys must wait until eviction or spilling has freed memory.
    func awaitsMemory(_ context: borrowing NodeContext) -> Bool {
        pressure.holdsWrites || context.tier?.pressure.holdsWrites == true
    }

    // MARK: Peers

    /// Handles a new link to a peer. Anything in flight on a previous link is lost.
    public mutating func linkUp(
        _ peer: NodeID, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        busyNotices.forget(peer)
        for group in replicas.ids where replicas[group].isLeader {
            tellLeader(of: group, to: peer, &peers, context)
        }
        tellLoads(to: peer, &peers, context)
        let mayLack = peers.hello(of: peer)?.mayLackEntries ?? false
        for group in replicas.ids { replicas[group].linkUp(peer, withGaps: mayLack) }
    }

    /// Handles a peer that has lost its link, or is new and has none yet.
    public mutating func linkDown(_ peer: NodeID) {
        busyNotices.forget(peer)
        snapshots.stopSending(to: peer)
        for group in replicas.ids { replicas[group].linkDown(peer) }
    }

    /// Drops all state for a peer that is no longer a member.
    public mutating func forget(peer: NodeID) {
        busyNotices.forget(peer)
        snapshots.stopSending(to: peer)
        for group in replicas.ids { replicas[group].forget(peer) }
    }

    // MARK: Memory

    /// Memory used by the keys of all groups, in bytes, including garbage and values retained for snapshots.
    public func keyBytes() -> Int { quiescence.keyBytes(replicas) + merges.inheritedBytes }

    /// The share of `keyBytes` that each tenant group has, unless this node has only a read replica of it.
    public func tenantBytes(_ context: borrowing NodeContext) -> [GroupID: Int] {
        var bytes: [GroupID: Int] = [:]
        for (group, _) in context.cluster.tenantGroups
        where replicas.contains(group) && !replicas[group].isReader {
            bytes[group] = replicas[group].state.liveKeyBytes
        }
        return bytes
    }

    /// The share of `keyBytes` of the tenants that are about to leave a group of keys, unless they are small or idle.
    public func leavingTenantBytes(_ context: borrowing NodeContext) -> Int {
        guard context.cluster.clusterVersion >= ClusterMap.tenantGroupsSince else { return 0 }
        var bytes = 0
        for group in replicas.active
        where replicas[group].state.context.keyspace.partsBytes > 64 << 10
            && !replicas[group].isReader && !replicas[group].state.holdsTenants
        {
            for case let part as any TenantPart in replicas[group].state.context.keyspace.extensions
                .parts
            where part.tenantSlot != nil {
                bytes += part.byteCount
            }
        }
        return bytes
    }

    /// The size of the groups of keys in which a peer votes, with their cold values. Those without a replica here count as last
    /// reported. O(groups).
    public func dataBytes(on peer: NodeID, _ context: borrowing NodeContext) -> Int {
        var bytes = 0
        for group in context.map?.keyGroups ?? []
        where group.placement.voters.contains(peer.raw) && !replicas.contains(GroupID(group.id)) {
            bytes += context.cluster.loads[group.id]?.load.bytes ?? 0
        }
        for group in replicas.ids.data where replicas[group].core.members.contains(peer) {
            if replicas[group].isReader || replicas[group].core.members.isReader(peer)
                || replicas[group].state.holdsTenants
            {
                continue
            }
            bytes += replicas[group].state.context.keyspace.memoryBytes
            bytes += replicas[group].state.context.keyspace.coldBytes
        }
        return bytes
    }

    /// Bytes of keys that are held only for a snapshot in progress.
    public var imageBytes: Int {
        replicas.ids.reduce(0) { $0 + replicas[$1].state.context.keyspace.imageHeldBytes }
    }

    /// The parts of `keyBytes` that will be freed, and the bytes of logged commands that are not executed yet.
    public var transientBytes: (garbage: Int, images: Int, pending: Int) {
        var (garbage, images, pending) = (0, 0, 0)
        for group in replicas.active {
            garbage += replicas[group].state.context.keyspace.garbageBytes
            images += replicas[group].state.context.keyspace.imageHeldBytes
            pending += replicas[group].state.pendingCommandBytes
        }
        return (garbage, images, pending)
    }

    /// Asks the host to return free memory to the OS after this turn.
    public mutating func purgeMemory() { freedMemory.purge() }

    public var replicaCounts: ReplicaCounts {
        var counts = ReplicaCounts()
        for group in replicas.ids {
            counts.hits += replicas[group].state.context.keyspace.hits
            counts.misses += replicas[group].state.context.keyspace.misses
            counts.expired += replicas[group].state.context.keyspace.expired
            counts.evicted += replicas[group].state.context.keyspace.evicted
            counts.repeated += replicas[group].repeatedCommands
            counts.skipped += replicas[group].skippedCommands
        }
        return counts
    }

    /// In this node's replicas: transactions that hold locks, and commands that wait for them.
    public var lockCounts: (holding: Int, waiting: Int) {
        var sum = (holding: 0, waiting: 0)
        for group in replicas.active {
            sum.holding += replicas[group].state.lockCounts.holding
            sum.waiting += replicas[group].state.lockCounts.waiting
        }
        return sum
    }

    /// The snapshots, splits and merges that are wanted or in progress, in words. For tests.
    public var unfinishedWork: [String] {
        var work: [String] = []
        for group in replicas.ids {
            let state = snapshots.groups[group]
            // An inherited snapshot stays wanted until something is applied.
            if state.isWanted, replicas[group].state.applied > state.newestIndex {
                work.append("\(group) wants a snapshot")
            }
            if let holder = state.holder {
                work.append("\(holder.node) has the permit in \(group)")
            }
            if replicas[group].state.isRetired {
                work.append("\(group) is retired")
            } else if splits.requests[group] != nil || replicas[group].isClosedForSplit {
                work.append("\(group) is to be split")
            }
        }
        return work
    }
}
