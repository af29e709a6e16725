internal import Access
public import Bytes
internal import Cluster
public import Commands
internal import Coordination
public import Groups
public import Membership
public import NodeCore
internal import NodeWAL
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication
public import Routing
public import Sessions
public import Settings
public import Snapshot
internal import Snapshotting
public import Tiering
public import WAL

/// The deterministic part of a node. Client bytes, peer bytes, log completions and clock readings
/// go in; an `Outbox` comes out once per turn. The engine opens no socket, reads no clock and calls
/// nobody back, so the server and the simulator run the same code.
///
/// One turn: the host reports events (`receive`, `logDurable`, `tick` ...) and calls `endTurn`.
/// Then it drains `outbox` and writes the output of sessions and links.
///
/// The engine owns five parts and decides the order in which they run. Each is a separate target and calls only along
/// the arrows below; anything in another direction passes through the engine as a value.
///
///     Clients --> Routing --> Peers <-- Groups
///                               ^
///                           Membership
public struct Engine: ~Copyable {
    let admin: any NodeAdministration.Type
    @_spi(Admin) public var context: NodeContext
    @_spi(Admin) public var peers = Peers()
    @_spi(Admin) public var groups: Groups
    @_spi(Admin) public var membership: Membership
    @_spi(Admin) public var router = Router()
    @_spi(Admin) public var clients: Clients
    @_spi(Admin) public var inquiries = Inquiries()
    @_spi(Admin) public var cuts = Cuts()
    @_spi(Admin) public var archive: ArchiveWatch?
    /// For the archiver and a standby's follower, while this node hosts them.
    public var watchdogs = (archiver: HelperWatchdog(), follower: HelperWatchdog())
    /// Filled by `endTurn`.
    public var outbox = Outbox()
    /// The latest time at which the host must call `tick`.
    public internal(set) var nextDeadline: Instant
    var deadlines = TurnDeadlines()
    var lastFullTurn: ClockReading
    var shutdown = Shutdown()
    /// Scratch buffers: empty between calls, but they keep their capacity.
    var spareReady: [SessionID] = []
    var spareReplies = ReplyBatch()
    private let addressOnly = AddressOnly()

    /// Continues from a recovered log, or starts on an empty directory.
    ///
    /// - Parameter machine: identifies the machine's current boot. If it differs after a restart,
    ///   unsynced writes may be lost.
    /// - Parameter snapshots: the complete snapshots in the directory.
    /// - Parameter tier: over an empty store; nil with `storage-engine memory`.
    /// - Parameter timer: bounds the time of turns; nil if commands take no time.
    /// - Parameter limits: smaller than the defaults in simulations.
    /// - Parameter versions: the versions that the node claims to speak; nil means those of this
    ///   program.
    /// - Throws: `StartError` when the directory does not fit this node, its configuration or this
    ///   program's versions.
    public init(
        configuration: Configuration, admin: any NodeAdministration.Type,
        recovered: consuming RecoveredLog,
        snapshots: [SnapshotSummary] = [], seed: UInt64, machine: UInt64 = 0, now: ClockReading,
        liveness: PairLiveness, tier: ColdTier? = nil, timer: CommandTimer? = nil,
        limits: NodeLimits = NodeLimits(),
        versions: ClosedRange<UInt32>? = nil
    ) throws(StartError) {
        let versions = versions ?? Hello.versions
        let beginning = try InitialNodeState(
            configuration, versions: versions, recovered.nodeRecords)
        var context = NodeContext(
            configuration: configuration, limits: limits, versions: versions, liveness: liveness,
            tier: tier, timer: timer, seed: seed, now: now)
        do { context.access.users = try UserTable(configuration) } catch {
            throw .users(error.description)
        }
        let wasCut = recovered.wasCut
        let lacksWritten = recovered.lacksWritten
        let membership = Membership(
            beginning, machine: machine, lacksWritten: lacksWritten, &context)
        clients = Clients(
            order: SipHash(key0: membership.identity.process, key1: membership.identity.boot),
            access: configuration.access)
        groups = Groups(recovered, beginning.history, snapshots: snapshots, context)
        self.membership = membership
        self.admin = admin
        self.context = context
        nextDeadline = now.boot
        lastFullTurn = now
        start(beginning.history, wasCut: wasCut, lacksWritten: lacksWritten)
    }

    private mutating func start(_ history: NodeHistory, wasCut: Bool, lacksWritten: Bool) {
        membership.start(history, lacksWritten: lacksWritten, &peers, &context)
        handleEvents()
        clients.configurationChanged(&context)
        groups.start(history, wasCut: wasCut, &context)
        guard !context.cluster.isExpelled else { return }
        if membership.state != .empty { groups.startSystemGroup(.restart, &peers, &context) }
        handleEvents()
        arrangeGroups()
        groups.beginReplays(&context)
        context.isLoading = groups.snapshots.isLoading
        context.liveness.isLoading = context.isLoading
        context.log(
            .notice,
            "start node=\(context.configuration.nodeName) boot=\(context.origin.boot) membership=\(membership.state)"
        )
    }

