internal import Bytes
internal import Cryptography
internal import DataFiles
internal import Engine
internal import Glibc
internal import Logging
internal import NodeCore
internal import Raft
internal import Settings
public import UV
internal import WAL

/// A running node: the loop, the engine on it, and the sockets, threads and files around them. Loop
/// thread only.
///
/// The engine decides; the host moves bytes. Every callback of the loop makes one call into the
/// engine, and once per turn, just before the loop sleeps, the host carries out the engine's outbox
/// (NodeHost+Turn). Sockets, threads and files belong to the host's parts, each in its own file:
///
///     clients         sessions' sockets             ClientListener, ClientConnection, IOThread
///     cluster         the cluster port              ClusterListener, ConnectionGreeting
///     links           the peers' sockets            PeerLinks, RelayedDial, PeerDial
///     relays          connections between peers     PeerRelays
///     exchanges       the targets of MIGRATE        Exchanges
///     livenessThread  pings, on their own loop      LivenessThread, LivenessExchange
///     logLink         the log's threads             LogLink, LogThread
///     snapshotLink    the snapshots' thread         SnapshotLink, SnapshotThread
///     storeThreads    the value store's threads     StoreThreads, StoreDirectory
///     history         events and metrics on disk    HistoryThread, HistoryFile
public final class NodeHost {
    let loop: Loop
    let log: Logger
    let sink: LogSink
    let liveness: PairLiveness
    /// The `maxclients` for which the start has secured file descriptors. A stored value may be higher.
    let fittedMaxclients: Int
    var engine: Engine
    // Set before the loop runs; they refer back to the host.
    private(set) var clients: ClientListener!
    private(set) var cluster: ClusterListener!
    private(set) var links: PeerLinks!
    private(set) var relays: PeerRelays!
    private(set) var exchanges: Exchanges!
    private(set) var logLink: LogLink!
    private(set) var snapshotLink: SnapshotLink!
    /// Nil with `storage-engine memory`.
    private(set) var storeThreads: StoreThreads?
    private(set) var livenessThread: LivenessThread!
    private(set) var credentials: Credentials
    /// The files at the last reload, even if it failed: a failure is logged once.
    private var triedSources: Credentials.Sources
    private var secrets = HostSecrets()
    let auditLog: AuditLog?
    let history: HistoryThread
    private let storeWatch: StoreWatch?
    private let directory: DataDirectory
    private let bind: BindAddresses
    private let reserve: DiskReserve
    private let manager = ServiceManager()
    private var frontEnds: FrontEnds?
    private var archiver, follower: ArchiverSupervisor?
    private var joining: JoinRequest?
    private var mustRecordJoin = false
    var unsavedFounding: FoundingRecord?

    let turn: TurnTimers
    var spare = SpareLists()
    var cpuClock = LoopCPUClock()
    private var loopLoad = LoopLoad()
    private var signals: [SignalWatcher] = []
    private var signalsReceived = 0
    private var lines = LineBudget()
    private var facts: ProcessFacts
    /// An absolute path; empty if the configuration came from elsewhere.
    let configurationFile: String
    private var secondsWithoutReserve = 0
    private var hasToldDeletion = false
    private(set) var exitReason: ExitReason?
    private var shutdownTimer: Timer?

