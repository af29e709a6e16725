internal import Bytes
internal import Commands
internal import RDB
internal import RESP
internal import Scripting
internal import Slots
internal import Store

/// The groups' side of SKEIN.FEED.
extension Feed {
    static let commands: [CommandSpec] = [
        CommandSpec(
            "skein.feed", arity: -2, [.admin, .noscript, .noMulti], scope: .everyGroup(.feed), run
        ).with(.loadsOwnValues),
        CommandSpec(
            "skein.retain", arity: 4, [.write, .admin, .noscript, .noMulti],
            scope: .everyGroup(.feed), retain),
    ]

    /// About the bytes of values that one DIGEST covers.
    private static let digestBytes = 2 << 20

    /// Like `CommandContext.requestValues`, for the values that a request will probably get to.
    static func requestValues(
        of request: Request, _ context: borrowing CommandContext, in database: Int
    )
        -> Int
    {
        var (awaited, bytes, keys) = (0, 0, 0)
        let verb = Verb(rawValue: request[1].text)
        func load(_ handle: KeyHandle) -> Bool {
            awaited += context.keyspace.requestValue(of: handle)
            bytes += context.keyspace.bytes(of: handle)
            keys += 1
            return keys < 2048 && bytes < (verb == .digest ? 2 * digestBytes : 2 * pageBytes)
        }
        if let first = [.values: 3, .record: 4, Verb.update: 5][verb] {
            for position in stride(from: first, to: request.count, by: verb == .values ? 1 : 2) {
                if let handle = context.keyspace.locate(request[position], in: database),
                    !load(handle)
                {
                    break
                }
            }
        } else if verb == .scan || verb == .digest, request.count > 2 {
            _ = page(context, in: database, from: request.integer(at: 2) ?? 0, load)
        }
        return awaited
    }

    private static func run(_ context: inout CommandContext, _ request: borrowing Request) {
        let number = request.count > 2 ? request.integer(at: 2) : nil
        switch (context.mode == .read ? Verb(rawValue: request[1].text) : nil, request.count) {
        case (.position, 2):
            _ = journal(&context)
            context.reply.integer(Int64(context.entry))
        case (.changes, 3...4): changes(&context, request)
        case (.scan, 4):
            scan(&context, from: number ?? 0, DumpDialect(rawValue: request[3].text))
        case (.record, _) where context.keyspace.isSpeculating,
            (.update, _) where context.keyspace.isSpeculating:
            context.reply.error("TRYAGAIN A script is running")
        case (.record, 6): record(&context, request)
        case (.update, 7...) where request.count % 2 == 1: update(&context, request)
        case (.values, 4...):
            values(&context, request, DumpDialect(rawValue: request[2].text))
        case (.libraries, 3): libraries(&context, request, known: number)
        case (.digest, 3): digest(&context, from: number ?? 0)
        case (.describe, 3): describe(&context, request[2])
        case (.slots, 2): slots(&context)
        case (.count, _) where request.count % 2 == 0: count(&context, request)
        case (.history, 7): history(&context, request)
        case (.largest, 3): largest(&context, from: number ?? 0)
        case (nil, 2) where context.mode == .read:
            for feature in CommandTable.features where feature.feed(request[1].text, &context) {
                return
            }
            fallthrough
        default: context.reply.error(ErrorText.syntax)
        }
    }

    private static func retain(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let milliseconds = request.integer(at: 2), let bytes = request.integer(at: 3),
            min(milliseconds, bytes) > 0, max(milliseconds, bytes) < 1 << 40,
            request[1].count <= RetainedChanges.prefixBytesMax
        else {
            return context.reply.error(ErrorText.syntax)
        }
        if !context.keyspace.isSpeculating {
            let database = context.database
            let now = context.now
            context.retained.retain(
                request[1], in: database, milliseconds: milliseconds, bytes: Int(bytes), now: now)
        }
        context.reply.integer(Int64(context.retained.revision))
    }

    private static func history(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let first = request.integer(at: 2).flatMap(UInt16.init(exactly:)),
            let last = request.integer(at: 3).flatMap(UInt16.init(exactly:)), first <= last,
            let position = request.integer(at: 5).flatMap(UInt64.init(exactly:)),
            let most = request.integer(at: 6)
        else { return context.reply.error(ErrorText.syntax) }
        guard
            context.keyspace.ranges.contains(where: { $0.first.raw <= first && last <= $0.last.raw }
            )
        else { return context.reply.error("TRYAGAIN The slot moved") }
        let retained = context.retained
        let database = context.database
        let slots = SlotRange(HashSlot(first), HashSlot(last))
        if let border = retained.border(in: slots, after: position) {
            return context.reply.integer(Int64(border))
        }
        guard
            let until = retained.historyCompleteUntil(
                request[4], in: database, slots: slots, after: position)
        else {
            return context.reply.null()
        }
        context.reply.array(4)
        let list = context.reply.openArray()
        var (count, bytes) = (0, 0)
        let reached = retained.readHistory(request[4], in: database, slots: slots, after: position)
        {
            context.reply.array(4)
            context.reply.integer(Int64($0.revision))
            context.reply.bulk($0.event)
            if $0.hasKey { context.reply.bulk($0.key) } else { context.reply.null() }
            if $0.hasValue { context.reply.bulk($0.value) } else { context.reply.null() }
            count += 1
            bytes += $0.key.count + $0.value.count
            return count < most && bytes < pageBytes / 4
        }
        context.reply.closeArray(list, count: count)
        context.reply.integer(Int64(reached))
        context.reply.integer(Int64(retained.revision))
        context.reply.integer(until - context.now)
    }

