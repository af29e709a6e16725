internal import Bytes

/// How long a stream remembers the messages of idempotent producers (XADD IDMP), and how many.
public struct IdempotenceWindow: Sendable, Equatable {
    public static let secondsRange = 1...86_400
    public static let sizeRange = 1...10_000

    /// Counted from the time in the id of a message's entry.
    public var seconds = 100
    /// Messages for each producer.
    public var size = 100

    public init() {}
}

/// A stream's settings and counters for idempotent producers.
public struct StreamIdempotence: Sendable, Equatable {
    public var window = IdempotenceWindow()
    /// How many messages were ever recorded.
    public var added: Int64 = 0
    /// How many were ever recognized as duplicates.
    public var duplicates: Int64 = 0
    /// Changes with the window. The records of earlier generations are garbage, so forgetting all messages takes O(1).
    fileprivate var generation: UInt64 = 1

    public init() {}

    fileprivate subscript(table: ProducerTable) -> UInt64 {
        StreamTrees.idempotencePrefix + generation << 3 + table.rawValue
    }

    /// Messages with an earlier time have expired.
    fileprivate func oldest(at date: Int64) -> UInt64 {
        UInt64(clamping: date - 1000 * Int64(window.seconds) + 1)
    }
}

/// The kinds of records, with key and value. Each producer has a number n, and each message a serial.
private enum ProducerTable: UInt64 {
    /// name: n | time of its newest message
    case producers
    /// time of its newest message | n: name
    case producersByTime
    /// n | message: entry's id | serial
    case messages
    /// n | serial: message
    case messagesInOrder
    /// time | serial: n
    case messagesByTime
}

/// Idempotent producers are in `records`, behind the groups. A stream with the default window has no such record until it has a
/// producer. Whether a message has expired depends only on the date in the log, not on when `sweep` removes it.
///
/// XADD frees the expired ids, so there is no index of such streams to split and merge. The cost is that a stream which is no
/// longer written keeps its last window of ids.
extension StreamTrees {
    /// Of the record with `StreamIdempotence`. The tables follow it.
    fileprivate static let idempotencePrefix: UInt64 = 1 << 63

    fileprivate var idempotence: StreamIdempotence? {
        records.withValue(Self.idempotencePrefix, Span()) {
            var state = StreamIdempotence()
            state.window.seconds = Int(clamping: StreamWords.read($0, 0))
            state.window.size = Int(clamping: StreamWords.read($0, 1))
            state.added = Int64(bitPattern: StreamWords.read($0, 2))
            state.duplicates = Int64(bitPattern: StreamWords.read($0, 3))
            state.generation = StreamWords.read($0, 4)
            return state
        }
    }

    fileprivate mutating func set(_ state: StreamIdempotence) {
        let words = StreamWords(
            UInt64(state.window.seconds), UInt64(state.window.size),
            UInt64(bitPattern: state.added), UInt64(bitPattern: state.duplicates), state.generation)
        _ = records.insert(Self.idempotencePrefix, Span(), words.span)
    }

    /// The records whose keys begin with a number from `first` on, and below `end`.
    fileprivate func ranks(_ prefix: UInt64, from first: UInt64, below end: UInt64? = nil)
        -> Range<Int>
    {
        let start = records.rank(prefix, StreamWords(key: first).span).rank
        guard let end else { return start..<records.rank(prefix + 1, Span()).rank }
        return start..<records.rank(prefix, StreamWords(key: end).span).rank
    }

    fileprivate func messageRanks(_ producer: UInt64, _ state: StreamIdempotence) -> Range<Int> {
        ranks(state[.messagesInOrder], from: producer, below: producer + 1)
    }

    private static func key(_ producer: UInt64, _ message: Span<UInt8>) -> ByteBuffer {
        var key = ByteBuffer()
        key.append(littleEndian: producer)
        key.append(message)
        return key
    }

