internal import Bytes
internal import Cluster
internal import Commands
internal import DequeModule
@_spi(Admin) internal import Engine
internal import Groups
internal import NodeAdmin
internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Settings
internal import Snapshot
internal import Tiering
internal import WAL

@testable import Directives
@testable import Snapshotting

/// One run of the server on a simulated node. Only this part of the simulator runs the engine.
///
/// It does what `Server` does around libuv, in the same order: pass events to the engine, call
/// `tick` when the deadline has passed, call `endTurn`, and drain the outbox. `Simulation` plays
/// the world around it and uses the same connection numbers.
final class SimulatedProcess {
    let life: Int
    private var engine: Engine
    /// What the host tells the engine about the machine at the end of the next turn.
    var newFacts: HostFacts?
    /// The most that the keys have taken before the end of a turn, which frees garbage; nil unless a scenario asks.
    var peakKeyBytes: Int?
    private var countedReads = (own: 0, partner: 0, recalled: 0)
    let liveness: PairLiveness

    /// Events for the next turn.
    var inbox: Deque<Inbound> = []
    /// True between `beginTurn` and `endTurn`.
    private(set) var isTurning = false
    private var hasTimer = false
    /// When the next turn is planned.
    var turnAt: Moment?
    /// When the turn and the current sync end, and when the next pings are due. An event scheduled
    /// for any other time is stale.
    var turnEndsAt = Moment.never
    var syncEndsAt = Moment.never
    var pingAt = Moment.zero
    var log = LogThread()
    var snapshots: SnapshotThread
    /// Nil without tiering.
    private(set) var store: SimulatedStore?
    /// The peer ids that this process is dialing, by connection.
    var dialing: [Int: Int] = [:]
    /// The newest batch that truncates the log of some group.
    var cutBatch: UInt64 = 0
    /// A snapshot is being received from a peer or waits to be loaded.
    var isInstalling = false
    /// Unsent output bytes of each connection.
    var queued: [Int: Int] = [:]
    var turns = 0
    /// The process was asked to shut down.
    private(set) var isEnding = false
    /// It has been connected to a peer of another version.
    var hasMetOtherVersion = false
    /// The number of bytes that it has received from clients.
    var clientBytes = 0
    /// The groups of which it had a replica after the last turn.
    var groups: [UInt32] = []
    /// Its `mapEpochs` after the last turn.
    var seenEpochs: (nodes: UInt64, rest: UInt64) = (0, 0)
    /// The index at which the checker last compared each group's state.
    var hashedUpTo: [UInt32: UInt64] = [:]

    private var console: SessionID?
    private var probe: SessionID?
    private var sessions: [Int: SessionID] = [:]
    private var connections: [SessionID: Int] = [:]
    /// Open peer connections, with the peer that was dialed, if any.
    private var links: [Int: NodeID?] = [:]

    private init(
        life: Int, engine: consuming Engine, liveness: PairLiveness,
        snapshots: consuming SnapshotThread
    ) {
        self.life = life
        self.snapshots = snapshots
        self.engine = engine
        self.liveness = liveness
    }

    /// The damage that the start of this process found.
    private(set) var findings = Findings()

    struct Findings {
        /// The damage found in the log.
        var damage: String?
        var cutsLog = false
        var damagedSnapshots: [SnapshotID] = []
    }

