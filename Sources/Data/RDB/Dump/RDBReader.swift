internal import Bytes
internal import Commands
internal import Store

/// The bytes that begin a record of an RDB file, other than the types of values (`DumpFormat.ValueType`).
///
///     file = "REDIS" version 4 | record ... | end | CRC-64 8        Valkey 9: "VALKEY" version 3
///     key  = [expiry] [idle] [frequency] type | name | value
public enum RDBOpcode: UInt8 {
    /// In Redis, what modules attach to the next key. In Valkey, the state of a slot migration.
    case metadata = 243
    case slotSizes = 244
    case library = 245
    case moduleData = 247
    case idle = 248
    case frequency = 249
    case auxiliary = 250
    case tableSizes = 251
    case expiryMilliseconds = 252
    case expirySeconds = 253
    case database = 254
    case end = 255
}

/// Reads an RDB file of Redis up to 8.8 or Valkey up to 9.1, record by record. Every value is decoded completely, so a file
/// that has been read once can be restored.
public struct RDBReader {
    /// Why the rest of the file cannot be read; a sentence for the operator.
    public struct Failure: Error, CustomStringConvertible {
        public let description: String
    }

    public struct Key {
        public let database: Int
        public let name: [UInt8]
        /// In milliseconds since 1970.
        public let expiry: Int64?
        public let value: DumpedValue
        fileprivate let type: UInt8
        /// Where the value is in the file.
        public let range: Range<Int>
    }

    public enum Record {
        case key(Key)
        /// The code of a library of functions.
        case library([UInt8])
        /// A key that Skein cannot hold, and why: a phrase such as "module type vectorset".
        case unsupported(name: [UInt8], reason: String)
    }

    private let dialect: DumpDialect
    private let version: Int
    private var database = 0
    /// The bytes read so far.
    public private(set) var offset = 9
    /// The auxiliary field `repl-stream-db`: the database in which a replication stream begins.
    public private(set) var streamDatabase = 0
    /// The auxiliary field `aof-base`, or `aof-preamble` before Redis 7: an append-only file has the later writes.
    public private(set) var beginsAppendOnlyFile = false
    /// The first 100,000 short strings in the definitions of search indexes, which are skipped. They include the aliases.
    public private(set) var searchNames: Set<[UInt8]> = []

    /// Reads the header.
    public init(_ file: Span<UInt8>) throws(Failure) {
        let header = file.extracting(first: 9).text
        let isValkey = header.hasPrefix("VALKEY")
        guard file.count >= 9, isValkey || header.hasPrefix("REDIS"),
            let version = Int(header.dropFirst(isValkey ? 6 : 5))
        else { throw Failure(description: "it is not an RDB file") }
        guard let dialect = DumpDialect(version: version), isValkey == (dialect == .valkey) else {
            throw Failure(
                description:
                    "its format, \(header), is newer than those of Redis 8.8 and Valkey 9.1")
        }
        self.dialect = dialect
        self.version = version
    }

    /// Checks the end of a file that `next` has read to the end.
    public func verifyEnd(of file: Span<UInt8>) throws(Failure) {
        var footer = ByteReader(file.extracting(droppingFirst: offset))
        if version >= 5 {
            guard let checksum = try? footer.read(UInt64.self) else {
                throw Failure(description: "its checksum is missing")
            }
            // `rdbchecksum no` writes 0.
            guard checksum == 0 || checksum == CRC64.checksum(file.extracting(first: offset)) else {
                throw Failure(description: "it is damaged: the checksum is wrong")
            }
        }
        guard footer.remaining == 0 else {
            throw Failure(description: "\(footer.remaining) bytes follow its end")
        }
    }

    /// The next record; nil at the end.
    public mutating func next(in file: Span<UInt8>) throws(Failure) -> Record? {
        var reader = DumpReader(file.extracting(droppingFirst: offset), expansionMax: .max)
        var name = ByteBuffer()
        let result: Result<Record?, Failure>
        do { result = try read(&reader, name: &name) } catch {
            let key = name.isEmpty ? "" : ", in key '\(CommandTable.clipped(name.readable).text)'"
            let what = error == .truncated ? "it ends too early" : "it is damaged (\(error))"
            throw Failure(description: "\(what) at byte \(offset + reader.offset)\(key)")
        }
        offset += reader.offset
        return try result.get()
    }

