internal import Bytes
internal import Store

// A stream in the payload of DUMP and RESTORE. Its blocks are as in Redis already.
//
//     blocks' count | (id as a string of 16 bytes, block as a string) ...
//     | entries | last id | first id | greatest deleted id | entries added
//     | groups' count | group ...
//     group = name | last id | entries read | pending | consumers' count | (name, time 8, ids) ...
//     pending = count | (id 16 | time 8 | deliveries) ...
//     ids = count | (id 16) ...
//
// From the type of Redis 7.2 on, a consumer has a second time. In that of Redis 8.8 a group ends with the ids of its released
// entries, and the stream with
//
//     seconds | size | producers' count | (name | count | (message | entry's id) ...) ... | added | duplicates

extension StreamValue: DumpableValue {
    static var dumpType: DumpFormat.ValueType { .stream }

    static func recognizes(_ type: DumpFormat.ValueType, _ reader: DumpReader) -> Bool {
        [.stream, .streamUncounted, .streamWithActivity, .streamWithProducers, .streamWithUnowned]
            .contains(type)
    }

    /// The cluster version from which payloads keep a consumer's `active-time`.
    private static let activitySince: UInt32 = 7

    /// The oldest type that loses nothing that the dialect can hold. More servers read the older ones.
    func dumpType(in dialect: DumpDialect?, _ limits: EncodingLimits) -> DumpFormat.ValueType {
        guard dialect == .newestRedis || dialect == .valkey else { return .stream }
        var needsNewest = idempotence != nil
        var needsActivity = false
        forEachGroup { _, group in
            if releasedCount(of: group) > 0 { needsNewest = true }
            forEachConsumer(of: group) { _, consumer in
                if consumer.active != consumer.seen { needsActivity = true }
                return !needsActivity
            }
            return true
        }
        if needsNewest, dialect == .newestRedis { return .streamWithUnowned }
        return needsActivity && limits.clusterVersion >= Self.activitySince
            ? .streamWithActivity : .stream
    }

    func dump(to writer: inout DumpWriter, bytesMax: Int) {
        dump(as: .stream, to: &writer, bytesMax: bytesMax)
    }

    func dump(as type: DumpFormat.ValueType, to writer: inout DumpWriter, bytesMax: Int) {
        writer.append(length: blockCount)
        forEachBlock { id, block in
            writer.append(block: block, id)
            return writer.bytes.count <= bytesMax
        }
        appendHeadAndGroups(as: type, to: &writer)
    }

    func feedContent(into digest: inout StateHash) {
        func feed(_ id: StreamID) {
            digest.feed(id.milliseconds)
            digest.feed(id.sequence)
        }
        feed(head.lastID)
        forEach { entry in
            feed(entry.id)
            entry.forEach { digest.feed($0) }
            return true
        }
        forEachGroup { name, group in
            digest.feed(name)
            feed(group.lastID)
            forEachPending(in: group, of: nil) { entry in
                feed(entry.id)
                withName(ofConsumer: entry) { digest.feed($0) }
            }
            return true
        }
    }

    /// Appends all that follows the blocks.
    func appendHeadAndGroups(as type: DumpFormat.ValueType, to writer: inout DumpWriter) {
        let head = head
        writer.append(length: head.count)
        for id in [head.lastID, head.firstID, head.maxDeletedID] { writer.append(id) }
        writer.append(number: UInt64(bitPattern: head.entriesAdded))
        writer.append(length: groupCount)
        forEachGroup { name, group in
            writer.append(name)
            writer.append(group.lastID)
            writer.append(number: UInt64(bitPattern: group.entriesRead ?? -1))
            writer.append(length: pendingCount(of: group))
            forEachPending(in: group, of: nil) {
                writer.append(raw: $0.id)
                writer.append(word: UInt64(bitPattern: $0.time))
                writer.append(number: UInt64(bitPattern: $0.deliveries))
            }
            appendConsumers(of: group, as: type, to: &writer)
            return true
        }
        if type == .streamWithUnowned { appendProducers(to: &writer) }
    }

