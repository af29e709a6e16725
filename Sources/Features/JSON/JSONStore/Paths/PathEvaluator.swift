/// Finds the matches of a path depth first, so that it keeps no intermediate results.
///
/// The functions that take `body` return false as soon as it does.
struct PathEvaluator {
    /// Bounds the stack. The limits on paths and documents do not suffice: each nested filter can
    /// descend from the root again.
    private static let depthMax = 4 * JSONLimits.depthMax

    private(set) var budget: PathBudget
    private(set) var locations: [[Int]] = []
    private let root: JSONNode
    private let names: [UInt8]
    private var recordsLocations: Bool
    private var location: [Int] = []
    private var depth = 0

    init(_ path: JSONPath, root: JSONNode, budget: PathBudget, recordsLocations: Bool)
        throws(PathError)
    {
        guard budget.allowsPatterns || !path.hasPattern else { throw .patternInLog }
        self.root = root
        self.budget = budget
        self.recordsLocations = recordsLocations
        names = path.names
    }

    mutating func follow(_ steps: Span<PathStep>, from node: JSONNode, _ body: (JSONNode) -> Bool)
        throws(PathError) -> Bool
    {
        try enter()
        defer { depth -= 1 }
        guard steps.isEmpty else { return try select(steps[0], of: steps, from: node, body) }
        if recordsLocations {
            guard locations.count < PathBudget.matchesMax else { throw .tooManyMatches }
            try budget.spend(4 + 2 * location.count)
            locations.append(location)
        }
        return body(node)
    }

    private mutating func enter() throws(PathError) {
        guard depth < Self.depthMax else { throw .tooDeep }
        try budget.spend(1)
        depth += 1
    }

    /// Takes `step`, which is the first of `steps` or a part of it, and then the others.
    private mutating func select(
        _ step: PathStep, of steps: Span<PathStep>, from node: JSONNode, _ body: (JSONNode) -> Bool
    ) throws(PathError) -> Bool {
        let rest = steps.extracting(droppingFirst: 1)
        switch step {
        case .name(let range):
            guard node.kind == .object else { break }
            try budget.spend(searching: node.count, nameBytes: range.count)
            guard let child = node.member(names.span.extracting(range)) else { break }
            return try descend(to: child, rest, body)
        case .index(let index):
            guard node.kind == .array else { break }
            let count = node.count
            try budget.spend(searching: count)
            let position = Self.clamp(index, to: count)
            guard position < count else { break }
            var children = node.children(from: position)
            if let child = children.next() { return try descend(to: child, rest, body) }
        case .slice(let start, let end, let stride):
            guard node.kind == .array else { break }
            let count = node.count
            try budget.spend(searching: count)
            let (start, end) = (Self.clamp(start, to: count), Self.clamp(end, to: count))
            guard start < end else { break }
            for child in node.children(from: start).prefix(end - start) {
                try budget.spend(1)
                guard (child.position - start).isMultiple(of: stride) else { continue }
                guard try descend(to: child, rest, body) else { return false }
            }
        case .wildcard:
            for child in node.children where try !descend(to: child, rest, body) { return false }
        case .descendants:
            guard try follow(rest, from: node, body) else { return false }
            for child in node.children where try !descend(to: child, steps, body) { return false }
        case .union(let parts):
            try budget.spend(parts.count)
            for part in parts where try !select(part, of: steps, from: node, body) { return false }
        case .filter(let condition):
            // Unlike RFC 9535, RedisJSON tests a scalar itself.
            if !node.isContainer, try holds(condition, for: node) {
                return try follow(rest, from: node, body)
            }
            for child in node.children where try holds(condition, for: child.value) {
                guard try descend(to: child, rest, body) else { return false }
            }
        }
        return true
    }

    private mutating func descend(
        to child: JSONChild, _ steps: Span<PathStep>, _ body: (JSONNode) -> Bool
    ) throws(PathError) -> Bool {
        if recordsLocations { location.append(child.position) }
        defer { if recordsLocations { location.removeLast() } }
        return try follow(steps, from: child.value, body)
    }

    /// As in RedisJSON, even a single index before the first element means the first.
    private static func clamp(_ index: Int, to count: Int) -> Int {
        index < 0 ? max(0, index + count) : min(index, count)
    }

    // MARK: Filters

    private mutating func holds(_ condition: PathCondition, for node: JSONNode) throws(PathError)
        -> Bool
    {
        try enter()
        defer { depth -= 1 }
        switch condition {
        case .anyOf(let parts):
            for part in parts where try holds(part, for: node) { return true }
            return false
        case .allOf(let parts):
            for part in parts where try !holds(part, for: node) { return false }
            return true
        case .not(let inner):
            return try !holds(inner, for: node)
        case .exists(let operand):
            return try !forEachValue(of: operand, at: node) { _ in false }
        case .comparison(let left, let relation, let right):
            defer { extendLifetime(condition) }  // It owns the literals.
            guard let left = try onlyValue(of: left, at: node),
                let right = try onlyValue(of: right, at: node)
            else { return relation == .notEqual }
            return try compare(left, relation, right)
        }
    }

    private mutating func compare(
        _ left: JSONNode, _ relation: PathCondition.Operator, _ right: JSONNode
    ) throws(PathError) -> Bool {
        switch relation {
        case .equal: return try left.isEqual(to: right, strictly: false, budget: &budget)
        case .notEqual: return try !left.isEqual(to: right, strictly: false, budget: &budget)
        case .less: return try left.order(against: right, budget: &budget) == -1
        case .greater: return try left.order(against: right, budget: &budget) == 1
        case .lessOrEqual: return try (left.order(against: right, budget: &budget) ?? 1) <= 0
        case .greaterOrEqual: return try (left.order(against: right, budget: &budget) ?? -1) >= 0
        case .matches:
            guard left.kind == .string, right.kind == .string else { return false }
            return try budget.search(left.string, for: right.string)
        }
    }

    /// Nil unless the operand has exactly one value.
    private mutating func onlyValue(of operand: PathOperand, at node: JSONNode) throws(PathError)
        -> JSONNode?
    {
        var value: JSONNode?
        let isUnique = try forEachValue(of: operand, at: node) { exchange(&value, with: $0) == nil }
        return isUnique ? value : nil
    }

    private mutating func forEachValue(
        of operand: PathOperand, at node: JSONNode, _ body: (JSONNode) -> Bool
    ) throws(PathError) -> Bool {
        let recorded = recordsLocations
        recordsLocations = false
        defer { recordsLocations = recorded }
        switch operand {
        case .literal(let literal):
            try budget.spend(1)
            return body(literal.node)
        case .relative(let steps): return try follow(steps.span, from: node, body)
        case .absolute(let steps): return try follow(steps.span, from: root, body)
        }
    }
}