    init(
        _ configuration: Configuration, file: String, sink: LogSink, _ loop: Loop,
        _ places: NodePlaces, _ liveness: PairLiveness, _ store: StoreDirectory?,
        _ history: HistoryThread, _ engine: consuming Engine
    ) throws(UVError) {
        self.loop = loop
        self.sink = sink
        log = Logger(sink)
        self.liveness = liveness
        fittedMaxclients = configuration.maxclients
        self.engine = engine
        self.history = history
        storeWatch = store?.watch
        facts = ProcessFacts(configurationFile: file)
        configurationFile = file
        turn = TurnTimers(loop)
        let segmentBytes = self.engine.walSegmentBytes
        directory = places.directory
        bind = places.bind
        credentials = places.credentials
        triedSources = credentials.sources
        secrets.seed = secureRandomBytes(32)
        secrets.gatewayToken = secureRandomBytes(32).hexadecimal
        secrets.archiverToken = secureRandomBytes(32).hexadecimal
        secrets.followerToken = secureRandomBytes(32).hexadecimal
        auditLog =
            configuration.access.auditFile.isEmpty
            ? nil : try AuditLog(path: configuration.access.auditFile, Logger(sink))
        loop.handshakesPerTurn = ServerLimits.handshakesPerTurn
        reserve = DiskReserve(
            places.directory,
            bytes: min(
                ServerLimits.reserveSegments
                    * WALLimits.segmentBytes(forLogOf: configuration.walMaxSize),
                (places.directory.totalBytes ?? .max) / ServerLimits.reserveShare))
        clients = try ClientListener(self, places.clientListeners)
        cluster = ClusterListener(self, places.clusterListeners)
        links = PeerLinks(self, from: places.bind)
        relays = PeerRelays(self, from: places.bind)
        exchanges = Exchanges(loop, from: places.bind)
        logLink = try LogLink(
            self, directory, reserve, mode: configuration.appendfsync,
            segmentBytes: segmentBytes, liveness)
        snapshotLink = try SnapshotLink(
            directory, reservedBytes: segmentBytes, reserve: reserve, on: loop
        ) { [unowned self] event in
            self.engine.snapshotMoved(event, now: SystemClock.reading())
        }
        if let store {
            storeThreads = try StoreThreads(store, on: loop) { [unowned self] event in
                self.engine.storeMoved(event, now: SystemClock.reading())
            }
        }
        livenessThread = try LivenessThread(
            LivenessSettings(configuration, self.engine, from: places.bind, credentials.peers),
            liveness, log: log)
        logLink.policy.hasPeers = !self.engine.peerAddresses.isEmpty
        self.engine.outbox.arePeersNew = false
        turn.onTurn = { [unowned self] in endTurn() }
        turn.onSecond = { [unowned self] in secondPassed() }
        adoptCredentials()
        // The cluster may have stored other TLS directives than the file has.
        followCredentials()
    }

    /// Where clients are accepted; with the actual port if the configured one is 0.
    public var clientAddresses: [String] {
        clients.addresses(secure: false).map(\.description)
            + clients.addresses(secure: true).map { "tls://\($0)" }
    }

    /// Starts the HTTP gateway and the etcd front end, if the configuration asks for them. The archiver follows
    /// when this node is to host it.
    public func startFrontEnds() throws(UVError) {
        let addresses = clients.addresses(secure: engine.configuration.port == 0)
        if !addresses.isEmpty {
            let (program, node) = (
                facts.programBeside("skein"), GatewaySupervisor.nearest(addresses)
            )
            archiver = ArchiverSupervisor(
                program: program, node: node, token: secrets.archiverToken, log)
            follower = ArchiverSupervisor(
                .follower, program: program, node: node, token: secrets.followerToken, log)
        }
        frontEnds = FrontEnds(
            program: facts.programBeside("skein-gateway"), addresses: addresses,
            token: secrets.gatewayToken, log)
        try frontEnds?.follow(engine.configuration, clients)
    }

    /// Asks to be taken into a cluster if `join` names members.
    ///
    /// - Parameter mustRecordJoin: whether to append `join yes` to the configuration file once the node has peers.
    public func startJoining(mustRecordJoin: Bool) {
        self.mustRecordJoin = mustRecordJoin
        recordJoinIfDue()
        let places = engine.configuration.joinThrough
        guard !places.isEmpty else { return }
        joining = JoinRequest(self, from: bind, through: places)
    }

    /// Blocks the loop for one sync, once.
    func recordJoinIfDue() {
        guard mustRecordJoin, engine.memberIDs.count > 1 else { return }
        mustRecordJoin = false
        Self.recordJoin(in: configurationFile, log)
    }

    /// Blocks the loop for one sync, once: in the turn in which the node becomes a member, before it replies to any write.
    func recordFoundingIfDue() {
        guard !engine.memberIDs.isEmpty else { return }
        unsavedFounding.take()?.save(log)
    }

    /// Lets a node that has run alone take others in. This blocks the loop for one sync.
    func prepareExpansion() {
        var listeners: [TCPListener] = []
        do {
            if let reason = engine.configuration.objectionToClusterPort {
                throw NodeStartError(reason)
            }
            listeners = try bind.listen(
                port: UInt16(engine.configuration.peerPort),
                backlog: engine.configuration.tcpBacklog, on: loop)
            try TextFile.append(Self.joinDirective, to: configurationFile)
            cluster.add(listeners)
            engine.expansionPrepared(problem: nil)
        } catch {
            for listener in listeners { listener.close() }
            engine.expansionPrepared(problem: "\(error)")
        }
    }

