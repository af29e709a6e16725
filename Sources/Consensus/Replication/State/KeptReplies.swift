internal import Bytes
internal import DequeModule
internal import Store

/// The short replies to one origin's commands that the origin has not confirmed, by the commands'
/// numbers. Their size is limited: the oldest are dropped first.
///
/// Only the replies and the order in which they were recorded are part of the state. What removed
/// replies leave behind in memory is not.
struct KeptReplies {
    private struct KeptReply {
        var number: UInt64
        /// Where it begins in `bytes`.
        var start: Int
        var length: Int

        var cost: Int { length + KeptReplies.overheadBytes }
    }

    /// What a reply counts besides its own bytes. All replicas must use the same number, because
    /// it determines which replies are dropped.
    static let overheadBytes = 32

    /// In ascending order of number.
    private var replies = Deque<KeptReply>()
    /// The numbers in the order in which their replies were recorded, with some whose replies are
    /// gone. Empty as long as that is the ascending order, which it usually is.
    private var order = Deque<UInt64>()
    private var bytes: [UInt8] = []
    /// The cost of all replies.
    private(set) var byteCount = 0

    var count: Int { replies.count }
    /// Memory for the bytes of replies, those of removed ones included.
    var heldBytes: Int { bytes.capacity }

    /// The position of the first reply whose number is not lower.
    private func position(of number: UInt64) -> Int {
        let last = replies.count - 1
        guard last >= 0, number <= replies[last].number else { return replies.count }
        return (0..<last).partitionPoint { replies[$0].number >= number }
    }

    private func find(_ number: UInt64) -> KeptReply? {
        let at = position(of: number)
        guard at < replies.count, replies[at].number == number else { return nil }
        return replies[at]
    }

    func contains(_ number: UInt64) -> Bool { find(number) != nil }

    /// Calls `body` for all replies, oldest first.
    private func forEach(_ body: (KeptReply) -> Void) {
        guard !order.isEmpty else { return replies.forEach(body) }
        for number in order {
            if let reply = find(number) { body(reply) }
        }
    }

    /// Whether `append` takes a reply of this length without dropping another.
    func hasCapacity(forLength length: Int) -> Bool {
        length <= ReplicationLimits.keptReplyBytesMax
            && byteCount + length + Self.overheadBytes <= ReplicationLimits.keptBytesPerOriginMax
    }

    mutating func append(_ reply: Span<UInt8>, to number: UInt64) {
        invariant(reply.count <= ReplicationLimits.keptReplyBytesMax, "a long reply is kept")
        let cost = reply.count + Self.overheadBytes
        while byteCount + cost > ReplicationLimits.keptBytesPerOriginMax { removeOldest() }
        let response = KeptReply(number: number, start: bytes.count, length: reply.count)
        unsafe reply.withUnsafeBufferPointer { unsafe bytes.append(contentsOf: $0) }
        byteCount += cost
        let at = position(of: number)
        if at == replies.count {
            replies.append(response)
        } else {
            invariant(replies[at].number != number, "a second reply to command \(number)")
            if order.isEmpty { order = Deque(replies.map(\.number)) }
            replies.insert(response, at: at)
        }
        if !order.isEmpty { order.append(number) }
    }

    /// Appends the reply to a command, which must be there, to `output`.
    func copy(_ number: UInt64, to output: inout ByteBuffer) {
        guard let reply = find(number) else { invariantFailed("the reply was dropped") }
        output.append(bytes.span.extracting(reply.start..<reply.start + reply.length))
    }

    /// Removes the replies to these commands.
    mutating func remove(_ numbers: Range<UInt64>) {
        // Usually they are the first ones. (`first` would allocate in debug builds.)
        while !replies.isEmpty, numbers.contains(replies[0].number) {
            byteCount -= replies.removeFirst().cost
        }
        if !replies.isEmpty, replies[0].number < numbers.lowerBound {
            let start = position(of: numbers.lowerBound)
            let end = position(of: numbers.upperBound)
            for at in start..<end { byteCount -= replies[at].cost }
            replies.removeSubrange(start..<end)
        }
        tidyUp()
    }

    private mutating func removeOldest() {
        guard !order.isEmpty else { return remove(replies[0].number..<replies[0].number + 1) }
        while let number = order.popFirst() {
            guard contains(number) else { continue }
            return remove(number..<number + 1)
        }
        invariantFailed("no reply to drop")
    }

    /// Frees the memory of removed replies when they take much more than the others.
    private mutating func tidyUp() {
        guard bytes.count > bytesMax || order.count > 2 * replies.count + 1024 else { return }
        if replies.isEmpty {
            invariant(byteCount == 0, "no replies, and \(byteCount) bytes")
            order.removeAll(keepingCapacity: true)
            bytes.removeAll(keepingCapacity: true)
        } else {
            compact()
        }
    }

    private var bytesMax: Int { 2 * byteCount + 16 << 10 }

    private mutating func compact() {
        var kept: [UInt8] = []
        kept.reserveCapacity(bytesMax)
        var recorded = Deque<UInt64>()
        forEach { recorded.append($0.number) }
        for at in replies.indices {
            let reply = replies[at]
            replies[at].start = kept.count
            kept.append(contentsOf: bytes[reply.start..<reply.start + reply.length])
        }
        bytes = kept
        // The command that got its reply late may be gone.
        order = zip(recorded, recorded.dropFirst()).allSatisfy(<) ? [] : recorded
    }

    /// - Parameter finished: the commands that may have replies.
    func checkInvariants(to finished: NumberSet) {
        var last: UInt64 = 0
        var total = 0
        for at in replies.indices {
            let reply = replies[at]
            invariant(reply.number > last, "replies out of order")
            last = reply.number
            total += reply.cost
            invariant(finished.contains(reply.number), "a reply to an unfinished command")
            invariant(reply.start + reply.length <= bytes.count, "a reply without its bytes")
        }
        invariant(total == byteCount, "replies miscount their bytes")
        invariant(byteCount <= ReplicationLimits.keptBytesPerOriginMax, "too many replies are kept")
        invariant(bytes.count <= bytesMax, "removed replies take too much memory")
        invariant(
            order.isEmpty || order.count(where: contains) == count,
            "a reply that was never recorded, or twice")
    }

    // MARK: Images
    //
    //     count | (number | length | bytes) ...      LEB128, oldest first

    func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(count))
        forEach { reply in
            image.append(varint: reply.number)
            image.append(varint: UInt64(reply.length))
            image.append(bytes.span.extracting(reply.start..<reply.start + reply.length))
        }
    }

    init() {}

    /// - Parameter finished: the commands that may have replies.
    init(from reader: inout ByteReader, to finished: NumberSet) throws(DecodeError) {
        for _ in 0..<(try reader.readCount()) {
            let number = try reader.readVarint()
            guard number > 0, finished.contains(number), !contains(number) else {
                throw .invalid("number of a reply")
            }
            let reply = try reader.readLengthPrefixed()
            guard hasCapacity(forLength: reply.count) else { throw .invalid("reply length") }
            append(reply, to: number)
        }
    }

    func feed(into hash: inout StateHash) {
        hash.feed(count)
        forEach { reply in
            hash.feed(reply.number)
            hash.feed(bytes.span.extracting(reply.start..<reply.start + reply.length))
        }
    }
}