    fileprivate func producer(_ name: Span<UInt8>, _ state: StreamIdempotence)
        -> (number: UInt64, newest: UInt64)?
    {
        records.withValue(state[.producers], name) {
            (StreamWords.read($0, 0), StreamWords.read($0, 1))
        }
    }

    fileprivate func find(_ message: Span<UInt8>, of producer: UInt64, _ state: StreamIdempotence)
        -> (id: StreamID, serial: UInt64)?
    {
        let key = Self.key(producer, message)
        return records.withValue(state[.messages], key.readable) {
            (StreamID(StreamWords.read($0, 0), StreamWords.read($0, 1)), StreamWords.read($0, 2))
        }
    }

    fileprivate mutating func record(_ message: Span<UInt8>, of name: Span<UInt8>, as id: StreamID)
    {
        var state = idempotence ?? StreamIdempotence()
        state.added &+= 1
        set(state)
        let number = noteProducer(name, time: id.milliseconds, state)
        if let old = find(message, of: number, state) { forget(old.serial, of: number, state) }
        let held = messageRanks(number, state)
        if held.count >= state.window.size {
            forget(secondWord(ofKeyAt: held.lowerBound), of: number, state)
        }
        let serial = takeNumber()
        let key = Self.key(number, message)
        let entry = StreamWords(id.milliseconds, id.sequence, serial)
        let time = StreamWords(key: id.milliseconds, serial)
        _ = records.insert(state[.messages], key.readable, entry.span)
        _ = records.insert(state[.messagesInOrder], StreamWords(key: number, serial).span, message)
        _ = records.insert(state[.messagesByTime], time.span, StreamWords(number).span)
    }

    /// Returns the producer's number.
    private mutating func noteProducer(
        _ name: Span<UInt8>, time: UInt64, _ state: StreamIdempotence
    ) -> UInt64 {
        let known = producer(name, state)
        let number = known?.number ?? takeNumber()
        if let known {
            guard time > known.newest else { return number }
            _ = records.remove(state[.producersByTime], StreamWords(key: known.newest, number).span)
        }
        _ = records.insert(state[.producers], name, StreamWords(number, time).span)
        _ = records.insert(state[.producersByTime], StreamWords(key: time, number).span, name)
        return number
    }

    private func secondWord(ofKeyAt rank: Int) -> UInt64 {
        records.withEntry(at: rank) { _, key, _ in StreamWords.read(key, 1).byteSwapped }
    }

    private mutating func forget(_ serial: UInt64, of producer: UInt64, _ state: StreamIdempotence)
    {
        let place = StreamWords(key: producer, serial)
        var key = ByteBuffer()
        _ = records.withValue(state[.messagesInOrder], place.span) { key = Self.key(producer, $0) }
        let time = records.withValue(state[.messages], key.readable) { StreamWords.read($0, 0) }
        guard let time else { invariantFailed("a producer's message is missing") }
        _ = records.remove(state[.messages], key.readable)
        _ = records.remove(state[.messagesInOrder], place.span)
        _ = records.remove(state[.messagesByTime], StreamWords(key: time, serial).span)
    }

    /// Removes several times as many dead records as one message adds.
    fileprivate mutating func sweep(_ state: StreamIdempotence, at date: Int64) {
        let first = records.rank(Self.idempotencePrefix + 1, Span()).rank
        let garbage = records.rank(state[.producers], Span()).rank - first
        for _ in 0..<min(garbage, 40) { records.remove(at: first) }
        let oldest = state.oldest(at: date)
        for _ in 0..<8 {
            guard let rank = ranks(state[.messagesByTime], from: 0, below: oldest).first else {
                break
            }
            let producer = records.withEntry(at: rank) { _, _, value in StreamWords.read(value, 0) }
            forget(secondWord(ofKeyAt: rank), of: producer, state)
        }
        for _ in 0..<8 {
            guard let rank = ranks(state[.producersByTime], from: 0, below: oldest).first,
                messageRanks(secondWord(ofKeyAt: rank), state).isEmpty
            else { break }
            let name = records.withEntry(at: rank) { _, _, name in name.copied }
            records.remove(at: rank)
            _ = records.remove(state[.producers], name.span)
        }
    }

