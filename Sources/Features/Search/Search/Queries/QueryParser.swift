internal import Bytes

/// Parses the query language by recursive descent. `docs/search-queries.md` describes it.
///
///     query        = expression [ "=>" "[" KNN ... "]" [attributes] ]
///     expression   = conjunction { "|" conjunction }       in dialect 1, "|" binds tighter than a conjunction
///     conjunction  = unary { unary }
///     unary        = "-" unary | "~" unary | primary [attributes]
///     primary      = "(" expression ")" | "*" | "@" field ... | ismissing "(" "@" field ")" | phrase | word
///
/// In dialect 1, a run of words is one primary. A result of nil stands for stopwords outside quotes, which are left out.
struct QueryParser {
    let definition: IndexDefinition
    let selection: Selection
    /// The number of negations around the current clause.
    private var negations = 0
    let seed: SipHash
    var scanner = QueryScanner([], parameters: nil)
    private(set) var dialect = 1
    private(set) var leaves: [TextLeaf] = []
    /// The distances that rows can have, with their names.
    var distances: [(name: [UInt8], query: VectorQuery)] = []
    var nearest: (query: VectorQuery, count: Int)?
    /// The TEXT fields that words must be in, by attribute; nil for all.
    var scope: [Bool]?
    /// The values within `{...}` so far.
    var tagCount = 0
    private let parameters: [[UInt8]: [UInt8]]
    private var stemmer: Stemmer?
    private var (depth, clauseCount) = (0, 0)

    init(_ selection: Selection, _ definition: IndexDefinition, seed: SipHash) throws(SearchError) {
        self.definition = definition
        self.selection = selection
        self.seed = seed
        parameters = try selection.parameterTable()
        guard !selection.fields.isEmpty else { return }
        let names = Set(selection.fields)
        scope = definition.attributes.map { names.contains($0.name) }
    }

    /// Parses a whole query.
    mutating func parse(_ text: [UInt8], dialect: Int) throws(SearchError) -> Clause {
        scanner = QueryScanner(text, parameters: dialect > 1 ? parameters : nil)
        self.dialect = dialect
        scanner.skipSeparators()
        guard !scanner.isAtEnd else { return .nothing }
        let clause = try expression()
        if dialect > 1, scanner.take("=>") { try parseNearest() }
        scanner.skipBlanks()
        guard scanner.isAtEnd else { throw scanner.syntaxError }
        return clause ?? .nothing
    }

    // MARK: Operators

    private mutating func expression() throws(SearchError) -> Clause? {
        dialect == 1 ? try conjunction() : try disjunction()
    }

    private mutating func disjunction() throws(SearchError) -> Clause? {
        var clauses: [Clause] = []
        repeat {
            if let clause = dialect == 1 ? try unary() : try conjunction() {
                clauses.append(clause)
            }
            scanner.skipSeparators()
        } while scanner.take("|")
        return clauses.count > 1 ? .or(clauses) : clauses.first
    }

    private mutating func conjunction() throws(SearchError) -> Clause? {
        var clauses: [Clause] = []
        repeat {
            if let clause = dialect == 1 ? try disjunction() : try unary() {
                clauses.append(clause)
            }
            scanner.skipSeparators()
        } while !scanner.isAtEnd && !scanner.isAt(anyOf: ")|") && !scanner.isAt("=>")
        return .conjunction(clauses, slop: selection.slop, isInOrder: selection.isInOrder)
    }

    mutating func unary() throws(SearchError) -> Clause? {
        depth += 1
        defer { depth -= 1 }
        guard depth <= SearchLimits.depthMax else {
            throw SearchError("The query is nested too deeply")
        }
        try countClause()
        scanner.skipSeparators()
        if scanner.take("-") {
            negations += 1
            defer { negations -= 1 }
            return try unary().map(Clause.not)
        }
        if scanner.take("~") { return try unary().map(Clause.optional) }
        let clause = try primary()
        return try applyingAttributes(to: clause)
    }

    private mutating func countClause() throws(SearchError) {
        clauseCount += 1
        guard clauseCount <= SearchLimits.clausesMax else {
            throw SearchError("The query has more than \(SearchLimits.clausesMax) clauses")
        }
    }

    private mutating func primary() throws(SearchError) -> Clause? {
        if scanner.take("(") {
            let clause = try expression()
            try scanner.expect(")")
            return clause
        }
        if scanner.take("@") { return try field() }
        if dialect > 1, scanner.take("ismissing(") { return try missing() }
        if scanner.isAtQuote { return try phrase() }
        if scanner.isAt("%") { throw .unsupported("Fuzzy matching") }
        if dialect > 1, scanner.isAt("w'") { throw .unsupported("Wildcard matching with w'...'") }
        var clauses: [Clause] = []
        repeat {
            if let clause = try word() { clauses.append(clause) }
            scanner.skipSeparators()
        } while dialect == 1 && scanner.isAtWord
        return .conjunction(clauses, slop: selection.slop, isInOrder: selection.isInOrder)
    }

