internal import Bytes
internal import JSONStore
public import Store

/// What `FT.CREATE` and `FT.ALTER` have declared. Immutable.
public final class IndexDefinition {
    /// The arguments of `FT.CREATE` behind the name, followed by the fields of each `FT.ALTER`. Only they are stored.
    public private(set) var arguments: [[UInt8]]
    public private(set) var isJSON = false
    /// Never empty; the empty prefix covers all keys.
    public private(set) var prefixes: [[UInt8]] = [[]]
    public private(set) var language = Language.english
    /// The factor of every score, unless a document has its own in `scoreField`.
    public private(set) var score = 1.0
    public private(set) var scoreField: [UInt8]?
    /// Nil for the default list.
    public private(set) var declaredStopwords: [[UInt8]]?
    public private(set) var filter: IndexFilter?
    /// `SKIPINITIALSCAN` concerns only the creation, so it is removed from `arguments`, from which copies of the index are made.
    public private(set) var skipsInitialScan = false
    /// Whether `FT.ALTER` has made it from one that `skipsInitialScan`. It is built from all keys, unlike the original.
    public private(set) var isAltered = false
    /// Options such as `NOHL`, which save memory in Redis and change nothing here.
    public private(set) var hints: [String] = []
    public private(set) var attributes: [Attribute] = []
    private(set) var scorePath: JSONPath?
    private(set) var stopwords = Tokenizer.defaultStopwords
    private var numbers: [[UInt8]: Int] = [:]

    /// The cluster version from which replicas know `isAltered`.
    public static let alteredSince: UInt32 = 8
    /// Stands for `isAltered` in `encoded`. No command accepts it.
    private static let alteredMark = Array("ALTERED".utf8)

    /// Parses `[option ...] SCHEMA field ...`.
    public init(_ arguments: [[UInt8]]) throws(SearchError) {
        self.arguments = arguments
        guard byteCount <= SearchLimits.definitionBytesMax else {
            throw SearchError("The definition exceeds \(SearchLimits.definitionBytesMax) bytes")
        }
        var words = ArgumentReader(arguments[...])
        var condition: [UInt8]?
        while !words.take("SCHEMA") {
            if words.take("FILTER") {
                condition = try words.string(for: "FILTER")
            } else if words.take("SKIPINITIALSCAN") {
                skipsInitialScan = true
                self.arguments.remove(at: self.arguments.count - words.count - 1)
            } else {
                try readOption(&words)
            }
        }
        if isJSON, let scoreField { scorePath = try JSONPath(ofSearch: scoreField) }
        guard !words.isAtEnd else { throw SearchError("Fields arguments are missing") }
        while !words.isAtEnd {
            let attribute = try Attribute(from: &words, isJSON: isJSON)
            guard numbers.updateValue(attributes.count, forKey: attribute.name) == nil else {
                throw SearchError(reply: "Duplicate field in schema - \(attribute.name.excerpt)")
            }
            guard attributes.count < SearchLimits.attributesMax else {
                throw SearchError("Schema is limited to \(SearchLimits.attributesMax) fields")
            }
            attributes.append(attribute)
        }
        if let condition { filter = try IndexFilter(condition, self) }
    }

    private func readOption(_ words: inout ArgumentReader) throws(SearchError) {
        guard let word = words.next() else { throw SearchError("No schema found") }
        let option = word.keyword
        switch option {
        case "ON":
            isJSON = words.take("JSON")
            guard isJSON || words.take("HASH") else {
                throw ArgumentReader.bad(option, "Expected HASH or JSON")
            }
        case "PREFIX":
            let list = try words.list(for: option)
            guard list.count <= SearchLimits.prefixesMax else {
                throw ArgumentReader.bad(option, "More than \(SearchLimits.prefixesMax) prefixes")
            }
            prefixes = list.isEmpty ? [[]] : Array(list)
        case "LANGUAGE": language = try Language(try words.string(for: option))
        case "SCORE": score = try words.number(for: option, in: 0...1)
        case "SCORE_FIELD": scoreField = try words.string(for: option)
        case "STOPWORDS":
            let list = try words.list(for: option).map(Tokenizer.lowercased)
            declaredStopwords = list
            stopwords = Set(list)
        case "MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS": hints.append(option)
        case "LANGUAGE_FIELD", "PAYLOAD_FIELD", "TEMPORARY", "INDEXALL":
            throw .unsupported(option)
        default: throw ArgumentReader.unknown(word)
        }
    }

    /// The definition after `FT.ALTER ... SCHEMA ADD fields`.
    ///
    /// - Parameter keepsSkipping: whether the documents that the creation has left out are still meant to stay out.
    public func adding(_ fields: ArraySlice<[UInt8]>, keepsSkipping: Bool) throws(SearchError)
        -> IndexDefinition
    {
        var words = ArgumentReader(fields)
        let first = try Attribute(from: &words, isJSON: isJSON)
        let options = skipsInitialScan && keepsSkipping ? [Array("SKIPINITIALSCAN".utf8)] : []
        let extended = try IndexDefinition(options + arguments + fields)
        guard extended.number(of: first.name) == attributes.count else {
            throw SearchError("The field `\(first.identifier.excerpt)` is named like an option")
        }
        extended.isAltered = extended.skipsInitialScan
        return extended
    }

    /// The type of the indexed keys.
    public var kind: ValueKind { isJSON ? .json : .hash }

    /// About the length of its encoding.
    var byteCount: Int { arguments.reduce(0) { $0 + $1.count + 2 } }

    /// The position in `attributes`.
    public func number(of name: [UInt8]) -> Int? { numbers[name] }

    /// Whether a key has one of the prefixes, and is not too long.
    public func covers(_ key: Span<UInt8>) -> Bool {
        guard key.count <= SearchLimits.keyBytesMax else { return false }
        for prefix in prefixes where key.begins(with: prefix.span) { return true }
        return false
    }

    /// The form that the log and snapshots have.
    public var encoded: [UInt8] {
        var bytes = ByteBuffer()
        let options = skipsInitialScan ? [Array("SKIPINITIALSCAN".utf8)] : []
        bytes.append(strings: (isAltered ? [Self.alteredMark] : []) + options + arguments)
        return bytes.copyBytes()
    }

    /// Nil unless the bytes come from `encoded`.
    public static func decoding(_ bytes: Span<UInt8>) -> IndexDefinition? {
        var reader = ByteReader(bytes)
        guard let arguments = try? reader.readStrings() else { return nil }
        let isAltered = arguments.first == alteredMark
        let definition = try? IndexDefinition(Array(arguments.dropFirst(isAltered ? 1 : 0)))
        definition?.isAltered = isAltered
        return definition
    }
}
