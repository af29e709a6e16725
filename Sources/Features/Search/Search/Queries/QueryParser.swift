internal import Bytes

/// Parses the query language by precedence climbing. `docs/using/search-queries.md` describes it.
///
///     query      = expression [ "=>" "[" KNN ... "]" [attributes] ]
///     expression = operand { ["|"] operand }
///     operand    = ("-" | "~" | "@" field ":") expression | primary [attributes]
///     primary    = "(" expression ")" | "*" | "@" field ... | ismissing "(" "@" field ")" | phrase | word
///
/// In dialect 1, a run of words is one primary. A result of nil stands for stopwords outside quotes, which are left out.
///
/// It is not copyable, because an implicit copy makes each later `append` to `leaves` take linear time.
struct QueryParser: ~Copyable {
    /// The operand of each operator extends over the following clauses whose `nextPrecedence` is higher than the operator's.
    struct Precedences {
        let optional: Int, not: Int, field: Int, and: Int, or: Int

        static let dialect1 = Self(optional: 1, not: 3, field: 5, and: 5, or: 6)
        static let dialect2 = Self(optional: 3, not: 3, field: 3, and: 3, or: 1)
    }

    let definition: IndexDefinition
    let selection: Selection
    /// The number of negations around the current clause.
    var negations = 0
    let seed: SipHash
    var scanner = QueryScanner([], parameters: nil)
    private(set) var dialect = 1
    var leaves: [TextLeaf] = []
    /// The distances that rows can have, with their names.
    var distances: [(name: [UInt8], query: VectorQuery)] = []
    var nearest: (query: VectorQuery, count: Int)?
    /// The TEXT fields that words must be in, by attribute; nil for all.
    var scope: [Bool]?
    /// The values within `{...}` so far.
    var tagCount = 0
    var stemmer: Stemmer?
    private let parameters: [[UInt8]: [UInt8]]
    private var (depth, clauseCount) = (0, 0)
    /// The clauses so far that name a field.
    private var fieldCount = 0

    init(_ selection: Selection, _ definition: IndexDefinition, seed: SipHash) throws(SearchError) {
        self.definition = definition
        self.selection = selection
        self.seed = seed
        parameters = try selection.parameterTable()
        guard !selection.fields.isEmpty else { return }
        let names = Set(selection.fields)
        scope = definition.attributes.map { names.contains($0.name) }
    }

    var precedences: Precedences { dialect == 1 ? .dialect1 : .dialect2 }

    /// Parses a whole query.
    mutating func parse(_ text: [UInt8], dialect: Int) throws(SearchError) -> Clause {
        scanner = QueryScanner(text, parameters: dialect > 1 ? parameters : nil)
        self.dialect = dialect
        scanner.skipSeparators()
        guard !scanner.isAtEnd else { return .nothing }
        let clause = try expression(above: 0)
        let isFilter = dialect > 1 && scanner.take("=>")
        if isFilter { try parseNearest() }
        scanner.skipBlanks()
        guard scanner.isAtEnd else { throw scanner.syntaxError }
        // As in Redis, a filter that has only stopwords is ignored.
        return clause ?? (isFilter ? .all : .nothing)
    }

    /// How tightly the next clause binds to the previous one; 0 at the end of an expression.
    ///
    /// The values reproduce Redis, where this depends on how the clause begins. In dialect 2, `-a b` negates only `a`, whereas
    /// `-a b*` negates both.
    private mutating func nextPrecedence() -> Int {
        scanner.skipSeparators()
        if scanner.isAtEnd || scanner.isAt(")") || scanner.isAt("=>") { return 0 }
        if scanner.isAt("|") { return precedences.or }
        if scanner.numberEnd != nil { return 4 }
        guard dialect > 1 else {
            return scanner.isAt("~") ? 1 : scanner.isAt("\"") ? 2 : scanner.isAt("-") ? 3 : 4
        }
        return scanner.isAt(anyOf: "*%$") || scanner.isAtWildcard || scanner.isAtPrefix ? 4 : 2
    }

    /// - Parameter endsAtField: whether a field's name ends it, unless it has one already.
    mutating func expression(above precedence: Int, endsAtField: Bool = false) throws(SearchError)
        -> Clause?
    {
        let earlierFields = fieldCount
        var members = try operand().map { [$0] } ?? []
        var isUnion = false
        while nextPrecedence() > precedence {
            let hasOnlyWords = fieldCount == earlierFields
            if endsAtField, hasOnlyWords, scanner.isAt("@") { break }
            let isAlternative = scanner.take("|")
            // As in Redis, `a|b @n:[1 2]` applies the range to `b`, but `a|b|c @n:[1 2]` to the whole union.
            let isLongUnion = isAlternative && isUnion && hasOnlyWords && dialect > 1
            if isAlternative != isUnion {
                members = join(members, isUnion: isUnion).map { [$0] } ?? []
            }
            isUnion = isAlternative
            if !isUnion, members.count == 1, case .and(let first, let proximity) = members[0],
                proximity == queryProximity
            {
                members = first
            }
            // A long run of clauses that bind tightly must not recurse.
            let isFlat = !isUnion && precedence == precedences.and && dialect > 1
            let next =
                isFlat
                ? try operand()
                : try expression(
                    above: isUnion ? precedences.or : precedences.and, endsAtField: isLongUnion)
            if let next { members.append(next) }
        }
        return join(members, isUnion: isUnion)
    }

    /// `SLOP` and `INORDER`, which apply to every conjunction.
    var queryProximity: Proximity {
        Proximity(slop: selection.slop, isInOrder: selection.isInOrder)
    }

    private func join(_ members: [Clause], isUnion: Bool) -> Clause? {
        members.count < 2 ? members.first : isUnion ? .or(members) : .and(members, queryProximity)
    }

    private mutating func operand() throws(SearchError) -> Clause? {
        depth += 1
        defer { depth -= 1 }
        guard depth <= SearchLimits.depthMax else {
            throw SearchError("The query is nested too deeply")
        }
        clauseCount += 1
        guard clauseCount <= SearchLimits.clausesMax else {
            throw SearchError("The query has more than \(SearchLimits.clausesMax) clauses")
        }
        scanner.skipSeparators()
        if scanner.numberEnd == nil, scanner.take("-") {
            negations += 1
            defer { negations -= 1 }
            return try expression(above: precedences.not).map(Clause.not)
        }
        if scanner.take("~") {
            return try expression(above: precedences.optional).map(Clause.optional)
        }
        let clause = try primary()
        return try applyingAttributes(to: clause)
    }

    private mutating func primary() throws(SearchError) -> Clause? {
        if scanner.take("(") {
            let clause = try expression(above: 0)
            try scanner.expect(")")
            return clause
        }
        if scanner.isAt("@") || scanner.isAt("ismissing(") { fieldCount += 1 }
        if scanner.take("@") { return try field() }
        if dialect > 1, scanner.take("ismissing(") { return try missing() }
        if scanner.isAt("%") { return try fuzzy() }
        if scanner.isAtWildcard { return try leaf(try wildcard(in: .word, keepsCase: false)) }
        guard dialect == 1, scanner.isAtTerm, !scanner.isAtPrefix else { return try text() }
        let words = try run()
        return join(words, isUnion: false)
    }
}
