internal import Bytes
internal import DequeModule
internal import Store

/// The unconfirmed replies to one origin that do not fit into its `KeptReplies`: long ones, and those beyond its capacity.
///
/// Each has a buffer of its own, which an image in progress shares. `DeduplicationTable` limits their size.
struct OverflowReplies {
    /// Its bytes never change once they are complete.
    fileprivate final class Reply {
        let number: UInt64
        let length: Int
        let checksum: UInt32
        var bytes = ByteBuffer()

        init(number: UInt64, length: Int, checksum: UInt32) {
            self.number = number
            self.length = length
            self.checksum = checksum
        }
    }

    /// In ascending order of number.
    private var replies = Deque<Reply>()
    /// The cost of all replies.
    private(set) var byteCount = 0
    /// The last replies, whose bytes the image being loaded has yet to deliver.
    private var missing = 0

    var isEmpty: Bool { replies.isEmpty }

    init() {}

    /// What a reply of this length counts, on all replicas alike.
    static func cost(ofLength length: Int) -> Int { length + 128 }

    /// The position of the first reply whose number is not lower.
    private func position(of number: UInt64) -> Int {
        replies.indices.partitionPoint { replies[$0].number >= number }
    }

    func contains(_ number: UInt64) -> Bool {
        let at = position(of: number)
        return at < replies.count && replies[at].number == number
    }

    mutating func insert(_ bytes: Span<UInt8>, to number: UInt64) {
        invariant(!contains(number), "a second reply to command \(number)")
        let reply = Reply(number: number, length: bytes.count, checksum: CRC32C.checksum(bytes))
        reply.bytes = ByteBuffer(copying: bytes)
        replies.insert(reply, at: position(of: number))
        byteCount += Self.cost(ofLength: bytes.count)
    }

    /// Appends the reply to a command, which must be there, to `output`.
    func copy(_ number: UInt64, to output: inout ByteBuffer) {
        invariant(contains(number), "the reply was dropped")
        let reply = replies[position(of: number)]
        Self.copy(reply.bytes, 0..<reply.length, into: &output)
    }

    private static func copy(
        _ bytes: borrowing ByteBuffer, _ range: Range<Int>, into output: inout ByteBuffer
    ) {
        output.append(bytes.readable.extracting(range))
    }

    /// Removes the replies to these commands.
    mutating func remove(_ numbers: NumberSet) {
        for range in [0..<numbers.floor] + numbers.ranges {
            remove(at: position(of: range.lowerBound)..<position(of: range.upperBound))
        }
    }

    /// Removes the reply with the lowest number.
    mutating func removeFirst() { remove(at: 0..<1) }

    private mutating func remove(at positions: Range<Int>) {
        for at in positions { byteCount -= Self.cost(ofLength: replies[at].length) }
        replies.removeSubrange(positions)
    }

    /// - Parameter finished: the commands that may have replies.
    func checkInvariants(to finished: NumberSet) {
        var last: UInt64 = 0
        var total = 0
        for reply in replies {
            invariant(reply.number > last, "replies out of order")
            invariant(finished.contains(reply.number), "a reply to an unfinished command")
            invariant(reply.bytes.count == reply.length, "a reply without its bytes")
            last = reply.number
            total += Self.cost(ofLength: reply.length)
        }
        invariant(total == byteCount, "replies miscount their bytes")
    }

    // MARK: Images
    //
    //     head: count | (number | length | u32 checksum) ...      LEB128, by number
    //     body: the bytes of the replies, in the same order

    func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(replies.count))
        for reply in replies {
            image.append(varint: reply.number)
            image.append(varint: UInt64(reply.length))
            image.append(littleEndian: reply.checksum)
        }
    }

    /// Decodes the head. Memory is allocated only as the body arrives.
    ///
    /// - Parameter finished: the commands that may have replies.
    init(from reader: inout ByteReader, to finished: NumberSet) throws(DecodeError) {
        for _ in 0..<(try reader.readCount()) {
            let number = try reader.readVarint()
            guard number > replies.last?.number ?? 0, finished.contains(number) else {
                throw .invalid("number of a reply")
            }
            let length: Int = try reader.readNumber("reply length")
            guard length <= ReplicationLimits.overflowReplyBytes.upperBound else {
                throw .invalid("reply length")
            }
            replies.append(Reply(number: number, length: length, checksum: try reader.read()))
            byteCount += Self.cost(ofLength: length)
            if length > 0 || missing > 0 { missing += 1 }
        }
    }

    func makeBodyWriter() -> BodyWriter {
        var left = replies
        var offset = 0
        return { image, end in
            while image.count < end, let reply = left.first {
                let piece = (offset..<reply.length).prefix(end - image.count)
                Self.copy(reply.bytes, piece, into: &image)
                offset = piece.upperBound
                guard offset == reply.length else { break }
                left.removeFirst()
                offset = 0
            }
            return left.isEmpty
        }
    }

    var isLoading: Bool { missing > 0 }

    /// Takes the next bytes of an image. Returns how many belong to these replies.
    mutating func loadBody(_ bytes: Span<UInt8>) -> Int {
        var used = 0
        while missing > 0 {
            let reply = replies[replies.count - missing]
            let count = min(reply.length - reply.bytes.count, bytes.count - used)
            reply.bytes.append(bytes.extracting(used..<used + count))
            used += count
            guard reply.bytes.count == reply.length else { break }
            reply.bytes.trim(toCapacity: 0)
            missing -= 1
        }
        return used
    }

    func feed(into hash: inout StateHash) {
        for reply in replies {
            hash.feed(reply.number)
            hash.feed(reply.length)
            hash.feed(UInt64(reply.checksum))
        }
    }
}