    /// Serves until the node stops and its log is closed. Returns the exit code of the process.
    /// Call `close` afterwards.
    public func run() -> Int32 {
        secondPassed()
        manager.tell(.ready)
        runLoop()
        letGo()
        switch exitReason {
        case .fatal(let reason):
            log.critical("stopped reason=\"\(reason)\"")
            return 1
        case .shutdown, nil:
            log.notice("stopped reason=shutdown")
            return 0
        }
    }

    /// SIGTERM and SIGINT shut the node down cleanly (a second signal terminates the process at once);
    /// SIGHUP reopens the log files.
    public func watchSignals() throws(UVError) {
        for number in [SIGTERM, SIGINT] {
            let watcher = try SignalWatcher(loop, number) { [unowned self] in asked(by: number) }
            signals.append(watcher)
        }
        signals.append(
            try SignalWatcher(loop, SIGHUP) { [unowned self] in
                sink.reopen()
                auditLog?.reopen()
            })
    }

    private func asked(by signal: Int32) {
        signalsReceived += 1
        // Exiting at any moment is as safe for the write-ahead log as a kill.
        if signalsReceived > 1 { _exit(128 + signal) }
        shutDown(reason: signal == SIGINT ? "SIGINT" : "SIGTERM")
    }

    /// Lets the engine transfer its leaderships, then stops.
    public func shutDown(reason: String) {
        guard shutdownTimer == nil else { return }
        log.notice("shutdown reason=\(reason)")
        manager.tell(.stopping)
        frontEnds.take()?.stop()
        archiver.take()?.stop()
        follower.take()?.stop()
        engine.shutdown(now: SystemClock.reading())
        shutdownTimer = Timer(loop) { [unowned self] in stop(.shutdown) }
        shutdownTimer?.start(after: ServerLimits.shutdownTime)
    }

    /// Ends `run` after this turn. Only the first reason counts.
    func stop(_ reason: ExitReason) {
        if exitReason == nil { exitReason = reason }
        loop.stop()
    }

    /// Tells the log and the liveness thread that the membership, or this node's place in it, has changed.
    func tellPeers() {
        logLink.policy.hasPeers = !engine.peerAddresses.isEmpty
        livenessThread.change(
            to: LivenessSettings(engine.configuration, engine, from: bind, credentials.peers))
    }

    /// Reads keys and certificates again if their files have changed. If it throws, the old ones stay in use.
    func reloadCredentials(_ configuration: Configuration) throws(NodeStartError) {
        triedSources = Credentials.Sources(configuration)
        guard triedSources != credentials.sources else { return }
        credentials = try Credentials(configuration)
        say(.notice, "credentials-reloaded")
        tellPeers()
        adoptCredentials()
    }

    private func adoptCredentials() {
        secrets.joinTokens = credentials.joinTokens
        secrets.operatorTokens = credentials.operatorTokens
        secrets.fingerprints = credentials.fingerprints
        secrets.archiveFingerprints = credentials.archiveFingerprints
        engine.adopt(secrets)
        if let security = credentials.peers { links.closeRevoked(by: security) }
        guard let keys = credentials.encryptionKeys else { return }
        let fingerprint = KeyFile.fingerprint(of: keys.keys[0])
        do {
            if try directory.key?.store(in: directory, keys) == true {
                say(.notice, "directory-key-rewrapped key=\(fingerprint)")
            }
        } catch {
            say(
                .warning,
                "directory-key-not-rewrapped error=\"\(error)\" effect=\"the old key is still needed\""
            )
        }
    }

    /// Logs a line of the host. It may also become an event.
    func say(_ level: LogLine.Level, _ text: String) {
        sink.keep(LogLine(level, text))
        writeLine(level, text)
    }

    /// Writes a line to the diagnostic log, unless its topic's limit is reached.
    func writeLine(_ level: LogLine.Level, _ text: String) {
        let isAdmitted = lines.admits(LogLine(level, text).topic, now: bootInstant()) { omitted in
            log.warning("log-lines-omitted count=\(omitted)")
        }
        if isAdmitted, level.loggerLevel >= sink.level { sink.append(level.loggerLevel, text) }
    }

    /// Gives the engine the host's events, and brings the history file up to date.
    private func saveHistory(isLast: Bool) {
        engine.addEvents(sink.takeEvents(), now: SystemClock.reading())
        let records = engine.takeHistory(isLast: isLast)
        if history.wantsReplacement {
            history.replace(with: engine.wholeHistory)
        } else {
            history.append(records)
        }
    }