    /// Recovers the disk and starts a process on it.
    ///
    /// - Parameter repairCut: chance that the machine loses power while a damaged log is truncated.
    static func start(
        on node: SimulatedNode, options: SwarmOptions, repairCut: Double, now: ClockReading
    ) throws -> SimulatedProcess {
        // As in the server, sync the files first: whatever
        // recovery reads must survive a later crash.
        node.disk.syncAll()
        var parameters = WALParameters(saltSeed: node.random.next())
        parameters.segmentBytes = options.segmentBytes
        var snapshots = SnapshotThread(on: node.snapshots)
        let recovered = try WALRecovery.open(
            node.disk, parameters, mayRepair: options.nodes > 1,
            snapshots: { snapshots.newestWhole() })
        if let repair = recovered.repair {
            // Power can fail during a repair, too.
            let cut = node.random.happens(repairCut)
            var steps = cut ? node.random.integer(0...(2 * repair.setAside.count + 3)) : .max
            let isDone = node.disk.carryOut(repair) {
                steps -= 1
                return steps >= 0
            }
            guard isDone else { throw RepairCut() }
        }
        for segment in recovered.obsoleteSegments { node.disk.remove(segment) }
        let listing = try snapshots.list()
        let findings = Findings(
            damage: recovered.damage.map { "\($0)" }, cutsLog: recovered.repair != nil,
            damagedSnapshots: listing.damaged.map(\.id))
        var configuration = try Configuration.simulated(
            node: node.configuredAs ?? node.number, joins: node.joins, options: options,
            directives: node.directives)
        configuration.wasMember = node.hasFoundingRecord
        configuration.foundingDelay = node.foundingDelay
        let store = SimulatedStore()
        var tier: ColdTier?
        if options.tiering.chance > 0, node.mayTier, !configuration.witness,
            let limits = options.tiering.limits(seed: node.random.next())
        {
            tier = ColdTier(store, limits: limits) { invariantFailed($0) }
            configuration.storage.engine = .rocksdb
            configuration.storage.maxBytes = options.tiering.maxBytes
        }
        let liveness = PairLiveness(
            node: NodeID(0), boot: try Engine.nextBoot(after: recovered), peers: [],
            promise: configuration.electionTimeout,
            drift: configuration.leaseDrift, busyLimit: configuration.busyLimit,
            diskStallLimit: configuration.diskStallLimit, now: now.boot)
        let timer =
            options.slowCommands > 0
            ? CommandTimer(slowShare: options.slowCommands, seed: node.random.next()) : nil
        let engine = try Engine(
            configuration: configuration, admin: AdminCommands.self, recovered: recovered,
            snapshots: listing.snapshots,
            seed: node.random.next(), machine: node.machine, now: now, liveness: liveness,
            tier: tier, timer: timer, limits: options.limits,
            versions: min(Hello.versions.lowerBound, node.version)...node.version)
        let process = SimulatedProcess(
            life: node.life, engine: engine, liveness: liveness, snapshots: snapshots)
        process.findings = findings
        process.hasTimer = timer != nil
        if configuration.autoSplit {
            var facts = HostFacts()
            facts.busyPercent = 100
            process.newFacts = facts
        }
        if tier != nil { process.store = store }
        return process
    }

    /// The machine lost power while it truncated a damaged log.
    struct RepairCut: Error {}

    // A turn

    /// Handles everything that has arrived. The turn takes simulated time and ends with `endTurn`.
    func beginTurn(now: ClockReading) {
        invariant(!isTurning, "a turn within a turn")
        isTurning = true
        liveness.stampLoop(now: now.boot)
        while let inbound = inbox.popFirst() { take(inbound, now: now) }
        if engine.hasMoreWork || engine.nextDeadline <= now.boot { engine.tick(now: now) }
    }

    private func take(_ inbound: Inbound, now: ClockReading) {
        switch inbound {
        case .linkOpened(let connection, let dialed):
            let peer = dialed.map { NodeID(UInt16($0)) }
            links[connection] = .some(peer)
            engine.linkOpened(LinkID(UInt64(connection)), dialed: peer, now: now)
        case .dialFailed(let connection, let peer):
            engine.linkClosed(
                LinkID(UInt64(connection)), dialed: NodeID(UInt16(peer)), now: now)
        case .linkBytes(let connection, let bytes):
            guard links[connection] != nil else { return }
            engine.receive(bytes.span, link: LinkID(UInt64(connection)), now: now)
        case .linkClosed(let connection):
            guard let dialed = links.removeValue(forKey: connection) else { return }
            engine.linkClosed(LinkID(UInt64(connection)), dialed: dialed, now: now)
        case .sessionOpened(let connection, let client):
            open(connection, client: client, now: now)
        case .sessionBytes(let connection, let bytes):
            guard let session = sessions[connection] else { return }
            clientBytes += bytes.count
            engine.receive(bytes.span, from: session, now: now)
        case .sessionClosed(let connection):
            guard let session = sessions.removeValue(forKey: connection) else { return }
            connections[session] = nil
            engine.close(session)
        case .outputQueued(let connection, let bytes):
            if let session = sessions[connection] {
                engine.outputQueued(bytes, for: session, now: now)
            } else if links[connection] != nil {
                engine.outputQueued(bytes, for: LinkID(UInt64(connection)))
            }
        case .operation(let text): console = operate(text, replacing: console, now: now)
        case .probe(let text): probe = operate(text, replacing: probe, now: now)
        case .snapshot(let event): engine.snapshotMoved(event, now: now)
        case .store(let event): engine.storeMoved(event, now: now)
        case .logSpace(let space): engine.logSpaceChanged(to: space, now: now)
        case .logProgress(let progress):
            engine.logDurable(written: progress.written, synced: progress.synced, now: now)
        case .logRead(let id, let bytes):
            if let bytes {
                engine.logRead(LogReadID(id), bytes: bytes.span, now: now)
            } else {
                engine.logRead(LogReadID(id), bytes: nil, now: now)
            }
        }
    }

