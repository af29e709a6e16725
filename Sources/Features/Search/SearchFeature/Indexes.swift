internal import Bytes
internal import Commands
internal import RESP
public import Search
internal import Slots
internal import Store

/// What a client's node asks of groups to execute the `FT.*` commands. Clients cannot send these, except for DELETE.
///
///     SKEIN.QUERY CATALOG version          -> the `IndexCatalog`, or null if it has this version
///     SKEIN.QUERY SLICE request            -> the `SliceReply` to a `SliceRequest`
///     SKEIN.QUERY UPLOAD id offset bytes   -> OK
///     SKEIN.INDEX PUT name id definition   -> 1, or 0 unless the name stands for this id now; 0 is the id of no index
///     SKEIN.INDEX DROP name id             -> the same
///     SKEIN.INDEX ALIAS alias id new-id    -> the same
///     SKEIN.INDEX ADOPT update             -> an id whose definition the group's copy lacks, or 0. With an id as a further
///                                             argument, -1 if the update is outdated and the copy lacks that index
///     SKEIN.INDEX DELETE id key            -> 1 if the index still exists and covers the key, which is then deleted
///
/// `SKEIN.QUERY` is a linearizable read that never goes through the log, since replicas differ in how far their indexes are.
public enum Indexes {
    private static let queryName = Array("SKEIN.QUERY".utf8)

    // MARK: Requests

    public static func catalog(unless version: UInt64?) -> [[UInt8]] {
        [queryName] + words("CATALOG", version.map { "\($0)" } ?? "")
    }

    public static func slice(_ request: [UInt8]) -> [[UInt8]] {
        [queryName] + words("SLICE") + [request]
    }

    public static func upload(_ part: [UInt8], at offset: Int, of id: UInt64) -> [[UInt8]] {
        [queryName] + words("UPLOAD", "\(id)", "\(offset)") + [part]
    }

    public static func put(_ definition: IndexDefinition, named name: [UInt8], replacing id: UInt64)
        -> [[UInt8]]
    {
        words("SKEIN.INDEX", "PUT") + [name] + words("\(id)") + [definition.encoded]
    }

    public static func drop(_ entry: IndexCatalog.Entry) -> [[UInt8]] {
        words("SKEIN.INDEX", "DROP") + [entry.name] + words("\(entry.id)")
    }

    public static func alias(_ alias: [UInt8], from old: UInt64, to new: UInt64) -> [[UInt8]] {
        words("SKEIN.INDEX", "ALIAS") + [alias] + words("\(old)", "\(new)")
    }

    public static func adoption(of update: [UInt8], confirming id: UInt64?) -> [[UInt8]] {
        words("SKEIN.INDEX", "ADOPT") + [update] + (id.map { words("\($0)") } ?? [])
    }

    public static func deletion(of key: [UInt8], in id: UInt64) -> [[UInt8]] {
        words("SKEIN.INDEX", "DELETE", "\(id)") + [key]
    }

    private static func words(_ words: String...) -> [[UInt8]] { words.map { Array($0.utf8) } }

    // MARK: Reads

    static func query(_ context: inout CommandContext, _ request: borrowing Request) {
        guard context.mode == .read, !context.keyspace.isSpeculating else {
            return context.reply.error("TRYAGAIN A script is running")
        }
        let catalog = context.keyspace[IndexCatalog.self]
        let number = UInt64(request[2].extracting(first: 20).text)
        if request.matches(1, "catalog") {
            guard number != catalog.version else { return context.reply.null() }
            var bytes = ByteBuffer()
            catalog.encode(into: &bytes)
            context.reply.bulk(bytes.readable)
        } else if request.matches(1, "upload"), request.count == 5, let number,
            let offset = request.integer(at: 3)
        {
            (context.derivedStateIfNeeded() as? Indexer)?.upload(
                request[4].copied, at: Int(offset), of: number)
            context.reply.ok()
        } else if request.matches(1, "slice"), let slice = try? SliceRequest(decoding: request[2]) {
            do {
                try serve(slice, catalogVersion: catalog.version, &context)
            } catch {
                context.reply.error(text: error.reply)
            }
        } else {
            context.reply.error(ErrorText.syntax)
        }
    }

    private static func serve(
        _ slice: SliceRequest, catalogVersion: UInt64, _ context: inout CommandContext
    ) throws(SearchError) {
        guard let own = context.keyspace.ranges.first?.positions,
            slice.range.clamped(to: own) == slice.range
        else { throw SearchError(reply: "TRYAGAIN The slot moved") }
        let indexer = context.derivedStateIfNeeded() as? Indexer
        let served = try indexer?.serve(
            slice, from: context.keyspace, clock: context.now, limit: context.reply.bytesLeft)
        switch served ?? .reply(SliceReply(.unknownIndex, next: slice.range.lowerBound)) {
        case .needsTime: context.pastDue = true
        case .needsValues, .needsSlowQueue: break
        case .reply(var reply):
            reply.catalogVersion = catalogVersion
            var bytes = ByteBuffer()
            reply.encode(into: &bytes)
            context.reply.bulk(bytes.readable)
        }
    }

