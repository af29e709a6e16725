public import Bytes
internal import Cluster
internal import Commands
public import Configuration
internal import PeerProtocol
internal import RESP
public import Raft
internal import Replication
public import Snapshot
internal import Store
public import WAL

/// The deterministic part of a node. Client bytes, peer bytes, log completions and clock readings
/// go in; an `Outbox` comes out once per turn. The engine opens no socket, reads no clock and calls
/// nobody back, so the server and the simulator run the same code.
///
/// One turn: the host reports events (`receive`, `logDurable`, `tick` ...) and calls `endTurn`.
/// Then it drains `outbox` and writes the output of sessions and links.
public struct Engine: ~Copyable {
    var node: NodeState
    var sessions: SessionTable
    /// Filled by `endTurn`.
    public var outbox: Outbox
    /// The latest time at which the host must call `tick`.
    public internal(set) var nextDeadline = Instant.distantFuture
    /// The host should start the next turn without waiting for events, and call `tick` in it.
    public internal(set) var hasMoreWork = false
    /// An empty list that keeps its capacity: swapped with the list of ready sessions.
    private var spareReady: [SessionID] = []
    /// The sessions that get messages, while these are delivered.
    var pushed: [Int] = []
    /// When the host last called much too late: the process or the machine may have been suspended.
    private(set) var resumedAt = Instant(nanoseconds: .min)
    /// See `dismissClients`.
    var hasDismissedClients = false
    var firstGrowth = FirstGrowth.notAsked
    private let addressOnly = AddressOnly()

    /// Continues from a recovered log, or starts on an empty directory.
    ///
    /// - Parameter machine: identifies the machine's current boot. If it differs after a restart,
    ///   unsynced writes may be lost.
    /// - Parameter snapshots: the complete snapshots in the directory.
    /// - Parameter limits: smaller than the defaults in simulations.
    /// - Parameter versions: the versions that the node claims to speak; nil means those of this
    ///   program.
    /// - Throws: `StartError` when the directory does not fit this node, its configuration or this
    ///   program's versions.
    public init(
        configuration: Configuration, recovered: consuming RecoveredLog,
        snapshots: [SnapshotSummary] = [], seed: UInt64, machine: UInt64 = 0, now: ClockReading,
        liveness: PairLiveness, limits: NodeLimits = NodeLimits(),
        versions: ClosedRange<UInt32>? = nil
    ) throws(StartError) {
        let versions = versions ?? Hello.versions
        let beginning = try NodeBeginning(
            configuration, versions: versions, recovered.nodeRecords)
        node = NodeState(
            beginning, configuration: configuration, limits: limits, versions: versions,
            recovered: recovered,
            snapshots: snapshots.sorted { $0.id > $1.id }, seed: seed,
            machine: machine, now: now, liveness: liveness)
        sessions = SessionTable()
        outbox = Outbox()
        nextDeadline = now.boot
    }

    /// Updates the statistics for a new event, which may be the first of its turn.
    mutating func begin(_ now: ClockReading) {
        if now.boot - EngineLimits.standstill > nextDeadline { resumedAt = now.boot }
        node.diagnostics.begin(at: now.boot)
    }

    // MARK: Peers

    /// A connection to or from a peer was opened.
    public mutating func linkOpened(_ link: LinkID, dialed: NodeID?, now: ClockReading) {
        node.linkOpened(link, dialed: dialed, now: now)
    }

    /// A connection to a peer was closed, or could not be opened.
    public mutating func linkClosed(_ link: LinkID, dialed: NodeID?, now: ClockReading) {
        node.linkClosed(link, dialed: dialed, now: now)
    }

    /// Takes bytes that a peer sent.
    public mutating func receive(_ bytes: Span<UInt8>, link: LinkID, now: ClockReading) {
        begin(now)
        node.applyAllowance.tookUp(bytes.count)
        node.receive(bytes, link: link, sessions: &sessions, now: now)
        settle(now: now)
    }

