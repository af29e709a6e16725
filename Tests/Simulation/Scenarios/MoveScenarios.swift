internal import Bytes
internal import NodeCore
internal import RESP

@testable import Simulator

/// The node that is to get a replica fails, or gets it slowly. At first the nodes 1 to 3 hold the only group.
extension Scenario {
    static let moveScenarios: [Scenario] = [
        Scenario(
            "move-receiver-dies",
            "the only node that can take a drained replica dies: the group keeps its three replicas",
            options: { weighing(nodes: 4, groups: 1) }, play: keepReplica),
        Scenario(
            "move-receiver-replaced",
            "the node that is to take a drained replica dies: another one takes it",
            options: { weighing(nodes: 5, groups: 1) }, play: chooseAgain),
        Scenario(
            "move-past-dead-node", "a node that is down is not chosen for a replica",
            options: { weighing(nodes: 5, groups: 1) }, play: passDeadNode),
        Scenario(
            "move-keeps-source",
            "the receiver of a replica gets no entries: the source keeps its own, and votes",
            options: { weighing(nodes: 4, groups: 1) }, play: keepSource),
        Scenario(
            "far-leader-dies", "a node without a replica learns of the next leader",
            options: { weighing(nodes: 4, groups: 1) }, play: loseFarLeader),
        Scenario(
            "move-undone",
            "the move of an idle group is taken back before it has begun, and the map learns that",
            options: { weighing(nodes: 4, groups: 1) }, play: undoMove),
        Scenario(
            "outdated-map",
            "a node that is cut off refuses operators' commands, and carries out none of them later",
            options: { weighing(nodes: 5, groups: 1) }, play: operateCutOffNode),
        Scenario(
            "move-throttled",
            "a drain keeps to replica-move-rate, and the replacement of a dead node does not",
            options: {
                var options = weighing(nodes: 4, groups: 1)
                (options.walMaxSize, options.replaceAfterSeconds) = (64 << 20, 2)
                options.limits.snapshotPieceBytes = 3000
                return options
            }, play: throttleMove),
    ]

    /// Drains a node, and kills the one that is chosen instead before it gets anything.
    private static func loseReceiver(_ stage: Stage, of node: Int, _ receiver: Int)
        throws(ScenarioError)
    {
        try stage.drain(node)
        try stage.wait("node \(receiver) to be chosen") { stage.reading(receiver) != nil }
        stage.kill(receiver)
        stage.met("receivers that died", times: stage.reading(node) == nil ? 0 : 1)
    }

    private static func keepReplica(_ stage: Stage) throws(ScenarioError) {
        try loseReceiver(stage, of: 3, 4)
        stage.pass(.seconds(20))
        try stage.expect(stage.holders() == [1, 2, 3], "only \(stage.holders()) have the group")
        let moves = try stage.call(1, ClientCommand("SKEIN.BALANCE")).summary
        try stage.expect(moves.contains("receiver-down"), "SKEIN.BALANCE says \(moves)")
        stage.start(4)
        try stage.awaitHolders([1, 2, 4], within: .seconds(10))
    }

    private static func keepSource(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let source = leader == 3 ? 2 : 3
        // The stash must not hold back the map, too.
        let third = 6 - leader - source
        try stage.call(1, to: third, ClientCommand("SKEIN.TRANSFER", "0", "\(third)"))
        try stage.wait("node \(third) to lead group 0") {
            stage.reading(third, 0)?.isLeader == true
        }
        stage.simulation.network.stash(.appends, from: leader, to: 4)
        try stage.drain(source)
        try stage.wait("node 4 to be chosen") { stage.reading(4) != nil }
        stage.pass(.seconds(1))
        try stage.expect(stage.reading(source) != nil, "a voter has dropped its replica")
        stage.met("moves that hang", times: stage.simulation.network.stashed(from: leader, to: 4))
        stage.simulation.network.releaseStash(from: leader, to: 4, now: stage.simulation.now)
        try stage.awaitHolders(stage.others(than: source), within: .seconds(10))
    }

    private static func loseFarLeader(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try stage.call(1, to: 4, ClientCommand("INCR", "n"))
        stage.met("nodes without a replica", times: stage.reading(4) == nil ? 1 : 0)
        stage.kill(leader)
        _ = try stage.waitForLeader(except: leader)
        let reply = try stage.call(1, ClientCommand("INCR", "n"), within: .milliseconds(200))
        try stage.expect(reply == .integer(2), "INCR: \(reply.summary)")
        stage.start(leader)
    }

    private static func chooseAgain(_ stage: Stage) throws(ScenarioError) {
        try loseReceiver(stage, of: 3, 4)
        try stage.awaitHolders([1, 2, 5], within: .seconds(10))
    }

    private static func passDeadNode(_ stage: Stage) throws(ScenarioError) {
        stage.kill(4)
        stage.pass(.seconds(1))
        try stage.drain(3)
        try stage.awaitHolders([1, 2, 5], within: .seconds(2))
        stage.met("dead nodes that were passed over")
    }

