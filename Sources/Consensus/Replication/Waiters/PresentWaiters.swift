internal import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Store

/// Names a client that waits in a blocking command: its node, and its number among that node's waiters.
struct WaiterID: Hashable {
    let origin: Origin
    let number: UInt64
}

/// The clients that an entry brings along because it may give them elements.
///
/// Their blocking commands are the first runs of the entry, those that have waited longest in front.
/// Each is tried where it stands, and again after each command of the entry that writes one of its keys.
/// So nobody else sees an element that a client waits for. A waiter that gets nothing leaves no trace: the
/// leader still has it, and names it again.
struct PresentWaiters {
    struct Waiter {
        let id: WaiterID
        /// Where its command is in the entry's payload.
        let place: Range<Int>
        var isServed = false
        /// See `BlockingAttempt`.
        var lastIDs: [StreamID] = []
    }

    private struct Key {
        /// Of its name. Two names with one digest cost a vain attempt.
        let digest: UInt64
        let waiter: Int
        let position: Int
        /// Below 48: the database and the kind of value.
        let lookup: Int
    }

    private(set) var waiters: [Waiter] = []
    /// In the order of the waiters.
    private var keys: [Key] = []
    /// The digests of the awaited keys that were written since waiters were last served, in order. A key that
    /// is written a million times is there once.
    private(set) var written: [UInt64] = []
    /// Only for fast lookups: the digests in `keys`, and those in `written` that nobody has looked at yet.
    private var awaited: Set<UInt64> = []
    private var pending: Set<UInt64> = []
    /// Any key may have been written.
    private(set) var isAllWritten = false

    var isEmpty: Bool { waiters.isEmpty }

    mutating func append(_ id: WaiterID, at place: Range<Int>) {
        waiters.append(Waiter(id: id, place: place))
    }

    /// The last waiter waits for this key.
    mutating func waits(for digest: UInt64, at position: Int, lookup: Int) {
        awaited.insert(digest)
        keys.append(
            Key(digest: digest, waiter: waiters.count - 1, position: position, lookup: lookup))
    }

    mutating func wrote(_ digest: UInt64) {
        if awaited.contains(digest), pending.insert(digest).inserted { written.append(digest) }
    }

    /// A key in `written`, which counts as written again if that happens from now on.
    mutating func takeWritten(_ position: Int) -> UInt64 {
        pending.remove(written[position])
        return written[position]
    }
    mutating func wroteAll() { isAllWritten = true }

    /// The next waiter for a key, from position `start` on; `start` moves behind it.
    ///
    /// - Parameter vain: a bit for each `lookup` that finds nothing more.
    func next(
        for digest: UInt64, from start: inout Int, except vain: UInt64
    ) -> (waiter: Int, position: Int, lookup: Int)? {
        while start < keys.count {
            let key = keys[start]
            start += 1
            if key.digest == digest, !waiters[key.waiter].isServed, vain & 1 << key.lookup == 0 {
                return (key.waiter, key.position, key.lookup)
            }
        }
        return nil
    }

    mutating func served(_ waiter: Int) { waiters[waiter].isServed = true }

    mutating func keep(_ lastIDs: [StreamID], of waiter: Int) { waiters[waiter].lastIDs = lastIDs }

    mutating func noteServed() {
        written.removeAll(keepingCapacity: true)
        pending.removeAll(keepingCapacity: true)
        isAllWritten = false
    }

    mutating func removeAll() {
        waiters.removeAll(keepingCapacity: true)
        keys.removeAll(keepingCapacity: true)
        awaited.removeAll(keepingCapacity: true)
        noteServed()
    }
}

extension ReplicatedState {
    /// Tries the waiters of a run, and keeps those that get nothing for the rest of the entry.
    mutating func meetWaiters(
        _ run: RunHeader, _ reader: inout ByteReader, in payload: Span<UInt8>,
        _ delivery: inout Delivery
    ) throws(DecodeError) {
        for offset in 0..<run.count {
            let start = reader.offset
            let command = try LoggedCommand(from: &reader)
            let id = WaiterID(origin: run.origin.plain, number: run.first + UInt64(offset))
            present.append(id, at: start..<reader.offset)
            if !command.flags.contains(.growthRefused) {
                var decoder = ArgumentDecoder()
                _ = try decoder.decode(command.arguments)
                let request = decoder.request(over: command.arguments)
                let key = sessionKey
                var digests: [(UInt64, Int)] = []
                var lookup = 0
                if case .found(let spec) = CommandTable.resolve(request) {
                    spec.forEachAwaitedKey(of: request) {
                        digests.append((key.hash(request[$0]), $0))
                    }
                    lookup = Int(command.database) * Awaited.allCases.count + spec.awaits.rawValue
                }
                for (digest, position) in digests {
                    present.waits(for: digest, at: position, lookup: lookup)
                }
            }
            let attempt = BlockingAttempt(isLater: command.flags.contains(.hasWaited))
            let waiter = present.waiters.count - 1
            _ = try serve(waiter, attempt, in: payload, &delivery)
        }
        // What these commands have written may be what other waiters need.
        try serveWritten(in: payload, &delivery)
    }

