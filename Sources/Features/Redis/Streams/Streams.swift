internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The stream commands for entries. `Streams+Read.swift` has XREAD and XREADGROUP, `Streams+Groups.swift`
/// the groups, `Streams+Pending.swift` what was delivered, `Streams+Info.swift` XINFO.
enum Streams {
    static func xadd(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = StreamTrimOptions(&context, request, isAdding: true) else {
            return
        }
        let fields = options.end + 1
        guard request.count - fields >= 2, (request.count - fields) % 2 == 0 else {
            return context.wrongArity("xadd")
        }
        let given = StreamIDText.parse(request[options.end])
        guard given != .zero else {
            return context.reply.error("ERR The ID specified in XADD must be greater than 0-0")
        }
        var draft = StreamDraft()
        for position in stride(from: fields, to: request.count, by: 2) {
            draft.append(request[position], request[position + 1])
        }
        let found = context.find(request[1], .stream)
        if case .refused = found { return }
        if case .missing = found, options.mustExist {
            return context.reply.null()
        }
        let known = found.handle.map { context.keyspace.stream($0) }
        var message = ByteBuffer()
        if let option = options.idempotence {
            message = option.message(in: request, fields: fields)
            if given == nil, let known,
                let id = known.id(
                    of: message.readable, from: request[option.producer], at: context.streamDate)
            {
                known.changeIdempotence { $0.duplicates &+= 1 }
                return context.reply.id(id)
            }
        }
        guard
            let id = context.newID(
                request[options.end], given, after: known?.head.lastID ?? .zero, draft.textBytes),
            let stream = known ?? context.streamOrNew(request[1])
        else { return }
        stream.append(id, draft, limits: context.keyspace.limits)
        if let option = options.idempotence {
            stream.record(message.readable, from: request[option.producer], as: id)
        }
        stream.sweepProducers(at: context.streamDate)
        context.reply.id(id)
        context.note(.stream, "xadd", request[1])
        _ = options.trim(stream, request[1], &context)
    }

    static func xtrim(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = StreamTrimOptions(&context, request, isAdding: false),
            let stream = context.stream(request[1], orElse: Missing.zero)
        else { return }
        context.reply.integer(Int64(options.trim(stream, request[1], &context)))
    }

    static func xlen(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let stream = context.stream(request[1], orElse: Missing.zero) else { return }
        context.reply.integer(Int64(stream.count))
    }

    static func xrange(_ context: inout CommandContext, _ request: borrowing Request) {
        range(&context, request, descending: false)
    }

    static func xrevrange(_ context: inout CommandContext, _ request: borrowing Request) {
        range(&context, request, descending: true)
    }

    private static func range(
        _ context: inout CommandContext, _ request: borrowing Request, descending: Bool
    ) {
        guard let first = context.firstID(request[descending ? 3 : 2]),
            let last = context.lastID(request[descending ? 2 : 3])
        else { return }
        var limit: Int64?
        for position in stride(from: 4, to: request.count, by: 2) {
            guard request.matches(position, "count"), position + 1 < request.count else {
                return context.reply.error(ErrorText.syntax)
            }
            guard let count = context.integer(request, position + 1) else { return }
            limit = max(count, 0)
        }
        guard let stream = context.stream(request[1], orElse: Missing.emptyArray) else {
            return
        }
        guard limit != 0 else {
            return context.reply.nullArray()
        }
        context.reply.entries(
            of: stream, from: first, through: last, limit: Int(limit ?? .max),
            descending: descending)
    }

    static func xdel(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let stream = context.stream(request[1], orElse: Missing.zero),
            let ids = context.streamIDs(request, at: 2..<request.count)
        else { return }
        let removed = stream.remove(ids).count
        if removed > 0 { context.note(.stream, "xdel", request[1]) }
        context.reply.integer(Int64(removed))
    }

    static func xsetid(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let id = context.streamID(request[2]) else { return }
        var added: Int64?
        var deleted: StreamID?
        for position in stride(from: 3, to: request.count, by: 2) {
            let hasValue = position + 1 < request.count
            if hasValue, request.matches(position, "entriesadded") {
                guard let count = context.integer(request, position + 1) else { return }
                guard count >= 0 else {
                    return context.reply.error("ERR entries_added must be positive")
                }
                added = count
            } else if hasValue, request.matches(position, "maxdeletedid") {
                guard let last = context.streamID(request[position + 1]) else { return }
                guard last <= id else {
                    return context.reply.error(
                        "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"
                    )
                }
                deleted = last
            } else {
                return context.reply.error(ErrorText.syntax)
            }
        }
        guard let stream = context.existingStream(request[1]) else { return }
        guard id >= stream.head.maxDeletedID else {
            return context.reply.error(
                "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
        }
        if let last = stream.lastEntryID {
            guard id >= last else {
                return context.reply.error(
                    "ERR The ID specified in XSETID is smaller than the target stream top item")
            }
            guard added ?? .max >= Int64(stream.count) else {
                return context.reply.error(
                    "ERR The entries_added specified in XSETID is smaller than the target stream length"
                )
            }
        }
        stream.setHead(
            lastID: id, entriesAdded: added, maxDeletedID: deleted == .zero ? nil : deleted)
        context.reply.ok()
        context.note(.stream, "xsetid", request[1])
    }
}

extension CommandContext {
    /// The time for new ids, in milliseconds since 1970.
    var streamDate: Int64 { max(now - keyspace.ahead, 0) }

    /// The arguments at `positions` as ids; nil if one is invalid.
    mutating func streamIDs(_ request: borrowing Request, at positions: Range<Int>) -> [StreamID]? {
        var ids: [StreamID] = []
        for position in positions {
            guard let id = streamID(request[position]) else { return nil }
            ids.append(id)
        }
        return ids
    }

    /// The id of a new entry; writes the error reply if there is none.
    ///
    /// - Parameters:
    ///   - text: `*`, `milliseconds-*`, or the id that is also `given`.
    ///   - bytes: the size of the entry.
    fileprivate mutating func newID(
        _ text: Span<UInt8>, _ given: StreamID?, after last: StreamID, _ bytes: Int
    ) -> StreamID? {
        guard let next = last.next else {
            return refuse(
                "ERR The stream has exhausted the last possible ID, unable to add more items")
        }
        var id = given
        if id == nil, let milliseconds = StreamIDText.milliseconds(text) {
            id = StreamID(milliseconds, 0)
            if milliseconds == last.milliseconds {
                // Redis has this error for it, too.
                id = next.milliseconds == milliseconds ? next : nil
            }
        } else if id == nil {
            let time = StreamID(UInt64(streamDate), 0)
            id = time.milliseconds > last.milliseconds ? time : next
        }
        guard let id, bytes <= Streams.entryBytesMax else {
            return refuse("ERR Elements are too large to be stored")
        }
        guard id > last else {
            return refuse(
                "ERR The ID specified in XADD is equal or smaller than the target stream top item")
        }
        return id
    }
}

extension Streams {
    /// The most bytes of an entry's fields and values.
    fileprivate static let entryBytesMax = 1 << 30
}

extension ReplyWriter {
    /// An array of entries.
    mutating func entries(
        of stream: StreamValue, from first: StreamID = .zero, through last: StreamID = .max,
        limit: Int, descending: Bool = false
    ) {
        let list = openArray()
        var count = 0
        stream.forEach(from: first, through: last, descending: descending) {
            entry($0)
            count += 1
            return count < limit && !isCut
        }
        closeArray(list, count: count)
    }
}
