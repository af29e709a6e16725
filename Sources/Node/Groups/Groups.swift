public import Bytes
internal import Cluster
internal import Commands
internal import Configuration
public import NodeCore
public import PeerProtocol
public import Peers
internal import RESP
public import Raft
public import Replication
public import Snapshot
internal import Store
public import WAL

/// This node's replicas, with the WAL and the snapshots that they share.
///
/// It takes frames from peers, the host's I/O results and the cluster map. What concerns other parts leaves as `Event`s, which
/// the engine takes after each call.
public struct Groups: ~Copyable {
    public enum Event {
        /// A replica was created. The map may not name its group yet.
        case replicaAdded(GroupID)
        case leaderChanged(GroupID)
        /// The leader has refused commands that it had accepted in this turn. Their origins must send them again.
        case refused(GroupID)
        /// The replica's state was replaced, so the replies of the skipped entries will not come.
        case snapshotLoaded(GroupID)
        /// A piece of a snapshot has been read for a client.
        case exportRead(SessionID)
        /// For the leader of the system group.
        case request(OperatorRequest)
    }

    public var replicas = LocalReplicas()
    public var wal: NodeLog
    public var snapshots: SnapshotBoard
    public var recovered: RecoveredDirectory
    var splits = Splits()
    /// Attempts to change the members of each group.
    var memberChanges = GroupTable<MemberChange>()
    /// Groups that this node holds, and is to hold no longer.
    public internal(set) var leaving: [GroupID] = []
    /// Groups whose logs may lack entries, because a damaged WAL was truncated.
    public internal(set) var groupsUnderRepair: [GroupID]
    /// For the groups that this node leads, and when they are read next.
    public internal(set) var meters: [GroupID: LoadMeter] = [:]
    var measureAt = Instant(nanoseconds: .min)
    var quiescence = Quiescence()
    var freedMemory = FreedMemory()
    public internal(set) var defragmenter = Defragmenter()
    var scriptScheduler = ScriptScheduler()
    /// The long-running scripts that peers, and this node's log, were told of.
    var busyNotices = BusyNotices()
    var provisional = ProvisionalReplies()
    /// After a start this node neither votes nor campaigns for this long: an earlier process may have promised a leader that
    /// much.
    public var restartSilence: Interval
    /// What this turn may still apply.
    public var applyAllowance: ApplyAllowance
    public internal(set) var events: [Event] = []
    var decoder = ArgumentDecoder()
    var scratch = ByteBuffer()
    private let addressOnly = AddressOnly()

    /// - Parameter listed: the complete snapshots in the directory.
    public init(
        _ log: consuming RecoveredLog, _ history: NodeHistory, snapshots listed: [SnapshotSummary],
        _ context: borrowing NodeContext
    ) {
        recovered = RecoveredDirectory(log, history)
        wal = NodeLog(log.takeWriter())
        snapshots = SnapshotBoard(listed: listed.sorted { $0.id > $1.id }, now: context.now)
        groupsUnderRepair = history.distrusted.map { GroupID($0) }
        let promise = context.configuration.electionTimeout
        restartSilence = max(history.promised ?? promise, promise)
        applyAllowance = ApplyAllowance(bytesPerTurn: context.limits.applyBytesPerTurn)
    }

    /// Records what this start means for the replicas, before any exists.
    ///
    /// - Parameter wasCut: the WAL was truncated at damage.
    public mutating func start(_ history: NodeHistory, wasCut: Bool, _ context: inout NodeContext) {
        if restartSilence != history.promised { wal.write(promiseRecord(restartSilence)) }
        if wasCut {
            distrust(
                [GroupID.system] + (context.map?.groups ?? []).map { GroupID($0.id) }, &context)
        }
    }

    /// How long promises may last, as recorded in the log.
    private func promiseRecord(_ promise: Interval) -> NodeRecord {
        .promised(UInt32(clamping: promise.milliseconds))
    }

    /// Replaces the recorded promise by this start's shorter one, once the promises of earlier
    /// starts have expired.
    public mutating func considerPromises(now: Instant, _ context: borrowing NodeContext) {
        guard restartSilence > context.configuration.electionTimeout, context.cluster.isStarted,
            now - context.diagnostics.startedAt > restartSilence
        else { return }
        restartSilence = context.configuration.electionTimeout
        wal.write(promiseRecord(restartSilence))
    }

