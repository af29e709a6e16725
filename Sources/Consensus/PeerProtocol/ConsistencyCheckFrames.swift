public import Bytes

/// A replica's digest of its state at a consistency check entry: group, index of the entry, digest.
public struct CheckDigestFrame: Equatable, Sendable {
    public var group: UInt32
    public var index: UInt64
    public var digest: UInt64

    public init(group: UInt32, index: UInt64, digest: UInt64) {
        self.group = group
        self.index = index
        self.digest = digest
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(group))
        bytes.append(varint: index)
        bytes.append(littleEndian: digest)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        group = try reader.readNumber("group")
        index = try reader.readVarint()
        digest = try reader.read()
    }
}

/// The receiver's state differs from the majority's. Follows the group in its frame.
public struct DivergedFrame: Equatable, Sendable {
    /// The consistency check entry that revealed it.
    public var index: UInt64

    public init(index: UInt64) { self.index = index }

    public func encode(into bytes: inout ByteBuffer) { bytes.append(varint: index) }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        index = try reader.readVarint()
    }
}
