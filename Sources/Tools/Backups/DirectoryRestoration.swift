internal import Bytes
public import DataFiles
internal import Raft
internal import Recovery
internal import Snapshot

/// Creates the data directory of a new cluster's first node from a backup: for `skein restore`.
///
/// It copies the snapshots, then writes one log batch that turns them into a cluster
/// (`ClusterRecovery+Backup`). Until that is done the directory holds a file `unfinished-restore`,
/// and a node refuses to start on it: the node would take the directory for an empty one and found
/// an empty cluster. Running an interrupted restore again starts it over.
public struct DirectoryRestoration {
    /// Follows "the backup" or "the archive".
    public static let unencryptedRefusal =
        "is not encrypted, although there is a key, so anybody with access to it may have written it. If that is intended, add --allow-unencrypted"

    public let manifest: BackupManifest

    /// Verifies the whole backup, then restores it.
    ///
    /// - Parameters:
    ///   - backupKeys: for an encrypted backup; nil for those of the node's `encryption-key-file`.
    ///   - allowsUnencrypted: whether to accept a backup that these keys do not authenticate.
    ///   - groups: among how many groups to divide the keys (`BackupDivision`); nil keeps the backup's groups.
    public init(
        _ backup: String, to target: RestoreTarget, backupKeys: KeyFile? = nil,
        allowsUnencrypted: Bool = false,
        groups: Int? = nil,
        progress: BackupCheck.Progress? = nil
    ) throws {
        let check = BackupCheck(backup, keys: backupKeys ?? target.keys, progress: progress)
        if let problem = check.problems.first { throw problem }
        guard let manifest = check.manifest, let map = check.map, let source = check.directory
        else {
            invariantFailed("a backup without a problem and without a manifest")
        }
        guard source.key != nil || backupKeys ?? target.keys == nil || allowsUnencrypted else {
            throw BackupProblem.failed("the backup \(Self.unencryptedRefusal)")
        }
        self.manifest = manifest
        let division = try groups.map {
            try BackupDivision(map, check.snapshots.map(\.id), groups: $0)
        }
        division?.settle(by: check.decisions)
        let copied = check.snapshots.filter { division == nil || $0.id.group == .system }
        try target.fill { directory in
            if let division {
                if let tier = try target.tier(in: directory) { division.use(tier) }
                try Self.load(division, check.snapshots, from: source)
            }
            try target.found(map, copied.map(\.id), division, in: directory) { recovery in
                for snapshot in copied {
                    try Self.copy(
                        snapshot, from: source, as: recovery.header(of: snapshot), to: directory)
                }
            }
        }
    }

    /// Lets `write` fill an empty directory, which is marked as unfinished until then.
    static func fill(_ path: String, _ keys: KeyFile?, _ write: (DataDirectory) throws -> Void)
        throws
    {
        let directory = try DataDirectory(path: path)
        try clear(directory)
        try directory.write([], to: DataDirectory.restoreMarker)
        try directory.unlock(with: keys)
        try write(directory)
        try directory.give(toOwnerOf: directory)
        try directory.remove(DataDirectory.restoreMarker)
        try directory.sync()
    }

    /// Removes what an interrupted restore left; refuses a directory that holds anything else.
    private static func clear(_ directory: DataDirectory) throws {
        let names = try directory.names().filter {
            $0 != "LOCK" && $0 != "lost+found" && $0 != DataDirectory.restoreMarker
                && $0 != StoreDirectory.name
        }
        guard directory.contains(DataDirectory.restoreMarker) else {
            guard names.isEmpty else {
                throw BackupProblem.failed(
                    "\(directory.path) is not empty: it holds \(names.sorted()[0]). Move its contents away, or choose another directory"
                )
            }
            return
        }
        for name in names { try directory.remove(name) }
        try directory.sync()
    }

    /// Loads all keys of the backup.
    private static func load(
        _ division: BackupDivision, _ checked: [SnapshotSummary], from backup: DataDirectory
    ) throws {
        for source in division.sources {
            let path = backup.path(of: source.fileName)
            let read = try BackupFile.forEachChunk(of: source, in: backup) {
                chunk throws(BackupProblem) in
                do throws(SnapshotContents.Failure) { try division.load(chunk.readable) } catch {
                    throw .damaged("\(path) cannot be loaded: \(error)")
                }
            }
            guard checked.contains(read) else {
                throw BackupProblem.damaged("\(path) changed while it was being read")
            }
            do throws(SnapshotContents.Failure) { try division.endSource() } catch {
                throw BackupProblem.failed(
                    "\(path) cannot be divided: \(error). Restore it without --groups")
            }
        }
    }

    /// Copies a snapshot under a new header, and verifies again what it reads.
    static func copy(
        _ snapshot: SnapshotSummary, from source: DataDirectory, as header: SnapshotHeader,
        to directory: DataDirectory
    ) throws {
        let files = SnapshotWritingFiles(directory)
        try files.execute(.begin(header))
        try BackupFile.forEachChunk(of: snapshot.id, in: source) { chunk throws(BackupProblem) in
            try files.execute(.chunk(snapshot.id, SharedBytes(chunk.take())))
        }
        let copy = try files.execute(.finish(snapshot.id))
        guard copy?.rawChecksum == snapshot.rawChecksum else {
            throw BackupProblem.damaged(
                "\(source.path(of: snapshot.id.fileName)) changed while it was being copied")
        }
    }
}

/// Writes snapshots to a directory and throws what goes wrong.
final class SnapshotWritingFiles {
    private var executor: SnapshotExecutor<SnapshotDirectory>

    init(_ directory: DataDirectory) {
        executor = SnapshotExecutor(SnapshotDirectory(directory))
    }

    /// Returns the summary of the snapshot if the command made one durable.
    @discardableResult
    func execute(_ command: SnapshotCommand) throws(BackupProblem) -> SnapshotSummary? {
        var problem: BackupProblem?
        var durable: SnapshotSummary?
        executor.execute(command) { event in
            switch event {
            case .durable(let summary): durable = summary
            case .failed(_, let reason): problem = .failed(reason)
            default: break
            }
        }
        if let problem { throw problem }
        return durable
    }
}
