internal import Bytes
internal import Cluster
internal import RESP

@testable import Simulator

/// Merges on nodes that are short of disk space or memory. The parents' logs cannot be cut until a merge has ended.
extension Scenario {
    static let mergeCapacityScenarios: [Scenario] = [
        Scenario(
            "merge-low-disk-start",
            "one disk is low and one node frozen: groups close only once a majority could save their child",
            options: twoGroupsToMerge, play: startOnLowDisks),
        Scenario(
            "merge-low-disk-automatic", "an automatic merge waits until all its nodes have space",
            options: twoGroupsToMerge, play: planOnLowDisk),
        Scenario(
            "merge-low-disk-retry", "the child's failed snapshot is tried again on low disks",
            options: twoGroupsToMerge, play: retryOnLowDisks),
        Scenario(
            "merge-low-disk-end", "a low disk ends the wait for the last voter's snapshot",
            options: twoGroupsToMerge
        ) { (stage) throws(ScenarioError) in
            try mergeWithoutLastSnapshot(stage)
            try runShortOfSpace([2], stage)
            try awaitDrop(stage)
        },
        Scenario(
            "merge-long-log-end", "so does a log of twice wal-max-size",
            options: {
                var options = twoGroupsToMerge()
                options.walMaxSize = 512 << 10
                return options
            }
        ) { (stage) throws(ScenarioError) in
            try mergeWithoutLastSnapshot(stage)
            try stage.fill(Array(repeating: key("k", in: 0), count: 60), bytes: 20_000)
            try awaitDrop(stage)
        },
        Scenario(
            "merge-unfit-receiver",
            "SKEIN.MERGE moves no group to a node that is down, or short of disk space or memory",
            options: { weighing(nodes: 3, groups: 2, factor: 1) }, play: moveToUnfitNode),
    ]

    /// Leaves these nodes only their reserve, in which logs and snapshots can still be written.
    private static func runShortOfSpace(_ nodes: [Int], _ stage: Stage) throws(ScenarioError) {
        for node in nodes {
            stage.simulation.fillDisk(of: node, for: .seconds(3600), copiesOnWrite: false)
            stage.simulation.nodes[node].segmentsLeft = 1
        }
        // A node notices it with its next write.
        try stage.call(1, to: 1, ClientCommand("DEL", key("absent", in: 7)))
        stage.pass(.seconds(2))
        for node in nodes {
            try stage.require(try stage.infoLine("disk_space", of: node) == "low", "no low disk")
            stage.met("low disks")
        }
    }

    private static func freeSpace(on node: Int, _ stage: Stage) {
        stage.simulation.nodes[node].diskFullUntil = .zero
        stage.pass(.seconds(2))
    }

    private static func startOnLowDisks(_ stage: Stage) throws(ScenarioError) {
        try runShortOfSpace([2], stage)
        stage.freeze(3)
        stage.pass(.seconds(2))
        try stage.call(1, ClientCommand("SKEIN.MERGE", "1", "2"))
        stage.pass(.seconds(3))
        try stage.require(stage.simulation.map?.isMerging(1) == true, "no merge is planned")
        try stage.expect(stage.count("merge-closing") == 0, "one disk with space is enough")
        stage.thaw(3)
        try stage.finishMerge(1, 2)
    }

    private static func planOnLowDisk(_ stage: Stage) throws(ScenarioError) {
        try runShortOfSpace([3], stage)
        stage.simulation.operate("CONFIG SET auto-split yes auto-merge yes merge-after 1", at: 1)
        stage.pass(.seconds(10))
        try stage.expect(stage.count("merge-closing") == 0, "groups merge on a low disk")
        freeSpace(on: 3, stage)
        try stage.wait("the merge") { stage.simulation.isMerged(1) }
    }

    private static func retryOnLowDisks(_ stage: Stage) throws(ScenarioError) {
        stage.allowSnapshots(false, on: stage.nodes)
        try stage.merge(1, 2)
        try runShortOfSpace([1, 2, 3], stage)
        stage.pass(.seconds(8))
        stage.met("failed snapshots", times: stage.count("snapshot-failed"))
        stage.allowSnapshots(true, on: stage.nodes)
        try stage.awaitMergesEnd(within: .seconds(10))
    }

    private static func mergeWithoutLastSnapshot(_ stage: Stage) throws(ScenarioError) {
        try stage.countEverywhere(to: 1)
        stage.allowSnapshots(false, on: [3])
        try stage.merge(1, 2)
        stage.pass(.seconds(8))
        stage.met("merges that wait for a voter", times: stage.count("merge-ended") == 0 ? 1 : 0)
    }

    private static func awaitDrop(_ stage: Stage) throws(ScenarioError) {
        try stage.wait("the parents to be dropped") { stage.simulation.map?.isDropped(1) == true }
        stage.allowSnapshots(true, on: [3])
        try stage.countEverywhere(to: 2)
    }

    private static func moveToUnfitNode(_ stage: Stage) throws(ScenarioError) {
        func expectRefusal(_ reason: String) throws(ScenarioError) {
            let reply = try stage.call(1, to: 1, ClientCommand("SKEIN.MERGE", "1", "2"))
            try stage.expect(
                reply.errorText?.contains(reason) == true, "not '\(reason)': \(reply.summary)")
        }
        func limitMemory(to bytes: Int) throws(ScenarioError) {
            try stage.call(1, to: 2, ClientCommand("CONFIG", "SET", "maxmemory", "\(bytes)"))
            stage.pass(.seconds(3))
        }
        try stage.connect(1, to: 1)
        try stage.fill([key("a", in: 0), key("a", in: 7), key("b", in: 7)], bytes: 10_000)
        try limitMemory(to: 500_000)
        try stage.require(stage.placements == ["g1 on [1]", "g2 on [2]"], "\(stage.placements)")
        try expectRefusal("too little memory")
        try limitMemory(to: 0)
        stage.kill(2)
        stage.pass(.seconds(1))
        try expectRefusal("is down")
        stage.start(2)
        try stage.awaitRecovery()
        try runShortOfSpace([2], stage)
        try expectRefusal("short of disk space")
        freeSpace(on: 2, stage)
        try stage.finishMerge(1, 2)
    }
}
