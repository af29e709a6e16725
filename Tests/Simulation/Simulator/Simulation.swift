public import Bytes
internal import Cluster
internal import Tiering

/// A simulated cluster with its clients and faults, in one thread and driven by one seed.
///
/// The simulation moves from event to event. Every random choice comes from the seed, so a run can
/// be repeated exactly. `run()` plays a whole random run; scenarios control the same simulation
/// step by step with `advance`, `crash`, `block` and so on.
///
/// Phases:
/// - *safety*: faults are injected, and no wrong reply is allowed.
/// - *healing*: faults end, first for a majority of the nodes, which must elect leaders within a
///   bound, then for all nodes.
/// - *draining*: calls in flight must be answered within a bound.
/// - *settling*: clients read every object once more, and the replicas are compared.
public final class Simulation {
    public let seed: UInt64
    public let options: SwarmOptions

    enum Event {
        case turnBegins(node: Int, life: Int)
        case turnEnds(node: Int, life: Int)
        case network(VirtualNetwork.Wish)
        case syncEnds(node: Int, life: Int)
        case backgroundSyncBegins(node: Int, life: Int)
        case backgroundSyncEnds(node: Int, life: Int, upTo: UInt64)
        case isSpaceCheckDue(node: Int, life: Int)
        case logRead(node: Int, life: Int, LogReadWish)
        case snapshotStep(node: Int, life: Int)
        case storeCommand(node: Int, life: Int, StoreCommand)
        case livenessTimer(node: Int, life: Int)
        case client(Int, generation: Int)
        case timeoutAt(Int, generation: Int)
        case disaster
        case relief(Relief)
        case restart(node: Int)
        case resume(node: Int)
        case operatorActs
    }

    enum Phase: Int { case safety, healing, draining, settling }

    public internal(set) var now = Moment.zero
    var queue = EventQueue<Event>()
    var trace: Trace
    var random: SeededGenerator
    var faultRandom: SeededGenerator
    var network: VirtualNetwork
    var counts = FaultCounts()
    /// Index 0 is unused: nodes count from 1.
    var nodes: [SimulatedNode] = []
    var clients: [SimulatedClient] = []
    var workloads: [any Workload]
    var checker = ReplicaChecker()
    var evictionChecker = EvictionChecker()
    /// From the push of its job until its node is heard from again.
    var frozenWaiter: FrozenWaiter?
    var cutChecker = CutChecker()
    var phase = Phase.safety
    var events = 0
    /// Nodes that stay down or isolated while only a majority
    /// is healed; restarts planned earlier are skipped.
    var leftOut: Set<Int> = []
    /// How fast the healed majority elected leaders; see `demandProgress`.
    var progress = CoreProgress()
    /// The options were drawn from the seed, so the
    /// faults that they enable must occur in some runs.
    private(set) var isRandom = false
    /// The newest map that any node has had; nil until the cluster is founded.
    var map: ClusterMap?
    /// The cluster version has risen on some node.
    var hasRaisedVersion = false
    /// Some node has run at a cluster version at which replicas keep no long replies.
    var hasDroppedLongReplies = false
    /// The preconditions that a scenario has met; see `Stage.met`.
    var met: [Report.Precondition] = []
    /// Violations that the simulation found itself; the checker and the workloads keep their own.
    var violations: [Violation] = []
    /// Replies received by clients.
    var replies = 0
    /// The client that makes the final reads, the workload
    /// it is reading, and whether it has finished.
    var finalReader = 0
    var finalWorkload = 0
    var finalReadsDone = false
    var finalTimeoutsLeft = 6
    /// Log reads requested by the nodes.
    var logReads = 0
    /// Snapshots that became durable, were loaded, and were received completely from a peer.
    var snapshotsDurable = 0
    var snapshotsLoaded = 0
    var snapshotsInstalled = 0
    /// Chance that a machine loses power while a start truncates a damaged log.
    var repairCut: Double
    /// Flipped bits by target.
    var flips: [DamagePlace: Int] = [:]
    /// A node with a deliberately damaged disk, which is right to refuse to start.
    var expectsRefusal: Int?
    /// Nodes outside the cluster: spares and removed members.
    var absent: Set<Int> = []
    /// The membership change that the operator is making.
    var operations = Operations()
    /// A majority lost its directories, so nothing may be answered, not even at the end.
    var isBeyondRepair = false
    /// State hashes are compared once per this many turns of a node, since each one walks all keys.
    var hashEvery = 16

