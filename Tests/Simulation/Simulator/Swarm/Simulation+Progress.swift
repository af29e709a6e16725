public import Bytes
internal import Cluster
internal import NodeCore
internal import Slots

/// How fast healed majorities elected leaders.
public struct CoreProgress: Equatable, Sendable {
    /// Healings where progress was required, and those where it could not be.
    public var demanded = 0
    public var excused = 0
    /// The longest time until all groups had leaders, also in tenths of the run's election timeout.
    public var slowest = Interval(nanoseconds: 0)
    public var slowestInTenths = 0

    public init() {}

    /// Adds the results of another run.
    public mutating func add(_ other: CoreProgress) {
        demanded += other.demanded
        excused += other.excused
        slowest = max(slowest, other.slowest)
        slowestInTenths = max(slowestInTenths, other.slowestInTenths)
    }

    /// A one-line summary.
    public var summary: String {
        "demanded of \(demanded) healed cores (\(excused) could not start by themselves), slowest "
            + "\(slowest.milliseconds) ms, \(slowestInTenths / 10).\(slowestInTenths % 10) election timeouts"
    }
}

/// The end of the safety phase: first only a core of nodes is healed, and it must make progress.
///
/// The core is a random majority, with the other nodes isolated or down, or it is all nodes. Within
/// ten election timeouts of simulated time, every group must have a leader in the core, in the
/// highest term that any node of the core knows, with a committed entry of that term. The slots of
/// these leaders must be all slots.
///
/// The clock starts when every node of the core has started, loaded its state and recovered what it
/// had lost, because these steps have no bound. Some nodes need others for that: a damaged or wiped
/// disk, a log that lacks unsynced entries, a first start, a membership change. The core is then
/// all nodes, since it must be a majority of every voter set that may be in force.
extension Simulation {
    /// Heals a core, waits for its progress, and then heals all nodes.
    /// - Returns: false if a violation was found.
    func demandProgress() -> Bool {
        heal()
        let core = pickCore()
        let others = nodeNumbers.filter { !core.contains($0) && !absent.contains($0) }
        for other in others { leaveOut(other) }
        guard advance(inSteps: checkStep, within: options.healing, until: { isReady(core) })
        else {
            // If something is wrong here, later phases find it:
            // unanswered calls, or damage that is not repaired.
            progress.excused += 1
            leftOut = []
            heal()
            return foundSoFar.isEmpty
        }
        let began = now
        trace.record(.phase, at: now, who: 0, UInt64(core.count), text: "the core is \(core)")
        let bound = Interval(nanoseconds: 10 * options.longestTimeout.nanoseconds)
        let gotOn = advance(inSteps: checkStep, within: bound) { isLed(without: others) }
        guard foundSoFar.isEmpty else { return false }
        guard gotOn else {
            complainAboutLiveness(
                "nodes \(core) are healed since \(bound.milliseconds) ms and do not get on, without \(others)"
            )
            return false
        }
        progress.demanded += 1
        progress.slowest = now - began
        progress.slowestInTenths = Int(
            10 * (now - began).nanoseconds / options.longestTimeout.nanoseconds)
        if !others.isEmpty { counts.add(.healedCore) }
        leftOut = []
        heal()
        return foundSoFar.isEmpty
    }

    /// Waits until no snapshot, split or merge is pending. `compareReplicas` demands the same of moves.
    /// - Returns: false if a violation was found.
    func demandFinishedWork() -> Bool {
        func unfinished() -> [String] {
            unfinishedMerges
                + presentNodes.flatMap { number in
                    (nodes[number].process?.unfinishedWork ?? []).map { "n\(number): \($0)" }
                }
        }
        // A snapshot that has failed is tried again after 30 seconds.
        let bound = options.healing + .seconds(30)
        var before = snapshotsDurable
        var progress = nodes.map { $0.process?.snapshotProgress }
        func hasSnapshotGrown() -> Bool {
            zip(progress, nodes).contains { old, node in
                guard let old, let new = node.process?.snapshotProgress else { return false }
                return new.id == old.id && new.bytes > old.bytes
            }
        }
        if advance(inSteps: checkStep, within: bound, until: { unfinished().isEmpty }) {
            return true
        }
        // At one byte per turn a snapshot can take minutes, and a group's replicas write theirs one after the other. So the
        // wait continues while snapshots grow or are completed, up to two for each replica: more would be a livelock. They count
        // only from here, because splits and merges during the first wait need further ones.
        let snapshotsMax =
            snapshotsDurable + 2 * presentNodes.count * (1 + (map?.groups.count ?? 0))
        while foundSoFar.isEmpty, options.limits.snapshotBytesPerTurn == 1,
            before < snapshotsDurable || hasSnapshotGrown(), snapshotsDurable <= snapshotsMax
        {
            before = snapshotsDurable
            progress = nodes.map { $0.process?.snapshotProgress }
            if advance(inSteps: checkStep, within: bound, until: { unfinished().isEmpty }) {
                return true
            }
        }
        if foundSoFar.isEmpty { complainAboutLiveness("work does not end: \(unfinished())") }
        return false
    }

