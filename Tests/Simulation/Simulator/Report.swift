public import Bytes

/// What a run found, and how much happened in it.
public struct Report: Sendable {
    public let seed: UInt64
    public let options: String
    public var violations: [Violation] = []
    /// The events without which the scenario proves nothing,
    /// and how often each occurred; empty for a random run.
    public var preconditions: [Precondition] = []
    /// How fast the healed majority elected leaders.
    public var progress = CoreProgress()
    /// Calls that were answered, rejected without being executed, and of unknown outcome.
    public var replied = 0
    public var rejected = 0
    public var unknown = 0
    /// Objects whose history exceeded the step limit of the linearizability check.
    public var undecided = 0
    /// How often the histories contained each case that a workload counts.
    public var occurrences: [String: Int] = [:]
    public var faults = FaultCounts()
    public var events = 0
    public var simulated = Interval(nanoseconds: 0)
    /// Two runs of one seed have the same hash.
    public var traceHash: UInt64 = 0
    /// State hashes compared between replicas at the same index.
    public var comparisons = 0
    /// Elections won.
    public var leaderships = 0
    /// Snapshots that became durable, were loaded, and were received completely from a peer.
    public var snapshotsWritten = 0
    public var snapshotsLoaded = 0
    public var snapshotsInstalled = 0
    /// Flipped bits by target.
    public var flips: [DamagePlace: Int] = [:]
    /// The disasters that the options enable, whether they occurred or not.
    public var disasters: [FaultOptions.Disaster] = []
    /// The other faults that the options enable.
    public var asked: [Fault] = []
    /// The last lines of the nodes' diagnostic logs, if the run failed. A replay's trace shows what
    /// led up to the failure.
    public var nodeLines: [String] = []

    /// An event without which a scenario proves nothing.
    public struct Precondition: Equatable, Sendable {
        public var what: String
        public var times: Int
    }

    public init(seed: UInt64, options: String) {
        self.seed = seed
        self.options = options
    }

    /// Simulated time in milliseconds.
    public var simulatedMilliseconds: Int64 { simulated.milliseconds }

    public var isClean: Bool { violations.isEmpty }

    mutating func add(_ verdict: WorkloadVerdict) {
        violations += verdict.violations
        replied += verdict.replied
        rejected += verdict.rejected
        unknown += verdict.unknown
        undecided += verdict.undecided
        occurrences.merge(verdict.occurrences, uniquingKeysWith: +)
    }

    /// `times what` for every precondition.
    public var took: String {
        preconditions.map { "\($0.times) \($0.what)" }.joined(separator: ", ")
    }

    /// A one-line summary of the run.
    public var summary: String {
        "seed=\(seed) \(isClean ? "ok" : "FAILED") events=\(events) "
            + "simulated=\(simulated.milliseconds / 1000)s answered=\(replied) "
            + "rejected=\(rejected) unknown=\(unknown) undecided=\(undecided) "
            + "leaders=\(leaderships) hashes=\(comparisons) "
            + "snapshots=\(snapshotsWritten)/\(snapshotsLoaded)/\(snapshotsInstalled) "
            + "trace=\(String(traceHash, radix: 16))"
    }
}
