internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// `appendfsync everysec|no`: a node still has entries
/// that the others lost, and must adopt their history.
extension Scenario {
    static let overtakingScenarios: [Scenario] = [
        Scenario(
            "relaxed-contradiction",
            "a node that applied entries lost by the others discards its state and adopts theirs",
            options: relaxed, play: contradiction),
        Scenario(
            "relaxed-contradicted-snapshot",
            "the same when the node's log begins after the entries that the others lost",
            options: smallLogs, play: contradictedSnapshot),
        Scenario(
            "relaxed-contradicted-beyond",
            "the same when the node's log begins after every entry that the others have",
            options: smallLogs, play: contradictedBeyond),
        Scenario(
            "relaxed-contradicted-killed",
            "the same when the node is killed again and again while it adopts their state",
            options: smallLogs, play: contradictedKilled),
    ]

    private static func smallLogs() -> SwarmOptions {
        var options = relaxed()
        options.segmentBytes = 32 << 10
        options.walMaxSize = 96 << 10
        return options
    }

    private static func contradiction(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        for value in 1...20 { try stage.set(value, at: leader) }
        let next = try beginAnew(stage, without: leader)
        for value in 101...105 { try stage.set(value, at: next) }
        let lost = Lost(third: leader, start: 1, leader: next)
        try stage.require(try takeOver(stage, lost, 105), "nothing was overtaken")
        stage.met("states overtaken by another history")
    }

    private static func contradictedSnapshot(_ stage: Stage) throws(ScenarioError) {
        try untilOvertaken(stage) { lost throws(ScenarioError) in
            var value = 1000
            while last(stage, lost.leader) < lost.start + 5 {
                value += 1
                try stage.set(value, at: lost.leader)
            }
            return try takeOver(stage, lost, value)
        }
    }

    private static func contradictedBeyond(_ stage: Stage) throws(ScenarioError) {
        try untilOvertaken(stage) { lost throws(ScenarioError) in
            try stage.set(1000, at: lost.leader)
            let isBeyond = last(stage, lost.leader) + 1 < lost.start
            let isOvertaken = try takeOver(stage, lost, 1000)
            // Afterwards the node is a full member again: it can help to elect a leader.
            stage.kill(lost.leader)
            let next = try stage.waitForLeader(except: lost.leader)
            try stage.expect(1000, at: next)
            stage.start(lost.leader)
            return isBeyond && isOvertaken
        }
    }

    private static func contradictedKilled(_ stage: Stage) throws(ScenarioError) {
        try untilOvertaken(stage) { lost throws(ScenarioError) in
            try stage.set(1000, at: lost.leader)
            let before = stage.simulation.counts[.contradicted]
            stage.rejoin(lost.third)
            for round in 0..<5 {
                _ = stage.simulation.advance(within: .seconds(1)) {
                    stage.simulation.counts[.contradicted] > before
                }
                stage.kill(lost.third)
                stage.start(lost.third)
                let pause = Int64(stage.simulation.random.below(400))
                if round % 2 == 1 { stage.pass(.milliseconds(pause)) }
            }
            try follow(stage, lost)
            try stage.expect(1000, at: lost.third)
            return stage.simulation.counts[.contradicted] > before
        }
    }

    /// A history that a majority has lost.
    private struct Lost {
        /// The node that still has it.
        var third: Int
        /// The first index of that node's log.
        var start: UInt64
        /// The leader of the other nodes.
        var leader: Int
    }

    private static func last(_ stage: Stage, _ node: Int) -> UInt64 {
        stage.reading(node)?.lastIndex ?? 0
    }

