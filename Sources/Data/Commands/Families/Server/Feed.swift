internal import Bytes
internal import Cluster
internal import RESP
internal import Store

/// SKEIN.FEED: what a node reads from a group on behalf of tracking clients, watchers, replicas of Redis, MIGRATE and DEBUG. Clients
/// cannot send it. As an ordinary read it is linearizable, and follows the group's leader. It uses no key.
///
///     POSITION                  -> last applied index
///     CHANGES index             -> [last applied index, records of `ChangeJournal` or null if they are incomplete]
///     SCAN cursor dialect       -> [next cursor, untimed hashes, RDB records]
///     VALUES dialect key ...    -> for each of the first keys: null, or [expiry or 0, payload, checksum, field, expiry ...]
///     LIBRARIES checksum        -> [checksum, RDB records, payload of FUNCTION DUMP], or null if they have that checksum
///     DIGEST cursor             -> [next cursor, sum of the keys' digests]
///     DESCRIBE key              -> [value's digest, line of DEBUG OBJECT], or null
///     SLOTS                     -> for each slot with keys in database 0: slot, count
///     HISTORY first last prefix position count
///                               -> null if `RetainedChanges` are incomplete, or [[revision, event, key, value] ...],
///                                  the position reached, the latest revision, milliseconds until a renewal is overdue]
///     LARGEST cursor            -> [next cursor, keys examined, [key, type, bytes] ...] for the largest keys of one page
///
/// POSITION and CHANGES make the replica keep a journal. Cursors are those of SCAN. With the dialect `untimed`, payloads and
/// records lack the expiries of fields: SCAN then names the hashes that have some, and VALUES lists them.
public enum Feed {
    public enum Verb: String, Sendable {
        case position, changes, scan, values, libraries, digest, describe, slots, history, largest
    }

    static let commands: [CommandSpec] = [
        CommandSpec(
            "skein.feed", arity: -2, [.admin, .noscript, .noMulti], [.admin, .slow, .dangerous],
            scope: .everyGroup(.feed), run),
        CommandSpec(
            "skein.retain", arity: 4, [.write, .admin, .noscript, .noMulti],
            [.write, .admin, .slow, .dangerous], scope: .everyGroup(.feed), retain),
    ]

    /// The longest key that a request may name, in bytes.
    public static let keyBytesMax = ChangeJournal.keyBytesMax
    /// In place of a `DumpDialect`.
    public static let untimed = "untimed"
    /// A reply ends after the key with which it exceeds this.
    private static let pageBytes = 256 << 10
    /// About the bytes of values that one DIGEST covers.
    private static let digestBytes = 2 << 20

