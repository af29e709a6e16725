internal import Search

/// A row on its way through the pipeline.
struct Record {
    /// By column.
    var values: [Value]
    /// What `LOAD *` has loaded: names and values in turn.
    var fields: [[UInt8]] = []
    /// Unique among a stage's records. It orders those that nothing else does, so that no result depends on the order in
    /// which the groups reply.
    var origin: Value

    var byteCount: Int {
        values.reduce(96 + origin.byteCount) { $0 + $1.byteCount }
            + fields.reduce(0) { $0 + 56 + $1.count }
    }
}

/// The names of a record's values, while a pipeline is compiled. `GROUPBY` begins new ones.
struct Columns {
    private(set) var names: [[UInt8]] = []
    /// What the groups must load, and into which columns.
    private(set) var loads: [(source: [UInt8], column: Int)] = []
    /// Whether a name can be loaded without `LOAD`. Nil behind a `GROUPBY`.
    private let isLoadable: (([UInt8]) -> Bool)?

    init(isLoadable: (([UInt8]) -> Bool)? = nil) { self.isLoadable = isLoadable }

    /// A property without its optional `@`.
    static func name(_ property: [UInt8]) -> [UInt8] {
        property.first == UInt8(ascii: "@") ? Array(property.dropFirst()) : property
    }

    /// The column that a step writes.
    mutating func writing(_ name: [UInt8]) throws(SearchError) -> Int {
        if let column = names.firstIndex(of: name) { return column }
        guard names.count < SearchLimits.loadsMax, name.count <= SearchLimits.nameBytesMax else {
            throw SearchError("The aggregation has too many properties, or too long a name")
        }
        names.append(name)
        return names.count - 1
    }

    /// The column that a step reads.
    mutating func reading(_ name: [UInt8]) throws(SearchError) -> Int {
        if let column = names.firstIndex(of: name) { return column }
        guard isLoadable?(name) == true else {
            throw SearchError("Property `\(name.excerpt)` not loaded nor in schema")
        }
        return try load(name, as: name)
    }

    @discardableResult
    mutating func load(_ source: [UInt8], as name: [UInt8]) throws(SearchError) -> Int {
        let column = try writing(name)
        guard loads.count < SearchLimits.loadsMax else {
            throw SearchError("A query can load at most \(SearchLimits.loadsMax) fields")
        }
        loads.append((source, column))
        return column
    }
}
