public import Bytes

/// What a node reports about itself: metrics for INFO, lines for its log, and why it must stop.
/// Nothing here changes what the node does, except for `fatal`.
public struct Diagnostics: ~Copyable {
    public let startedAt: Instant
    /// Per-command metrics. `CommandStatistics` describes what is counted.
    public var commands = CommandStatistics()
    public var commandLog = CommandLog()
    public private(set) var history = MetricsHistory()
    public private(set) var events = EventLog()
    public private(set) var counts = EventCounts()
    public private(set) var turns = TurnTimes()
    public private(set) var rates = Rates()
    public private(set) var host = HostFacts()
    /// The replicas' counters at the last CONFIG RESETSTAT.
    public private(set) var replicasBefore = ReplicaCounts()
    /// Why the node must stop. Only the first reason is kept, since later ones are its consequences.
    public private(set) var fatal: String?
    private var lines: [LogLine] = []
    /// New events and metrics for the history file.
    private var records: [String] = []
    var scriptLog = ScriptLog()
    var outages = OutageWatch()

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

    /// Hands over the turn's lines, and keeps those that are events.
    public mutating func takeLines(into list: inout [LogLine], now: ClockReading) {
        guard !lines.isEmpty else { return }
        for line in lines { addEvent(line, now: now) }
        list.append(contentsOf: lines)
        lines.removeAll(keepingCapacity: true)
    }

    // MARK: The history file

    /// Keeps a line that is logged already, if it is an event.
    public mutating func addEvent(_ line: LogLine, now: ClockReading) {
        guard let record = events.add(line, now: now.wall) else { return }
        // A simulator takes no records.
        if records.count < EventLog.eventsMax { records.append(record) }
    }

    /// The records that the history file lacks.
    ///
    /// - Parameter isLast: the process is ending, so the current minute ends early.
    public mutating func takeRecords(isLast: Bool) -> [String] {
        if isLast, let record = history.endMinute() { records.append(record) }
        return exchange(&records, with: [])
    }

    /// The records of all that is still kept, for a new history file.
    public var allRecords: [String] { events.records + history.records }

    /// Takes the records of earlier processes, before this one has any.
    public mutating func restore(_ records: [String]) {
        for record in records {
            events.restore(record)
            history.restore(record)
        }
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

    /// See `TurnTimes.end`.
    public mutating func turnEnded(at now: Instant, used: Interval) -> Interval {
        turns.end(at: now, used: used)
    }

    public mutating func update(_ facts: HostFacts, now: Instant) {
        host = facts
        rates.update(counts, calls: commands.calls, now: now)
    }

    /// Adds a sample to `history`.
    public mutating func sample(
        _ replicas: borrowing LocalReplicas, crossGroup: Int, gauges: [MetricsSample.Field: Int],
        now: ClockReading
    ) {
        let record = history.sample(
            commands, replicas, host: host, crossGroup: crossGroup, gauges: gauges, now: now)
        if let record, records.count < EventLog.eventsMax { records.append(record) }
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