    /// The arguments of a request.
    public static func request(_ verb: Verb, _ words: String..., keys: [[UInt8]] = []) -> [[UInt8]]
    {
        (["SKEIN.FEED", verb.rawValue] + words).map { Array($0.utf8) } + keys
    }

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
            (bytes, keys) = (bytes + context.keyspace.bytes(of: handle), keys + 1)
            return keys < 2048 && bytes < (verb == .digest ? 2 * digestBytes : 2 * pageBytes)
        }
        if verb == .values, request.count > 3 {
            for position in 3..<request.count {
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

    @Sendable
    private static func run(_ context: inout CommandContext, _ request: borrowing Request)
        -> Outcome
    {
        let number = request.count > 2 ? request.integer(at: 2) : nil
        switch (context.mode == .read ? Verb(rawValue: request[1].text) : nil, request.count) {
        case (.position, 2):
            _ = journal(&context)
            context.reply.integer(Int64(context.entry))
        case (.changes, 3) where number ?? -1 >= 0:
            let records = journal(&context).records(after: UInt64(number ?? 0))
            context.reply.array(2)
            context.reply.integer(Int64(context.entry))
            if let records { context.reply.bulk(records.span) } else { context.reply.null() }
        case (.scan, 4):
            scan(&context, from: number ?? 0, DumpDialect(rawValue: request[3].text))
        case (.values, 4...):
            values(&context, request, DumpDialect(rawValue: request[2].text))
        case (.libraries, 3): libraries(&context, request, known: number)
        case (.digest, 3): digest(&context, from: number ?? 0)
        case (.describe, 3): describe(&context, request[2])
        case (.slots, 2): slots(&context)
        case (.history, 7): history(&context, request)
        case (.largest, 3): largest(&context, from: number ?? 0)
        default: context.reply.error(ErrorText.syntax)
        }
        return .done
    }

    /// The logged command that begins or renews a watch: `SKEIN.RETAIN prefix milliseconds bytes`. It replies with the latest
    /// revision, after which every change of the prefix is recorded.
    public static func retention(of prefix: [UInt8], milliseconds: Int64, bytes: Int) -> [[UInt8]] {
        [Array("SKEIN.RETAIN".utf8), prefix, Array("\(milliseconds)".utf8), Array("\(bytes)".utf8)]
    }

    @Sendable
    private static func retain(_ context: inout CommandContext, _ request: borrowing Request)
        -> Outcome
    {
        guard let milliseconds = request.integer(at: 2), let bytes = request.integer(at: 3),
            min(milliseconds, bytes) > 0, max(milliseconds, bytes) < 1 << 40,
            request[1].count <= RetainedChanges.prefixBytesMax
        else {
            context.reply.error(ErrorText.syntax)
            return .done
        }
        if !context.keyspace.isSpeculating {
            let (database, now) = (context.database, context.now)
            context.retained.retain(
                request[1], in: database, milliseconds: milliseconds, bytes: Int(bytes), now: now)
        }
        context.reply.integer(Int64(context.retained.revision))
        return .done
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
        let (retained, database) = (context.retained, context.database)
        guard let until = retained.completeUntil(request[4], in: database, after: position) else {
            return context.reply.null()
        }
        context.reply.array(4)
        let list = context.reply.openArray()
        var (count, bytes) = (0, 0)
        let reached = retained.read(request[4], in: database, slots: first...last, after: position)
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
        var (best, examined): ([(handle: KeyHandle, bytes: Int)], Int) = ([], 0)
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
            context.reply.bulk(context.keyspace.kind(of: handle).name)
            context.reply.integer(Int64(bytes))
        }
    }

    private static func journal(_ context: inout CommandContext) -> ChangeJournal {
        let journal = context.journal ?? ChangeJournal(after: context.entry)
        journal.usedAt = context.now
        context.journal = journal
        return journal
    }

    /// Visits keys until `body` returns false, or the group has no more. Returns the next cursor.
    private static func page(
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

    private static func scan(
        _ context: inout CommandContext, from cursor: Int64, _ dialect: DumpDialect?
    ) {
        var writer = DumpWriter(selecting: context.database)
        var (totals, visited) = (RDBTotals(), 0)
        var untimed: [[UInt8]] = []
        let next = page(context, in: context.database, from: cursor) {
            context.keyspace.withoutWarming($0) { handle in
                context.keyspace.appendRecord(of: handle, dialect, to: &writer, &totals)
                if dialect == nil, hasFieldExpiries(handle, context.keyspace),
                    context.keyspace.key(of: handle).count <= keyBytesMax
                {
                    untimed.append(context.keyspace.key(of: handle).copied)
                }
            }
            visited += 1
            return writer.bytes.count < pageBytes && visited < 1000
        }
        guard totals.oversized.isEmpty else { return context.reply.error(ErrorText.stringTooLong) }
        context.reply.array(3)
        context.reply.integer(next)
        context.reply.array(untimed.count)
        for name in untimed { context.reply.bulk(name.span) }
        context.reply.bulk(writer.bytes.readable.extracting(first: totals.keys > 0 ? .max : 0))
    }

    private static func values(
        _ context: inout CommandContext, _ request: borrowing Request, _ dialect: DumpDialect?
    ) {
        let list = context.reply.openArray()
        var (position, bytes) = (3, 0)
        while position < request.count, bytes < pageBytes {
            defer { position += 1 }
            guard let handle = alive(request[position], context) else {
                context.reply.null()
                continue
            }
            let payload = context.keyspace.dump(handle, dialect)
            guard payload.count <= Strings.bytesMax else {
                context.reply.discard(list)
                return context.reply.error(ErrorText.stringTooLong)
            }
            let expiries = dialect == nil ? fieldExpiries(handle, context.keyspace) : []
            context.reply.array(3 + 2 * expiries.count)
            context.reply.integer(context.keyspace.absoluteExpiry(of: handle))
            context.reply.bulk(payload.readable)
            context.reply.integer(context.keyspace.checksum(handle))
            for (field, expiry) in expiries {
                context.reply.bulk(field.span)
                context.reply.integer(expiry)
            }
            bytes += payload.count
            context.keyspace.dropTransientValues()
        }
        context.reply.closeArray(list, count: position - 3)
    }

    private static func hasFieldExpiries(_ handle: KeyHandle, _ keyspace: borrowing Keyspace)
        -> Bool
    {
        keyspace.kind(of: handle) == .hash && keyspace.hash(handle).nextTime != nil
    }

    private static func fieldExpiries(_ handle: KeyHandle, _ keyspace: borrowing Keyspace) -> [(
        [UInt8], Int64
    )] {
        guard hasFieldExpiries(handle, keyspace) else { return [] }
        let (hash, ahead) = (keyspace.hash(handle), keyspace.ahead)
        var expiries: [([UInt8], Int64)] = []
        hash.forEach { field, _ in
            if let time = hash.time(of: field) { expiries.append((field.copied, time - ahead)) }
            return true
        }
        return expiries
    }

    private static func alive(_ key: Span<UInt8>, _ context: borrowing CommandContext) -> KeyHandle?
    {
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
        _ = Functions.dump(&context, request)
    }

    private static func digest(_ context: inout CommandContext, from cursor: Int64) {
        var (sum, effort): (UInt64, Int) = (0, 0)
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
        let length = context.keyspace.dump(handle).count - DumpFormat.footerBytes - 1
        let idle = context.idleSeconds(handle)
        context.reply.array(2)
        context.reply.integer(
            Int64(
                bitPattern: RestoredValue(handle, in: context.keyspace).digest(
                    at: .min, ahead: context.keyspace.ahead) ?? 0))
        context.reply.bulk(
            "Value at:0x0 refcount:1 encoding:\(context.keyspace.encodingName(handle)) serializedlength:\(length) "
                + "lru:\((context.now / 1000 - idle) & 0xff_ffff) lru_seconds_idle:\(idle)")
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
