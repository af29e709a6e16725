internal import Bytes
internal import CSkein
internal import Commands
public import DataFiles
internal import Directives
public import Engine
internal import Glibc
internal import Logging
internal import NodeCore
internal import Raft
public import Settings
internal import Snapshot
internal import Tiering
internal import UV
internal import WAL

/// The directory and ports that a node claims before it reads its log.
struct NodePlaces {
    let directory: DataDirectory
    let bind: BindAddresses
    let credentials: Credentials
    private(set) var clientListeners: [(port: ClientPort, listener: TCPListener)] = []
    private(set) var clusterListeners: [TCPListener]

    /// The directory is locked first, so that a second process on it changes nothing and reports
    /// that the directory is in use. The ports come next, because reading the log may take long.
    init(_ configuration: Configuration, on loop: Loop) throws {
        credentials = try Credentials(configuration)
        directory = try DataDirectory(path: configuration.dir)
        guard !directory.contains(DataDirectory.restoreMarker) else {
            throw NodeStartError(
                "a restore was interrupted here: run 'skein restore' again, or 'skein recover --into'",
                in: configuration.dir)
        }
        try directory.unlock(with: credentials.encryptionKeys)
        bind = try BindAddresses(configuration.bind)
        let backlog = configuration.tcpBacklog
        for port in ClientPort.all(of: configuration) {
            clientListeners += try bind.listen(
                port: UInt16(port.number), backlog: backlog, on: loop
            ).map { (port, $0) }
        }
        // A one-node cluster has no peers to listen for.
        clusterListeners =
            configuration.foundsAlone
            ? []
            : try bind.listen(port: UInt16(configuration.peerPort), backlog: backlog, on: loop)
    }

    /// Opens the port for peers after all: the directory has shown that the node is not alone.
    mutating func listenForPeers(_ configuration: Configuration, on loop: Loop) throws {
        if let reason = configuration.objectionToClusterPort { throw NodeStartError(reason) }
        clusterListeners = try bind.listen(
            port: UInt16(configuration.peerPort), backlog: configuration.tcpBacklog, on: loop)
    }
}

extension NodeHost {
    /// Starts a node; `run` then serves.
    ///
    /// - Parameter file: the configuration file's path, for INFO.
    public static func start(
        _ configuration: Configuration, file: String, admin: any NodeAdministration.Type,
        sink: LogSink
    ) throws(NodeStartError) -> NodeHost {
        let log = Logger(sink)
        let configuration = fitToDescriptors(configuration, log)
        let loop: Loop
        do throws(UVError) { loop = try Loop() } catch { throw NodeStartError(error) }
        do {
            return try start(configuration, file: file, admin: admin, sink: sink, on: loop)
        } catch {
            loop.closeAllHandles()
            throw NodeStartError("\(error)")
        }
    }

    private static func start(
        _ configuration: Configuration, file: String, admin: any NodeAdministration.Type,
        sink: LogSink, on loop: Loop
    ) throws -> NodeHost {
        let log = Logger(sink)
        var configuration = configuration
        configuration.mayBeVirtualMachine = skein_may_be_virtual_machine() != 0
        var places = try NodePlaces(configuration, on: loop)
        var random = SystemRandomNumberGenerator()
        let recovered = try recover(places.directory, configuration, salt: random.next(), sink)
        let hasPeers = Engine.hasPeers(in: recovered.nodeRecords)
        let lacksJoin = configuration.foundsAlone && hasPeers
        if lacksJoin {
            configuration.join = true
            try places.listenForPeers(configuration, on: loop)
        }
        let snapshots = try listSnapshots(places.directory, configuration, log)
        try requireFiles(
            in: places.directory, configuration, isLogEmpty: recovered.isEmpty, hasPeers: hasPeers)
        let founding = FoundingRecord(
            node: configuration.nodeName, port: Int(configuration.port),
            directory: configuration.dir, configurationFile: file)
        if Engine.isInNoCluster(recovered.nodeRecords) {
            try founding.restrain(&configuration, log)
            configuration.foundingDelay = foundingDelay(among: configuration.members)
            // With other founders, only the engine can tell whether an empty directory means a new cluster.
            if configuration.foundsAlone, let reason = configuration.objectionToRelaxedFounding {
                throw NodeStartError(reason)
            }
        }
        let store = try StoreDirectory(in: places.directory, configuration)
        if store != nil {
            log.notice("store-opened engine=\(configuration.storage.engine.rawValue)")
        }
        let historyFile = HistoryFile(in: places.directory)
        let (records, historyBytes) = historyFile.read()
        if historyBytes == nil {
            log.warning("history-damaged effect=\"some events and metrics may be lost\"")
        }
        let history = try HistoryThread(
            historyFile, fileBytes: historyBytes, directory: places.directory, store, log)
        var hasStarted = false
        defer { if !hasStarted { history.stop() } }
        let now = SystemClock.reading()
        let liveness: PairLiveness
        var engine: Engine
        do throws(StartError) {
            liveness = PairLiveness(
                configuration, boot: try Engine.nextBoot(after: recovered), now: now.boot)
            engine = try Engine(
                configuration: configuration, admin: admin, recovered: recovered,
                snapshots: snapshots,
                seed: random.next(), machine: MachineBoot.current(), now: now,
                liveness: liveness, tier: store.map { coldTier($0, configuration, sink, history) },
                timer: CommandTimer(clock: bootInstant))
            engine.restoreHistory(records)
            if !engine.isUnderRepair { try? places.directory.removeSetAside() }
        } catch { throw NodeStartError(error, in: configuration.dir) }
        if lacksJoin { recordJoin(in: file, log) }
        let host = try NodeHost(
            configuration, file: file, sink: sink, loop, places, liveness, store, history,
            engine)
        hasStarted = true
        host.unsavedFounding = founding
        host.recordFoundingIfDue()
        return host
    }