    /// The host should start the next turn without waiting for events, and call `tick` in it.
    public var hasMoreWork: Bool { context.hasMoreWork }
    /// Whether a slow pipeline has yielded in the last turn. The host should then call `tick` before it polls for events, so that
    /// the replies to those need not wait for the next slow command.
    public var hasYieldedSession: Bool { clients.hasYieldedSession }

    /// Whether the node is loading its data after the start, and replies -LOADING.
    public var isLoading: Bool { context.isLoading }

    /// The configuration, including changes by CONFIG SET.
    public var configuration: Configuration { context.configuration }

    /// Takes the clock reading of a new event, which may be the first of its turn. That turn will be a full one.
    mutating func begin(_ reading: ClockReading) {
        context.needsFullTurn = true
        beginFrequent(reading)
    }

    /// Like `begin`, for events that do not count towards the turn's duration.
    mutating func requestFullTurn(at reading: ClockReading) {
        context.now = reading
        context.needsFullTurn = true
    }

    /// Like `begin`, for the events that commands cause. They affect only sessions, links and the groups that they touch, or else set
    /// `needsFullTurn` themselves.
    mutating func beginFrequent(_ reading: ClockReading) {
        advance(to: reading)
        context.diagnostics.begin(at: reading.boot)
    }

    /// Sets the time, and notes whether the process has been suspended.
    mutating func advance(to reading: ClockReading) {
        context.now = reading
        groups.applyTimer.advance(to: reading.boot, commands: context.diagnostics.commands.calls)
        if reading.boot - EngineLimits.standstill > nextDeadline {
            context.resumedAt = reading.boot
        }
    }

    /// Whether input that is read now may have waited through a long stall of this process.
    public func mayHaveOldInput(now: Instant) -> Bool {
        now - EngineLimits.standstill > nextDeadline || context.hasJustResumed(now: now)
    }

    // MARK: Events

    /// The log is written up to batch `written`, as durably as `appendfsync` requires, and synced up to batch `synced`.
    /// With `always` the two are equal.
    public mutating func logDurable(written: UInt64, synced: UInt64, now: ClockReading) {
        invariant(synced <= written, "synced before it was written")
        beginFrequent(now)
        context.diagnostics.commandLog.walWritesEnded(upTo: written, now: now)
        membership.logDurable(upTo: written, &peers, &context)
        handleEvents()
        groups.logDurable(written: written, synced: synced, context)
        settle()
    }

    /// Delivers older log bytes that the engine asked for; nil when they could not be read.
    public mutating func logRead(_ id: LogReadID, bytes: Span<UInt8>?, now: ClockReading) {
        begin(now)
        if let again = groups.logRead(id, bytes: bytes, &context) { outbox.logReads.append(again) }
        settle()
    }

    /// The log's disk is low on space, or has recovered. While space is low, this node, as leader, refuses commands
    /// that add data. A leader whose log is stuck still transfers leadership if it can.
    public mutating func logSpaceChanged(to space: LogSpace, now: ClockReading) {
        requestFullTurn(at: now)
        if context.capacity.changed(to: space, now: now.boot) { diskSpaceChanged() }
        settle()
    }

    private mutating func diskSpaceChanged() {
        groups.replicas.withControl { membership.considerSpace(&$0, peers, &context) }
        membership.sendHelloAgain(&peers, context)
        // A new snapshot may free space.
        groups.snapshots.checkSoon()
    }

    /// Reports the result of one of the outbox's store commands. Whatever waited for it continues at the end of the turn.
    public mutating func storeMoved(_ event: StoreEvent, now: ClockReading) {
        begin(now)
        guard let tier = context.tier else { invariantFailed("an event of no store") }
        do { try tier.handle(event, now: now.boot) } catch {
            return context.fail(ColdTier.reason(for: error))
        }
        if case .loaded = event { clients.valuesLoaded() }
        let isFull = tier.fullSince.map { now.boot - $0 >= EngineLimits.storeFullTime } ?? false
        guard isFull != context.capacity.isStoreFull else { return }
        if isFull {
            context.log(
                .warning, "store-full effect=\"no values are spilled until there is space\"")
        } else {
            context.log(.notice, "store-has-space")
        }
        if context.capacity.changed(isStoreFull: isFull, now: now.boot) { diskSpaceChanged() }
    }

    /// Reports the result of one of the outbox's snapshot commands.
    public mutating func snapshotMoved(_ event: SnapshotEvent, now: ClockReading) {
        begin(now)
        groups.snapshotMoved(event, &peers, &context)
        settle()
    }

