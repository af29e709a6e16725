internal import Bytes
internal import Commands
public import RESP
public import Store

/// The commands that bring one key on a Redis replica up to date, or a step nearer to that.
///
/// A small value is sent whole. A larger one gets an `EditLog`, and from then on only its edits are sent. One that exceeds a page
/// is first built under a temporary name, and renamed when it is complete. Each step applies the edits to the part that the
/// replica has, and then adds the next piece as it is now, so writers never make the copy start over. The replica has the
/// beginning of a list or stream, and edits beyond that are left to later pieces. Members and bytes are sent as they are now, which
/// may be repeated in any order.
public struct ReplicaUpdate: ~Copyable {
    /// A smaller value costs less to send than to follow.
    static let followedBytesMin = 8 << 10

    /// The commands, in RESP.
    public private(set) var output = ReplyWriter()
    /// Nil if the replica has a whole small value, or none.
    public private(set) var position: ExportPosition?
    public private(set) var hasMoreEdits = false
    /// An element exceeds `elementBytesMax`, and the commands are useless.
    public private(set) var isOversized = false
    /// Streams are then sent whole, to be exact. Documents are divided, because Skein's RESTORE takes only so much work; Redis
    /// may not understand `TextualValue.build`.
    var isForSkein = false
    /// Replaces the key's expiry, in milliseconds since 1970; 0 for none.
    var expiry: Int64?

    private let key: [UInt8]
    private let temporary: [UInt8]
    private let elementBytesMax: Int
    /// The name that the commands use.
    private var target: [UInt8]

    /// - Parameter position: as the last update left it.
    public init(
        of key: [UInt8], temporary: [UInt8], from position: ExportPosition?, elementBytesMax: Int
    ) {
        self.key = key
        self.temporary = temporary
        self.position = position
        self.elementBytesMax = elementBytesMax
        target = position?.isComplete == false ? temporary : key
    }

    /// - Parameters:
    ///   - handle: nil if the key is gone.
    ///   - dialect: nil if the replica may not know the payload of fields that expire.
    ///   - newLog: the id for a log, if one must be opened.
    public mutating func write(
        _ handle: KeyHandle?, in keyspace: borrowing Keyspace, _ dialect: DumpDialect?,
        newLog: UInt64
    ) {
        var isIndivisible = false
        if let handle, keyspace.kind(of: handle) == .stream {
            isIndivisible = isForSkein || keyspace.stream(handle).hasPendingBeyondLastID
        }
        if let handle, var position {
            if !isIndivisible || position.isComplete && !isForSkein,
                resume(&position, handle, keyspace)
            {
                return self.position = position
            }
            output.bytes.truncate(to: 0)
            keyspace.closeEditLog(position.log, of: handle)
        }
        if self.position.take()?.isComplete == false { send("DEL") }
        target = key
        hasMoreEdits = false
        guard let handle else { return send("DEL") }
        let bytes = keyspace.exportBytes(handle)
        var position = ExportPosition(log: newLog)
        if isIndivisible, bytes > max(Feed.pageBytes, elementBytesMax) { return isOversized = true }
        if bytes > Feed.pageBytes, !isIndivisible {
            target = temporary
            addPiece(&position, handle, keyspace, isFirst: true)
        } else {
            restore(handle, keyspace, dialect)
            position.isComplete = true
            if keyspace.kind(of: handle) == .list { position.offset = keyspace.list(handle).count }
        }
        guard bytes >= Self.followedBytesMin else { return }
        keyspace.openEditLog(newLog, of: handle)
        self.position = position
    }

    private mutating func restore(
        _ handle: KeyHandle, _ keyspace: borrowing Keyspace, _ dialect: DumpDialect?
    ) {
        let payload = keyspace.dump(handle, dialect).copyBytes()
        send(
            "RESTORE", text(expiry ?? keyspace.absoluteExpiry(of: handle)), payload,
            text("REPLACE"),
            text("ABSTTL"))
        guard dialect == nil, keyspace.hasFieldExpiries(handle) else { return }
        let hash = keyspace.hash(handle)
        let ahead = keyspace.ahead
        hash.forEach { field, _ in
            if let time = hash.time(of: field) { expire(field.copied, at: time - ahead) }
            return true
        }
    }