    /// The payload of RESTORE for a key of this file.
    public func payload(of key: Key, in file: Span<UInt8>) -> [UInt8] {
        var writer = DumpWriter()
        writer.append(type: key.type)
        writer.append(raw: file.extracting(key.range))
        let payload = writer.finish(version: UInt16(version))
        return payload.copyBytes()
    }

    private mutating func read(_ reader: inout DumpReader, name: inout ByteBuffer)
        throws(DecodeError) -> Result<Record?, Failure>
    {
        var expiry: Int64?
        var text = ByteBuffer()
        while true {
            let type = try reader.readByte()
            switch RDBOpcode(rawValue: type) {
            case .end: return .success(nil)
            case .database: database = try reader.readLength()
            case .expiryMilliseconds: expiry = try reader.readMilliseconds()
            case .expirySeconds: expiry = try reader.readSeconds() * 1000
            case .idle: _ = try reader.readNumber()
            case .frequency: try reader.skip(1)
            case .tableSizes: for _ in 0..<2 { _ = try reader.readNumber() }
            case .slotSizes: for _ in 0..<3 { _ = try reader.readNumber() }
            case .auxiliary:
                try reader.readString(into: &text)
                let field = text.readable.text
                try reader.readString(into: &text)
                let number = Int(IntegerText.parse(text.readable) ?? 0)
                if field == "repl-stream-db" { streamDatabase = number }
                if field == "aof-base" || field == "aof-preamble" {
                    beginsAppendOnlyFile = number != 0
                }
            case .library:
                try reader.readString(into: &text)
                return .success(.library(text.copyBytes()))
            // Redis 8 writes this for its bundled modules even if no key uses them.
            case .moduleData:
                let isSearch = try reader.readModuleID().name == "ft_index0"
                try reader.skipModuleData { text in
                    guard isSearch, text.count <= 1025, searchNames.count < 100_000 else { return }
                    // RediSearch saves the terminating zero, too.
                    searchNames.insert(Array(text.copied.prefix { $0 != 0 }))
                }
            case .metadata:
                guard dialect == .redis else {
                    return .failure(Failure(description: "it was written during a slot migration"))
                }
                for _ in 0..<(try reader.readLength()) {
                    try reader.skip(4)
                    try reader.skipModuleData()
                }
            case nil:
                try reader.readString(into: &name)
                do throws(DecodeError) {
                    return try readKey(name.copyBytes(), type, expiry, &reader)
                } catch {
                    if error == DumpReader.refusedText {
                        let reason = "JSON that is invalid, too deep or too large"
                        return .success(.unsupported(name: name.copyBytes(), reason: reason))
                    }
                    // Redis, too, skips empty collections.
                    guard error == RestoredValue.emptyError else { throw error }
                    expiry = nil
                }
            }
        }
    }

    private func readKey(
        _ name: [UInt8], _ byte: UInt8, _ expiry: Int64?, _ reader: inout DumpReader
    ) throws(DecodeError) -> Result<Record?, Failure> {
        if byte == DumpFormat.ValueType.module.rawValue,
            Extensions.standardTypes.dumpable(.module, reader) == nil
        {
            let module = try reader.readModuleID().name
            try reader.skipModuleData()
            return .success(.unsupported(name: name, reason: "module type \(module)"))
        }
        guard let type = DumpFormat.ValueType(byte, dialect) else {
            let what = dialect == .redis && byte == 28 ? "an array (ARSET)" : "of RDB type \(byte)"
            return .failure(
                Failure(
                    description:
                        "key '\(CommandTable.clipped(name.span).text)' is \(what), which Skein does not have and cannot skip. Delete such keys on the source"
                ))
        }
        let start = offset + reader.offset
        let value = try RestoredValue(
            type, dialect, from: &reader, order: DumpedValue.order, limits: EncodingLimits(),
            ahead: 0)
        guard database < Keyspace.databaseCount else {
            return .success(
                .unsupported(name: name, reason: "database \(database), but Skein has 0 to 15"))
        }
        return .success(
            .key(
                Key(
                    database: database, name: name, expiry: expiry, value: DumpedValue(value),
                    type: byte, range: start..<offset + reader.offset)))
    }
}
