internal import Bytes
internal import Cluster
internal import RESP

@testable import Simulator

/// One event at each step of a merge (`MergeStep`). Each round splits a group and merges its halves again, while clients make
/// transfers that involve a third group, use `SKEIN.ONCE` and a queue. Their workloads judge the whole history.
extension Scenario {
    static let mergeStepScenarios: [Scenario] =
        (1...3).map { node in
            atEachStep("crash-\(node)", "node \(node) crashes and restarts", on: node) {
                (stage, _) throws(ScenarioError) in crash([node], stage)
            }
        } + [
            atEachStep("crash-all", "all nodes crash") { (stage, _) throws(ScenarioError) in
                crash([1, 2, 3], stage)
            },
            atEachStep("crash-single", "the only node crashes", options: { merging(nodes: 1) }) {
                (stage, _) throws(ScenarioError) in crash([1], stage)
            },
            atEachStep(
                "crash-witness", "one of two nodes with keys is down", options: mergingWithWitness,
                loseKeys),
            atEachStep("leader-away", "the leader dies, and returns after the end,", loseLeader),
            atEachStep("node-away", "with node 3 away throughout, the others crash", without: 3) {
                (stage, _) throws(ScenarioError) in crash([1, 2], stage)
            },
            atEachStep("node-lost", "a node loses its directory", loseNode),
            atEachStep("move", "a node is drained", options: { merging(nodes: 4) }, drainHolder),
            atEachStep("split", "splits of all groups are requested", splitAll),
            atEachStep("backup", "a backup marks all groups", markForBackup),
        ]

    private typealias Pair = (lower: UInt32, upper: UInt32)

    private static func merging(nodes: Int) -> SwarmOptions {
        var options = threeNodes()
        (options.nodes, options.groups, options.replicationFactor) = (nodes, 2, 3)
        options.workloads = [.transfers, .once, .queue, .expiry]
        options.spansGroups = true
        options.client.think = .milliseconds(0) ... .milliseconds(300)
        // The parents stay for this long.
        options.requestTimeout = .seconds(1)
        options.segmentBytes = 16 << 10
        options.walMaxSize = 256 << 10
        return options
    }

    private static func mergingWithWitness() -> SwarmOptions {
        var options = merging(nodes: 3)
        options.witnesses = [3]
        return options
    }

    private static func atEachStep(
        _ name: String, _ event: String, on node: Int? = nil, without absent: Int? = nil,
        options: @escaping @Sendable () -> SwarmOptions = { merging(nodes: 3) },
        _ interrupt: @escaping @Sendable (Stage, Pair) throws(ScenarioError) -> Void
    ) -> Scenario {
        Scenario("merge-steps-" + name, event + " at each step of a merge", options: options) {
            (stage) throws(ScenarioError) in
            stage.simulation.hashEvery = 256
            stage.releaseClients(3...5)
            try stage.countEverywhere(to: 1)
            for (round, step) in MergeStep.allCases.enumerated() {
                let lower = stage.simulation.liveGroups[0]
                let upper = try stage.halve(lower)
                if let absent { stage.kill(absent) }
                try stage.merge(lower, upper, upTo: step, on: node)
                try interrupt(stage, (lower, upper))
                stage.met("interrupted merges")
                try stage.finishMerge(lower, upper)
                for node in stage.nodes { stage.start(node) }
                try stage.awaitRecovery()
                try stage.awaitMergesEnd()
                try stage.countEverywhere(to: round + 2)
                stage.compareStates()
            }
        }
    }

    /// Power cuts and kills alternate. The next seed has the other one at each step.
    private static func crash(_ nodes: [Int], _ stage: Stage) {
        let round = UInt64(stage.simulation.counts[.groupSplit])
        for node in nodes { stage.kill(node, powerCut: (stage.simulation.seed ^ round) & 1 == 0) }
        for node in nodes { stage.start(node) }
    }

