internal import Bytes
internal import NodeCore
internal import PeerProtocol

/// The pieces received so far of the answer to the oldest command of a queue.
///
/// Pieces form one answer only if they came over one link. There they arrive in order, and a
/// repeated answer begins with its first piece. Two links may bring the answers of two leaders,
/// which are cut at the same places, although one may have read before a write and the other after
/// it.
struct PartialReply: ~Copyable {
    private var link: LinkID?
    private var sequence: UInt64 = 0
    private var bytes = ByteBuffer()

    var byteCount: Int { bytes.count }

    /// Adds a piece if it continues the answer, or begins a new one. False when it does neither.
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

    /// Takes the whole answer, after its last piece.
    mutating func take() -> ByteBuffer {
        invariant(link != nil, "an answer without a piece")
        link = nil
        return bytes.take()
    }

    mutating func removeAll() {
        link = nil
        bytes.removeAll(keepingCapacityUpTo: 0)
    }

    func checkInvariants() {
        invariant(link != nil || bytes.isEmpty, "pieces of an answer that came over no link")
    }
}
