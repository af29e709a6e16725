public import Bytes
public import Raft

/// A message between a leader and its delegate, which sends a snapshot in its place. Follows the
/// group in its frame: `varint term | u16 receiver | u8 step | varint ...`.
public struct DelegationFrame: Equatable, Sendable {
    /// The leader sends `request` and `renew`; the others are the delegate's replies.
    public enum Step: Equatable, Sendable {
        /// Send a snapshot whose last entry is between these, inclusive.
        case request(floor: LogIndex, ceiling: LogIndex)
        /// Continue the transfer.
        case renew
        /// The delegate has no such snapshot yet, and has written this much of one.
        case preparing(bytes: Int)
        /// The receiver has this much of the file.
        case sending(bytes: Int)
        /// The transfer waits for `replica-move-rate`.
        case throttled
        /// The receiver's state covers the log up to this entry.
        case installed(LogIndex)
        /// The delegate cannot begin, or its transfer has failed.
        case declined
    }

    /// The leader's term.
    public let term: Term
    /// The follower that needs the snapshot.
    public let receiver: NodeID
    public let step: Step

    public init(term: Term, receiver: NodeID, _ step: Step) {
        self.term = term
        self.receiver = receiver
        self.step = step
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: term)
        bytes.append(littleEndian: receiver.raw)
        func append(_ tag: UInt8, _ numbers: UInt64...) {
            bytes.append(tag)
            for number in numbers { bytes.append(varint: number) }
        }
        switch step {
        case .request(let floor, let ceiling): append(0, floor, ceiling)
        case .renew: append(1)
        case .preparing(let count): append(2, UInt64(count))
        case .sending(let count): append(3, UInt64(count))
        case .throttled: append(4)
        case .installed(let index): append(5, index)
        case .declined: append(6)
        }
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        term = try reader.readVarint()
        receiver = NodeID(try reader.read(UInt16.self))
        switch try reader.read(UInt8.self) {
        case 0: step = .request(floor: try reader.readVarint(), ceiling: try reader.readVarint())
        case 1: step = .renew
        case 2: step = .preparing(bytes: try reader.readNumber())
        case 3: step = .sending(bytes: try reader.readNumber())
        case 4: step = .throttled
        case 5: step = .installed(try reader.readVarint())
        case 6: step = .declined
        default: throw .invalid("delegation step")
        }
    }
}
