internal import Bytes
internal import Cluster
internal import Commands
internal import Coordination
public import NodeCore
public import Planning
internal import RESP
internal import Replication
public import Routing
internal import Settings
internal import Slots

/// Counts this node's commands for its `TrafficReport`. It is off on a single node, and while all nodes hold the only group.
struct TrafficMeter {
    fileprivate(set) var isActive = false
    var sampler = AffinitySampler()
    /// The coordinator's count of commands at the last report.
    fileprivate var coordinated = 0
}

extension Dispatcher {
    /// Samples the keys of the request at the start of `input`, together with those that must keep their order behind it.
    @inline(never)
    mutating func sampleTraffic(
        _ input: Span<UInt8>, of session: borrowing Session, _ context: borrowing NodeContext
    ) {
        let sample = traffic.sampler.beginSample()
        var parser = waiting.takeSearchParser(limits: context.respLimits)
        var offset = 0
        for _ in 0..<(session.pipelineOrder(context) == .strict ? Self.sampledPipeline : 1) {
            let rest = input.extracting(droppingFirst: offset).extracting(
                first: context.limits.inlineCommandBytes)
            parser.reset()
            guard parser.parse(rest) == .request else { break }
            offset += parser.consumed
            HotKeys.forEachKey(of: parser.request(over: rest)) { sample.add(key: $0) }
        }
        waiting.giveBack(parser)
        traffic.sampler.finish(sample)
    }

    /// So many random keys almost always lie on both sides of a border.
    private static let sampledPipeline = 8
}

extension Clients {
    /// What the clients have sent since the last call. Call it once a second.
    public mutating func takeTraffic(_ router: borrowing Router, _ context: borrowing NodeContext)
        -> TrafficReport
    {
        var report = TrafficReport()
        let window = dispatcher.traffic.sampler.takeWindow()
        let coordinated = router.coordinated.coordinator?.counts.commands ?? 0
        let before = exchange(&dispatcher.traffic.coordinated, with: coordinated)
        guard let map = context.map else { return report }
        dispatcher.traffic.isActive =
            map.members.count > (map.keyGroups.count > 1 ? 1 : map.replicationFactor)
        guard dispatcher.traffic.isActive else { return report }
        let starts = map.keyGroups.dropFirst().map { Int($0.slots.first.raw) / HashSlot.perBlock }
        report.busyPercent = context.diagnostics.host.busyPercent
        report.commands = window.commands
        report.crossings = window.crossings
        // Only the coordinator knows of keys that a script does not declare, and of transactions that come command by command.
        let sampled = window.commands(crossingAnyOf: starts)
        report.crossGroup = min(max(sampled, coordinated - before), window.commands)
        report.keys = window.example(crossingAnyOf: starts)
        return report
    }
}
