internal import Bytes
internal import DataFiles
internal import Glibc
internal import Raft
internal import Recovery
internal import Snapshot

/// A snapshot as a node describes it to clients.
public struct NodeSnapshot: Sendable {
    public let group: UInt32
    public let index: Int
    public let term: Int
    public let fileBytes: Int

    public init(group: UInt32, index: Int, term: Int, fileBytes: Int) {
        self.group = group
        self.index = index
        self.term = term
        self.fileBytes = fileBytes
    }

    var id: SnapshotID {
        SnapshotID(group: GroupID(group), index: LogIndex(index), term: Term(term))
    }
}

/// A backup in progress: receives the groups' files, and writes the manifest at the end.
public final class BackupWriter {
    /// See `BackupManifest.acceptsShrinkage`.
    public var acceptsShrinkage = false
    /// See `BackupManifest.order`.
    var order: Int64?
    let began: Int64
    var path: String { directory.path }
    let directory: DataDirectory
    private var files: SnapshotExecutor<SnapshotDirectory>
    private var groups: [BackupManifest.Group] = []
    private var map: BackupMap?

    /// The groups that hold keys; known after the system group's file is complete.
    public var dataGroups: [UInt32] { map?.groups ?? [] }
    /// Whether one of them is still being made by a split or a merge.
    public var hasNewGroups: Bool { map?.hasNewGroups ?? false }

    init(_ directory: DataDirectory, began: Int64) {
        self.directory = directory
        self.began = began
        files = SnapshotExecutor(SnapshotDirectory(directory))
    }

    /// Appends the next piece of a group's file; pieces must come in order. After the last piece
    /// the file is verified and on disk.
    public func write(_ piece: [UInt8], at offset: Int, of snapshot: NodeSnapshot)
        throws(BackupProblem)
    {
        let id = snapshot.id
        let isLast = offset + piece.count == snapshot.fileBytes
        var problem: BackupProblem?
        var isDurable = false
        let bytes = SharedBytes(ByteBuffer(copying: piece.span))
        files.execute(.receive(id, offset: offset, bytes, isLast: isLast)) { event in
            switch event {
            case .durable: isDurable = true
            case .received(_, let upTo):
                invariant(upTo == offset + piece.count, "a piece of a backup was dropped")
            case .damaged(_, let reason): problem = .damaged(reason)
            case .failed(_, let reason): problem = .failed(reason)
            default: invariantFailed("\(event) for a piece of a backup")
            }
        }
        if let problem { throw problem }
        guard isLast else { return }
        invariant(isDurable, "the last piece of a backup left its file open")
        try note(id)
    }

    /// Discards a group's unfinished file because its node is gone.
    public func abandon(_ snapshot: NodeSnapshot) {
        files.execute(.abandon(snapshot.id)) { _ in }
    }

    /// Verifies the file just received by loading it as a restore would, and adds it to the
    /// manifest. It replaces an older file of the same group. A new map also removes the files of groups that it lacks.
    private func note(_ id: SnapshotID) throws(BackupProblem) {
        let file = try BackupFile(id, in: directory, of: map)
        if let found = file.map {
            if let map, map.cluster != found.cluster {
                throw .failed("the nodes belong to two different clusters")
            }
            map = found
        }
        let kept = Set([0] + dataGroups).subtracting([id.group.raw])
        for old in groups where !kept.contains(old.id.group.raw) && old.id != id {
            files.execute(.remove(old.id)) { _ in }
        }
        groups.removeAll { !kept.contains($0.id.group.raw) }
        groups.append(BackupManifest.Group(file, slots: map?.slots(of: id.group.raw)))
        groups.sort { $0.id < $1.id }
    }

    /// Writes the manifest; the backup is complete and on disk when this returns.
    public func finish(from source: String) throws(BackupProblem) -> BackupManifest {
        guard let map, groups.map(\.id.group.raw) == [0] + map.groups else {
            throw .failed("the cluster's groups changed during the backup")
        }
        // The backup's own map decides, because the node that was asked may have failed meanwhile.
        guard !map.isLoadingStandby else {
            throw .failed("the standby is still loading, so keys may be missing")
        }
        let manifest = BackupManifest(
            cluster: map.cluster, clusterVersion: map.clusterVersion, source: source, began: began,
            ended: SystemClock.wallMilliseconds() / 1000, groups: groups,
            acceptsShrinkage: acceptsShrinkage, order: order)
        do throws(FileError) {
            try directory.write(Array(manifest.text.utf8), to: BackupManifest.fileName)
        } catch { throw BackupProblem(error) }
        return manifest
    }
}

extension BackupManifest.Group {
    init(_ file: BackupFile, slots: String?) {
        id = file.summary.id
        self.slots = slots
        logTime = file.logTime
        keys = file.keys
        fileBytes = file.summary.fileBytes
        checksum = file.summary.rawChecksum
    }
}

extension DataDirectory {
    /// Writes a small new file, durably.
    func write(_ bytes: [UInt8], to name: String) throws(FileError) {
        let path = path(of: name)
        let file = try openDescriptor(path, O_WRONLY | O_CREAT | O_TRUNC)
        defer { close(file) }
        guard Glibc.write(file, bytes, bytes.count) == bytes.count, fsync(file) == 0 else {
            throw currentError("write", path)
        }
        try sync()
    }
}