    /// Returns false if the copy must start over.
    private mutating func resume(
        _ position: inout ExportPosition, _ handle: KeyHandle, _ keyspace: borrowing Keyspace
    ) -> Bool {
        guard let log = keyspace.editLog(position.log, of: handle, acknowledged: position.edits)
        else { return false }
        for edit in log.edits {
            hasMoreEdits = isFull(from: 0)
            if hasMoreEdits { return true }
            position.edits += 1
            switch edit {
            case .member(let name, _): sendMember(name, handle, keyspace)
            case .bytes(let range, _): sendBytes(range, handle, keyspace)
            case .list(let edit): guard send(edit, held: &position.offset) else { return false }
            // XCLAIM would acknowledge a deleted entry.
            case .stream(.released(_, _, isDeleted: true)): return false
            case .stream(let edit): send(edit, below: position.isComplete ? nil : position.next)
            case .command(let command, let arguments, _): send(command, all: arguments)
            }
        }
        if position.isComplete {
            sendExpiry(handle, keyspace)
        } else {
            addPiece(&position, handle, keyspace, isFirst: false)
        }
        return true
    }

    private mutating func addPiece(
        _ position: inout ExportPosition, _ handle: KeyHandle, _ keyspace: borrowing Keyspace,
        isFirst: Bool
    ) {
        switch keyspace.kind(of: handle) {
        case .string:
            let count = keyspace.length(ofString: handle)
            let range = position.offset..<min(count, position.offset + Feed.pageBytes)
            sendBytes(range, handle, keyspace)
            (position.offset, position.isComplete) = (range.upperBound, range.upperBound == count)
        case .list:
            let list = keyspace.list(handle)
            var words: [[UInt8]] = []
            var bytes = 0
            list.forEach(in: position.offset..<list.count) {
                words.append(copy($0))
                bytes += $0.count + 16
                return bytes < Feed.pageBytes
            }
            if !words.isEmpty { send("RPUSH", all: words) }
            position.offset += words.count
            position.isComplete = position.offset == list.count
        case .hash, .set, .sortedSet:
            position.next.sequence = sendMembers(from: position.next.sequence, handle, keyspace)
            position.isComplete = position.next.sequence == 0
        case .stream:
            let stream = keyspace.stream(handle)
            if isFirst { sendGroups(of: stream) }
            if let next = sendEntries(of: stream, from: position.next) {
                position.next = next
            } else {
                sendCounters(of: stream)
                position.isComplete = true
            }
        default: position.isComplete = addComposite(from: &position.offset, handle, keyspace)
        }
        guard position.isComplete else { return }
        send("RENAME", key)
        target = key
        sendExpiry(handle, keyspace)
    }

    /// Sends the next chunk of a feature's value, or all of it. Returns whether it is complete.
    private mutating func addComposite(
        from offset: inout Int, _ handle: KeyHandle, _ keyspace: borrowing Keyspace
    ) -> Bool {
        func write(_ command: [[UInt8]]) -> Bool {
            output.array(command.count)
            for word in command { output.bulk(word.span) }
            return true
        }
        let target = target
        if let value = keyspace.chunked(handle) {
            return value.commands(at: &offset, bytesMax: Feed.pageBytes, for: target).allSatisfy(
                write) && offset == value.chunkedBytes
        }
        if isForSkein, let value = keyspace.textual(handle) {
            value.build(at: target, inPiecesOf: Feed.pageBytes, write)
        } else {
            isOversized = keyspace.hasPayload(handle, longerThan: elementBytesMax)
            if !isOversized { restore(handle, keyspace, nil) }
        }
        return true
    }

    private mutating func sendExpiry(_ handle: KeyHandle, _ keyspace: borrowing Keyspace) {
        let expiry = expiry ?? keyspace.absoluteExpiry(of: handle)
        if expiry == 0 { send("PERSIST") } else { send("PEXPIREAT", text(expiry)) }
    }

    // MARK: Strings, members and lists

    private mutating func sendBytes(
        _ range: Range<Int>, _ handle: KeyHandle, _ keyspace: borrowing Keyspace
    ) {
        let bytes = keyspace.withBytes(of: handle) {
            $0.extracting(range.clamped(to: $0.indices)).copied
        }
        send("SETRANGE", text(range.lowerBound), bytes)
    }

