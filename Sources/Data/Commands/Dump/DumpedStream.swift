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

extension StreamValue: DumpableValue {
    static var dumpType: DumpFormat.ValueType { .stream }

    static func recognizes(_ type: DumpFormat.ValueType, _ reader: DumpReader) -> Bool {
        [.stream, .streamUncounted, .streamWithActivity, .streamWithProducers, .streamWithUnowned]
            .contains(type)
    }

    func dump(to writer: inout DumpWriter, bytesMax: Int) {
        writer.append(length: blockCount)
        forEachBlock { id, block in
            writer.append(block: block, id)
            return writer.bytes.count <= bytesMax
        }
        appendHeadAndGroups(to: &writer)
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
    func appendHeadAndGroups(to writer: inout DumpWriter) {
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
            writer.append(length: consumerCount(of: group))
            forEachConsumer(of: group) { name, consumer in
                writer.append(name)
                writer.append(word: UInt64(bitPattern: consumer.seen))
                writer.append(length: pendingCount(of: consumer))
                forEachPending(in: group, of: consumer) { writer.append(raw: $0.id) }
                return true
            }
            return true
        }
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
            try reader.skipProducers()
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
        guard let group = group(name) else { invariantFailed("a new group is missing") }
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
        // Redis shows these entries with an empty consumer name. Here that consumer exists.
        for _ in 0..<(type == .streamWithUnowned ? try reader.readLength() : 0) {
            try assign(
                reader.readID(), to: consumer(Span(), of: group) ?? see(Span(), of: group, at: 0))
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
    /// Skips the state of XADD IDMP, which Skein does not have:
    ///
    ///     duration | size | producers' count | (name | count | (message id | entry id) ...) ... | added | duplicates
    @_lifetime(self: copy self)
    fileprivate mutating func skipProducers() throws(DecodeError) {
        var text = ByteBuffer()
        for _ in 0..<2 { _ = try readNumber() }
        for _ in 0..<(try readLength()) {
            try readString(into: &text)
            for _ in 0..<(try readLength()) {
                try readString(into: &text)
                _ = try readIDNumbers()
            }
        }
        for _ in 0..<2 { _ = try readNumber() }
    }

    @_lifetime(self: copy self)
    fileprivate mutating func readIDNumbers() throws(DecodeError) -> StreamID {
        StreamID(try readNumber(), try readNumber())
    }

    @_lifetime(self: copy self)
    fileprivate mutating func readID() throws(DecodeError) -> StreamID {
        StreamID(try readWord().byteSwapped, try readWord().byteSwapped)
    }
}
