internal import Bytes
internal import JSONStore
internal import RESP
internal import Store

/// The indexed values of one document, checked and converted. One instance is reused for all documents.
///
///     bytes: (attribute number | length | value) ...  in the order of the schema
///
/// A value is the text of a TEXT or TAG field, the eight bytes of a number or a packed `Place`, or a stored vector.
struct Extract: ~Copyable {
    /// Why a document cannot be indexed.
    struct Failure: Error {
        let reason: String
    }

    /// The most values that the paths of a schema may visit in one document: some tens of milliseconds.
    private static let pathUnitsMax = 1 << 22

    private(set) var bytes = ByteBuffer()
    private(set) var score: Float = 1
    /// The INDEXMISSING attributes whose paths match only null or an empty array. As in Redis, these are not missing.
    private(set) var valueless: Set<Int> = []
    private var numbers: [Double] = []

    /// Equal for two versions of a document that are indexed alike.
    var digest: UInt64 {
        valueless.reduce(XXH3.hash(bytes.readable) &+ UInt64(score.bitPattern)) {
            var random = SeededGenerator(seed: UInt64($1))
            return $0 &+ random.next()
        }
    }

    /// Replaces the contents with those of a key of the definition's type.
    mutating func read(
        _ handle: KeyHandle, in keyspace: borrowing Keyspace, _ definition: IndexDefinition,
        _ work: inout Work
    ) throws(Failure) {
        bytes.removeAll(keepingCapacityUpTo: 64 << 10)
        score = Float(definition.score)
        if !valueless.isEmpty { valueless = [] }
        work.spend(200 * definition.attributes.count)
        defer { work.spend(4 * bytes.count) }
        if definition.isJSON {
            var budget = PathBudget(limit: Self.pathUnitsMax, allowsPatterns: false)
            defer { work.spend(20 * budget.spent) }
            try read(keyspace.json(handle).root, definition, &budget)
        } else {
            try read(keyspace.hash(handle), definition)
        }
        // Each takes at least a byte.
        if bytes.count > SearchLimits.documentTermsMax,
            termCount(definition) > SearchLimits.documentTermsMax
        {
            throw Failure(
                reason:
                    "The document has more than \(SearchLimits.documentTermsMax) words and other values"
            )
        }
    }

    private func termCount(_ definition: IndexDefinition) -> Int {
        var reader = ByteReader(bytes.readable)
        var count = 0
        while let number = try? reader.readInteger(), let value = try? reader.readLengthPrefixed() {
            count += 1
            switch definition.attributes[number].kind {
            case .tag(let separator?, _):
                for at in value.indices where value[at] == separator { count += 1 }
            case .text:
                var at = 0
                while Tokenizer.skipSeparators(in: value, &at) {
                    Tokenizer.skipWord(in: value, &at)
                    count += 1
                }
            default: break
            }
        }
        return count
    }

    private mutating func setScore(_ number: Double?) {
        if let number, (0...1e9).contains(number) { score = Float(number) }
    }

    // MARK: Hashes

    private mutating func read(_ hash: HashValue, _ definition: IndexDefinition) throws(Failure) {
        if let field = definition.scoreField {
            setScore(hash.withValue(of: field.span) { FloatText.parse($0) } ?? nil)
        }
        let attributes = definition.attributes
        for number in attributes.indices {
            let (identifier, kind) = (attributes[number].identifier, attributes[number].kind)
            if hash.withValue(of: identifier.span, { add($0, kind, number) }) == false {
                throw failure(of: attributes[number])
            }
        }
    }

    /// Returns false if the text is no value of this kind, or the document is too large.
    private mutating func add(_ text: Span<UInt8>, _ kind: Attribute.Kind, _ number: Int) -> Bool {
        switch kind {
        case .text, .tag:
            guard begin(number, count: text.count) else { return false }
            bytes.append(text)
            return true
        case .numeric: return add(FloatText.parse(text), number)
        case .geo: return add(Place(text)?.packed, number)
        case .vector(let space):
            guard text.count == space.blobBytes else { return false }
            space.decode(text, into: &numbers)
            return addVector(space, number)
        }
    }

    private mutating func add(_ value: Double?, _ number: Int) -> Bool {
        guard let value, !value.isNaN, begin(number, count: 8) else { return false }
        bytes.append(double: value)
        return true
    }

    private mutating func addVector(_ space: VectorSpace, _ number: Int) -> Bool {
        numbers.count == space.dimensions && begin(number, count: space.storedBytes)
            && space.store(numbers, to: &bytes)
    }

    private mutating func begin(_ number: Int, count: Int) -> Bool {
        guard count <= SearchLimits.documentBytesMax - bytes.count else { return false }
        bytes.append(integer: number)
        bytes.append(integer: count)
        return true
    }

    private func failure(of attribute: Attribute) -> Failure {
        Failure(
            reason:
                "Field \(attribute.name.excerpt) is no valid \(attribute.typeName) value, or the document is too large"
        )
    }

    // MARK: JSON

    private mutating func read(
        _ root: JSONNode, _ definition: IndexDefinition, _ budget: inout PathBudget
    ) throws(Failure) {
        try? definition.scorePath?.forEachMatch(in: root, budget: &budget) {
            setScore($0.isNumber ? $0.double : nil)
            return false
        }
        let attributes = definition.attributes
        for number in attributes.indices {
            let kind = attributes[number].kind
            var (isValid, skipped, hasMatch) = (true, 0, false)
            let start = bytes.count
            let isComplete: Void? = try? attributes[number].path?.forEachMatch(
                in: root, budget: &budget
            ) {
                hasMatch = true
                isValid = add(match: $0, kind, number, skipped: &skipped)
                return isValid
            }
            guard isValid, isComplete != nil, (try? budget.spend(skipped)) != nil else {
                throw failure(of: attributes[number])
            }
            if hasMatch, bytes.count == start, attributes[number].indexesMissing {
                valueless.insert(number)
            }
        }
    }

    /// Adds a value, or the elements of an array of values.
    ///
    /// - Parameter skipped: counts the nulls in arrays, which take time but no space.
    private mutating func add(
        match: JSONNode, _ kind: Attribute.Kind, _ number: Int, skipped: inout Int
    ) -> Bool {
        var isList = match.kind == .array
        if case .vector = kind { isList = isList && match.element(at: 0)?.isNumber != true }
        guard isList else { return add(match, kind, number) }
        for child in match.children {
            if child.value.kind == .null { skipped += 1 }
            guard skipped < Self.pathUnitsMax, add(child.value, kind, number) else { return false }
        }
        return true
    }

    private mutating func add(_ node: JSONNode, _ kind: Attribute.Kind, _ number: Int) -> Bool {
        switch (kind, node.kind) {
        case (_, .null): return true
        case (.text, .string), (.tag, .string), (.geo, .string):
            return add(node.string, kind, number)
        case (.tag, .boolean):
            let text = Array((node.boolean ? "true" : "false").utf8)
            return add(text.span, kind, number)
        case (.numeric, _) where node.isNumber: return add(node.double, number)
        case (.vector(let space), .array):
            numbers.removeAll(keepingCapacity: true)
            for child in node.children {
                guard child.value.isNumber, numbers.count < space.dimensions else { return false }
                numbers.append(child.value.double)
            }
            return addVector(space, number)
        default: return false
        }
    }
}

extension JSONNode {
    var isNumber: Bool { kind == .integer || kind == .unsigned || kind == .double }
}