    /// Updates the facts that only the host knows. The host calls this about once a second.
    public mutating func update(_ facts: HostFacts, now: ClockReading) {
        requestFullTurn(at: now)
        context.diagnostics.update(facts, now: now.boot)
        membership.noteProcessMemory(facts.memoryBytes, &peers, &context)
        noteDiskSize(facts)
        clients.boundSilentOutput(&context)
        clients.closeIdle(context)
        clients.watchLogins(&context)
        clients.secondPassed(&context)
        inquiries.expire(now: context.now.boot)
        let limit = context.keyBytesMax
        context.diagnostics.sample(
            groups.replicas, crossGroup: router.coordinated.coordinator?.counts.commands ?? 0,
            gauges: [
                .clients: clients.sessions.count, .memory: facts.residentBytes,
                .dataset: groups.keyBytes() - groups.tenantBytes(context).values.reduce(0, +),
                .capacity: limit > 0 ? limit : MemoryLimits.capacity(ofProcess: facts.memoryBytes),
                // The WAL's files are preallocated, so their size says little.
                .diskData: facts.diskDataBytes + groups.wal.heldBytes,
                .diskUsed: facts.diskUsedBytes, .diskFree: facts.diskFreeBytes,
                .diskTotal: facts.diskTotalBytes,
            ], now: now)
        context.watchOutages(groups.replicas)
        watchArchive()
        superviseHelpers()
    }

    /// Gives the engine the host's secrets, at the start and whenever they change.
    public mutating func adopt(_ secrets: HostSecrets) { context.access.secrets = secrets }

    /// Runs the timers that are due. The host calls this when `nextDeadline` has passed.
    public mutating func tick(now: ClockReading) {
        begin(now)
        if let share = context.timer?.share,
            share.resume(now: now.boot, hasTenantRequests: hasTenantRequests)
        {
            clients.loopResumed()
            groups.touchActive()
        }
        peers.closePendingConnections(context)
        router.endOrphans(groups.replicas, &context)
        groups.tick(peers, context)
        groups.replicas.withIntake { clients.tick(&router, &$0, &peers, &context) }
        settle()
    }

    /// Whether this node waits for others on behalf of an etcd tenant's request.
    private var hasTenantRequests: Bool {
        context.cluster.tenantGroups.contains { group, _ in
            router.awaitsReplies(of: group)
                || groups.replicas.contains(group) && groups.replicas[group].hasRequests
        }
    }

    /// Asks the node to stop. It first transfers its leaderships and finishes the writes in flight, which takes at most a second.
    public mutating func shutdown(now: ClockReading) {
        guard !context.isShuttingDown else { return }
        requestFullTurn(at: now)
        context.isShuttingDown = true
        context.hasMoreWork = true
        self.shutdown.begin(now: now.boot, slack: context.liveness.slack)
        clients.prepareDeparture(within: Shutdown.pause, &context)
        context.log(.notice, "shutdown")
    }

    // MARK: The history file

    /// Takes the events and metrics of earlier processes. Call it before the first turn.
    public mutating func restoreHistory(_ records: [String]) {
        context.diagnostics.restore(records)
    }

    /// Keeps those of the host's own log lines that are events.
    public mutating func addEvents(_ lines: [LogLine], now: ClockReading) {
        for line in lines { context.diagnostics.addEvent(line, now: now) }
    }

    /// The records to append to the history file.
    ///
    /// - Parameter isLast: the process is ending.
    public mutating func takeHistory(isLast: Bool = false) -> [String] {
        context.diagnostics.takeRecords(isLast: isLast)
    }

    /// The records of a history file that has nothing superfluous.
    public var wholeHistory: [String] { context.diagnostics.allRecords }

    // MARK: The directory

    /// The number of the next start on this directory, counted from 1. Liveness messages and the
    /// origins of commands carry it.
    public static func nextBoot(after recovered: borrowing RecoveredLog) throws(StartError)
        -> UInt64
    {
        try NodeHistory(recovered.nodeRecords).boots + 1
    }

    /// The number of members in the cluster according to a node's own records; 0 if they do not
    /// say.
    public static func memberCount(in records: [[UInt8]]) -> Int {
        guard let history = try? NodeHistory(records) else { return 0 }
        if let bytes = history.map, let map = try? ClusterMap(decoding: bytes.span) {
            return map.staying.count
        }
        return history.admitted?.count ?? 0
    }

    /// Whether a node's own records show that it has neither joined a cluster nor begun to found one.
    public static func isInNoCluster(_ records: [[UInt8]]) -> Bool {
        (try? NodeHistory(records)).map { $0.map == nil && $0.admitted == nil } ?? false
    }

    /// Whether a node's own records say that its log was truncated, and that some group has not yet restored the lost entries.
    public static func isUnderRepair(in records: [[UInt8]]) -> Bool {
        (try? NodeHistory(records))?.distrusted.isEmpty == false
    }

    /// Whether a node's own records hold a cluster map with other nodes, including those that are leaving.
    public static func hasPeers(in records: [[UInt8]]) -> Bool {
        guard let bytes = (try? NodeHistory(records))?.map,
            let map = try? ClusterMap(decoding: bytes.span)
        else { return false }
        return map.members.count > 1
    }
}
