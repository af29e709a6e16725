public import Bytes
internal import Glibc
public import Tiering

/// A `ValueStore` in RocksDB, through its C API. It is tested with version 7.8.
///
/// Keys are the ids in big-endian order, so new values always sort last, and compaction moves their files down without
/// rewriting them. RocksDB's own WAL is off. Its memory is fixed at about 50 MB, whatever the size of the data: the indexes
/// are partitioned, and live in the block cache.
public final class RocksDBStore: ValueStore, @unchecked Sendable {
    private typealias Object = OpaquePointer
    private typealias Failure = UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>

    /// The functions that are used after the start.
    private struct API {
        let close: @convention(c) (Object) -> Void
        let createBatch: @convention(c) () -> Object
        let destroyBatch: @convention(c) (Object) -> Void
        let put: @convention(c) (Object, UnsafeRawPointer, Int, UnsafeRawPointer?, Int) -> Void
        let delete: @convention(c) (Object, UnsafeRawPointer, Int) -> Void
        let write: @convention(c) (Object, Object, Object, Failure) -> Void
        let get: @convention(c) (Object, Object, UnsafeRawPointer, Int, Failure) -> Object?
        let bytes: @convention(c) (Object, UnsafeMutablePointer<Int>) -> UnsafePointer<UInt8>?
        let unpin: @convention(c) (Object) -> Void
        let compact: @convention(c) (Object, UnsafeRawPointer?, Int, UnsafeRawPointer?, Int) -> Void
        let property: @convention(c) (Object, UnsafePointer<CChar>) -> UnsafeMutablePointer<CChar>?
        let free: @convention(c) (UnsafeMutableRawPointer) -> Void
        let destroyReadOptions: @convention(c) (Object) -> Void
        let destroyWriteOptions: @convention(c) (Object) -> Void

        init(_ library: SharedLibrary) throws(ValueStoreError) {
            close = try library.function("rocksdb_close")
            createBatch = try library.function("rocksdb_writebatch_create")
            destroyBatch = try library.function("rocksdb_writebatch_destroy")
            put = try library.function("rocksdb_writebatch_put")
            delete = try library.function("rocksdb_writebatch_delete")
            write = try library.function("rocksdb_write")
            get = try library.function("rocksdb_get_pinned")
            bytes = try library.function("rocksdb_pinnableslice_value")
            unpin = try library.function("rocksdb_pinnableslice_destroy")
            compact = try library.function("rocksdb_compact_range")
            property = try library.function("rocksdb_property_value")
            free = try library.function("rocksdb_free")
            destroyReadOptions = try library.function("rocksdb_readoptions_destroy")
            destroyWriteOptions = try library.function("rocksdb_writeoptions_destroy")
        }

        /// Runs a call that reports its error as a string.
        func checked<Result>(_ call: (Failure) -> Result) throws(ValueStoreError) -> Result {
            var message: UnsafeMutablePointer<CChar>?
            let result = call(&message)
            guard let message else { return result }
            defer { free(message) }
            // RocksDB resumes by itself once there is space again.
            if strstr(message, "No space left") != nil { throw .full }
            throw .failed("RocksDB: \(String(cString: message))")
        }
    }

    /// An options object, with the setters whose names begin with `prefix`.
    private struct Options {
        let library: SharedLibrary
        let prefix: String
        let object: Object

        init(_ prefix: String, _ library: SharedLibrary) throws(ValueStoreError) {
            (self.library, self.prefix) = (library, prefix)
            object = try library.function(
                prefix + "_create", as: (@convention(c) () -> Object).self)()
        }

        func set(_ name: String, flag: Bool) throws(ValueStoreError) {
            try setter(name, (@convention(c) (Object, UInt8) -> Void).self)(object, flag ? 1 : 0)
        }

        func set(_ name: String, int: Int32) throws(ValueStoreError) {
            try setter(name, (@convention(c) (Object, Int32) -> Void).self)(object, int)
        }

        func set(_ name: String, size: Int) throws(ValueStoreError) {
            try setter(name, (@convention(c) (Object, Int) -> Void).self)(object, size)
        }

        func set(_ name: String, to other: Object) throws(ValueStoreError) {
            try setter(name, (@convention(c) (Object, Object) -> Void).self)(object, other)
        }

        private func setter<Function>(_ name: String, _ type: Function.Type) throws(ValueStoreError)
            -> Function
        {
            try library.function("\(prefix)_\(name)", as: type)
        }

        func destroy() throws(ValueStoreError) {
            try setter("destroy", (@convention(c) (Object) -> Void).self)(object)
        }
    }

    private static let writeBuffers = 2

    private let api: API
    private let database: Object
    private let reading: Object
    private let writing: Object

    /// Creates a database in an empty directory.
    ///
    /// - Parameter openFiles: how many table files stay open. Reading from another one reopens it.
    public init(directory: String, openFiles: Int) throws(ValueStoreError) {
        // Distributions put the minor version into the library's name, and only the -dev package has the plain one.
        let versions = (6...11).reversed().flatMap { major in
            ["\(major)"] + (0...29).reversed().map { "\(major).\($0)" }
        }
        let library = try SharedLibrary(
            "RocksDB", files: ["librocksdb.so"] + versions.map { "librocksdb.so." + $0 },
            package: "librocksdb-dev")
        let api = try API(library)
        let options = try Self.options(library, openFiles: openFiles)
        let open: @convention(c) (Object, UnsafePointer<CChar>, Failure) -> Object? =
            try library.function("rocksdb_open")
        let opened = try api.checked { open(options.object, directory, $0) }
        try options.destroy()
        guard let opened else { throw .failed("RocksDB cannot open \(directory)") }
        let (reading, writing) = (
            try Options("rocksdb_readoptions", library),
            try Options("rocksdb_writeoptions", library)
        )
        try writing.set("disable_WAL", int: 1)
        (self.api, database, self.reading, self.writing) = (
            api, opened, reading.object, writing.object
        )
    }

