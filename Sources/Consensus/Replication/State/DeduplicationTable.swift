internal import Bytes
internal import Store

/// What to do with a command in the log.
enum Arrival: Equatable {
    /// New: execute it.
    case fresh
    /// New, but the command before it is missing: skip it, and its origin sends it again.
    case early
    /// Applied before, and the reply is still kept.
    case repeated
    /// Applied before, but the reply is gone: either nobody waits for it, or it was too large to
    /// keep.
    case forgotten
}

/// The deduplication table: for each origin node, which of its commands are finished, and the
/// replies that the origin has not confirmed yet.
///
/// It is part of the group's state and the same on every replica. So a new leader replies to a
/// repeated command as the old one did.
///
/// 1. A finished command never takes effect again.
/// 2. Commands may finish in any order. One that waits for long holds up no other.
/// 3. Each run of commands says which replies have arrived at the origin (`confirm`). These are
///    dropped.
/// 4. The other replies are in `KeptReplies` if they fit, and otherwise in `OverflowReplies`. When
///    those exceed the entry's allowance (`ReplyRetention`), the origin with the most loses its
///    oldest. Entries without an allowance drop from `KeptReplies` instead. The commands stay finished.
/// 5. The table is a function of the applied log, so neither the encoding nor the digest may depend
///    on when memory was freed.
struct DeduplicationTable: UninheritedPart {
    private struct Record {
        var origin: Origin
        var finished = NumberSet()
        var replies = KeptReplies()
        var overflow = OverflowReplies()

        init(origin: Origin) { self.origin = origin }

        func keepsReply(of number: UInt64) -> Bool {
            replies.contains(number) || overflow.contains(number)
        }
    }

    /// Sorted by node id. There are only a few.
    private var records: [Record] = []

    // Since the start of the process, for INFO.
    private(set) var duplicates = 0
    private(set) var skipped = 0

    /// The position of an origin's record; nil if the origin is unknown or has restarted since.
    private func position(of origin: Origin) -> Int? {
        for at in records.indices where records[at].origin == origin { return at }
        return nil
    }

    /// The highest command of an origin that is finished; nil if the origin is unknown or has
    /// restarted since.
    func last(of origin: Origin) -> UInt64? {
        position(of: origin).map { records[$0].finished.last }
    }

    /// Whether a command is finished. 0 stands for no command, which always is.
    func isFinished(_ number: UInt64, of origin: Origin) -> Bool {
        guard number > 0 else { return true }
        guard let at = position(of: origin) else { return false }
        return records[at].finished.contains(number)
    }

    /// The finished commands of an origin; nil if it has restarted since.
    func finished(of origin: Origin) -> NumberSet? {
        guard let record = records.first(where: { $0.origin.node == origin.node }) else {
            return NumberSet()
        }
        if record.origin.boot > origin.boot { return nil }
        return record.origin == origin ? record.finished : NumberSet()
    }

    /// Takes note of the commands whose replies have arrived at the origin. Call this before the
    /// `arrival` of a run's commands.
    mutating func confirm(_ replied: NumberSet, by origin: Origin) {
        var at = records.startIndex
        while at < records.count, records[at].origin.node < origin.node { at += 1 }
        if at == records.count || records[at].origin.node != origin.node {
            records.insert(Record(origin: origin), at: at)
        } else if records[at].origin.boot < origin.boot {
            records[at] = Record(origin: origin)
        }
        guard records[at].origin == origin else { return }
        records[at].finished.formUnion(replied)
        records[at].replies.remove(0..<replied.floor)
        for range in replied.ranges.indices { records[at].replies.remove(replied.ranges[range]) }
        if !records[at].overflow.isEmpty { records[at].overflow.remove(replied) }
    }

    /// Determines what to do with a command. Those from an earlier start of the origin's process
    /// are `forgotten`, since nobody waits for them.
    ///
    /// - Parameter previous: the command that must be finished before; 0 if there is none.
    mutating func arrival(
        of number: UInt64, after previous: UInt64 = 0, origin: Origin
    ) -> Arrival {
        guard let at = position(of: origin) else { return .forgotten }
        guard records[at].finished.contains(number) else {
            if previous == 0 || records[at].finished.contains(previous) { return .fresh }
            skipped += 1
            return .early
        }
        duplicates += 1
        return records[at].keepsReply(of: number) ? .repeated : .forgotten
    }

