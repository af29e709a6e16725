internal import Bytes
internal import NodeCore
internal import PeerProtocol

/// The pieces received so far of the reply to the oldest command of a queue.
///
/// Pieces form one reply only if they came over the same link, where they arrive in order and a retransmitted reply
/// starts from its first piece. Two links may carry replies from two leaders that are split at the same offsets,
/// although one leader may have read before a write and the other after it.
struct PartialReply: ~Copyable {
    private var link: LinkID?
    private var sequence: UInt64 = 0
    private var bytes = ByteBuffer()

    var byteCount: Int { bytes.count }

    /// Adds a piece if it continues the reply, or begins a new one. False when it does neither.
    mutating func add(_ piece: borrowing ReplyRecord, from link: LinkID) -> Bool {
        if piece.offset == 0 {
            removeAll()
            self.link = link
            sequence = piece.sequence
        }
        guard self.link == link, sequence == piece.sequence, piece.offset == bytes.count else {
            return false
        }
        bytes.append(piece.bytes)
        return true
    }

    /// Takes the whole reply, after its last piece.
    mutating func take() -> ByteBuffer {
        invariant(link != nil, "a reply without a piece")
        link = nil
        return bytes.take()
    }

    mutating func removeAll() {
        link = nil
        bytes.removeAll(keepingCapacityUpTo: 0)
    }

    func checkInvariants() {
        invariant(link != nil || bytes.isEmpty, "pieces of a reply that came over no link")
    }
}
