internal import Bytes
internal import Commands
internal import RESP
internal import Store

// XINFO.
extension Streams {
    static func infoStream(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let stream = context.existingStream(request[2]) else { return }
        guard request.count > 3 else {
            return context.reply.info(of: stream, at: context.streamDate)
        }
        var limit = 10
        guard request.count == 4 || request.count == 6, request.matches(3, "full"),
            request.count == 4 || request.matches(4, "count")
        else { return context.wrongSubcommand(request, "XINFO") }
        if request.count == 6 {
            guard let count = context.integer(request, 5) else { return }
            if count >= 0 { limit = count == 0 ? .max : Int(count) }
        }
        context.reply.fullInfo(of: stream, at: context.streamDate, limit: limit)
    }

    static func infoGroups(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let stream = context.existingStream(request[2]) else { return }
        context.reply.array(stream.groupCount)
        stream.forEachGroup { name, group in
            context.reply.map(6)
            context.reply.bulk("name")
            context.reply.bulk(name)
            context.reply.field("consumers", stream.consumerCount(of: group))
            context.reply.field("pending", stream.pendingCount(of: group))
            context.reply.progress(of: group, stream)
            return !context.reply.isCut
        }
    }

    static func infoConsumers(
        _ context: inout CommandContext, _ request: borrowing Request
    ) {
        guard let stream = context.existingStream(request[2]) else { return }
        guard let group = stream.group(request[3]) else {
            return context.noGroup(request[3], forKey: request[2])
        }
        let now = context.now
        context.reply.array(stream.consumerCount(of: group))
        stream.forEachConsumer(of: group) { name, consumer in
            context.reply.map(4)
            context.reply.bulk("name")
            context.reply.bulk(name)
            context.reply.field("pending", stream.pendingCount(of: consumer))
            context.reply.field("idle", Int(max(now &- consumer.seen, 0)))
            context.reply.field(
                "inactive", consumer.active < 0 ? -1 : Int(max(now &- consumer.active, 0)))
            return !context.reply.isCut
        }
    }

    static func infoHelp(_ context: inout CommandContext, _ request: borrowing Request) {
        context.reply.help([
            "XINFO <subcommand>:",
            "CONSUMERS <key> <group>",
            "    List a group's consumers with their pending counts and idle times.",
            "GROUPS <key>",
            "    List the consumer groups with their positions, pending counts and lag.",
            "STREAM <key> [FULL [COUNT <count>]]",
            "    Summarize the stream. FULL adds its entries, groups, consumers and pending",
            "    entries. COUNT limits the lists of entries (10 by default, 0 for no limit).",
            "HELP",
            "    Show this text.",
        ])
    }
}

extension ReplyWriter {
    private mutating func field(_ name: StaticString, _ value: StreamID) {
        bulk(name)
        id(value)
    }

    private mutating func field(_ name: StaticString, orNull value: Int64?) {
        bulk(name)
        if let value { integer(value) } else { null() }
    }

    fileprivate mutating func progress(of group: StreamGroup, _ stream: StreamValue) {
        field("last-delivered-id", group.lastID)
        field("entries-read", orNull: group.entriesRead)
        field("lag", orNull: stream.head.lag(of: group))
    }

    /// Opens the map. Clients written for Redis 7.4 may reject unknown fields, so those of later features appear only where
    /// these are used.
    private mutating func head(of stream: StreamValue, at date: Int64, followedBy fields: Int) {
        let idempotence = stream.idempotence
        map(fields + (idempotence == nil ? 7 : 13))
        let head = stream.head
        field("length", head.count)
        field("radix-tree-keys", stream.blockCount)
        field("radix-tree-nodes", stream.blockCount + 1)
        field("last-generated-id", head.lastID)
        field("max-deleted-entry-id", head.maxDeletedID)
        field("entries-added", Int(head.entriesAdded))
        field("recorded-first-entry-id", head.firstID)
        if let idempotence { producers(of: stream, idempotence, at: date) }
    }

