internal import Bytes
internal import Commands
public import Store

/// A key with all that RESTORE needs to bring it back.
public struct DumpedKey {
    public let name: [UInt8]
    /// In milliseconds since 1970.
    public var expiry: Int64?
    /// As DUMP gives it; empty for a large value, which `KeyTransfer` sends in pieces.
    public let payload: [UInt8]

    public init(_ handle: KeyHandle, in keyspace: borrowing Keyspace) {
        let time = keyspace.absoluteExpiry(of: handle)
        name = keyspace.key(of: handle).copied
        expiry = time == 0 ? nil : time
        payload = keyspace.exportBytes(handle) <= 4 << 20 ? keyspace.dump(handle).copyBytes() : []
    }
}
