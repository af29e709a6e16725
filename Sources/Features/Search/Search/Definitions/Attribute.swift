internal import JSONStore

/// One field of a schema.
public struct Attribute {
    public enum Kind: Equatable {
        case text(weight: Double, isStemmed: Bool)
        /// Without a separator, a value is one tag.
        case tag(separator: UInt8?, isCaseSensitive: Bool)
        case numeric
        case geo
        case vector(VectorSpace)
    }

    /// The field of a hash, or a JSON path.
    public let identifier: [UInt8]
    /// What queries call it.
    public let name: [UInt8]
    public private(set) var kind = Kind.numeric
    public private(set) var isSortable = false
    /// `UNF`: sorting distinguishes upper and lower case.
    public private(set) var keepsCase = false
    /// False for `NOINDEX`: no query matches it.
    public private(set) var isIndexed = true
    public private(set) var indexesMissing = false
    public private(set) var indexesEmpty = false
    /// Only reported: suffix queries work without it.
    public private(set) var hasSuffixTrie = false
    /// Nil in an index of hashes.
    let path: JSONPath?

    /// The type's name in a schema.
    public var typeName: String {
        switch kind {
        case .text: "TEXT"
        case .tag: "TAG"
        case .numeric: "NUMERIC"
        case .geo: "GEO"
        case .vector: "VECTOR"
        }
    }

    /// Reads `identifier [AS name] type [option ...]`.
    init(from words: inout ArgumentReader, isJSON: Bool) throws(SearchError) {
        identifier = try words.string(for: "SCHEMA")
        name = words.take("AS") ? try words.string(for: "AS") : identifier
        path = isJSON ? try JSONPath(ofSearch: identifier) : nil
        guard let type = words.next() else {
            throw SearchError("Field `\(name.excerpt)` does not have a type")
        }
        switch type.keyword {
        case "TEXT": kind = .text(weight: 1, isStemmed: true)
        case "TAG": kind = .tag(separator: isJSON ? nil : UInt8(ascii: ","), isCaseSensitive: false)
        case "NUMERIC": kind = .numeric
        case "GEO": kind = .geo
        case "VECTOR": kind = .vector(try VectorSpace(from: &words))
        case "GEOSHAPE": throw .unsupported("GEOSHAPE")
        default: throw SearchError("Invalid field type for field `\(name.excerpt)`")
        }
        while try readOption(&words) {}
    }

    /// Returns false at the next field, or at the end.
    private mutating func readOption(_ words: inout ArgumentReader) throws(SearchError) -> Bool {
        var rest = words
        let option = rest.next()?.keyword ?? ""
        switch (option, kind) {
        case ("WEIGHT", .text(_, let isStemmed)):
            kind = .text(weight: try rest.number(for: option, in: 0...1e6), isStemmed: isStemmed)
        case ("NOSTEM", .text(let weight, _)): kind = .text(weight: weight, isStemmed: false)
        case ("PHONETIC", .text): throw .unsupported(option)
        case ("SEPARATOR", .tag(_, let isCaseSensitive)):
            let separator = try rest.string(for: option)
            guard separator.count == 1 else {
                throw ArgumentReader.bad(option, "Tag separator must be a single character")
            }
            kind = .tag(separator: separator[0], isCaseSensitive: isCaseSensitive)
        case ("CASESENSITIVE", .tag(let separator, _)):
            kind = .tag(separator: separator, isCaseSensitive: true)
        case ("WITHSUFFIXTRIE", .text), ("WITHSUFFIXTRIE", .tag): hasSuffixTrie = true
        case ("INDEXEMPTY", .text), ("INDEXEMPTY", .tag): indexesEmpty = true
        case ("INDEXMISSING", _): indexesMissing = true
        case (_, .vector): return false
        case ("SORTABLE", _): isSortable = true
        case ("UNF", _) where isSortable: keepsCase = true
        case ("NOINDEX", _): isIndexed = false
        default: return false
        }
        words = rest
        return true
    }

    public var isCaseSensitive: Bool { if case .tag(_, true) = kind { true } else { false } }
    public var isStemmed: Bool { if case .text(_, true) = kind { true } else { false } }

    /// Whether sorting compares its values as they are. As in Redis, only the SORTABLE fields of hashes are put in lower case.
    var sortsVerbatim: Bool { keepsCase || isCaseSensitive || !isSortable || path != nil }
}

extension JSONPath {
    /// Parses the path of a schema or of a query's `RETURN` or `LOAD`.
    init(ofSearch text: [UInt8]) throws(SearchError) {
        do { try self.init(text.span) } catch {
            throw SearchError("Invalid JSONPath '\(text.excerpt)'")
        }
        // Replicas with different versions of RE2 could index different values.
        if hasPattern { throw .unsupported("=~ in the path of an index") }
    }
}
