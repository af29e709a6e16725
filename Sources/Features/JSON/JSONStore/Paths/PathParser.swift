/// Parses a path by recursive descent. Spaces may stand between tokens.
///
///     path       = ("$" | child)? segment*
///     segment    = ("." | "..") (child | brackets) | brackets
///     child      = name | "*"
///     brackets   = "[" ("?" or | selector ("," selector)*) "]"
///     selector   = string | "*" | integer | integer? ":" integer? (":" positive?)?
///     or         = and ("||" and)*
///     and        = test ("&&" test)*
///     test       = "!" test | "(" or ")" | operand (operator operand)?
///     operand    = ("@" | "$") child? segment* | string | number | "true" | "false" | "null"
struct PathParser: ~Escapable {
    private(set) var names: [UInt8] = []
    private(set) var hasPattern = false
    private let text: Span<UInt8>
    private var offset = 0
    private var depth = 0

    @_lifetime(copy text)
    init(_ text: Span<UInt8>) {
        self.text = text
        names.reserveCapacity(text.count)
    }

    mutating func parse(isLegacy: Bool) throws(PathError) -> [PathStep] {
        offset = isLegacy ? 0 : 1
        let steps = try segments()
        guard current == nil, !steps.isEmpty else { throw syntaxError }
        return steps
    }

    // MARK: Steps

    private mutating func segments() throws(PathError) -> [PathStep] {
        var steps: [PathStep] = []
        steps.reserveCapacity(4)
        if let first = child() { steps.append(first) }
        for _ in steps.count...JSONLimits.depthMax {
            let hasDot = take(".")
            if hasDot, takeAdjacent(".") { steps.append(.descendants) }
            if take("[") {
                steps.append(try brackets())
                guard take("]") else { throw syntaxError }
            } else if hasDot {
                guard let step = child() else { throw syntaxError }
                steps.append(step)
            } else {
                return steps
            }
        }
        throw .tooDeep
    }

    private mutating func child() -> PathStep? {
        if take("*") { return .wildcard }
        let start = names.count
        while let next = current, Self.isInName(next) {
            names.append(text[offset])
            offset += 1
        }
        return names.count > start ? .name(start..<names.count) : nil
    }

    private mutating func brackets() throws(PathError) -> PathStep {
        if take("?") { return .filter(try disjunction()) }
        let first = try selector()
        guard take(",") else { return first }
        var parts = [first]
        repeat { parts.append(try selector()) } while take(",")
        return .union(parts)
    }

    private mutating func selector() throws(PathError) -> PathStep {
        if take("*") { return .wildcard }
        if let name = try string() { return .name(name) }
        let start = try integer()
        guard take(":") else {
            guard let start else { throw syntaxError }
            return .index(start)
        }
        let end = try integer()
        let stride = (take(":") ? try integer() : nil) ?? 1
        guard stride > 0 else { throw syntaxError }
        return .slice(start: start ?? 0, end: end ?? .max, stride: stride)
    }

    // MARK: Filters

    private mutating func disjunction() throws(PathError) -> PathCondition {
        var parts: [PathCondition] = []
        repeat { parts.append(try conjunction()) } while take("|", "|")
        return parts.count == 1 ? parts[0] : .anyOf(parts)
    }

    private mutating func conjunction() throws(PathError) -> PathCondition {
        var parts: [PathCondition] = []
        repeat { parts.append(try test()) } while take("&", "&")
        return parts.count == 1 ? parts[0] : .allOf(parts)
    }

    /// Every recursion of the grammar passes through here.
    private mutating func test() throws(PathError) -> PathCondition {
        guard depth < JSONLimits.depthMax else { throw .tooDeep }
        depth += 1
        defer { depth -= 1 }
        if take("!") { return .not(try test()) }
        if take("(") {
            let inner = try disjunction()
            guard take(")") else { throw syntaxError }
            return inner
        }
        let left = try operand()
        guard let relation = relation() else { return .exists(left) }
        if relation == .matches { hasPattern = true }
        return .comparison(left, relation, try operand())
    }

    private mutating func relation() -> PathCondition.Operator? {
        if take("=", "=") { return .equal }
        if take("!", "=") { return .notEqual }
        if take("=", "~") { return .matches }
        if take("<") { return takeAdjacent("=") ? .lessOrEqual : .less }
        if take(">") { return takeAdjacent("=") ? .greaterOrEqual : .greater }
        return nil
    }

    private mutating func operand() throws(PathError) -> PathOperand {
        if take("@") { return .relative(try segments()) }
        if take("$") { return .absolute(try segments()) }
        var builder = JSONBuilder()
        if let range = try string() {
            builder.append(string: names.span.extracting(range))
        } else {
            let start = offset
            while let next = current, Self.isInName(next) || next == "." { offset += 1 }
            do {
                try JSONParser.parse(text.extracting(start..<offset), into: &builder)
            } catch {
                throw .syntax(offset: start)
            }
        }
        return .literal(PathLiteral(builder))
    }

    // MARK: Tokens

    /// Adds a quoted string to `names`. Only the quote and the backslash can be escaped.
    private mutating func string() throws(PathError) -> Range<Int>? {
        guard take("'") || take("\"") else { return nil }
        let quote = Unicode.Scalar(text[offset - 1])
        let start = names.count
        while !takeAdjacent(quote) {
            if takeAdjacent("\\"), current != quote, current != "\\" { throw syntaxError }
            guard current != nil else { throw syntaxError }
            names.append(text[offset])
            offset += 1
        }
        return start..<names.count
    }

    /// Saturates far beyond the length of any array.
    private mutating func integer() throws(PathError) -> Int? {
        let isNegative = take("-")
        var value: Int?
        while let next = current, "0"..."9" ~= next {
            guard value != 0 else { throw syntaxError }
            value = min((value ?? 0) * 10 + Int(text[offset] - UInt8(ascii: "0")), 1 << 48)
            offset += 1
        }
        guard isNegative else { return value }
        guard let value else { throw syntaxError }
        return -value
    }

    /// Skips spaces, and then the token if it is there.
    private mutating func take(_ first: Unicode.Scalar, _ second: Unicode.Scalar? = nil) -> Bool {
        while takeAdjacent(" ") {}
        guard takeAdjacent(first) else { return false }
        guard let second, !takeAdjacent(second) else { return true }
        offset -= 1
        return false
    }

    private mutating func takeAdjacent(_ byte: Unicode.Scalar) -> Bool {
        guard current == byte else { return false }
        offset += 1
        return true
    }

    /// The next byte, in a type that has literals.
    private var current: Unicode.Scalar? {
        offset < text.count ? Unicode.Scalar(text[offset]) : nil
    }

    private var syntaxError: PathError { .syntax(offset: offset) }

    private static func isInName(_ byte: Unicode.Scalar) -> Bool {
        switch byte {
        case "a"..."z", "A"..."Z", "0"..."9": true
        case "_", "-", ":", "/", "$", "#", "%", "+", "^", "~", "`": true
        default: !byte.isASCII
        }
    }
}