    private mutating func sendMember(
        _ name: [UInt8], _ handle: KeyHandle, _ keyspace: borrowing Keyspace
    ) {
        switch keyspace.kind(of: handle) {
        case .hash:
            let hash = keyspace.hash(handle)
            guard let value = hash.withValue(of: name.span, { copy($0) }) else {
                return send("HDEL", name)
            }
            send("HSET", name, value)
            if let time = hash.time(of: name.span) { expire(name, at: time - keyspace.ahead) }
        case .set: send(keyspace.set(handle).contains(name.span) ? "SADD" : "SREM", name)
        default:
            guard let score = keyspace.sortedSet(handle).score(of: name.span) else {
                return send("ZREM", name)
            }
            send("ZADD", text(score), name)
        }
    }

    /// Returns the next cursor.
    private mutating func sendMembers(
        from cursor: UInt64, _ handle: KeyHandle, _ keyspace: borrowing Keyspace
    ) -> UInt64 {
        let kind = keyspace.kind(of: handle)
        let ahead = keyspace.ahead
        var words: [[UInt8]] = []
        var bytes = 0
        var expiries: [(field: [UInt8], time: Int64)] = []
        let next = keyspace.scanMembers(of: handle, from: cursor, at: keyspace.expiryTime) {
            name, value, score, time in
            let member = copy(name)
            if kind == .sortedSet { words.append(text(score)) }
            words.append(member)
            if kind == .hash { words.append(copy(value)) }
            if let time { expiries.append((member, time - ahead)) }
            bytes += name.count + value.count + 128
            return bytes < Feed.pageBytes
        }
        if !words.isEmpty {
            send(kind == .hash ? "HSET" : kind == .set ? "SADD" : "ZADD", all: words)
        }
        for (field, time) in expiries { expire(field, at: time) }
        return next
    }

    /// A server without such expiries logs an error, and continues.
    private mutating func expire(_ field: [UInt8], at time: Int64) {
        send("HPEXPIREAT", text(time), text("FIELDS"), text(1), field)
    }

    /// Returns false if no command can make the edit.
    ///
    /// - Parameter held: how many elements from the front the replica has.
    private mutating func send(_ edit: ListEdit, held: inout Int) -> Bool {
        switch edit {
        case .inserted(let element, let index, let pivot):
            guard index <= held else { break }
            if index == 0 || index == held {
                send(index == 0 ? "LPUSH" : "RPUSH", element)
            } else {
                guard let pivot else { return false }
                send("LINSERT", text(pivot.isBefore ? "AFTER" : "BEFORE"), pivot.element, element)
            }
            held += 1
        case .replaced(let index, let element):
            if index < held { send("LSET", text(index), element) }
        case .kept(let range):
            let kept = range.clamped(to: 0..<held)
            if kept.isEmpty {
                send("DEL")
            } else if kept.count < held {
                send("LTRIM", text(kept.lowerBound), text(kept.upperBound - 1))
            }
            held = kept.count
        case .removed(let element, let indices, let areLast):
            let count = indices.count { $0 < held }
            if count > 0 { send("LREM", text(areLast ? -count : count), element) }
            held -= count
        }
        return true
    }

    // MARK: Streams

    /// - Parameter end: the first id that the replica does not have yet; nil if it has all.
    private mutating func send(_ edit: StreamEdit, below end: StreamID?) {
        switch edit {
        case .appended(let id, let words): if end == nil { send("XADD", all: [text(id)] + words) }
        case .deleted(let ids): send("XDEL", all: ids.map(text))
        case .trimmed(let first?): send("XTRIM", text("MINID"), text(first))
        case .trimmed(nil): send("XTRIM", text("MAXLEN"), text(0))
        case .group(let name, let lastID, let entriesRead, let isNew):
            sendGroup(
                isNew ? "CREATE" : "SETID", name, text(lastID), text("ENTRIESREAD"),
                text(entriesRead ?? -1))
        case .groupRemoved(let name): sendGroup("DESTROY", name)
        case .consumer(let name, let group, let exists):
            sendGroup(exists ? "CREATECONSUMER" : "DELCONSUMER", group, name)
        case .pending(let entry, let group, let consumer):
            guard end.map({ entry.id < $0 }) ?? true else { return }
            send(
                "XCLAIM", group, consumer, text(0), text(entry.id), text("TIME"), text(entry.time),
                text("RETRYCOUNT"), text(entry.deliveries), text("FORCE"), text("JUSTID"))
        case .acknowledged(let id, let group): send("XACK", group, text(id))
        case .released(let entry, let group, _):
            send(.pending(entry, group: group, consumer: []), below: end)
        }
    }

