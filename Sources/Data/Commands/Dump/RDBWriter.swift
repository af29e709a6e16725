public import Bytes
internal import Store

/// Writes an RDB file in pieces: the header, records, and the end.
///
/// The Redis dialect has the version of Redis 7.0, so that every later Redis and Valkey loads it. Only fields that expire
/// need Redis 7.4, which takes their type in any version, or the Valkey dialect.
public struct RDBWriter {
    public let dialect: DumpDialect
    private var checksum: UInt64 = 0
    private var hasHeader = false

    public init(_ dialect: DumpDialect) { self.dialect = dialect }

    /// The bytes of the file for some records, which come from the functions of `CommandContext` below.
    public mutating func write(_ records: Span<UInt8>) -> ByteBuffer {
        var bytes = ByteBuffer()
        if !hasHeader {
            bytes.append(
                dialect == .redis
                    ? "REDIS00\(DumpFormat.version)" : "VALKEY0\(DumpDialect.valkeyVersion)")
        }
        hasHeader = true
        bytes.append(records)
        checksum = CRC64.checksum(bytes.readable, after: checksum)
        return bytes
    }

    /// The last bytes of the file.
    public mutating func finish() -> ByteBuffer {
        let end = [RDBOpcode.end.rawValue]
        var bytes = write(end.span)
        bytes.append(littleEndian: checksum)
        return bytes
    }
}

/// What a keyspace has written as RDB records.
public struct RDBTotals: Sendable {
    public var keys = 0
    /// Hashes with fields that expire, which Redis 7.0 and Valkey 8 cannot load.
    public var timedHashes = 0
    /// Keys that were left out, because their values exceed the 512 MB of a payload.
    public var oversized: [[UInt8]] = []

    public init() {}
}

extension CommandContext {
    /// Passes the records of all live keys to `body`, in pieces of about a megabyte.
    public func writeRecords(
        _ dialect: DumpDialect, _ totals: inout RDBTotals, _ body: (Span<UInt8>) -> Void
    ) {
        for database in 0..<Keyspace.databaseCount where keyspace.keyCount(database) > 0 {
            var writer = DumpWriter(selecting: database)
            keyspace.visitKeys(database) { handle in
                keyspace.appendRecord(of: handle, dialect, to: &writer, &totals)
                if writer.bytes.count > 1 << 20 {
                    body(writer.bytes.readable)
                    writer = DumpWriter()
                }
                return true
            }
            body(writer.bytes.readable)
        }
    }

    /// The records of the libraries of functions.
    public var libraryRecords: [UInt8] {
        var writer = DumpWriter()
        for library in scripts.libraries {
            writer.append(type: RDBOpcode.library.rawValue)
            writer.append(library.code.span)
        }
        return writer.bytes.copyBytes()
    }
}

extension DumpWriter {
    /// Begins with the record that selects a database.
    init(selecting database: Int) {
        self.init()
        append(type: RDBOpcode.database.rawValue)
        append(length: database)
    }
}

extension Keyspace {
    /// Appends a key's record, unless it is dead.
    func appendRecord(
        of handle: KeyHandle, _ dialect: DumpDialect?, to writer: inout DumpWriter,
        _ totals: inout RDBTotals
    ) {
        guard !isDead(handle) else { return }
        let payload = dump(handle, dialect)
        guard payload.count <= Strings.bytesMax || kind(of: handle) == .string else {
            return totals.oversized.append(key(of: handle).copied)
        }
        if expiry(of: handle) != nil {
            writer.append(type: RDBOpcode.expiryMilliseconds.rawValue)
            writer.append(milliseconds: absoluteExpiry(of: handle))
        }
        writer.append(type: payload.readable[0])
        writer.append(key(of: handle))
        writer.append(raw: payload.readable.extracting(1..<payload.count - DumpFormat.footerBytes))
        totals.keys += 1
        if payload.readable[0] >= DumpFormat.ValueType.earlyTimedHash.rawValue {
            totals.timedHashes += 1
        }
    }
}
