internal import Aggregation
internal import Bytes
internal import CommandTasks
internal import NodeCore
internal import RESP
internal import Search

/// An aggregation in progress. With `WITHCURSOR` it outlives its command, and each `FT.CURSOR READ` continues it.
final class Cursor {
    let id: Int64
    let entry: IndexCatalog.Entry
    let user: [UInt8]
    let timeout: Int64
    /// Nil if all rows are returned at once.
    var options: AggregateRequest.CursorOptions?
    var usedAt: Instant
    /// The `Invocation.seed` of the command that may continue it.
    var reader: UInt64
    /// The `byteCount` that `Cursors` has counted.
    var countedBytes = 0
    fileprivate var pipeline: Pipeline
    fileprivate var retrieval: Retrieval
    fileprivate var isRetrieved = false
    /// About the memory of the query and its compiled steps.
    private let requestBytes: Int

    init(_ invocation: Invocation, _ entry: IndexCatalog.Entry, _ context: borrowing NodeContext)
        throws(SearchError)
    {
        let request = try AggregateRequest(invocation.arguments[2...])
        // JavaScript clients keep the id in a double.
        id = Int64(invocation.seed >> 12 | 1)
        self.entry = entry
        (user, timeout, options) = (invocation.caller.name, request.timeout, request.cursor)
        (usedAt, reader) = (context.now.boot, invocation.seed)
        pipeline = try Pipeline(request, entry.definition, seed: invocation.seed)
        retrieval = Retrieval(pipeline.selection, pipeline.ranking, index: entry.id)
        retrieval.isOrdered = pipeline.isStreaming
        requestBytes = invocation.arguments.reduce(request.expressionBytes) { $0 + $1.count + 100 }
    }

    var byteCount: Int { requestBytes + retrieval.byteCount + pipeline.byteCount }

    /// Returns nil once the result is complete, or has more rows than the next reply takes.
    fileprivate func advance(isRoundOver: Bool, _ context: borrowing NodeContext)
        throws(SearchError) -> JobStep?
    {
        if !isRetrieved {
            // Backpressure: the next slices are requested only when the last ones are used up.
            pipeline.add(retrieval.takeRows())
            guard try pipeline.run() else { return .yield }
            if !pipeline.isSatisfied {
                if pipeline.result.count > options?.count ?? .max { return nil }
                if let step = try retrieval.next(
                    isRoundOver: isRoundOver, isCheapToLoad: context.isCheapToLoad)
                {
                    return step
                }
            }
            isRetrieved = true
            pipeline.add(retrieval.takeRows())
            pipeline.endInput()
        }
        return try pipeline.run() ? nil : .yield
    }
}

/// `FT.AGGREGATE` and `FT.CURSOR READ`.
///
/// Aggregations run on the client's node, so groups keep no state for clients. Reducing within the groups would send less data,
/// but no client library runs aggregations that are large enough to need it.
final class AggregateJob: Job {
    private let cursor: Cursor
    private let invocation: Invocation

    init(_ invocation: Invocation, _ cursor: Cursor) {
        self.invocation = invocation
        self.cursor = cursor
        cursor.reader = invocation.seed
        cursor.retrieval.needsRound = invocation.command == .readCursor
    }

    var entry: IndexCatalog.Entry? { cursor.entry }
    var timeout: Int64 { cursor.timeout }
    var byteCount: Int { cursor.byteCount }

    func take(_ slice: SliceReply) {
        guard cursor.reader == invocation.seed else { return }
        cursor.retrieval.take(slice)
        invocation.service.cursors.measure(cursor)
    }

    func next(isRoundOver: Bool, _ context: borrowing NodeContext) throws(SearchError) -> JobStep {
        let service = invocation.service
        guard cursor.reader == invocation.seed else {
            throw SearchError("Another client has read the cursor meanwhile")
        }
        if invocation.command == .readCursor, service.cursors[cursor.id] !== cursor {
            throw .cursorNotFound
        }
        cursor.usedAt = context.now.boot
        let count = cursor.options?.count ?? .max
        do throws(SearchError) {
            let step = try cursor.advance(isRoundOver: isRoundOver, context)
            service.cursors.measure(cursor)
            guard cursor.byteCount <= context.queryBytesMax else { throw .tooLarge }
            if let step { return step }
            if cursor.pipeline.result.count > count {
                try service.cursors.keep(cursor, bytesMax: context.queryBytesMax)
            }
        } catch {
            // A row may have been lost.
            service.cursors.remove(cursor)
            throw error
        }
        return .reply { [cursor] reply in
            if cursor.options != nil { reply.array(2) }
            reply.results(
                count: min(count, cursor.pipeline.result.count),
                total: cursor.pipeline.result.total, parts: 1
            ) {
                $0.label("extra_attributes")
                cursor.pipeline.result.writeNext(to: &$0)
            }
            guard cursor.options != nil else { return }
            let hasMore = cursor.pipeline.result.count > 0
            reply.integer(hasMore ? cursor.id : 0)
            if hasMore { service.cursors.measure(cursor) } else { service.cursors.remove(cursor) }
        }
    }
}
