internal import Bytes
internal import JSONStore
internal import Store

/// Reads the values of rows from the keyspace.
struct RowLoader {
    let plan: Plan
    /// The most bytes of all values together.
    let limit: Int
    /// If true, a cold value is only requested, and the rows are useless.
    let mayAwaitValues: Bool
    private(set) var awaitsValues = false
    /// The bytes that were read or requested so far.
    private(set) var bytes = 0

    init(plan: Plan, limit: Int, mayAwaitValues: Bool) {
        self.plan = plan
        self.limit = limit
        self.mayAwaitValues = mayAwaitValues
    }

    /// Whether sorting must read each document, because the index lacks its sort key.
    var sortsByStoredValue: Bool {
        guard case .stored(_, _, let number?) = plan.sortSource else { return false }
        let attribute = plan.definition.attributes[number]
        return attribute.kind != .numeric && (!attribute.isSortable || attribute.kind == .geo)
    }

    /// The value that `SORTBY` compares.
    mutating func sortKey(
        of document: Int, in segment: Segment, _ keyspace: borrowing Keyspace, _ work: inout Work
    ) throws(SearchError) -> Value {
        guard case .stored(let field, let path, let number?) = plan.sortSource else {
            guard case .distance(let query) = plan.sortSource else { return .null }
            try work.charge(query.work(for: 1, in: segment))
            return query.distance(to: document, in: segment).map(Value.number) ?? .null
        }
        guard sortsByStoredValue else {
            let key = segment.sortKey(number, of: document)
            guard !key.isNaN else { return .null }
            if plan.definition.attributes[number].kind == .numeric { return .number(key) }
            try work.charge(60)
            return .text(
                segment.terms[Int(key)].extracting(droppingFirst: TermSpace.headerBytes).copied)
        }
        var value = Value.null
        try withValue(of: segment.key(of: document), in: keyspace, &work) {
            (own, handle, work) throws(SearchError) in
            value = try own.read(field, path, of: handle, in: keyspace, as: .firstElement, &work)
        }
        guard let text = value.text else { return .null }
        var key = ByteBuffer()
        let isVerbatim = plan.definition.attributes[number].sortsVerbatim
        Analyzer.appendSortKey(of: text.span, isVerbatim: isVerbatim, to: &key)
        return .text(key.copyBytes())
    }

    mutating func content(
        of row: Row, _ document: Int, in segment: Segment, _ keyspace: borrowing Keyspace,
        _ work: inout Work
    ) throws(SearchError) -> Row.Content {
        var content = Row.Content()
        var needsValue = plan.selection.loadsAll
        for source in plan.sources {
            var value = Value.null
            switch source {
            case .nothing: break
            case .key: value = .text(row.key)
            case .score: value = .number(row.score)
            case .distance(let query):
                try work.charge(query.work(for: 1, in: segment))
                value = query.distance(to: document, in: segment).map(Value.number) ?? .null
            case .stored: needsValue = true
            }
            try count(value.byteCount, &work)
            content.values.append(value)
        }
        guard needsValue else { return content }
        try withValue(of: row.key.span, in: keyspace, &work) {
            (own, handle, work) throws(SearchError) in
            try own.readStored(into: &content, of: handle, in: keyspace, &work)
        }
        return content
    }

    /// Calls `body` unless the value must be awaited.
    private mutating func withValue(
        of key: Span<UInt8>, in keyspace: borrowing Keyspace, _ work: inout Work,
        _ body: (inout RowLoader, KeyHandle, inout Work) throws(SearchError) -> Void
    ) throws(SearchError) {
        guard let handle = keyspace.inspect(key, in: 0).1 else {
            invariantFailed("an index has a deleted document")
        }
        try work.charge(300)
        try count(keyspace.decodingBytes(of: handle), &work)
        if mayAwaitValues, !keyspace.loadsWithoutBlocking(handle) { awaitsValues = true }
        guard !awaitsValues else { return }
        var failure: SearchError?
        keyspace.withoutWarming(handle) { handle in
            do throws(SearchError) { try body(&self, handle, &work) } catch { failure = error }
        }
        if let failure { throw failure }
    }

    private mutating func count(_ added: Int, _ work: inout Work) throws(SearchError) {
        bytes += added
        guard bytes <= limit else { throw .tooLarge }
        try work.charge(added / 2)
    }

    private mutating func readStored(
        into content: inout Row.Content, of handle: KeyHandle, in keyspace: borrowing Keyspace,
        _ work: inout Work
    ) throws(SearchError) {
        let selection = plan.selection
        let form: Form = selection.isTyped ? .typed : selection.dialect >= 3 ? .allMatches : .text
        for (at, source) in plan.sources.enumerated() {
            guard case .stored(let field, let path, let attribute) = source else { continue }
            var value = try read(field, path, of: handle, in: keyspace, as: form, &work)
            if form == .typed, let attribute,
                plan.definition.attributes[attribute].kind == .numeric,
                let number = value.number, let text = value.text
            {
                value = .numeral(number, text)
            }
            content.values[at] = value
        }
        guard selection.loadsAll else { return }
        if plan.definition.isJSON {
            let root = keyspace.json(handle).root
            let text = try printed([root], inArray: selection.dialect >= 3, &work)
            return content.fields = [[UInt8(ascii: "$")], text]
        }
        try count(keyspace.bytes(of: handle) + 112 * keyspace.hash(handle).count, &work)
        keyspace.hash(handle).forEach { field, value in
            content.fields += [field.copied, value.copied]
            return true
        }
    }

    /// How the matches of a JSON path become a value.
    private enum Form {
        /// The first match: a string as it is, anything else as JSON text.
        case text
        /// The same, but a number remains one.
        case typed
        /// The same, but an array stands for its first element.
        case firstElement
        /// A JSON array of all matches.
        case allMatches
    }

    private mutating func read(
        _ field: [UInt8], _ path: JSONPath?, of handle: KeyHandle, in keyspace: borrowing Keyspace,
        as form: Form, _ work: inout Work
    ) throws(SearchError) -> Value {
        guard let path else {
            let text = keyspace.hash(handle).withValue(of: field.span) { $0.copied }
            try count(72 + (text?.count ?? 0), &work)
            return text.map(Value.text) ?? .null
        }
        var (matches, budget) = ([JSONNode](), PathBudget(limit: 1 << 22, allowsPatterns: false))
        do throws(PathError) {
            try path.forEachMatch(in: keyspace.json(handle).root, budget: &budget) {
                matches.append($0)
                return form == .allMatches
            }
        } catch {
            throw SearchError(reply: error.message)
        }
        try work.charge(20 * budget.spent)
        guard var node = matches.first else { return .null }
        if form == .allMatches { return .text(try printed(matches, inArray: true, &work)) }
        if form == .firstElement, node.kind == .array { node = node.element(at: 0) ?? .null }
        if node.kind == .null { return .null }
        if node.kind == .string {
            try count(node.string.count, &work)
            return .text(node.string.copied)
        }
        let text = try printed([node], inArray: false, &work)
        return form == .typed && node.isNumber ? .numeral(node.double, text) : .text(text)
    }

    private mutating func printed(_ nodes: [JSONNode], inArray: Bool, _ work: inout Work)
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
