/// The names of a row's values, while expressions and steps are compiled. `GROUPBY` begins new ones.
public struct Columns {
    /// A value that must be read from the document.
    public struct Load {
        public let source: [UInt8]
        public let column: Int
        /// Whether it is read only because a step names it.
        public let isImplicit: Bool
    }

    /// Nil for a column that only holds a value until a later step.
    public private(set) var names: [[UInt8]?] = []
    public private(set) var loads: [Load] = []
    /// Whether a name can be loaded without `LOAD`. Nil behind a `GROUPBY`.
    private let isLoadable: (([UInt8]) -> Bool)?

    public init(isLoadable: (([UInt8]) -> Bool)? = nil) { self.isLoadable = isLoadable }

    /// A property without its optional `@`.
    public static func name(_ property: [UInt8]) -> [UInt8] {
        property.first == UInt8(ascii: "@") ? Array(property.dropFirst()) : property
    }

    /// The column that a step writes. Nil makes a new one without a name.
    public mutating func writing(_ name: [UInt8]?) throws(SearchError) -> Int {
        if name != nil, let column = names.firstIndex(of: name) { return column }
        guard names.count < SearchLimits.loadsMax, name?.count ?? 0 <= SearchLimits.nameBytesMax
        else {
            throw SearchError("The aggregation has too many properties, or too long a name")
        }
        names.append(name)
        return names.count - 1
    }

    /// The column that a step reads.
    public mutating func reading(_ name: [UInt8]) throws(SearchError) -> Int {
        if let column = names.firstIndex(of: name) { return column }
        guard isLoadable?(name) == true else {
            throw SearchError("Property `\(name.excerpt)` not loaded nor in schema")
        }
        return try load(name, as: name, isImplicit: true)
    }

    /// Returns the column of a new load.
    @discardableResult
    public mutating func load(_ source: [UInt8], as name: [UInt8]?, isImplicit: Bool = false)
        throws(SearchError) -> Int
    {
        let column = try writing(name)
        loads.append(Load(source: source, column: column, isImplicit: isImplicit))
        return column
    }
}
