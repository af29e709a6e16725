public import Bytes

/// How fresh a replica must be to serve a stale read.
public struct ReadDemand: Equatable, Sendable {
    /// A day, in milliseconds.
    public static let boundMax: Int64 = 86_400_000

    /// The replica must have every write that was acknowledged this long ago: 1 to `boundMax` whole milliseconds. Nil for an
    /// eventual read.
    public var bound: Interval?
    /// It must also have those that were acknowledged by this moment, on the boot clock of the client's node. Nil if the
    /// client has not written.
    public var writesEnded: Instant?

    public init(bound: Interval?, writesEnded: Instant?) {
        self.bound = bound
        self.writesEnded = writesEnded
    }

    /// `varint (milliseconds << 1 | has written) | [i64 writesEnded]`
    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(bound?.milliseconds ?? 0) << 1 | (writesEnded == nil ? 0 : 1))
        if let writesEnded { bytes.append(littleEndian: writesEnded.nanoseconds) }
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        let word = try reader.readVarint()
        let milliseconds = Int64(word >> 1)
        guard milliseconds <= Self.boundMax else { throw .invalid("staleness bound") }
        bound = milliseconds == 0 ? nil : .milliseconds(milliseconds)
        writesEnded = word & 1 == 0 ? nil : Instant(nanoseconds: try reader.read(Int64.self))
    }
}
