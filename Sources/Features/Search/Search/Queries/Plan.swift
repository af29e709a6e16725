internal import Bytes
internal import JSONStore

/// A `Selection`, compiled for one index. The client's node compiles it to find errors, and each group to execute it.
public struct Plan {
    /// Where a value of a row comes from.
    enum Source {
        /// The name means nothing in this index.
        case nothing
        case key
        case score
        case distance(VectorQuery)
        case stored(StoredField)

        /// Resolves a name that does not depend on the query: an attribute, the key, or another field of a hash.
        init(named name: [UInt8], in definition: IndexDefinition) {
            if let field = StoredField(attribute: name, of: definition) {
                self = .stored(field)
            } else if name == Plan.keyName {
                self = .key
            } else {
                self = definition.isJSON ? .nothing : .stored(StoredField(identifier: name))
            }
        }
    }

    /// How the rows of the groups are combined. Unlike the plan, it is small enough for a cursor to keep.
    public struct Ranking {
        /// How many rows the groups choose by `Row.rank`; nil for all.
        public let bestCount: Int?
        /// The order of `Row.rank`.
        public let isDescending: Bool
        /// Whether the rows are ranked by their distances, so that `SORTBY` uses `Row.sortKey`.
        public let isNearest: Bool
        /// Whether `Selection.statistics` must be collected first.
        public let needsStatistics: Bool
    }

    public static let keyName = Array("__key".utf8)
    public static let scoreName = Array("__score".utf8)

    let selection: Selection
    let definition: IndexDefinition
    /// The query as it was written, and as it is executed.
    let parsed: Clause, root: Clause
    let seed: SipHash
    let leaves: [TextLeaf]
    let nearest: (query: VectorQuery, count: Int)?
    let distances: [(name: [UInt8], query: VectorQuery)]
    /// One for each of the selection's loads.
    private(set) var sources: [Source] = []
    private(set) var sortSource: Source?

    /// A plan that can be inspected, but not executed.
    public init(_ selection: Selection, _ definition: IndexDefinition) throws(SearchError) {
        try self.init(selection, definition, seed: SipHash(key0: 0, key1: 0))
    }

    /// - Parameter seed: the one that the index hashes its terms with.
    init(_ selection: Selection, _ definition: IndexDefinition, seed: SipHash) throws(SearchError) {
        self.selection = selection
        self.definition = definition
        var parser = try QueryParser(selection, definition, seed: seed)
        var clauses = [try parser.parse(selection.query, dialect: selection.dialect)]
        for filter in selection.filters { clauses.append(try parser.parse(filter, dialect: 2)) }
        parsed = clauses.count > 1 ? .and(clauses, Proximity()) : clauses[0]
        root = parsed.prepared
        self.seed = seed
        leaves = parser.leaves
        nearest = parser.nearest
        distances = parser.distances
        sources = try sources(of: selection.loads)
        for name in selection.highlights.flatMap(\.fields) where definition.number(of: name) == nil
        {
            throw SearchError("Property `\(name.excerpt)` is not in schema")
        }
        guard let name = selection.sortBy else { return }
        guard definition.number(of: name) != nil || distanceNames.contains(name) else {
            throw SearchError("Property `\(name.excerpt)` not loaded nor in schema")
        }
        sortSource = try source(named: name)
    }

    private func sources(of loads: [[UInt8]]) throws(SearchError) -> [Source] {
        try Self.check(loadCount: loads.count)
        return try loads.map(source(named:))
    }

    private func source(named name: [UInt8]) throws(SearchError) -> Source {
        guard definition.number(of: name) == nil else { return Source(named: name, in: definition) }
        if let distance = distances.first(where: { $0.name == name }) {
            return .distance(distance.query)
        }
        if name == Self.scoreName, selection.wantsScores { return .score }
        guard definition.isJSON, name.first == UInt8(ascii: "$") else {
            return Source(named: name, in: definition)
        }
        return .stored(StoredField(identifier: name, path: try JSONPath(ofSearch: name)))
    }

    /// Throws if a query asks for more fields than it may load.
    public static func check(loadCount: Int) throws(SearchError) {
        guard loadCount > SearchLimits.loadsMax else { return }
        throw SearchError("A query can load at most \(SearchLimits.loadsMax) fields")
    }

    /// Throws if a group could not load these fields.
    public func check(loads: [[UInt8]]) throws(SearchError) { _ = try sources(of: loads) }

    /// The names under which the query yields distances.
    public var distanceNames: [[UInt8]] { distances.map(\.name) }

    public var ranking: Ranking {
        Ranking(
            bestCount: nearest?.count ?? selection.count,
            isDescending: nearest == nil && (selection.sortBy == nil || selection.isDescending),
            isNearest: nearest != nil,
            needsStatistics: needsScores && selection.scorer.needsStatistics && !leaves.isEmpty)
    }

    var needsScores: Bool {
        selection.wantsScores || nearest == nil && sortSource == nil && selection.count ?? 0 > 0
    }
}
