public import Bytes
internal import NodeCore
internal import Settings

/// Everything that differs between runs, drawn from the seed. A run has a few options at their
/// extremes rather than all at their average (swarm testing, Groce et al. 2012).
public struct SwarmOptions: Sendable {
    /// Nodes that found the cluster.
    public var nodes = 3
    /// Further machines, which can join later.
    public var spares = 0
    /// The machines with `witness yes`.
    public var witnesses: [Int] = []
    public var groups = 1
    /// `replication-factor`: on all nodes, unless a run says otherwise.
    public var replicationFactor = 7
    /// `split-size`, with `auto-split` and its other limits to match; 0: groups do not split by themselves.
    public var splitSize = 0
    /// `merge-after`, which needs a `splitSize`; nil for the default, which is longer than a run.
    public var mergeAfterSeconds: Int?
    /// Whether `split-share-size` has its default, so that the keys are spread only for memory and load.
    public var spreadsOnDemand = false
    /// `archive-interval`; nil without an archive. The nodes take cuts, but no archiver runs.
    public var cutInterval: Interval?
    /// `node-replace-after`; 0: never.
    public var replaceAfterSeconds = 0
    public var clients = 4
    public var readLease = true
    /// The machines whose CPUs report a hypervisor. If there are any, `read-lease` has its default.
    public var virtualMachines: [Int] = []
    /// `follower-reads yes` instead of `auto`.
    public var followerReads = false
    /// The share of the commands that may be slow for which a `CommandTimer` reports milliseconds; with 0 there is no timer.
    var slowCommands = 0.0

    public var network = NetworkOptions()
    public var disk = DiskOptions()
    public var client = ClientOptions()
    public var faults = FaultOptions()

    /// How long faults last, and how long the cluster may then take to recover.
    public var safety = Interval.seconds(20)
    public var healing = Interval.seconds(20)

    /// `election-timeout`, which is also the length of a pair liveness promise.
    public var electionTimeout = Interval.milliseconds(300)
    public var heartbeat = Interval.milliseconds(75)
    public var requestTimeout = Interval.seconds(5)
    /// `maxmemory-clients` in bytes: in some runs so small that clients are disconnected for it.
    public var clientMemory = 0
    /// `queue-wait-limit`: in some runs so short that commands are refused for it.
    public var queueWaitLimit = Interval.milliseconds(0)
    /// `raft-log-cache`: in some runs so small that entries are read back from the disk.
    public var logCacheBytes = 64 << 20
    public var segmentBytes = 1 << 20
    /// `wal-max-size`: in some runs so small that snapshots are written and logs truncated.
    public var walMaxSize = 1 << 30
    public var walGrowthPercentage = 0
    /// `once-max-size` and `once-timeout`: in some runs so small that client sessions expire.
    public var onceMaxSize = 32 << 20
    public var onceTimeout = Interval.milliseconds(3_600_000)

    /// `maxmemory`: in some runs so small that commands are refused for it. 0: no limit.
    public var maxMemory = 0
    /// `maxmemory-policy`, limited to the keys of `EvictableWorkload`.
    var eviction = MaxMemoryPolicy.noEviction
    /// `tracking-max-staleness`.
    var trackingStaleness = Interval.seconds(1)
    /// The engine's internal limits, in some runs so small that they are reached often.
    var limits = NodeLimits()
    var tiering = TieringOptions()
    /// The newest cluster version that the nodes speak at first; nil for the program's.
    var version: UInt32?
    /// The nodes are upgraded to a simulated next version.
    public var mixesVersions = false

    /// Boot clocks run fast or slow by at most this. Leases are safe while two clocks differ in
    /// rate by less than drift / promise (a tenth), so each may be off by less than half of that.
    public var clockRatePPM = 0
    /// `leader-priority` of each node, from node 1 on; empty: the default for all.
    public var priorities: [Int] = []
    /// `zone` of each node, from node 1 on; further nodes have none.
    public var zones: [String] = []
    /// The `host` label of each node, likewise.
    public var machines: [String] = []
    /// `region` of each node, likewise; see `NetworkOptions.regionLink`.
    public var regions: [String] = []
    /// Further directives of all nodes, such as `survive`.
    public var directives: [String: String] = [:]
    /// Wall clocks differ by up to this many milliseconds.
    public var wallOffset = 0

    /// Use frame interposers even without random frame faults, so that a scenario can stash frames.
    public var interposes = false

    /// The duration of a turn.
    public var turn: ClosedRange<Interval> = .microseconds(5) ... .microseconds(100)

