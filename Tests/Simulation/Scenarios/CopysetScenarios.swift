internal import Bytes
internal import RESP

@testable import Simulator

/// Groups follow the copysets by splits, moves and merges.
extension Scenario {
    static let copysetScenarios: [Scenario] = [
        Scenario(
            "copysets-grow",
            "three nodes become six with two groups, one by one, and three with one again",
            options: { weighing(nodes: 6, groups: 1) }, play: growAndShrink),
        Scenario(
            "copysets-replace", "the leftover node takes a dead node's place in its set",
            options: {
                var options = weighing(nodes: 7, groups: 1)
                options.replaceAfterSeconds = 3
                return options
            }, play: replaceWithinSet),
        Scenario(
            "copysets-merge-after",
            "an operator's groups, and those that were large, merge after merge-after and no sooner",
            options: { weighing(nodes: 3, groups: 4) }, play: mergeLater),
        Scenario(
            "copysets-waves", "borders stop following waves of data, but follow a lasting change",
            options: singleReplicas
        ) { (stage) throws(ScenarioError) in
            try outlastWaves(stage)
            try awaitSplit(stage, within: .seconds(20))
        },
        Scenario(
            "copysets-waves-newcomer", "after such waves, a new node gets its range at once",
            options: singleReplicas
        ) { (stage) throws(ScenarioError) in
            try outlastWaves(stage)
            try stage.drain(3, "OFF")
            try awaitSplit(stage, within: .seconds(4))
        },
        Scenario(
            "copysets-waves-memory", "after such waves, a lack of memory shifts a border at once",
            options: singleReplicas
        ) { (stage) throws(ScenarioError) in
            try outlastWaves(stage)
            for node in 1...2 { stage.simulation.operate("CONFIG SET maxmemory 25000", at: node) }
            try awaitSplit(stage, within: .seconds(4))
            for node in 1...2 { stage.simulation.operate("CONFIG SET maxmemory 0", at: node) }
        },
        Scenario(
            "copysets-witness", "no further copyset is promised while a witness holds groups",
            options: {
                var options = weighing(nodes: 3, groups: 1)
                options.witnesses = [3]
                return options
            }
        ) { (stage) throws(ScenarioError) in
            let status = try stage.call(1, to: 1, ClientCommand("SKEIN.STATUS")).elements.first
            let field = status?.elements.drop { $0 != text("nodes-until-copyset") }
            let count = field?.dropFirst().first?.number
            stage.met("witnesses with a group", times: stage.holders().contains(3) ? 1 : 0)
            try stage.expect(count == 0, "\(count ?? -1) more nodes are to make a copyset")
        },
    ]

    private static func shape(_ stage: Stage, _ directives: String) {
        stage.simulation.operate("CONFIG SET auto-split yes auto-merge yes \(directives)", at: 1)
    }

    /// Waits until the groups are on these nodes, in the order of their slots, and checks that they stay.
    private static func awaitReplicaSets(_ stage: Stage, _ replicaSets: [Int]...)
        throws(ScenarioError)
    {
        try stage.awaitBalance()
        let found = stage.placements
        try stage.expect(
            found.count == replicaSets.count
                && zip(found, replicaSets).allSatisfy { $0.hasSuffix("on \($1)") },
            "not on \(replicaSets): \(found)")
        stage.pass(.seconds(4))
        try stage.expect(stage.placements == found, "\(found) became \(stage.placements)")
        stage.met("layouts that stayed")
    }

    private static func growAndShrink(_ stage: Stage) throws(ScenarioError) {
        for node in 4...6 { try stage.drain(node) }
        try stage.fill(stage.keys(inParts: 40), bytes: 1000)
        shape(stage, "split-share-size 7000")
        try stage.drain(4, "OFF")
        try awaitReplicaSets(stage, [1, 2, 3], [1, 2, 4], [1, 3, 4], [2, 3, 4])
        try stage.drain(5, "OFF")
        stage.pass(.seconds(3))
        try stage.drain(6, "OFF")
        try awaitReplicaSets(stage, [1, 2, 3], [4, 5, 6])
        for node in [3, 4, 5] { try stage.drain(node) }
        try awaitReplicaSets(stage, [1, 2, 6])
        let size = try stage.call(1, ClientCommand("DBSIZE"))
        try stage.expect(size == .integer(40), "DBSIZE: \(size.summary)")
    }

    private static func replaceWithinSet(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.fill(stage.keys(inParts: 28), bytes: 1000)
        shape(stage, "split-share-size 7000")
        try awaitReplicaSets(stage, [1, 2, 3], [4, 5, 6], [4, 5, 7], [4, 6, 7], [5, 6, 7])
        stage.kill(2)
        stage.pass(.seconds(5))
        try awaitReplicaSets(stage, [1, 3, 7], [4, 5, 6])
        stage.start(2)
        try awaitReplicaSets(stage, [1, 3, 7], [2, 4, 5], [2, 4, 6], [2, 5, 6], [4, 5, 6])
    }

    private static func mergeLater(_ stage: Stage) throws(ScenarioError) {
        func expectGroups(_ count: Int, after seconds: Int64, _ why: String) throws(ScenarioError) {
            stage.pass(.seconds(seconds))
            try stage.expect(stage.placements.count == count, "\(why): \(stage.placements)")
        }
        let keys = stage.keys(inParts: 8)
        try stage.connect(1, to: 1)
        shape(stage, "merge-after 15 split-size 20000")
        try expectGroups(4, after: 8, "the initial groups merge at once")
        stage.pass(.seconds(8))
        try awaitReplicaSets(stage, [1, 2, 3])
        try stage.fill(keys, bytes: 3000)
        try expectGroups(2, after: 5, "no split by size")
        try stage.fill(keys, bytes: 1700)
        try expectGroups(2, after: 35, "groups merge to more than half of split-size")
        try stage.fill(keys, bytes: 1)
        try expectGroups(2, after: 10, "groups merge right after their peak")
        try expectGroups(1, after: 25, "small groups stay apart")
    }

    private static func singleReplicas() -> SwarmOptions {
        var options = weighing(nodes: 3, groups: 1, factor: 1)
        options.requestTimeout = .seconds(1)
        return options
    }

    /// Fills and empties a key on two nodes until their border stays. Then fills it beyond any wave.
    private static func outlastWaves(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 20)
        func splits(inWaves waves: Int) throws(ScenarioError) -> Int {
            let before = stage.simulation.counts[.groupSplit]
            for half in 0..<2 * waves {
                try stage.fill([keys[0]], bytes: half % 2 == 0 ? 10_000 : 1000)
                stage.pass(.seconds(12))
            }
            return stage.simulation.counts[.groupSplit] - before
        }
        try stage.drain(3)
        try stage.fill(keys, bytes: 1000)
        shape(stage, "split-share-size 7000")
        try awaitReplicaSets(stage, [1], [2])
        stage.met("shifted borders", times: try splits(inWaves: 3))
        try stage.expect(try splits(inWaves: 1) == 0, "the border follows every wave")
        try stage.fill([keys[0]], bytes: 15_000)
    }

    private static func awaitSplit(_ stage: Stage, within bound: Interval) throws(ScenarioError) {
        let before = stage.simulation.counts[.groupSplit]
        try stage.wait("a new border", within: bound) {
            stage.simulation.counts[.groupSplit] > before
        }
    }
}
