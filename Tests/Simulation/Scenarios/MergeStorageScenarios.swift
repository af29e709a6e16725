internal import Bytes
internal import RESP
internal import Raft
internal import Snapshot

@testable import Simulator

/// The parents of a merge must stay on disk while they are needed, and no longer.
extension Scenario {
    static let mergeStorageScenarios: [Scenario] = [
        Scenario(
            "merge-unsaved-child",
            "no node can save the child: the parents stay, and recreate it after a power cut",
            options: twoGroupsToMerge, play: mergeWithoutSnapshots),
        Scenario(
            "merge-unsaved-split",
            "a parent's log is a node's only copy of a group split off it: the parent stays",
            options: twoGroupsToMerge, play: mergeBehindUnsavedSplit),
        Scenario(
            "merge-witness-log",
            "only one node with keys has saved the child, and dies: the witness brings the other up to date",
            options: {
                var options = twoGroupsToMerge()
                options.witnesses = [3]
                return options
            }, play: mergeWithWitnessLog),
        Scenario(
            "merge-parent-lost",
            "a node has lost a parent that nobody can send: it gets the child's snapshot",
            options: shortLogs, play: mergeWithoutParent),
        Scenario(
            "merge-parents-lost",
            "the same, and the node has only entries of the other parent, which was split off the first",
            options: shortLogs, play: mergeWithoutParents),
        Scenario(
            "merge-generations",
            "a node misses several splits and merges: dropped groups do not come back, and free the log",
            options: {
                var options = threeNodes()
                options.walMaxSize = 2 << 20
                return options
            }, play: mergeRepeatedlyWithoutNode),
        Scenario(
            "merge-restart-memory",
            "a node restarts with the child's snapshot and replays the parents: it keeps each key once",
            options: twoGroupsToMerge, play: restartWithChildAndParents),
        Scenario(
            "merge-interrupted-removal",
            "power fails before the parents' removal is durable, and before their files are gone",
            options: shortLogs, play: interruptRemoval),
        Scenario(
            "merge-relaxed-power-cut",
            "power fails everywhere with relaxed appendfsync: no parent forgets that it has retired",
            options: relaxed, play: mergeWithRelaxedSyncs),
    ]

    private static func restartWithoutPower(_ nodes: some Collection<Int>, _ stage: Stage) {
        for node in nodes { stage.kill(node, powerCut: true) }
        stage.allowSnapshots(true, on: nodes)
        for node in nodes { stage.start(node) }
    }

    private static func hasSnapshot(of group: UInt32, on node: Int, _ stage: Stage) -> Bool {
        stage.simulation.nodes[node].snapshots.ids.contains { $0.group.raw == group }
    }

    private static func mergeWithoutSnapshots(_ stage: Stage) throws(ScenarioError) {
        try stage.countEverywhere(to: 1)
        stage.allowSnapshots(false, on: stage.nodes)
        try stage.merge(1, 2)
        try stage.countEverywhere(to: 2)
        stage.pass(.seconds(8))
        stage.met(
            "unsaved children", times: stage.nodes.count { !hasSnapshot(of: 3, on: $0, stage) })
        restartWithoutPower(stage.nodes, stage)
        stage.allowSnapshots(false, on: [3])
        try stage.awaitRecovery()
        try stage.countEverywhere(to: 3)
        stage.pass(.seconds(5))
        stage.met(
            "saves of all groups", times: try stage.call(1, ClientCommand("BGSAVE")).isError ? 0 : 1
        )
        stage.pass(.seconds(5))
        try stage.expect(stage.reading(3, 1) != nil, "the parents do not wait for a running voter")
        stage.allowSnapshots(true, on: [3])
    }

