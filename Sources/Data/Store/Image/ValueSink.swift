/// Takes strings and collections from a `KeyspaceLoader` piece by piece, in place of the keyspace, so that none of them is in
/// memory as a whole. Compact and composite values, and hashes with fields that expire still go to the keyspace.
public protocol ValueSink: AnyObject {
    /// False if the key must go to the keyspace all the same.
    func takes(_ key: Span<UInt8>) -> Bool

    /// Begins a key that is alive. Its pieces follow before any other key.
    ///
    /// - Parameters:
    ///   - count: of the elements, or of the bytes of a string.
    ///   - expiry: in log time.
    ///   - keyspace: has the earlier keys that did not come here. The sink may remove them.
    func begin(
        _ key: Span<UInt8>, in database: Int, _ kind: ValueKind, count: Int, expiry: Int64?,
        _ keyspace: inout Keyspace)

    /// Some bytes of a string, or an element. `value` is that of a field, and `score` that of a sorted set's member.
    func add(_ bytes: Span<UInt8>, value: Span<UInt8>, score: Double)
}