    private func open(_ connection: Int, client: Int, now: ClockReading) {
        let session = engine.open(
            address: "10.1.0.\(client):\(40000 + connection % 20000)", local: "10.0.0.1:6379",
            descriptor: Int32(truncatingIfNeeded: connection), now: now)
        guard let session else { invariantFailed("more clients than maxclients") }
        sessions[connection] = session
        connections[session] = connection
    }

    /// Runs a command over a new local connection, and returns that. The reply is ignored.
    private func operate(_ text: String, replacing former: SessionID?, now: ClockReading)
        -> SessionID?
    {
        if let former { engine.close(former) }
        let session = engine.open(
            address: "127.0.0.1:1", local: "127.0.0.1:6379", descriptor: 1, now: now)
        if let session { engine.receive(Array((text + "\r\n").utf8).span, from: session, now: now) }
        return session
    }

    func accesses(of group: UInt32) -> Int { engine.accesses(of: GroupID(group)) }

    /// Adds the follower reads since the last call to `counts`.
    func countFollowerReads(into counts: inout FaultCounts) {
        let totals = engine.followerReadCounts
        counts.add(.followerRead, max(0, totals.own - countedReads.own))
        counts.add(.partnerRead, max(0, totals.partner - countedReads.partner))
        counts.add(.readRecalled, max(0, totals.recalled - countedReads.recalled))
        countedReads = totals
    }

    /// Ends the turn and drains the outbox.
    func endTurn(now: ClockReading) -> Outbound {
        invariant(isTurning, "the end of no turn")
        isTurning = false
        if let facts = newFacts.take() { engine.update(facts, now: now) }
        if let peak = peakKeyBytes { peakKeyBytes = max(peak, engine.keyBytes) }
        engine.endTurn(now: now)
        engine.checkSkippedPhases()
        if hasTimer { engine.turnEnded(at: now.boot, used: .seconds(1)) }
        liveness.stampLoop(now: now.boot)
        var outbound = Outbound()
        drainLog(into: &outbound)
        drainLinks(into: &outbound)
        drainSessions(into: &outbound)
        outbound.lines = engine.outbox.lines.map(\.text)
        engine.outbox.lines.removeAll(keepingCapacity: true)
        outbound.sleep = engine.outbox.sleep
        engine.outbox.sleep = nil
        switch engine.outbox.exit {
        case .shutdown: outbound.exit = .orderly
        case .fatal(let reason): outbound.exit = .fatal(reason)
        case nil: break
        }
        outbound.hasMoreWork = engine.hasMoreWork
        outbound.nextDeadline = engine.nextDeadline
        return outbound
    }

    private func drainLog(into outbound: inout Outbound) {
        if let batch = engine.outbox.batch.take() { outbound.batches.append(LogBatch(batch)) }
        outbound.reads = engine.outbox.logReads.map {
            LogReadWish(
                id: $0.id.raw, segment: $0.position.segment, offset: $0.position.offset,
                count: $0.count)
        }
        engine.outbox.logReads.removeAll(keepingCapacity: true)
        outbound.segmentsReleased = engine.outbox.segmentsReleased
        engine.outbox.segmentsReleased.removeAll(keepingCapacity: true)
        swap(&outbound.storeCommands, &engine.outbox.storeCommands)
        snapshots.add(engine.outbox.snapshotCommands)
        engine.outbox.snapshotCommands.removeAll(keepingCapacity: true)
    }

