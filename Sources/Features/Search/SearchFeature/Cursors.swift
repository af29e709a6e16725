internal import Aggregation
internal import Bytes
internal import CommandTasks
internal import NodeCore
internal import RESP
internal import Search

/// The rest of an aggregation's result.
final class Cursor {
    var result: AggregateResult
    var options: AggregateRequest.CursorOptions
    /// For the permission check of each read.
    let definition: IndexDefinition
    let user: [UInt8]
    var usedAt: Instant

    init(
        _ result: AggregateResult, _ options: AggregateRequest.CursorOptions,
        _ definition: IndexDefinition, user: [UInt8], now: Instant
    ) {
        self.result = result
        self.options = options
        self.definition = definition
        self.user = user
        usedAt = now
    }
}

/// The open cursors of this node. Any connection of the same user to this node can read one.
struct Cursors {
    private static let countMax = 4096

    private var open: [Int64: Cursor] = [:]
    private var sweepAt = Instant(nanoseconds: .min)
    private(set) var byteCount = 0

    var count: Int { open.count }

    subscript(id: Int64) -> Cursor? { open[id] }

    mutating func add(_ cursor: Cursor, as id: Int64, bytesMax: Int) throws(SearchError) {
        guard open.count < Self.countMax, open[id] == nil,
            byteCount + cursor.result.byteCount <= bytesMax
        else {
            throw SearchError("Too many cursors are open on this node, or their rows are too large")
        }
        open[id] = cursor
        byteCount += cursor.result.byteCount
    }

    mutating func remove(_ id: Int64) {
        byteCount -= open.removeValue(forKey: id)?.result.byteCount ?? 0
    }

    /// Writes the next rows and the id, or 0 after the last row. The cursor need not have been added.
    mutating func read(_ cursor: Cursor, id: Int64, into reply: inout ReplyWriter) {
        let before = cursor.result.byteCount
        reply.array(2)
        reply.results(from: &cursor.result, count: cursor.options.count)
        reply.integer(cursor.result.count > 0 ? id : 0)
        guard open[id] === cursor else { return }
        byteCount -= before - cursor.result.byteCount
        if cursor.result.count == 0 { remove(id) }
    }

    mutating func expire(now: Instant) {
        guard !open.isEmpty, now >= sweepAt else { return }
        sweepAt = now + .milliseconds(100)
        for (id, cursor) in open
        where now - cursor.usedAt > .milliseconds(cursor.options.idleMilliseconds) {
            remove(id)
        }
    }
}

extension Invocation {
    /// `FT.CURSOR READ index id [COUNT n]` and `FT.CURSOR DEL index id`. Returns the writer of the reply.
    func useCursor(_ context: borrowing NodeContext) throws(SearchError) -> (inout ReplyWriter) ->
        Void
    {
        var words = ArgumentReader(arguments[3...])
        let id = Int64(try words.integer(for: "the cursor id"))
        guard let cursor = service.cursors[id], cursor.user == caller.name else {
            throw SearchError("Cursor not found, id: \(id)")
        }
        guard command == .readCursor else {
            service.cursors.remove(id)
            return { $0.ok() }
        }
        try authorize(cursor.definition, context)
        try cursor.options.read(from: &words)
        if let word = words.next() { throw ArgumentReader.unknown(word) }
        cursor.usedAt = context.now.boot
        return { [service] in service.cursors.read(cursor, id: id, into: &$0) }
    }
}
