public import Bytes
internal import Glibc
public import Tiering
internal import UV

/// A `ValueStore` in SQLite 3: one table whose row ids are the values' ids.
///
/// The database is in WAL mode, so that reads never wait for the writer, and is never synced. Each thread that reads
/// borrows a connection of its own.
public final class SQLiteStore: ValueStore {
    /// Enough for the host's reading threads and the loop.
    static let readerCount = 8
    /// The database and its log for each connection, and the log's index.
    public static let openFiles = 2 * (readerCount + 1) + 1
    /// Readers can keep the automatic checkpoints from ever resetting the log. Beyond this size the writer waits for them.
    private static let logBytesMax = 64 << 20

    private typealias Object = OpaquePointer

    private struct API: @unchecked Sendable {
        static let (ok, full, row, done): (Int32, Int32, Int32, Int32) = (0, 13, 100, 101)

        let open:
            @convention(c) (UnsafePointer<CChar>, UnsafeMutablePointer<Object?>, Int32, Object?) ->
                Int32
        let close: @convention(c) (Object?) -> Int32
        let execute:
            @convention(c) (Object?, UnsafePointer<CChar>, Object?, Object?, Object?) -> Int32
        let prepare:
            @convention(c) (
                Object?, UnsafePointer<CChar>, Int32, UnsafeMutablePointer<Object?>, Object?
            )
                -> Int32
        let finalize: @convention(c) (Object?) -> Int32
        let bindInteger: @convention(c) (Object?, Int32, Int64) -> Int32
        let bindBlob: @convention(c) (Object?, Int32, UnsafeRawPointer?, Int32, Object?) -> Int32
        let step: @convention(c) (Object?) -> Int32
        let reset: @convention(c) (Object?) -> Int32
        let blob: @convention(c) (Object?, Int32) -> UnsafePointer<UInt8>?
        let blobCount: @convention(c) (Object?, Int32) -> Int32
        let message: @convention(c) (Object?) -> UnsafePointer<CChar>
        let systemError: @convention(c) (Object?) -> Int32

        init() throws(ValueStoreError) {
            let library = try SharedLibrary(
                "SQLite", files: ["libsqlite3.so.0", "libsqlite3.so"], package: "libsqlite3-0")
            open = try library.function("sqlite3_open_v2")
            close = try library.function("sqlite3_close")
            execute = try library.function("sqlite3_exec")
            prepare = try library.function("sqlite3_prepare_v2")
            finalize = try library.function("sqlite3_finalize")
            bindInteger = try library.function("sqlite3_bind_int64")
            bindBlob = try library.function("sqlite3_bind_blob")
            step = try library.function("sqlite3_step")
            reset = try library.function("sqlite3_reset")
            blob = try library.function("sqlite3_column_blob")
            blobCount = try library.function("sqlite3_column_bytes")
            message = try library.function("sqlite3_errmsg")
            systemError = try library.function("sqlite3_system_errno")
        }
    }

    /// Used by one thread at a time.
    private final class Connection: @unchecked Sendable {
        private let api: API
        private var handle: Object?
        private var statements: [Object?] = []

        init(_ api: API, path: String, setUp: String, statements texts: [String])
            throws(ValueStoreError)
        {
            self.api = api
            // READWRITE | CREATE | NOMUTEX
            try check(api.open(path, &handle, 0x8006, nil))
            try execute("PRAGMA busy_timeout = 10000; PRAGMA cache_size = -1024; " + setUp)
            for text in texts {
                var statement: Object?
                try check(api.prepare(handle, text, -1, &statement, nil))
                statements.append(statement)
            }
        }

        deinit {
            for statement in statements { _ = api.finalize(statement) }
            _ = api.close(handle)
        }

        private func check(_ status: Int32) throws(ValueStoreError) {
            guard status != API.ok, status != API.row, status != API.done else { return }
            if status == API.full || api.systemError(handle) == ENOSPC { throw .full }
            throw .failed("SQLite: \(String(cString: api.message(handle)))")
        }

        func execute(_ text: String) throws(ValueStoreError) {
            try check(api.execute(handle, text, nil, nil, nil))
        }