    public var workloads: [WorkloadKind] = [.register, .list, .counter]
    /// Commands with several keys use no hash tags.
    public var spansGroups = false
    /// Chance that a register's value is large, and the largest size.
    public var largeChance = 0.0
    public var largeBytesMax = 1

    public init() {}

    /// Draws the options of a run.
    /// - Parameter hasRegions: whether it has regions or read replicas; drawn if nil.
    public init(seed: UInt64, regions hasRegions: Bool? = nil) {
        var random = SeededGenerator(seed: seed ^ 0x0b71_0b71)
        nodes = random.pick([1, 3, 3, 3, 3, 5])
        groups = random.pick([1, 1, 2, 3, 4])
        clients = random.integer(2...8)
        readLease = random.happens(0.6)
        electionTimeout = random.pick([.milliseconds(150), .milliseconds(300), .seconds(1)])
        heartbeat = Interval(nanoseconds: electionTimeout.nanoseconds / 4)
        requestTimeout = random.pick([.seconds(1), .seconds(3), .seconds(5)])
        logCacheBytes = random.pick([16 << 10, 256 << 10, 64 << 20])
        segmentBytes = random.pick([32 << 10, 64 << 10, 256 << 10])
        walMaxSize = random.pick([64 << 10, 128 << 10, 256 << 10, 1 << 30])
        clockRatePPM = random.pick([0, 200, 5000, 40_000])
        wallOffset = random.pick([0, 500, 60_000])
        if random.happens(0.2) { turn = .microseconds(5) ... .milliseconds(20) }
        safety = .seconds(Int64(random.integer(8...25)))
        drawNetwork(&random)
        disk = DiskOptions(&random)
        // A vote takes four syncs in sequence: the log and the copy of the small state, first at
        // the candidate and then at a voter. With a shorter timeout no candidate wins.
        let vote = Interval(nanoseconds: 4 * disk.sync.upperBound.nanoseconds)
        if electionTimeout < vote {
            electionTimeout = .milliseconds(300)
            heartbeat = Interval(nanoseconds: electionTimeout.nanoseconds / 4)
        }
        drawClients(&random)
        faults = FaultOptions(&random, nodes: nodes)
        // New options are drawn last, so that old seeds keep their earlier options.
        if random.happens(0.3) { disk.mode = random.pick([.everysec, .no]) }
        if random.happens(0.3), !faults.disasters.isEmpty { faults.disasters.append(.fullDisk) }
        followerReads = random.happens(0.35)
        if random.happens(0.4), nodes > 1, disk.mode == .always, !faults.disasters.isEmpty {
            faults.disasters.append(.bitRot)
            disk.repairCut = random.pick([0, 0.3])
        }
        if random.happens(0.5) {
            workloads.append(.once)
            onceMaxSize = random.pick([32 << 20, 4 << 10, 16 << 10])
            onceTimeout = random.pick([.seconds(3600), .seconds(3600), .seconds(2)])
        }
        if random.happens(0.3) {
            queueWaitLimit = random.pick([.milliseconds(1), .milliseconds(20)])
        }
        if random.happens(0.3), nodes > 1 {
            priorities = (0..<nodes).map { _ in random.pick([0, 100, 100, 500]) }
        }
        if random.happens(0.4), disk.mode == .always, !faults.disasters.isEmpty,
            !faults.disasters.contains(.bitRot)
        {
            spares = random.pick([1, 2, 2])
            faults.disasters += [.join, .forget, .wipe]
            // Draw them twice, so that a change is in progress most of the time.
            if random.happens(0.5) { faults.disasters += [.join, .forget, .wipe] }
        }
        // A separate generator: options added here do not affect the others.
        var later = SeededGenerator(seed: seed ^ 0x5eed_5eed)
        drawLimits(&later)
        drawNodes(&later)
        mixesVersions = later.happens(0.3)
        drawCuts(&later)
        if later.happens(0.3), !faults.disasters.isEmpty {
            faults.disasters.append(.wallJumpEverywhere)
        }
        if later.happens(largeChance > 0 ? 0.5 : 0.1) { clientMemory = 1 << 20 }
        if later.happens(0.5) {
            workloads.append(.names)
            limits.namesAtOnce = later.pick([1, 3, 1000])
        }
        if later.happens(0.5) { workloads.append(.queue) }
        if later.happens(0.5) { workloads.append(.messages) }
        if later.happens(0.5) { workloads.append(.fields) }
        if later.happens(0.5) { workloads.append(.watch) }
        drawPlacement(&later)
        // Entries that are lost may have split a group.
        if !faults.disasters.isEmpty, disk.mode == .always, later.happens(0.4) {
            faults.disasters += Array(repeating: .split, count: 1 + faults.disasters.count / 4)
        }
        // The few keys of a run weigh enough to move replicas and leaders.
        if later.happens(0.4) { (limits.slightBytes, limits.slightRate) = (1000, 20) }
        if disk.mode == .always, later.happens(0.25) { splitSize = later.pick([500, 5000]) }
        // Entries that are lost may be one group's part of a transaction.
        spansGroups = disk.mode == .always && later.happens(0.8)
        if spansGroups { workloads.append(.transfers) }
        drawWitnesses(seed: seed)
        // An empty group takes 270 KB, so most runs would write no snapshot with the default.
        walGrowthPercentage = [0, 0, 10, 30][Int(seed % 4)]
        if later.happens(0.5) {
            (limits.defragmentBytes, limits.defragmentSteps) = (1, later.pick([10, 1000]))
        }
        if replicationFactor == 3, later.happens(0.4) {
            zones = (0..<nodes + spares).map { _ in later.pick(["a", "b", "c"]) }
        }
        if later.happens(0.5) { workloads.append(.stale) }
        if later.happens(0.5) {
            workloads.append(.cached)
            trackingStaleness = later.pick([.milliseconds(100), .milliseconds(300), .seconds(1)])
        }
        if later.happens(0.25), largeChance == 0 {
            workloads.append(.evictable)
            // A group's tables take 270 KB from its first key on.
            maxMemory = groups * 285_000 + later.pick([60_000, 200_000])
            eviction = later.pick(MaxMemoryPolicy.allCases.filter { $0 != .noEviction })
        }
        if later.happens(0.5) { workloads.append(.changes) }
        if later.happens(0.3) { workloads.append(.etcd) }
        var indexes = SeededGenerator(seed: seed ^ 0x696E_6478)
        if indexes.happens(0.4) { workloads.append(.search) }
        // Few reads of a run overlap. With 1, each that does sends the next ones to a follower.
        limits.busyReads = later.pick([1, 1, 3, limits.busyReads])
        var reads = SeededGenerator(seed: seed ^ 0x7265_6164)
        limits.recallMilliseconds = reads.pick([1, 1, 10, limits.recallMilliseconds])
        // Only nodes without the keys have partners.
        if replicationFactor < nodes + spares || !witnesses.isEmpty, reads.happens(0.4) {
            followerReads = true
        }
        var times = SeededGenerator(seed: seed ^ 0x7469_6D65)
        slowCommands = times.pick([0, 0, 0.02, 0.5])
        var loads = SeededGenerator(seed: seed ^ 0x6C6F_6164)
        if loads.happens(0.3) { limits.longLoadBytes = loads.pick([1, 5000]) }
        tiering = TieringOptions(seed: seed, hasFaults: !faults.disasters.isEmpty)
        drawMerges(&later)
        if later.happens(0.25) {
            cutInterval = later.pick([.milliseconds(100), .milliseconds(500)])
        }
        drawRegions(seed: seed, isWanted: hasRegions)
        drawDefaults(seed: seed)
        var spreads = SeededGenerator(seed: seed ^ 0x7370_7265)
        spreadsOnDemand = spreads.happens(0.5)
        // Entries that are lost would bring a delivered job back.
        if largeBytesMax >= 100_000, disk.mode == .always {
            workloads.append(.longReplies)
            // At one byte per turn, a snapshot of a few jobs would outlast the run, and hold back all writes.
            limits.snapshotBytesPerTurn = max(limits.snapshotBytesPerTurn, 500)
        }
    }

