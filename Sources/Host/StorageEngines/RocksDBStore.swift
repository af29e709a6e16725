public import Bytes
internal import CRocksDB
internal import Glibc
public import Tiering

/// A `ValueStore` in RocksDB, through its C API. It is tested with version 7.8.
///
/// Keys are the ids in big-endian order, so new values always sort last, and compaction moves their files down without
/// rewriting them. RocksDB's own WAL is off. Its memory is fixed at about 50 MB, whatever the size of the data: the indexes
/// are partitioned, and live in the block cache.
public final class RocksDBStore: ValueStore, @unchecked Sendable {
    private static let writeBuffers = 2

    private let api: skein_rocksdb
    private let database: OpaquePointer
    private let reading: OpaquePointer?
    private let writing: OpaquePointer?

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
        var api = skein_rocksdb()
        try library.resolve { skein_rocksdb_resolve(&api, $0) }
        let options = Self.makeOptions(api, openFiles: openFiles)
        defer { api.options_destroy(options) }
        guard let opened = try api.checked({ api.open(options, directory, $0) }) else {
            throw .failed("RocksDB cannot open \(directory)")
        }
        self.api = api
        database = opened
        reading = api.readoptions_create()
        writing = api.writeoptions_create()
        api.writeoptions_disable_WAL(writing, 1)
    }

    private static func makeOptions(_ api: skein_rocksdb, openFiles: Int) -> OpaquePointer? {
        let cache = api.cache_create_lru(16 << 20)
        defer { api.cache_destroy(cache) }
        let table = api.block_based_options_create()
        defer { api.block_based_options_destroy(table) }
        api.block_based_options_set_block_cache(table, cache)
        api.block_based_options_set_cache_index_and_filter_blocks(table, 1)
        api.block_based_options_set_pin_top_level_index_and_filter(table, 1)
        api.block_based_options_set_index_type(
            table, Int32(rocksdb_block_based_table_index_type_two_level_index_search))

        let options = api.options_create()
        api.options_set_block_based_table_factory(options, table)
        api.options_set_create_if_missing(options, 1)
        api.options_set_write_buffer_size(options, 16 << 20)
        api.options_set_max_write_buffer_number(options, Int32(writeBuffers))
        api.options_set_level_compaction_dynamic_level_bytes(options, 1)
        api.options_set_max_open_files(options, Int32(openFiles))
        // A compaction needs free space for all that it rewrites, also when it is to free some. One from level 0 rewrites
        // the whole next level, because its files span old ids, which were deleted, and new ones. These keep it below 100 MB.
        api.options_set_max_bytes_for_level_base(options, 32 << 20)
        api.options_set_target_file_size_base(options, 16 << 20)
        api.options_set_max_compaction_bytes(options, 32 << 20)
        api.options_set_level0_file_num_compaction_trigger(options, 2)
        api.options_set_compression(options, Int32(rocksdb_lz4_compression))
        // Bursts of writeback would delay the WAL's syncs.
        api.options_set_bytes_per_sync(options, 1 << 20)
        // NUM_INFO_LOG_LEVELS, which is above every level. Debian's build keeps its assertions, and aborts when it logs a line
        // after one that did not fit on the disk. Errors reach our log through the calls that fail, and `condition`.
        api.options_set_info_log_level(options, 6)
        return options
    }

    deinit {
        api.close(database)
        api.readoptions_destroy(reading)
        api.writeoptions_destroy(writing)
    }

    public func put(_ batch: ValueBatch) throws(ValueStoreError) {
        try write { changes in
            for id in batch.ids {
                batch.withValue(id) { value in
                    value.withUnsafeBytes { value in
                        withKey(id) {
                            api.writebatch_put(changes, $0, $1, value.characters, value.count)
                        }
                    }
                }
            }
        }
    }

    public func delete(_ ids: [ValueID]) throws(ValueStoreError) {
        try write { changes in
            for id in ids { withKey(id) { api.writebatch_delete(changes, $0, $1) } }
        }
    }

    private func write(_ fill: (OpaquePointer?) -> Void) throws(ValueStoreError) {
        let changes = api.writebatch_create()
        defer { api.writebatch_destroy(changes) }
        fill(changes)
        try api.checked { api.write(database, writing, changes, $0) }
    }

    public func get(_ id: ValueID, into bytes: inout ByteBuffer) throws(ValueStoreError) -> Bool {
        let pinned = try api.checked { error in
            withKey(id) { api.get_pinned(database, reading, $0, $1, error) }
        }
        guard let pinned else { return false }
        defer { api.pinnableslice_destroy(pinned) }
        var count = 0
        let start = UnsafeRawPointer(api.pinnableslice_value(pinned, &count))
        bytes.append(
            UnsafeBufferPointer(start: start?.assumingMemoryBound(to: UInt8.self), count: count)
                .span)
        return true
    }

    public func reclaimSpace() { api.compact_range(database, nil, 0, nil, 0) }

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
        guard let value = api.property_value(database, "rocksdb." + name) else { return "" }
        defer { api.free(value) }
        return String(cString: value)
    }
}

/// Calls `body` with the bytes and the length of a value's key.
private func withKey<Result>(_ id: ValueID, _ body: (UnsafePointer<CChar>?, Int) -> Result)
    -> Result
{
    withUnsafeBytes(of: id.bigEndian) { body($0.characters, $0.count) }
}

extension UnsafeRawBufferPointer {
    fileprivate var characters: UnsafePointer<CChar>? {
        baseAddress?.assumingMemoryBound(to: CChar.self)
    }
}

extension skein_rocksdb {
    /// Runs a call that reports its error as a string.
    fileprivate func checked<Result>(
        _ call: (UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> Result
    ) throws(ValueStoreError) -> Result {
        var message: UnsafeMutablePointer<CChar>?
        let result = call(&message)
        guard let message else { return result }
        defer { self.free(message) }
        // RocksDB resumes by itself once there is space again.
        if strstr(message, "No space left") != nil { throw .full }
        throw .failed("RocksDB: \(String(cString: message))")
    }
}
