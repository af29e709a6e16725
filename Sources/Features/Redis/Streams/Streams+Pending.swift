internal import Bytes
internal import Commands
internal import RESP
internal import Store

// XPENDING, XCLAIM and XAUTOCLAIM.
extension Streams {
    static func xpending(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count == 3 || 6...9 ~= request.count else {
            return context.reply.error(ErrorText.syntax)
        }
        guard request.count > 3 else {
            guard let (stream, group) = context.group(request[2], ofKey: request[1]) else {
                return
            }
            context.reply.summary(of: group, stream)
            return
        }
        var start = 3
        var idleMin: Int64 = 0
        if request.matches(3, "idle") {
            guard let idle = context.integer(request, 4) else { return }
            guard request.count >= 8 else {
                return context.reply.error(ErrorText.syntax)
            }
            idleMin = idle
            start = 5
        }
        guard let limit = context.integer(request, start + 2),
            let first = context.firstID(request[start]),
            let last = context.lastID(request[start + 1]),
            let (stream, group) = context.group(request[2], ofKey: request[1])
        else { return }
        var consumer: StreamConsumer?
        if start + 3 < request.count {
            consumer = stream.consumer(request[start + 3], of: group)
            guard consumer != nil else {
                return context.reply.emptyArray()
            }
        }
        // Entries that are not idle for long enough write nothing that could end the search.
        guard idleMin == 0 || context.mayLookAt(stream.pendingCount(of: group)) else {
            return
        }
        let list = context.reply.openArray()
        var count = 0
        func add(_ entry: PendingEntry) -> Bool {
            guard entry.id <= last, count < limit, !context.reply.isCut else { return false }
            guard entry.isIdle(for: idleMin, at: context.now), consumer.map(entry.belongs) ?? true
            else {
                return true
            }
            context.reply.array(4)
            context.reply.id(entry.id)
            stream.withName(ofConsumer: entry) { context.reply.bulk($0) }
            context.reply.integer(entry.isReleased ? -1 : max(context.now &- entry.time, 0))
            context.reply.integer(entry.deliveries)
            count += 1
            return true
        }
        // A consumer's own entries take a search each, which pays only if they are few or all of them are listed.
        if let consumer,
            idleMin == 0 || 32 * stream.pendingCount(of: consumer) < stream.pendingCount(of: group)
        {
            var next = stream.nextPending(from: first, in: group, of: consumer)
            while let entry = next, add(entry) {
                next = entry.id.next.flatMap {
                    stream.nextPending(from: $0, in: group, of: consumer)
                }
            }
        } else {
            stream.forEachPending(from: first, through: last, in: group, add)
        }
        context.reply.closeArray(list, count: count)
    }

    /// How XCLAIM and XAUTOCLAIM change the entries that they give to a consumer.
    fileprivate struct Claim {
        var idleMin: Int64
        /// The time of delivery that the entries get.
        var time: Int64
        var deliveries: Int64?
        var isForced = false
        var onlyIDs = false
    }

    static func xclaim(_ context: inout CommandContext, _ request: borrowing Request) {
        guard case (let stream, var group)? = context.group(request[2], ofKey: request[1]) else {
            return
        }
        guard let idleMin = request.integer(at: 4) else {
            return context.reply.error("ERR Invalid min-idle-time argument for XCLAIM")
        }
        // Ids in no order each need a search in their block.
        guard context.mayLookAt(32 * (request.count - 5)),
            context.mayAllocateForConsumer(named: request[3], entries: request.count - 5)
        else { return }
        var ids: [StreamID] = []
        while 5 + ids.count < request.count,
            let id = StreamIDText.parse(request[5 + ids.count])
        { ids.append(id) }
        var claim = Claim(idleMin: max(idleMin, 0), time: context.now)
        var lastID = StreamID.zero
        guard context.readClaim(&claim, &lastID, request, from: 5 + ids.count) else { return }
        if lastID > group.lastID {
            group.lastID = lastID
            stream.set(group, request[2])
        }
        let list = context.reply.openArray()
        var count = 0
        _ = context.consumer(request[3], of: group, stream, request[1])
        var consumer: StreamConsumer?
        var cursor = StreamCursor.start
        for id in ids {
            guard stream.contains(id, &cursor) else {
                _ = stream.removePending(id, in: group)
                continue
            }
            let entry = stream.pending(id, in: group)
            guard entry != nil || claim.isForced else { continue }
            if let entry, !entry.isIdle(for: claim.idleMin, at: context.now) { continue }
            context.claim(
                id, entry, claim, &consumer, request[3], group, stream, request[1], &cursor)
            count += 1
        }
        context.reply.closeArray(list, count: count)
    }

    static func xautoclaim(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let idleMin = request.integer(at: 4) else {
            return context.reply.error("ERR Invalid min-idle-time argument for XAUTOCLAIM")
        }
        guard let first = context.firstID(request[5]),
            context.mayAllocateForConsumer(named: request[3], entries: 0)
        else { return }
        var claim = Claim(idleMin: max(idleMin, 0), time: context.now)
        var limit = 100
        var position = 6
        while position < request.count {
            if position + 1 < request.count, request.matches(position, "count") {
                guard let count = request.integer(at: position + 1), 1...(.max / 16) ~= count else {
                    return context.reply.error("ERR COUNT must be > 0")
                }
                limit = Int(count)
                position += 1
            } else if request.matches(position, "justid") {
                claim.onlyIDs = true
            } else {
                return context.reply.error(ErrorText.syntax)
            }
            position += 1
        }
        guard let (stream, group) = context.group(request[2], ofKey: request[1]) else {
            return
        }
        var attempts = 10 * limit
        guard context.mayLookAt(min(attempts, stream.pendingCount(of: group))) else { return }
        _ = context.consumer(request[3], of: group, stream, request[1])
        context.claimAll(
            claim, from: first, limit, &attempts, request[3], group, stream, request[1])
    }
}

