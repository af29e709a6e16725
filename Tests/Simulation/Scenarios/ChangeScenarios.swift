internal import Bytes

@testable import Simulator

/// SKEIN.CHANGES: one scenario for each rule of `RetainedChanges`.
extension Scenario {
    static let changeScenarios: [Scenario] = [
        Scenario(
            "changes-resumed",
            "a watcher resumes without a gap after a split, snapshots and a restart of every node",
            options: oneGroupForWatchers, play: resumeChanges),
        Scenario(
            "changes-lapsed",
            "a watcher that returns too late is told of its gap, although another watches by then",
            options: oneGroupForWatchers, play: lapsedChanges),
    ]

    private static func oneGroupForWatchers() -> SwarmOptions {
        var options = acrossFourGroups()
        options.groups = 1
        return options
    }

    static func catchUp(_ follower: inout ChangesFollower, at node: Int, _ stage: Stage)
        throws(ScenarioError)
    {
        while follower.take(try stage.call(3, to: node, follower.command(count: 3))) > 0 {}
        try stage.expect(follower.problems.isEmpty, "\(follower.problems)")
    }

    private static func resumeChanges(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        var follower = ChangesFollower(prefix: "k:")
        func increment() throws(ScenarioError) {
            for key in keys { try stage.call(1, to: leader, ClientCommand("INCR", key)) }
        }
        try catchUp(&follower, at: leader, stage)
        try increment()
        try catchUp(&follower, at: leader, stage)
        try increment()
        try split(stage, 1, at: 4, through: leader)
        try awaitGroup(stage, 2)
        try increment()
        for node in stage.nodes { try stage.call(2, to: node, ClientCommand("SAVE")) }
        for node in stage.nodes { stage.kill(node) }
        for node in stage.nodes { stage.start(node) }
        try awaitGroup(stage, 1)
        try awaitGroup(stage, 2)
        try increment()
        try catchUp(&follower, at: stage.others(than: leader)[0], stage)
        try stage.expect(
            follower.gaps == 0 && keys.allSatisfy { follower.values[$0] == 4 },
            "\(follower.gaps) gaps, and the values \(keys.map { follower.values[$0] })")
        stage.met("changes resumed across a split", times: keys.count)
        stage.compareStates()
    }

    private static func lapsedChanges(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        var (late, other) = (ChangesFollower(prefix: "k:"), ChangesFollower(prefix: "k:"))
        try catchUp(&late, at: leader, stage)
        stage.pass(.seconds(80))
        // The first one moves the log's time, and the second is not recorded.
        for _ in 0..<2 { try stage.call(1, to: leader, ClientCommand("INCR", "x")) }
        try stage.call(1, ClientCommand("INCR", keys[0]))
        try catchUp(&other, at: leader, stage)
        try stage.call(1, ClientCommand("INCR", keys[0]))
        try catchUp(&late, at: leader, stage)
        try stage.expect(late.gaps == 1, "a change was lost in silence")
        stage.met("gaps", times: late.gaps)
    }
}