    private static func largest(_ context: inout CommandContext, from cursor: Int64) {
        var best: [(handle: KeyHandle, bytes: Int)] = []
        var examined = 0
        let next = page(context, in: context.database, from: cursor) {
            examined += 1
            let bytes = context.keyspace.bytes(of: $0)
            if best.count < 10 || bytes > best[9].bytes, !context.keyspace.isDead($0),
                context.keyspace.key(of: $0).count <= keyBytesMax
            {
                best.insert(($0, bytes), at: best.firstIndex { $0.bytes < bytes } ?? best.count)
                if best.count > 10 { best.removeLast() }
            }
            return examined < 2000
        }
        context.reply.array(2 + best.count)
        context.reply.integer(next)
        context.reply.integer(Int64(examined))
        for (handle, bytes) in best {
            context.reply.array(3)
            let name = context.keyspace.key(of: handle).copied
            context.reply.bulk(name.span)
            context.reply.bulk(context.keyspace.typeName(of: handle))
            context.reply.integer(Int64(bytes))
        }
    }

    private static func changes(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let first = request.integer(at: 2).flatMap(UInt64.init(exactly:)),
            let last = request.integer(at: request.count - 1).flatMap(UInt64.init(exactly:))
        else { return context.reply.error(ErrorText.syntax) }
        let journal = journal(&context)
        let records =
            request.count == 3
            ? journal.records(after: first) : journal.records(afterParents: first, last)
        context.reply.array(2)
        context.reply.integer(Int64(context.entry))
        if let records { context.reply.bulk(records.span) } else { context.reply.null() }
    }

    private static func journal(_ context: inout CommandContext) -> DirtyKeyJournal {
        let journal = context.journal ?? DirtyKeyJournal(after: context.entry)
        journal.usedAt = context.now
        context.journal = journal
        return journal
    }

    /// Visits keys until `body` returns false, or the group has no more. Returns the next cursor.
    static func page(
        _ context: borrowing CommandContext, in database: Int, from raw: Int64,
        _ body: (KeyHandle) -> Bool
    ) -> Int64 {
        var cursor = ScanCursor(raw: UInt64(bitPattern: raw))
        var hasSpace = true
        repeat {
            cursor = context.keyspace.scan(from: cursor, in: database, atLeast: 1) {
                if !body($0) { hasSpace = false }
            }
        } while hasSpace && context.keyspace.goesOn(cursor)
        return Int64(cursor.raw)
    }

    static func alive(_ key: Span<UInt8>, _ context: borrowing CommandContext) -> KeyHandle? {
        guard let handle = context.keyspace.locate(key, in: context.database),
            !context.keyspace.isDead(handle)
        else { return nil }
        return handle
    }

    private static func libraries(
        _ context: inout CommandContext, _ request: borrowing Request, known: Int64?
    ) {
        let records = context.libraryRecords
        let checksum = Int64(bitPattern: CRC64.checksum(records.span))
        guard checksum != known else { return context.reply.null() }
        context.reply.array(3)
        context.reply.integer(checksum)
        context.reply.bulk(records.span)
        Functions.dump(&context, request)
    }

    private static func digest(_ context: inout CommandContext, from cursor: Int64) {
        var sum: UInt64 = 0
        var effort = 0
        let next = page(context, in: context.database, from: cursor) {
            context.keyspace.withoutWarming($0) { handle in
                effort += 16 + context.keyspace.copyingEffort(handle)
                guard !context.keyspace.isDead(handle) else { return }
                var digest = StateHash(seed: UInt64(context.database))
                digest.feed(context.keyspace.key(of: handle))
                digest.feed(context.keyspace.checksum(handle))
                sum &+= digest.value
            }
            return effort < digestBytes / 64
        }
        context.reply.array(2)
        context.reply.integer(next)
        context.reply.integer(Int64(bitPattern: sum))
    }

    private static func describe(_ context: inout CommandContext, _ key: Span<UInt8>) {
        guard let handle = alive(key, context) else { return context.reply.null() }
        let length = context.keyspace.serializedLength(handle)
        let idle = context.idleSeconds(handle)
        context.reply.array(2)
        context.reply.integer(
            Int64(bitPattern: context.keyspace.contentDigest(handle, at: .min) ?? 0))
        context.reply.bulk(
            "Value at:0x0 refcount:1 encoding:\(context.keyspace.reportedEncoding(of: handle)) serializedlength:\(length) "
                + "lru:\((context.now / 1000 - idle) & 0xff_ffff) lru_seconds_idle:\(idle)")
    }

    private static func count(_ context: inout CommandContext, _ request: borrowing Request) {
        var count = 0
        for position in stride(from: 2, to: request.count, by: 2) {
            guard let first = request.integer(at: position),
                let last = request.integer(at: position + 1),
                0 <= first, first <= last, last < HashSlot.count
            else { return context.reply.error(ErrorText.syntax) }
            for slot in first...last {
                count += context.keyspace.keyCount(context.database, slot: Int(slot))
            }
        }
        context.reply.integer(Int64(count))
    }

    private static func slots(_ context: inout CommandContext) {
        let list = context.reply.openArray()
        var count = 0
        for range in context.keyspace.ranges {
            for slot in Int(range.first.raw)...Int(range.last.raw)
            where context.keyspace.keyCount(0, slot: slot) > 0 {
                context.reply.integer(Int64(slot))
                context.reply.integer(Int64(context.keyspace.keyCount(0, slot: slot)))
                count += 2
            }
        }
        context.reply.closeArray(list, count: count)
    }
}
