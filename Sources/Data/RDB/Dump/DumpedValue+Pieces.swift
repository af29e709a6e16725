internal import Bytes
internal import Store

/// Builds a value with many small commands, so that a node never has a second copy of it.
extension DumpedValue {
    /// Calls `send` with commands of about `bytes` each that build the value at a missing key. Of a stream they restore all
    /// but the times at which its consumers were last seen, and the counters of idempotent messages.
    public func build(_ key: [UInt8], inPiecesOf bytes: Int, _ send: ([[UInt8]]) throws -> Void)
        throws
    {
        try withoutActuallyEscaping(send) { send in
            var pieces = Pieces(key: key, bytesMax: bytes, send: send)
            pieces.add(value)
            pieces.flush()
            if let failure = pieces.failure { throw failure }
        }
    }

    /// The commands of `build` that restore a stream's idempotent producers and their window.
    public func producerCommands(for key: [UInt8]) throws -> [[[UInt8]]] {
        let names = ["XCFGSET", "XIDMPRECORD"].map { Array($0.utf8) }
        var commands: [[[UInt8]]] = []
        try build(key, inPiecesOf: 1 << 16) { if names.contains($0[0]) { commands.append($0) } }
        return commands
    }
}

private struct Pieces {
    let key: [UInt8]
    let bytesMax: Int
    let send: ([[UInt8]]) throws -> Void
    /// The command that is being filled, and its size.
    var open: (command: [[UInt8]], bytes: Int) = ([], 0)
    /// What `send` has thrown. The values' iterations cannot throw, so they end on a result of false.
    var failure: (any Error)?

    mutating func add(_ value: RestoredValue) {
        switch value {
        case .string(let text):
            for first in stride(from: 0, to: max(1, text.count), by: bytesMax) where failure == nil
            {
                emit(words("APPEND") + [key, Array(text[first...].prefix(bytesMax))])
            }
        case .list(let list): list.forEach { extend("RPUSH", $0.copied) }
        case .set(let set): set.forEach { extend("SADD", $0.copied) }
        case .sortedSet(let set):
            set.forEach(in: 0..<set.count) { extend("ZADD", Array($1.description.utf8), $0.copied) }
        case .hash(let hash):
            hash.forEach { extend("HSET", $0.copied, $1.copied) }
            flush()
            hash.forEach { field, _ in
                guard let time = hash.time(of: field) else { return true }
                return emit(
                    words("HPEXPIREAT") + [key] + words("\(time)", "FIELDS", "1") + [field.copied])
            }
        case .composite(let value as any TextualValue):
            value.build(at: key, inPiecesOf: bytesMax) { emit($0) }
        case .composite(let stream as StreamValue): add(stream)
        case .composite(let value as any ChunkedValue):
            var offset = 0
            repeat {
                for command in value.commands(at: &offset, bytesMax: bytesMax, for: key) {
                    emit(command)
                }
            } while failure == nil && offset < value.chunkedBytes
        case .composite(let value):
            emit(
                words("RESTORE") + [key] + words("0") + [value.payload(bytesMax: .max).copyBytes()])
        }
    }

