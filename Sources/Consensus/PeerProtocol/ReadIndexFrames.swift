public import Bytes

/// A follower's question about what is committed. Follows the group in its frame.
public struct ReadIndexFrame: Equatable, Sendable {
    /// The term in which the receiver must be the leader.
    public var term: UInt64
    /// The stream of the waiting reads, which a refusal names.
    public var stream: UInt64
    /// Increases with every question of the sender's process for this group.
    public var number: UInt64
    /// A read found an expired key, so the log's time must advance first.
    public var wantsTime: Bool
    /// The sender's replica was in `term` after the reads had arrived.
    public var confirmsTerm: Bool

    /// The cluster version that introduced `confirmsTerm` and `PeerFrameKind.confirmedRead`.
    public static let confirmationsSince: UInt32 = 8

    public init(
        term: UInt64, stream: UInt64, number: UInt64, wantsTime: Bool, confirmsTerm: Bool = false
    ) {
        self.confirmsTerm = confirmsTerm
        self.term = term
        self.stream = stream
        self.number = number
        self.wantsTime = wantsTime
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: term)
        bytes.append(varint: stream)
        bytes.append(varint: number)
        bytes.append(UInt8(wantsTime ? 1 : 0) | (confirmsTerm ? 2 : 0))
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        term = try reader.readVarint()
        stream = try reader.readVarint()
        number = try reader.readVarint()
        let flags: UInt8 = try reader.read()
        guard flags <= 3 else { throw .invalid("read index flags") }
        wantsTime = flags & 1 != 0
        confirmsTerm = flags & 2 != 0
    }
}

/// The leader's reply. Follows the group in its frame.
public struct ReadIndexReplyFrame: Equatable, Sendable {
    /// The number of the question.
    public var number: UInt64
    /// The follower must have applied the log up to here.
    public var index: UInt64
    /// The leader's clock, in milliseconds, which the reads must use.
    public var clock: Int64

    public init(number: UInt64, index: UInt64, clock: Int64) {
        self.number = number
        self.index = index
        self.clock = clock
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: number)
        bytes.append(varint: index)
        bytes.append(littleEndian: clock)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        number = try reader.readVarint()
        index = try reader.readVarint()
        clock = try reader.read()
    }
}
