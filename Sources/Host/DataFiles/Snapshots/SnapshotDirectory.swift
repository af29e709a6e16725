public import Bytes
internal import Glibc
public import Snapshot

/// The snapshot files of a data directory. One thread at a time.
public struct SnapshotDirectory: SnapshotFiles, ~Copyable {
    private let directory: DataDirectory
    private let reservedBytes: Int
    private let reserve: DiskReserve?
    /// Without it, files are deleted at once.
    var removal: GradualRemoval?
    /// The few files being written.
    private var writing: [SnapshotWriteback] = []
    /// By descriptor, all open files if the directory is encrypted.
    private var encrypted: [Int32: EncryptedFile] = [:]

    /// - Parameters:
    ///   - reservedBytes: free disk space that snapshots must leave.
    ///   - reserve: released if there is less than that.
    public init(_ directory: DataDirectory, reservedBytes: Int = 0, reserve: DiskReserve? = nil) {
        self.directory = directory
        self.reserve = reserve
        self.reservedBytes = reservedBytes
    }

    public func names() throws(SnapshotFileError) -> [String] {
        do throws(FileError) { return try directory.names() } catch { throw .init(error) }
    }

    public mutating func create(_ name: String, isReadSoon: Bool) throws(SnapshotFileError)
        -> SnapshotFileHandle
    {
        let path = directory.path(of: name)
        // An existing file of that name is a leftover.
        let flags = O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC
        var descriptor = Glibc.open(path, flags, 0o640)
        if descriptor < 0, currentError("create", path).isOutOfSpace, reserve?.release() == true {
            descriptor = Glibc.open(path, flags, 0o640)
        }
        guard descriptor >= 0 else { throw .init(currentError("create", path)) }
        writing.append(
            SnapshotWriteback(
                descriptor: descriptor, path: path, isReadSoon: isReadSoon,
                reservedBytes: reservedBytes, reserve: reserve))
        encrypted[descriptor] = directory.key.map(EncryptedFile.init)
        return SnapshotFileHandle(descriptor)
    }

    public mutating func open(_ name: String) throws(SnapshotFileError) -> SnapshotFileHandle {
        let path = directory.path(of: name)
        let descriptor = Glibc.open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .init(currentError("open", path)) }
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_SEQUENTIAL)
        encrypted[descriptor] = directory.key.map(EncryptedFile.init)
        return SnapshotFileHandle(descriptor)
    }

    public mutating func close(_ file: SnapshotFileHandle) {
        Glibc.close(file.raw)
        encrypted[file.raw] = nil
        writing.removeAll { $0.descriptor == file.raw }
    }

    public func size(_ file: SnapshotFileHandle) throws(SnapshotFileError) -> Int {
        var status = stat()
        guard fstat(file.raw, &status) == 0 else {
            throw .init(currentError("look at", "a snapshot"))
        }
        return encrypted[file.raw] == nil
            ? Int(status.st_size) : EncryptedFile.size(ofStored: Int(status.st_size))
    }

    public mutating func append(_ bytes: borrowing ByteBuffer, to file: SnapshotFileHandle)
        throws(SnapshotFileError)
    {
        let at = place(of: file)
        do throws(FileError) {
            guard let file = encrypted[file.raw] else { return try writing[at].append(bytes) }
            try writing[at].append(file.seal(bytes.readable, isLast: false))
        } catch { throw .init(error) }
    }

    public mutating func read(
        _ file: SnapshotFileHandle, at offset: Int, count: Int, into bytes: inout ByteBuffer
    ) throws(SnapshotFileError) {
        let read = encrypted[file.raw]?.read ?? readFully
        guard read(file.raw, offset, count, &bytes) else {
            throw .init(currentError("read", "a snapshot at offset \(offset)"))
        }
    }

    public mutating func sync(_ file: SnapshotFileHandle) throws(SnapshotFileError) {
        let at = place(of: file)
        do throws(FileError) {
            // The executor syncs a file once, when it is complete.
            if let file = encrypted[file.raw] {
                try writing[at].append(file.seal(Span(), isLast: true))
            }
            try writing[at].sync()
        } catch { throw .init(error) }
    }

    public mutating func rename(_ name: String, to other: String) throws(SnapshotFileError) {
        let path = directory.path(of: name)
        guard Glibc.rename(path, directory.path(of: other)) == 0 else {
            throw .init(currentError("rename", path))
        }
    }

    public mutating func remove(_ name: String) throws(SnapshotFileError) {
        do throws(FileError) {
            if let removal { try removal.remove(name) } else { try directory.remove(name) }
        } catch { throw .init(error) }
    }

    public mutating func syncNames() throws(SnapshotFileError) {
        do throws(FileError) { try directory.sync() } catch { throw .init(error) }
    }

    private func place(of file: SnapshotFileHandle) -> Int {
        guard let at = writing.firstIndex(where: { $0.descriptor == file.raw }) else {
            invariantFailed("a snapshot file that is not open for writing")
        }
        return at
    }
}

extension SnapshotFileError {
    init(_ error: FileError) { self.init(error.description) }
}

extension DataDirectory {
    /// Lists the snapshots and removes the unfinished files of a dead process. Call it at the
    /// start, before there is a `SnapshotThread`.
    public func listSnapshots() throws(SnapshotFileError) -> SnapshotListing {
        var executor = SnapshotExecutor(SnapshotDirectory(self))
        return try executor.list()
    }

    /// Reads every snapshot completely, newest first, and says what it is or what is wrong with it.
    public func examineSnapshots() throws(FileError) -> [(id: SnapshotID, found: SnapshotFinding)] {
        var executor = SnapshotExecutor(SnapshotDirectory(self))
        let ids = try names().compactMap { SnapshotID(fileName: $0) }.sorted(by: >)
        return ids.map { ($0, executor.examine($0)) }
    }

    /// Reads a whole snapshot and returns its summary; throws if it is damaged. For offline checks.
    public func verifySnapshot(_ id: SnapshotID) throws(SnapshotFileError) -> SnapshotSummary {
        var executor = SnapshotExecutor(SnapshotDirectory(self))
        return try executor.verify(id)
    }
}
