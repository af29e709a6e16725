internal import Bytes
internal import DequeModule
internal import Store

/// The answers to one origin's commands that the origin has not confirmed, by the commands'
/// numbers. Their size is limited: the oldest are dropped first.
///
/// Only the answers and the order in which they were recorded are part of the state. What removed
/// answers leave behind in memory is not.
struct KeptAnswers {
    private struct Answer {
        var number: UInt64
        /// Where it begins in `bytes`.
        var start: Int
        var length: Int

        var cost: Int { length + KeptAnswers.overheadBytes }
    }

    /// What an answer counts besides its own bytes. All replicas must use the same number, because
    /// it determines which answers are dropped.
    static let overheadBytes = 32

    /// In ascending order of number.
    private var answers = Deque<Answer>()
    /// The numbers in the order in which their answers were recorded, with some whose answers are
    /// gone. Empty as long as that is the ascending order, which it usually is.
    private var order = Deque<UInt64>()
    private var bytes: [UInt8] = []
    /// The cost of all answers.
    private(set) var byteCount = 0

    var count: Int { answers.count }
    /// Memory for the bytes of answers, those of removed ones included.
    var heldBytes: Int { bytes.capacity }

    /// The position of the first answer whose number is not lower.
    private func position(of number: UInt64) -> Int {
        var low = 0
        var high = answers.count - 1
        guard high >= 0, number <= answers[high].number else { return answers.count }
        while low < high {
            let middle = (low + high) / 2
            if answers[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private func find(_ number: UInt64) -> Answer? {
        let at = position(of: number)
        guard at < answers.count, answers[at].number == number else { return nil }
        return answers[at]
    }

    func contains(_ number: UInt64) -> Bool { find(number) != nil }

    /// Calls `body` for all answers, oldest first.
    private func forEach(_ body: (Answer) -> Void) {
        guard !order.isEmpty else { return answers.forEach(body) }
        for number in order {
            if let answer = find(number) { body(answer) }
        }
    }

    mutating func append(_ reply: Span<UInt8>, to number: UInt64) {
        invariant(reply.count <= ReplicationLimits.keptAnswerBytesMax, "a long answer is kept")
        let cost = reply.count + Self.overheadBytes
        while byteCount + cost > ReplicationLimits.keptReplyBytesMax { removeOldest() }
        let answer = Answer(number: number, start: bytes.count, length: reply.count)
        unsafe reply.withUnsafeBufferPointer { unsafe bytes.append(contentsOf: $0) }
        byteCount += cost
        let at = position(of: number)
        if at == answers.count {
            answers.append(answer)
        } else {
            invariant(answers[at].number != number, "a second answer to command \(number)")
            if order.isEmpty { order = Deque(answers.map(\.number)) }
            answers.insert(answer, at: at)
        }
        if !order.isEmpty { order.append(number) }
    }

    /// Appends the answer to a command, which must be there, to `output`.
    func copy(_ number: UInt64, to output: inout ByteBuffer) {
        guard let answer = find(number) else { invariantFailed("the answer was dropped") }
        output.append(bytes.span.extracting(answer.start..<answer.start + answer.length))
    }

    /// Removes the answers to these commands.
    mutating func remove(_ numbers: Range<UInt64>) {
        // Usually they are the first ones. (`first` would allocate in debug builds.)
        while !answers.isEmpty, numbers.contains(answers[0].number) {
            byteCount -= answers.removeFirst().cost
        }
        if !answers.isEmpty, answers[0].number < numbers.lowerBound {
            let start = position(of: numbers.lowerBound)
            let end = position(of: numbers.upperBound)
            for at in start..<end { byteCount -= answers[at].cost }
            answers.removeSubrange(start..<end)
        }
        tidyUp()
    }

    private mutating func removeOldest() {
        guard !order.isEmpty else { return remove(answers[0].number..<answers[0].number + 1) }
        while let number = order.popFirst() {
            guard contains(number) else { continue }
            return remove(number..<number + 1)
        }
        invariantFailed("no answer to drop")
    }

    /// Frees the memory of removed answers when they take much more than the others.
    private mutating func tidyUp() {
        guard bytes.count > bytesMax || order.count > 2 * answers.count + 1024 else { return }
        if answers.isEmpty {
            invariant(byteCount == 0, "no answers, and \(byteCount) bytes")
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
        for at in answers.indices {
            let answer = answers[at]
            answers[at].start = kept.count
            kept.append(contentsOf: bytes[answer.start..<answer.start + answer.length])
        }
        bytes = kept
        // The command that was answered late may be gone.
        order = zip(recorded, recorded.dropFirst()).allSatisfy(<) ? [] : recorded
    }

    /// - Parameter finished: the commands that may have answers.
    func checkInvariants(to finished: NumberSet) {
        var (last, total): (UInt64, Int) = (0, 0)
        for at in answers.indices {
            let answer = answers[at]
            invariant(answer.number > last, "answers out of order")
            last = answer.number
            total += answer.cost
            invariant(finished.contains(answer.number), "an answer to an unfinished command")
            invariant(answer.start + answer.length <= bytes.count, "an answer without its bytes")
        }
        invariant(total == byteCount, "answers miscount their bytes")
        invariant(byteCount <= ReplicationLimits.keptReplyBytesMax, "too many answers are kept")
        invariant(bytes.count <= bytesMax, "removed answers take too much memory")
        invariant(
            order.isEmpty || order.count(where: contains) == count,
            "an answer that was never recorded, or twice")
    }

    // MARK: Images
    //
    //     count | (number | length | bytes) ...      LEB128, oldest first

    func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(count))
        forEach { answer in
            image.append(varint: answer.number)
            image.append(varint: UInt64(answer.length))
            image.append(bytes.span.extracting(answer.start..<answer.start + answer.length))
        }
    }

    init() {}

    /// - Parameter finished: the commands that may have answers.
    init(from reader: inout ByteReader, to finished: NumberSet) throws(DecodeError) {
        for _ in 0..<(try reader.readCount()) {
            let number = try reader.readVarint()
            guard number > 0, finished.contains(number), !contains(number) else {
                throw .invalid("number of a reply")
            }
            let reply = try reader.readLengthPrefixed()
            guard reply.count <= ReplicationLimits.keptAnswerBytesMax,
                byteCount + reply.count + Self.overheadBytes
                    <= ReplicationLimits.keptReplyBytesMax
            else { throw .invalid("reply length") }
            append(reply, to: number)
        }
    }

    func feed(into hash: inout StateHash) {
        hash.feed(count)
        forEach { answer in
            hash.feed(answer.number)
            hash.feed(bytes.span.extracting(answer.start..<answer.start + answer.length))
        }
    }
}
