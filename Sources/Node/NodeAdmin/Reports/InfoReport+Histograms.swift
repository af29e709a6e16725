internal import Bytes
internal import Commands
@_spi(Admin) internal import Engine
internal import Groups
internal import NodeCore
internal import Peers
internal import Raft
internal import Replication
internal import Tiering

/// INFO histograms: latency buckets for monitoring systems, which can aggregate counts across nodes but not
/// percentiles. docs/operating/monitoring.md explains each histogram.
///
///     read_usec:count=3,sum=95,4.096=0,8.192=1, ... 17179869.184=3
///
/// All values are in microseconds. `8.192=1` means that one duration was shorter than 8.192 µs. The bounds, powers of
/// two in nanoseconds, are the same for all histograms and never change. A histogram without durations is left out.
extension InfoReport {
    private static let powers = 12...34

    static func histograms(_ engine: borrowing Engine) -> [String] {
        var (reads, writes) = (LatencyHistogram(), LatencyHistogram())
        var commands: [(String, LatencyHistogram)] = []
        for spec in CommandTable.all {
            let times = engine.context.diagnostics.commands.histograms[spec.id]
            if spec.isWrite { writes.add(times) }
            if spec.flags.contains(.readonly) { reads.add(times) }
            commands.append(("command_usec_\(spec.name)", times))
        }
        var all = [
            ("read_usec", reads), ("write_usec", writes),
            ("fsync_usec", engine.context.diagnostics.host.syncTimes),
        ]
        if let tier = engine.context.tier {
            all.append(("storage_load_usec", tier.statistics.loadTimes))
        }
        for group in engine.groups.replicas.ids {
            let timeline = engine.groups.replicas[group].proposer.timeline
            all += [
                ("queue_usec_group\(group.raw)", timeline.queue),
                ("sync_usec_group\(group.raw)", timeline.fsync),
                ("replicate_usec_group\(group.raw)", timeline.replicate),
                ("apply_usec_group\(group.raw)", timeline.apply),
                ("reply_usec_group\(group.raw)", timeline.reply),
            ]
        }
        for peer in engine.peers.all {
            all.append(
                ("round_trip_usec_\(peer.name)", engine.context.liveness.roundTrips(to: peer.id)))
        }
        return (all + commands).filter { $0.1.count > 0 }.map { line($0, $1) }
    }

    private static func line(_ name: String, _ times: LatencyHistogram) -> String {
        let counts = zip(powers, times.counts(below: powers)).map { power, count in
            ",\(IntegerText.fixedPoint(1 << power, places: 3))=\(count)"
        }
        return "\(name):count=\(times.count),sum=\(UInt64(times.sum / 1000))\(counts.joined())"
    }
}
