internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Stale reads through a node without a replica (`Router+NearReads`).
extension Scenario {
    static let nearReadScenarios: [Scenario] = [
        Scenario(
            "near-read-latency",
            "bounded reads stay in their region, through each node, in pipelines and with large replies",
            options: readRegion, play: readNearby),
        Scenario(
            "near-read-behind",
            "a replica that gets no entries breaks no bound, hides no own write, and is left",
            options: readRegion, play: readBehind),
        Scenario(
            "near-read-failures", "the nearest replica freezes, dies and loses the group",
            options: readRegion, play: loseNearReplicas),
        Scenario(
            "near-read-cut-off",
            "in a region that is cut off, eventual reads go on beside bounded ones that fail",
            options: readRegion, play: readCutOff),
        Scenario(
            "near-read-regroup",
            "pipelines keep their order through a split, over local and near replicas, and through a merge",
            options: readRegion, play: readRegrouped),
        Scenario(
            "near-read-regroup-by-group", "the same with pipeline-order group",
            options: inGroupOrder(readRegion), play: readRegrouped),
        Scenario(
            "near-read-partner",
            "linearizable follower reads take no detour through another region",
            options: {
                var options = regions(
                    ["a", "a", "a", "b", "b", "c"],
                    directives: ["survive": "region", "leader-region": "a"])
                options.followerReads = true
                return options
            }, play: avoidFarPartners),
    ]

    private static func readRegion() -> SwarmOptions {
        regions(
            ["a", "a", "a", "c", "c", "c"],
            directives: [
                "leader-region": "a", "read-regions": "c", "read-replicas": "2",
                // Frames are stashed by their kind.
                "region-compression": "no",
            ])
    }

    /// The key "a" is 0. Client 1 is at the leader. The outsider has the clients 2 (`BOUNDED 500`), 3 and 4 (`EVENTUAL`).
    private struct ReadRegion {
        let leader: Int
        let outsider: Int
        /// The read replica that serves the outsider, and the other one.
        let chosen: Int, spare: Int

        init(_ stage: Stage) throws(ScenarioError) {
            try stage.wait("the read replicas", within: .seconds(60)) {
                stage.holders().count == 5 && stage.holders().starts(with: [1, 2, 3])
            }
            stage.pass(.seconds(3))
            let readers = Array(stage.holders().suffix(2))
            leader = try stage.waitForLeader(in: "a")
            outsider = stage.nodes(in: "c").filter { !readers.contains($0) }[0]
            try stage.call(1, to: leader, ClientCommand("SET", "a", "0"))
            try stage.call(2, to: outsider, Scenario.bounded)
            for client in 3...4 {
                try stage.call(client, to: outsider, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
            }
            stage.pass(.milliseconds(200))
            try Scenario.expectNear(3, 0, stage)
            let at = try stage.info("stale_reads", of: readers[0]) > 0 ? 0 : 1
            (chosen, spare) = (readers[at], readers[1 - at])
        }
    }

    private static var bounded: ClientCommand {
        ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "500")
    }
    private static var getKey: ClientCommand { ClientCommand("GET", "a") }
    private static var raiseKey: ClientCommand { ClientCommand("INCR", "a") }

    /// Expects the numbers that a pipeline returns, by default in less than half a round trip between the regions.
    private static func expectReplies(
        _ client: Int, _ commands: [ClientCommand], _ wanted: [Int64?],
        within bound: Interval = .milliseconds(20), _ stage: Stage
    ) throws(ScenarioError) {
        let deadline = stage.simulation.now + bound
        stage.send(client, commands)
        let replies = try stage.awaitReplies(client)
        try stage.expect(
            replies.map { ($0.elements.first ?? $0).number } == wanted,
            "client \(client) got \(replies.map(\.summary)), not \(wanted)")
        try stage.expect(
            stage.simulation.now <= deadline,
            "client \(client) waited over \(bound.milliseconds) ms for \(wanted)")
    }

    private static func expectNear(_ client: Int, _ value: Int64, _ stage: Stage)
        throws(ScenarioError)
    {
        try expectReplies(client, [getKey], [value], stage)
    }

    /// Reads until the replicas have a proof of their freshness.
    private static func warmUp(_ client: Int, keys: [String] = ["a"], _ stage: Stage)
        throws(ScenarioError)
    {
        for _ in 0..<3 {
            stage.send(client, keys.map { ClientCommand("GET", $0) })
            _ = try stage.awaitReplies(client)
            stage.pass(.milliseconds(100))
        }
    }