    /// Pipeline order, clones, frozen waiters and virtual machines.
    private mutating func drawDefaults(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x6F72_6465)
        if random.happens(0.25) {
            directives["pipeline-order"] = "group"
        } else if random.happens(0.7) {
            workloads.append(.order)
        }
        guard !faults.disasters.isEmpty, nodes > 1 else { return }
        if random.happens(0.35) { faults.disasters.append(.clone) }
        if random.happens(0.35) { faults.disasters.append(.freezeWaiter) }
        guard random.happens(0.4) else { return }
        virtualMachines = (1...nodes + spares).filter { $0 == 1 || random.happens(0.7) }
        faults.disasters += Array(repeating: .pauseMachine, count: 1 + faults.disasters.count / 6)
    }

    /// As with splits, no entries may be lost.
    private mutating func drawMerges(_ random: inout SeededGenerator) {
        guard disk.mode == .always else { return }
        if !faults.disasters.isEmpty, random.happens(0.5) {
            faults.disasters += Array(repeating: .merge, count: 1 + faults.disasters.count / 3)
        }
        guard random.happens(0.4) else { return }
        mergeAfterSeconds = random.integer(1...8)
        // Groups of this size are small enough to merge.
        if splitSize == 0 { splitSize = 1 << 20 }
    }

    func zone(of node: Int) -> String { node <= zones.count ? zones[node - 1] : "" }

    func region(of node: Int) -> String { node <= regions.count ? regions[node - 1] : "" }

    func machine(of node: Int) -> String { node <= machines.count ? machines[node - 1] : "" }

    /// A minority of the founders, and perhaps a spare, hold no keys.
    private mutating func drawWitnesses(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x5754_5754)
        // A damaged disk, while another node is behind the witness's log, would be one fault too many.
        guard nodes > 2, disk.mode == .always, !faults.disasters.contains(.bitRot),
            random.happens(0.4)
        else { return }
        let count = random.integer(1...(nodes - 1) / 2)
        witnesses = (1...nodes).shuffled(using: &random).prefix(count).sorted()
        if spares > 0, random.happens(0.3) { witnesses.append(nodes + 1) }
    }

    /// Groups that are on some of the nodes only, and move.
    private mutating func drawPlacement(_ random: inout SeededGenerator) {
        // Of three replicas, one may be lost or damaged, and not two.
        guard nodes + spares > 3, disk.mode == .always, !faults.disasters.contains(.bitRot),
            random.happens(0.7)
        else { return }
        replicationFactor = 3
        if !faults.disasters.isEmpty, random.happens(0.5) { faults.disasters.append(.replicate) }
    }

    /// Partial network cuts: a pair of nodes, one direction, or any graph.
    private mutating func drawCuts(_ random: inout SeededGenerator) {
        guard nodes > 2, !faults.disasters.isEmpty else { return }
        for disaster in [FaultOptions.Disaster.cutPair, .cutOneWay, .cutGraph]
        where random.happens(0.3) {
            faults.disasters.append(disaster)
        }
    }

    /// Rarer cluster sizes: even ones, and up to seven.
    private mutating func drawNodes(_ random: inout SeededGenerator) {
        guard random.happens(0.3) else { return }
        nodes = random.pick([2, 4, 5, 6, 7])
        if !priorities.isEmpty { priorities = (0..<nodes).map { _ in random.pick([0, 100, 500]) } }
        // With one or two nodes no minority may be damaged.
        if nodes < 3 { faults.disasters.removeAll { $0 == .bitRot } }
    }

    private mutating func drawLimits(_ random: inout SeededGenerator) {
        if random.happens(0.15) {
            requestTimeout = random.pick([.milliseconds(100), .milliseconds(400)])
        }
        if random.happens(0.15) { segmentBytes = random.pick([4 << 10, 8 << 10]) }
        if random.happens(0.1) { maxMemory = random.pick([2000, 20_000]) }
        guard random.happens(0.5) else { return }
        func draw(_ limit: WritableKeyPath<NodeLimits, Int>, _ sizes: [Int]) {
            if random.happens(0.35) { limits[keyPath: limit] = random.pick(sizes) }
        }
        draw(\.batchBytes, [1, 200, 4000])
        draw(\.inlineCommandBytes, [60, 1000])
        draw(\.fragmentBytes, largeChance > 0 ? [2000, 9000] : [20, 300])
        draw(\.fragmentWindowBytes, [1, 5000, 100_000])
        draw(\.queueBytes, [1, 1000, 20_000])
        draw(\.sessionInFlight, [1, 2, 8])
        draw(\.sessionBytesPerTurn, [1, 300])
        draw(\.applyBytesPerTurn, [1, 200, 4000])
        draw(\.applyReadBytes, [1, 2000])
        draw(\.snapshotPieceBytes, [200, 3000])
        draw(\.snapshotWindowBytes, [1, 2000, 50_000])
        draw(\.snapshotBytesPerTurn, [1, 500])
        draw(\.appendBytes, [1, 500, 5000])
        draw(\.inflightBytes, [1, 2000, 100_000])
        draw(\.uncommittedBytes, [1, 2000, 100_000])
        draw(\.logChunkBytes, [300, 4000])
    }

    /// The faults, besides disasters, that must occur
    /// in some of the runs whose options enable them.
    public var asked: [Fault] {
        var asked: [Fault] = []
        func ask(_ fault: Fault, if isAsked: Bool) { if isAsked { asked.append(fault) } }
        let isCluster = nodes > 1
        ask(.delayed, if: isCluster && network.spikeChance > 0)
        ask(.livenessDropped, if: isCluster && network.livenessLoss > 0)
        ask(.livenessDuplicated, if: isCluster && network.livenessDuplicate > 0)
        ask(.frameDropped, if: isCluster && network.frames.drop > 0)
        ask(.frameDuplicated, if: isCluster && network.frames.duplicate > 0)
        ask(.frameReordered, if: isCluster && network.frames.reorder > 0)
        ask(.readFailed, if: disk.readFailure > 0)
        ask(.memoryRefused, if: maxMemory > 0 && eviction == .noEviction)
        ask(.invalidated, if: workloads.contains(.cached))
        ask(.partnerRead, if: followerReads && replicationFactor < nodes)
        ask(.readRecalled, if: followerReads && replicationFactor < nodes)
        ask(.healedCore, if: nodes > 2)
        ask(.replicaDropped, if: replicationFactor < nodes)
        ask(.groupSplit, if: splitSize > 0)
        ask(.mergedUnasked, if: mergeAfterSeconds != nil)
        ask(.consistentCut, if: cutInterval != nil)
        ask(.retransmitted, if: network.regionLink.loss > 0)
        ask(.policyMet, if: hasPolicy)
        ask(.readerAdded, if: faults.disasters.contains(.changePolicy))
        ask(.upgraded, if: mixesVersions)
        ask(.versionsMixed, if: mixesVersions && isCluster)
        ask(.versionRaised, if: mixesVersions)
        return asked
    }

    func priority(of node: Int) -> Int {
        node <= priorities.count ? priorities[node - 1] : 100
    }

    /// The options of a seed, but with another `appendfsync`
    /// and with frequent power cuts and kills.
    public init(seed: UInt64, appendfsync mode: SyncMode) {
        self.init(seed: seed, regions: false)
        disk.mode = mode
        if mode != .always { witnesses = [] }
        spansGroups = false
        workloads.removeAll { $0 == .transfers }
        // A node may lose its directory only if a majority of the others has all data.
        spares = 0
        splitSize = 0
        mergeAfterSeconds = nil
        faults.disasters.removeAll { [.join, .forget, .wipe, .split, .merge].contains($0) }
        // The same rule as in `init(seed:)`: one truncated log and two logs without their unsynced
        // entries are more than five nodes survive.
        if mode != .always { faults.disasters.removeAll { $0 == .bitRot } }
        for disaster in [
            FaultOptions.Disaster.powerCut, .powerCutEverywhere, .kill, .isolateLeader,
        ]
        where !faults.disasters.contains(disaster) {
            faults.disasters.append(disaster)
        }
    }

    private mutating func drawNetwork(_ random: inout SeededGenerator) {
        network.delay = random.pick([
            .microseconds(20) ... .microseconds(200),
            .microseconds(100) ... .milliseconds(3),
            .milliseconds(1) ... .milliseconds(20),
        ])
        if random.happens(0.4) { network.spikeChance = 0.01 }
        if random.happens(0.4) { network.livenessLoss = random.pick([0.01, 0.1, 0.3]) }
        if random.happens(0.3) { network.livenessDuplicate = 0.05 }
        if random.happens(0.35) {
            network.frames = FrameFaults(
                drop: random.pick([0, 0.002, 0.02]), duplicate: random.pick([0, 0.01, 0.1]),
                reorder: random.pick([0, 0.01, 0.1]))
        }
        network.splitChance = random.pick([0, 0.05, 0.5])
        network.windowBytes = random.pick([8 << 10, 256 << 10])
    }

    private mutating func drawClients(_ random: inout SeededGenerator) {
        client.pipelineMax = random.pick([1, 1, 4, 16])
        client.think = random.pick([
            .milliseconds(0) ... .milliseconds(5), .milliseconds(0) ... .milliseconds(50),
        ])
        client.hangUpChance = random.pick([0, 0, 0.01])
        client.moveChance = random.pick([0, 0.02, 0.2])
        workloads = WorkloadKind.drawnFirst.filter { _ in random.happens(0.6) }
        if workloads.isEmpty { workloads = [.register, .list] }
        if random.happens(0.25) {
            largeChance = 0.03
            largeBytesMax = random.pick([10_000, 100_000, 400_000])
        }
    }

    private var placeSummary: String {
        let list = witnesses.map { "\($0)" }.joined(separator: ",")
        let cuts = cutInterval.map { "cuts=\($0.milliseconds)ms " } ?? ""
        return (mergeAfterSeconds.map { "merge-after=\($0) " } ?? "")
            + "\(cuts)\(regionSummary)"
            + (list.isEmpty ? "" : "witnesses=\(list) ")
            + (zones.isEmpty ? "" : "zones=\(zones.joined()) ")
    }

    /// The value of `read-lease`.
    var leaseDirective: String { !virtualMachines.isEmpty ? "auto" : readLease ? "yes" : "no" }

    /// A one-line summary that identifies the run's options.
    public var summary: String {
        "nodes=\(nodes)+\(spares) groups=\(groups)x\(replicationFactor) split=\(splitSize) clients=\(clients) appendfsync=\(disk.mode.rawValue) lease=\(leaseDirective) "
            + "near=\(followerReads ? "yes" : "auto") "
            + (priorities.isEmpty
                ? "" : "priorities=\(priorities.map { "\($0)" }.joined(separator: ",")) ")
            + (mixesVersions ? "upgrade " : "")
            + placeSummary
            + (maxMemory > 0 ? "maxmemory=\(maxMemory) \(eviction.rawValue) " : "")
            + (tiering.chance > 0 ? "tiering=\(tiering.chance) " : "")
            + (clientMemory > 0 ? "clientmemory=\(clientMemory) " : "")
            + (slowCommands == 0 ? "" : "slow=\(slowCommands) ")
            + (limits == NodeLimits() ? "" : "limits=\(limits.summary) ")
            + "request=\(requestTimeout.milliseconds)ms election=\(electionTimeout.milliseconds)ms pipeline=\(client.pipelineMax) "
            + "queue=\(queueWaitLimit.milliseconds)ms once=\(onceMaxSize),\(onceTimeout.milliseconds)ms "
            + "cache=\(logCacheBytes) wal=\(walMaxSize)+\(walGrowthPercentage)% segment=\(segmentBytes) ppm=\(clockRatePPM) "
            + "workloads=\(workloads.map { "\($0)" }.joined(separator: ",")) "
            + "faults=\(faults.summary)"
    }
}

