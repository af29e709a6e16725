internal import Bytes

// Words, phrases and patterns.
extension QueryParser {
    static let emptyError = SearchError(
        "Use `INDEXEMPTY` in field creation in order to index and query for empty strings")

    /// The words in a row of dialect 1. As in Redis, a stopword ends them unless it follows at least two, and a number if it does.
    mutating func run() throws(SearchError) -> [Clause] {
        var clauses: [Clause] = []
        repeat {
            let start = scanner.at
            let word = Tokenizer.lowercased(scanner.term())
            if !isStopword(word) {
                clauses.append(try stemmed(word))
            } else if clauses.count < 2 {
                if !clauses.isEmpty { scanner.at = start }
                break
            }
            scanner.skipSeparators()
            if clauses.count >= 2, scanner.numberEnd != nil { break }
        } while scanner.isAtTerm && !scanner.isAtPrefix
        return clauses
    }

    /// A word, a phrase, a parameter, a pattern with stars, or `*`.
    mutating func text() throws(SearchError) -> Clause? {
        let hasStarBefore = scanner.takeAdjacent("*")
        let isLiteral = scanner.isAtTerm
        guard let (given, quoted) = try nextWord() else {
            guard hasStarBefore else { throw scanner.syntaxError }
            return .all
        }
        let word = Tokenizer.lowercased(given)
        let kind = TermPattern.Kind(
            hasStarBefore: hasStarBefore, hasStarAfter: scanner.takeAdjacent("*"))
        if kind != .exact { return try leaf(TermPattern(kind, word, in: .word, seed)) }
        if word.isEmpty { return try emptyText() }
        if let quoted { return try phrase(quoted) }
        if isStopword(word) { return isLiteral ? nil : try unsearchable() }
        return try stemmed(word)
    }

    /// Reads a quotation, a term or a parameter. `word` has no escapes; `quoted` is a quotation as it was written.
    private mutating func nextWord() throws(SearchError) -> (word: [UInt8], quoted: [UInt8]?)? {
        guard scanner.isAtQuote else { return try termOrParameter().map { ($0, nil) } }
        let quoted = try scanner.quoted()
        return (QueryScanner.unescaped(quoted), quoted)
    }

    /// Without escapes; nil if neither comes next.
    mutating func termOrParameter() throws(SearchError) -> [UInt8]? {
        scanner.isAtTerm ? scanner.term() : try scanner.parameter().map(QueryScanner.unescaped)
    }

    /// `%word%`, with up to three signs on each side.
    mutating func fuzzy() throws(SearchError) -> Clause {
        var distance = 0
        while distance < 3, scanner.take("%") { distance += 1 }
        scanner.skipBlanks()
        guard let word = try nextWord()?.word else { throw scanner.syntaxError }
        for _ in 0..<distance { try scanner.expect("%") }
        return try leaf(
            TermPattern(.fuzzy(distance: distance), Tokenizer.lowercased(word), in: .word, seed))
    }

    /// `w'pattern'` or `w'$parameter'`.
    mutating func wildcard(in space: TermSpace, keepsCase: Bool) throws(SearchError) -> TermPattern
    {
        scanner.at += 1
        var text: [UInt8]
        if scanner.isAt("'$") {
            scanner.at += 1
            text = try scanner.parameter() ?? []
            try scanner.expect("'")
        } else {
            text = try scanner.quoted()
        }
        if !keepsCase { text = Tokenizer.lowercased(text) }
        return TermPattern(.wildcard, text, in: space, seed)
    }

    /// The clause for a value that the index cannot find because of a stopword. Its negation would match the very documents
    /// that it is meant to exclude.
    private func unsearchable() throws(SearchError) -> Clause {
        guard negations == 0 else {
            throw SearchError(
                "A negated value begins or ends with a stopword; use a TAG field or STOPWORDS 0")
        }
        return .nothing
    }

    private mutating func stemmed(_ word: [UInt8]) throws(SearchError) -> Clause {
        let own = try leaf(TermPattern(.exact, word, in: .word, seed))
        guard !selection.isVerbatim, isAnyFieldStemmed else { return own }
        let stemmer = stemmer ?? Stemmer(selection.language ?? definition.language)
        self.stemmer = stemmer
        // Always three leaves, so that nodes whose stemmers disagree still number them alike.
        let stem = stemmer.stem(of: word.span)
        return .or([
            own, addLeaf(TermPattern(.exact, stem ?? word, in: .stem, seed), isExpansion: true),
            addLeaf(stem.map { TermPattern(.exact, $0, in: .word, seed) }, isExpansion: true),
        ])
    }

    private var isAnyFieldStemmed: Bool {
        definition.attributes.indices.contains {
            definition.attributes[$0].isStemmed && scope?[$0] ?? true
        }
    }

    private mutating func phrase(_ text: [UInt8]) throws(SearchError) -> Clause {
        var (words, rest) = ([[UInt8]](), QueryScanner(text, parameters: nil))
        while !rest.isAtEnd {
            if dialect == 1 ? rest.isAtTerm : rest.isAtWord {
                words.append(Tokenizer.lowercased(dialect == 1 ? rest.term() : try rest.name()))
            } else {
                rest.at += 1
            }
        }
        let kept = words.filter { !isStopword($0) }
        // No document has a stopword in its index. Leaving it out would widen the phrase, so that "IT support" found "HR support",
        // or drop the whole condition. Redis does leave it out behind two words in dialect 1.
        guard let first = kept.first, first == words.first,
            kept.last == words.last || dialect == 1 && kept.count > 1
        else { return try unsearchable() }
        var clauses: [Clause] = []
        for word in kept { clauses.append(try leaf(TermPattern(.exact, word, in: .word, seed))) }
        return clauses.count == 1 ? clauses[0] : .and(clauses, .phrase)
    }

    private mutating func emptyText() throws(SearchError) -> Clause {
        let named = zip(scope ?? [], definition.attributes).filter(\.0)
        guard named.isEmpty || named.contains(where: \.1.indexesEmpty) else {
            throw Self.emptyError
        }
        return try leaf(TermPattern(.exact, [], in: .word, seed))
    }

    private func isStopword(_ word: [UInt8]) -> Bool {
        !selection.keepsStopwords && definition.stopwords.contains(word)
    }

    mutating func leaf(_ pattern: TermPattern) throws(SearchError) -> Clause {
        guard leaves.count < 3 * SearchLimits.clausesMax else {
            throw SearchError("The query has too many words")
        }
        return addLeaf(pattern, isExpansion: false)
    }

    private mutating func addLeaf(_ pattern: TermPattern?, isExpansion: Bool) -> Clause {
        leaves.append(TextLeaf(pattern: pattern, attributes: scope, isExpansion: isExpansion))
        return .text(leaves.count - 1)
    }
}

extension TermPattern.Kind {
    init(hasStarBefore: Bool, hasStarAfter: Bool) {
        self = hasStarBefore ? (hasStarAfter ? .infix : .suffix) : (hasStarAfter ? .prefix : .exact)
    }
}