    private static func readNearby(_ stage: Stage) throws(ScenarioError) {
        let roles = try ReadRegion(stage)
        let value = String(repeating: "0123456789", count: 30_000)
        try stage.call(1, ClientCommand("SET", "large", value))
        for node in [roles.chosen, roles.spare, roles.outsider] {
            try stage.call(2, to: node, bounded)
            try warmUp(2, stage)
            for _ in 0..<20 {
                try expectReplies(2, [getKey, ClientCommand("MGET", "a", "b")], [0, 0], stage)
                stage.pass(.milliseconds(50))
            }
        }
        let recalled = stage.simulation.counts[.readRecalled]
        stage.send(2, ClientCommand("GET", "large"), ClientCommand("STRLEN", "large"))
        try stage.expect(
            try stage.awaitReplies(2) == [.bulk(Array(value.utf8)), .integer(300_000)],
            "the value is wrong")
        try stage.expect(
            stage.simulation.counts[.readRecalled] == recalled, "a large reply came from afar")
        try expectReplies(
            2, [getKey, raiseKey, getKey, raiseKey], [0, 1, 1, 2], within: .seconds(1), stage)
        try warmUp(2, stage)
        try expectNear(2, 2, stage)
        stage.met("near reads", times: Int(try stage.info("near_reads", of: roles.outsider)))
    }

