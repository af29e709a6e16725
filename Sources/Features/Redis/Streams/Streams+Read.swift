internal import Bytes
internal import Commands
internal import RESP
internal import Store

// XREAD and XREADGROUP. With BLOCK they wait like the commands in `Blocking.swift`.
extension Streams {
    static func xread(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = StreamReadOptions(&context, request, isGroup: false),
            let ids = context.knownIDs(request, options)
        else { return }
        let limit = context.limit(options)
        let list = context.reply.openArray()
        var count = 0
        for index in 0..<options.keys.count {
            let position = options.keys.lowerBound + index
            guard let stream = context.streamIfAny(request[position]),
                let last = stream.lastEntryID, last > ids[index], let first = ids[index].next
            else { continue }
            count += 1
            if context.asksOnly { break }
            context.reply.name(ofPair: request[position])
            context.reply.entries(of: stream, from: first, limit: limit)
        }
        context.endReading(list, count)
    }

    static func xreadgroup(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = StreamReadOptions(&context, request, isGroup: true),
            let name = options.group, let ids = context.groupIDs(request, options, name)
        else { return }
        let limit = context.limit(options)
        let list = context.reply.openArray()
        var count = 0
        for index in 0..<options.keys.count {
            let position = options.keys.lowerBound + index
            guard let stream = context.streamIfAny(request[position]),
                var group = stream.group(request[name])
            else { continue }
            // The greatest id stands for `>`.
            let isNew = ids[index] == .max
            var idle: [PendingEntry] = []
            var claims = false
            if isNew, let idleMin = options.idleMin {
                if context.asksOnly {
                    let next = min(
                        stream.nextClaim(in: group, idleMin: idleMin),
                        context.attempt?.claimsAt ?? .max)
                    context.attempt?.claimsAt = next
                    claims = next <= context.now
                } else {
                    idle = context.idleEntries(
                        of: &group, request[name], stream, idleMin: idleMin, limit: limit)
                    claims = !idle.isEmpty
                }
            }
            if isNew, !claims, stream.lastEntryID.map({ $0 <= group.lastID }) ?? true {
                if !context.asksOnly {
                    _ = context.consumer(request[name + 1], of: group, stream, request[position])
                } else if context.attempt?.isLater == false,
                    stream.consumer(request[name + 1], of: group) == nil
                {
                    // The command goes through the log once, to create its consumer, and waits afterwards.
                    count += 1
                }
                continue
            }
            count += 1
            if context.asksOnly { break }
            context.reply.name(ofPair: request[position])
            let consumer = context.consumer(
                request[name + 1], of: group, stream, request[position],
                getsEntries: claims || isNew && !options.needsNoAck)
            if isNew {
                let entries = context.reply.openArray()
                context.redeliver(idle, to: consumer, group, stream)
                let added = context.deliver(
                    limit - idle.count, to: consumer, &group, stream, options)
                context.reply.closeArray(entries, count: idle.count + added)
                if added > 0 { stream.set(group, request[name]) }
            } else {
                context.repeatPending(
                    from: ids[index].next ?? .zero, of: consumer, group, stream, limit: limit)
            }
        }
        context.endReading(list, count)
    }
}

extension CommandContext {
    /// Whether a leader only wants to know if a waiting client would get something.
    fileprivate var asksOnly: Bool { attempt != nil && mode == .read }

    /// At most 1000 entries for a client that has waited, as in Redis.
    fileprivate func limit(_ options: StreamReadOptions) -> Int {
        attempt?.isLater == true && options.limit == .max ? 1000 : options.limit
    }

    fileprivate mutating func streamIfAny(_ key: Span<UInt8>) -> StreamValue? {
        guard let handle = asksOnly ? lookUp(key) : find(key),
            keyspace.kind(of: handle) == .stream
        else { return nil }
        return keyspace.stream(handle)
    }

    /// Whether the key has a value of another type. If so, writes the error reply.
    private mutating func isOther(_ key: Span<UInt8>) -> Bool {
        guard let handle = asksOnly ? lookUp(key) : find(key),
            keyspace.kind(of: handle) != .stream
        else { return false }
        reply.error(ErrorText.wrongType)
        return true
    }

    /// The ids after which XREAD reads.
    fileprivate mutating func knownIDs(
        _ request: borrowing Request, _ options: StreamReadOptions
    ) -> [StreamID]? {
        var ids: [StreamID] = []
        var hasLast = false
        for position in options.keys {
            // A client that waits in XREAD continues waiting for a stream.
            if attempt?.isLater != true, isOther(request[position]) { return nil }
            let text = request[position + options.keys.count].beforeZero
            if text.count == 1, text[0] == UInt8(ascii: "$") || text[0] == UInt8(ascii: "+") {
                hasLast = true
                let known = attempt.flatMap { $0.lastIDs.isEmpty ? nil : $0.lastIDs[ids.count] }
                let stream = streamIfAny(request[position])
                // `+` reads the last entry, if there is one.
                let beforeLast = text[0] == UInt8(ascii: "+") ? stream?.lastEntryID?.previous : nil
                ids.append(known ?? beforeLast ?? stream?.head.lastID ?? .zero)
            } else if text.count == 1, text[0] == UInt8(ascii: ">") {
                return refuse(
                    "ERR The > ID can be specified only when calling XREADGROUP. With XREAD, $ asks for new entries"
                )
            } else if let id = streamID(text) {
                ids.append(id)
            } else {
                return nil
            }
        }
        if hasLast { attempt?.lastIDs = ids }
        return ids
    }

