public import RESP
public import Search

/// Executes the steps of `FT.AGGREGATE` on the client's node, a slice at a time.
///
/// The groups send the rows that `selection` finds, in any order. The pipeline always ends with an `Arrangement`, so its result
/// does not depend on that order.
public struct Pipeline {
    /// What the groups must execute.
    public private(set) var selection: Selection
    public private(set) var result = AggregateResult()
    private var stages: [any Stage] = []
    /// The number of columns before the first `GROUPBY`, and the column of each load.
    private var (width, loaded) = (0, [Int]())
    private var input: [Row] = []
    private var hasEnded = false
    private var isNearest = false

    /// - Parameter seed: for RANDOM_SAMPLE.
    public init(_ request: AggregateRequest, _ definition: IndexDefinition, seed: UInt64)
        throws(SearchError)
    {
        selection = request.selection
        let plan = try Plan(selection, definition)
        isNearest = plan.nearestCount != nil
        let loadsAll = selection.loadsAll
        var columns = Columns {
            loadsAll || $0 == Plan.keyName || definition.number(of: $0) != nil
        }
        for name in (selection.wantsScores ? [Plan.scoreName] : []) + plan.distanceNames {
            try columns.load(name, as: name)
        }
        for (source, alias) in request.loads {
            try columns.load(Columns.name(source), as: alias ?? Columns.name(source))
        }
        let parameters = try selection.parameterTable()
        for step in request.steps { try add(step, &columns, parameters, seed: seed) }
        _ = arrangement()
        close(columns)
        result.names = columns.names
    }

    // MARK: Compiling

    private mutating func add(
        _ step: AggregateRequest.Step, _ columns: inout Columns, _ parameters: [[UInt8]: [UInt8]],
        seed: UInt64
    ) throws(SearchError) {
        switch step {
        case .apply(let text, let alias):
            let expression = try ExpressionParser.parse(text, parameters: parameters, &columns)
            stages.append(Evaluation(expression, into: try columns.writing(alias)))
        case .filter(let text):
            let expression = try ExpressionParser.parse(text, parameters: parameters, &columns)
            stages.append(Evaluation(expression, into: nil))
        case .sort(let list, let most):
            var (words, keys) = (ArgumentReader(list), [SortKey]())
            while !words.isAtEnd {
                guard keys.count < 64 else {
                    throw ArgumentReader.bad("SORTBY", "Too many properties")
                }
                keys.append(try SortKey(from: &words, &columns))
            }
            if (stages.last as? Arrangement)?.keys.isEmpty == false { stages.append(Arrangement()) }
            let arrangement = arrangement()
            arrangement.keys = keys
            arrangement.end = min(arrangement.end, most ?? .max)
        case .limit(let offset, let count):
            let arrangement = arrangement()
            arrangement.offset = offset
            arrangement.end = min(arrangement.end, offset + count)
        case .group(let properties, let reductions):
            var (keys, reducers, grouped) = ([Int](), [Reducer](), Columns())
            let names = properties.map(Columns.name)
            for name in names + reductions.map(\.alias) {
                guard grouped.names.count == (try grouped.writing(name)) else {
                    throw SearchError("Property `\(name.excerpt)` specified more than once")
                }
            }
            for name in names { keys.append(try columns.reading(name)) }
            for each in reductions {
                reducers.append(try Reducer(each.name, each.arguments, &columns))
            }
            close(columns)
            columns = grouped
            stages.append(Grouping(by: keys, reducers, seed: seed))
        }
    }

    /// The last stage, after adding one if need be. As in Redis, `SORTBY` and `LIMIT` in a row are one step.
    private mutating func arrangement() -> Arrangement {
        if let last = stages.last as? Arrangement { return last }
        let added = Arrangement()
        stages.append(added)
        return added
    }

    /// Tells the source of these columns how many there are.
    private mutating func close(_ columns: Columns) {
        if let grouping = stages.compactMap({ $0 as? Grouping }).last {
            return grouping.width = columns.names.count
        }
        width = columns.names.count
        selection.loads = columns.loads.map(\.source)
        loaded = columns.loads.map(\.column)
    }

    // MARK: Running

    /// The memory of the rows that it holds, except for those that wait for `run`.
    public var byteCount: Int { stages.reduce(result.byteCount) { $0 + $1.byteCount } }

    public mutating func add(_ rows: [Row]) { input += rows }

    /// No more rows will come.
    public mutating func endInput() { hasEnded = true }

    /// Works for about a millisecond. Returns true if it has used up its input; after `endInput`, `result` is then complete.
    public mutating func run() throws(SearchError) -> Bool {
        var work = Work(budget: Work.millisecond)
        while !work.isExhausted {
            if let row = input.popLast() {
                try pass(record(of: row), from: 0, &work)
            } else if hasEnded, let at = stages.firstIndex(where: \.hasMore) {
                work.spend(200)
                try pass(try stages[at].emit(&work), from: at + 1, &work)
            } else {
                result.total = (stages.last as? Arrangement)?.total ?? 0
                return true
            }
        }
        return false
    }

    private func record(of row: Row) -> Record {
        var values = [Value](repeating: .null, count: width)
        for (column, value) in zip(loaded, row.content?.values ?? []) { values[column] = value }
        let origin: Value = isNearest ? .list([row.rank, .text(row.key)]) : .text(row.key)
        return Record(values: values, fields: row.content?.fields ?? [], origin: origin)
    }

    private mutating func pass(_ record: Record?, from start: Int, _ work: inout Work)
        throws(SearchError)
    {
        guard var record else { return }
        for stage in stages[start...] {
            work.spend(100 + 10 * record.values.count)
            guard let next = try stage.accept(record, &work) else { return }
            record = next
        }
        result.append(record)
    }
}

/// The rows of an aggregation that have not been sent yet.
public struct AggregateResult {
    /// The number of rows before the last `LIMIT`.
    public fileprivate(set) var total = 0
    /// The memory of the rows, and of the names that the reply repeats in each.
    public private(set) var byteCount = 0
    fileprivate var names: [[UInt8]] = [] {
        didSet { nameBytes = names.reduce(0) { $0 + $1.count } }
    }
    private var nameBytes = 0
    private var records: [Record] = []
    private var sent = 0

    public var count: Int { records.count - sent }

    fileprivate mutating func append(_ record: Record) {
        records.append(record)
        byteCount += record.byteCount + nameBytes
    }

    /// Writes the next row as a map, and frees it. Missing values are left out.
    public mutating func writeNext(to reply: inout ReplyWriter) {
        let record = exchange(&records[sent], with: Record(values: [], origin: .null))
        sent += 1
        byteCount -= record.byteCount + nameBytes
        Row.Content(values: record.values, fields: record.fields).write(naming: names, to: &reply)
    }
}