    /// Makes an empty stream with the groups and their consumers.
    private mutating func sendGroups(of stream: StreamValue) {
        sendGroup("CREATE", [], text(0), text("MKSTREAM"))
        sendGroup("DESTROY", [])
        for (name, group) in stream.groups {
            sendGroup("CREATE", name, text(group.lastID))
            stream.forEachConsumer(of: group) { consumer, _ in
                sendGroup("CREATECONSUMER", name, copy(consumer))
                isOversized = isOversized || output.bytes.count > elementBytesMax
                return !isOversized
            }
        }
    }

    /// Sends entries, each with what is pending of it. Returns the next id; nil at the end.
    private mutating func sendEntries(of stream: StreamValue, from first: StreamID) -> StreamID? {
        let groups = stream.groups
        let start = output.bytes.count
        var pending = groups.map { stream.nextPending(from: first, in: $0.group) }
        var next: StreamID? = first
        while let from = next, !isFull(from: start) {
            // Up to the next pending id, which may be that of a removed entry.
            let claimed = pending.compactMap { $0?.id }.min()
            var last: StreamID?
            stream.forEach(from: from, through: claimed ?? .max) { entry in
                var words = [text(entry.id)]
                entry.forEach { words.append(copy($0)) }
                send("XADD", all: words)
                last = entry.id
                return !isFull(from: start)
            }
            if let last, last != claimed, isFull(from: start) { return last.next }
            guard let claimed else { return nil }
            // XCLAIM needs an entry.
            if last != claimed { send("XADD", text(claimed), [], []) }
            next = claimed.next
            for (at, (name, group)) in groups.enumerated() {
                guard let entry = pending[at], entry.id == claimed else { continue }
                let consumer = stream.withName(ofConsumer: entry) { $0.copied }
                send(.pending(entry, group: name, consumer: consumer), below: nil)
                pending[at] = next.flatMap { stream.nextPending(from: $0, in: group) }
            }
            guard last != claimed else { continue }
            // Unlike XDEL, trimming leaves the greatest deleted id as it is.
            let wasTrimmed = stream.count == 0 || claimed < stream.head.firstID
            send(wasTrimmed ? .trimmed(first: nil) : .deleted([claimed]), below: nil)
        }
        return next
    }

    private mutating func sendCounters(of stream: StreamValue) {
        let head = stream.head
        send(
            "XSETID", text(head.lastID), text("ENTRIESADDED"), text(head.entriesAdded),
            text("MAXDELETEDID"), text(min(head.maxDeletedID, head.lastID)))
        for (name, group) in stream.groups {
            send(
                .group(name, lastID: group.lastID, entriesRead: group.entriesRead, isNew: false),
                below: nil)
        }
    }

    // MARK: Commands

    private func isFull(from start: Int) -> Bool { output.bytes.count - start >= Feed.pageBytes }

    private mutating func copy(_ element: Span<UInt8>) -> [UInt8] {
        guard element.count > elementBytesMax else { return element.copied }
        isOversized = true
        return []
    }

    private mutating func send(_ name: String, _ words: [UInt8]...) { send(name, all: words) }

    private mutating func send(_ command: String, all words: [[UInt8]]) {
        output.array(2 + words.count)
        output.bulk(command)
        let name = target
        output.bulk(name.span)
        for word in words { output.bulk(word.span) }
    }

    private mutating func sendGroup(_ name: String, _ words: [UInt8]...) {
        output.array(3 + words.count)
        for word in [text("XGROUP"), text(name), target] + words { output.bulk(word.span) }
    }
}

private func text(_ value: some LosslessStringConvertible) -> [UInt8] {
    Array(value.description.utf8)
}

private func text(_ id: StreamID) -> [UInt8] {
    let digits = StreamIDText(id)
    return digits.span.copied
}

extension StreamValue {
    fileprivate var groups: [(name: [UInt8], group: StreamGroup)] {
        var groups: [(name: [UInt8], group: StreamGroup)] = []
        forEachGroup {
            groups.append(($0.copied, $1))
            return true
        }
        return groups
    }
}