    /// - Parameters:
    ///   - options: drawn from the seed unless given.
    ///   - trace: receives one line per event; the run does not depend on it.
    public init(
        seed: UInt64, options given: SwarmOptions? = nil, trace sink: ((String) -> Void)? = nil
    ) {
        self.seed = seed
        let options = given ?? SwarmOptions(seed: seed)
        self.options = options
        repairCut = options.disk.repairCut
        trace = Trace()
        trace.sink = sink
        var random = SeededGenerator(seed: seed)
        network = VirtualNetwork(
            nodes: options.nodes + options.spares, regions: options.regions,
            options: options.network, interposes: options.interposes, random: random.split())
        faultRandom = random.split()
        workloads = options.workloads.map { $0.make(options) }
        for number in 0...(options.nodes + options.spares) {
            let rate = Int64(random.integer(-options.clockRatePPM...options.clockRatePPM))
            let clock = NodeClock(
                ratePPM: rate, bootOffset: .seconds(Int64(random.integer(1...100_000))),
                wallOffset: Int64(random.integer(-options.wallOffset...options.wallOffset)))
            nodes.append(SimulatedNode(number: number, clock: clock, random: random.split()))
        }
        for node in nodes where node.number > options.nodes {
            node.joins = true
            node.raftID = 0
            absent.insert(node.number)
        }
        for number in 0..<options.clients {
            clients.append(SimulatedClient(number: number, random: random.split()))
        }
        if options.workloads.contains(.messages) {
            for _ in 0..<Self.listenersMax {
                clients.append(SimulatedClient(number: clients.count, random: random.split()))
                clients[clients.count - 1].listens = true
            }
        }
        if options.workloads.contains(.cached) {
            for _ in 0..<Self.cachesMax {
                clients.append(SimulatedClient(number: clients.count, random: random.split()))
                clients[clients.count - 1].cache = ClientCache()
            }
        }
        self.random = random
    }

    /// The members of the cluster, whose replicas must agree in the end.
    var presentNodes: [Int] { nodeNumbers.filter { !absent.contains($0) } }

    /// The numbers of all nodes.
    public var nodeNumbers: ClosedRange<Int> { 1...(options.nodes + options.spares) }

    /// How often a condition on the whole cluster is checked: that is expensive with many groups.
    var checkStep: Interval { .milliseconds(5 + Int64(groupCount) / 8) }

    func schedule(_ event: Event, after delay: Interval) { queue.schedule(event, at: now + delay) }

    /// All violations so far, grouped by where they were found.
    var foundSoFar: [Violation] { violations + checker.violations }

    // The event loop

    /// Handles the next event. Returns false when no event is left or a violation was found.
    func step() -> Bool {
        takeNetworkWishes()
        guard violations.isEmpty, checker.violations.isEmpty, let next = queue.next() else {
            return false
        }
        invariant(next.time >= now, "time went back")
        now = next.time
        events += 1
        handle(next.event)
        return true
    }

    func takeNetworkWishes() {
        for (wish, time) in network.takeWishes() { queue.schedule(.network(wish), at: time) }
    }

