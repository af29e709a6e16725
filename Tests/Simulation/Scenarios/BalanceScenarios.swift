internal import Bytes
internal import NodeCore
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Replicas and leaders follow bytes and load, and then stay.
extension Scenario {
    static let balanceScenarios: [Scenario] = [
        Scenario(
            "balance-load",
            "hot groups share a leader unless they run scripts, and fall silent when idle",
            options: { weighing(nodes: 3, groups: 6) }, play: balanceByLoad),
        Scenario(
            "balance-wavering", "loads that waver a little move no leader",
            options: { weighing(nodes: 3, groups: 4) }, play: balanceWavering),
        Scenario(
            "balance-bytes",
            "small groups make way for a large one, and a restart does not undo that",
            options: { weighing(nodes: 4, groups: 8) }, play: balanceByBytes),
        Scenario(
            "balance-cool-down", "a group that has just moved does not move for its bytes",
            options: { weighing(nodes: 2, groups: 3, factor: 1) }, play: balanceCoolDown),
        Scenario(
            "balance-memory",
            "a node holds no more than its maxmemory allows, and gets its share when that is raised",
            options: { weighing(nodes: 4, groups: 8) }, play: balanceByMemory),
        Scenario(
            "balance-throttle",
            "a node that is drained sends two replicas at a time, and gets two at a time back",
            options: { weighing(nodes: 4, groups: 16, factor: 1) }, play: balanceThrottle),
        Scenario(
            "catch-up-by-snapshot",
            "a node that is far behind gets snapshots of small groups, and the log of a large one",
            options: {
                var options = weighing(nodes: 3, groups: 4)
                (options.walMaxSize, options.logCacheBytes) = (16 << 20, 1024)
                return options
            }, play: catchUpBySnapshot),
    ]

    /// A cluster in which a few keys and reads weigh something.
    static func weighing(nodes: Int, groups: Int, factor: Int = 3) -> SwarmOptions {
        var options = threeNodes()
        (options.nodes, options.groups, options.replicationFactor) = (nodes, groups, factor)
        (options.limits.slightBytes, options.limits.slightRate) = (4000, 10)
        return options
    }

    private static func terms(_ stage: Stage) -> [UInt64] {
        stage.readings().flatMap { $0?.map(\.term) ?? [] }
    }