    public mutating func takeEvents() -> [Event] {
        defer { events = [] }
        return events
    }

    // MARK: The WAL

    /// Appends a record about the node itself. Returns the batch that will hold it.
    @discardableResult
    public mutating func write(_ record: NodeRecord) -> UInt64 {
        wal.write(record)
        return wal.openBatch
    }

    /// Has the open batch synced, whatever `appendfsync` says.
    public mutating func requireSync() { wal.requireSync() }

    /// The WAL is written up to a batch as durably as `appendfsync` asks, and on disk up to `synced`.
    public mutating func logDurable(
        written: UInt64, synced: UInt64, _ context: borrowing NodeContext
    ) {
        let moment = context.moment
        for (group, ticket) in wal.written(upTo: written, synced: synced)
        where replicas.contains(group) {
            replicas[group].durable(upTo: ticket, moment)
        }
    }

    /// Hands fetched records to whoever asked for them. Returns a request when more must be read
    /// first.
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
        let records = entry.takeRecords()
        let failure =
            switch entry.fetch.purpose {
            case .apply:
                succeeded
                    ? replicas[entry.group].applyFetched(records.readable, of: entry.fetch)
                    : replicas[entry.group].applyFetched(nil, of: entry.fetch)
            case .follower:
                succeeded
                    ? replicas[entry.group].fetched(
                        records.readable, of: entry.fetch, now: context.now.boot)
                    : replicas[entry.group].fetched(nil, of: entry.fetch, now: context.now.boot)
            }
        if let failure { context.fail(failure) }
    }

    public func writeBackpressure(_ context: borrowing NodeContext) -> WriteBackpressure {
        let imaged = snapshots.taking?.group
        return WriteBackpressure(
            throttledGroup: imaged.flatMap { outrunsSnapshot($0, context) ? $0 : nil },
            batchUntil: wal.isWriting ? wal.holdBackEnd : nil,
            isBatching: wal.mayBatch(now: context.now.boot) && !context.isShuttingDown)
    }

    // MARK: Peers

    /// A peer is connected (again): whatever was in flight to it is lost.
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

    /// A peer has no link: it has lost it, or is new.
    public mutating func linkDown(_ peer: NodeID) {
        busyNotices.forget(peer)
        stopSending(to: peer)
        for group in replicas.ids { replicas[group].linkDown(peer) }
    }

    /// A peer is no member any more.
    public mutating func forget(peer: NodeID) {
        busyNotices.forget(peer)
        stopSending(to: peer)
        for group in replicas.ids { replicas[group].forget(peer) }
    }

    // MARK: Memory

    /// Bytes that the keys of all groups take, including garbage and what snapshots keep.
    public func keyBytes() -> Int { quiescence.keyBytes(replicas) }

    /// Bytes of keys that are held only for a snapshot in progress.
    public var imageBytes: Int {
        replicas.ids.reduce(0) { $0 + replicas[$1].state.context.keyspace.imageHeldBytes }
    }

    /// The parts of `keyBytes` that will be freed, and the bytes of logged commands that are not executed yet.
    public var transientBytes: (garbage: Int, images: Int, pending: Int) {
        var (garbage, images, pending) = (0, 0, 0)
        for group in replicas.awake {
            garbage += replicas[group].state.context.keyspace.garbageBytes
            images += replicas[group].state.context.keyspace.imageHeldBytes
            pending += replicas[group].state.pendingCommandBytes
        }
        return (garbage, images, pending)
    }

    /// Has free memory returned to the system after this turn.
    public mutating func purgeMemory() { freedMemory.purge() }

    public var replicaCounts: ReplicaCounts {
        var counts = ReplicaCounts()
        for group in replicas.ids {
            counts.hits += replicas[group].state.context.keyspace.hits
            counts.misses += replicas[group].state.context.keyspace.misses
            counts.expired += replicas[group].state.context.keyspace.expired
            counts.repeated += replicas[group].repeatedCommands
            counts.skipped += replicas[group].skippedCommands
        }
        return counts
    }

    /// In this node's replicas: transactions that hold locks, and commands that wait for them.
    public var lockCounts: (holding: Int, waiting: Int) {
        var sum = (holding: 0, waiting: 0)
        for group in replicas.awake {
            sum.holding += replicas[group].lockCounts.holding
            sum.waiting += replicas[group].lockCounts.waiting
        }
        return sum
    }
}
