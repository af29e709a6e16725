internal import Bytes
internal import JSONStore
internal import RESP
internal import Store

/// A field of a hash, or a path into a JSON document.
struct StoredField {
    let identifier: [UInt8]
    /// Nil for a hash.
    var path: JSONPath?
    /// Nil unless the schema has it.
    var attribute: (number: Int, schema: Attribute)?
}

extension StoredField {
    /// Nil unless the schema has an attribute of this name.
    init?(attribute name: [UInt8], of definition: IndexDefinition) {
        guard let number = definition.number(of: name) else { return nil }
        let schema = definition.attributes[number]
        self.init(identifier: schema.identifier, path: schema.path, attribute: (number, schema))
    }
}

/// Converts the fields of documents to values, as Redis does, within a limit on their total size.
struct FieldReader {
    enum Form {
        /// A JSON boolean is 1 or 0, and an array or object is its text.
        case plain
        /// Like `plain`, but an array is replaced by its first element.
        case firstElement
        /// What Redis keeps for a SORTABLE field: the first value that is not null, with a boolean as a word, and in lower case
        /// unless the field `sortsVerbatim`.
        case sortable
    }

    /// The most bytes of all values together.
    let limit: Int
    /// The bytes that were read or requested so far.
    private(set) var bytes = 0

    init(limit: Int) { self.limit = limit }

    mutating func count(_ added: Int, _ work: inout Work) throws(SearchError) {
        bytes += added
        guard bytes <= limit else { throw .tooLarge }
        try work.charge(added / 2)
    }

    /// - Parameter withMatches: whether a JSON value becomes `Value.matches`. A single sortable value never does.
    mutating func read(
        _ field: StoredField, of handle: KeyHandle, in keyspace: borrowing Keyspace, as form: Form,
        withMatches: Bool = false, _ work: inout Work
    ) throws(SearchError) -> Value {
        guard let path = field.path else {
            let text = keyspace.hash(handle).withValue(of: field.identifier.span) { $0.copied }
            try count(72 + (text?.count ?? 0), &work)
            guard let text else { return .missing }
            if field.attribute?.schema.kind == .numeric, let number = FloatText.parse(text.span) {
                return .numeral(number, text)
            }
            let isFolded = form == .sortable && field.attribute?.schema.sortsVerbatim == false
            return .text(isFolded ? Tokenizer.lowercased(text) : text)
        }
        var (matches, budget) = ([JSONNode](), PathBudget(limit: 1 << 22, allowsPatterns: false))
        do throws(PathError) {
            try path.forEachMatch(in: keyspace.json(handle).root, budget: &budget) {
                matches.append($0)
                return withMatches || form == .sortable && $0.kind == .null
            }
        } catch {
            throw SearchError(reply: error.message)
        }
        try work.charge(20 * budget.spent)
        guard let first = matches.first else { return .missing }
        var node = first
        if form == .sortable {
            node = matches.first { $0.kind != .null } ?? .null
            if node.kind == .array {
                let found = node.children.first { $0.value.kind != .null }
                try work.charge(20 * (found?.position ?? node.count))
                guard let found else { return .missing }
                node = found.value
            }
        } else if form == .firstElement || withMatches, node.kind == .array {
            node = node.element(at: 0) ?? .null
        }
        let value = try value(of: node, isSortable: form == .sortable, &work)
        guard withMatches, form != .sortable || matches.count > 1 || first.kind == .array else {
            return value
        }
        return .matches(first: value, json: try printed(matches, inArray: true, &work))
    }

    private mutating func value(of node: JSONNode, isSortable: Bool, _ work: inout Work)
        throws(SearchError) -> Value
    {
        switch node.kind {
        case .null: return .null
        case .boolean where !isSortable: return Value(node.boolean)
        case .string:
            try count(node.string.count, &work)
            return .text(node.string.copied)
        default:
            let text = try printed([node], inArray: false, &work)
            return node.isNumber ? .numeral(node.double, text) : .text(text)
        }
    }

    mutating func printed(_ nodes: [JSONNode], inArray: Bool, _ work: inout Work)
        throws(SearchError) -> [UInt8]
    {
        var printer = JSONPrinter(limit: min(limit - bytes, 512 << 20))
        var text = ByteBuffer()
        if inArray { printer.beginArray(to: &text) }
        for node in nodes { printer.print(node, to: &text) }
        if inArray { printer.endArray(to: &text) }
        guard !printer.isOverLimit else { throw .tooLarge }
        try count(text.count, &work)
        work.spend(30 * printer.valueCount)
        return text.copyBytes()
    }
}