    /// Truncates the leader's log after a snapshot and makes the others lose entries from before
    /// it. Repeats this until `play` reports that the old leader discarded its state. It may take
    /// several attempts: logs are synced now and then in all modes, and a snapshot may arrive
    /// before the old leader notices the difference.
    private static func untilOvertaken(
        _ stage: Stage, _ play: (Lost) throws(ScenarioError) -> Bool
    ) throws(ScenarioError) {
        for round in 1...50 {
            let leader = try stage.waitForLeader()
            try stage.set(round, at: leader)
            try writeUntilCut(stage, leader)
            let start = stage.reading(leader)?.firstIndex ?? 0
            let lost = Lost(
                third: leader, start: start, leader: try beginAnew(stage, without: leader))
            if last(stage, lost.leader) + 5 < start, try play(lost) {
                stage.met("states overtaken by another history")
                return
            }
            stage.rejoin(leader)
            try follow(stage, lost)
            try stage.wait("all to be as good as any") {
                stage.nodes.allSatisfy {
                    !stage.lacksEntries($0)
                        && stage.simulation.nodes[$0].process?.hasStates ?? false
                }
            }
        }
        try stage.require(false, "the others always had what the log begins with")
    }

    /// Writes until the leader's log begins well after the logs of the others.
    private static func writeUntilCut(_ stage: Stage, _ leader: Int) throws(ScenarioError) {
        let value = String(repeating: "v", count: 300)
        func start(_ node: Int) -> UInt64 { stage.reading(node)?.firstIndex ?? 0 }
        for number in 0..<5000 {
            let command = ClientCommand("SET", "pad\(number % 20)", value)
            let reply = try stage.call(1, to: leader, command)
            try stage.expect(reply == .simple("OK"), "SET: \(reply.summary)")
            let others = stage.others(than: leader)
            if others.allSatisfy({ start(leader) > start($0) + 10 }) { return }
        }
        try stage.require(false, "the leader's log was never cut before those of the others")
    }

    /// The machines of the other nodes lose power, and these nodes continue without the leader,
    /// with whatever they still have.
    /// - Returns: their new leader.
    private static func beginAnew(
        _ stage: Stage, without leader: Int
    ) throws(ScenarioError) -> Int {
        let simulation = stage.simulation
        let others = stage.others(than: leader)
        stage.isolate(leader)
        for node in others { stage.kill(node, powerCut: true) }
        // The two nodes hear that the third is up, but get
        // nothing of its log, so they stop waiting for it.
        for node in others {
            simulation.network.stash(.kinds([.raft]), from: leader, to: node)
            simulation.network.stash(.kinds([.raft]), from: node, to: leader)
            stage.start(node)
        }
        stage.rejoin(leader)
        try stage.wait("the two to give up waiting") {
            others.allSatisfy { !stage.lacksEntries($0) }
        }
        stage.isolate(leader)
        for node in others {
            simulation.network.dropStash(from: leader, to: node)
            simulation.network.dropStash(from: node, to: leader)
        }
        return try stage.waitForLeader(except: leader)
    }

    /// The isolated node adopts the state of the others, without a restart. Returns false if it did
    /// not have to discard anything, because a snapshot had later entries than its own log.
    private static func takeOver(
        _ stage: Stage, _ lost: Lost, _ value: Int
    ) throws(ScenarioError) -> Bool {
        let simulation = stage.simulation
        let life = simulation.nodes[lost.third].life
        let before = simulation.counts[.contradicted]
        let installed = simulation.snapshotsInstalled
        stage.rejoin(lost.third)
        try follow(stage, lost)
        try stage.expect(value, at: lost.third)
        stage.pass(.seconds(3))
        try stage.expect(simulation.nodes[lost.third].life == life, "it was started again")
        let times = simulation.counts[.contradicted] - before
        try stage.expect(times <= 1, "it gave up its state \(times) times")
        let snapshots = simulation.snapshotsInstalled - installed
        // One snapshot per group, and another one if the
        // leader's log was truncated past the first meanwhile.
        try stage.expect(snapshots <= 3, "it was sent \(snapshots) snapshots")
        return times == 1
    }

    private static func follow(_ stage: Stage, _ lost: Lost) throws(ScenarioError) {
        try stage.wait("the third to follow", within: .seconds(20)) {
            let mine = stage.reading(lost.third)
            let theirs = stage.reading(stage.leader() ?? lost.leader)
            return mine != nil && mine?.applied == theirs?.applied
                && mine?.appliedTerm == theirs?.appliedTerm
        }
    }
}