    // MARK: Writes

    static func put(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let definition = IndexDefinition.decoding(request[4]) else {
            return context.reply.error(ErrorText.syntax)
        }
        let before = context.keyspace[IndexCatalog.self]
        change(&context, request) { (catalog, name, time) throws(SearchError) in
            try catalog.put(definition, named: name, time: time)
            return true
        }
        skipScans(since: before, &context)
    }

    /// Applies `SKIPINITIALSCAN` to the indexes that the current command has added to the catalog, so that all replicas leave
    /// out the same keys. One that rebuilds an index later covers all keys, as Redis does after a restart.
    ///
    /// A group normally has the index before its creation is acknowledged. One that gets it much later, as after a recovery,
    /// may have newer keys, and scans them all. An id is the log time of the creation.
    private static func skipScans(since before: IndexCatalog, _ context: inout CommandContext) {
        guard !context.keyspace.isSpeculating else { return }
        for entry in context.keyspace[IndexCatalog.self].entries
        where entry.definition.skipsInitialScan && !entry.definition.isAltered
            && before.entry(id: entry.id) == nil
            && Int64(clamping: entry.id) > context.now - 60_000
        {
            (context.derivedStateIfNeeded() as? Indexer)?.skipScan(
                of: entry.id, in: context.keyspace)
        }
    }

    static func drop(_ context: inout CommandContext, _ request: borrowing Request) {
        change(&context, request) { catalog, name, time in
            catalog.drop(name, time: time)
            return true
        }
    }

    static func alias(_ context: inout CommandContext, _ request: borrowing Request) {
        let id = id(request, at: 4)
        change(&context, request) { (catalog, alias, time) throws(SearchError) in
            let target = catalog.entry(id: id)
            guard target != nil || id == 0 else { return false }
            try catalog.setAlias(alias, to: target?.name, time: time)
            return true
        }
    }

    private static func id(_ request: borrowing Request, at position: Int) -> UInt64 {
        UInt64(clamping: request.integer(at: position) ?? 0)
    }

    /// Runs `body` on the primary catalog, if the request's name has the id that it expects.
    private static func change(
        _ context: inout CommandContext, _ request: borrowing Request,
        _ body: (inout IndexCatalog, [UInt8], Int64) throws(SearchError) -> Bool
    ) {
        var catalog = context.keyspace[IndexCatalog.self]
        let name = request[2].copied
        guard context.hasPrimaryCatalog, catalog.entry(named: name)?.id ?? 0 == id(request, at: 3)
        else { return context.reply.integer(0) }
        do {
            let isDone = try body(&catalog, name, context.now)
            context.keyspace.replace(catalog)
            context.reply.integer(isDone ? 1 : 0)
        } catch {
            context.reply.error(text: error.reply)
        }
    }

    static func adopt(_ context: inout CommandContext, _ request: borrowing Request) {
        guard !context.hasPrimaryCatalog else { return context.reply.integer(0) }
        do {
            let before = context.keyspace[IndexCatalog.self]
            let missing = try context.keyspace[IndexCatalog.self].adopt(request[2])
            skipScans(since: before, &context)
            let isUnconfirmed =
                request.count > 3
                && context.keyspace[IndexCatalog.self].entry(id: id(request, at: 3)) == nil
            context.reply.integer(isUnconfirmed ? -1 : Int64(clamping: missing ?? 0))
        } catch {
            context.reply.error(ErrorText.syntax)
        }
    }

    static func delete(_ context: inout CommandContext, _ request: borrowing Request) {
        let entry = context.keyspace[IndexCatalog.self].entry(id: id(request, at: 2))
        guard context.database == 0, let definition = entry?.definition,
            definition.covers(request[3]), let handle = context.peek(request[3]),
            context.keyspace.kind(of: handle) == definition.kind
        else { return context.reply.integer(0) }
        // The document may have changed since it was found.
        var work = Work(budget: 0)
        if let filter = definition.filter,
            !filter.isPortable || filter.admits(handle, in: context.keyspace, &work) != true
        {
            return context.reply.integer(0)
        }
        context.keyspace.remove(handle)
        context.note(.generic, "del", request[3])
        context.reply.integer(1)
    }
}

extension CommandContext {
    fileprivate var hasPrimaryCatalog: Bool { keyspace.ranges.first?.first.raw == 0 }
}
