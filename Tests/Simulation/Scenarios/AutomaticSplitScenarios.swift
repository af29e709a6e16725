internal import Bytes
internal import PeerProtocol

@testable import Simulator

/// Groups split by themselves when that is of use, and not otherwise.
extension Scenario {
    static let automaticSplitScenarios: [Scenario] = [
        Scenario(
            "split-by-size", "groups that grow are split, up to the limit on their number",
            options: { weighing(nodes: 3, groups: 3) }, play: splitBySize),
        Scenario(
            "split-by-load", "a busy group is split, but not for one hot key",
            options: { weighing(nodes: 6, groups: 1) }, play: splitByLoad),
        Scenario(
            "split-for-newcomer", "one group stays whole on three nodes, and is split for a fourth",
            options: {
                var options = weighing(nodes: 3, groups: 1)
                options.spares = 1
                return options
            }, play: splitForNewcomer),
    ]

    private static func splitAutomatically(_ stage: Stage, _ directives: String) {
        for node in stage.nodes {
            stage.simulation.operate("CONFIG SET auto-split yes \(directives)", at: node)
        }
    }

    private static func expectGroups(_ stage: Stage, _ count: Int) throws(ScenarioError) {
        try stage.expect(
            stage.placements.count == count, "not \(count) groups: \(stage.placements)")
    }

    private static func splitBySize(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 24)
        try stage.connect(1, to: 1)
        try stage.fill(keys, bytes: 1000)
        try stage.awaitBalance()
        try expectGroups(stage, 3)
        for node in stage.nodes {
            try stage.call(1, ClientCommand("SKEIN.TRANSFER", "\(node)", "\(node)"))
        }
        stage.pass(.seconds(1))
        // The other leaders suggest splits while there is space for them, and the suggestions arrive when there is none.
        let system = stage.leader(of: 0) ?? 1
        for node in stage.others(than: system) {
            stage.simulation.network.stash(.kinds([.request]), from: node, to: system)
        }
        stage.simulation.operate(
            "CONFIG SET auto-split yes split-max-groups 5 split-size 7000", at: system)
        try stage.read(keys, times: 1, seconds: 3)
        for node in stage.others(than: system) {
            stage.met(
                "late suggestions", times: stage.simulation.network.stashed(from: node, to: system))
            stage.simulation.network.releaseStash(from: node, to: system, now: stage.simulation.now)
            stage.pass(.milliseconds(20))
        }
        try stage.read(keys, times: 1, seconds: 8)
        try expectGroups(stage, 5)
        splitAutomatically(stage, "split-max-groups 100")
        try stage.read(keys, times: 1, seconds: 8)
        try expectGroups(stage, 6)
        stage.met("splits by size")
    }

    private static func splitByLoad(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 2)
        try stage.connect(1, to: 1)
        stage.setBusy(percent: 100)
        try stage.demand(
            ClientCommand("CONFIG", "SET", "split-load", "10", "pipeline-order", "group"))
        for merges in ["no", "yes"] {
            splitAutomatically(stage, "auto-merge \(merges)")
            try stage.read([keys[0]], times: 50, seconds: 13)
            try expectGroups(stage, 1)
        }
        try stage.read(keys, times: 50, seconds: 15)
        try expectGroups(stage, 2)
        stage.met("splits by load")
    }

    private static func splitForNewcomer(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 16)
        try stage.connect(1, to: 1)
        splitAutomatically(stage, "split-share-size 7000")
        try stage.fill(keys, bytes: 1000)
        stage.pass(.seconds(5))
        try expectGroups(stage, 1)
        try stage.call(1, ClientCommand("SKEIN.MEET", "10.0.0.4", "7000", "17000"))
        try stage.wait("node 4 to join") { stage.simulation.nodes[4].process?.isMember == true }
        stage.simulation.absent.remove(4)
        try stage.read(keys, times: 1, seconds: 10)
        try stage.awaitBalance()
        try expectGroups(stage, 4)
        try stage.expect(
            stage.readings().allSatisfy { $0?.count == 1 + 3 }, "uneven shares: \(stage.placements)"
        )
        stage.met("splits for a new node")
    }
}
