internal import Aggregation
internal import Bytes
internal import CommandTasks
internal import NodeCore
internal import RESP
internal import Search

/// The open cursors of this node. Any connection of the same user to this node can read one.
struct Cursors {
    private static let countMax = 4096

    private var open: [Int64: Cursor] = [:]
    private var sweepAt = Instant(nanoseconds: .min)
    private(set) var byteCount = 0

    var count: Int { open.count }

    subscript(id: Int64) -> Cursor? { open[id] }

    /// Adds the cursor, unless it is open already.
    mutating func keep(_ cursor: Cursor, bytesMax: Int) throws(SearchError) {
        guard open[cursor.id] !== cursor else { return }
        guard open.count < Self.countMax, open[cursor.id] == nil,
            byteCount + cursor.byteCount <= bytesMax
        else {
            throw SearchError("Too many cursors are open on this node, or their rows are too large")
        }
        open[cursor.id] = cursor
        measure(cursor)
    }

    /// Call it when a cursor's size has changed. It need not be open.
    mutating func measure(_ cursor: Cursor) {
        guard open[cursor.id] === cursor else { return }
        let bytes = cursor.byteCount
        byteCount += bytes - exchange(&cursor.countedBytes, with: bytes)
    }

    mutating func remove(_ cursor: Cursor) {
        guard open[cursor.id] === cursor else { return }
        open[cursor.id] = nil
        byteCount -= cursor.countedBytes
    }

    mutating func expire(now: Instant) {
        guard !open.isEmpty, now >= sweepAt else { return }
        sweepAt = now + .milliseconds(100)
        for cursor in open.values
        where now - cursor.usedAt > .milliseconds(cursor.options?.idleMilliseconds ?? 0) {
            remove(cursor)
        }
    }
}

extension SearchError {
    static let cursorNotFound = SearchError(reply: "Cursor not found")
}

extension Invocation {
    /// `FT.CURSOR READ index id [COUNT n]` and `FT.CURSOR DEL index id`.
    func cursorJob(_ context: borrowing NodeContext) throws(SearchError) -> any Job {
        var words = ArgumentReader(arguments[3...])
        let id = Int64(try words.integer(for: "the cursor id"))
        guard let cursor = service.cursors[id], cursor.user == caller.name else {
            throw command == .readCursor
                ? .cursorNotFound : SearchError(reply: "Cursor does not exist")
        }
        guard command == .readCursor else {
            service.cursors.remove(cursor)
            return SingleStep(.reply { $0.ok() })
        }
        try authorize(cursor.entry.definition, context)
        try cursor.options?.read(from: &words)
        if let word = words.next() { throw ArgumentReader.unknown(word) }
        return AggregateJob(self, cursor)
    }
}
