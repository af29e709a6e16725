internal import Bytes
internal import Commands
internal import RDB
internal import RESP
internal import Store

// The requests of `Feed` that carry values out of the cluster. None of them holds a large value as a whole.
extension Feed {
    private static let oversizedError: StaticString =
        "ERR An element of a value is too large for the memory that this node has for replies"

    static func scan(_ context: inout CommandContext, from cursor: Int64, _ dialect: DumpDialect?) {
        var writer = DumpWriter(selecting: context.database)
        var totals = RDBTotals()
        var effort = 0
        var isOversized = false
        var later: [[UInt8]] = []
        let most = context.wholeValueBytesMax
        let next = page(context, in: context.database, from: cursor) {
            let name = context.keyspace.key(of: $0).copied
            let canBeNamed = name.count <= keyBytesMax
            context.keyspace.withoutWarming($0) { handle in
                let bytes = context.keyspace.exportBytes(handle)
                if bytes > pageBytes, canBeNamed {
                    later.append(name)
                } else if bytes > most {
                    isOversized = true
                } else {
                    context.keyspace.appendRecord(of: handle, dialect, to: &writer, &totals)
                    if dialect == nil, canBeNamed, context.keyspace.hasFieldExpiries(handle) {
                        later.append(name)
                    }
                }
            }
            effort += max(name.count, pageBytes / 1000)
            return writer.bytes.count < pageBytes && effort < pageBytes
        }
        guard !isOversized else {
            return context.reply.error("ERR A large value has a key of more than 16 KB")
        }
        context.reply.array(3)
        context.reply.integer(next)
        context.reply.array(later.count)
        for name in later { context.reply.bulk(name.span) }
        context.reply.bulk(writer.bytes.readable.extracting(first: totals.keys > 0 ? .max : 0))
    }

    static func record(_ context: inout CommandContext, _ request: borrowing Request) {
        let known = ExportPosition(request[5])
        let log = newLog(request)
        var pieces = RecordPieces(
            at: known ?? ExportPosition(log: log), DumpDialect(rawValue: request[2].text),
            elementBytesMax: context.wholeValueBytesMax)
        do throws(RecordPieces.Failure) {
            if let known {
                guard let handle = context.keyspace.locate(request[4], in: context.database),
                    let log = context.keyspace.editLog(
                        known.log, of: handle, acknowledged: known.edits)
                else { throw .changed }
                try pieces.resume(handle, context.keyspace, after: log.edits)
            } else {
                guard let handle = alive(request[4], context) else { return context.reply.null() }
                pieces.piece = DumpWriter(selecting: context.database)
                try pieces.begin(handle, context.keyspace)
                if !pieces.position.isComplete {
                    context.keyspace.openEditLog(log, of: handle, keepingOldValues: true)
                }
            }
        } catch {
            return context.reply.error(
                error == .oversized
                    ? oversizedError
                    : "ERR A large value has changed too much while it was sent: use 'skein export'"
            )
        }
        let position = pieces.position.isComplete ? [] : pieces.position.bytes
        context.reply.array(3)
        context.reply.bulk(position.span)
        context.reply.bulk(pieces.piece.bytes.readable)
        context.reply.bulk(pieces.tail.bytes.readable)
    }

    static func update(_ context: inout CommandContext, _ request: borrowing Request) {
        let dialect = DumpDialect(rawValue: request[2].text)
        let most = context.wholeValueBytesMax
        let list = context.reply.openArray()
        var (count, bytes) = (0, 0)
        for at in stride(from: 5, to: request.count, by: 2) where bytes < pageBytes {
            let key = request[at].copied
            var update = ReplicaUpdate(
                of: key, temporary: request[4].copied + key, from: ExportPosition(request[at + 1]),
                elementBytesMax: most)
            update.write(
                alive(key.span, context), in: context.keyspace, dialect, newLog: newLog(request))
            guard !update.isOversized else {
                context.reply.discard(list)
                return context.reply.error(oversizedError)
            }
            let progress: Progress =
                update.position?.isComplete == false
                ? .partial : update.hasMoreEdits ? .behind : .current
            let position = update.position?.bytes ?? []
            context.reply.array(3)
            context.reply.bulk(position.span)
            context.reply.bulk(update.output.bytes.readable)
            context.reply.integer(progress.rawValue)
            count += 1
            bytes += update.output.bytes.count
            context.keyspace.dropTransientValues()
        }
        context.reply.closeArray(list, count: count)
    }

    private static func newLog(_ request: borrowing Request) -> UInt64 {
        UInt64(bitPattern: request.integer(at: 3) ?? 0)
    }

    static func values(
        _ context: inout CommandContext, _ request: borrowing Request, _ dialect: DumpDialect?
    ) {
        let most = context.wholeValueBytesMax
        let list = context.reply.openArray()
        var position = 3
        var bytes = 0
        while position < request.count, bytes < pageBytes {
            defer { position += 1 }
            guard let handle = alive(request[position], context) else {
                context.reply.null()
                continue
            }
            guard
                !context.keyspace.hasPayload(handle, longerThan: min(most, Keyspace.stringBytesMax))
            else {
                context.reply.discard(list)
                return context.reply.error(
                    "ERR The value is too large for the memory that this node has for replies")
            }
            let payload = context.keyspace.dump(handle, dialect)
            context.reply.array(3)
            context.reply.integer(context.keyspace.absoluteExpiry(of: handle))
            context.reply.bulk(payload.readable)
            context.reply.integer(context.keyspace.checksum(handle))
            bytes += payload.count
            context.keyspace.dropTransientValues()
        }
        context.reply.closeArray(list, count: position - 3)
    }
}
