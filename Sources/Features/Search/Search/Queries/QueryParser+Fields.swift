internal import Bytes

// What follows `@`.
extension QueryParser {
    mutating func field() throws(SearchError) -> Clause? {
        var numbers = [try attribute()]
        while scanner.take("|") {
            scanner.skipBlanks()
            numbers.append(try attribute())
        }
        let number = numbers.count == 1 ? numbers[0] : nil
        if dialect > 1, let clause = try comparison(number) { return clause }
        try scanner.expect(":")
        if scanner.take("{") { return try tags(number) }
        if scanner.take("[") { return try brackets(number) }
        var named = [Bool](repeating: false, count: definition.attributes.count)
        for case let number? in numbers {
            if try isUsable(number, as: "TEXT") { named[number] = scope?[number] ?? true }
        }
        let outer = exchange(&scope, with: named)
        defer { scope = outer }
        return try expression(above: precedences.field)
    }

    /// Reads a field's name. An unknown one is an error, except that in dialect 1 it is nil, and matches nothing.
    mutating func attribute() throws(SearchError) -> Int? {
        let start = scanner.at
        let name = try scanner.name()
        let number = definition.number(of: name)
        guard number != nil || dialect == 1 else {
            throw SearchError(reply: "Unknown field at offset \(start - 1) near \(name.excerpt)")
        }
        return number
    }

    /// Whether an attribute has this type. If not, that is an error, except in dialect 1.
    private func isUsable(_ number: Int?, as typeName: String) throws(SearchError) -> Bool {
        if let number, definition.attributes[number].typeName == typeName { return true }
        guard dialect == 1 else {
            throw SearchError("Expected a \(typeName) field at offset \(scanner.at)")
        }
        return false
    }

    /// The rest of `ismissing(@field)`.
    mutating func missing() throws(SearchError) -> Clause {
        try scanner.expect("@")
        guard let number = try attribute() else { throw scanner.syntaxError }
        try scanner.expect(")")
        guard definition.attributes[number].indexesMissing else {
            let name = definition.attributes[number].name.excerpt
            throw SearchError(
                "'ismissing' requires field '\(name)' to be defined with 'INDEXMISSING'")
        }
        return .terms([TermPattern(.exact, [], in: .missing(attribute: number), seed)])
    }

    // MARK: Tags

    private mutating func tags(_ number: Int?) throws(SearchError) -> Clause {
        let attribute =
            try isUsable(number, as: "TAG") ? number.map { definition.attributes[$0] } : nil
        var patterns: [TermPattern] = []
        repeat {
            tagCount += 1
            guard tagCount <= SearchLimits.tagsMax else {
                throw SearchError("The query has more than \(SearchLimits.tagsMax) tags")
            }
            patterns.append(
                try tag(
                    in: .tag(attribute: number ?? 0), keepsCase: attribute?.isCaseSensitive ?? true)
            )
            scanner.skipSeparators()
        } while scanner.take("|")
        try scanner.expect("}")
        guard let attribute else { return .nothing }
        if !attribute.indexesEmpty,
            patterns.contains(where: { $0.kind == .exact && $0.text.isEmpty })
        {
            throw Self.emptyError
        }
        return .terms(patterns)
    }

    private mutating func tag(in space: TermSpace, keepsCase: Bool) throws(SearchError)
        -> TermPattern
    {
        scanner.skipSeparators()
        if scanner.isAtWildcard { return try wildcard(in: space, keepsCase: keepsCase) }
        let hasStarBefore = scanner.takeAdjacent("*")
        let text =
            dialect > 1 && scanner.isAtQuote
            ? QueryScanner.unescaped(try scanner.quoted()) : try plainTag()
        let kind = TermPattern.Kind(
            hasStarBefore: hasStarBefore, hasStarAfter: scanner.takeAdjacent("*"))
        return TermPattern(kind, keepsCase ? text : Tokenizer.lowercased(text), in: space, seed)
    }