    private static func mergeBehindUnsavedSplit(_ stage: Stage) throws(ScenarioError) {
        let node = try stage.bystander()
        try stage.countEverywhere(to: 1)
        stage.simulation.nodes[node].snapshots.unwritableGroups = [3]
        _ = try stage.halve(2)
        try stage.merge(1, 2)
        stage.pass(.seconds(8))
        stage.met(
            "merges saved before a split",
            times: hasSnapshot(of: 4, on: node, stage) && !hasSnapshot(of: 3, on: node, stage)
                ? 1 : 0)
        stage.simulation.nodes[node].snapshots.unwritableGroups = []
        // If it restarted alone, the others might end the merge before they accept its new process.
        restartWithoutPower(stage.nodes, stage)
        try stage.awaitRecovery()
        try stage.expect(stage.count("state-lost") == 0, "node \(node) has lost a group")
        try stage.countEverywhere(to: 2)
    }

    private static func mergeWithWitnessLog(_ stage: Stage) throws(ScenarioError) {
        try stage.countEverywhere(to: 1)
        try stage.merge(1, 2, upTo: .decided)
        stage.kill(2)
        try stage.awaitService(of: 3)
        try stage.expect(
            stage.count("group-merged", on: 3) == 1, "the witness has not built the child")
        try stage.countEverywhere(to: 2)
        stage.pass(.seconds(10))
        stage.met("children with keys on one disk", times: stage.count("merge-saved") == 2 ? 1 : 0)
        stage.kill(1)
        stage.start(2)
        try stage.awaitService(of: 3)
        try stage.countEverywhere(to: 3, through: 2)
    }

    private static func mergeWithoutParent(_ stage: Stage) throws(ScenarioError) {
        let upper = try stage.halve(1)
        try stage.countEverywhere(to: 1)
        let node = try stage.bystander()
        let others = stage.others(than: node)
        stage.kill(node)
        try stage.connect(1, to: others[0])
        for _ in 0..<12 {
            try stage.fill([key("k", in: 0)], bytes: 10_000)
            stage.pass(.milliseconds(300))
        }
        try stage.merge(1, upper)
        for files in others.map({ stage.simulation.nodes[$0].snapshots }) {
            files.refused = Set(files.ids.filter { $0.group.raw == 1 })
        }
        stage.start(node)
        try stage.awaitMergesEnd()
        stage.met("unreadable snapshots", times: stage.count("snapshot-unreadable"))
        try stage.require(
            stage.count("group-merged", on: node) == 0, "node \(node) has built the child")
        try stage.countEverywhere(to: 2, through: node)
    }

    private static func mergeWithoutParents(_ stage: Stage) throws(ScenarioError) {
        _ = try stage.waitForLeader()
        for node in stage.nodes {
            stage.simulation.nodes[node].snapshotsStalledUntil = stage.simulation.now + .seconds(1)
        }
        try mergeWithoutParent(stage)
    }

    /// As in tikv#15919.
    private static func mergeRepeatedlyWithoutNode(_ stage: Stage) throws(ScenarioError) {
        try stage.countEverywhere(to: 1)
        var group = try stage.halve(1)
        stage.pass(.seconds(3))
        stage.kill(3)
        for _ in 0..<2 {
            group = try stage.merge(group, try stage.halve(group))
            try stage.awaitMergesEnd()
        }
        stage.start(3)
        try stage.awaitRecovery()
        try stage.awaitMergesEnd()
        // The log of group 1 still splits off group 2.
        stage.met(
            "splits to replay", times: stage.nodes.count { !hasSnapshot(of: 1, on: $0, stage) })
        let created = stage.count("group-created")
        restartWithoutPower(stage.nodes, stage)
        try stage.awaitRecovery()
        try stage.countEverywhere(to: 2, through: 3)
        try stage.expect(stage.count("group-created") == created, "a dropped group has come back")
        let newest = stage.nodes.map { stage.simulation.nodes[$0].disk.segments.last ?? 0 }
        for _ in 0..<30 {
            try stage.fill([key("k", in: 0)], bytes: 150_000)
            stage.pass(.milliseconds(300))
        }
        for (node, segment) in zip(stage.nodes, newest) {
            try stage.expect(
                stage.simulation.nodes[node].disk.segments[0] > segment,
                "node \(node) keeps its old log")
        }
    }

