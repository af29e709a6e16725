public import Bytes

/// What a node reports about itself: metrics for INFO, lines for its log, and why it must stop.
/// Nothing here changes what the node does, except for `fatal`.
public struct Diagnostics: ~Copyable {
    public let startedAt: Instant
    /// Per-command metrics. `CommandStatistics` describes what is counted.
    public var commands = CommandStatistics()
    public var commandLog = CommandLog()
    public private(set) var history = MetricsHistory()
    public private(set) var counts = EventCounts()
    public private(set) var turns = TurnTimes()
    public private(set) var rates = Rates()
    public private(set) var host = HostFacts()
    /// The replicas' counters at the last CONFIG RESETSTAT.
    public private(set) var replicasBefore = ReplicaCounts()
    /// Why the node must stop. Only the first reason is kept, since later ones are its consequences.
    public private(set) var fatal: String?
    private var lines: [LogLine] = []
    var scriptLog = ScriptLog()

    public init(startedAt: Instant) { self.startedAt = startedAt }

    // MARK: Log

    public mutating func log(_ level: LogLine.Level, _ text: String) {
        lines.append(LogLine(level, text))
    }

    public mutating func fail(_ reason: String) {
        invariant(!reason.isEmpty, "a node fails without a reason")
        guard fatal == nil else { return }
        fatal = reason
        log(.warning, "fatal \(reason)")
    }

    public mutating func takeLines(into list: inout [LogLine]) {
        guard !lines.isEmpty else { return }
        list.append(contentsOf: lines)
        lines.removeAll(keepingCapacity: true)
    }

    // MARK: Metrics

    public mutating func count(_ event: EventCounts.Event, _ amount: Int = 1) {
        invariant(amount >= 0, "a counter goes back")
        counts.add(amount, to: event)
    }

    /// Notes the time of a new event, which may be the first of its turn.
    public mutating func begin(at now: Instant) {
        turns.begin(at: now)
        commands.advance(to: now)
    }

    public mutating func turnEnded(at now: Instant, used: Interval) {
        turns.end(at: now, used: used)
    }

    public mutating func update(_ facts: HostFacts, now: Instant) {
        host = facts
        rates.update(counts, calls: commands.calls, now: now)
    }

    /// Adds a sample to `history`.
    public mutating func sample(
        _ replicas: borrowing LocalReplicas, crossGroup: Int, gauges: [(String, Int)], now: Instant
    ) {
        history.sample(
            commands, replicas, host: host, crossGroup: crossGroup, gauges: gauges, now: now)
    }

    /// CONFIG RESETSTAT: resets the counters that Redis resets, and Skein's own.
    public mutating func reset(replicas: ReplicaCounts) {
        counts = EventCounts()
        turns = TurnTimes()
        replicasBefore = replicas
        commands.reset()
        rates.restart()
    }

    public func checkInvariants() {
        commands.checkInvariants()
        turns.checkInvariants()
    }
}

/// Counters of the replicas, summed over all groups.
public struct ReplicaCounts {
    public var hits: UInt64 = 0
    public var misses: UInt64 = 0
    public var expired: UInt64 = 0
    public var evicted: UInt64 = 0
    public var repeated = 0
    public var skipped = 0

    public init() {}
}