    /// Lends the link's output to `body`, which returns how many bytes it wrote.
    public mutating func writeOutput(of link: LinkID, _ body: (Span<UInt8>) -> Int) {
        guard let index = node.peers.links.index(of: link),
            !node.peers.links[index].output.bytes.isEmpty
        else {
            return
        }
        let written = body(node.peers.links[index].output.bytes.readable)
        node.sent(written, over: index)
        node.peers.links[index].output.bytes.consume(written)
        // Frames that the window held back go out next, and no event will trigger that.
        if node.peers.links[index].hasWaiting {
            node.peers.links.markFlushing(index)
            hasMoreWork = true
        }
    }

    /// Moves the rest of the link's output out, for the host to queue.
    public mutating func takeOutput(of link: LinkID) -> ByteBuffer {
        guard let index = node.peers.links.index(of: link) else { return ByteBuffer() }
        node.sent(node.peers.links[index].output.bytes.count, over: index)
        return node.peers.links[index].output.bytes.take()
    }

    /// Number of output bytes of the link.
    public func output(of link: LinkID) -> Int {
        node.peers.links.index(of: link).map { node.peers.links[$0].output.bytes.count } ?? 0
    }

    /// Reports how many bytes the host has queued for the link.
    public mutating func outputQueued(_ bytes: Int, for link: LinkID) {
        guard let index = node.peers.links.index(of: link) else { return }
        node.peers.links[index].queued(bytes)
        if node.peers.links[index].hasWaiting { node.peers.links.markFlushing(index) }
    }

    // MARK: Log

    /// The log is written up to batch `written`, as durably as `appendfsync` asks, and certainly on
    /// disk up to batch `synced`. With `always` both are equal.
    public mutating func logDurable(written: UInt64, synced: UInt64, now: ClockReading) {
        invariant(synced <= written, "synced before it was written")
        begin(now)
        node.logDurable(written: written, synced: synced, now: now)
        settle(now: now)
    }

    /// Delivers older log bytes that the engine asked for; nil when they could not be read.
    public mutating func logRead(_ id: LogReadID, bytes: Span<UInt8>?, now: ClockReading) {
        begin(now)
        if let again = node.logRead(id, bytes: bytes, now: now) { outbox.logReads.append(again) }
        settle(now: now)
    }

    /// The log's disk is short of room, or has room again. While it is short, this node refuses as
    /// leader commands that add data. A leader whose log is stuck still transfers leadership if it
    /// can.
    public mutating func logSpaceChanged(to space: LogSpace, now: ClockReading) {
        node.logSpaceChanged(to: space, now: now)
        settle(now: now)
    }

    // MARK: Snapshots

    /// Reports the result of one of the outbox's snapshot commands.
    public mutating func snapshotMoved(_ event: SnapshotEvent, now: ClockReading) {
        begin(now)
        switch event {
        case .written(let id, let chunks): node.snapshots.written(id, chunks: chunks)
        case .durable(let summary):
            node.snapshotDurable(summary, now: now)
        case .failed(let id, let reason): node.snapshotFailed(id, reason, now: now)
        case .received(let id, let offset): node.snapshotReceived(id, upTo: offset)
        case .damaged(let id, let reason): node.snapshotDamaged(id, reason, now: now)
        case .loaded(let id, let bytes, let isLast):
            node.snapshotLoaded(id, bytes, isLast: isLast, now: now)
        case .loadFailed(let id, let reason): node.loadFailed(id, reason, now: now)
        case .unreadable(let id, let reason, let isLoad):
            node.snapshotUnreadable(id, reason, isLoad: isLoad, now: now)
        case .read(let id, let offset, let bytes, _):
            node.snapshotRead(id, offset: offset, bytes, now: now)
            for session in node.snapshots.exports.answered(id, offset: offset, bytes) {
                if let index = sessions.index(of: session) { sessions.markReady(index) }
            }
        case .abandoned: break
        case .removed(let id, let error):
            if let error {
                node.log(.warning, "snapshot-not-removed id=\(id) error=\"\(error)\"")
            }
        }
        settle(now: now)
    }