    /// Takes note of the keys that a command has written.
    mutating func noteWrites(of request: Request, _ kind: CommandKind) {
        if context.attempt?.mustWait == true { return }
        let key = sessionKey
        var digests: [UInt64] = []
        var isAll = false
        kind.forEachCommand(of: request, database: 0) { command, spec, _ in
            guard spec.isWrite else { return }
            if case .everyGroup = spec.scope { isAll = true }
            spec.keys.forEachKey(of: command) { digests.append(key.hash(command[$0])) }
        }
        for digest in digests { present.wrote(digest) }
        if isAll { present.wroteAll() }
    }

    /// Serves those who wait for keys that were written: first the key that was written first, and for
    /// each key the client that has waited longest.
    mutating func serveWritten(
        in payload: Span<UInt8>, _ delivery: inout Delivery
    ) throws(DecodeError) {
        // Serving BLMOVE writes another key.
        var at = 0
        while at < present.written.count {
            let digest = present.takeWritten(at)
            at += 1
            var from = 0
            var vain: UInt64 = 0
            while let next = present.next(for: digest, from: &from, except: vain) {
                let attempt = BlockingAttempt(key: next.position, isLater: true)
                let isServed = try serve(next.waiter, attempt, in: payload, &delivery)
                // Each reader of a stream waits for other entries.
                let isStream = next.lookup % Awaited.allCases.count == Awaited.stream.rawValue
                if !isServed, !isStream { vain |= 1 << next.lookup }
            }
        }
        if present.isAllWritten {
            for waiter in present.waiters.indices where !present.waiters[waiter].isServed {
                _ = try serve(waiter, BlockingAttempt(isLater: true), in: payload, &delivery)
            }
        }
        present.noteServed()
    }

    /// Tries a waiter's command. Returns whether the client has its reply.
    private mutating func serve(
        _ waiter: Int, _ attempt: BlockingAttempt, in payload: Span<UInt8>,
        _ delivery: inout Delivery
    ) throws(DecodeError) -> Bool {
        let id = present.waiters[waiter].id
        let place = present.waiters[waiter].place
        let start = context.reply.bytes.count
        limitReply(of: id.origin, delivery)
        context.lookedAt = 0
        var status = ReplyStatus.complete
        switch deduplication.arrival(of: id.number, origin: id.origin.ofWaiters) {
        case .early: invariantFailed("a waiter waits for a command")
        case .forgotten: status = .evicted
        case .repeated:
            deduplication.appendReply(
                of: id.number, origin: id.origin.ofWaiters, to: &context.reply.bytes)
            if context.reply.bytes.count == start { status = .moved }
        case .fresh:
            var reader = ByteReader(payload.extracting(place))
            let command = try LoggedCommand(from: &reader)
            if try awaitedKeys(of: command, id.number, from: id.origin) != nil {
                delivery.lockedOut.append(id)
                return false
            }
            context.attempt = attempt
            context.attempt?.lastIDs = present.waiters[waiter].lastIDs
            defer { context.attempt = nil }
            if command.flags.contains(.peeks) {
                if try self.attempt(command)?.mustWait == true { return false }
                context.reply.ok()
            } else {
                status = try execute(command, origin: id.origin)
            }
            if context.attempt?.mustWait == true {
                invariant(context.reply.bytes.count == start, "a client waits, and has a reply")
                present.keep(context.attempt?.lastIDs ?? [], of: waiter)
                return false
            }
            finish(id.number, of: id.origin.ofWaiters, replyFrom: start)
        }
        present.served(waiter)
        delivery.served.append(id)
        respond(id.number, of: id.origin, .waiters, status, from: start, &delivery)
        return true
    }
}
