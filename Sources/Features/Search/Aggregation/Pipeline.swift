internal import Bytes
public import RESP
public import Search

/// Executes the steps of `FT.AGGREGATE` on the client's node, a slice at a time.
///
/// The groups send the rows that `selection` finds. If a step sorts or groups them, their order does not matter. Otherwise
/// they are streamed, in the order of their keys' positions. Either way the result does not depend on the number of groups.
public struct Pipeline {
    /// What the groups must execute.
    public private(set) var selection: Selection
    public let ranking: Plan.Ranking
    public var result = AggregateResult()
    private var stages: [any Stage] = []
    /// The number of columns before the first `GROUPBY`, and the column of each load.
    private var (width, loaded) = (0, [Int]())
    /// The next row is the last.
    private var input: [Row] = []
    private var hasEnded = false
    private let wantsCount: Bool

    /// - Parameter seed: for RANDOM_SAMPLE.
    public init(_ request: AggregateRequest, _ definition: IndexDefinition, seed: UInt64)
        throws(SearchError)
    {
        selection = request.selection
        wantsCount = request.wantsCount
        let plan = try Plan(selection, definition)
        ranking = plan.ranking
        let loadsAll = selection.loadsAll
        var columns = Columns {
            loadsAll || $0 == Plan.keyName || definition.number(of: $0) != nil
        }
        for name in (selection.wantsScores ? [Plan.scoreName] : []) + plan.distanceNames {
            try columns.load(name, as: name)
        }
        let parameters = try selection.parameterTable()
        for step in request.steps { try add(step, &columns, parameters, seed: seed) }
        _ = arrangement()
        close(columns)
        try plan.check(loads: selection.loads)
        // The fields of `LOAD *` take the place of what the index has.
        if loadsAll, !definition.isJSON { selection.implicitLoads = [] }
        result.names = columns.names
        head = stages.first { !($0 is Evaluation) } as? SortStage
        if head?.keys.isEmpty == false { head = nil }
        head?.isStreaming = true
    }

    /// The first stage that depends on other rows, if it only counts them.
    private var head: SortStage?

    /// Whether the rows must arrive in order, and results are available before the input has ended.
    public var isStreaming: Bool { head != nil }
    /// Whether `LIMIT` has been reached, so that further rows would change nothing. `LIMIT 0 0` asks for their number.
    public var isSatisfied: Bool {
        !wantsCount && head.map { $0.end > $0.offset && $0.total >= $0.end } ?? false
    }

    // MARK: Compiling

    private mutating func add(
        _ step: AggregateRequest.Step, _ columns: inout Columns, _ parameters: [[UInt8]: [UInt8]],
        seed: UInt64
    ) throws(SearchError) {
        switch step {
        case .load(let list):
            try Plan.check(loadCount: list.count)
            for (source, alias) in list {
                try load(Columns.name(source), as: alias ?? Columns.name(source), &columns)
            }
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
            // Redis refuses a second one.
            if arrangement().hasSortBy { stages.append(SortStage()) }
            let arrangement = arrangement()
            (arrangement.keys, arrangement.hasSortBy) = (keys, true)
            arrangement.count = most.map { min($0, 1 << 60) } ?? arrangement.count
            // Its keys may come from a step behind the `LIMIT` that it is combined with.
            if stages.last !== arrangement {
                stages.removeAll { $0 === arrangement }
                stages.append(arrangement)
            }
        case .limit(let offset, let count):
            let arrangement = arrangement()
            (arrangement.offset, arrangement.count) = (offset, count)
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

    /// A name keeps its value, unless an earlier step has merely read it from the index.
    private mutating func load(_ source: [UInt8], as name: [UInt8], _ columns: inout Columns)
        throws(SearchError)
    {
        guard let column = columns.names.firstIndex(of: name) else {
            _ = try columns.load(source, as: name)
            return
        }
        guard columns.loads.contains(where: { $0.column == column && $0.isImplicit }),
            !stages.contains(where: { ($0 as? Evaluation)?.column == column })
        else { return }
        stages.append(Evaluation(.column(try columns.load(source, as: nil)), into: column))
    }

    /// The arrangement since the last `GROUPBY`, after adding one if need be. As in Redis, `SORTBY` and `LIMIT` are one step,
    /// even with others between them.
    private mutating func arrangement() -> SortStage {
        if let last = stages.last(where: { !($0 is Evaluation) }) as? SortStage { return last }
        let added = SortStage()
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
        selection.implicitLoads = Set(columns.loads.indices.filter { columns.loads[$0].isImplicit })
        loaded = columns.loads.map(\.column)
    }

    // MARK: Running

    /// The memory of the rows that it holds, except for those that wait for `run`.
    public var byteCount: Int { stages.reduce(result.byteCount) { $0 + $1.byteCount } }

    public mutating func add(_ rows: [Row]) { input.insert(contentsOf: rows.reversed(), at: 0) }

    /// No more rows will come.
    public mutating func endInput() { hasEnded = true }

    /// Works for about a millisecond. Returns true if it has used up its input; after `endInput`, `result` is then complete.
    public mutating func run() throws(SearchError) -> Bool {
        var work = Work(budget: Work.millisecond)
        while !work.isExhausted {
            if isSatisfied { input = [] }
            if let row = input.popLast() {
                try pass(record(of: row), from: 0, &work)
            } else if hasEnded, let at = stages.firstIndex(where: \.hasMore) {
                work.spend(200)
                try pass(try stages[at].emit(&work), from: at + 1, &work)
            } else {
                result.total = (stages.last { $0 is SortStage } as? SortStage)?.total ?? 0
                return true
            }
        }
        return false
    }

    private func record(of row: Row) -> Record {
        var values = [Value](repeating: .missing, count: width)
        for (column, value) in zip(loaded, row.content?.values ?? []) { values[column] = value }
        let origin: Value = ranking.isNearest ? .list([row.rank, .text(row.key)]) : .text(row.key)
        return Record(values: values, fields: row.content?.fields ?? [], origin: origin)
    }

    private mutating func pass(_ record: Record?, from start: Int, _ work: inout Work)
        throws(SearchError)
    {
        guard var record else { return }
        work.spend(100)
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
    /// The number of rows that have reached the last `SORTBY` or `LIMIT`.
    public fileprivate(set) var total = 0
    /// The memory of the rows, and of the names that the reply repeats in each.
    public private(set) var byteCount = 0
    fileprivate var names: [[UInt8]?] = [] {
        didSet { nameBytes = names.reduce(0) { $0 + ($1?.count ?? 0) } }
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
        if 2 * sent >= records.count { records.removeFirst(exchange(&sent, with: 0)) }
        byteCount -= record.byteCount + nameBytes
        Row.Content(values: record.values, fields: record.fields).write(naming: names, to: &reply)
    }
}
