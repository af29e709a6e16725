internal import Bytes
internal import NodeCore
internal import RESP
internal import Search
internal import Slots
internal import Store

/// `FT.INFO`. The metrics are the sums over the groups' leaders.
final class InfoJob: Job {
    /// How long it waits for an index to become ready. Scripts expect that a small one is as soon as it is created.
    private static let buildTime = Interval.milliseconds(200)

    var entry: IndexCatalog.Entry? { index }
    private let index: IndexCatalog.Entry
    private let aliases: [[UInt8]]
    private let service: SearchService
    private var status: IndexStatus?
    private var startedAt: Instant?

    init(_ index: IndexCatalog.Entry, aliases: [[UInt8]], _ service: SearchService) {
        self.index = index
        self.aliases = aliases
        self.service = service
    }

    func take(_ slice: SliceReply) { status?.add(slice.status) }

    func next(isRoundOver: Bool, _ context: borrowing NodeContext) -> JobStep {
        guard isRoundOver else { return .proceed }
        let since = startedAt ?? context.now.boot
        startedAt = since
        guard let status = status.take() else {
            status = IndexStatus()
            return .begin(Round(.status, of: index.id, nil))
        }
        guard status.isReady || context.now.boot - since >= Self.buildTime else { return .pause }
        let report = Report.map(report(status))
        return .reply { report.write(to: &$0) }
    }

    private func report(_ status: IndexStatus) -> [(String, Report)] {
        let definition = index.definition
        let scanned = 1 - Double(status.unscanned) / Double(SlotRange.all.positions.count)
        func megabytes(_ bytes: Int) -> Report { .fraction(Double(bytes) / 1_048_576) }
        var fields: [(String, Report)] = [
            ("index_name", .text(index.name)),
            ("index_options", .list(definition.hints.map(Report.word))),
            ("index_definition", .map(Self.options(of: definition))),
            ("attributes", .list(definition.attributes.map(Self.describe))),
            ("num_docs", .integer(status.documents)),
            ("max_doc_id", .integer(status.documents)),
            ("num_terms", .integer(status.terms)),
            ("num_records", .integer(status.postings)),
            ("inverted_sz_mb", megabytes(status.bytes - status.vectorBytes)),
            ("vector_index_sz_mb", megabytes(status.vectorBytes)),
            ("total_index_memory_sz_mb", megabytes(status.bytes)),
            ("hash_indexing_failures", .integer(status.failures)),
            ("indexing", .integer(status.isReady ? 0 : 1)),
            ("percent_indexed", .fraction(status.isReady ? 1 : min(scanned, 0.9999))),
            ("vector_search", .word("exact")),
            ("aliases", .list(aliases.map(Report.text))),
            ("create_arguments", .list(definition.arguments.map(Report.text))),
            ("cursor_stats", .map([("global_total", .integer(service.cursorCount))])),
        ]
        if let stopwords = definition.declaredStopwords {
            fields.append(("stopwords_list", .list(stopwords.map(Report.text))))
        }
        let failure = status.lastFailure.map(Report.text)
        let errors: [(String, Report)] = [
            ("indexing failures", .integer(status.failures)),
            ("last indexing error", failure.last ?? .word("N/A")),
            ("last indexing error key", failure.first ?? .word("N/A")),
        ]
        return fields + [("Index Errors", .map(errors))]
    }

    private static func options(of definition: IndexDefinition) -> [(String, Report)] {
        var options: [(String, Report)] = [
            ("key_type", .word(definition.isJSON ? "JSON" : "HASH")),
            ("prefixes", .list(definition.prefixes.map(Report.text))),
        ]
        if let filter = definition.filter { options.append(("filter", .text(filter.text))) }
        if definition.language != .english {
            options.append(("default_language", .word(definition.language.rawValue)))
        }
        options.append(("default_score", .fraction(definition.score)))
        if let field = definition.scoreField { options.append(("score_field", .text(field))) }
        return options
    }

    private static func describe(_ attribute: Attribute) -> Report {
        var fields: [(String, Report)] = [
            ("identifier", .text(attribute.identifier)), ("attribute", .text(attribute.name)),
            ("type", .word(attribute.typeName)),
        ]
        switch attribute.kind {
        case .text(let weight, _): fields.append(("WEIGHT", .fraction(weight)))
        case .tag(let separator, _):
            fields.append(("SEPARATOR", .text(separator.map { [$0] } ?? [])))
        case .vector(let space):
            fields += [
                ("algorithm", .word(space.algorithm)), ("data_type", .word(space.element.rawValue)),
                ("dim", .integer(space.dimensions)),
                ("distance_metric", .word(space.metric.rawValue)),
            ]
            guard space.algorithm == "HNSW" else { break }
            fields += [
                ("M", .integer(space.neighbors)), ("ef_construction", .integer(space.candidates)),
            ]
        case .numeric, .geo: break
        }
        let flags = [
            ("CASESENSITIVE", attribute.isCaseSensitive), ("SORTABLE", attribute.isSortable),
            ("UNF", attribute.keepsCase),
            ("NOSTEM", attribute.typeName == "TEXT" && !attribute.isStemmed),
            ("NOINDEX", !attribute.isIndexed),
            ("WITHSUFFIXTRIE", attribute.hasSuffixTrie), ("INDEXEMPTY", attribute.indexesEmpty),
            ("INDEXMISSING", attribute.indexesMissing),
        ]
        return .flagged(fields, flags: flags.filter(\.1).map { .word($0.0) })
    }
}

/// A part of the reply to `FT.INFO`.
private enum Report {
    case word(String)
    case text([UInt8])
    case integer(Int)
    case fraction(Double)
    case list([Report])
    case map([(String, Report)])
    /// In RESP2 the flags follow the pairs. In RESP3 they are one more entry.
    case flagged([(String, Report)], flags: [Report])

    func write(to reply: inout ReplyWriter) {
        switch self {
        case .word(let word): reply.bulk(word)
        case .text(let text): reply.bulk(text.span)
        case .integer(let number): reply.integer(Int64(number))
        case .fraction(let number): reply.double(number)
        case .list(let elements):
            reply.array(elements.count)
            for element in elements { element.write(to: &reply) }
        case .map(let fields):
            reply.map(fields.count)
            for (name, value) in fields {
                reply.bulk(name)
                value.write(to: &reply)
            }
        case .flagged(let fields, let flags) where reply.version == .three:
            Report.map(fields + [("flags", .list(flags))]).write(to: &reply)
        case .flagged(let fields, let flags):
            Report.list(fields.flatMap { [.word($0), $1] } + flags).write(to: &reply)
        }
    }
}