    /// As in Redis, blanks and unescaped punctuation between the words of a tag stand for one space.
    private mutating func plainTag() throws(SearchError) -> [UInt8] {
        guard var text = try termOrParameter() else { throw scanner.syntaxError }
        while !scanner.isAt("*") {
            scanner.skipSeparators()
            guard let word = try termOrParameter() else { break }
            text += " ".utf8 + word
        }
        return text
    }

    // MARK: Numbers and places

    /// `== number`, `< number` and so on; nil if no such operator follows.
    private mutating func comparison(_ number: Int?) throws(SearchError) -> Clause? {
        guard let sign = ["==", "!=", "<=", ">=", "<", ">"].first(where: { scanner.take($0) })
        else { return nil }
        let value = try scanner.number()
        switch sign {
        case "==": return try range(number, value, value)
        case "!=": return .not(try range(number, value, value))
        case "<", "<=": return try range(number, -.infinity, value, excluding: (false, sign == "<"))
        default: return try range(number, value, .infinity, excluding: (sign == ">", false))
        }
    }

    private func range(
        _ number: Int?, _ low: Double, _ high: Double,
        excluding: (low: Bool, high: Bool) = (false, false)
    ) throws(SearchError) -> Clause {
        guard try isUsable(number, as: "NUMERIC"), let number else { return .nothing }
        return .range(attribute: number, NumberRange(low: low, high: high, excludes: excluding))
    }

    private mutating func brackets(_ number: Int?) throws(SearchError) -> Clause {
        scanner.skipBlanks()
        let start = scanner.at
        if dialect > 1, scanner.isAtWord {
            switch scanner.term().keyword {
            case "VECTOR_RANGE": return try vectorRange(number)
            case "WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT": throw .unsupported("GEOSHAPE")
            default: scanner.at = start
            }
        }
        let excludesFirst = scanner.take("(")
        let first = try scanner.number()
        if dialect > 1, !excludesFirst, scanner.take("]") { return try range(number, first, first) }
        _ = scanner.take(",")
        let excludesSecond = scanner.take("(")
        let second = try scanner.number()
        guard scanner.take("]") else {
            return try circle(number, longitude: first, latitude: second)
        }
        return try range(number, first, second, excluding: (excludesFirst, excludesSecond))
    }

    private mutating func circle(_ number: Int?, longitude: Double, latitude: Double)
        throws(SearchError) -> Clause
    {
        let radius = try scanner.number()
        let units: [String: Double] = ["M": 1, "KM": 1000, "MI": 1609.34, "FT": 0.3048]
        guard let unit = units[try scanner.argument().keyword] else {
            throw SearchError("Invalid GeoFilter unit")
        }
        try scanner.expect("]")
        guard let center = Place(longitude: longitude, latitude: latitude) else {
            throw SearchError("Invalid GeoFilter lat/lon")
        }
        guard radius > 0 else { throw SearchError("Invalid GeoFilter radius") }
        guard try isUsable(number, as: "GEO"), let number else { return .nothing }
        return .circle(attribute: number, center: center, metres: radius * unit)
    }

    // MARK: Vectors

    private mutating func vectorRange(_ number: Int?) throws(SearchError) -> Clause {
        let radius = try scanner.number()
        guard radius >= 0 else {
            throw SearchError("Error parsing vector similarity query: negative radius")
        }
        let query = try vector(number)
        try scanner.expect("]")
        return .near(query, radius: radius)
    }

    /// Reads `$parameter`, whose value is a vector of this attribute.
    private mutating func vector(_ number: Int?) throws(SearchError) -> VectorQuery {
        guard let number, case .vector(let space) = definition.attributes[number].kind else {
            throw SearchError("Expected a VECTOR field at offset \(scanner.at)")
        }
        scanner.skipBlanks()
        guard let blob = try scanner.parameter() else { throw scanner.syntaxError }
        guard blob.count == space.blobBytes else {
            throw SearchError(
                "Error parsing vector similarity query: query vector blob size (\(blob.count)) does not match index's expected size (\(space.blobBytes))."
            )
        }
        var numbers: [Double] = []
        var stored = ByteBuffer()
        space.decode(blob.span, into: &numbers)
        guard space.store(numbers, to: &stored) else {
            throw SearchError("Error parsing vector similarity query: the vector is not finite")
        }
        return VectorQuery(attribute: number, space: space, vector: stored.copyBytes())
    }