    private static func readBehind(_ stage: Stage) throws(ScenarioError) {
        let roles = try ReadRegion(stage)
        let simulation = stage.simulation
        try stage.call(4, ClientCommand("SET", "b", "0"))
        for client in [4, 2] { try warmUp(client, stage) }
        simulation.network.stash(.appends, from: roles.leader, to: roles.chosen)
        try stage.call(4, raiseKey)
        try expectNear(2, 0, stage)
        try expectNear(3, 0, stage)
        try expectReplies(4, [getKey, getKey], [1, 1], within: .seconds(1), stage)
        let script = ClientCommand("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "a")
        try expectReplies(3, [script], [1], within: .seconds(1), stage)
        stage.pass(.milliseconds(550))
        for _ in 0..<20 {
            try expectReplies(2, [getKey], [1], within: .seconds(1), stage)
            stage.pass(.milliseconds(50))
        }
        try expectNear(2, 1, stage)
        stage.met("reads at the spare", times: Int(try stage.info("stale_reads", of: roles.spare)))

        // A replica that is behind uses its neighbor, too.
        try stage.call(2, to: roles.chosen, bounded)
        try warmUp(2, stage)
        try expectNear(2, 1, stage)
        simulation.network.releaseStash(from: roles.leader, to: roles.chosen, now: simulation.now)
    }

    private static func loseNearReplicas(_ stage: Stage) throws(ScenarioError) {
        let roles = try ReadRegion(stage)
        // Its heartbeats go on.
        try stage.holdLoop(roles.chosen)
        try expectReplies(3, [getKey, getKey], [0, 0], within: .milliseconds(800), stage)
        try expectNear(3, 0, stage)
        stage.kill(roles.chosen)
        stage.goOn(roles.chosen)

        try stage.holdLoop(roles.spare)
        stage.send(4, getKey, getKey, raiseKey, getKey)
        stage.pass(.milliseconds(10))
        stage.kill(roles.spare)
        stage.goOn(roles.spare)
        let values = try stage.awaitReplies(4, within: .seconds(1)).map(\.number)
        try stage.expect(values == [0, 0, 1, 1], "the pipeline got \(values)")

        for node in [roles.chosen, roles.spare] { stage.start(node) }
        stage.pass(.seconds(5))
        try expectNear(3, 1, stage)
        try stage.call(1, ClientCommand("CONFIG", "SET", "read-regions", "", "read-replicas", "0"))
        for _ in 0..<300 where stage.holders().count > 3 {
            try expectReplies(3, [getKey], [1], within: .milliseconds(200), stage)
            stage.pass(.milliseconds(50))
        }
        try expectReplies(3, [getKey], [1], within: .milliseconds(200), stage)
        stage.met("replicas that lost the group", times: 5 - stage.holders().count)
    }

    private static func readCutOff(_ stage: Stage) throws(ScenarioError) {
        let roles = try ReadRegion(stage)
        try stage.call(4, raiseKey)
        for client in [4, 2] { try warmUp(client, stage) }
        stage.isolate(region: "c")
        try expectNear(2, 1, stage)
        try stage.call(1, raiseKey)
        stage.pass(.seconds(2))
        // Both reads are in flight when the first is declined.
        try stage.holdLoop(roles.outsider)
        for client in 2...3 { stage.send(client, getKey) }
        stage.pass(.milliseconds(2))
        stage.goOn(roles.outsider)
        try stage.expect(try stage.awaitReplies(3).first?.number == 1, "an eventual read failed")
        try stage.expect(try stage.awaitReplies(2)[0].isError, "a read is beyond its bound")
        stage.met("bounded reads that failed")
        try expectNear(4, 1, stage)
        stage.kill(roles.chosen)
        try expectReplies(3, [getKey], [1], within: .seconds(1), stage)
        stage.start(roles.chosen)
        stage.rejoin(region: "c")
        stage.pass(.seconds(5))
        try warmUp(2, stage)
        try expectNear(2, 2, stage)
    }

    private static func readRegrouped(_ stage: Stage) throws(ScenarioError) {
        let roles = try ReadRegion(stage)
        let simulation = stage.simulation
        try stage.call(1, ClientCommand("SET", "b", "7"))
        for node in [roles.chosen, roles.spare] {
            simulation.network.stash(.kinds([.nearRead]), from: roles.outsider, to: node)
        }
        stage.send(3, getKey)
        // "a" is in the upper half, and "b" in the lower.
        try stage.call(1, ClientCommand("SKEIN.SPLIT", "1", "8192"))
        try stage.wait("the new group") { stage.reading(roles.chosen, 2) != nil }
        stage.pass(.milliseconds(50))
        try stage.require(stage.replies(3).isEmpty, "the read came before the split")
        try expectReplies(3, [raiseKey], [0, 1], within: .seconds(3), stage)
        for node in [roles.chosen, roles.spare] {
            simulation.network.releaseStash(from: roles.outsider, to: node, now: simulation.now)
        }

        // One node keeps only the upper group.
        try stage.call(
            1, ClientCommand("CONFIG", "SET", "placement-overrides", "0-8191 read-replicas=1"))
        stage.pass(.seconds(5))
        let other = ClientCommand("GET", "b")
        let mixed = [getKey, other, getKey, getKey, other]
        for node in stage.nodes(in: "c") {
            try stage.call(2, to: node, bounded)
            try warmUp(2, keys: ["a", "b"], stage)
            try expectReplies(2, mixed, [1, 7, 1, 1, 7], stage)
            let isMixed = (stage.reading(node, 1) == nil) != (stage.reading(node, 2) == nil)
            stage.met("pipelines over a local and a near replica", times: isMixed ? 1 : 0)
        }
        try stage.call(1, raiseKey)
        try expectReplies(2, [ClientCommand("MGET", "a", "b")], [2], within: .seconds(1), stage)
        try stage.call(1, ClientCommand("CONFIG", "SET", "placement-overrides", ""))
        stage.pass(.seconds(3))

        simulation.operate("SKEIN.MERGE 1 2")
        for _ in 0..<600 where !stage.holders(of: 1).isEmpty {
            try expectReplies(2, mixed, [2, 7, 2, 2, 7], within: .seconds(3), stage)
            stage.pass(.milliseconds(50))
        }
        stage.met("merges", times: stage.leader(of: 3) == nil ? 0 : 1)
    }

    private static func avoidFarPartners(_ stage: Stage) throws(ScenarioError) {
        try stage.wait("a voter in each region", within: .seconds(60)) {
            stage.holders().map { stage.region(of: $0) } == ["a", "b", "c"]
        }
        try stage.call(1, to: try stage.waitForLeader(in: "a"), ClientCommand("SET", "a", "0"))
        for node in stage.nodes where stage.reading(node) == nil {
            try stage.connect(2, to: node)
            try warmUp(2, stage)
            let bound = Interval.milliseconds(stage.region(of: node) == "a" ? 20 : 75)
            try expectReplies(2, [getKey], [0], within: bound, stage)
            stage.met("nodes without a replica")
        }
    }
}