/// The workloads that a run may mix.
public enum WorkloadKind: CaseIterable, Sendable {
    case register, expiry, list, counter, multiKey, churn, once, names, queue, messages, fields,
        watch, transfers, stale, cached, evictable, changes, etcd, search, order, longReplies

    /// The workloads that a seed draws first; newer ones are drawn later.
    static let drawnFirst: [WorkloadKind] = [
        .register, .expiry, .list, .counter, .multiKey, .churn,
    ]

    /// Makes the workload for a run with `options`.
    public func make(_ options: SwarmOptions) -> any Workload {
        switch self {
        case .register:
            RegisterWorkload(
                keys: 4, largeChance: options.largeChance, largeBytesMax: options.largeBytesMax)
        case .expiry: RegisterWorkload(keys: 3, expiring: true)
        case .list: ListWorkload(keys: 4)
        case .counter: CounterWorkload(keys: 4)
        case .multiKey: MultiKeyWorkload(keys: 3, spansGroups: options.spansGroups)
        case .churn: ChurnWorkload(keys: 5)
        case .once: OnceWorkload(keys: 4)
        case .names: NamesWorkload(keys: 4)
        case .queue: QueueWorkload(keys: 3, spansGroups: options.spansGroups)
        case .messages: MessageWorkload(channels: 3)
        case .fields: RegisterWorkload(keys: 4, expiring: true, inHashes: true)
        case .transfers: TransferWorkload(pairs: 3, usesMulti: !options.workloads.contains(.watch))
        case .stale:
            StaleReadWorkload(
                keys: 3, spansGroups: options.spansGroups,
                spansRegions: options.regionNames.count > 1,
                mayClocksStop: options.faults.disasters.contains(.pauseMachine))
        case .changes: ChangesWorkload()
        case .order: OrderWorkload()
        case .longReplies: LongReplyWorkload(usesMulti: !options.workloads.contains(.watch))
        case .etcd: EtcdWorkload(options)
        case .search: SearchWorkload(keys: 4, spansGroups: options.spansGroups)
        case .cached: CacheWorkload(keys: 3)
        case .evictable: EvictableWorkload(spansGroups: options.spansGroups)
        case .watch: WatchWorkload(keys: 2, spansGroups: options.spansGroups)
        }
    }
}
