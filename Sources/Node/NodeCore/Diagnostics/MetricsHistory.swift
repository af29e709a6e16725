public import Bytes
internal import Commands
internal import DequeModule
public import RESP
internal import Raft
internal import Replication
internal import Slots
internal import Store

/// This node's load: SKEIN.METRICS. It has a sample for each second of the last five minutes, and one for each minute of the
/// last day. The node keeps it, so that a console shows the past as soon as it is opened. The minutes survive a restart.
///
/// A sample is a line of `name=value` with commas. `age` is the milliseconds since its end and `span` its length. Counts
/// refer to that span, and only to commands that use keys. `latency` lists `microseconds:commands` for buckets with that
/// upper end, and `heat` lists `block:accesses` for the blocks of 128 slots that this node leads. Only seconds have it.
public struct MetricsHistory {
    private static let samplesMax = 300
    private static let minutesMax = 24 * 60

    private struct Totals {
        var calls = 0, writes = 0, crossGroup = 0
        var processorTime: Int64 = 0
        var latency = LatencyHistogram()
    }

    private var samples = Deque<(end: Instant, text: String)>()
    private var minutes = Deque<MetricsSample>()
    private var currentMinute: MetricsSample?
    /// The counters of each replica at the last sample.
    private var lookups: [GroupID: (hits: UInt64, misses: UInt64, evicted: UInt64)] = [:]
    private var last: (at: Instant, totals: Totals)?
    /// The access counters of the groups that this node led at the last sample.
    private var accesses: [GroupID: [UInt32]] = [:]

    /// Call about once a second. Returns the record of a minute that has ended, for the history file.
    ///
    /// - Parameters:
    ///   - crossGroup: the cross-group commands since the start.
    ///   - gauges: current values, such as bytes of memory.
    mutating func sample(
        _ statistics: borrowing CommandStatistics, _ replicas: borrowing LocalReplicas,
        host: HostFacts, crossGroup: Int, gauges: [MetricsSample.Field: Int], now: ClockReading
    ) -> String? {
        var totals = Totals(crossGroup: crossGroup, processorTime: host.userTime + host.systemTime)
        for id in CommandTable.all.indices where statistics.rows[id].calls > 0 {
            let spec = CommandTable.all[id]
            switch spec.scope {
            case .keyed, .node(.once):
                totals.calls += Int(statistics.rows[id].calls)
                if spec.isWrite || id == CommandTable.onceID {
                    totals.writes += Int(statistics.rows[id].calls)
                }
            case .node(.exec): break
            default: continue
            }
            if !spec.flags.contains(.blocking) { totals.latency.add(statistics.histograms[id]) }
        }
        let heat = heat(of: replicas)
        var values = gauges
        countLookups(of: replicas, into: &values)
        defer { last = (now.boot, totals) }
        guard let (since, before) = last, now.boot > since else { return nil }
        values[.span] = Int((now.boot - since).milliseconds)
        values[.calls] = totals.calls - before.calls
        values[.writes] = totals.writes - before.writes
        values[.crossGroup] = totals.crossGroup - before.crossGroup
        values[.processorTime] = Int(totals.processorTime - before.processorTime)
        let sample = MetricsSample(
            end: now.wall, values, latency: totals.latency.buckets(since: before.latency))
        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append((now.boot, sample.text + ",heat=" + heat.joined(separator: ";")))

        // Minutes follow the wall clock, so that those of all nodes line up.
        guard let end = currentMinute?.end, end / 60_000 == now.wall / 60_000 else {
            defer { currentMinute = sample }
            return endMinute()
        }
        currentMinute?.merge(sample)
        return nil
    }

    /// Every replica applies an eviction, so only the leader counts it.
    private mutating func countLookups(
        of replicas: borrowing LocalReplicas, into values: inout [MetricsSample.Field: Int]
    ) {
        let before = exchange(&lookups, with: [:])
        // A replica that has loaded a snapshot counts from 0 again.
        func growth(_ new: UInt64, _ old: UInt64) -> Int { Int(clamping: new - min(new, old)) }
        for group in replicas.ids.data {
            let new = (
                hits: replicas[group].state.context.keyspace.hits,
                misses: replicas[group].state.context.keyspace.misses,
                evicted: replicas[group].state.context.keyspace.evicted
            )
            lookups[group] = new
            let old = before[group] ?? new
            values[.hits, default: 0] += growth(new.hits, old.hits)
            values[.misses, default: 0] += growth(new.misses, old.misses)
            if replicas[group].isLeader {
                values[.evicted, default: 0] += growth(new.evicted, old.evicted)
            }
        }
    }

    private mutating func heat(of replicas: borrowing LocalReplicas) -> [String] {
        let before = exchange(&accesses, with: [:])
        var heat: [String] = []
        for group in replicas.ids.data where replicas[group].isLeader {
            guard let blocks = replicas[group].state.slots?.blocks else { continue }
            var counters: [UInt32] = []
            for block in blocks {
                counters.append(replicas[group].state.context.keyspace.accesses(inBlock: block))
            }
            accesses[group] = counters
            // A split takes the upper blocks away.
            for (block, (new, old)) in zip(blocks, zip(counters, before[group] ?? []))
            where new != old {
                heat.append("\(block):\(new &- old)")
            }
        }
        return heat
    }

    /// The samples of the last seconds, oldest first. From ten minutes on, each covers a minute, or as many minutes
    /// as keep their number within about 300.
    public func write(last seconds: Int, now: ClockReading, to reply: inout ReplyWriter) {
        guard seconds >= 600 else {
            let shown = samples.suffix(seconds)
            reply.array(shown.count)
            for (end, text) in shown { reply.bulk("age=\((now.boot - end).milliseconds),\(text)") }
            return
        }
        let range = Int64(min(seconds, 60 * Self.minutesMax))
        let step = (range + 17_999) / 18_000 * 60_000
        var shown: [MetricsSample] = []
        for minute in Array(minutes) + [currentMinute].compactMap({ $0 })
        where (now.wall - range * 1000...now.wall).contains(minute.end) {
            if let end = shown.last?.end, end / step == minute.end / step {
                shown[shown.count - 1].merge(minute)
            } else {
                shown.append(minute)
            }
        }
        reply.array(shown.count)
        for sample in shown { reply.bulk("age=\(now.wall - sample.end),\(sample.text)") }
    }

    // MARK: The history file

    /// Ends the current minute, and returns its record.
    mutating func endMinute() -> String? {
        guard let minute = currentMinute.take() else { return nil }
        append(minute)
        return Self.record(of: minute)
    }

    private mutating func append(_ minute: MetricsSample) {
        if minutes.count == Self.minutesMax { minutes.removeFirst() }
        minutes.append(minute)
    }

    /// `minute END SAMPLE`
    private static func record(of minute: MetricsSample) -> String {
        "minute \(minute.end) \(minute.text)"
    }

    var records: [String] { minutes.map(Self.record) }

    /// Ignores what is not the record of a minute.
    mutating func restore(_ record: String) {
        guard record.hasPrefix("minute ") else { return }
        let words = record.split(separator: " ", maxSplits: 2)
        guard words.count == 3, let end = Int64(words[1]) else { return }
        append(MetricsSample(end: end, text: words[2]))
    }
}