    /// Returns the number of records.
    func checkProducers() -> Int {
        guard let state = idempotence else { return 0 }
        var messages = 0
        records.forEach(in: ranks(state[.producers])) { _, _, value in
            let number = StreamWords.read(value, 0)
            let time = StreamWords(key: StreamWords.read(value, 1), number)
            let expires = records.contains(state[.producersByTime], time.span)
            invariant(expires, "a producer never expires")
            let count = messageRanks(number, state).count
            invariant(count <= state.window.size, "a producer has too many messages")
            messages += count
            return true
        }
        for table in [ProducerTable.messages, .messagesInOrder, .messagesByTime] {
            invariant(ranks(state[table]).count == messages, "a message has no producer")
        }
        return records.count - ranks(Self.idempotencePrefix).lowerBound
    }
}

// Dates are in milliseconds since 1970.
extension StreamValue {
    /// Nil for a stream that has always had the default window, and never a producer.
    public var idempotence: StreamIdempotence? { read { $0.idempotence } }

    /// Changes the counters or the window. A different window forgets all messages.
    public func changeIdempotence(_ body: (inout StreamIdempotence) -> Void) {
        let old = idempotence ?? StreamIdempotence()
        var state = old
        body(&state)
        state.generation = old.generation + (state.window == old.window ? 0 : 1)
        guard state != old else { return }
        change {
            $0.set(state)
        } as: { _ in
            nil
        }
    }

    /// The id of the entry that a message has added; nil if the message is unknown or has expired.
    public func id(of message: Span<UInt8>, from producer: Span<UInt8>, at date: Int64) -> StreamID?
    {
        read {
            guard let state = $0.idempotence, let number = $0.producer(producer, state)?.number,
                let id = $0.find(message, of: number, state)?.id
            else { return nil }
            return id.milliseconds >= state.oldest(at: date) ? id : nil
        }
    }

    /// Remembers a message, in place of its producer's oldest one if the window is full.
    public func record(_ message: Span<UInt8>, from producer: Span<UInt8>, as id: StreamID) {
        change {
            $0.record(message, of: producer, as: id)
        } as: { _ in
            nil
        }
    }

    /// Frees a few expired messages and producers.
    public func sweepProducers(at date: Int64) {
        if let state = idempotence { changeUnexported { $0.sweep(state, at: date) } }
    }

    /// How many producers and messages have not expired; at date 0, how many are stored. O(log n).
    public func trackedCounts(at date: Int64) -> (producers: Int, messages: Int) {
        guard let state = idempotence else { return (0, 0) }
        let oldest = state.oldest(at: date)
        return (
            read { $0.ranks(state[.producersByTime], from: oldest).count },
            read { $0.ranks(state[.messagesByTime], from: oldest).count }
        )
    }

    /// Calls `body` with each stored producer and the number of its stored messages.
    public func forEachProducer(_ body: (_ name: Span<UInt8>, _ count: Int) -> Void) {
        guard let state = idempotence else { return }
        read { trees in
            trees.records.forEach(in: trees.ranks(state[.producers])) { _, name, value in
                body(name, trees.messageRanks(StreamWords.read(value, 0), state).count)
                return true
            }
        }
    }

    /// Calls `body` with a producer's stored messages, the oldest first.
    public func forEachMessage(from producer: Span<UInt8>, _ body: (Span<UInt8>, StreamID) -> Void)
    {
        read { trees in
            guard let state = trees.idempotence,
                let number = trees.producer(producer, state)?.number
            else { return }
            trees.records.forEach(in: trees.messageRanks(number, state)) { _, _, message in
                guard let id = trees.find(message, of: number, state)?.id else {
                    invariantFailed("a producer's message is missing")
                }
                body(message, id)
                return true
            }
        }
    }
}