    private func drainLinks(into outbound: inout Outbound) {
        outbound.dials = engine.outbox.dials.map { dial in
            // The host is "10.0.0." followed by the node's number.
            (Int(dial.peer.raw), dial.host.split(separator: ".").last.flatMap { Int($0) } ?? 0)
        }
        engine.outbox.dials.removeAll(keepingCapacity: true)
        let flushing = engine.outbox.linksToFlush
        engine.outbox.linksToFlush.removeAll(keepingCapacity: true)
        for link in flushing {
            let connection = Int(link.raw)
            guard links[connection] != nil else { continue }
            let bytes = engine.takeOutput(of: link).copyBytes()
            if !bytes.isEmpty { outbound.output.append((connection, bytes)) }
        }
        let closing = engine.outbox.linksToClose
        engine.outbox.linksToClose.removeAll(keepingCapacity: true)
        for link in closing {
            let connection = Int(link.raw)
            guard links[connection] != nil else { continue }
            outbound.closes.append(connection)
            // The engine hears that the link closed through the
            // inbox, as it would from libuv's close callback.
            inbox.append(.linkClosed(connection: connection))
        }
    }

    private func drainSessions(into outbound: inout Outbound) {
        let flushing = engine.outbox.sessionsToFlush
        engine.outbox.sessionsToFlush.removeAll(keepingCapacity: true)
        for session in flushing {
            guard let connection = connections[session] else { continue }
            let bytes = engine.takeOutput(of: session).copyBytes()
            if !bytes.isEmpty { outbound.output.append((connection, bytes)) }
        }
        let closing = engine.outbox.sessionsToClose + engine.outbox.sessionsToDrop
        engine.outbox.sessionsToClose.removeAll(keepingCapacity: true)
        engine.outbox.sessionsToDrop.removeAll(keepingCapacity: true)
        for session in closing {
            guard let connection = connections[session] else { continue }
            outbound.closes.append(connection)
            inbox.append(.sessionClosed(connection: connection))
        }
        outbound.pauses = engine.outbox.sessionsToPause.compactMap { connections[$0] }
        outbound.resumes = engine.outbox.sessionsToResume.compactMap { connections[$0] }
        engine.outbox.sessionsToPause.removeAll(keepingCapacity: true)
        engine.outbox.sessionsToResume.removeAll(keepingCapacity: true)
    }

    /// Asks the engine to transfer its leaderships and stop.
    func shutDown(now: ClockReading) {
        isEnding = true
        engine.shutdown(now: now)
    }

    // The log thread and the liveness thread

    func syncStarted(now: Instant) { liveness.syncStarted(now: now) }

    func syncFinished(now: Instant) { liveness.syncFinished(now: now) }

    /// The encoded ping for a peer, or nil while this process must not claim to be healthy.
    func ping(to peer: Int, now: Instant) -> [UInt8]? {
        guard let ping = liveness.ping(to: NodeID(UInt16(peer)), now: now) else { return nil }
        return encode(.ping(ping))
    }

    /// Handles a liveness message and returns the reply to send, if any.
    func receiveLiveness(_ bytes: [UInt8], now: ClockReading) -> [UInt8]? {
        guard let message = try? LivenessMessage.decode(bytes.span) else {
            invariantFailed("a liveness message that cannot be read")
        }
        switch message {
        case .ping(let ping):
            return liveness.receive(ping, now: now.boot, wall: now.wall).map { encode(.pong($0)) }
        case .pong(let pong):
            liveness.receive(pong, now: now.boot)
            return nil
        }
    }

    private func encode(_ message: LivenessMessage) -> [UInt8] {
        var bytes = ByteBuffer()
        message.encode(into: &bytes)
        return bytes.copyBytes()
    }

    // State for the checkers

    func checkInvariants(walksLogs: Bool, walksKeys: Bool) {
        engine.checkInvariants(walksLogs: walksLogs, walksKeys: walksKeys)
    }

    /// One reading per group, in the order of the groups.
    func readings() -> [ReplicaReading] {
        engine.replicas.map {
            ReplicaReading(
                group: $0.group.raw, isLeader: $0.role == .leader, term: $0.term,
                commit: $0.commit, applied: $0.applied, firstIndex: $0.firstIndex,
                lastIndex: $0.lastIndex,
                appliedTerm: $0.appliedTerm, hasCommittedInTerm: $0.hasCommittedInTerm,
                slots: $0.isRetired ? nil : $0.slots, isRetired: $0.isRetired,
                isBetweenStates: $0.isBetweenStates,
                keyBytes: $0.keyBytes, lastEviction: $0.lastEviction, logBytes: $0.logBytes)
        }
    }