    private static func catchUpBySnapshot(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 4)
        try stage.connect(1, to: 1)
        try stage.fill(keys, bytes: 1)
        stage.kill(3)
        for round in 0..<50 {
            try stage.fill(["{\(keys[0])}\(round)"], bytes: 20_000)
            try stage.fill(keys, bytes: 100)
        }
        stage.start(3)
        try stage.wait("the node to catch up", within: .seconds(5)) {
            stage.simulation.replicasAgree
        }
        let received = try stage.info("snapshots_received", of: 3)
        try stage.expect(received == 3, "it got \(received) snapshots for three small groups")
        stage.met("snapshots instead of entries", times: 3)
    }

    private static func balanceByLoad(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.awaitBalance()
        let hot: [UInt32] = [1, 2]
        let keys = Array(stage.keys(inParts: 6).prefix(2))
        let other = (stage.leader(of: 1) ?? 1) % 3 + 1
        try stage.call(1, ClientCommand("SKEIN.TRANSFER", "2", "\(other)"))
        try stage.read(keys, times: 30, seconds: 15)
        let leaders = Set((1...UInt32(6)).map { stage.leader(of: $0) })
        try stage.expect(
            leaders.count == 1, "the groups of one replica set have \(leaders.count) leaders")
        try stage.read(keys, times: 30, seconds: 20, inScripts: true)
        try stage.expect(
            stage.leader(of: hot[0]) != stage.leader(of: hot[1]), "one node leads both hot groups")
        stage.met("leaders moved by load")
        let before = terms(stage)
        try stage.read(keys, times: 30, seconds: 15, inScripts: true)
        try stage.expect(terms(stage) == before, "leaders move under a steady load")
        stage.pass(.seconds(12))
        try stage.awaitBalance()
        stage.pass(.seconds(2))
        let leader = try stage.waitForLeader()
        let peer = leader % 3 + 1
        stage.simulation.network.stash(.kinds([.loads]), from: leader, to: peer)
        stage.pass(.seconds(3))
        try stage.expect(
            stage.simulation.network.stashed(from: leader, to: peer) == 0, "idle groups report")
    }

    private static func balanceWavering(_ stage: Stage) throws(ScenarioError) {
        /// Scripts that only read soon run as reads, which do not count as a leader's work.
        func runScripts(on keys: [String], seconds: Int) throws(ScenarioError) {
            let script = "return redis.call('INCR', KEYS[1])"
            for _ in 0..<seconds {
                stage.send(1, keys.map { ClientCommand("EVAL", script, "1", $0) })
                let error = try stage.awaitReplies(1).first(where: \.isError)
                try stage.expect(error == nil, "a script: \(error?.summary ?? "")")
                stage.pass(.seconds(1))
            }
        }
        let keys = stage.keys(inParts: 4)
        try stage.connect(1, to: 1)
        try stage.awaitBalance()
        let steady = keys.flatMap { Array(repeating: $0, count: 30) }
        try runScripts(on: steady, seconds: 20)
        let before = terms(stage)
        // Only a node that leads two groups could gain by giving one away.
        let leaders = (1...UInt32(4)).map { stage.leader(of: $0) }
        for (busier, node) in zip(keys, leaders) where leaders.count(where: { $0 == node }) > 1 {
            try runScripts(on: steady + Array(repeating: busier, count: 5), seconds: 20)
            stage.met("changes of the load")
        }
        try stage.expect(terms(stage) == before, "leaders follow every change of the load")
    }

    private static func balanceByBytes(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.fill([stage.keys(inParts: 8)[0]], bytes: 30_000)
        try stage.awaitBalance()
        let free = stage.nodes.first { stage.reading($0, 1) == nil } ?? 1
        try stage.expect(
            (2...8).allSatisfy { stage.reading(free, $0) != nil },
            "the node without the large group lacks a small one: \(stage.placements)")
        stage.met("replicas moved by bytes")
        let before = stage.placements
        for node in stage.nodes { stage.kill(node) }
        for node in stage.nodes { stage.start(node) }
        for _ in 0..<25 {
            stage.pass(.milliseconds(200))
            try stage.expect([before, []].contains(stage.placements), "a restart moves replicas")
        }
    }

    private static func balanceCoolDown(_ stage: Stage) throws(ScenarioError) {
        // Node 1 has the groups 1 and 3. Group 3 flees from whichever of the others is large.
        let keys = stage.keys(inParts: 3)
        try stage.connect(1, to: 1)
        try stage.fill([keys[0]], bytes: 30_000)
        try stage.awaitBalance()
        try stage.expect(stage.leader(of: 3) == 2, "group 3 stays: \(stage.placements)")
        try stage.fill([keys[0]], bytes: 1)
        try stage.fill([keys[1]], bytes: 30_000)
        stage.pass(.seconds(30))
        try stage.expect(stage.leader(of: 3) == 2, "group 3 is back too soon")
        try stage.awaitBalance()
        try stage.expect(stage.leader(of: 3) == 1, "group 3 rests for ever: \(stage.placements)")
        stage.met("moves put off")
    }

    private static func balanceByMemory(_ stage: Stage) throws(ScenarioError) {
        // Only its hello tells the planner the limit of another node.
        let small = stage.leader(of: 0) == 4 ? 3 : 4
        func held() -> Int { (1...8).count { stage.reading(small, $0) != nil } }
        func limit(to bytes: Int) throws(ScenarioError) {
            try stage.call(2, to: small, ClientCommand("CONFIG", "SET", "maxmemory", "\(bytes)"))
            try stage.awaitBalance()
            stage.pass(.seconds(1))
        }
        try stage.connect(1, to: 1)
        try stage.fill(stage.keys(inParts: 8), bytes: 30_000)
        try stage.awaitBalance()
        try limit(to: 1_300_000)
        try stage.expect(held() == 3, "it holds \(held()) groups, and three fit")
        stage.met("replicas moved for memory", times: 3)
        try stage.fill(stage.keys(inParts: 8), bytes: 30_000)
        try limit(to: 0)
        try stage.expect(held() == 6, "it holds \(held()) groups, and its share is six")
    }

    private static func balanceThrottle(_ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: 1, ClientCommand("SKEIN.DRAIN", "4"))
        for _ in 0..<100 {
            stage.pass(.milliseconds(20))
            let moving = stage.placements.count { $0.contains(" to ") }
            let listed = try stage.call(1, ClientCommand("SKEIN.BALANCE"))
            // The map still lists a move for a moment after its group has arrived.
            let leaving = (1...16 as ClosedRange<UInt32>).count { group in
                stage.reading(4, group)?.isLeader == true
                    && stage.placements.contains { $0.hasPrefix("g\(group) on [4] to ") }
            }
            try stage.expect(leaving <= 2, "\(leaving) replicas leave one node at once")
            try stage.expect(
                moving == 0 || listed != .array([]) || !stage.placements.joined().contains(" to "),
                "SKEIN.BALANCE hides moves in progress")
            stage.met("moments with two moves", times: leaving / 2)
        }
        try stage.awaitBalance()
        try stage.drain(4, "OFF")
        for _ in 0..<100 {
            stage.pass(.milliseconds(20))
            let moving = stage.placements.count { $0.contains(" to ") }
            try stage.expect(moving <= 2, "\(moving) replicas come to one node at once")
        }
        try stage.awaitBalance()
    }
}
