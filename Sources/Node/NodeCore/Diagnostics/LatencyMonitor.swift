public import Bytes

/// The spikes that LATENCY shows: for each kind of event, the worst of each second in which one reached the threshold.
public struct LatencyMonitor {
    public struct Event {
        public let name: String
        /// Seconds since 1970, and milliseconds. Oldest first.
        public fileprivate(set) var samples: [(time: Int64, latency: Int64)] = []
        /// The worst since the last reset, in milliseconds.
        public fileprivate(set) var worst: Int64 = 0
    }

    /// As in Redis.
    private static let samplesMax = 160

    /// `latency-monitor-threshold`; nil records nothing.
    public internal(set) var threshold: Interval?
    public private(set) var events: [Event] = []

    @inline(__always)
    mutating func add(_ name: StaticString, _ latency: Interval, now: ClockReading) {
        if let threshold, latency >= threshold {
            add(name.description, latency.milliseconds, time: now.wall / 1000)
        }
    }

    private mutating func add(_ name: String, _ latency: Int64, time: Int64) {
        let at = events.firstIndex { $0.name == name } ?? events.count
        if at == events.count { events.append(Event(name: name)) }
        events[at].worst = max(events[at].worst, latency)
        let earlier =
            events[at].samples.last?.time == time ? events[at].samples.removeLast().latency : 0
        events[at].samples.append((time, max(earlier, latency)))
        if events[at].samples.count > Self.samplesMax { events[at].samples.removeFirst() }
    }

    /// Forgets the named events, or all if there is no name. Returns how many there were.
    public mutating func reset(_ names: [String]) -> Int {
        let before = events.count
        events.removeAll { names.isEmpty || names.contains($0.name) }
        return before - events.count
    }
}
