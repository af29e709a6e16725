internal import Bytes
internal import Search

/// One `REDUCE` of a `GROUPBY`.
struct Reducer {
    enum Kind: String {
        case count = "COUNT"
        case distinct = "COUNT_DISTINCT"
        /// Exact here.
        case roughlyDistinct = "COUNT_DISTINCTISH"
        case sum = "SUM"
        case minimum = "MIN"
        case maximum = "MAX"
        case average = "AVG"
        case deviation = "STDDEV"
        case quantile = "QUANTILE"
        case list = "TOLIST"
        case first = "FIRST_VALUE"
        case sample = "RANDOM_SAMPLE"
    }

    /// What it remembers of one group.
    struct State {
        fileprivate var count = 0
        /// A sum or an extreme; for STDDEV, Welford's mean and sum of squares.
        fileprivate var (number, squares) = (0.0, 0.0)
        fileprivate var values: [Value] = []
        fileprivate var distinct: Set<Value> = []
    }

    private let kind: Kind
    private var column = 0
    /// Of QUANTILE, or the size of RANDOM_SAMPLE.
    private var parameter = 0.0
    /// The `BY` of FIRST_VALUE.
    private var order: SortKey?

    init(_ name: [UInt8], _ arguments: ArraySlice<[UInt8]>, _ columns: inout Columns)
        throws(SearchError)
    {
        guard let kind = Kind(rawValue: name.keyword) else {
            throw .unsupported("The reducer \(name.excerpt)")
        }
        self.kind = kind
        var words = ArgumentReader(arguments)
        let option = kind.rawValue
        if kind != .count {
            column = try columns.reading(Columns.name(try words.string(for: option)))
        }
        if kind == .quantile { parameter = try words.number(for: option, in: 0...1) }
        // The resolution of Redis's approximation. Here the result is exact.
        if kind == .quantile, !words.isAtEnd { _ = try words.integer(for: option) }
        if kind == .sample { parameter = Double(try words.integer(for: option, in: 0...1000)) }
        if kind == .first, words.take("BY") { order = try SortKey(from: &words, &columns) }
        guard words.isAtEnd else { throw ArgumentReader.bad(option, "Too many arguments") }
    }

    /// Returns the bytes by which the state has grown.
    func add(_ record: Record, to state: inout State, _ random: inout SeededGenerator) -> Int {
        guard kind != .count else {
            state.count += 1
            return 0
        }
        let value = record.values[column]
        switch kind {
        case .distinct, .roughlyDistinct, .list:
            var elements = (kind == .list ? value.isMissing : value.isNull) ? [] : [value]
            if kind == .list, case .list(let values) = value { elements = values }
            return elements.reduce(0) {
                $0 + (state.distinct.insert($1).inserted ? 2 * $1.byteCount : 0)
            }
        case .first:
            guard order == nil || !value.isMissing else { return 0 }
            let key = order.map { record.values[$0.column] } ?? .missing
            let candidate = [
                value.isMissing ? .null : value, key.isNull ? .missing : key, record.origin,
            ]
            if !state.values.isEmpty {
                let byKey = candidate[1].compare(
                    to: state.values[1], isDescending: order?.isDescending ?? false)
                guard byKey < 0 || byKey == 0 && candidate[2] < state.values[2] else { return 0 }
            }
            return Value.list(candidate).byteCount
                - Value.list(exchange(&state.values, with: candidate)).byteCount
        case .sample:
            guard !value.isMissing else { return 0 }
            // Vitter's algorithm R.
            state.count += 1
            guard state.values.count >= Int(parameter) else {
                state.values.append(value)
                return value.byteCount
            }
            let at = Int(random.below(UInt64(state.count)))
            guard at < state.values.count else { return 0 }
            return value.byteCount - exchange(&state.values[at], with: value).byteCount
        default:
            guard let number = value.number else { return 0 }
            add(number, to: &state)
            return kind == .quantile ? 48 : 0
        }
    }

    private func add(_ number: Double, to state: inout State) {
        state.count += 1
        switch kind {
        case .minimum: state.number = state.count == 1 ? number : min(state.number, number)
        case .maximum: state.number = state.count == 1 ? number : max(state.number, number)
        case .quantile: state.values.append(.number(number))
        case .deviation:
            let offset = number - state.number
            state.number += offset / Double(state.count)
            state.squares += offset * (number - state.number)
        default: state.number += number
        }
    }

    func result(of state: State, _ work: inout Work) throws(SearchError) -> Value {
        if kind == .quantile || kind == .list {
            try work.charge(200 * (state.values.count + state.distinct.count))
        }
        switch kind {
        case .count: return .number(Double(state.count))
        case .distinct, .roughlyDistinct: return .number(Double(state.distinct.count))
        case .sum: return .number(state.count == 0 ? .nan : state.number)
        case .minimum: return .number(state.count == 0 ? .infinity : state.number)
        case .maximum: return .number(state.count == 0 ? -.infinity : state.number)
        case .average: return .number(state.number / Double(state.count))
        case .deviation:
            return .number(
                state.count < 2 ? 0 : (state.squares / Double(state.count - 1)).squareRoot())
        case .quantile:
            // The nearest rank.
            let rank = Int((parameter * Double(state.count)).rounded(.up))
            return state.count == 0 ? .number(.nan) : state.values.sorted()[max(1, rank) - 1]
        case .list: return .list(state.distinct.sorted())
        case .first: return state.values.first ?? .null
        case .sample: return .list(state.values)
        }
    }
}

/// A property to sort by.
struct SortKey {
    let column: Int
    let isDescending: Bool

    /// Reads `property [ASC | DESC]`.
    init(from words: inout ArgumentReader, _ columns: inout Columns) throws(SearchError) {
        column = try columns.reading(Columns.name(try words.string(for: "SORTBY")))
        isDescending = words.take("DESC")
        if !isDescending { _ = words.take("ASC") }
    }
}