    /// The leader of the child if it has one, or else of the lower parent.
    private static func leader(of pair: Pair, _ stage: Stage) throws(ScenarioError) -> Int {
        guard
            let node = stage.leader(of: stage.simulation.liveGroups[0])
                ?? stage.leader(of: pair.lower)
        else {
            throw .precondition("no leader")
        }
        return node
    }

    private static func loseLeader(_ stage: Stage, _ pair: Pair) throws(ScenarioError) {
        stage.kill(try leader(of: pair, stage), powerCut: true)
    }

    /// The merge cannot end without that node, but the other one and the witness must serve.
    private static func loseKeys(_ stage: Stage, _ pair: Pair) throws(ScenarioError) {
        let node = try leader(of: pair, stage)
        stage.kill(node, powerCut: true)
        stage.pass(.seconds(2))
        let reply = try stage.call(1, to: 3 - node, ClientCommand("INCR", key("alone", in: 0)))
        try stage.expect(!reply.isError, "INCR without node \(node): \(reply.summary)")
        stage.start(node)
    }

    /// Its id is gone for good. The machine joins under a new one.
    private static func loseNode(_ stage: Stage, _ pair: Pair) throws(ScenarioError) {
        let node = try leader(of: pair, stage)
        wipe(stage, node)
        stage.start(node)
    }

    private static func drainHolder(_ stage: Stage, _ pair: Pair) throws(ScenarioError) {
        let node = try leader(of: pair, stage)
        try stage.drain(node)
        let isEmpty = stage.simulation.advance(inSteps: .milliseconds(50), within: .seconds(30)) {
            stage.simulation.nodes[node].process?.groups == [0]
        }
        try stage.expect(isEmpty, "node \(node) keeps replicas: \(stage.placements)")
        stage.met("drained nodes")
        try stage.drain(node, "OFF")
    }

    /// Only the neighbor can be split. Its halves then merge beside the other two.
    private static func splitAll(_ stage: Stage, _ pair: Pair) throws(ScenarioError) {
        let groups = stage.simulation.liveGroups
        if stage.simulation.map?.isMerging(groups[0]) == true,
            stage.simulation.map?.group(groups[0])?.merge?.savedOn.count != 3,
            let node = stage.leader(of: 0)
        {
            let reply = try stage.call(1, to: node, ClientCommand("SKEIN.SPLIT", "\(groups[0])"))
            try stage.expect(reply.isError, "a group is split while it merges")
            stage.met("refused splits")
        }
        let neighbor = groups[groups.count - 1]
        try stage.merge(neighbor, try stage.halve(neighbor))
    }

    /// The snapshots at a mark must be written or given up, and BGSAVE must not save a retired group.
    private static func markForBackup(_ stage: Stage, _ pair: Pair) throws(ScenarioError) {
        let name = "backup-\(pair.lower)"
        let groups = Set(stage.simulation.liveGroups + [pair.lower, pair.upper]).sorted()
        stage.simulation.operate("BGSAVE", at: 2)
        try stage.connect(1, to: 1)
        stage.send(
            1,
            groups.map { ClientCommand("SKEIN.SNAPSHOT", "EXPECT", "\($0)", name) } + [
                ClientCommand("SKEIN.SNAPSHOT", "MARK", name)
            ])
        let mark = try stage.awaitReplies(1).last
        try stage.expect(mark?.isError == false, "MARK: \(mark?.summary ?? "")")
        stage.pass(.milliseconds(300))
        stage.send(1, groups.map { ClientCommand("SKEIN.SNAPSHOT", "MARKED", "\($0)", name) })
        let marked = zip(groups, try stage.awaitReplies(1)).filter { !$1.isError }.map(\.0)
        let hasChild = marked.contains { $0 > pair.upper }
        try stage.expect(
            !hasChild || !marked.contains(pair.lower) && !marked.contains(pair.upper),
            "both a parent and its child have the mark: \(marked)")
        stage.met("marked children", times: hasChild ? 1 : 0)
    }
}