    /// Long enough for a surviving member to dial several times. A node that runs alone does not listen for peers.
    private static func foundingDelay(among founders: [InitialMember]) -> Interval {
        guard founders.count > 1 else { return .seconds(0) }
        return founders.allSatisfy { BindAddress.isLocal($0.host) }
            ? .milliseconds(500) : .seconds(4)
    }

    private static func coldTier(
        _ store: StoreDirectory, _ configuration: Configuration, _ sink: LogSink,
        _ history: HistoryThread
    ) -> ColdTier {
        let limits =
            configuration.storage.spillsEverything ? .spillingEverything : ColdTier.Limits()
        return ColdTier(store, limits: limits) { reason in
            Logger(sink).critical("stopped reason=\"\(reason)\"")
            let line = LogLine(.warning, "fatal \(reason)")
            history.append([EventLog.record(of: line, now: SystemClock.reading().wall)])
            history.stop()
            sink.flush()
            // Exiting at any moment is as safe for the write-ahead log as a kill.
            _exit(1)
        }
    }

    /// What is appended to the configuration file of a member that would otherwise found a cluster alone.
    static let joinDirective = """

        # Added by skein-server because this node's cluster has other nodes. Without it, this node would found a second
        # cluster if it lost its data directory.
        join yes

        """

    /// Keeps a member that was started without `join` from founding a cluster if it loses its directory, or warns of that.
    static func recordJoin(in file: String, _ log: Logger) {
        var problem = "there is no configuration file"
        if !file.isEmpty {
            do {
                try TextFile.append(joinDirective, to: file)
                return log.notice("configuration-changed file=\(file) added=\"join yes\"")
            } catch { problem = "\(error)" }
        }
        log.warning(
            """
            join-not-recorded reason="\(problem)" effect="if this node loses its data directory, it founds a second \
            cluster: start it with 'join yes'"
            """)
    }

    /// Throws if `DataDirectory.missingFiles` finds a problem.
    private static func requireFiles(
        in directory: DataDirectory, _ configuration: Configuration, isLogEmpty: Bool,
        hasPeers: Bool
    ) throws(NodeStartError) {
        let problem: String?
        do throws(FileError) {
            problem = try directory.missingFiles(isLogEmpty: isLogEmpty, hasPeers: hasPeers)
        } catch { problem = "\(error)" }
        if let problem { throw NodeStartError(problem, in: configuration.dir) }
    }

    /// The usable snapshots. Damaged ones are logged and left for 'skein check'.
    private static func listSnapshots(
        _ directory: DataDirectory, _ configuration: Configuration, _ log: Logger
    ) throws(NodeStartError) -> [SnapshotSummary] {
        do throws(SnapshotFileError) {
            let listing = try directory.listSnapshots()
            for damaged in listing.damaged {
                log.warning("snapshot-damaged id=\(damaged.id) reason=\"\(damaged.reason)\"")
            }
            return listing.snapshots
        } catch { throw NodeStartError(error, in: configuration.dir) }
    }

    private static func recover(
        _ directory: DataDirectory, _ configuration: Configuration, salt: UInt64, _ sink: LogSink
    ) throws(NodeStartError) -> RecoveredLog {
        var parameters = WALParameters(saltSeed: salt)
        parameters.tailBytesMax = configuration.raftLogCache
        let ownBytes = HistoryThread.bytes(in: directory.path).all
        parameters.segmentBytes = WALLimits.segmentBytes(
            forLogOf: configuration.walMaxSize,
            diskBytes: directory.totalBytes == nil ? .max : ownBytes + (directory.freeBytes ?? 0))
        do throws(LogStartError) {
            let recovered: RecoveredLog
            do throws(LogStartError) {
                recovered = try directory.recoverLog(
                    parameters, mayRepair: configuration.members.count > 1,
                    progress: progressLogger(Logger(sink)))
            } catch {
                guard case .log = error, configuration.members.count == 1,
                    !isAlone(directory, configuration)
                else { throw error }
                recovered = try directory.recoverLog(parameters, mayRepair: true)
            }
            tell(recovered, Logger(sink))
            return recovered
        } catch {
            guard case .log = error, isAlone(directory, configuration) else {
                throw NodeStartError(error, in: configuration.dir)
            }
            // Peers could restore what is lost; without them the operator must decide.
            throw NodeStartError(
                "\(error) No other node has what is lost: restore a backup, or run 'skein recover' to see what remains",
                in: configuration.dir)
        }
    }

