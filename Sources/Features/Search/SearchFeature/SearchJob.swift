internal import Cluster
internal import NodeCore
internal import RESP
internal import Search

/// `FT.SEARCH`
final class SearchJob: Job {
    let entry: IndexCatalog.Entry?
    private let request: SearchRequest
    private var retrieval: Retrieval

    init(_ request: SearchRequest, _ entry: IndexCatalog.Entry) throws(SearchError) {
        self.entry = entry
        self.request = request
        let ranking = try Plan(request.selection, entry.definition).ranking
        retrieval = Retrieval(request.selection, ranking, index: entry.id, offset: request.offset)
    }

    var timeout: Int64 { request.timeout }
    var byteCount: Int { retrieval.byteCount }

    func take(_ slice: SliceReply) { retrieval.take(slice) }

    func next(isRoundOver: Bool, _ context: borrowing NodeContext) throws(SearchError) -> JobStep {
        if let step = try retrieval.next(
            isRoundOver: isRoundOver, isCheapToLoad: context.isCheapToLoad)
        {
            return step
        }
        let (bytes, rows, total) = (byteCount, retrieval.takeRows(), retrieval.total)
        // The reply repeats the names in each row.
        let nameBytes = request.names.reduce(0) { $0 + $1.count }
        guard bytes + rows.count * nameBytes <= context.queryBytesMax else { throw .tooLarge }
        let sortKey: KeyPath<Row, Value> = retrieval.ranking.isNearest ? \.sortKey : \.rank
        return .reply { [request] in request.write(rows, total: total, sortKey: sortKey, to: &$0) }
    }
}

extension NodeContext {
    /// See `Retrieval.next`.
    var isCheapToLoad: Bool { map?.keyGroups.count == 1 && tier == nil }
}

extension SearchRequest {
    fileprivate func write(
        _ rows: [Row], total: Int, sortKey: KeyPath<Row, Value>, to reply: inout ReplyWriter
    ) {
        let parts =
            1 + [selection.wantsScores, withPayloads, withSortKeys, hasContent].count { $0 }
        let names: [[UInt8]?] = names
        var rest = rows[...]
        reply.results(count: rows.count, total: total, parts: parts) { reply in
            let row = rest.removeFirst()
            reply.label("id")
            reply.bulk(row.key.span)
            if selection.wantsScores {
                reply.label("score")
                reply.double(row.score)
            }
            if withPayloads {
                reply.label("payload")
                reply.null()
            }
            if withSortKeys {
                reply.label("sortkey")
                writeSortKey(row[keyPath: sortKey], to: &reply)
            }
            if hasContent {
                reply.label("extra_attributes")
                (row.content ?? Row.Content()).write(naming: names, to: &reply)
            }
        }
    }

    private func writeSortKey(_ key: Value, to reply: inout ReplyWriter) {
        guard selection.sortBy != nil, let text = key.text else { return reply.null() }
        let marked = if case .text = key { "$".utf8 + text } else { "#".utf8 + text }
        reply.bulk(marked.span)
    }
}

extension ReplyWriter {
    /// Writes the reply to `FT.SEARCH` or `FT.AGGREGATE`.
    ///
    /// - Parameters:
    ///   - parts: the values of each row.
    ///   - writeRow: writes them, each behind its `label`.
    mutating func results(
        count: Int, total: Int, parts: Int, _ writeRow: (inout ReplyWriter) -> Void
    ) {
        guard version == .three else {
            array(1 + count * parts)
            integer(Int64(total))
            for _ in 0..<count { writeRow(&self) }
            return
        }
        map(5)
        simple("attributes")
        emptyArray()
        simple("format")
        simple("STRING")
        simple("results")
        array(count)
        for _ in 0..<count {
            map(parts + 1)
            writeRow(&self)
            simple("values")
            emptyArray()
        }
        simple("total_results")
        integer(Int64(total))
        simple("warning")
        emptyArray()
    }

    /// The name of a row's value, which only RESP3 has.
    mutating func label(_ name: StaticString) {
        if version == .three { simple(name) }
    }
}
