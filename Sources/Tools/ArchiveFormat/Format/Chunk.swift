public import Raft

/// Committed entries of all groups, and the cuts that they complete.
public struct Chunk: Equatable, Sendable {
    /// Consecutive entries of one group.
    public struct Run: Equatable, Sendable {
        public var group: GroupID
        public var first: LogIndex
        public var last: LogIndex
        public var lastTerm: Term
        /// For `EntryRecords`.
        public var records: [UInt8]
    }

    /// At most one for each group, by ascending group, so that parents come before their children.
    public var runs: [Run] = []
    /// Oldest first.
    public var cuts: [ArchivedCut] = []

    public init() {}

    /// The size of its entries.
    public var bytes: Int { runs.reduce(0) { $0 + $1.records.count } }

    /// Adds the contents of a later chunk of the same timeline.
    public mutating func append(_ next: Chunk) {
        for run in next.runs { append(run) }
        cuts += next.cuts
    }

    mutating func append(_ run: Run) {
        let at = runs.firstIndex { $0.group >= run.group } ?? runs.count
        guard at < runs.count, runs[at].group == run.group else { return runs.insert(run, at: at) }
        guard runs[at].last == run.first - 1 else {
            // Retention has dropped a chunk between the two, so the earlier entries have expired as well.
            runs[at] = run
            return
        }
        runs[at].last = run.last
        runs[at].lastTerm = run.lastTerm
        runs[at].records += run.records
    }

    /// Describes it for the catalog.
    public func summary(name: String, level: Int = 0) -> ChunkSummary {
        let times = cuts.map(\.time)
        return ChunkSummary(
            name: name, bytes: bytes, level: level,
            runs: runs.map {
                .init(group: $0.group, first: $0.first, last: $0.last, lastTerm: $0.lastTerm)
            }, times: times.min().map { $0...(times.max() ?? $0) })
    }
}

/// What the catalog knows of a chunk.
public struct ChunkSummary: Equatable, Sendable {
    /// The entries of one group. Invariant: 0 < `first` <= `last`.
    public struct Run: Equatable, Sendable {
        public var group: GroupID
        public var first: LogIndex
        public var last: LogIndex
        public var lastTerm: Term
    }

    public var name: String
    /// The size of its entries before compression.
    public var bytes: Int
    /// How often they have been compacted.
    public var level: Int
    public var runs: [Run]
    /// From its first cut to its last, in milliseconds since 1970; nil if it has none.
    public var times: ClosedRange<Int64>?
}
