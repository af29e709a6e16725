public import Bytes
internal import Glibc
public import Settings
internal import StorageEngines
public import Tiering
internal import UV

/// The value store in the subdirectory `cold` of the data directory. It leaves part of the disk to the WAL and the
/// snapshots, which hold the only durable copies.
public final class StoreDirectory: ValueStore {
    public static let name = "cold"
    private static let compactionWaitMilliseconds = 3000

    /// The file descriptors that an engine needs in a process that may open `limit` files.
    public static func descriptors(for engine: StorageEngine, limit: Int) -> Int {
        switch engine {
        case .memory: 0
        // Flushes, compactions and the manifest come on top.
        case .rocksdb: tableFiles(limit: limit) + 16
        case .sqlite: SQLiteStore.openFiles
        }
    }

    private static func tableFiles(limit: Int) -> Int { min(max(limit / 4, 32), 1000) }

    public let watch: StoreWatch
    private let path: String
    private let engine: any ValueStore
    /// Free space that puts leave alone; urgent ones may take a quarter. Deleting needs some, too, before it frees any.
    private let reservedBytes: Int
    /// Whether values were deleted since space was last reclaimed.
    private let hasGarbage = Monitor(false)
    /// Whether a put has waited for space in vain, and none has succeeded since.
    private let isExhausted = Monitor(false)

    /// Removes what an earlier process has left, and creates an empty store. Nil with `storage-engine memory`.
    public init?(in directory: DataDirectory, _ configuration: Configuration) throws(NodeStartError)
    {
        let kind = configuration.witness ? .memory : configuration.storage.engine
        let path = directory.path(of: Self.name)
        do throws(FileError) {
            try Self.empty(in: directory)
            // The directory itself stays: it may be a mount point, or a link to another disk.
            if kind != .memory, mkdir(path, 0o750) != 0, errno != EEXIST {
                throw currentError("create", path)
            }
        } catch { throw NodeStartError("\(error)") }
        let plain: any ValueStore
        do throws(ValueStoreError) {
            switch kind {
            case .memory: return nil
            case .rocksdb:
                plain = try RocksDBStore(
                    directory: path, openFiles: Self.tableFiles(limit: sysconf(Int32(_SC_OPEN_MAX)))
                )
            case .sqlite: plain = try SQLiteStore(directory: path)
            }
        } catch {
            throw NodeStartError("storage-engine \(kind.rawValue): \(error)")
        }
        self.path = path
        watch = StoreWatch(engine: kind.rawValue)
        engine = configuration.encryptionKeyFile.isEmpty ? plain : EncryptedStore(plain)
        reservedBytes = min(256 << 20, (diskSpace(at: path)?.total ?? .max) / 2)
    }

    /// Removes the files of any store.
    public static func empty(in directory: DataDirectory) throws(FileError) {
        let path = directory.path(of: name)
        guard access(path, F_OK) == 0 else { return }
        for name in try DataDirectory.names(in: path) where name != "lost+found" {
            if unlink("\(path)/\(name)") != 0 { throw currentError("remove", "\(path)/\(name)") }
        }
    }

    public func put(_ batch: ValueBatch) throws(ValueStoreError) {
        let needed = (batch.isUrgent ? reservedBytes / 4 * 3 : reservedBytes) + batch.byteCount
        var free = try freeBytes()
        if batch.isUrgent, free <= reservedBytes / 2 { free = try awaitCompaction() }
        // Not with less: the loop may be waiting, and RocksDB retries a compaction until it has space.
        if batch.isUrgent, free <= needed, free > reservedBytes / 2, hasGarbage.withLock({ $0 }) {
            try reclaimSpace()
            free = try freeBytes()
        }
        guard free > needed else { throw .full }
        try watch.put { () throws(ValueStoreError) in try engine.put(batch) }
        isExhausted.withLock { $0 = false }
    }

    /// Waits until half of the reserve is free: a compaction borrows much of it for a moment, during which one log entry
    /// could load any number of values. Returns the free bytes. On a disk that stays full, only the first call waits.
    private func awaitCompaction() throws(ValueStoreError) -> Int {
        guard !isExhausted.withLock({ $0 }) else { return try freeBytes() }
        for _ in 0..<Self.compactionWaitMilliseconds / 10 {
            usleep(10_000)
            let free = try freeBytes()
            if free > reservedBytes / 2 { return free }
        }
        isExhausted.withLock { $0 = true }
        return try freeBytes()
    }

    private func freeBytes() throws(ValueStoreError) -> Int {
        guard let space = diskSpace(at: path) else {
            throw .failed("\(currentError("examine", path))")
        }
        // A file system that does not tell its size does not tell its free space either.
        return space.total == nil ? .max : space.free
    }

    public func get(_ id: ValueID, into bytes: inout ByteBuffer) throws(ValueStoreError) -> Bool {
        try watch.call { () throws(ValueStoreError) in try engine.get(id, into: &bytes) }
    }

    public func delete(_ ids: [ValueID]) throws(ValueStoreError) {
        try watch.call { () throws(ValueStoreError) in try engine.delete(ids) }
        hasGarbage.withLock { $0 = true }
    }

    public func reclaimSpace() throws(ValueStoreError) {
        hasGarbage.withLock { $0 = false }
        try watch.call { () throws(ValueStoreError) in try engine.reclaimSpace() }
    }

    public var condition: StoreCondition { engine.condition }
}
