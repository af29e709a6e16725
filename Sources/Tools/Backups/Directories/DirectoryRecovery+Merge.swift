internal import Bytes
public import DataFiles
internal import Recovery
internal import Snapshot
internal import WAL

extension DirectoryRecovery {
    /// Reads the directories of several stopped nodes, to make a one-node cluster of them (`DirectoryMerge`). They are never
    /// changed, except for their lock files.
    ///
    /// The new directory is written like a restored one (`DirectoryRestoration`): a node refuses it until it is finished,
    /// and an interrupted run starts over.
    ///
    /// - Parameter target: the path of the new directory, which `carryOut` creates unless it is there and empty.
    /// - Throws: `DataDirectoryError`, `FileError` or `BackupProblem` if a directory does not exist, is in use, or
    ///   cannot be read.
    public convenience init(
        merging paths: [String], into target: String, nodeName: String?, acceptsLoss: Bool = false,
        keys: KeyFile? = nil
    ) throws {
        var random = SystemRandomNumberGenerator()
        var lines: [String] = []
        do {
            let sources = try paths.map { try DataDirectory(existing: $0, keys) }
            let remaining = try sources.map { try Self.read($0, mayRepair: true, &lines) }
            let merge = try DirectoryMerge(
                remaining, nodeName: nodeName, acceptsLoss: acceptsLoss, random: random.next())
            self.init(lines + merge.account, .ready(merge.name)) {
                try DirectoryRestoration.fill(target, keys) {
                    try Self.write(merge, from: sources, to: $0)
                }
            }
        } catch let error as ClusterRecoveryError {
            self.init(lines, .unusable(error.description))
        } catch let error as WALError {
            self.init(lines, .unusable("\(error) Try without that directory"))
        }
    }

    static func read(_ directory: DataDirectory, mayRepair: Bool, _ lines: inout [String]) throws
        -> RemainingDirectory
    {
        let source = try LogFileSource(directory)
        let snapshots = try examine(directory, source, &lines)
        var log = try directory.readLog(source, logParameters(), mayRepair: mayRepair)
        if let damage = log.damage { lines.append("  log: \(damage)") }
        return try remains(of: directory, &log, source, snapshots)
    }

    static func remains(
        of directory: DataDirectory, _ log: inout RecoveredLog, _ source: LogFileSource,
        _ snapshots: [SnapshotSummary]
    ) throws -> RemainingDirectory {
        try RemainingDirectory(&log, in: source, snapshots: snapshots) { id, map in
            try BackupFile(id, in: directory, of: map).slots
        }
    }

    private static func write(
        _ merge: DirectoryMerge, from sources: [DataDirectory], to target: DataDirectory
    ) throws {
        var log = try target.readLog(try LogFileSource(target), logParameters(), mayRepair: false)
        for (source, snapshot) in merge.snapshots {
            try DirectoryRestoration.copy(
                snapshot, from: sources[source], as: snapshot.header,
                to: target)
        }
        let files = SnapshotWritingFiles(target)
        try merge.writeLostGroups { source, id, load in
            _ = try BackupFile.forEachChunk(of: id, in: sources[source]) {
                chunk throws(BackupProblem) in
                do { try load(chunk.readable) } catch {
                    throw .damaged("\(id) cannot be loaded: \(error)")
                }
            }
        } _: {
            try files.execute($0)
        }
        let appender = try LogAppender(target)
        try merge.write(to: &log, unixMilliseconds: SystemClock.reading().wall) {
            try appender.append($0)
        }
        try appender.finish()
    }
}