    private static func undoMove(_ stage: Stage) throws(ScenarioError) {
        // The first report names the group's last entry, once the consistency checks are over. The second one has no newer to name.
        stage.pass(.seconds(40))
        for _ in 0..<2 {
            try loseReceiver(stage, of: 3, 4)
            try stage.drain(3, "OFF")
            try stage.awaitHolders([1, 2, 3], within: .seconds(10))
            stage.start(4)
            stage.pass(.seconds(1))
        }
    }

    private static func operateCutOffNode(_ stage: Stage) throws(ScenarioError) {
        let former = try stage.waitForLeader()
        let next = former % 3 + 1
        // It may take a moment to notice, or none at all.
        for pause in [Interval.milliseconds(0), .seconds(2)] {
            try stage.drain(4, "OFF")
            try stage.call(1, ClientCommand("SKEIN.TRANSFER", "1", "\(former)"))
            stage.pass(.seconds(1))
            stage.isolate(5)
            try stage.drain(4)
            try stage.call(1, ClientCommand("SKEIN.TRANSFER", "1", "\(next)"))
            stage.pass(pause)
            let commands = [
                ["SKEIN.DRAIN", "4", "OFF"], ["SKEIN.TRANSFER", "1", "\(former)"],
                ["SKEIN.SPLIT", "1"],
                ["CONFIG", "SET", "replication-factor", "1"],
            ]
            for (at, words) in commands.enumerated() {
                try stage.connect(at + 2, to: 5)
                stage.send(at + 2, ClientCommand(words))
            }
            for (at, words) in commands.enumerated() {
                let reply = try stage.awaitReplies(at + 2).first?.summary ?? ""
                try stage.expect(reply.contains("CLUSTERDOWN"), "\(words): \(reply)")
                stage.met("refusals")
            }
            stage.rejoin(5)
            stage.pass(.seconds(5))
            try stage.expect(stage.placements.count == 1, "the group was split")
            try stage.expect(stage.holders() == [1, 2, 3], "the group is on \(stage.holders())")
        }
        let reply = try stage.call(1, to: 5, ClientCommand("SKEIN.DRAIN", "4", "OFF"))
        try stage.expect(reply == .simple("OK"), "SKEIN.DRAIN: \(reply.summary)")
    }

    private static func throttleMove(_ stage: Stage) throws(ScenarioError) {
        func set(_ key: String, _ value: String, by command: String...) throws(ScenarioError) {
            let reply = try stage.call(1, ClientCommand(command + [key, value]))
            try stage.expect(!reply.isError, "\(key): \(reply.summary)")
        }
        /// After two snapshots the log begins at the older one, so a new replica needs a snapshot.
        func cutLogs() throws(ScenarioError) {
            for round in 1...2 {
                try set("round", "\(round)", by: "SET")
                stage.pass(.seconds(1))
                for node in stage.holders() { stage.simulation.operate("BGSAVE", at: node) }
                stage.pass(.seconds(5))
            }
        }
        try stage.connect(1, to: 2)
        // About 400 KB that do not compress.
        var random = SeededGenerator(seed: 1)
        for key in 0..<40 {
            let value = (0..<800).map { _ in String(random.next(), radix: 36) }.joined()
            try set("k\(key)", value, by: "SET")
        }
        try set("replica-move-rate", "20kb", by: "CONFIG", "SET")
        var installed = stage.simulation.snapshotsInstalled
        try stage.drain(3)
        stage.pass(.seconds(12))
        try stage.expect(stage.holders().contains(3), "the log is sent faster than its limit")
        try stage.awaitHolders([1, 2, 4], within: .seconds(20))
        stage.met("throttled logs", times: stage.simulation.snapshotsInstalled == installed ? 1 : 0)

        try stage.drain(3, "OFF")
        try set("replica-move-rate", "0", by: "CONFIG", "SET")
        try stage.drain(4)
        try stage.awaitHolders([1, 2, 3], within: .seconds(10))
        try stage.drain(4, "OFF")
        try cutLogs()
        try set("replica-move-rate", "20kb", by: "CONFIG", "SET")
        installed = stage.simulation.snapshotsInstalled
        try stage.drain(3)
        stage.pass(.seconds(12))
        try stage.expect(stage.holders().contains(3), "the move is faster than its limit")
        try stage.awaitHolders([1, 2, 4], within: .seconds(20))
        stage.met("throttled snapshots", times: stage.simulation.snapshotsInstalled - installed)

        try stage.drain(3, "OFF")
        try cutLogs()
        try set("replica-move-rate", "1kb", by: "CONFIG", "SET")
        installed = stage.simulation.snapshotsInstalled
        stage.kill(4)
        // Node 3 may create its empty replica before node 1 has the map that names the move.
        try stage.wait("a snapshot at full speed", within: .seconds(15)) {
            stage.simulation.snapshotsInstalled > installed
        }
        try stage.awaitHolders([1, 2, 3], within: .seconds(15))
        stage.met("repairs at full speed", times: stage.simulation.snapshotsInstalled - installed)
    }
}