    /// Checks `condition` once per step: it is too expensive to check after every event.
    @discardableResult
    func advance(
        inSteps step: Interval, within bound: Interval, until condition: () -> Bool
    ) -> Bool {
        let end = now + bound
        while foundSoFar.isEmpty {
            if condition() { return true }
            guard now < end else { return false }
            advance(by: step)
        }
        return false
    }

    /// Excludes a node from the core: it is killed, or isolated in both directions.
    private func leaveOut(_ node: Int) {
        leftOut.insert(node)
        if nodes[node].isUp, faultRandom.happens(0.5) {
            crash(node, powerCut: false)
            return
        }
        for other in nodeNumbers where other != node {
            network.block(from: node, to: other)
            network.block(from: other, to: node)
        }
    }

    /// Picks all nodes, a smallest set that has every majority, or a few more than that.
    private func pickCore() -> [Int] {
        let present = presentNodes
        let cores = presentNodes.allSatisfy { canBeLeftAlone($0) }
        // Only random runs use a smaller core. A scenario may end with nodes that refuse to start,
        // and only the scenario knows which nodes it can spare.
        guard isRandom, present.count > 2, operations.areOver, !checker.hasLost,
            options.replaceAfterSeconds == 0, cores,
            witnessesReachAll,
            faultRandom.happens(0.7)
        else { return present }
        let order = present.shuffled(using: &faultRandom)
        // Also count all present nodes as voters: any of them may become one at any moment.
        var electorates = [present.map { nodes[$0].raftID }]
        for number in present { electorates += nodes[number].process?.electorates() ?? [] }
        var core: [Int] = []
        for number in order {
            let ids = core.map { nodes[$0].raftID }
            let isEnough = electorates.allSatisfy { electorate in
                2 * electorate.count { ids.contains($0) } > electorate.count
            }
            if isEnough, faultRandom.happens(0.7) { break }
            core.append(number)
        }
        return core.sorted()
    }

    /// Whether a node has recovered everything without needing others.
    private func canBeLeftAlone(_ number: Int) -> Bool {
        let node = nodes[number]
        guard node.damage == nil, node.gap == nil, let process = node.process else { return false }
        return process.isMember && !process.isUnderRepair && !process.lacksState
            && !process.mayLackEntries && !process.isChanging && hasAllGroups(process)
            // A move that is due may begin before anybody misses the nodes that it needs.
            && process.isPlacementSettled
    }

    /// Whether the process knows the cluster, and so all of its groups.
    func hasAllGroups(_ process: SimulatedProcess) -> Bool {
        process.hasItsGroups
    }

    func isReady(_ core: [Int]) -> Bool {
        core.allSatisfy { number in
            guard let process = nodes[number].process, !process.isEnding else { return false }
            return process.isMember && process.hasStates && !process.isUnderRepair
                && !process.mayLackEntries && hasAllGroups(process)
        }
    }

    /// Whether the system group has a leader, and every slot a home in a group with one. A node that is joining may lead before the operator has
    /// noticed that it is a member.
    private func isLed(without others: [Int]) -> Bool {
        let readings = nodeNumbers.compactMap { number -> [ReplicaReading]? in
            let process = others.contains(number) ? nil : nodes[number].process
            guard let process, process.isMember else { return nil }
            return process.readings().filter { hasKeys(number, of: $0.group) }
        }
        let leaders = Dictionary(grouping: readings.joined(), by: \.group).compactMapValues {
            here in
            let newest = here.map(\.term).max() ?? 0
            return here.first { $0.hasCommittedInTerm && $0.term == newest }
        }
        let slots = leaders.values.reduce(0) { $0 + ($1.slots?.count ?? 0) }
        return leaders[0] != nil && slots == HashSlot.count
    }
}
