public import Bytes
public import DataFiles
internal import Directives
public import Raft
public import Recovery
internal import Server
internal import Settings
public import Snapshot
public import Tiering

/// The first node of the cluster that `skein restore` makes, as its configuration file describes it.
public struct RestoreTarget {
    /// The states of all groups at one cut, without open transactions.
    public struct States {
        /// Takes a piece of an image. Unless the keys are repartitioned, it only writes a file, and may run on another thread.
        public typealias Sink = (SharedBytes) throws -> Void

        let map: BackupMap
        let positions: [SnapshotID]
        let writeImage: (GroupID, @escaping Sink) throws -> Void

        /// - Parameter writeImage: is called once for each group. It passes the group's image to the sink, in pieces of
        ///   `SnapshotLimits.chunkBytes`, and returns when that has taken the last.
        public init(
            map: BackupMap, positions: [SnapshotID],
            writeImage: @escaping (GroupID, @escaping Sink) throws -> Void
        ) {
            self.map = map
            self.positions = positions
            self.writeImage = writeImage
        }
    }

    private let configuration: Configuration
    /// The keys in the node's `encryption-key-file`.
    let keys: KeyFile?

    /// Throws unless the file is that of the first node in its `initial-cluster`.
    public init(configuration file: String) throws {
        let configuration = try ServerCommand.configuration([file]).0
        try ServerCommand.checkDirectories(configuration)
        let first = configuration.members[0].name
        // Restoring on two nodes would create two clusters that both serve.
        guard first == configuration.nodeName else {
            throw BackupProblem.failed(
                "restore on \(first), the first by name in initial-cluster, and on no other node: \(configuration.nodeName) gets the data from it"
            )
        }
        if let objection = configuration.objectionToRelaxedFounding {
            throw BackupProblem.failed(objection)
        }
        self.configuration = configuration
        keys = try KeyFile(named: configuration.encryptionKeyFile)
    }

    public var nodeName: String { configuration.nodeName }
    /// Its data directory.
    public var path: String { configuration.dir }
    /// Where clients reach it.
    public var host: String { configuration.members[0].host }
    public var port: Int { configuration.clientPort }

    /// The other nodes of `initial-cluster`: name, host and port for nodes.
    public var others: [(name: String, host: String, port: Int)] {
        configuration.members.dropFirst().map { ($0.name, $0.host, $0.port) }
    }

    /// The keys with which the node would encrypt an archive.
    public var archiveKeys: KeyFile? {
        get throws { try KeyFile(named: configuration.archiveKeyFile) }
    }

    /// Fills the node's directory as `DirectoryRestoration` does, but from states in memory.
    ///
    /// - Parameters:
    ///   - groups: among how many groups to divide the keys; nil keeps the groups.
    ///   - build: makes the states, once the directory has proved empty. It gets the node's storage engine, if any.
    public func restore(groups: Int?, _ build: (ColdTier?) throws -> States) throws {
        try fill { directory in
            let tier = try self.tier(in: directory)
            let states = try build(tier)
            let division = try groups.map {
                try BackupDivision(states.map, states.positions, groups: $0)
            }
            if let division {
                if let tier { division.use(tier) }
                for source in division.sources {
                    try states.writeImage(source.group) { try division.load($0.span) }
                    try division.endSource()
                }
            }
            let kept = states.positions.filter { division == nil || $0.group == .system }
            try found(states.map, kept, division, in: directory) { recovery in
                let files = SnapshotWritingFiles(directory)
                for id in kept {
                    try files.execute(.begin(recovery.header(of: id)))
                    try states.writeImage(id.group) { try files.execute(.chunk(id, $0)) }
                    try files.execute(.finish(id))
                }
            }
        }
    }

    func fill(_ write: (DataDirectory) throws -> Void) throws {
        try DirectoryRestoration.fill(path, keys) { directory in
            defer { try? StoreDirectory.empty(in: directory) }
            try write(directory)
        }
    }

    /// Where values can wait during the restore; nil without a `storage-engine`.
    func tier(in directory: DataDirectory) throws -> ColdTier? {
        guard let store = try StoreDirectory(in: directory, configuration) else { return nil }
        return ColdTier(store) { invariantFailed($0) }
    }

    /// Writes the snapshots, and then the log batch that makes them a cluster.
    ///
    /// - Parameter kept: the snapshots that do not come from the division. `writeKept` writes them.
    func found(
        _ map: BackupMap, _ kept: [SnapshotID], _ division: BackupDivision?,
        in directory: DataDirectory, writeKept: (borrowing ClusterRecovery) throws -> Void
    ) throws {
        let node = FirstNode(
            name: nodeName, host: host, peerPort: UInt16(configuration.members[0].port),
            clientPort: UInt16(port))
        var random = SystemRandomNumberGenerator()
        var log = try directory.readLog(
            try LogFileSource(directory), DirectoryRecovery.logParameters(), mayRepair: false)
        var recovery = try ClusterRecovery(
            restoring: division?.map ?? map, kept + (division?.snapshots ?? []), as: node,
            in: &log, random: random.next())
        if let division {
            let files = SnapshotWritingFiles(directory)
            try division.write(for: recovery) { try files.execute($0) }
        }
        try writeKept(recovery)
        try directory.appendToLog(recovery.batch(unixMilliseconds: SystemClock.reading().wall))
    }
}
