public import Bytes
public import Commands
public import Store

/// Writes an RDB file in pieces: the header, records, and the end.
///
/// The Redis dialect has the version of Redis 7.0, so that every later Redis and Valkey loads it. Only fields that expire
/// need Redis 7.4, which takes their type in any version, or the Valkey dialect.
public struct RDBWriter {
    public let dialect: DumpDialect
    private var checksum: UInt64 = 0
    private var hasHeader = false

    public init(_ dialect: DumpDialect) { self.dialect = dialect }

    /// The bytes of the file for some records, which may end anywhere.
    public mutating func write(_ records: Span<UInt8>) -> ByteBuffer {
        var bytes = ByteBuffer()
        if !hasHeader {
            let version = dialect == .redis ? DumpFormat.version : DumpFormat.releasedVersion
            bytes.append(
                dialect != .valkey
                    ? "REDIS00\(version)" : "VALKEY0\(DumpDialect.valkeyVersion)")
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
    /// Streams with idempotent producers or released entries, which only `DumpDialect.newestRedis` keeps.
    public var newestStreams = 0

    public init() {}
}

extension CommandContext {
    /// The records of the libraries of functions.
    public var libraryRecords: [UInt8] {
        var writer = DumpWriter()
        for library in scripts.libraries {
            writer.append(type: RDBOpcode.library.rawValue)
            writer.append(library.code.span)
        }
        return writer.bytes.copyBytes()
    }

    /// The function libraries, encoded as the payload of FUNCTION DUMP.
    public var libraryPayload: [UInt8] {
        var writer = DumpWriter()
        let records = libraryRecords
        writer.append(raw: records.span)
        return writer.finish().copyBytes()
    }
}

extension DumpWriter {
    /// Begins with the record that selects a database.
    public init(selecting database: Int) {
        self.init()
        select(database)
    }

    mutating func select(_ database: Int) {
        append(type: RDBOpcode.database.rawValue)
        append(length: database)
    }

    /// Appends what precedes the value in a key's record.
    ///
    /// - Parameter expiry: in milliseconds since 1970, or 0.
    mutating func beginRecord(_ key: Span<UInt8>, _ type: UInt8, expiry: Int64) {
        if expiry != 0 {
            append(type: RDBOpcode.expiryMilliseconds.rawValue)
            append(milliseconds: expiry)
        }
        append(type: type)
        append(key)
    }
}

extension DumpFormat.ValueType {
    /// The type that Skein writes for a string or a collection, unless fields expire.
    init(_ kind: ValueKind) {
        self =
            switch kind {
            case .string: .string
            case .list: .list
            case .hash: .hash
            case .set: .set
            case .sortedSet: .sortedSet
            default: invariantFailed("a composite value has its own type")
            }
    }
}

extension Keyspace {
    /// Appends the record of a small value, unless the key is dead. `RecordPieces` is for large ones.
    public func appendRecord(
        of handle: KeyHandle, _ dialect: DumpDialect?, to writer: inout DumpWriter,
        _ totals: inout RDBTotals
    ) {
        guard !isDead(handle) else { return }
        let payload = dump(handle, dialect)
        writer.beginRecord(key(of: handle), payload.readable[0], expiry: absoluteExpiry(of: handle))
        writer.append(raw: payload.readable.extracting(1..<payload.count - DumpFormat.footerBytes))
        totals.keys += 1
        if kind(of: handle) == .hash,
            payload.readable[0] >= DumpFormat.ValueType.earlyTimedHash.rawValue
        {
            totals.timedHashes += 1
        }
    }
}
