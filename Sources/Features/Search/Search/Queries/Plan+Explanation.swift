extension Plan {
    /// The lines of `FT.EXPLAIN`: the parsed query as an indented tree, in the notation of Redis.
    public var explanation: [String] {
        let filter = lines(of: parsed)
        guard let (query, count) = nearest else { return filter }
        let name = distances.last?.name.excerpt ?? ""
        let text =
            "{K=\(count) nearest vectors in field @\(field(query.attribute)), yields distance as `\(name)`}"
        if case .all = parsed { return ["VECTOR " + text] }
        return Self.block("VECTOR ", filter, suffix: " => " + text)
    }

    private static func block(_ title: String, _ lines: [String], suffix: String = "") -> [String] {
        // Deeper lines are not indented further, or their size would multiply.
        [title + "{"] + lines.map { $0.hasPrefix(indentMax) ? $0 : "  " + $0 } + ["}" + suffix]
    }

    private static let indentMax = String(repeating: " ", count: 40)

    private func field(_ attribute: Int) -> String { definition.attributes[attribute].name.excerpt }

    private func lines(of clause: Clause) -> [String] {
        switch clause {
        case .all: return ["<WILDCARD>"]
        case .nothing: return ["<empty>"]
        case .text(let number): return line(of: leaves[number]).map { [$0] } ?? []
        case .terms(let patterns):
            switch patterns.first?.space {
            case .tag(let attribute)?:
                return Self.block("TAG:@\(field(attribute)) ", patterns.map(Self.describe))
            case .missing(let attribute)?: return ["ISMISSING{\(field(attribute))}"]
            default: return []
            }
        case .range(let attribute, let range):
            let (low, high) = (range.excludes.low ? "<" : "<=", range.excludes.high ? "<" : "<=")
            return ["NUMERIC {\(range.low) \(low) @\(field(attribute)) \(high) \(range.high)}"]
        case .circle(let attribute, let center, let metres):
            return [
                "GEO \(field(attribute)):{\(center.longitude),\(center.latitude) --> \(metres) m}"
            ]
        case .near(let query, let radius):
            return ["VECTOR {within \(radius) in field @\(field(query.attribute))}"]
        case .and(let clauses, .phrase): return Self.block("EXACT ", clauses.flatMap(lines))
        case .and(let clauses, let proximity):
            let slop = proximity.slop.map { "$slop: \($0); " } ?? ""
            let suffix =
                proximity == Proximity() ? "" : " => { \(slop)$inorder: \(proximity.isInOrder); }"
            return Self.block("INTERSECT ", clauses.flatMap(lines), suffix: suffix)
        case .or(let clauses): return Self.block("UNION ", clauses.flatMap(lines))
        case .not(let clause): return Self.block("NOT", lines(of: clause))
        case .optional(let clause): return Self.block("OPTIONAL", lines(of: clause))
        case .weighted(let clause, let weight):
            let own = lines(of: clause)
            return own.dropLast() + [(own.last ?? "") + " => { $weight: \(weight); }"]
        }
    }

    private func line(of leaf: TextLeaf) -> String? {
        guard let pattern = leaf.pattern else { return nil }
        var scope = ""
        if let included = leaf.attributes {
            let names = included.indices.lazy.filter { included[$0] }.prefix(9).map(field)
            let shown = names.count > 8 ? Array(names.prefix(8)) + ["..."] : Array(names)
            scope = "@" + (shown.isEmpty ? "NULL" : shown.joined(separator: "|")) + ":"
        }
        return scope + Self.describe(pattern) + (leaf.isExpansion ? "(expanded)" : "")
    }

    private static func describe(_ pattern: TermPattern) -> String {
        let text = Array(pattern.text.prefix(100)).excerpt
        switch pattern.kind {
        case .exact:
            guard case .stem = pattern.space else { return text.isEmpty ? "\"\"" : text }
            return "+" + text
        case .prefix: return "PREFIX{\(text)*}"
        case .suffix: return "SUFFIX{*\(text)}"
        case .infix: return "INFIX{*\(text)*}"
        case .wildcard: return "WILDCARD{\(text)}"
        case .fuzzy: return "FUZZY{\(text)}"
        }
    }
}
