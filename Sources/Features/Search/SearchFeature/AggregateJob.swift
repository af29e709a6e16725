internal import Aggregation
internal import Bytes
internal import CommandTasks
internal import NodeCore
internal import RESP
internal import Search

/// `FT.AGGREGATE`. With a cursor, too, the whole result is computed first, so later writes do not affect it.
final class AggregateJob: Job {
    let entry: IndexCatalog.Entry?
    private let invocation: Invocation
    private let request: AggregateRequest
    private let definition: IndexDefinition
    private var pipeline: Pipeline
    private var retrieval: Retrieval
    private var isRetrieved = false

    init(_ invocation: Invocation, _ entry: IndexCatalog.Entry) throws(SearchError) {
        self.entry = entry
        self.invocation = invocation
        definition = entry.definition
        request = try AggregateRequest(invocation.arguments[2...])
        pipeline = try Pipeline(request, entry.definition, seed: invocation.seed)
        retrieval = try Retrieval(pipeline.selection, entry)
    }

    var timeout: Int64 { request.timeout }
    var byteCount: Int { retrieval.byteCount + pipeline.byteCount }

    func take(_ slice: SliceReply) { retrieval.take(slice) }

    func next(isRoundOver: Bool, _ context: borrowing NodeContext) throws(SearchError) -> JobStep {
        if !isRetrieved {
            // Backpressure: the next slices are requested only when the last ones are used up.
            pipeline.add(retrieval.takeRows())
            guard try pipeline.run() else { return .yield }
            if let step = try retrieval.next(
                isRoundOver: isRoundOver, isCheapToLoad: context.isCheapToLoad)
            {
                return step
            }
            isRetrieved = true
            pipeline.add(retrieval.takeRows())
            pipeline.endInput()
        }
        guard try pipeline.run() else { return .yield }
        var result = pipeline.result
        guard result.byteCount <= context.queryBytesMax else { throw .tooLarge }
        guard let options = request.cursor else {
            return .reply { $0.results(from: &result, count: .max) }
        }
        let cursor = Cursor(
            result, options, definition, user: invocation.caller.name, now: context.now.boot)
        let service = invocation.service
        // JavaScript clients keep the id in a double.
        let id = Int64(invocation.seed >> 12 | 1)
        if result.count > options.count {
            try service.cursors.add(cursor, as: id, bytesMax: context.queryBytesMax)
        }
        return .reply { service.cursors.read(cursor, id: id, into: &$0) }
    }
}

extension ReplyWriter {
    /// Writes at most `count` of the rows that are left.
    mutating func results(from result: inout AggregateResult, count: Int) {
        results(count: min(count, result.count), total: result.total, parts: 1) {
            $0.label("extra_attributes")
            result.writeNext(to: &$0)
        }
    }
}
