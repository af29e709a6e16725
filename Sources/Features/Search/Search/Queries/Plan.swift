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
        guard selection.loads.count <= SearchLimits.loadsMax else {
            throw SearchError("A query can load at most \(SearchLimits.loadsMax) fields")
        }
        for name in selection.loads { sources.append(try source(named: name)) }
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

    private func source(named name: [UInt8]) throws(SearchError) -> Source {
        if let field = StoredField(attribute: name, of: definition) { return .stored(field) }
        if let distance = distances.first(where: { $0.name == name }) {
            return .distance(distance.query)
        }
        if name == Self.keyName { return .key }
        if name == Self.scoreName, selection.wantsScores { return .score }
        guard definition.isJSON else { return .stored(StoredField(identifier: name)) }
        guard name.first == UInt8(ascii: "$") else { return .nothing }
        return .stored(StoredField(identifier: name, path: try JSONPath(ofSearch: name)))
    }

    /// The names under which the query yields distances.
    public var distanceNames: [[UInt8]] { distances.map(\.name) }
    /// The K of a KNN query.
    public var nearestCount: Int? { nearest?.count }
    /// How many rows the groups choose by `Row.rank`; nil for all.
    public var bestCount: Int? { nearest?.count ?? selection.count }
    /// The order of `Row.rank`.
    public var isDescending: Bool {
        nearest == nil && (selection.sortBy == nil || selection.isDescending)
    }

    var needsScores: Bool {
        selection.wantsScores || nearest == nil && sortSource == nil && selection.count ?? 0 > 0
    }

    /// Whether `Selection.statistics` must be collected first.
    public var needsStatistics: Bool {
        needsScores && selection.scorer.needsStatistics && !leaves.isEmpty
    }
}