    private static func options(_ library: SharedLibrary, openFiles: Int) throws(ValueStoreError)
        -> Options
    {
        let cache = try library.function(
            "rocksdb_cache_create_lru", as: (@convention(c) (Int) -> Object).self)(16 << 20)
        let table = try Options("rocksdb_block_based_options", library)
        try table.set("set_block_cache", to: cache)
        try table.set("set_cache_index_and_filter_blocks", flag: true)
        try table.set("set_pin_top_level_index_and_filter", flag: true)
        // kTwoLevelIndexSearch
        try table.set("set_index_type", int: 2)
        try library.function("rocksdb_cache_destroy", as: (@convention(c) (Object) -> Void).self)(
            cache)

        let options = try Options("rocksdb_options", library)
        try options.set("set_block_based_table_factory", to: table.object)
        try table.destroy()
        try options.set("set_create_if_missing", flag: true)
        try options.set("set_write_buffer_size", size: 16 << 20)
        try options.set("set_max_write_buffer_number", int: Int32(writeBuffers))
        try options.set("set_level_compaction_dynamic_level_bytes", flag: true)
        try options.set("set_max_open_files", int: Int32(openFiles))
        // A compaction needs free space for all that it rewrites, also when it is to free some. One from level 0 rewrites
        // the whole next level, because its files span old ids, which were deleted, and new ones. These keep it below 100 MB.
        try options.set("set_max_bytes_for_level_base", size: 32 << 20)
        try options.set("set_target_file_size_base", size: 16 << 20)
        try options.set("set_max_compaction_bytes", size: 32 << 20)
        try options.set("set_level0_file_num_compaction_trigger", int: 2)
        // kLZ4Compression
        try options.set("set_compression", int: 4)
        // Bursts of writeback would delay the WAL's syncs.
        try options.set("set_bytes_per_sync", size: 1 << 20)
        // NUM_INFO_LOG_LEVELS, which is above every level. Debian's build keeps its assertions, and aborts when it logs a line
        // after one that did not fit on the disk. Errors reach our log through the calls that fail, and `condition`.
        try options.set("set_info_log_level", int: 6)
        return options
    }

    deinit {
        api.close(database)
        api.destroyReadOptions(reading)
        api.destroyWriteOptions(writing)
    }

    public func put(_ batch: ValueBatch) throws(ValueStoreError) {
        try write { changes in
            for id in batch.ids {
                var key = id.bigEndian
                batch.withValue(id) { value in
                    value.withUnsafeBytes { api.put(changes, &key, 8, $0.baseAddress, $0.count) }
                }
            }
        }
    }

    public func delete(_ ids: [ValueID]) throws(ValueStoreError) {
        try write { changes in
            for id in ids {
                var key = id.bigEndian
                api.delete(changes, &key, 8)
            }
        }
    }

    private func write(_ fill: (Object) -> Void) throws(ValueStoreError) {
        let changes = api.createBatch()
        defer { api.destroyBatch(changes) }
        fill(changes)
        try api.checked { api.write(database, writing, changes, $0) }
    }

    public func get(_ id: ValueID, into bytes: inout ByteBuffer) throws(ValueStoreError) -> Bool {
        var key = id.bigEndian
        guard let pinned = try api.checked({ api.get(database, reading, &key, 8, $0) }) else {
            return false
        }
        defer { api.unpin(pinned) }
        var count = 0
        let start = api.bytes(pinned, &count)
        bytes.append(UnsafeBufferPointer(start: start, count: count).span)
        return true
    }

    public func reclaimSpace() { api.compact(database, nil, 0, nil, 0) }

    /// The C API has no event listener, so this polls.
    public var condition: StoreCondition {
        func number(_ name: String) -> Int { Int(property(name)) ?? 0 }
        var condition = StoreCondition()
        condition.backgroundErrors = number("background-errors")
        if number("num-immutable-mem-table") >= Self.writeBuffers {
            condition.stallCause = "flush"
        } else if number("is-write-stopped") > 0 || number("actual-delayed-write-rate") > 0 {
            condition.stallCause = "compaction"
        }
        // "Cumulative stall: 00:01:2.345 H:M:S, 0.7 percent"
        let line = property("dbstats").split(separator: "\n").first {
            $0.hasPrefix("Cumulative stall: ")
        }
        let parts = line?.split(separator: " ").dropFirst(2).first?.split(separator: ":") ?? []
        let seconds = parts.reduce(0.0) { 60 * $0 + (Double($1) ?? 0) }
        condition.stallMicroseconds = Int(exactly: (seconds * 1e6).rounded()) ?? 0
        return condition
    }

    /// Empty if this version does not have it.
    private func property(_ name: String) -> String {
        guard let value = api.property(database, "rocksdb." + name) else { return "" }
        defer { api.free(value) }
        return String(cString: value)
    }
}