    /// Options of approximate searches, which have no effect on an exact one.
    private static let tuning = [
        "EF_RUNTIME", "EPSILON", "HYBRID_POLICY", "BATCH_SIZE", "SHARD_K_RATIO",
    ]

    /// What follows the `=>` of a KNN query.
    mutating func parseNearest() throws(SearchError) {
        try scanner.expect("[")
        guard try scanner.argument().keyword == "KNN", nearest == nil else {
            throw scanner.syntaxError
        }
        guard let count = Int(exactly: try scanner.number()),
            (0...SearchLimits.rowsMax).contains(count)
        else { throw SearchError("K must be an integer in 0...\(SearchLimits.rowsMax)") }
        try scanner.expect("@")
        let query = try vector(try attribute())
        var name = Array("__".utf8) + definition.attributes[query.attribute].name + "_score".utf8
        while !scanner.take("]") {
            let (option, value) = (try scanner.argument(), try scanner.argument())
            if option.keyword == "AS" {
                name = value
            } else if !Self.tuning.contains(option.keyword) {
                throw .unsupported("The KNN option \(option.excerpt)")
            }
        }
        for (option, value) in try attributes() {
            if option == "YIELD_DISTANCE_AS" {
                name = value
            } else if !Self.tuning.contains(option) {
                throw .unsupported("The attribute $\(option.lowercased()) of KNN")
            }
        }
        try yield(query, as: name)
        nearest = (query, count)
    }

    private mutating func yield(_ query: VectorQuery, as name: [UInt8]) throws(SearchError) {
        guard definition.number(of: name) == nil, !distances.contains(where: { $0.name == name })
        else { throw SearchError("Property `\(name.excerpt)` already exists in schema") }
        distances.append((name, query))
    }

    // MARK: Attributes

    /// Reads `=> { $name: value; ... }` if that comes next. The names are in upper case.
    private mutating func attributes() throws(SearchError) -> [(String, [UInt8])] {
        let start = scanner.at
        guard scanner.take("=>"), scanner.take("{") else {
            scanner.at = start
            return []
        }
        var list: [(String, [UInt8])] = []
        while !scanner.take("}") {
            try scanner.expect("$")
            let name = try scanner.name().keyword
            try scanner.expect(":")
            list.append((name, try scanner.argument()))
            _ = scanner.take(";")
        }
        return list
    }

    /// Applies the attributes that follow a clause, if any.
    mutating func applyingAttributes(to clause: Clause?) throws(SearchError) -> Clause? {
        var (weight, slop, isInOrder): (Double?, Int?, Bool?)
        for (name, value) in try attributes() {
            var argument = ArgumentReader([value])
            switch (name, clause) {
            case ("WEIGHT", _): weight = try argument.number(for: "$weight", in: 0...1e6)
            case ("SLOP", _): slop = try argument.integer(for: "$slop")
            case ("INORDER", _): isInOrder = value.keyword == "TRUE"
            case ("PHONETIC", _) where value.keyword == "FALSE": break
            case ("YIELD_DISTANCE_AS", .near(let query, _)?): try yield(query, as: value)
            case (_, .near?) where Self.tuning.contains(name): break
            default: throw .unsupported("The attribute $\(name.lowercased())")
            }
        }
        var clause = clause
        if slop != nil || isInOrder != nil, case .and(let clauses, _)? = clause {
            clause = .and(
                clauses,
                Proximity(
                    slop: slop ?? selection.slop, isInOrder: isInOrder ?? selection.isInOrder,
                    isOwn: true))
        }
        guard let weight else { return clause }
        return clause.map { .weighted($0, weight) }
    }
}