    /// Records that a command is finished, with its reply: the contents of `buffer` from `start`
    /// on.
    ///
    /// If the reply is too long to keep, `isKept` is false, and `buffer` may lack a part of it.
    ///
    /// - Parameter overflowBytesMax: the entry's allowance; 0 if it has none.
    mutating func record(
        _ number: UInt64, origin: Origin, reply buffer: borrowing ByteBuffer, from start: Int,
        isKept: Bool = true, overflowBytesMax: Int = 0
    ) {
        guard let at = position(of: origin) else {
            invariantFailed("a reply of an unknown origin")
        }
        invariant(!records[at].finished.contains(number), "command \(number) took effect twice")
        records[at].finished.insert(number..<number + 1)
        guard isKept else { return }
        let reply = buffer.readable.extracting(start..<buffer.count)
        guard overflowBytesMax > 0, !records[at].replies.hasCapacity(forLength: reply.count) else {
            return records[at].replies.append(reply, to: number)
        }
        shrinkOverflow(to: overflowBytesMax - OverflowReplies.cost(ofLength: reply.count))
        records[at].overflow.insert(reply, to: number)
    }

    /// The cost of the overflowing replies of all origins.
    var overflowBytes: Int { records.reduce(0) { $0 + $1.overflow.byteCount } }

    private mutating func shrinkOverflow(to bytes: Int) {
        while overflowBytes > max(0, bytes),
            let largest = records.indices.max(by: {
                records[$0].overflow.byteCount < records[$1].overflow.byteCount
            })
        {
            records[largest].overflow.removeFirst()
        }
    }

    /// Whether a finished command's reply is among the `OverflowReplies`.
    func hasOverflowed(_ number: UInt64, origin: Origin) -> Bool {
        position(of: origin).map { records[$0].overflow.contains(number) } ?? false
    }

    /// Whether a finished command's reply is still kept.
    func keepsReply(of number: UInt64, origin: Origin) -> Bool {
        position(of: origin).map { records[$0].keepsReply(of: number) } ?? false
    }

    /// Appends the kept reply of a repeated command.
    func appendReply(of number: UInt64, origin: Origin, to output: inout ByteBuffer) {
        guard let at = position(of: origin) else { invariantFailed("the origin was forgotten") }
        if records[at].replies.contains(number) {
            records[at].replies.copy(number, to: &output)
        } else {
            records[at].overflow.copy(number, to: &output)
        }
    }

    func checkInvariants() {
        for at in records.indices {
            invariant(
                at == 0 || records[at - 1].origin.node < records[at].origin.node,
                "origins out of order")
            records[at].finished.checkInvariants()
            records[at].replies.checkInvariants(to: records[at].finished)
            records[at].overflow.checkInvariants(to: records[at].finished)
        }
    }

    // MARK: Images
    //
    //     count of origins | (node | boot | finished | replies | [overflow]) ...      LEB128, by node
    //
    // See `NumberSet`, `KeptReplies` and `OverflowReplies`. The last follows if `hasOverflow` is added to the node.

    private static let hasOverflow: UInt64 = 1 << 16

    func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(records.count))
        for record in records {
            let flag = record.overflow.isEmpty ? 0 : Self.hasOverflow
            image.append(varint: UInt64(record.origin.node) | flag)
            image.append(varint: record.origin.boot)
            record.finished.encode(into: &image)
            record.replies.encode(into: &image)
            if flag != 0 { record.overflow.encode(into: &image) }
        }
    }

    func makeBodyWriter() -> BodyWriter? {
        var writers = records.filter { !$0.overflow.isEmpty }.map { $0.overflow.makeBodyWriter() }
        guard !writers.isEmpty else { return nil }
        return { image, end in
            while let write = writers.first, write(&image, end) { writers.removeFirst() }
            return writers.isEmpty
        }
    }

    var isLoading: Bool { records.contains { $0.overflow.isLoading } }

    mutating func loadBody(_ bytes: Span<UInt8>) -> Int {
        var used = 0
        for at in records.indices {
            used += records[at].overflow.loadBody(bytes.extracting(droppingFirst: used))
        }
        return used
    }

    init() {}

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.readCount()) {
            let word = try reader.readVarint()
            guard let node = UInt16(exactly: word & ~Self.hasOverflow),
                records.last.map({ $0.origin.node < node }) ?? true
            else { throw .invalid("origin") }
            var record = Record(origin: Origin(node: node, boot: try reader.readVarint()))
            record.finished = try NumberSet(from: &reader)
            record.replies = try KeptReplies(from: &reader, to: record.finished)
            if word & Self.hasOverflow != 0 {
                record.overflow = try OverflowReplies(from: &reader, to: record.finished)
            }
            records.append(record)
        }
    }

    /// Hashes everything that replicas must agree on.
    func feed(into hash: inout StateHash) {
        for record in records {
            hash.feed(UInt64(record.origin.node))
            hash.feed(record.origin.boot)
            record.finished.feed(into: &hash)
            record.replies.feed(into: &hash)
            record.overflow.feed(into: &hash)
        }
    }
}
