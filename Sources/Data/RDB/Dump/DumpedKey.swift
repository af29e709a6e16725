internal import Bytes
internal import Commands
public import Store

/// A key with all that RESTORE needs to bring it back.
public struct DumpedKey {
    public let name: [UInt8]
    /// In milliseconds since 1970.
    public var expiry: Int64?
    /// As DUMP gives it, but without a limit on its length.
    public let payload: [UInt8]

    public init(_ handle: KeyHandle, in keyspace: borrowing Keyspace) {
        let time = keyspace.absoluteExpiry(of: handle)
        name = keyspace.key(of: handle).copied
        expiry = time == 0 ? nil : time
        if keyspace.exportBytes(handle) <= Feed.pageBytes {
            payload = keyspace.dump(handle).copyBytes()
        } else {
            payload = Self.largePayload(handle, in: keyspace)
        }
    }

    /// A payload is an RDB record without expiry and name.
    private static func largePayload(_ handle: KeyHandle, in keyspace: borrowing Keyspace)
        -> [UInt8]
    {
        var record = ByteBuffer()
        RecordPieces.write(handle, in: keyspace, .newestRedis) { record.append($0) }
        let expiry = keyspace.absoluteExpiry(of: handle)
        var head = DumpWriter()
        head.beginRecord(keyspace.key(of: handle), 0, expiry: expiry)
        var writer = DumpWriter()
        writer.append(type: record.readable[expiry == 0 ? 0 : 1 + MemoryLayout<Int64>.size])
        record.consume(head.bytes.count)
        writer.append(raw: record.readable)
        return writer.finish(version: DumpFormat.releasedVersion).copyBytes()
    }
}