        /// Runs a statement that takes an id, and perhaps a value.
        func change(_ index: Int, id: ValueID, value: Span<UInt8>? = nil) throws(ValueStoreError) {
            let statement = statements[index]
            defer { _ = api.reset(statement) }
            try check(api.bindInteger(statement, 1, Int64(bitPattern: id)))
            guard let value else { return try check(api.step(statement)) }
            try check(
                value.withUnsafeBytes {
                    let status = api.bindBlob(statement, 2, $0.baseAddress, Int32($0.count), nil)
                    return status == API.ok ? api.step(statement) : status
                })
        }

        /// Runs the first statement, and appends the blob of the row that it finds.
        func select(id: ValueID, into bytes: inout ByteBuffer) throws(ValueStoreError) -> Bool {
            let statement = statements[0]
            defer { _ = api.reset(statement) }
            try check(api.bindInteger(statement, 1, Int64(bitPattern: id)))
            let status = api.step(statement)
            try check(status)
            guard status == API.row else { return false }
            let start = api.blob(statement, 0)
            let count = start == nil ? 0 : Int(api.blobCount(statement, 0))
            bytes.append(UnsafeBufferPointer(start: start, count: count).span)
            return true
        }
    }

    private let path: String
    /// Idle connections. The writer is a pool of one.
    private let writers: Monitor<[Connection]>
    private let readers: Monitor<[Connection]>

    /// Creates a database in an empty directory.
    public init(directory: String) throws(ValueStoreError) {
        let api = try API()
        let path = directory + "/values.db"
        self.path = path
        let writer = try Connection(
            api, path: path,
            setUp: """
                PRAGMA page_size = 8192; PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL;
                PRAGMA synchronous = OFF; PRAGMA secure_delete = OFF; PRAGMA cache_size = -8192;
                CREATE TABLE cold (id INTEGER PRIMARY KEY, value BLOB)
                """,
            statements: ["REPLACE INTO cold VALUES (?, ?)", "DELETE FROM cold WHERE id = ?"])
        var readers: [Connection] = []
        for _ in 0..<Self.readerCount {
            readers.append(
                try Connection(
                    api, path: path, setUp: "PRAGMA synchronous = OFF",
                    statements: ["SELECT value FROM cold WHERE id = ?"]))
        }
        writers = Monitor([writer])
        self.readers = Monitor(readers)
    }

    private func borrow<Result>(
        from pool: Monitor<[Connection]>, _ body: (Connection) throws(ValueStoreError) -> Result
    ) throws(ValueStoreError) -> Result {
        guard let connection = pool.wait(for: { $0.popLast() }) else {
            invariantFailed("a wait without a deadline has ended")
        }
        defer { pool.update { $0.append(connection) } }
        return try body(connection)
    }

    private func transaction(_ body: (Connection) throws(ValueStoreError) -> Void)
        throws(ValueStoreError)
    {
        try borrow(from: writers) { (connection) throws(ValueStoreError) in
            do throws(ValueStoreError) {
                try connection.execute("BEGIN IMMEDIATE")
                try body(connection)
                try connection.execute("COMMIT")
            } catch {
                // SQLite may have rolled back by itself.
                try? connection.execute("ROLLBACK")
                throw error
            }
            guard Self.size(of: path + "-wal") > Self.logBytesMax else { return }
            try connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        }
    }

    public func put(_ batch: ValueBatch) throws(ValueStoreError) {
        try transaction { (connection) throws(ValueStoreError) in
            for id in batch.ids {
                try batch.withValue(id) { (value) throws(ValueStoreError) in
                    try connection.change(0, id: id, value: value)
                }
            }
        }
    }

    public func delete(_ ids: [ValueID]) throws(ValueStoreError) {
        try transaction { (connection) throws(ValueStoreError) in
            for id in ids.sorted() { try connection.change(1, id: id) }
        }
    }

    public func get(_ id: ValueID, into bytes: inout ByteBuffer) throws(ValueStoreError) -> Bool {
        try borrow(from: readers) { (connection) throws(ValueStoreError) in
            try connection.select(id: id, into: &bytes)
        }
    }

    /// In steps, so that puts continue in between and the log stays short.
    public func reclaimSpace() throws(ValueStoreError) {
        var hasShrunk = true
        while hasShrunk {
            try borrow(from: writers) { (connection) throws(ValueStoreError) in
                try connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
                let before = Self.size(of: path)
                try connection.execute(
                    "PRAGMA incremental_vacuum(2048); PRAGMA wal_checkpoint(TRUNCATE)")
                hasShrunk = Self.size(of: path) < before
            }
        }
    }

    private static func size(of path: String) -> Int {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_size : 0
    }
}