    // MARK: Facts of the host

    /// Updates the facts for INFO that only the host knows.
    public mutating func update(_ facts: HostFacts, now: ClockReading) {
        node.diagnostics.update(facts, now: now.boot)
        node.noteProcessMemory(facts.memoryBytes)
        boundSilentOutput(now: now)
        closeIdle(now: now)
    }

    /// The configuration, including changes by CONFIG SET.
    public var configuration: Configuration { node.configuration }

    // MARK: Peers, for the liveness thread

    /// The address at which a peer listens.
    public struct PeerAddress: Equatable, Sendable {
        public var node: NodeID
        public var name: String
        public var host: String
        public var port: Int
    }

    /// This node's id; 0 until a cluster has given it one.
    public var nodeID: NodeID { node.id }

    /// The current peers. They may change whenever `Outbox.arePeersNew` is set.
    public var peerAddresses: [PeerAddress] {
        node.peers.all.filter { !$0.isReplaced }.map {
            PeerAddress(node: $0.id, name: $0.name, host: $0.host, port: $0.port)
        }
    }

    /// All nodes of the cluster, including those that are leaving; empty before genesis.
    public var memberIDs: [NodeID] { node.map?.members.map { NodeID($0.id) } ?? [] }

    /// Equal on all nodes of the cluster; nil before genesis.
    public var clusterToken: UInt64? { node.map?.clusterID.high }

    /// The `initial-cluster` with which the cluster was founded; nil before that, and once nodes have joined or left.
    public var foundingList: String? {
        guard let map = node.map, map.epoch == 0 else { return nil }
        return map.members.map { "\($0.name)=\($0.host):\($0.peerPort)" }.joined(separator: ",")
    }

    // MARK: Time

    /// Runs the timers that are due. The host calls this when `nextDeadline` has passed.
    public mutating func tick(now: ClockReading) {
        begin(now)
        node.tick(now: now)
        expireWaiting(now: now)
        continueReplicaWaits(now: now)
        node.waiting.releaseHeld(&sessions, now: now.boot)
        settle(now: now)
    }

    /// Asks the node to stop. It transfers its leaderships first, which takes at most a second.
    public mutating func shutdown(now: ClockReading) {
        node.beginShutdown(now: now)
    }

    /// Ends the turn: its events become one log batch, one write per peer and one write per
    /// session.
    ///
    /// - Parameter now: read after the last event of the turn was processed. The leases that the
    ///   turn's reads relied on must still hold at this time.
    public mutating func endTurn(now: ClockReading) {
        confirmLeaseReads(now: now)
        confirmSubscriptions(now: now)
        runReady(now: now, mayRead: false)
        if node.coordinated.hasWork {
            node.runCoordinator(&sessions, now: now)
        }
        node.waiting.noteNewWaits(&sessions)
        node.endTurn(now: now)
        node.waiting.noteNewWaits(&sessions)
        // The lease check is over: answers from here on must not rely on a lease.
        settle(now: now, mayRead: false)
        // Not before the lease check, which the reads of this turn need.
        removeRetiredGroups(now: now)
        dismissClients()
        node.applyAllowance.renew(groups: node.replicas.awake.count)
        invariant(node.waiting.leaseReaders.isEmpty, "a lease read after the end of the turn")
        flush(now: now)
    }

    /// The host has carried out the turn's work and starts waiting for events.
    ///
    /// - Parameter used: processor time of the loop's thread since the previous call.
    public mutating func turnEnded(at now: Instant, used: Interval) {
        node.diagnostics.turnEnded(at: now, used: used)
        for group in node.replicas.awake where node.replicas[group].timesReplies {
            node.replicas[group].sent(now: now)
        }
    }