    // MARK: Text

    /// The clause for a value that the index cannot find because of a stopword. Its negation would match the very documents
    /// that it is meant to exclude.
    private func unsearchable() throws(SearchError) -> Clause {
        guard negations == 0 else {
            throw SearchError(
                "A negated value begins or ends with a stopword; use a TAG field or STOPWORDS 0")
        }
        return .nothing
    }

    /// A word, a pattern or `*`.
    private mutating func word() throws(SearchError) -> Clause? {
        let hasStarBefore = scanner.takeAdjacent("*")
        let isLiteral = scanner.isAtWord
        guard
            let word = isLiteral
                ? scanner.word() : try scanner.parameter().map(Tokenizer.lowercased)
        else {
            guard hasStarBefore else { throw scanner.syntaxError }
            return .all
        }
        let hasStarAfter = scanner.takeAdjacent("*")
        if hasStarBefore || hasStarAfter {
            let kind = TermPattern.Kind(hasStarBefore: hasStarBefore, hasStarAfter: hasStarAfter)
            return try leaf(TermPattern(kind, word, in: .word, seed))
        }
        if word.isEmpty { return try emptyText() }
        if isStopword(word) { return isLiteral ? nil : try unsearchable() }
        let own = try leaf(TermPattern(.exact, word, in: .word, seed))
        guard !selection.isVerbatim, isAnyFieldStemmed else { return own }
        let stemmer = stemmer ?? Stemmer(selection.language ?? definition.language)
        self.stemmer = stemmer
        // Always three leaves, so that nodes whose stemmers disagree still number them alike.
        let stem = stemmer.stem(of: word.span)
        return .or([
            own, addLeaf(TermPattern(.exact, stem ?? word, in: .stem, seed)),
            addLeaf(stem.map { TermPattern(.exact, $0, in: .word, seed) }),
        ])
    }

    private var isAnyFieldStemmed: Bool {
        definition.attributes.indices.contains {
            if case .text(_, true) = definition.attributes[$0].kind {
                scope?[$0] ?? true
            } else {
                false
            }
        }
    }

    private mutating func phrase() throws(SearchError) -> Clause? {
        let text = try scanner.quoted()
        if text.isEmpty { return try emptyText() }
        var (clauses, at) = ([Clause](), 0)
        var hasStopwordAt = (start: false, end: false)
        while Tokenizer.skipSeparators(in: text.span, &at) {
            var bytes = ByteBuffer()
            Tokenizer.appendWord(in: text.span, &at, to: &bytes)
            let word = bytes.copyBytes()
            hasStopwordAt.end = isStopword(word)
            if !hasStopwordAt.end {
                clauses.append(try leaf(TermPattern(.exact, word, in: .word, seed)))
            } else if clauses.isEmpty {
                hasStopwordAt.start = true
            }
        }
        // No document has a stopword in its index. Leaving it out would widen the phrase, so that "IT support" found "HR support",
        // or drop the whole condition.
        if clauses.isEmpty || hasStopwordAt.start || hasStopwordAt.end { return try unsearchable() }
        return .conjunction(clauses, slop: 0, isInOrder: true)
    }

    private mutating func emptyText() throws(SearchError) -> Clause {
        guard
            scope.map({ zip($0, definition.attributes).contains { $0 && $1.indexesEmpty } }) ?? true
        else { throw Self.emptyError }
        return try leaf(TermPattern(.exact, [], in: .word, seed))
    }

    static let emptyError = SearchError(
        "Use `INDEXEMPTY` in field creation in order to index and query for empty strings")

    private func isStopword(_ word: [UInt8]) -> Bool {
        !selection.keepsStopwords && definition.stopwords.contains(word)
    }

    private mutating func leaf(_ pattern: TermPattern) throws(SearchError) -> Clause {
        guard leaves.count < 3 * SearchLimits.clausesMax else {
            throw SearchError("The query has too many words")
        }
        return addLeaf(pattern)
    }

    private mutating func addLeaf(_ pattern: TermPattern?) -> Clause {
        leaves.append(TextLeaf(pattern: pattern, attributes: scope))
        return .text(leaves.count - 1)
    }
}

extension TermPattern.Kind {
    init(hasStarBefore: Bool, hasStarAfter: Bool) {
        self = hasStarBefore ? (hasStarAfter ? .infix : .suffix) : (hasStarAfter ? .prefix : .exact)
    }
}
