public import Bytes
internal import Cluster
internal import Commands
internal import DequeModule
public import RESP
internal import Raft
internal import Replication
internal import Store

/// This node's load over the last five minutes, one sample per second: SKEIN.METRICS. The node keeps it, so that a console
/// shows the past as soon as it is opened.
///
/// A sample is a line of `name=value` with commas. `age` is the milliseconds since its end and `span` its length. Counts
/// refer to that span, and only to commands that use keys. `latency` lists `microseconds:commands` for buckets with that
/// upper end, and `heat` lists `block:accesses` for the blocks of 128 slots that this node leads.
public struct MetricsHistory {
    private static let samplesMax = 300

    private struct Totals {
        var calls = 0, writes = 0, crossGroup = 0
        var processorTime: Int64 = 0
        var latency = LatencyHistogram()
    }

    private var samples = Deque<(end: Instant, text: String)>()
    private var last: (at: Instant, totals: Totals)?
    /// The access counters of the groups that this node led at the last sample.
    private var accesses: [GroupID: [UInt32]] = [:]

    /// Call about once a second.
    ///
    /// - Parameters:
    ///   - crossGroup: the cross-group commands since the start.
    ///   - gauges: current values, such as bytes of memory.
    public mutating func sample(
        _ statistics: borrowing CommandStatistics, _ replicas: borrowing LocalReplicas,
        host: HostFacts, crossGroup: Int, gauges: [(String, Int)], now: Instant
    ) {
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
        defer { last = (now, totals) }
        guard let (since, before) = last, now > since else { return }
        // CONFIG RESETSTAT makes the totals go back.
        let numbers =
            [
                ("span", Int((now - since).milliseconds)), ("calls", totals.calls - before.calls),
                ("writes", totals.writes - before.writes),
                ("cross_group", totals.crossGroup - before.crossGroup),
                ("cpu_usec", Int(totals.processorTime - before.processorTime)),
            ] + gauges
        let latency = totals.latency.buckets(since: before.latency).map { "\($0):\($1)" }
        let fields =
            numbers.map { "\($0)=\(max(0, $1))" } + [
                "latency=" + latency.joined(separator: ";"), "heat=" + heat.joined(separator: ";"),
            ]
        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append((now, fields.joined(separator: ",")))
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

    /// The latest samples, oldest first.
    public func write(last count: Int, now: Instant, to reply: inout ReplyWriter) {
        let shown = samples.suffix(count)
        reply.array(shown.count)
        for (end, text) in shown { reply.bulk("age=\((now - end).milliseconds),\(text)") }
    }
}