    private static func restartWithChildAndParents(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.fill([key("k", in: 0), key("k", in: 7)], bytes: 50_000)
        // The parents are dropped once all nodes have saved the child, so another node must not finish first.
        stage.allowSnapshots(false, on: [1])
        try stage.merge(1, 2, upTo: .saved, on: 3)
        let before = stage.simulation.nodes[3].process?.keyBytes ?? 0
        restartWithoutPower([3], stage)
        try stage.wait("the parents to retire again") { stage.count("group-retired", on: 3) == 4 }
        stage.pass(.milliseconds(500))
        stage.met("replayed parents", times: stage.reading(3, 1)?.isRetired == true ? 2 : 0)
        let after = stage.simulation.nodes[3].process?.keyBytes ?? 0
        try stage.expect(after < before + 50_000, "the keys took \(before) bytes, and now \(after)")
        stage.allowSnapshots(true, on: [1])
    }

    private static func interruptRemoval(_ stage: Stage) throws(ScenarioError) {
        let upper = try stage.halve(1)
        try stage.countEverywhere(to: 1)
        try stage.wait("snapshots of the upper half") {
            stage.nodes.allSatisfy { hasSnapshot(of: upper, on: $0, stage) }
        }
        try stage.merge(1, upper, upTo: .saved)
        let node = stage.simulation.nodes[try stage.bystander()]
        try stage.merge(1, upper, upTo: .ending)
        // Its log waits for space, while files can still be removed.
        stage.simulation.fillDisk(of: node.number, for: .seconds(1), copiesOnWrite: true)
        try stage.merge(1, upper, upTo: .dropped, on: node.number)
        stage.pass(.milliseconds(100))
        try stage.expect(
            hasSnapshot(of: upper, on: node.number, stage),
            "a snapshot is gone that a restart needs")
        node.diskFullUntil = .zero
        restartWithoutPower([node.number], stage)
        stage.allowSnapshots(false, on: [node.number])
        // The others may need a timeout to notice that their links to the old process are dead.
        try stage.wait("the node to drop the parents", within: .seconds(10)) {
            stage.reading(node.number, upper) == nil && stage.count("snapshot-not-removed") > 0
        }
        stage.met("files left behind", times: stage.count("snapshot-not-removed"))
        restartWithoutPower([node.number], stage)
        try stage.awaitMergesEnd()
        try stage.countEverywhere(to: 2)
    }

    /// Otherwise one node could keep a child that was built from other keys than the next one.
    private static func mergeWithRelaxedSyncs(_ stage: Stage) throws(ScenarioError) {
        // Whether a leader syncs its entry together with the map depends on who leads, and each power cut changes that.
        for step in Array(repeating: MergeStep.oneRetired, count: 8) + [.built, .saved, .dropped] {
            let lower = stage.simulation.liveGroups[0]
            let upper = try stage.halve(lower)
            try stage.merge(lower, upper, upTo: .decided)
            if step == .oneRetired {
                // The syncs for the map must not happen to include the entry.
                stage.stall(lower, upper)
                stage.pass(.milliseconds(100))
                releaseStashes(stage)
                stage.stall(0, upper + 1)
            }
            try stage.merge(lower, upper, upTo: step)
            let retired = Set(
                stage.readings().flatMap { $0 ?? [] }.filter(\.isRetired).map(\.group))
            let proposals = stage.count("group-retire")
            restartWithoutPower(stage.nodes, stage)
            releaseStashes(stage)
            stage.met("power cuts during a merge")
            try stage.awaitMergesEnd()
            try stage.expect(
                stage.count("group-retire") - proposals <= 2 - retired.count,
                "a group has retired twice")
            try stage.awaitRecovery()
        }
    }
}