    /// The ids after which XREADGROUP reads.
    fileprivate mutating func groupIDs(
        _ request: borrowing Request, _ options: StreamReadOptions, _ name: Int
    ) -> [StreamID]? {
        var ids: [StreamID] = []
        var (effort, newEntries) = (0, 0)
        for position in options.keys {
            if isOther(request[position]) { return nil }
            let stream = streamIfAny(request[position])
            guard let stream, let group = stream.group(request[name]) else {
                noKeyOrGroup(request[position], request[name], " in XREADGROUP with GROUP option")
                return nil
            }
            let text = request[position + options.keys.count].beforeZero
            let isNew = text.count == 1 && text[0] == UInt8(ascii: ">")
            let entries = min(
                limit(options),
                isNew ? stream.countAtMost(after: group.lastID) : stream.pendingCount(of: group))
            effort += entries
            if isNew, !options.needsNoAck { newEntries += entries }
            if isNew, options.idleMin != nil {
                // A place in the order of delivery takes half the memory of a pending entry.
                newEntries += min(stream.unorderedCount(of: group), Streams.claimStep) / 2
            }
            if text.count == 1, text[0] == UInt8(ascii: "$") || text[0] == UInt8(ascii: "+") {
                let id = text.text
                reply.error(
                    text:
                        "ERR The \(id) ID is meaningless in the context of XREADGROUP. Give > for undelivered entries, or an ID for the consumer's pending entries after it"
                )
                return nil
            } else if isNew {
                ids.append(.max)
            } else if let id = streamID(text) {
                ids.append(id)
            } else {
                return nil
            }
        }
        // A name of the usual length is not worth refusing a read that delivers nothing.
        let isFree = newEntries == 0 && request[name + 1].count <= 256
        guard mayLookAt(effort),
            isFree || mayAllocateForConsumer(named: request[name + 1], entries: newEntries)
        else { return nil }
        return ids
    }

    mutating func noKeyOrGroup(_ key: Span<UInt8>, _ group: Span<UInt8>, _ end: StaticString = "") {
        reply.openError("NOGROUP No such key '")
        reply.errorText(key.beforeZero)
        reply.errorText("' or consumer group '")
        reply.errorText(group.beforeZero)
        reply.errorText("'")
        reply.errorText(end)
        reply.closeError()
    }

    /// Gives up to `limit` new entries to a consumer, also if the reply is cut. Returns how many.
    fileprivate mutating func deliver(
        _ limit: Int, to consumer: StreamConsumer, _ group: inout StreamGroup,
        _ stream: StreamValue, _ options: StreamReadOptions
    ) -> Int {
        guard limit > 0, let first = group.lastID.next else { return 0 }
        var ids: [StreamID] = []
        stream.forEach(from: first) {
            if options.idleMin == nil {
                reply.entry($0)
            } else {
                reply.entry($0, idle: 0, deliveries: 0)
            }
            ids.append($0.id)
            return ids.count < limit
        }
        let head = stream.head
        for id in ids {
            head.advance(&group, to: id)
            guard !options.needsNoAck else { continue }
            stream.setPending(
                PendingEntry(id, time: now, deliveries: 1, consumer: consumer), in: group)
        }
        return ids.count
    }

    /// Replies with entries that a consumer has not acknowledged, as delivered once more.
    fileprivate mutating func repeatPending(
        from first: StreamID, of consumer: StreamConsumer, _ group: StreamGroup,
        _ stream: StreamValue, limit: Int
    ) {
        let list = reply.openArray()
        var count = 0
        var cursor = StreamCursor.start
        var next = stream.nextPending(from: first, in: group, of: consumer)
        while var entry = next, count < limit {
            count += 1
            next = entry.id.next.flatMap { stream.nextPending(from: $0, in: group, of: consumer) }
            if stream.withEntry(entry.id, &cursor, { reply.entry($0) }) {
                entry.time = now
                entry.deliveries = entry.nextDeliveries
                stream.setPending(entry, in: group)
            } else {
                // It was deleted meanwhile.
                reply.array(2)
                reply.id(entry.id)
                reply.nullArray()
            }
        }
        reply.closeArray(list, count: count)
    }

    /// Ends the reply, or lets the client wait if no stream had anything.
    fileprivate mutating func endReading(_ list: AggregateMark, _ count: Int) {
        guard count == 0 else {
            return reply.closePairs(list, count: count)
        }
        reply.discard(list)
        if attempt == nil { reply.nullArray() } else { attempt?.mustWait = true }
    }
}

extension ReplyWriter {
    /// The key before the entries of its stream.
    fileprivate mutating func name(ofPair key: Span<UInt8>) {
        if version == .two { array(2) }
        bulk(key)
    }
}