    private func followCredentials() {
        guard Credentials.Sources(engine.configuration) != triedSources else { return }
        do { try reloadCredentials(engine.configuration) } catch {
            say(
                .warning,
                "credentials-not-reloaded error=\"\(error)\" effect=\"the old ones stay in use\"")
        }
    }

    private func secondPassed() {
        manager.tell(.alive)
        followCredentials()
        arrangeFrontEnds()
        do {
            try archiver?.follow(
                engine.configuration, isHost: engine.hostsArchiver, engine.watchdogs.archiver)
        } catch {
            say(.warning, "archiver-not-started error=\"\(error)\"")
        }
        do {
            try follower?.follow(
                engine.configuration, isHost: engine.hostsFollower, engine.watchdogs.follower)
        } catch {
            say(.warning, "standby-follower-not-started error=\"\(error)\"")
        }
        links.probeDirectPaths()
        var facts = facts.reading()
        facts.clientsMax = DescriptorLimit.clientsMax(
            ioThreads: clients.ioPolicy.threads, engine: engine.configuration.storage.engine)
        facts.ioThreads = clients.ioPolicy.threads
        facts.busyPercent = loopLoad.takePercent()
        facts.diskFreeBytes = directory.freeBytes ?? 0
        facts.diskTotalBytes = directory.totalBytes ?? 0
        facts.diskReserveBytes = reserve.heldBytes
        (facts.diskUsedBytes, facts.diskDataBytes, facts.diskStoreBytes, facts.diskOtherBytes) =
            history.directoryBytes
        if let counts = storeWatch?.counts {
            (facts.storeStalls, facts.storeErrors) = (counts.stalls, counts.errors)
            facts.storeStallMicroseconds = counts.stallMicroseconds
        }
        facts.syncTimes = logLink.syncTimes
        facts.isLogDeleted = logLink.isFileDeleted
        if facts.isLogDeleted, !exchange(&hasToldDeletion, with: true) {
            say(
                .warning,
                "files-deleted effect=\"a restart would lose this node's data: take a backup, then replace the node\""
            )
        }
        facts.auditLinesLost = auditLog?.lostLines ?? 0
        facts.relayedPeers = engine.peerAddresses.filter { links.relayedPeers.contains($0.node) }
            .map(\.name)
        tellReserve(isWhole: reserve.isWhole)
        engine.update(facts, now: SystemClock.reading())
        let (heardAt, limit) = (engine.frontEndHeardAt, engine.configuration.busyLimit)
        if frontEnds?.killIfSilent(heardAt: heardAt, limit: limit) == true { arrangeFrontEnds() }
        saveHistory(isLast: false)
        sink.level = .init(engine.configuration.loglevel)
        sink.role = engine.leadsKeys ? "M" : engine.hasReplicas ? "S" : "X"
    }

    private func arrangeFrontEnds() {
        do { try frontEnds?.follow(engine.configuration, clients) } catch {
            say(.warning, "gateway-not-started error=\"\(error)\"")
        }
    }

    /// Logs when the reserve is gone and when it is restored, but not while it is being
    /// restored.
    private func tellReserve(isWhole: Bool) {
        if isWhole, secondsWithoutReserve > 1 {
            say(.notice, "disk-reserve-restored bytes=\(reserve.bytes)")
        }
        secondsWithoutReserve = isWhole ? 0 : secondsWithoutReserve + 1
        guard secondsWithoutReserve == 2 else { return }
        say(
            .warning,
            "disk-reserve-released bytes=\(reserve.bytes) free=\(directory.freeBytes ?? 0) reason=\"the disk is full, or was at the start\""
        )
    }

    /// Closes all connections and the log.
    private func letGo() {
        for watcher in signals { watcher.close() }
        shutdownTimer?.close()
        frontEnds.take()?.stop()
        archiver.take()?.stop()
        follower.take()?.stop()
        joining?.stop()
        turn.close()
        clients.closeAll()
        cluster.close()
        links.closeAll()
        relays.closeAll()
        exchanges.closeAll()
        livenessThread.beginStop()
        snapshotLink.stop()
        storeThreads?.stop()
        logLink.stop()
        auditLog?.stop()
        saveHistory(isLast: true)
        history.stop()
    }

    /// Ends the threads and closes the loop's handles. Waits for running name lookups.
    public func close() {
        livenessThread.join()
        loop.closeAllHandles()
    }
}

extension LogLine.Level {
    var loggerLevel: Logger.Level {
        switch self {
        case .debug: .debug
        case .verbose: .info
        case .notice: .notice
        case .warning: .warning
        }
    }
}