    /// Nil unless it leads the group.
    func leadership(of group: UInt32, now: Instant) -> (term: UInt64, holdsLease: Bool)? {
        engine.leadership(of: GroupID(group), now: now)
    }

    /// The voter sets whose majorities some group needs, according to the logs here: one set of
    /// node ids per group, two during a membership change.
    func electorates() -> [[Int]] {
        engine.replicas.flatMap { [$0.voters, $0.outgoing] }.filter { !$0.isEmpty }
            .map { $0.map { Int($0.raw) } }
    }

    /// Whether it knows the cluster and has the replicas that belong to it.
    var hasItsGroups: Bool { engine.hasItsGroups }

    var map: ClusterMap? { engine.clusterMap }
    var placements: [String] { engine.placements }
    var unfinishedWork: [String] { engine.unfinishedWork }

    /// The snapshot that is being written, and its bytes so far.
    var snapshotProgress: (id: SnapshotID, bytes: Int)? {
        engine.groups.snapshots.taking.map {
            ($0.id, $0.given * SnapshotLimits.chunkBytes + $0.stream.count)
        }
    }
    var keyBytes: Int { engine.keyBytes }
    var keyBytesMax: Int { engine.keyBytesMax }
    var hasCriticalWitnessLag: Bool { engine.hasCriticalWitnessLag(in: GroupID(1)) }
    func readerStatus(of group: UInt32) -> String? { engine.readerStatus(of: GroupID(group)) }
    var newestCut: Cut? { engine.newestCut }
    /// Changes of the settings count, too: they include the placement policy.
    var mapEpochs: (nodes: UInt64, rest: UInt64) {
        (engine.mapEpochs.nodes, engine.mapEpochs.rest + (map?.settings.version ?? 0))
    }
    var activeGroups: Int { engine.activeGroups }

    /// Whether no replica is to move.
    var isPlacementSettled: Bool { engine.isPlacementSettled }

    /// Whether some group is changing its members.
    var isChanging: Bool { engine.replicas.contains(where: \.isChanging) }

    /// Whether a replica has lost its state and waits for a peer's snapshot.
    var lacksState: Bool { engine.replicas.contains(where: \.lacksState) }

    /// Whether the node is a member of a cluster, as far as it knows.
    var isMember: Bool {
        engine.muteReason == nil && engine.nodeID.raw != 0 && engine.hasReplicas
    }

    /// Its node id; 0 before it has one.
    var nodeID: Int { Int(engine.nodeID.raw) }

    /// The cluster's version; nil without a cluster.
    var clusterVersion: UInt32? { engine.clusterVersion }

    /// The newest version that each connected peer speaks.
    var peerVersions: [UInt32] { engine.peerVersions }
    var hasOpenTransactions: Bool { engine.hasOpenTransactions }

    /// The ids of the members of its cluster, as far as it knows.
    var memberIDs: [Int] { engine.memberIDs.map { Int($0.raw) } }

    /// Why the node takes no part in the cluster; nil if it does.
    var muteReason: String? { engine.muteReason }

    /// The voters of a group, according to this node's log; nil during a membership change.
    func voters(of group: UInt32) -> [Int]? {
        guard let replica = engine.replicas.first(where: { $0.group.raw == group }),
            !replica.isChanging
        else { return nil }
        return replica.voters.map { Int($0.raw) }
    }

    /// Whether the engine knows that its log may lack entries that it has acknowledged.
    var mayLackEntries: Bool { engine.mayLackEntries }

    /// Groups whose damaged log was truncated and has not been completed by the peers yet.
    var groupsUnderRepair: [UInt32] { engine.groupsUnderRepair.map(\.raw) }

    /// Whether `groupsUnderRepair` has any group.
    var isUnderRepair: Bool { engine.isUnderRepair }

    /// The snapshots that the engine would use.
    var snapshotIDs: [SnapshotID] { engine.snapshotIDs }

    /// Whether some replica is loading a snapshot.
    var isLoading: Bool { engine.replicas.contains(where: \.isLoading) }

    /// Whether every replica has its state.
    var hasStates: Bool { engine.replicas.allSatisfy { !$0.isLoading && !$0.lacksState } }

    /// Whether clients may still get -LOADING because of the start.
    var isStarting: Bool { engine.context.isLoading || engine.context.isStarting }

    /// Groups that lost their state and need a peer's snapshot.
    var groupsWithoutState: [UInt32] { engine.replicas.filter(\.lacksState).map(\.group.raw) }

