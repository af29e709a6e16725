internal import Bytes

/// A parsed JSONPath (`$.a[*]`) or legacy path (`.a[0]`, `a`), in the dialect of RedisJSON 8.0.
///
/// Both kinds select alike; commands reply to them differently. `PathParser` has the grammar.
public struct JSONPath {
    /// The limit on the text of a path.
    public static let bytesMax = 64 << 10

    public static var root: JSONPath { JSONPath(isLegacy: false) }
    public static var legacyRoot: JSONPath { JSONPath(isLegacy: true) }

    public let isLegacy: Bool
    /// Whether a filter uses `=~`.
    public private(set) var hasPattern = false
    private(set) var steps: [PathStep] = []
    /// The unescaped names that the steps refer to.
    private(set) var names: [UInt8] = []

    private init(isLegacy: Bool) { self.isLegacy = isLegacy }

    /// Parses `text`. The root path allocates nothing.
    public init(_ text: Span<UInt8>) throws(PathError) {
        guard text.count <= Self.bytesMax else { throw .tooLong }
        isLegacy = Self.isLegacy(text)
        if Self.isRoot(text) { return }
        var parser = PathParser(text)
        steps = try parser.parse(isLegacy: isLegacy)
        names = parser.names
        hasPattern = parser.hasPattern
    }

    public var isRoot: Bool { steps.isEmpty }

    /// Whether every step is one name or one index, so that there is at most one match.
    public var isStatic: Bool {
        steps.allSatisfy {
            switch $0 {
            case .name, .index: true
            default: false
            }
        }
    }

    /// Where a new member would go. Nil unless the path ends with the name of a direct child.
    public var parentAndName: (parent: JSONPath, name: [UInt8])? {
        var parent = self
        guard case .name(let range) = parent.steps.popLast() else { return nil }
        if case .descendants = parent.steps.last { return nil }
        return (parent, Array(names[range]))
    }

    /// The text of a path as error replies show it, beginning with `$`.
    public static func normalized(_ text: Span<UInt8>) -> [UInt8] {
        if isRoot(text) { return Array("$".utf8) }
        guard isLegacy(text) else { return text.copied }
        let hasDot = !text.isEmpty && text[0] == UInt8(ascii: ".")
        return Array((hasDot ? "$" : "$.").utf8) + text.copied
    }

    /// Calls `body` with each match, until it returns false. A value can match more than once.
    ///
    /// `body` must not edit the document, and may have been called before an error is thrown.
    public func forEachMatch(
        in root: JSONNode, budget: inout PathBudget, _ body: (JSONNode) -> Bool
    ) throws(PathError) {
        var evaluator = try PathEvaluator(self, root: root, budget: budget, recordsLocations: false)
        defer { budget = evaluator.budget }
        _ = try evaluator.follow(steps.span, from: root, body)
    }

    /// The locations of the same matches, for edits: at most `PathBudget.matchesMax`.
    public func locations(in root: JSONNode, budget: inout PathBudget) throws(PathError) -> [[Int]]
    {
        var evaluator = try PathEvaluator(self, root: root, budget: budget, recordsLocations: true)
        defer { budget = evaluator.budget }
        _ = try evaluator.follow(steps.span, from: root) { _ in true }
        return evaluator.locations
    }

    private static func isRoot(_ text: Span<UInt8>) -> Bool {
        text.count == 1 && (text[0] == UInt8(ascii: "$") || text[0] == UInt8(ascii: "."))
    }

    /// `$ref` is a legacy path: the name of a member.
    private static func isLegacy(_ text: Span<UInt8>) -> Bool {
        guard !text.isEmpty, text[0] == UInt8(ascii: "$") else { return true }
        return text.count > 1 && text[1] != UInt8(ascii: ".") && text[1] != UInt8(ascii: "[")
    }
}
