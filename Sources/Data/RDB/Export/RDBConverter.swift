internal import Bytes
public import Store

/// Turns the keys of images into RDB records while they are loaded: most values as a `ValueSink`, the others from the keyspace.
public final class RDBConverter: ValueSink {
    private static let pieceBytes = 1 << 20

    public private(set) var totals = RDBTotals()
    private let dialect: DumpDialect
    private let output: (Span<UInt8>) -> Void
    private var writer = DumpWriter()
    /// Of the current record, and the bytes or elements that it lacks.
    private var kind = ValueKind.string
    private var missing = 0
    /// Chooses keys that stay in the keyspace for now, because a transaction has yet to change them.
    public var defers: ((Span<UInt8>) -> Bool)? { didSet { deferredBytes = 0 } }
    /// The size of the keyspace with only those.
    private var deferredBytes = 0

    /// - Parameter output: gets the records, in pieces of about a megabyte.
    public init(_ dialect: DumpDialect, output: @escaping (Span<UInt8>) -> Void) {
        self.dialect = dialect
        self.output = output
    }

    public func takes(_ key: Span<UInt8>) -> Bool {
        guard let defers else { return true }
        return !defers(key)
    }

    public func begin(
        _ key: Span<UInt8>, in database: Int, _ kind: ValueKind, count: Int, expiry: Int64?,
        _ keyspace: inout Keyspace
    ) {
        if keyspace.memoryBytes > Self.pieceBytes { drain(&keyspace) }
        writer.select(database)
        writer.beginRecord(
            key, DumpFormat.ValueType(kind).rawValue,
            expiry: expiry.map { max(1, $0 &- keyspace.ahead) } ?? 0)
        writer.append(length: count)
        self.kind = kind
        missing = count
        totals.keys += 1
    }

    public func add(_ bytes: Span<UInt8>, value: Span<UInt8>, score: Double) {
        if kind == .string { writer.append(raw: bytes) } else { writer.append(bytes) }
        if kind == .hash { writer.append(value) }
        if kind == .sortedSet { writer.append(score) }
        missing -= kind == .string ? bytes.count : 1
        if writer.bytes.count > Self.pieceBytes { flush() }
    }

    /// Writes the keyspace's live keys and removes all, except the deferred ones. Does nothing while a record is unfinished.
    public func drain(_ keyspace: inout Keyspace) {
        // Each call visits the deferred keys, so the calls become rarer as those grow.
        guard missing == 0, keyspace.memoryBytes >= 2 * deferredBytes else { return }
        write(keysOf: keyspace)
        flush()
        if defers == nil { keyspace.removeAll() } else { removeWritten(&keyspace) }
        while keyspace.reclaim(budget: 1 << 20) {}
        if defers != nil { deferredBytes = keyspace.memoryBytes }
    }

    private func removeWritten(_ keyspace: inout Keyspace) {
        for database in 0..<Keyspace.databaseCount where keyspace.keyCount(database) > 0 {
            for name in writtenNames(in: database, of: keyspace) {
                if let handle = keyspace.locate(name.span, in: database) { keyspace.remove(handle) }
            }
        }
    }

    private func writtenNames(in database: Int, of keyspace: borrowing Keyspace) -> [[UInt8]] {
        var names: [[UInt8]] = []
        keyspace.visitKeys(database) { handle in
            if takes(keyspace.key(of: handle)) { names.append(keyspace.key(of: handle).copied) }
            return true
        }
        return names
    }

    private func write(keysOf keyspace: borrowing Keyspace) {
        for database in 0..<Keyspace.databaseCount where keyspace.keyCount(database) > 0 {
            writer.select(database)
            keyspace.visitKeys(database) { handle in
                guard takes(keyspace.key(of: handle)) else { return true }
                if keyspace.kind(of: handle) == .stream, !keyspace.isDead(handle),
                    keyspace.stream(handle).dumpType(in: .newestRedis, keyspace.limits)
                        == .streamWithUnowned
                {
                    totals.newestStreams += 1
                }
                if keyspace.exportBytes(handle) <= Self.pieceBytes {
                    keyspace.appendRecord(of: handle, dialect, to: &writer, &totals)
                    if writer.bytes.count > Self.pieceBytes { flush() }
                } else if !keyspace.isDead(handle) {
                    flush()
                    RecordPieces.write(handle, in: keyspace, dialect, output)
                    totals.keys += 1
                    if keyspace.hasFieldExpiries(handle) { totals.timedHashes += 1 }
                }
                return true
            }
        }
    }

    private func flush() {
        output(writer.bytes.readable)
        writer = DumpWriter()
    }
}
