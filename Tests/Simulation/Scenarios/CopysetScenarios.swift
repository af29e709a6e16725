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
    ]

    private static func shape(_ stage: Stage, _ directives: String) {
        stage.simulation.operate("CONFIG SET auto-split yes auto-merge yes \(directives)", at: 1)
    }

    /// Waits until the groups are on these nodes, in the order of their slots, and checks that they stay.
    private static func awaitTeams(_ stage: Stage, _ teams: [Int]...) throws(ScenarioError) {
        try stage.awaitBalance()
        let found = stage.placements
        try stage.expect(
            found.count == teams.count && zip(found, teams).allSatisfy { $0.hasSuffix("on \($1)") },
            "not on \(teams): \(found)")
        stage.pass(.seconds(4))
        try stage.expect(stage.placements == found, "\(found) became \(stage.placements)")
        stage.met("layouts that stayed")
    }

    private static func growAndShrink(_ stage: Stage) throws(ScenarioError) {
        for node in 4...6 { try stage.drain(node) }
        try stage.fill(stage.keys(inParts: 40), bytes: 1000)
        shape(stage, "split-share-size 7000")
        try stage.drain(4, "OFF")
        try awaitTeams(stage, [1, 2, 3], [1, 2, 4], [1, 3, 4], [2, 3, 4])
        try stage.drain(5, "OFF")
        stage.pass(.seconds(3))
        try stage.drain(6, "OFF")
        try awaitTeams(stage, [1, 2, 3], [4, 5, 6])
        for node in [3, 4, 5] { try stage.drain(node) }
        try awaitTeams(stage, [1, 2, 6])
        let size = try stage.call(1, ClientCommand("DBSIZE"))
        try stage.expect(size == .integer(40), "DBSIZE: \(size.summary)")
    }

    private static func replaceWithinSet(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.fill(stage.keys(inParts: 28), bytes: 1000)
        shape(stage, "split-share-size 7000")
        try awaitTeams(stage, [1, 2, 3], [4, 5, 6], [4, 5, 7], [4, 6, 7], [5, 6, 7])
        stage.kill(2)
        stage.pass(.seconds(5))
        try awaitTeams(stage, [1, 3, 7], [4, 5, 6])
        stage.start(2)
        try awaitTeams(stage, [1, 3, 7], [2, 4, 5], [2, 4, 6], [2, 5, 6], [4, 5, 6])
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
        try awaitTeams(stage, [1, 2, 3])
        try stage.fill(keys, bytes: 3000)
        try expectGroups(2, after: 5, "no split by size")
        try stage.fill(keys, bytes: 1700)
        try expectGroups(2, after: 35, "groups merge to more than half of split-size")
        try stage.fill(keys, bytes: 1)
        try expectGroups(2, after: 10, "groups merge right after their peak")
        try expectGroups(1, after: 25, "small groups stay apart")
    }
}
