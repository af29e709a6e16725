/// The part of one object's history that shows that it is not linearizable.
public struct Counterexample: Equatable, Sendable {
    public enum Kind: String, Sendable {
        /// The replies to the writes contradict each other, or the last read.
        case lostWrite = "lost write"
        /// The writes and the last read agree, but an earlier read does not fit them.
        case staleRead = "stale read"
    }

    /// One call.
    public struct Step: Equatable, Sendable {
        /// Nil for a write without a reply. `returned` is then `.never`, or when another call saw its value.
        public let session: Int?
        public let invoked, returned: Moment
        /// The call and its result.
        public let text: String
    }

    public let kind: Kind
    public let object: String
    /// About when it happened.
    public let time: Moment
    /// In the order of their invocation. Empty if the history was not reduced.
    public internal(set) var steps: [Step] = []
    /// The number of further writes. The steps are impossible whether and whenever those took effect.
    public internal(set) var omittedWrites = 0
}

/// Reduces a history that is not linearizable, greedily, until no further call can be left out.
///
/// Simply deleting calls would invent anomalies: without its write, any read is impossible. So each step only weakens the
/// history, which keeps a linearizable one linearizable. It cuts off the end, drops a call on which no other depends, or
/// forgets a reply.
struct Reduction<Model: SequentialModel> {
    private typealias Entry = HistoryEntry<Model.Call, Model.Result>

    /// For each attempt, of which there are some hundreds.
    private static var stepsMax: Int { 50_000 }
    /// So many steps are easier to read with all their replies.
    private static var readableCount: Int { 6 }

    private let original: [Entry]
    /// What is left of each entry.
    private var entries: [Entry?]
    private var dropped: [Entry] = []
    let kind: Counterexample.Kind

    /// - Parameter history: in the order of invocation, and not linearizable.
    init(_ history: [HistoryEntry<Model.Call, Model.Result>]) {
        original = history
        var writes: [Entry?] = history.map { Model.isRead($0.call, $0.result) ? nil : $0 }
        writes[history.count - 1] = history.last
        kind = Self.isImpossible(writes) ? .lostWrite : .staleRead
        entries = kind == .lostWrite ? writes : history
    }

    /// Fills in the steps.
    mutating func complete(_ example: inout Counterexample) {
        truncate()
        while dropCalls() {}
        if entries.count(where: { $0 != nil }) > Self.readableCount { forgetReplies() }
        let left = entries.indices.filter { entries[$0] != nil }
        let shown = left.filter { left.count <= Self.readableCount || entries[$0]?.result != nil }
        example.omittedWrites = left.count - shown.count
        example.steps = shown.map { original[$0] }.map { entry in
            let hasReply = entry.result != nil && entry.session != Preparation.unknownSession
            return Counterexample.Step(
                session: hasReply ? entry.session : nil, invoked: entry.invoked,
                returned: entry.returned,
                text: Model.text(of: entry.call, hasReply ? entry.result : nil))
        }
    }

    private static func isImpossible(_ entries: [Entry?]) -> Bool {
        let verdict = Linearizability<Model>.check(entries.compactMap { $0 }, stepsMax: stepsMax)
        return if case .impossible = verdict { true } else { false }
    }

    private static func withoutReply(_ entry: Entry) -> Entry {
        HistoryEntry(
            entry.call, nil, invoked: entry.invoked, returned: .never, session: entry.session)
    }

    /// Ends the history at the first reply that makes it impossible.
    private mutating func truncate() {
        for end in entries.compactMap({ $0?.returned }).sorted() {
            let start: [Entry?] = entries.map { entry in
                guard let entry, entry.invoked <= end else { return nil }
                return entry.returned <= end ? entry : Self.withoutReply(entry)
            }
            if Self.isImpossible(start) { return entries = start }
        }
    }

    /// Returns whether it has dropped any.
    ///
    /// The calls that were dropped before must stay dispensable. Otherwise the write that hid a dropped DEL could go, too,
    /// and an older SET would look lost.
    private mutating func dropCalls() -> Bool {
        let before = dropped.count
        for at in entries.indices {
            guard let entry = entries[at].take() else { continue }
            let rest = entries.compactMap { $0 }
            if ([entry] + dropped).allSatisfy({ Model.isDispensable($0, among: rest) }),
                Self.isImpossible(entries)
            {
                dropped.append(entry)
            } else {
                entries[at] = entry
            }
        }
        return dropped.count > before
    }

    private mutating func forgetReplies() {
        for at in entries.indices {
            guard let entry = entries[at], entry.result != nil else { continue }
            entries[at] = Self.withoutReply(entry)
            if !Self.isImpossible(entries) { entries[at] = entry }
        }
    }
}
