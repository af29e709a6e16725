public import Bytes

/// The history of one workload: every call with its object, times and outcome.
public struct Journal<Model: SequentialModel> {
    public struct Item {
        public var object: Int
        public var entry: HistoryEntry<Model.Call, Model.Result>
        public var isRejected = false
    }

    /// How many counterexamples of each kind are reduced. Each may take seconds.
    private static var reductionsMax: Int { 5 }

    public private(set) var items: [Item] = []

    public init() {}

    /// Records a call when it is made.
    /// - Returns: its token.
    public mutating func began(
        _ call: Model.Call, on object: Int, session: Int, now: Moment
    ) -> Int {
        items.append(
            Item(
                object: object,
                entry: HistoryEntry(call, nil, invoked: now, returned: .never, session: session)))
        return items.count - 1
    }

    public mutating func replied(_ token: Int, _ result: Model.Result, now: Moment) {
        items[token].entry.result = result
        items[token].entry.returned = now
    }

    public mutating func rejected(_ token: Int) { items[token].isRejected = true }

    /// The history of each object, in order of invocation.
    /// It omits rejected calls, which never ran.
    public func histories() -> [(object: Int, entries: [HistoryEntry<Model.Call, Model.Result>])] {
        var histories: [[HistoryEntry<Model.Call, Model.Result>]] = []
        for item in items where !item.isRejected {
            while histories.count <= item.object { histories.append([]) }
            histories[item.object].append(item.entry)
        }
        return histories.enumerated().map { ($0.offset, $0.element) }
    }

    /// The counts for a verdict.
    public func verdict() -> WorkloadVerdict {
        var verdict = WorkloadVerdict()
        for item in items {
            if item.isRejected {
                verdict.rejected += 1
            } else if item.entry.result != nil {
                verdict.replied += 1
            } else {
                verdict.unknown += 1
            }
        }
        return verdict
    }

    /// Adds to the verdict if an object's history is not linearizable, or cannot be decided.
    public func judge(
        _ history: [HistoryEntry<Model.Call, Model.Result>], of object: String,
        in workload: String, _ verdict: inout WorkloadVerdict
    ) {
        switch Linearizability<Model>.check(history) {
        case .linearizable: break
        case .undecided: verdict.undecided += 1
        case .impossible(_, let stuck):
            var violation = Violation(
                workload, "\(object) is not linearizable:\n" + Self.describe(history, stuck: stuck))
            var reduction = Reduction<Model>(history)
            var example = Counterexample(
                kind: reduction.kind, object: object,
                time: history[max(0, (stuck.min() ?? 0) - 1)].invoked)
            let alike = verdict.violations.count { $0.counterexample?.kind == example.kind }
            if alike < Self.reductionsMax { reduction.complete(&example) }
            violation.counterexample = example
            verdict.violations.append(violation)
        }
    }

    /// The calls around those where the search got stuck, for a report.
    static func describe(
        _ history: [HistoryEntry<Model.Call, Model.Result>], stuck: [Int]
    ) -> String {
        let stuckSet = Set(stuck)
        let near = (stuck.min() ?? 0) - 12...(stuck.max() ?? 0) + 12
        var lines: [String] = []
        for (i, entry) in history.enumerated() where near.contains(i) {
            let result = entry.result.map { "\($0)" } ?? "unknown"
            let mark = stuckSet.contains(i) ? ">" : " "
            lines.append(
                "  \(mark) \(entry.invoked)..\(entry.returned) s\(entry.session) "
                    + "\(entry.call) -> \(result)")
        }
        return lines.joined(separator: "\n")
    }
}

/// Objects that are used for a while and then abandoned, so that no history grows too long for the
/// linearizability search.
public struct RotatingObjects {
    private var uses: [Int]
    private var current: [Int]
    public private(set) var count: Int
    private let usesMax: Int
    /// Objects before this one were abandoned because acknowledged writes to them may be lost.
    public private(set) var firstCounted = 0

    /// - Parameters:
    ///   - active: how many objects are in use at a time.
    ///   - usesMax: the number of calls after which an object is replaced.
    public init(active: Int, usesMax: Int) {
        uses = Array(repeating: 0, count: active)
        current = Array(0..<active)
        count = active
        self.usesMax = usesMax
    }

    /// Abandons all objects used so far.
    public mutating func beginAnew() {
        firstCounted = count
        for place in current.indices {
            uses[place] = 0
            current[place] = count
            count += 1
        }
    }

    public mutating func pick(_ random: inout SeededGenerator) -> Int {
        let place = Int(random.below(UInt64(current.count)))
        uses[place] += 1
        let object = current[place]
        if uses[place] >= usesMax {
            uses[place] = 0
            current[place] = count
            count += 1
        }
        return object
    }
}
