internal import Bytes
internal import Cluster
internal import NodeCore
internal import Slots

/// Short runs of `EtcdWorkload`, each with crashes, partitions, splits, merges, moves, snapshots and tiering.
public struct EtcdSuite {
    private struct Row {
        let what: String
        var times = 0
        var runs = 0
    }

    private var rows: [Row] = []

    public init() {}

    /// Plays a seed; with `twice`, also checks that it is deterministic.
    public mutating func run(seed: UInt64, twice: Bool, trace: ((String) -> Void)?) -> Report {
        let simulation = Self.simulation(seed: seed, trace: trace)
        let report = simulation.run()
        let counts = Self.counts(in: simulation, report)
        if rows.isEmpty { rows = counts.map { Row(what: $0.what) } }
        for (at, count) in counts.enumerated() where count.times > 0 {
            rows[at].times += count.times
            rows[at].runs += 1
        }
        return twice
            ? Runner.compare(report, Self.simulation(seed: seed, trace: nil).run()) : report
    }

    /// How often everything took place, one line each.
    public var lines: [String] { rows.map { "\($0.what): \($0.times) in \($0.runs) runs" } }

    /// What never took place.
    public var missing: [String] { rows.filter { $0.times == 0 }.map(\.what) }

    private static func simulation(seed: UInt64, trace: ((String) -> Void)?) -> Simulation {
        let simulation = Simulation(seed: seed, options: options(seed: seed), trace: trace)
        simulation.hashEvery = 64
        return simulation
    }

    private static func options(seed: UInt64) -> SwarmOptions {
        var random = SeededGenerator(seed: seed ^ 0x6574_6364)
        var options = SwarmOptions()
        // Replicas move when one of the nodes is drained.
        (options.nodes, options.replicationFactor) = (4, 3)
        options.workloads = [.etcd]
        options.clients = 3
        options.safety = .seconds(9)
        options.requestTimeout = random.pick([.milliseconds(400), .seconds(1)])
        options.readLease = random.happens(0.6)
        options.followerReads = random.happens(0.4)
        options.clockRatePPM = 200
        options.network.delay = .microseconds(100) ... .milliseconds(random.pick([1, 10]))
        options.client.pipelineMax = 6
        options.client.think = .milliseconds(0) ... .milliseconds(350)
        options.client.timeout = .seconds(2)
        options.client.hangUpChance = 0.4
        options.client.moveChance = 0.2
        options.largeChance = random.pick([0, 0, 0.01])
        options.segmentBytes = 16 << 10
        options.walMaxSize = 96 << 10
        options.logCacheBytes = random.pick([16 << 10, 64 << 20])
        // An image then takes many turns, in which tenants change.
        if random.happens(0.3) { options.limits.snapshotBytesPerTurn = 2000 }
        options.tiering.chance = 0.75
        options.faults.disasters = [
            .killLeader, .powerCut, .partition, .isolateLeader, .split, .split, .drain, .drain,
            .merge, .merge,
            random.pick([.powerCutEverywhere, .pauseLeader, .shutdown, .cutOneWay]),
        ]
        options.faults.meanInterval = .milliseconds(700)
        options.faults.duration = .milliseconds(50) ... .milliseconds(1200)
        options.faults.downtime = options.faults.duration
        return options
    }

    private static func counts(in simulation: Simulation, _ report: Report)
        -> [(what: String, times: Int)]
    {
        func sum(_ faults: Fault...) -> Int { faults.reduce(0) { $0 + report.faults[$1] } }
        let faults: [(what: String, times: Int)] = [
            ("crashes", sum(.leaderKilled, .processKilled, .powerCut)),
            ("partitions", sum(.partition, .leaderIsolated, .oneWayCut)),
            ("splits", sum(.groupSplit)), ("merges", sum(.groupsMerged)),
            ("tenants in new groups", sum(.tenantsSplit)),
            ("replicas moved", sum(.replicaDropped)),
            ("snapshots written", report.snapshotsWritten),
            ("snapshots installed", report.snapshotsInstalled), ("cold loads", sum(.coldLoad)),
        ]
        return faults
            + EtcdChecker.Occurrence.allCases.map {
                ($0.rawValue, report.occurrences[$0.rawValue] ?? 0)
            }
    }
}

extension Simulation {
    var etcd: EtcdWorkload {
        for case let workload as EtcdWorkload in workloads { return workload }
        invariantFailed("the run has no etcd workload")
    }

    /// The tenant's own group in the newest map; nil while it has none.
    func group(ofTenant name: String) -> UInt32? {
        let slot = HashSlot.of(key: Array(name.utf8).span)
        return map?.tenantGroups.first { $0.slots.spans(slot) }?.id
    }
}
