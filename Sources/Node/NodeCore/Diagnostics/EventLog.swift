internal import DequeModule
public import RESP

/// This node's recent events: SKEIN.EVENTS. They are the lines of the diagnostic log that tell the cluster's story, whatever
/// `loglevel` says: nearly all warnings, and some notices.
///
/// Events are not replicated, because those of an outage happen while nothing can be committed. Each node keeps what it has
/// seen, and the tools merge that.
///
/// At the limit, the most frequent topic loses its oldest event. So a storm of elections does not displace a flush.
public struct EventLog {
    /// Together they keep a reply below the limit of SKEIN.ASK.
    static let eventsMax = 1000
    static let textBytesMax = 700

    private static let notices: Set<Substring> = [
        "start", "shutdown", "genesis", "joined", "leader", "place", "replica-removed",
        "group-split", "group-merged", "node-added", "node-removed", "node-reachable",
        "groups-available",
        "cluster-version", "flush-requested", "flushed", "setting-changed", "users-changed",
        "change-requested", "credentials-reloaded", "repaired", "store-has-space", "store-resumed",
        "log-disk-recovered", "disk-reserve-restored", "clock-agrees", "wall-clock-corrected",
        "peer-direct", "audit-log-resumed", "archive-caught-up", "disk-recovered", "reader-resumed",
        "node-moved", "isolation-ended", "eviction-resumed",
    ]
    /// Warnings that are about one client, that anybody can cause, or that show keys or what a script chose to print.
    private static let ignoredWarnings: Set<Substring> = [
        "login-failed", "client-closed", "client-not-accepted", "script-log", "script-log-limit",
        "split-refused", "split-suggested", "log-lines-omitted", "stopped",
    ]

    private struct Event {
        /// Milliseconds since 1970.
        let time: Int64
        let line: LogLine

        var level: String { line.level == .warning ? "warning" : "notice" }
    }

    /// By `LogLine.topic`; oldest first.
    private var topics: [String: Deque<Event>] = [:]
    private var count = 0
    private var lastTime: Int64 = 0

    public init() {}

    /// Whether a line of the diagnostic log is an event.
    public static func keeps(_ line: LogLine) -> Bool {
        guard line.level >= .notice else { return false }
        let kind = line.text.prefix { $0 != " " }
        return line.level == .warning
            ? !ignoredWarnings.contains(kind)
            : notices.contains(kind) && !line.text.hasSuffix(" leader=none")
    }

    /// Adds a line if it is an event, and returns its record for the history file.
    mutating func add(_ line: LogLine, now: Int64) -> String? {
        guard Self.keeps(line) else { return nil }
        // Distinct times order and identify a node's events, unless its clock is set back.
        lastTime = (now..<now + 1000).contains(lastTime) ? lastTime + 1 : now
        let event = Event(time: lastTime, line: Self.clipped(line))
        insert(event)
        return Self.record(of: event)
    }

    private static func clipped(_ line: LogLine) -> LogLine {
        guard line.text.utf8.count > textBytesMax else { return line }
        let start = String(decoding: line.text.utf8.prefix(textBytesMax), as: UTF8.self)
        return LogLine(line.level, start + "...")
    }

    private mutating func insert(_ event: Event) {
        topics[String(event.line.topic), default: []].append(event)
        count += 1
        guard count > Self.eventsMax,
            let largest = topics.max(by: { ($0.value.count, $0.key) < ($1.value.count, $1.key) })?
                .key
        else { return }
        topics[largest]?.removeFirst()
        if topics[largest]?.isEmpty == true { topics[largest] = nil }
        count -= 1
    }

    private func events(since start: Int64) -> [Event] {
        topics.values.joined().filter { $0.time >= start }.sorted {
            ($0.time, $0.line.text) < ($1.time, $1.line.text)
        }
    }

    /// The events of the last seconds, oldest first: each one's time, level and line.
    public func write(last seconds: Int64, now: Int64, to reply: inout ReplyWriter) {
        let shown = events(since: now - min(seconds, 1 << 40) * 1000)
        reply.array(shown.count)
        for event in shown {
            reply.array(3)
            reply.integer(event.time)
            reply.bulk(event.level)
            reply.bulk(event.line.text)
        }
    }

    // MARK: The history file

    /// `event TIME LEVEL LINE`
    private static func record(of event: Event) -> String {
        "event \(event.time) \(event.level) \(event.line.text)"
    }

    /// The record of a line that cannot pass through the engine, because the process is about to end.
    public static func record(of line: LogLine, now: Int64) -> String {
        record(of: Event(time: now, line: clipped(line)))
    }

    var records: [String] { events(since: .min).map(Self.record) }

    /// Ignores what is not the record of an event.
    mutating func restore(_ record: String) {
        let words = record.split(separator: " ", maxSplits: 3)
        guard words.count == 4, words[0] == "event", let time = Int64(words[1]) else { return }
        let line = LogLine(words[2] == "warning" ? .warning : .notice, String(words[3]))
        insert(Event(time: time, line: Self.clipped(line)))
    }
}
