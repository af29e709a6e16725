internal import Bytes
internal import DataFiles
internal import Glibc
internal import Recovery
internal import Snapshot

/// What is wrong with a backup.
public enum BackupProblem: Error, Equatable, Sendable, CustomStringConvertible {
    /// Bytes are missing or differ from what was written.
    case damaged(String)
    /// A system call failed, which says nothing about the backup's contents.
    case failed(String)

    public var description: String {
        switch self {
        case .damaged(let text), .failed(let text): text
        }
    }

    init(_ error: FileError) { self = .failed(error.description) }
}

/// One group's file of a backup: reading it verifies all checksums and loads the contents as a node
/// would.
struct BackupFile {
    let summary: SnapshotSummary
    let keys: Int
    let logTime: Int64
    let slots: RemainingSlots?
    let decisions: Decisions
    /// The cluster's map; only the system group's file has it.
    let map: BackupMap?

    private static let pieceBytes = 1 << 20

    init(
        _ id: SnapshotID, in directory: DataDirectory, of known: BackupMap?,
        exporting export: RDBExport? = nil
    ) throws(BackupProblem) {
        let contents = Contents(SnapshotContents(of: id.group, in: known))
        contents.contents.export = export
        summary = try Self.forEachChunk(of: id, in: directory) { chunk throws(BackupProblem) in
            try contents.load(chunk.readable, of: id)
        }
        do throws(SnapshotContents.Failure) { map = try contents.contents.finish() } catch {
            throw .damaged("\(id.fileName) cannot be loaded: \(error)")
        }
        keys = contents.contents.keys
        logTime = contents.contents.logTime
        slots = contents.contents.slots
        decisions = contents.contents.decisions ?? Decisions()
    }

    /// Reads only as much of a file as has its group's decisions.
    static func readDecisions(_ id: SnapshotID, in directory: DataDirectory, of map: BackupMap)
        throws(BackupProblem) -> Decisions
    {
        let contents = Contents(SnapshotContents(of: id.group, in: map))
        _ = try readChunks(of: id, in: directory) { chunk throws(BackupProblem) in
            try contents.load(chunk.readable, of: id)
            return contents.contents.decisions == nil
        }
        return contents.contents.decisions ?? Decisions()
    }

    /// A class, because closures capture no noncopyable variables.
    private final class Contents {
        var contents: SnapshotContents
        init(_ contents: consuming SnapshotContents) { self.contents = contents }

        func load(_ bytes: Span<UInt8>, of id: SnapshotID) throws(BackupProblem) {
            do throws(SnapshotContents.Failure) { try contents.load(bytes) } catch {
                throw .damaged("\(id.fileName) cannot be loaded: \(error)")
            }
        }
    }

    /// Reads a whole file and passes each verified chunk of its stream to `body`.
    @discardableResult
    static func forEachChunk(
        of id: SnapshotID, in directory: DataDirectory,
        _ body: (inout ByteBuffer) throws(BackupProblem) -> Void
    ) throws(BackupProblem) -> SnapshotSummary {
        let summary = try readChunks(of: id, in: directory) { chunk throws(BackupProblem) in
            try body(&chunk)
            return true
        }
        guard let summary else { invariantFailed("a whole file without a summary") }
        return summary
    }

    /// Passes each verified chunk of a file to `body`. Stops and returns nil when `body` returns false.
    private static func readChunks(
        of id: SnapshotID, in directory: DataDirectory,
        _ body: (inout ByteBuffer) throws(BackupProblem) -> Bool
    ) throws(BackupProblem) -> SnapshotSummary? {
        let path = directory.path(of: id.fileName)
        let read = directory.key.map(EncryptedFile.init)?.read ?? readFully
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            let error = currentError("open", path)
            throw error.errno == ENOENT
                ? .damaged("\(id.fileName) is missing") : BackupProblem(error)
        }
        defer { close(descriptor) }
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_SEQUENTIAL)
        var reader = SnapshotFileReader(of: id)
        var offset = 0
        var chunk = ByteBuffer()
        while true {
            let step: SnapshotFileReader.Step
            do throws(SnapshotDamage) { step = try reader.next(into: &chunk) } catch {
                throw .damaged("\(id.fileName) is damaged \(error)")
            }
            if step == .chunk {
                guard try body(&chunk) else { return nil }
                chunk.removeAll()
                continue
            }
            // Also read past the end of the snapshot: nothing may follow it.
            var piece = ByteBuffer()
            guard read(descriptor, offset, Self.pieceBytes, &piece) else {
                throw BackupProblem(currentError("read", path))
            }
            if step == .end, piece.isEmpty, let summary = reader.summary { return summary }
            guard !piece.isEmpty else {
                throw .damaged("\(id.fileName) is damaged \(reader.truncation)")
            }
            offset += piece.count
            directory.onSnapshotRead?(piece.count)
            reader.feed(piece.readable)
        }
    }
}