    // MARK: Inside a turn

    /// Applies committed entries, delivers answers, and lets sessions continue.
    private mutating func settle(now: ClockReading, mayRead: Bool = true) {
        let groups = node.replicas.awake
        // Groups may have fallen asleep since.
        let first = node.applyAllowance.first < groups.count ? node.applyAllowance.first : 0
        for offset in 0..<groups.count {
            let at = first + offset
            let group = groups[at < groups.count ? at : at - groups.count]
            // Most events concern few groups. The end of a turn touches all that are awake.
            guard node.replicas.isTouched(group) else { continue }
            node.settle(group, sessions: &sessions, now: now)
            node.replicas.markSettled(group)
        }
        node.considerAdoption(now: now)
        followSplits(now: now)
        runReady(now: now, mayRead: mayRead)
    }

    /// Continues the sessions that are ready, for example because they got an answer.
    private mutating func runReady(now: ClockReading, mayRead: Bool) {
        hasMoreWork = false
        var rounds = 0
        while !sessions.ready.isEmpty {
            // Sessions that used up their share, or whose next command is a read at the end of the
            // turn, continue in the next turn.
            rounds += 1
            if rounds > 2 {
                hasMoreWork = true
                return
            }
            // Swap instead of copying: a copy would cost an allocation per turn.
            var ready: [SessionID] = []
            swap(&ready, &spareReady)
            swap(&ready, &sessions.ready)
            for at in ready.indices {
                let id = ready[at]
                guard let index = sessions.index(of: id) else { continue }
                sessions[index].isReady = false
                finishGather(index, now: now)
                finishTransaction(index, now: now)
                run(index, now: now, mayRead: mayRead)
            }
            ready.removeAll(keepingCapacity: true)
            swap(&ready, &spareReady)
        }
    }

    /// Executes a session's input until it has to wait.
    mutating func run(_ index: Int, now: ClockReading, mayRead: Bool) {
        while true {
            switch node.execute(&sessions[index], now: now, mayRead: mayRead) {
            case .waiting:
                break
            case .shared, .readHeld:
                sessions.markReady(index)
            case .nodeCommand:
                if executeNodeCommand(index, now: now) { continue }
            }
            break
        }
        if !sessions[index].output.isEmpty || sessions[index].isClosing {
            sessions.markFlushing(index)
        }
        node.clients.account(&sessions[index])
        pauseOrResume(index)
        closeIfDone(index)
    }

    /// Fills the outbox, and decides when the next turn is due.
    private mutating func flush(now: ClockReading) {
        node.releaseMessages(now: now)
        deliverPushes(now: now)
        boundClientMemory()
        for at in sessions.flushing.indices {
            let id = sessions.flushing[at]
            guard let index = sessions.index(of: id) else { continue }
            sessions[index].isFlushing = false
            if !sessions[index].output.isEmpty { outbox.sessionsToFlush.append(id) }
            if sessions[index].isClosing { outbox.sessionsToClose.append(id) }
        }
        sessions.flushing.removeAll(keepingCapacity: true)
        node.clients.takeDropped(into: &outbox.sessionsToDrop)
        node.flush(into: &outbox, now: now)
        outbox.releasesMemory = node.freedMemory.takeDue()
        if !sessions.ready.isEmpty || node.hasUnrouted(now: now) || node.freedMemory.hasGarbage
            || node.snapshots.hasWork || node.hasMessagesHeldBack || node.coordinated.hasWork
            || node.defragmenter.hasWork
        {
            hasMoreWork = true
        }
        for group in node.replicas.awake
        where node.replicas[group].hasMoreToApply || node.replicas[group].hasMoreToServe
            || node.replicas[group].hasWaitersToCheck || node.replicas[group].isRunningScript
        {
            hasMoreWork = true
        }
        nextDeadline = node.nextDeadline(now: now)
    }
}
