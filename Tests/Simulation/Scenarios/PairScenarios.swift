internal import Bytes
internal import RESP
internal import Settings

@testable import Simulator

/// Features against events: the table in `Tests/README.md`. Clients use all features at once, as in a random run, while one
/// kind of event happens for certain. The workloads and the checkers judge the result.
extension Scenario {
    static let pairScenarios: [Scenario] =
        [
            pair("restart", "each node restarts", restartEachNode),
            pair("failover", "leaders die and stay away", killLeaders),
            pair("partition", "nodes are cut off, alone and in pairs", cutNodesOff),
            pair("split", "groups are split", splitGroups),
            pair("merge", "groups are merged, split and merged again", mergeGroups),
            pair("move", "a node is drained, and used again", moveReplicas),
            pair("full-memory", "memory is full, with and without eviction", fillMemory),
            pair("settings", "cluster-wide settings change", changeSettings),
        ] + [
            Scenario(
                "pairs-large-value",
                "a value of many fragments is read stale, watched, popped, locked and evicted",
                options: acrossFourGroups, play: useLargeValue)
        ]

    private static func pair(
        _ name: String, _ event: String,
        _ play: @escaping @Sendable (Stage) throws(ScenarioError) -> Void
    ) -> Scenario {
        Scenario("pairs-" + name, "all features are in use while " + event, options: allFeatures) {
            (stage) throws(ScenarioError) in
            stage.releaseClients(2...stage.simulation.clients.count - 1)
            try stage.wait("the first eviction") {
                stage.readings().contains { $0?.contains { $0.lastEviction > 0 } == true }
            }
            let before = stage.simulation.replies
            try play(stage)
            stage.pass(.seconds(1))
            stage.met("replies meanwhile", times: stage.simulation.replies - before)
            stage.met("invalidations", times: stage.simulation.counts[.invalidated])
        }
    }

    private static func allFeatures() -> SwarmOptions {
        var options = weighing(nodes: 4, groups: 2)
        options.spansGroups = true
        options.workloads = [
            .expiry, .multiKey, .once, .queue, .messages, .watch, .transfers, .stale, .cached,
            .evictable, .changes, .search,
        ]
        options.client.think = .milliseconds(0) ... .milliseconds(40)
        // A group's tables take 270 KB.
        (options.maxMemory, options.eviction) = (2 * 285_000 + 30_000, .allKeysLRU)
        options.tiering.chance = 0.5
        options.tiering.maxBytes = 10_000
        options.walMaxSize = 128 << 10
        return options
    }

    private static func operate(_ stage: Stage, _ words: String..., at node: Int = 1)
        throws(ScenarioError)
    {
        let reply = try stage.call(1, to: node, ClientCommand(words))
        try stage.expect(!reply.isError, "\(words): \(reply.summary)")
    }