    private func handle(_ event: Event) {
        switch event {
        case .turnBegins(let node, let life): beginTurn(of: node, life: life)
        case .turnEnds(let node, let life): endTurn(of: node, life: life)
        case .network(let wish): fulfil(wish)
        case .syncEnds(let node, let life): syncEnded(on: node, life: life)
        case .backgroundSyncBegins(let node, let life): beginBackgroundSync(on: node, life: life)
        case .backgroundSyncEnds(let node, let life, let batch):
            backgroundSyncEnded(on: node, life: life, upTo: batch)
        case .isSpaceCheckDue(let node, let life): checkFreeSpace(on: node, life: life)
        case .logRead(let node, let life, let wish): respond(wish, on: node, life: life)
        case .snapshotStep(let node, let life): snapshotStepped(on: node, life: life)
        case .storeCommand(let node, let life, let command): finish(command, on: node, life: life)
        case .livenessTimer(let node, let life): sendPings(from: node, life: life)
        case .client(let number, let generation): act(client: number, generation: generation)
        case .timeoutAt(let number, let generation):
            timeOut(client: number, generation: generation)
        case .disaster: strike()
        // In later phases a leftover relief would reconnect nodes that healing leaves out.
        case .relief(let relief): if phase == .safety { relieve(relief) }
        case .restart(let node): if !leftOut.contains(node) { restart(node) }
        case .resume(let node): resume(node)
        case .operatorActs: operatorActs()
        }
    }

    /// Advances simulated time by `interval`.
    @discardableResult
    public func advance(by interval: Interval) -> Bool {
        let end = now + interval
        while true {
            takeNetworkWishes()
            guard let time = queue.nextTime, time <= end else { break }
            guard step() else { return false }
        }
        now = end
        return violations.isEmpty
    }

    /// Advances simulated time until `condition` holds.
    /// - Returns: whether it held within `bound`.
    public func advance(within bound: Interval, until condition: () -> Bool) -> Bool {
        let end = now + bound
        while !condition() {
            takeNetworkWishes()
            guard let time = queue.nextTime, time <= end else {
                now = end
                return condition()
            }
            guard step() else { return condition() }
        }
        return true
    }

    func fail(_ checker: String, _ text: String) {
        violations.append(Violation(checker, text))
    }

    // A whole run

    /// Plays the random run that the seed describes.
    public func run() -> Report {
        for number in nodeNumbers {
            let delay = random.interval(.milliseconds(0) ... .milliseconds(200))
            schedule(.restart(node: number), after: delay)
        }
        for number in clients.indices {
            schedule(
                .client(number, generation: 0),
                after: random.interval(.milliseconds(0) ... .milliseconds(800)))
        }
        isRandom = true
        drawDistances()
        if !options.faults.disasters.isEmpty {
            let start = faultRandom.pick([Interval.milliseconds(1), .seconds(1), .seconds(2)])
            schedule(.disaster, after: start)
        }
        if options.spares > 0 { schedule(.operatorActs, after: .seconds(1)) }
        if advance(by: options.safety) { healAndSettle() }
        return finish()
    }

