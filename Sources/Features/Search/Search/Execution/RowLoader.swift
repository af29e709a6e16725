internal import Bytes
internal import JSONStore
internal import Store

/// Reads the values of rows from the keyspace.
struct RowLoader {
    let plan: Plan
    /// If true, a cold value is only requested, and the rows are useless.
    let mayAwaitValues: Bool
    private(set) var awaitsValues = false
    private var reader: FieldReader
    private var highlighter = Highlighter()

    /// The bytes that were read or requested so far.
    var bytes: Int { reader.bytes }

    /// - Parameter limit: the most bytes of all values together.
    init(plan: Plan, limit: Int, mayAwaitValues: Bool) {
        self.plan = plan
        reader = FieldReader(limit: limit)
        self.mayAwaitValues = mayAwaitValues
    }

    /// Whether sorting must read each document, because the index lacks its sort key.
    var sortsByStoredValue: Bool {
        guard case .stored(let field) = plan.sortSource, let attribute = field.attribute?.schema
        else { return false }
        return attribute.kind != .numeric && (!attribute.isSortable || attribute.kind == .geo)
    }

    /// The value that `SORTBY` compares.
    mutating func sortKey(
        of document: Int, in segment: Segment, _ keyspace: borrowing Keyspace, _ work: inout Work
    ) throws(SearchError) -> Value {
        guard case .stored(let field) = plan.sortSource, let (number, attribute) = field.attribute
        else {
            guard case .distance(let query) = plan.sortSource else { return .missing }
            try work.charge(query.work(for: 1, in: segment))
            return query.distance(to: document, in: segment).map(Value.number) ?? .missing
        }
        guard sortsByStoredValue else {
            let key = segment.sortKey(number, of: document)
            guard !key.isNaN else { return .missing }
            if attribute.kind == .numeric { return .number(key) }
            try work.charge(60)
            let text = segment.terms[Int(key)].extracting(droppingFirst: TermSpace.headerBytes)
                .copied
            return .text(text)
        }
        var value = Value.missing
        try withValue(of: segment.key(of: document), in: keyspace, &work) {
            (own, handle, work) throws(SearchError) in
            value = try own.reader.read(field, of: handle, in: keyspace, as: .firstElement, &work)
        }
        guard case .text(let text) = value else { return value.isNull ? .missing : value }
        var key = ByteBuffer()
        Analyzer.appendSortKey(of: text.span, isVerbatim: attribute.sortsVerbatim, to: &key)
        return .text(key.copyBytes())
    }

    mutating func content(
        of row: Row, _ document: Int, in segment: Segment, _ keyspace: borrowing Keyspace,
        _ work: inout Work
    ) throws(SearchError) -> Row.Content {
        var content = Row.Content()
        var needsValue = plan.selection.loadsAll
        for source in plan.sources {
            var value = Value.missing
            switch source {
            case .nothing: break
            case .key: value = .text(row.key)
            case .score: value = .number(row.score)
            case .distance(let query):
                try work.charge(query.work(for: 1, in: segment))
                value = query.distance(to: document, in: segment).map(Value.number) ?? .missing
            case .stored: needsValue = true
            }
            try reader.count(value.byteCount, &work)
            content.values.append(value)
        }
        guard needsValue else { return content }
        try withValue(of: row.key.span, in: keyspace, &work) {
            (own, handle, work) throws(SearchError) in
            try own.readStored(into: &content, of: handle, in: keyspace, &work)
        }
        if !plan.selection.highlights.isEmpty, !awaitsValues {
            try highlighter.mark(&content, of: document, in: segment, plan, &reader, &work)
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
        try reader.count(keyspace.decodingBytes(of: handle), &work)
        if mayAwaitValues, !keyspace.loadsWithoutBlocking(handle) { awaitsValues = true }
        guard !awaitsValues else { return }
        var failure: SearchError?
        keyspace.withoutWarming(handle) { handle in
            do throws(SearchError) { try body(&self, handle, &work) } catch { failure = error }
        }
        if let failure { throw failure }
    }

    private mutating func readStored(
        into content: inout Row.Content, of handle: KeyHandle, in keyspace: borrowing Keyspace,
        _ work: inout Work
    ) throws(SearchError) {
        let selection = plan.selection
        let withMatches = selection.dialect >= 3 && plan.definition.isJSON
        for (at, source) in plan.sources.enumerated() {
            guard case .stored(let field) = source else { continue }
            // Redis reads a SORTABLE field from its index unless it is told to load it, and in dialect 3 even then.
            let isSortable =
                field.attribute?.schema.isSortable == true
                && (withMatches || selection.implicitLoads.contains(at))
            content.values[at] = try reader.read(
                field, of: handle, in: keyspace, as: isSortable ? .sortable : .plain,
                withMatches: withMatches, &work)
        }
        guard selection.loadsAll else { return }
        if plan.definition.isJSON {
            let text = try reader.printed(
                [keyspace.json(handle).root], inArray: selection.dialect >= 3, &work)
            return content.fields = [[UInt8(ascii: "$")], text]
        }
        try reader.count(keyspace.bytes(of: handle) + 112 * keyspace.hash(handle).count, &work)
        keyspace.hash(handle).forEach { field, value in
            content.fields += [field.copied, value.copied]
            return true
        }
    }
}