    private func appendConsumers(
        of group: StreamGroup, as type: DumpFormat.ValueType, to writer: inout DumpWriter
    ) {
        func appendIDs(of consumer: StreamConsumer?, released: Int) {
            writer.append(length: released + (consumer.map { pendingCount(of: $0) } ?? 0))
            if let consumer {
                forEachPending(in: group, of: consumer) { writer.append(raw: $0.id) }
            }
            guard released > 0 else { return }
            forEachReleased(in: group) {
                writer.append(raw: $0.id)
                return true
            }
        }
        let isNewest = type == .streamWithUnowned
        // In the older type, released entries belong to the consumer with an empty name.
        let adopted = isNewest ? 0 : releasedCount(of: group)
        let addsConsumer = adopted > 0 && consumer(Span(), of: group) == nil
        writer.append(length: consumerCount(of: group) + (addsConsumer ? 1 : 0))
        if addsConsumer {
            writer.append(length: 0)
            writer.append(word: 0)
            if type != .stream { writer.append(word: 0) }
            appendIDs(of: nil, released: adopted)
        }
        forEachConsumer(of: group) { name, consumer in
            writer.append(name)
            writer.append(word: UInt64(bitPattern: consumer.seen))
            if type != .stream { writer.append(word: UInt64(bitPattern: consumer.active)) }
            appendIDs(of: consumer, released: name.isEmpty ? adopted : 0)
            return true
        }
        if isNewest { appendIDs(of: nil, released: releasedCount(of: group)) }
    }

    private func appendProducers(to writer: inout DumpWriter) {
        let state = idempotence ?? StreamIdempotence()
        writer.append(length: state.window.seconds)
        writer.append(length: state.window.size)
        writer.append(length: trackedCounts(at: 0).producers)
        forEachProducer { name, count in
            writer.append(name)
            writer.append(length: count)
            forEachMessage(from: name) { message, id in
                writer.append(message)
                writer.append(id)
            }
        }
        writer.append(number: UInt64(bitPattern: state.added))
        writer.append(number: UInt64(bitPattern: state.duplicates))
    }

    /// Whether XSETID has lowered the last id below a pending one. Commands that rebuild the stream would then fail.
    var hasPendingBeyondLastID: Bool {
        var isFound = false
        guard let next = head.lastID.next else { return false }
        forEachGroup { _, group in
            isFound = nextPending(from: next, in: group) != nil
            return !isFound
        }
        return isFound
    }

    func forEachPending(
        in group: StreamGroup, of consumer: StreamConsumer?, _ body: (PendingEntry) -> Void
    ) {
        var next = nextPending(from: .zero, in: group, of: consumer)
        while let entry = next {
            body(entry)
            next = entry.id.next.flatMap { nextPending(from: $0, in: group, of: consumer) }
        }
    }

    /// Reads a stream from a payload.
    init(_ reader: inout DumpReader, _ type: DumpFormat.ValueType) throws(DecodeError) {
        self.init()
        let isOld = type == .streamUncounted
        var text = ByteBuffer()
        for _ in 0..<(try reader.readLength()) {
            try reader.readString(into: &text)
            guard text.count == 16 else { throw .invalid("id of a block") }
            var id = DumpReader(text.readable)
            let first = try id.readID()
            try reader.readString(into: &text)
            for _ in 0..<text.count / 64 { try reader.countElement() }
            guard append(block: text.readable, first) else { throw .invalid("block") }
        }
        guard try reader.readLength() == count else { throw .invalid("number of entries") }
        let lastID = try reader.readIDNumbers()
        guard lastEntryID ?? .zero <= lastID else { throw .invalid("last id") }
        if isOld {
            setHead(lastID: lastID, entriesAdded: Int64(count), maxDeletedID: nil)
        } else {
            _ = try reader.readIDNumbers()
            let maxDeletedID = try reader.readIDNumbers()
            let added = Int64(bitPattern: try reader.readNumber())
            setHead(lastID: lastID, entriesAdded: added, maxDeletedID: maxDeletedID)
        }
        for _ in 0..<(try reader.readLength()) {
            try reader.readString(into: &text)
            try restoreGroup(text.readable, &reader, type)
        }
        if type.rawValue >= DumpFormat.ValueType.streamWithProducers.rawValue {
            try restoreProducers(&reader)
        }
    }