    /// Ends all faults and checks that the cluster recovers completely.
    public func healAndSettle() {
        if isBeyondRepair { return }
        enter(.healing)
        guard demandProgress() else { return }
        let distance = (options.longestTimeout - options.electionTimeout).scaled(by: 2)
        let start = now + .seconds(1) + distance
        guard advance(by: .seconds(3) + distance) else { return }
        if options.network.frames.isNone, operations.areOver {
            messages?.isCalm(from: start, to: now)
        }
        let areOver = advance(inSteps: .milliseconds(500), within: options.healing) {
            upgradeNewcomers()
            return operations.areOver
        }
        guard areOver else {
            guard foundSoFar.isEmpty else { return }
            complainAboutLiveness("nodes still join or leave: \(operations)")
            return
        }
        // A node that was to be removed may have rejoined, in the place of its lost directory.
        let views = presentNodes.compactMap { nodes[$0].process?.memberIDs }
        absent = absent.filter { node in !views.allSatisfy { $0.contains(nodes[node].raftID) } }
        guard finishUpgrade() else { return }
        enter(.draining)
        // Clients retry the calls that were refused for lack of memory, so lift the limit.
        var settings = options.maxMemory > 0 ? " maxmemory 0" : ""
        // The final reads must be answered however busy the cluster is.
        if options.requestTimeout < .seconds(5) { settings += " request-timeout 5000" }
        // In one command, because a second one would cancel the first on a node that has just started.
        // A node that was to be removed may have rejoined, and may lead a group.
        for number in nodeNumbers where !settings.isEmpty {
            operate("CONFIG SET" + settings, at: number)
        }
        guard
            advance(within: options.healing, until: { clients.allSatisfy { $0.state == .retired } })
        else {
            complainAboutLiveness(
                "calls are still unanswered \(options.healing.milliseconds) ms after the healing")
            return
        }
        enter(.settling)
        // A coordinator that timed out early leaves its locks for the whole of the raised timeout.
        _ = advance(inSteps: checkStep, within: options.healing, until: { !hasOpenTransactions })
        // A load balancer would also wait for `SKEIN.READY`.
        let haveStarted = advance(inSteps: checkStep, within: options.healing) {
            presentNodes.allSatisfy { nodes[$0].process?.isStarting != true }
        }
        guard haveStarted || !foundSoFar.isEmpty else {
            return complainAboutLiveness("a node is still replaying its log")
        }
        startFinalReads()
        // With tiny limits the sequential final reads take long, so wait as long as replies arrive.
        var before = -1
        while !finalReadsDone, foundSoFar.isEmpty, replies > before {
            before = replies
            _ = advance(within: options.healing, until: { finalReadsDone })
        }
        if finalReadsDone,
            !advance(inSteps: checkStep, within: options.healing, until: { !hasOpenTransactions })
        {
            return complainAboutLiveness("transactions have left locks or decisions behind")
        }
        guard finalReadsDone else {
            complainAboutLiveness("the last reads were not answered")
            return
        }
        // A scenario may end with nodes that are drained or short of memory.
        guard !isRandom || demandPolicy(), demandFinishedWork() else { return }
        advance(inSteps: checkStep, within: options.healing) { replicasAgree }
        compareReplicas()
        demandRepair()
    }

    func enter(_ next: Phase) {
        phase = next
        trace.record(.phase, at: now, who: 0, UInt64(next.rawValue), text: "\(next)")
    }

    /// Judges the run, at whatever point it stopped.
    public func finish() -> Report {
        var report = Report(seed: seed, options: options.summary)
        report.violations = foundSoFar
        // If the run failed before the final reads, the
        // workloads lack the data that they need to judge.
        for workload in workloads where finalReadsDone || foundSoFar.isEmpty {
            report.add(workload.check())
        }
        for number in nodeNumbers {
            trace.record(
                .phase, at: now, who: number, UInt64(nodes[number].disk.checksum),
                text: "disk at the end")
        }
        counts.add(network.counts)
        report.faults = counts
        report.preconditions = met
        report.progress = progress
        report.events = events
        report.simulated = now - .zero
        report.traceHash = trace.hash
        report.comparisons = checker.comparisons
        report.leaderships = checker.leaderships
        report.snapshotsWritten = snapshotsDurable
        report.snapshotsLoaded = snapshotsLoaded
        report.snapshotsInstalled = snapshotsInstalled
        report.flips = flips
        report.disasters = options.faults.disasters
        if isRandom { report.asked = options.asked }
        if !report.violations.isEmpty {
            report.nodeLines = nodeNumbers.flatMap { number in
                nodes[number].lines.suffix(12).map { "n\(number) \($0)" }
            }
        }
        return report
    }
}

extension Simulation {
    /// Whether a node that is up has locks or decisions of cross-group transactions.
    var hasOpenTransactions: Bool {
        presentNodes.contains { nodes[$0].process?.hasOpenTransactions == true }
    }
}