extension CommandContext {
    /// The stream and the group, both of which must exist.
    mutating func group(
        _ name: Span<UInt8>, ofKey key: Span<UInt8>
    ) -> (StreamValue, StreamGroup)? {
        guard let stream = stream(key, orElse: { $0.noKeyOrGroup(key, name) }) else { return nil }
        if let group = stream.group(name) { return (stream, group) }
        noKeyOrGroup(key, name)
        return nil
    }

    /// Reads the options of XCLAIM. Returns false after an error.
    fileprivate mutating func readClaim(
        _ claim: inout Streams.Claim, _ lastID: inout StreamID, _ request: borrowing Request,
        from start: Int
    ) -> Bool {
        var position = start
        var time: Int64 = -1
        func number(of option: String) -> Int64? {
            if let number = request.integer(at: position) { return number }
            reply.error(text: "ERR Invalid \(option) option argument for XCLAIM")
            return nil
        }
        while position < request.count {
            let hasValue = position + 1 < request.count
            if request.matches(position, "force") {
                claim.isForced = true
            } else if request.matches(position, "justid") {
                claim.onlyIDs = true
            } else if hasValue, request.matches(position, "idle") {
                position += 1
                guard let idle = number(of: "IDLE") else { return false }
                time = now &- idle
            } else if hasValue, request.matches(position, "time") {
                position += 1
                guard let given = number(of: "TIME") else { return false }
                time = given
            } else if hasValue, request.matches(position, "retrycount") {
                position += 1
                guard let count = number(of: "RETRYCOUNT") else { return false }
                claim.deliveries = count < 0 ? nil : count
            } else if hasValue, request.matches(position, "lastid") {
                position += 1
                guard let id = streamID(request[position]) else { return false }
                lastID = id
            } else {
                reply.error("ERR Unrecognized XCLAIM option '", request[position].beforeZero, "'")
                return false
            }
            position += 1
        }
        // As in Redis, a time in the future counts as now.
        claim.time = 0...now ~= time ? time : now
        return true
    }

    /// Gives an entry to a consumer, and writes it to the reply.
    ///
    /// - Parameters:
    ///   - old: what is known of the entry if it is pending.
    ///   - consumer: nil before the command's first entry.
    fileprivate mutating func claim(
        _ id: StreamID, _ old: PendingEntry?, _ claim: Streams.Claim,
        _ consumer: inout StreamConsumer?, _ name: Span<UInt8>, _ group: StreamGroup,
        _ stream: StreamValue, _ key: Span<UInt8>, _ cursor: inout StreamCursor
    ) {
        let owner = consumer ?? self.consumer(name, of: group, stream, key, getsEntries: true)
        consumer = owner
        let deliveries = claim.onlyIDs ? old?.deliveries ?? 1 : old?.nextDeliveries ?? 2
        stream.setPending(
            PendingEntry(
                id, time: claim.time,
                deliveries: claim.deliveries ?? deliveries,
                consumer: owner),
            in: group)
        if claim.onlyIDs { return reply.id(id) }
        _ = stream.withEntry(id, &cursor) { reply.entry($0) }
    }

    /// XAUTOCLAIM: replies with the id to continue from, the entries claimed, and the ids of those that no
    /// longer exist.
    fileprivate mutating func claimAll(
        _ claim: Streams.Claim, from first: StreamID, _ limit: Int, _ attempts: inout Int,
        _ name: Span<UInt8>, _ group: StreamGroup, _ stream: StreamValue, _ key: Span<UInt8>
    ) {
        var claimed: [PendingEntry] = []
        var deleted: [StreamID] = []
        var cursor = StreamCursor.start
        var next = stream.nextPending(from: first, in: group)
        while let entry = next, attempts > 0, claimed.count + deleted.count < limit {
            attempts -= 1
            next = entry.id.next.flatMap { stream.nextPending(from: $0, in: group) }
            if !stream.contains(entry.id, &cursor) {
                _ = stream.removePending(entry.id, in: group)
                deleted.append(entry.id)
            } else if entry.isIdle(for: claim.idleMin, at: now) {
                claimed.append(entry)
            }
        }
        reply.array(3)
        reply.id(next?.id ?? .zero)
        reply.array(claimed.count)
        var consumer: StreamConsumer?
        for entry in claimed {
            self.claim(entry.id, entry, claim, &consumer, name, group, stream, key, &cursor)
        }
        reply.array(deleted.count)
        for id in deleted { reply.id(id) }
    }
}

extension ReplyWriter {
    /// The reply of XPENDING without a range.
    fileprivate mutating func summary(of group: StreamGroup, _ stream: StreamValue) {
        array(4)
        integer(Int64(stream.pendingCount(of: group)))
        guard let first = stream.nextPending(from: .zero, in: group),
            let last = stream.lastPending(in: group)
        else {
            null()
            null()
            return nullArray()
        }
        id(first.id)
        id(last.id)
        let list = openArray()
        var count = 0
        stream.forEachConsumer(of: group) { name, consumer in
            let pending = stream.pendingCount(of: consumer)
            guard pending > 0 else { return true }
            array(2)
            bulk(name)
            bulk(decimal: Int64(pending))
            count += 1
            return !isCut
        }
        closeArray(list, count: count)
    }
}