    /// Logs once a second how far the WAL has been verified.
    private static func progressLogger(_ log: Logger) -> (Int, Int) -> Void {
        let begun = bootInstant()
        var toldAt = begun
        return { done, total in
            let now = bootInstant()
            guard done > 0, now - toldAt >= .seconds(1) else { return }
            toldAt = now
            let left = Int((now - begun).milliseconds) * (total - done) / done / 1000 + 1
            log.notice("log-verifying percent=\(100 * done / total) seconds_left=\(left)")
        }
    }

    /// Whether this node is the whole cluster, so that nobody can restore what a repair drops.
    /// Without `initial-cluster` only the directory can tell.
    private static func isAlone(
        _ directory: DataDirectory, _ configuration: Configuration
    ) -> Bool {
        guard configuration.members.count == 1, let source = try? LogFileSource(directory) else {
            return false
        }
        let members = Engine.memberCount(in: WALCheck.check(source).nodeRecords)
        return members == 0 ? configuration.foundsAlone : members == 1
    }

    private static func tell(_ recovered: borrowing RecoveredLog, _ log: Logger) {
        if let torn = recovered.tornTail {
            log.notice(
                "log-tail-dropped bytes=\(torn.bytes) reason=\"not synced at the last stop\"")
        }
        guard let damage = recovered.damage?.problem else { return }
        guard let repair = recovered.repair else {
            log.warning(
                "log-damaged effect=\"none, snapshots hold all of it\" reason=\"\(damage)\"")
            return
        }
        log.warning(
            """
            log-damaged reason="\(damage)" effect="truncated after batch \(repair.lastBatch), \
            \(repair.setAside.count) files set aside; the node does not vote until its peers have restored the lost entries"
            """)
    }

    /// Raises the limit of open files, or lowers `maxclients` to what the limit allows, as Redis
    /// does.
    private static func fitToDescriptors(
        _ configuration: Configuration, _ log: Logger
    ) -> Configuration {
        var configuration = configuration
        let frontEnd =
            configuration.etcd.listeners.isEmpty ? 0 : EngineLimits.frontEndConnectionsMax
        switch DescriptorLimit.ensureCapacity(
            forClients: configuration.maxclients + frontEnd,
            ioThreads: IOThreadPolicy(configuration).threads,
            engine: configuration.storage.engine)
        {
        case .sufficient: break
        case .raised(let files): log.info("open-files-raised limit=\(files)")
        case .insufficient(let files, let connections):
            let clients = connections - min(frontEnd, connections / 4)
            guard clients < configuration.maxclients else { break }
            log.warning(
                """
                open-files-limited limit=\(files) maxclients=\(clients) \
                wanted=\(configuration.maxclients) advice="raise 'ulimit -n'"
                """)
            configuration.maxclients = clients
        }
        return configuration
    }
}

extension PairLiveness {
    convenience init(_ configuration: Configuration, boot: UInt64, now: Instant) {
        self.init(
            // The engine sets the node's id and the peers.
            node: NodeID(0), boot: boot, peers: [], promise: configuration.electionTimeout,
            drift: configuration.leaseDrift,
            busyLimit: configuration.busyLimit,
            diskStallLimit: configuration.diskStallLimit, now: now)
        priority = configuration.leaderPriority
    }
}

extension LivenessSettings {
    /// - Parameter engine: provides this node's id and its current peers.
    init(
        _ configuration: Configuration, _ engine: borrowing Engine, from bind: BindAddresses,
        _ security: TLSContext?
    ) {
        self.security = security
        node = engine.nodeID
        peers = PeerEndpoint.all(of: engine)
        self.bind = bind
        heartbeat = configuration.heartbeatInterval
        // After a silence of two election timeouts a new connection is the better choice, whatever
        // the cause.
        silence = max(
            configuration.electionTimeout + configuration.electionTimeout, .milliseconds(500))
        let names = configuration.members.map { "\($0.name)=\($0.host):\($0.port)" }
            .joined(separator: ",")
        // A fixed key, because all nodes must compute the same number; it is not a secret.
        let checksum = SipHash(key0: 0x736b_6569_6e00, key1: 1)
        tokens = [names, engine.foundingList ?? names].map { checksum.hash(Array($0.utf8).span) }
        token = tokens[0]
        guard let cluster = engine.clusterToken else { return }
        tokens.append(cluster)
        if engine.foundingList != names { token = cluster }
    }
}