    private mutating func producers(
        of stream: StreamValue, _ state: StreamIdempotence, at date: Int64
    ) {
        let tracked = stream.trackedCounts(at: date)
        field("idmp-duration", state.window.seconds)
        field("idmp-maxsize", state.window.size)
        field("pids-tracked", tracked.producers)
        field("iids-tracked", tracked.messages)
        field("iids-added", Int(state.added))
        field("iids-duplicates", Int(state.duplicates))
    }

    fileprivate mutating func info(of stream: StreamValue, at date: Int64) {
        head(of: stream, at: date, followedBy: 3)
        field("groups", stream.groupCount)
        var cursor = StreamCursor.start
        bulk("first-entry")
        if !stream.withEntry(stream.head.firstID, &cursor, { entry($0) }) { null() }
        bulk("last-entry")
        if !stream.withEntry(stream.lastEntryID ?? .zero, &cursor, { entry($0) }) { null() }
    }

    fileprivate mutating func fullInfo(of stream: StreamValue, at date: Int64, limit: Int) {
        head(of: stream, at: date, followedBy: 2)
        bulk("entries")
        entries(of: stream, limit: limit)
        bulk("groups")
        array(stream.groupCount)
        stream.forEachGroup { name, group in
            map(group.isOrdered ? 8 : 7)
            bulk("name")
            bulk(name)
            progress(of: group, stream)
            field("pel-count", stream.pendingCount(of: group))
            if group.isOrdered { field("nacked-count", stream.releasedCount(of: group)) }
            pending(in: group, of: nil, stream, limit: limit)
            bulk("consumers")
            array(stream.consumerCount(of: group))
            stream.forEachConsumer(of: group) { name, consumer in
                map(5)
                bulk("name")
                bulk(name)
                field("seen-time", Int(consumer.seen))
                field("active-time", Int(consumer.active))
                field("pel-count", stream.pendingCount(of: consumer))
                pending(in: group, of: consumer, stream, limit: limit)
                return !isCut
            }
            return !isCut
        }
    }

    /// Pending entries; those of a group with the name of their consumer.
    private mutating func pending(
        in group: StreamGroup, of consumer: StreamConsumer?, _ stream: StreamValue, limit: Int
    ) {
        bulk("pending")
        let list = openArray()
        var count = 0
        var next = stream.nextPending(from: .zero, in: group, of: consumer)
        while let entry = next, count < limit, !isCut {
            array(consumer == nil ? 4 : 3)
            id(entry.id)
            if consumer == nil { stream.withName(ofConsumer: entry) { bulk($0) } }
            integer(entry.time)
            integer(entry.deliveries)
            count += 1
            next = entry.id.next.flatMap { stream.nextPending(from: $0, in: group, of: consumer) }
        }
        closeArray(list, count: count)
    }
}

extension CommandContext {
    /// The stream of a key that must exist.
    mutating func existingStream(_ key: Span<UInt8>) -> StreamValue? {
        stream(key) { $0.reply.error(ErrorText.noSuchKey) }
    }

    /// Writes the error for a subcommand with wrong options.
    mutating func wrongSubcommand(
        _ request: borrowing Request, _ container: StaticString
    ) {
        reply.openError("ERR unknown subcommand or wrong number of arguments for '")
        reply.errorText(CommandTable.clipped(request[1]))
        reply.errorText("'. Try ")
        reply.errorText(container)
        reply.errorText(" HELP.")
        reply.closeError()
    }

    /// Writes the error for a group that does not exist.
    mutating func noGroup(_ name: Span<UInt8>, forKey key: Span<UInt8>) {
        reply.openError("NOGROUP No such consumer group '")
        reply.errorText(name.beforeZero)
        reply.errorText("' for key name '")
        reply.errorText(key.beforeZero)
        reply.errorText("'")
        reply.closeError()
    }
}
