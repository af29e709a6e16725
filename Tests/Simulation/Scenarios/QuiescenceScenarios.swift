internal import Bytes

@testable import Simulator

/// Idle groups quiesce, and wake for what concerns them.
extension Scenario {
    static let quiescenceScenarios: [Scenario] = [
        Scenario(
            "sleep", "idle groups send nothing, and a command wakes only its own",
            options: sixGroups, play: quiescenceInSilence),
        Scenario(
            "quiescent-leader-cut-off",
            "sleeping groups replace a leader whose links stay open, and it steps down",
            options: sixGroups, play: quiescentLeaderCutOff),
        Scenario(
            "quiescence-duties", "sleeping groups expire keys, log settings and write snapshots",
            options: sixGroups, play: quiescenceDuties),
    ]

    private static func sixGroups() -> SwarmOptions {
        var options = threeNodes()
        options.groups = 6
        return options
    }

    private static func active(_ stage: Stage) -> [Int] {
        stage.nodes.map { stage.simulation.nodes[$0].process?.activeGroups ?? 0 }
    }

    private static func awaitQuiescence(_ stage: Stage) throws(ScenarioError) {
        try stage.wait("all groups to sleep") { active(stage) == [0, 0, 0] }
        stage.met("moments at which all groups slept")
    }

    private static func settle(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.awaitBalance()
        try awaitQuiescence(stage)
    }

    private static func quiescenceInSilence(_ stage: Stage) throws(ScenarioError) {
        try settle(stage)
        let woke = stage.simulation.advance(within: .seconds(10)) { active(stage) != [0, 0, 0] }
        try stage.expect(!woke, "idle groups wake: \(active(stage))")
        try stage.call(1, ClientCommand("SET", "key", "1"))
        stage.pass(.milliseconds(20))
        try stage.expect(active(stage).max() == 1, "a write wakes \(active(stage)) groups")
        try awaitQuiescence(stage)
    }

    private static func quiescentLeaderCutOff(_ stage: Stage) throws(ScenarioError) {
        try settle(stage)
        let old = try stage.waitForLeader()
        stage.isolate(old)
        try stage.wait("other leaders", within: .seconds(1)) {
            (1...6).allSatisfy {
                stage.leader(of: $0, except: old) != nil
                    && stage.reading(old, $0)?.isLeader == false
            }
        }
        stage.rejoin(old)
        try awaitQuiescence(stage)
        // A member that is down keeps nobody active.
        stage.kill(old)
        stage.pass(.seconds(1))
        try awaitQuiescence(stage)
    }

    private static func quiescenceDuties(_ stage: Stage) throws(ScenarioError) {
        func applied() -> UInt64 { stage.reading(1)?.applied ?? 0 }
        try settle(stage)
        let expiry = stage.simulation.now + .seconds(12)
        try stage.call(1, ClientCommand("SET", stage.keys(inParts: 6)[0], "1", "EX", "12"))
        try awaitQuiescence(stage)
        var before = applied()
        try stage.wait(
            "the key to be deleted", within: expiry + .milliseconds(50) - stage.simulation.now
        ) { applied() > before }
        try awaitQuiescence(stage)
        before = applied()
        try stage.call(
            1, to: try stage.waitForLeader(),
            ClientCommand("CONFIG", "SET", "hash-max-listpack-entries", "7"))
        try stage.wait("the setting to be logged", within: .milliseconds(200)) {
            applied() > before
        }
        try awaitQuiescence(stage)
        try stage.call(1, to: 1, ClientCommand("BGSAVE"))
        try stage.wait("a snapshot of each group") {
            stage.simulation.nodes[1].process?.snapshotIDs.count == 7
        }
    }
}
