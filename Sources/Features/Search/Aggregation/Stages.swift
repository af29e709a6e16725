internal import Bytes
internal import HeapModule
internal import Search

/// One step of a pipeline. It passes a record on at once, drops it, or keeps it until its input has ended.
protocol Stage: AnyObject {
    /// The memory of what it keeps.
    var byteCount: Int { get }
    func accept(_ record: Record, _ work: inout Work) throws(SearchError) -> Record?
    /// Whether it keeps any records.
    var hasMore: Bool { get }
    /// After the input has ended: takes out the next of those, and returns it unless it is dropped.
    func emit(_ work: inout Work) throws(SearchError) -> Record?
}

extension Stage {
    var byteCount: Int { 0 }
    var hasMore: Bool { false }
    func emit(_ work: inout Work) -> Record? { nil }
}

/// `APPLY`, or `FILTER` if it has no column.
final class Evaluation: Stage {
    private let expression: Expression
    let column: Int?

    init(_ expression: Expression, into column: Int?) {
        self.expression = expression
        self.column = column
    }

    func accept(_ record: Record, _ work: inout Work) throws(SearchError) -> Record? {
        let value = try expression.evaluate(record.values, &work)
        guard let column else { return value.isTrue ? record : nil }
        var record = record
        record.values[column] = value
        return record
    }
}

/// `GROUPBY`. A record with a list among its keys belongs to one group for each element.
final class Grouping: Stage {
    /// The groups that one record can belong to.
    private static let combinationsMax = 16_384

    private let keys: [Int]
    private let reducers: [Reducer]
    /// The number of columns behind it: the keys, the reducers' results, and those that later steps add.
    var width = 0
    private var numbers: [[Value]: Int] = [:]
    /// Equal keys may be written differently. Those of the record with the lowest origin are shown, whichever came first.
    private var groups: [(keys: [Value], origin: Value, states: [Reducer.State])] = []
    private var random: SeededGenerator
    private(set) var byteCount = 0

    init(by keys: [Int], _ reducers: [Reducer], seed: UInt64) {
        self.keys = keys
        self.reducers = reducers
        random = SeededGenerator(seed: seed)
    }

    func accept(_ record: Record, _ work: inout Work) throws(SearchError) -> Record? {
        var combinations: [[Value]] = [[]]
        for key in keys {
            var values = [record.values[key].isMissing ? .null : record.values[key]]
            if case .list(let elements) = values[0] {
                values = elements.isEmpty ? [.null] : elements
            }
            guard combinations.count * values.count <= Self.combinationsMax else {
                throw .tooMuchWork
            }
            try work.charge((100 + 20 * keys.count) * combinations.count * values.count)
            combinations = combinations.flatMap { start in values.map { start + [$0] } }
        }
        for combination in combinations {
            try work.charge((1 + reducers.count) * (100 + record.byteCount / 4))
            let number = numbers[combination] ?? begin(combination, record.origin)
            if combination.contains(where: \.hasOwnText), record.origin < groups[number].origin {
                byteCount +=
                    Value.list(combination).byteCount - Value.list(groups[number].keys).byteCount
                (groups[number].keys, groups[number].origin) = (combination, record.origin)
            }
            for (at, reducer) in reducers.enumerated() {
                byteCount += reducer.add(record, to: &groups[number].states[at], &random)
            }
        }
        return nil
    }

    private func begin(_ keys: [Value], _ origin: Value) -> Int {
        numbers[keys] = groups.count
        groups.append((keys, origin, reducers.map { _ in Reducer.State() }))
        byteCount += Value.list(keys).byteCount + origin.byteCount + 64 * (2 + reducers.count)
        return groups.count - 1
    }

    var hasMore: Bool { !groups.isEmpty }

    func emit(_ work: inout Work) throws(SearchError) -> Record? {
        let (keys, _, states) = groups.removeLast()
        if groups.isEmpty { byteCount = 0 }
        numbers[keys] = nil
        var values = keys
        for (reducer, state) in zip(reducers, states) {
            values.append(try reducer.result(of: state, &work))
        }
        values += repeatElement(.missing, count: width - values.count)
        return Record(values: values, origin: .list(keys))
    }
}

/// `SORTBY` and `LIMIT`.
final class SortStage: Stage {
    private struct Entry: Comparable {
        let record: Record
        let keys: [SortKey]

        static func == (one: Self, other: Self) -> Bool { one.record.origin == other.record.origin }

        static func < (one: Self, other: Self) -> Bool {
            for key in one.keys {
                let order = one.record.values[key.column].compare(
                    to: other.record.values[key.column], isDescending: key.isDescending)
                if order != 0 { return order < 0 }
            }
            return one.record.origin < other.record.origin
        }
    }

    var keys: [SortKey] = []
    var offset = 0
    /// The count given by `LIMIT` or `MAX`.
    var count: Int?
    /// Whether it passes records on at once, because it has no keys and they arrive in order.
    var isStreaming = false

    /// The end of the page. As in Redis, sorting keeps ten rows by default.
    var end: Int { count.map { offset + $0 } ?? (hasSortBy ? 10 : .max) }
    /// `SORTBY 0` has no keys, but limits the rows all the same.
    var hasSortBy = false
    /// The number of records that it has accepted.
    private(set) var total = 0
    private(set) var byteCount = 0
    private var heap = Heap<Entry>()
    private var emitted = 0

    func accept(_ record: Record, _ work: inout Work) throws(SearchError) -> Record? {
        total += 1
        guard !isStreaming else { return total > offset && total <= end ? record : nil }
        let (entry, bytes) = (Entry(record: record, keys: keys), record.byteCount)
        try work.charge(300 + bytes / 4)
        if heap.count >= end {
            guard let last = heap.max, entry < last else { return nil }
            byteCount -= heap.removeMax().record.byteCount
        }
        heap.insert(entry)
        byteCount += bytes
        return nil
    }

    var hasMore: Bool { !heap.isEmpty }

    func emit(_ work: inout Work) throws(SearchError) -> Record? {
        var record = heap.removeMin().record
        byteCount -= record.byteCount
        try work.charge(1500 + record.byteCount / 4)
        emitted += 1
        record.origin = .number(Double(emitted))
        return emitted > offset ? record : nil
    }
}

extension Value {
    fileprivate var hasOwnText: Bool {
        switch self {
        case .matches: true
        case .numeral(let number, _): number.magnitude >= 0x1p53
        default: false
        }
    }
}