    private static func limitMemory(to bytes: Int, _ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            try operate(stage, "CONFIG", "SET", "maxmemory", "\(bytes)", at: node)
        }
    }

    private static func restartEachNode(_ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            stage.kill(node)
            stage.start(node)
            stage.pass(.seconds(1))
        }
    }

    private static func killLeaders(_ stage: Stage) throws(ScenarioError) {
        for group in 1...2 as ClosedRange<UInt32> {
            guard let leader = stage.leader(of: group) else { throw .precondition("no leader") }
            stage.kill(leader)
            try stage.wait("the next leader") { stage.leader(of: group) != nil }
            stage.pass(.seconds(1))
            stage.start(leader)
            stage.pass(.seconds(1))
        }
    }

    private static func cutNodesOff(_ stage: Stage) throws(ScenarioError) {
        for side in [[try stage.waitForLeader()], [1, 4]] {
            for node in side {
                for other in stage.nodes where !side.contains(other) {
                    stage.block(from: node, to: other)
                    stage.block(from: other, to: node)
                }
            }
            stage.pass(.seconds(2))
            for node in side { stage.rejoin(node) }
            stage.pass(.seconds(1))
        }
    }

    private static func splitGroups(_ stage: Stage) throws(ScenarioError) {
        for group in 1...2 as ClosedRange<UInt32> {
            // The new group's tables need memory.
            try limitMemory(to: Int(2 + group) * 285_000 + 30_000, stage)
            try operate(stage, "SKEIN.SPLIT", "\(group)")
            try stage.wait("the new group") { stage.leader(of: 2 + group) != nil }
            stage.pass(.seconds(1))
        }
    }

    private static func mergeGroups(_ stage: Stage) throws(ScenarioError) {
        func merge(_ lower: UInt32, _ upper: UInt32) throws(ScenarioError) -> UInt32 {
            // SKEIN.MERGE does not move a group to a node that it would fill.
            try limitMemory(to: 2 * stage.simulation.options.maxMemory, stage)
            try stage.merge(lower, upper, upTo: .planned)
            try limitMemory(to: stage.simulation.options.maxMemory, stage)
            return try stage.merge(lower, upper)
        }
        let child = try merge(1, 2)
        try stage.awaitMergesEnd()
        _ = try merge(child, try stage.halve(child))
    }

    private static func moveReplicas(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try stage.drain(leader)
        try stage.wait("the node to be empty") { stage.readings()[leader - 1]?.count == 1 }
        try stage.drain(leader, "OFF")
        let other = stage.others(than: leader)[0]
        try stage.drain(other)
        try stage.wait("the replicas to return") { stage.readings()[other - 1]?.count == 1 }
    }

    private static func fillMemory(_ stage: Stage) throws(ScenarioError) {
        for policy in ["noeviction", "volatile-ttl"] {
            try operate(stage, "CONFIG", "SET", "maxmemory-policy", policy)
            for limit in [1000, stage.simulation.options.maxMemory] {
                try limitMemory(to: limit, stage)
                stage.pass(.milliseconds(1500))
            }
        }
        stage.met("refusals", times: stage.simulation.counts[.memoryRefused])
    }

    private static func changeSettings(_ stage: Stage) throws(ScenarioError) {
        for (name, value) in [
            ("maxmemory-policy", "allkeys-lfu"), ("hash-max-listpack-entries", "2"),
            ("notify-keyspace-events", "KEA"), ("replication-factor", "4"), ("active-expire", "no"),
            ("replication-factor", "3"), ("active-expire", "yes"),
        ] {
            try operate(stage, "CONFIG", "SET", name, value, at: 3)
            stage.pass(.milliseconds(500))
        }
    }

    private static func useLargeValue(_ stage: Stage) throws(ScenarioError) {
        let value = String(repeating: "large", count: 100_000)
        let (first, second) = (
            key(EvictableWorkload.prefix, in: 0), key(EvictableWorkload.prefix, in: 7)
        )
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        var watcher = ChangesFollower(prefix: EvictableWorkload.prefix)
        _ = watcher.take(try stage.call(3, to: follower, watcher.command(count: 10)))
        try stage.connect(4, to: follower)
        stage.send(4, ClientCommand("BLPOP", "queue", "0"))
        try stage.call(2, to: follower, ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "10"))
        try operate(stage, "MSET", first, value, second, value, at: leader)
        try operate(stage, "RPUSH", "queue", value, at: leader)
        try stage.expect(
            try stage.awaitReplies(4) == [.array([text("queue"), text(value)])], "another element")
        stage.pass(.milliseconds(20))
        for _ in 0..<2 {
            try stage.expect(
                try stage.call(2, ClientCommand("GET", first)) == text(value), "another value")
        }
        stage.met("stale reads", times: Int(try stage.info("stale_reads", of: follower)))
        let changes = try stage.call(3, watcher.command(count: 10))
        try stage.expect(
            changes.elements.last?.elements.map { $0.elements[1] } == [text(first), text(second)],
            "changes: \(changes.summary)")

        try operate(stage, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        try operate(stage, "CONFIG", "SET", "maxmemory", "1500000", at: follower)
        stage.pass(.seconds(1))
        try stage.expect(
            try stage.call(2, ClientCommand("EXISTS", first, second)) == .integer(1),
            "not exactly one of the values was evicted")
    }
}
