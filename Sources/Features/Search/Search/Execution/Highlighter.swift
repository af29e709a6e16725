internal import Bytes

/// One `HIGHLIGHT` option of `FT.SEARCH`.
public struct Highlight {
    /// Names of attributes; empty for all.
    var fields: [[UInt8]] = []
    var (open, close) = (Array("<b>".utf8), Array("</b>".utf8))

    /// Reads `[FIELDS count name ...] [TAGS open close]`.
    public init(from words: inout ArgumentReader) throws(SearchError) {
        if words.take("FIELDS") { fields = Array(try words.list(for: "FIELDS")) }
        if words.take("TAGS") {
            (open, close) = (try words.string(for: "TAGS"), try words.string(for: "TAGS"))
        }
    }

    var encoded: [[UInt8]] { [open, close] + fields }

    init(decoding strings: [[UInt8]]) throws(DecodeError) {
        guard strings.count >= 2 else { throw .invalid("highlight") }
        (open, close, fields) = (strings[0], strings[1], Array(strings[2...]))
    }
}

/// Puts tags around the words by which a document matches a query.
///
/// Only the clauses that match the document count, so `a | (b c)` does not mark `b` in a document without `c`. As in Redis, a word
/// that counts is marked in every TEXT field.
struct Highlighter {
    /// What a query matches in one segment.
    private struct Matches {
        /// By leaf: the documents to whose match it contributes.
        var documents: [DocumentSet]
        /// By term: the leaves that match it.
        var leaves: [Int: [Int]] = [:]
    }

    /// By the start of their segments.
    private var matches: [UInt64: Matches] = [:]
    /// The option for each TEXT attribute that has one; nil until it is needed.
    private var options: [[UInt8]: (highlight: Highlight, isStemmed: Bool)]?

    /// Marks the values that are texts, and the fields of a hash.
    mutating func mark(
        _ content: inout Row.Content, of document: Int, in segment: Segment, _ plan: Plan,
        _ reader: inout FieldReader, _ work: inout Work
    ) throws(SearchError) {
        let options = self.options ?? Self.options(of: plan)
        self.options = options
        let own =
            if let known = matches[segment.range.lowerBound] { known } else {
                try Self.matches(in: segment, plan, &work)
            }
        matches[segment.range.lowerBound] = own

        func isMatch(_ term: Int, _ work: inout Work) throws(SearchError) -> Bool {
            let leaves = own.leaves[term] ?? []
            try work.charge(40 + 5 * leaves.count)
            return leaves.contains { own.documents[$0].contains(document) }
        }
        func marked(
            _ text: [UInt8], of identifier: [UInt8], _ reader: inout FieldReader, _ work: inout Work
        )
            throws(SearchError) -> [UInt8]
        {
            guard let (highlight, isStemmed) = options[identifier] else { return text }
            try work.charge(10 * text.count)
            var term = ByteBuffer()
            var (result, at, copied) = ([UInt8](), 0, 0)
            while Tokenizer.skipSeparators(in: text.span, &at) {
                let start = at
                TermSpace.word.begin(&term)
                Tokenizer.appendWord(in: text.span, &at, to: &term)
                try work.charge(60)
                guard
                    let word = segment.terms.find(
                        term.readable, hash: plan.seed.hash(term.readable))
                else { continue }
                if try !isMatch(word, &work) {
                    guard isStemmed, try isMatch(Int(segment.links[word].stem), &work) else {
                        continue
                    }
                }
                let added = highlight.open.count + highlight.close.count
                // The text grows in fresh memory, and is copied again on its way to the client.
                try work.charge(20 * added)
                try reader.count(added, &work)
                result += text[copied..<start]
                result += highlight.open
                result += text[start..<at]
                result += highlight.close
                copied = at
            }
            return result + text[copied...]
        }

        for (at, source) in plan.sources.enumerated() {
            guard case .stored(let field) = source, case .text(let text) = content.values[at] else {
                continue
            }
            content.values[at] = .text(try marked(text, of: field.identifier, &reader, &work))
        }
        guard !plan.definition.isJSON else { return }
        for at in stride(from: 1, to: content.fields.count, by: 2) {
            content.fields[at] = try marked(
                content.fields[at], of: content.fields[at - 1], &reader, &work)
        }
    }

    /// By identifier. An option that names a field takes precedence over one for all fields, and a later one over an earlier.
    private static func options(of plan: Plan) -> [[UInt8]: (highlight: Highlight, isStemmed: Bool)]
    {
        var named: [[UInt8]: Highlight] = [:]
        for highlight in plan.selection.highlights {
            for name in highlight.fields { named[name] = highlight }
        }
        let general = plan.selection.highlights.last { $0.fields.isEmpty }
        var options: [[UInt8]: (highlight: Highlight, isStemmed: Bool)] = [:]
        for attribute in plan.definition.attributes where attribute.isIndexed {
            guard case .text = attribute.kind, let highlight = named[attribute.name] ?? general
            else { continue }
            options[attribute.identifier] = (highlight, attribute.isStemmed)
        }
        return options
    }

    private static func matches(in segment: Segment, _ plan: Plan, _ work: inout Work)
        throws(SearchError) -> Matches
    {
        var result = Matches(documents: plan.leaves.map { _ in DocumentSet() })
        let matcher = Matcher(plan: plan, segment: segment, computesScores: false)

        // Only those of the documents that match the clause are ever looked up.
        func visit(_ clause: Clause, _ documents: DocumentSet, _ work: inout Work)
            throws(SearchError)
        {
            guard !documents.isEmpty else { return }
            switch clause {
            case .text(let leaf):
                result.documents[leaf] = documents
                var count = 0
                try plan.leaves[leaf].pattern?.forEachMatch(in: segment.terms, &work) {
                    result.leaves[$0, default: []].append(leaf)
                    count += 1
                }
                try work.charge(150 * count)
            case .and(let clauses, _): for each in clauses { try visit(each, documents, &work) }
            case .weighted(let each, _): try visit(each, documents, &work)
            case .optional(let each): try visit(.or([each]), documents, &work)
            case .or(let clauses):
                for each in clauses {
                    try visit(each, try matcher.evaluate(each, among: documents, &work).set, &work)
                }
            default: break
            }
        }
        try visit(plan.root, segment.live, &work)
        return result
    }
}