    private func restoreProducers(_ reader: inout DumpReader) throws(DecodeError) {
        var window = IdempotenceWindow()
        window.seconds = Int(clamping: try reader.readNumber())
        window.size = Int(clamping: try reader.readNumber())
        guard IdempotenceWindow.secondsRange ~= window.seconds,
            IdempotenceWindow.sizeRange ~= window.size
        else { throw .invalid("idempotence window") }
        changeIdempotence { $0.window = window }
        var name = ByteBuffer()
        var message = ByteBuffer()
        for _ in 0..<(try reader.readLength()) {
            try reader.readString(into: &name)
            for _ in 0..<(try reader.readLength()) {
                // Each message has three records, and looks its producer up.
                for _ in 0..<3 + name.count / 64 { try reader.countElement() }
                try reader.readString(into: &message)
                let id = try reader.readIDNumbers()
                if name.isEmpty || message.isEmpty { throw .invalid("producer") }
                record(message.readable, from: name.readable, as: id)
            }
        }
        let added = Int64(bitPattern: try reader.readNumber())
        let duplicates = Int64(bitPattern: try reader.readNumber())
        changeIdempotence {
            $0.added = added
            $0.duplicates = duplicates
        }
    }

    private func restoreGroup(
        _ name: Span<UInt8>, _ reader: inout DumpReader, _ type: DumpFormat.ValueType
    ) throws(DecodeError) {
        guard group(name) == nil else { throw .invalid("group") }
        let lastID = try reader.readIDNumbers()
        let read =
            type == .streamUncounted
            ? head.entriesAdded(upTo: lastID)
            : Int64(bitPattern: try reader.readNumber())
        addGroup(name, lastID: lastID, entriesRead: read)
        guard var group = group(name) else { invariantFailed("a new group is missing") }
        var pending: [StreamID: (time: Int64, deliveries: Int64)] = [:]
        for _ in 0..<(try reader.readLength()) {
            try reader.countElement()
            let id = try reader.readID()
            let time = max(0, Int64(bitPattern: try reader.readWord()))
            let deliveries = Int64(bitPattern: try reader.readNumber())
            guard pending.updateValue((time, deliveries), forKey: id) == nil else {
                throw .invalid("pending entry")
            }
        }
        func assign(_ id: StreamID, to consumer: StreamConsumer) throws(DecodeError) {
            guard let (time, deliveries) = pending.removeValue(forKey: id) else {
                throw .invalid("pending entry")
            }
            setPending(
                PendingEntry(id, time: time, deliveries: deliveries, consumer: consumer), in: group)
        }
        var consumerName = ByteBuffer()
        for _ in 0..<(try reader.readLength()) {
            try reader.readString(into: &consumerName)
            guard consumer(consumerName.readable, of: group) == nil else {
                throw .invalid("consumer")
            }
            let seen = max(0, Int64(bitPattern: try reader.readWord()))
            let hasActivity = type.rawValue >= DumpFormat.ValueType.streamWithActivity.rawValue
            let active = hasActivity ? max(-1, Int64(bitPattern: try reader.readWord())) : seen
            let consumer = see(consumerName.readable, of: group, at: seen, active: active)
            for _ in 0..<(try reader.readLength()) { try assign(reader.readID(), to: consumer) }
        }
        for _ in 0..<(type == .streamWithUnowned ? try reader.readLength() : 0) {
            let id = try reader.readID()
            guard let entry = pending.removeValue(forKey: id) else {
                throw .invalid("released entry")
            }
            if !group.isOrdered { order(&group, name, limit: 0) }
            release(id, deliveries: entry.deliveries, in: group)
        }
        guard pending.isEmpty else { throw .invalid("pending entry") }
    }
}

extension DumpWriter {
    mutating func append(block: Span<UInt8>, _ id: StreamID) {
        append(length: 16)
        append(raw: id)
        append(length: block.count)
        append(raw: block)
    }

    fileprivate mutating func append(_ id: StreamID) {
        append(number: id.milliseconds)
        append(number: id.sequence)
    }

    fileprivate mutating func append(raw id: StreamID) {
        append(word: id.milliseconds.byteSwapped)
        append(word: id.sequence.byteSwapped)
    }
}

extension DumpReader {
    @_lifetime(self: copy self)
    fileprivate mutating func readIDNumbers() throws(DecodeError) -> StreamID {
        StreamID(try readNumber(), try readNumber())
    }

    @_lifetime(self: copy self)
    fileprivate mutating func readID() throws(DecodeError) -> StreamID {
        StreamID(try readWord().byteSwapped, try readWord().byteSwapped)
    }
}
