public import DataFiles
internal import Raft
public import Recovery
internal import Snapshot

/// Reads and verifies a whole backup: for `skein backup verify`, and before a restore.
public struct BackupCheck {
    /// Gets the bytes that were read so far, and the size of the backup.
    public typealias Progress = (Int, Int) -> Void

    /// Nil if the manifest cannot be read.
    public private(set) var manifest: BackupManifest?
    public private(set) var problems: [BackupProblem] = []
    private(set) var map: BackupMap?
    private(set) var snapshots: [SnapshotSummary] = []
    private(set) var decisions = Decisions()

    private(set) var directory: DataDirectory?

    /// - Parameter keys: ignored if the backup is not encrypted.
    /// - Parameter export: gets the keys as they are read.
    public init(
        _ path: String, keys: KeyFile? = nil, exporting export: RDBExport? = nil,
        progress: Progress? = nil
    ) {
        do throws(BackupProblem) {
            let manifest = try Self.readManifest(path)
            self.manifest = manifest
            let directory = try Self.open(path, keys)
            self.directory = directory
            check(manifest.groups[0], in: directory, export)
            if let export, let map {
                for group in manifest.groups.dropFirst() {
                    export.decisions.add(
                        try BackupFile.readDecisions(group.id, in: directory, of: map))
                }
            }
            var done = manifest.groups[0].fileBytes
            directory.onSnapshotRead = { bytes in
                done += bytes
                progress?(done, manifest.fileBytes)
            }
            for group in manifest.groups.dropFirst() { check(group, in: directory, export) }
            guard let map else { return }
            let missing = Set([0] + map.groups).subtracting(manifest.groups.map(\.id.group.raw))
            for group in missing.sorted() {
                problems.append(.damaged("group \(group) is missing"))
            }
        } catch { problems.append(error) }
    }

    private static func open(_ path: String, _ keys: KeyFile?) throws(BackupProblem)
        -> DataDirectory
    {
        do {
            let directory = try DataDirectory(unlocked: path)
            try directory.unlock(
                with: DirectoryKey.fileNames.contains(where: directory.contains) ? keys : nil)
            return directory
        } catch { throw .failed("\(error)") }
    }

    /// Reads a backup's manifest, and checks nothing else.
    public static func readManifest(_ path: String) throws(BackupProblem) -> BackupManifest {
        let text: String
        do throws(FileError) {
            text = try TextFile.read("\(path)/\(BackupManifest.fileName)")
        } catch { throw BackupProblem(error) }
        do throws(ManifestError) { return try BackupManifest(text) } catch {
            throw .damaged("the manifest cannot be used: \(error)")
        }
    }

    private mutating func check(
        _ group: BackupManifest.Group, in directory: DataDirectory, _ export: RDBExport?
    ) {
        do throws(BackupProblem) {
            let file = try BackupFile(group.id, in: directory, of: map, exporting: export)
            map = file.map ?? map
            let found = BackupManifest.Group(file, slots: map?.slots(of: group.id.group.raw))
            guard found == group else {
                throw .damaged("\(group.id.fileName) does not match the manifest")
            }
            snapshots.append(file.summary)
            decisions.add(file.decisions)
        } catch { problems.append(error) }
    }
}
