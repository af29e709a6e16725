internal import Bytes
internal import Commands
internal import RESP
internal import Slots
internal import Store

/// Commands for all keys of a database. Each group replies for its own slots, and the engine merges
/// the replies: it joins the arrays of KEYS, adds the numbers of DBSIZE, continues a SCAN from
/// group to group by its cursor, and for RANDOMKEY asks a group picked with a probability
/// proportional to its number of keys.
enum WholeKeyspace {
    private static func flushParts(_ context: inout CommandContext) {
        let event = PartEvent.flushed(
            firstSlot: context.keyspace.ranges.first?.first, logTime: context.now)
        context.keyspace.notifyParts(event)
    }

    static func keys(_ context: inout CommandContext, _ request: borrowing Request) {
        guard context.mayLookAt(context.keyspace.keyCount(context.database)) else { return }
        var options = ScanOptions(pattern: request[1])
        let list = context.reply.openArray()
        var count = 0
        // In slices, because the reply cannot be written while the keyspace is being iterated.
        var cursor = ScanCursor.start
        // To look up a large part of all names takes longer than to visit all keys.
        let few = max(1000, context.keyspace.keyCount(context.database) / 16)
        repeat {
            var slice: [KeyHandle] = []
            let next =
                cursor == .start
                ? scanNames(context, from: cursor, options, atLeast: few, steps: 1) {
                    slice.append($0)
                } : nil
            cursor =
                next
                ?? context.keyspace.scan(from: cursor, in: context.database, atLeast: 256) {
                    slice.append($0)
                }
            for handle in slice
            where options.matches(context.keyspace.key(of: handle)) && context.isAlive(handle) {
                context.reply.key(handle, of: context.keyspace)
                count += 1
            }
        } while context.keyspace.goesOn(cursor) && !options.isGivenUp && !context.reply.isCut
        guard !options.isGivenUp else {
            context.reply.discard(list)
            context.reply.error(ErrorText.slowPattern)
            return
        }
        context.reply.closeArray(list, count: count)
    }

    static func scan(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let cursor = context.scanCursor(request, at: 1),
            let options = ScanOptions(parsing: request, &context)
        else { return }
        replyPage(&context, request, from: ScanCursor(raw: cursor), options) {
            $0.bulk(decimal: Int64($1.raw))
        }
    }

    /// SCAN with cursors by which a cluster client finds the next master.
    static func clusterscan(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = ScanOptions(parsing: request, takesSlot: true, &context) else { return }
        guard !request.matches(1, "0") else {
            // This group may not have the first slot.
            context.reply.array(2)
            context.reply.bulk(ScanCursor(slot: options.slot ?? 0).tagged)
            return context.reply.emptyArray()
        }
        guard let start = ScanCursor(tagged: request[1]) else {
            return context.reply.error("ERR Invalid cursor")
        }
        guard options.includes(slot: start.slot) else {
            return context.reply.error("ERR Cursor slot mismatch with SLOT argument")
        }
        replyPage(&context, request, from: start, options) { reply, next in
            reply.bulk(next.raw != 0 && options.includes(slot: next.slot) ? next.tagged : "0")
        }
    }

    private static func replyPage(
        _ context: inout CommandContext, _ request: borrowing Request, from start: ScanCursor,
        _ options: ScanOptions,
        writeCursor: (inout ReplyWriter, ScanCursor) -> Void
    ) {
        var options = options
        guard context.mayLookAt(min(options.count, context.keyspace.keyCount(context.database)))
        else { return }
        var visited: [KeyHandle] = []
        let next =
            scanNames(
                context, from: start, options, atLeast: max(options.count, 1000), steps: 20
            ) {
                visited.append($0)
            }
            ?? context.keyspace.scan(from: start, in: context.database, atLeast: options.count) {
                visited.append($0)
            }
        let whole = context.reply.openArray()
        writeCursor(&context.reply, next)
        let list = context.reply.openArray()
        var count = 0
        for handle in visited
        where options.select(handle, context, request) && context.isAlive(handle) {
            context.reply.key(handle, of: context.keyspace)
            count += 1
        }
        guard !options.isGivenUp else {
            context.reply.discard(whole)
            context.reply.error(ErrorText.slowPattern)
            return
        }
        context.reply.closeArray(list, count: count)
        context.reply.closeArray(whole, count: 2)
    }

    /// Scans only keys that begin as the pattern does, if there are not too many; see
    /// `Keyspace.scan(from:in:prefix:atLeast:steps:)`. Not in a logged command, because replicas
    /// without an index must reply alike.
    private static func scanNames(
        _ context: borrowing CommandContext, from cursor: ScanCursor, _ options: ScanOptions,
        atLeast count: Int, steps: Int, _ body: (KeyHandle) -> Void
    ) -> ScanCursor? {
        guard context.mode == .read, let prefix = options.pattern?.prefix else { return nil }
        return context.keyspace.scan(
            from: cursor, in: context.database, prefix: prefix.span, atLeast: count, steps: steps,
            body)
    }

    /// Returns a key at a random rank in content order that is not dead.
    static func randomkey(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.randomKey() else {
            return context.reply.null()
        }
        context.reply.key(handle, of: context.keyspace)
    }

    static func dbsize(_ context: inout CommandContext, _ request: borrowing Request) {
        context.reply.integer(Int64(context.keyspace.keyCount(context.database)))
    }

    static func flushall(_ context: inout CommandContext, _ request: borrowing Request) {
        guard isFlush(&context, request) else { return }
        context.noteFlush(of: nil)
        context.keyspace.removeAll()
        flushParts(&context)
        context.noteChangeOfAll("flush", in: nil)
        for database in 0..<Keyspace.databaseCount {
            context.watched?.noteFlush(of: database, isSpeculative: context.keyspace.isSpeculating)
        }
        context.reply.ok()
    }

    static func flushdb(_ context: inout CommandContext, _ request: borrowing Request) {
        guard isFlush(&context, request) else { return }
        context.noteFlush(of: context.database)
        context.keyspace.removeAll(in: context.database)
        if context.database == 0 { flushParts(&context) }
        context.noteChangeOfAll("flush", in: context.database)
        context.watched?.noteFlush(
            of: context.database, isSpeculative: context.keyspace.isSpeculating)
        context.reply.ok()
    }

    static func swapdb(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let first = request.integer(at: 1), Int32(exactly: first) != nil else {
            return context.reply.error("ERR invalid first DB index")
        }
        guard let second = request.integer(at: 2), Int32(exactly: second) != nil else {
            return context.reply.error("ERR invalid second DB index")
        }
        let numbers = 0..<Int64(Keyspace.databaseCount)
        guard numbers.contains(first), numbers.contains(second) else {
            return context.reply.error(ErrorText.noSuchDatabase)
        }
        context.keyspace.swapDatabases(Int(first), Int(second))
        for database in [first, second] where first != second {
            context.noteChangeOfAll(RetainedChanges.gap, in: Int(database))
            context.watched?.noteSwap(
                of: Int(database), isSpeculative: context.keyspace.isSpeculating)
        }
        context.reply.ok()
    }

    /// ASYNC and SYNC do the same: memory is always freed later, in slices.
    private static func isFlush(_ context: inout CommandContext, _ request: borrowing Request)
        -> Bool
    {
        if request.count == 1 { return true }
        if request.count == 2, request.matches(1, "async") || request.matches(1, "sync") {
            return true
        }
        context.reply.error(ErrorText.syntax)
        return false
    }
}