    /// What a leader knows about its followers, to help explain a stalled cluster.
    func followers(of group: UInt32) -> String {
        engine.replicas.filter { $0.group.raw == group }.flatMap(\.followers).map {
            "\($0.id) \($0.state) match \($0.match) next \($0.next) inflight \($0.inflightBytes)"
                + ($0.isLinked ? "" : " no link")
        }.joined(separator: ", ")
    }

    /// The state hash of this node's replica of a group, at its applied index.
    func stateHash(_ group: UInt32) -> UInt64? { engine.stateHash(GroupID(group)) }
}

extension Configuration {
    /// The configuration of a simulated node; settings not named here keep their defaults.
    static func simulated(
        node: Int, joins: Bool, options: SwarmOptions, directives: [String: String] = [:]
    ) throws -> Configuration {
        let members = (1...options.nodes).map { "n\($0)=10.0.0.\($0):17000" }
        var overrides: [(String, String)] = [
            ("node-name", "n\(node)"),
            joins
                ? ("join", "yes") : ("initial-cluster", members.joined(separator: ",")),
            ("initial-groups", "\(options.groups)"),
            ("replication-factor", "\(options.replicationFactor)"),
            ("witness", options.witnesses.contains(node) ? "yes" : "no"),
            ("port", "7000"),
            ("cluster-port", "17000"),
            ("bind", "10.0.0.\(node)"),
            // TLS belongs to the host, which is not simulated.
            ("cluster-insecure", "yes"),
            ("election-timeout", "\(options.electionTimeout.milliseconds)"),
            ("heartbeat-interval", "\(options.heartbeat.milliseconds)"),
            ("request-timeout", "\(options.requestTimeout.milliseconds)"),
            ("follower-reads", options.followerReads ? "yes" : "auto"),
            ("leader-priority", "\(options.priority(of: node))"),
            ("read-lease", options.leaseDirective),
            ("appendfsync", options.disk.mode.rawValue),
            ("allow-write-loss", "yes"),
        ]
        let region = options.region(of: node)
        if !region.isEmpty { overrides.append(("region", region)) }
        for (name, value) in options.directives.sorted(by: <) { overrides.append((name, value)) }
        for (name, value) in directives.sorted(by: <) { overrides.append((name, value)) }
        var configuration = try Configuration.parse(
            file: "", name: "simulated", overrides: overrides)
        if let interval = options.cutInterval {
            configuration.archive.url = "file:///archive"
            configuration.archive.interval = interval
        }
        configuration.mayBeVirtualMachine = options.virtualMachines.contains(node)
        configuration.zone = options.zone(of: node)
        configuration.machine = options.machine(of: node)
        // These may be smaller than an operator could choose, so that their limits are reached.
        configuration.nodeReplaceAfterSeconds = options.replaceAfterSeconds
        configuration.raftLogCache = options.logCacheBytes
        configuration.walMaxSize = options.walMaxSize
        configuration.walGrowthPercentage = options.walGrowthPercentage
        configuration.queueWaitLimit = options.queueWaitLimit
        configuration.onceMaxSize = options.onceMaxSize
        configuration.onceTimeout = options.onceTimeout
        configuration.maxMemory = options.maxMemory
        configuration.eviction.policy = options.eviction
        configuration.eviction.prefixes = [EvictableWorkload.prefix]
        configuration.trackingMaxStaleness = options.trackingStaleness
        configuration.maxMemoryClients = .bytes(options.clientMemory)
        configuration.autoSplit = options.splitSize > 0
        if configuration.autoSplit {
            configuration.splitSize = options.splitSize
            configuration.splitShareSize = options.spreadsOnDemand ? 0 : options.splitSize / 2
            configuration.splitLoad = 20
            if let seconds = options.mergeAfterSeconds { configuration.mergeAfterSeconds = seconds }
            configuration.splitMaxGroups = max(8, options.groups + 4)
        }
        return configuration
    }
}

extension CommandTimer {
    /// A timer that makes its times up. They do not advance the simulation's clock.
    fileprivate convenience init(slowShare: Double, seed: UInt64) {
        var (random, now) = (SeededGenerator(seed: seed), Instant(nanoseconds: 0))
        self.init(turnBudget: .milliseconds(5)) {
            now = now + (random.happens(slowShare) ? .milliseconds(3) : .microseconds(1))
            return now
        }
    }
}