    private mutating func add(_ stream: StreamValue) {
        guard !stream.hasPendingBeyondLastID else {
            var writer = DumpWriter(.streamWithUnowned)
            stream.dump(as: .streamWithUnowned, to: &writer, bytesMax: .max)
            let payload = writer.finish(version: DumpFormat.releasedVersion).copyBytes()
            emit(words("RESTORE") + [key] + words("0") + [payload])
            return
        }
        // XCLAIM, XNACK and XIDMPRECORD need entries that exist. Those that were deleted since get a placeholder meanwhile.
        var deleted: Set<StreamID> = []
        stream.forEachGroup { _, group in
            var cursor = StreamCursor.start
            stream.forEachPending(in: group, of: nil) {
                if !stream.contains($0.id, &cursor) { deleted.insert($0.id) }
            }
            return true
        }
        stream.forEachProducer { name, _ in
            var cursor = StreamCursor.start
            stream.forEachMessage(from: name) { _, id in
                if !stream.contains(id, &cursor) { deleted.insert(id) }
            }
        }
        let placeholders = deleted.sorted()
        var next = placeholders[...]
        var first: StreamID?
        stream.forEach { entry in
            first = first ?? entry.id
            while let id = next.first, id < entry.id { addPlaceholder(next.removeFirst()) }
            var command = words("XADD") + [key, word(entry.id)]
            entry.forEach { command.append($0.copied) }
            return emit(command)
        }
        for id in next { addPlaceholder(id) }
        if first == nil, placeholders.isEmpty { addPlaceholder(StreamID(0, 1)) }
        stream.forEachGroup { name, group in
            add(group, named: name.copied, of: stream)
            return failure == nil
        }
        addProducers(of: stream)
        // Unlike XDEL, trimming leaves the greatest deleted id alone.
        emit(
            words("XTRIM") + [key]
                + (first.map { words("MINID") + [word($0)] } ?? words("MAXLEN", "0")))
        for id in placeholders where id > first ?? .max { emit(words("XDEL") + [key, word(id)]) }
        let head = stream.head
        emit(
            words("XSETID") + [key, word(head.lastID)]
                + words("ENTRIESADDED", "\(head.entriesAdded)", "MAXDELETEDID")
                + [word(head.maxDeletedID)])
    }

    private mutating func addProducers(of stream: StreamValue) {
        let window = stream.idempotence?.window ?? IdempotenceWindow()
        emit(
            words("XCFGSET") + [key]
                + words("IDMP-DURATION", "\(window.seconds)", "IDMP-MAXSIZE", "\(window.size)"))
        stream.forEachProducer { name, _ in
            let start = words("XIDMPRECORD") + [key, name.copied]
            stream.forEachMessage(from: name) { emit(start + [$0.copied, word($1)]) }
        }
    }

    private mutating func addPlaceholder(_ id: StreamID) {
        emit(words("XADD") + [key, word(id), [], []])
    }

    private mutating func add(_ group: StreamGroup, named name: [UInt8], of stream: StreamValue) {
        emit(
            words("XGROUP", "CREATE") + [key, name, word(group.lastID)]
                + words("ENTRIESREAD", "\(group.entriesRead ?? -1)"))
        stream.forEachConsumer(of: group) { consumerName, consumer in
            let names = [key, name, consumerName.copied]
            stream.forEachPending(in: group, of: consumer) {
                emit(
                    words("XCLAIM") + names + words("0") + [word($0.id)]
                        + words(
                            "TIME", "\($0.time)", "RETRYCOUNT", "\($0.deliveries)", "FORCE",
                            "JUSTID"))
            }
            return emit(words("XGROUP", "CREATECONSUMER") + names)
        }
        let release = words("XNACK") + [key, name] + words("FAIL", "IDS", "1")
        stream.forEachReleased(in: group) {
            emit(release + [word($0.id)] + words("RETRYCOUNT", "\($0.deliveries)", "FORCE"))
        }
    }

    /// Adds arguments to the open command, which has this name.
    private mutating func extend(_ name: String, _ arguments: [UInt8]...) -> Bool {
        if open.command.isEmpty { open.command = words(name) + [key] }
        open.command += arguments
        open.bytes += arguments.reduce(0) { $0 + $1.count + 16 }
        if open.bytes >= bytesMax { flush() }
        return failure == nil
    }

    mutating func flush() {
        let command = exchange(&open, with: ([], 0)).command
        if !command.isEmpty { emit(command) }
    }

    @discardableResult
    private mutating func emit(_ command: [[UInt8]]) -> Bool {
        guard failure == nil else { return false }
        do { try send(command) } catch { failure = error }
        return failure == nil
    }
}

private func words(_ texts: String...) -> [[UInt8]] { texts.map { Array($0.utf8) } }

private func word(_ id: StreamID) -> [UInt8] { Array("\(id.milliseconds)-\(id.sequence)".utf8) }
