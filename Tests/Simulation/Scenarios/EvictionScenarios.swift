internal import Bytes
internal import NodeCore
internal import PeerProtocol
internal import RESP
internal import Settings

@testable import Simulator

/// Eviction by the leaders (`MemoryPressure`, `Evictions`).
extension Scenario {
    static let evictionScenarios: [Scenario] =
        [
            Scenario(
                "eviction",
                "five times maxmemory is written without -OOM; only evictable keys go, and no more than necessary",
                options: { evicting(.allKeysLRU) }, play: fillCache),
            Scenario(
                "eviction-persisted",
                "a volatile policy spares a key whose PERSIST was in flight when it was chosen",
                options: { evicting(.volatileTTL) }, play: persistVictims),
            Scenario(
                "eviction-late-report", "a report of excess memory that was delayed evicts nothing",
                options: { evicting(.allKeysLRU) }, play: delayReports),
            Scenario(
                "eviction-repeated-report", "an excess that is reported many times is evicted once",
                options: {
                    var options = evicting(.allKeysLRU)
                    options.groups = 1
                    return options
                }, play: repeatReports),
        ]
        + [(nodes: 1, groups: 1), (3, 1), (3, 16)].flatMap { nodes, groups in
            let options: @Sendable () -> SwarmOptions = {
                var options = evicting(.allKeysLRU)
                (options.nodes, options.groups) = (nodes, groups)
                // A group's tables take 270 KB.
                options.maxMemory = limit / 2 + groups * 300_000
                options.limits.applyBytesPerTurn = 20_000
                return options
            }
            return [
                Scenario(
                    "eviction-replay-\(nodes)x\(groups)",
                    "a node replays a log whose past exceeds maxmemory, and no key of the present goes",
                    options: options, play: replayLargerPast),
                Scenario(
                    "eviction-stops-\(nodes)x\(groups)",
                    "eviction stops when the operator takes back the policy or the limit",
                    options: options, play: takeBackMistake),
            ]
        }

    private static let limit = 4_000_000
    private static let value = String(repeating: "v", count: 10_000)

    private static func evicting(_ policy: MaxMemoryPolicy) -> SwarmOptions {
        var options = acrossFourGroups()
        (options.maxMemory, options.eviction) = (limit, policy)
        return options
    }

    private static func fillCache(_ stage: Stage) throws(ScenarioError) {
        let protected = (0..<40).map { "queue:\($0)" }
        for key in protected { try stage.call(1, to: 1, ClientCommand("SET", key, value)) }
        var least = Int64.max
        for round in 0..<100 {
            stage.send(
                1,
                (0..<20).map {
                    ClientCommand("SET", EvictableWorkload.prefix + "\(round):\($0)", value)
                })
            try stage.expect(
                try !stage.awaitReplies(1).contains(where: \.isError), "a write was refused")
            let used = try stage.info("used_memory_dataset", of: 2)
            try stage.expect(used < limit / 10 * 11, "the keys take \(used) of \(limit) bytes")
            if round > 40 { least = min(least, used) }
        }
        stage.met("evicted keys", times: Int(try stage.info("evicted_keys", of: 2)))
        try stage.expect(least > limit / 100 * 87, "eviction left \(least) of \(limit) bytes")
        try stage.expect(
            try stage.call(1, ClientCommand(["EXISTS"] + protected)).number == 40,
            "a protected key was evicted")
        stage.compareStates()
    }

    private static func setLimit(_ bytes: Int, _ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            try stage.call(2, to: node, ClientCommand("CONFIG", "SET", "maxmemory", "\(bytes)"))
        }
    }

    /// Writes evictable keys through client 1.
    private static func write(_ count: Int, _ value: String, _ stage: Stage, tag: String = "")
        throws(ScenarioError)
    {
        for start in stride(from: 0, to: count, by: 50) {
            stage.send(
                1,
                (start..<start + 50).map {
                    ClientCommand("SET", EvictableWorkload.prefix + "\(tag)\($0)", value)
                })
            try stage.expect(
                try !stage.awaitReplies(1).contains(where: \.isError), "a write was refused")
        }
    }

    private static func keyCount(_ stage: Stage) throws(ScenarioError) -> Int64 {
        try stage.call(3, to: 1, ClientCommand("DBSIZE")).number ?? -1
    }

    private static func replayLargerPast(_ stage: Stage) throws(ScenarioError) {
        try setLimit(0, stage)
        try stage.connect(1, to: 1)
        let limit = stage.simulation.options.maxMemory
        // In one group, because groups do not replay at the same time.
        try write(limit / value.count + 300, value, stage, tag: "{past}")
        try stage.call(1, ClientCommand("FLUSHALL"))
        try write(50, value, stage)
        try setLimit(limit, stage)
        for restarted in stage.nodes.map({ [$0] }) + [Array(stage.nodes)] {
            for node in restarted { stage.kill(node) }
            for node in restarted { stage.start(node) }
            var peak = 0
            try stage.wait("the replay") {
                let readings = stage.readings()[restarted[0] - 1] ?? []
                peak = max(peak, readings.reduce(0) { $0 + $1.keyBytes })
                return readings.count > 1
                    && readings.allSatisfy { $0.applied > 0 && $0.applied == $0.lastIndex }
            }
            stage.met("replays above the limit", times: peak > limit ? 1 : 0)
            stage.pass(.seconds(2))
            let left = try keyCount(stage)
            try stage.expect(
                left == 50, "\(left) of 50 keys are left after a restart of \(restarted)")
        }
    }

    private static func takeBackMistake(_ stage: Stage) throws(ScenarioError) {
        func evictions() -> [UInt64] { stage.readings().flatMap { $0?.map(\.lastEviction) ?? [] } }
        // Few victims fit into an entry.
        let padding = String(repeating: "k", count: 3000)
        let count = 100 * stage.simulation.options.groups
        try stage.connect(1, to: 1)
        for remedy in [["maxmemory-policy", "noeviction"], ["maxmemory", "0"]] {
            try stage.call(1, ClientCommand("CONFIG", "SET", "maxmemory", "0"))
            try stage.call(1, ClientCommand("CONFIG", "SET", "maxmemory-policy", "noeviction"))
            try setLimit(0, stage)
            stage.send(
                1,
                (0..<count).map {
                    ClientCommand("SET", "\(EvictableWorkload.prefix)\($0)\(padding)", "v")
                })
            _ = try stage.awaitReplies(1)
            try stage.call(1, ClientCommand("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
            let before = evictions()
            try stage.call(1, ClientCommand("CONFIG", "SET", "maxmemory", "1000"))
            try stage.wait("eviction to begin") { evictions() != before }
            try stage.call(1, ClientCommand(["CONFIG", "SET"] + remedy))
            // The leaders may still have a report of node 1, which is good for one entry.
            if remedy[0] == "maxmemory" { stage.pass(.milliseconds(10)) }
            let stopped = evictions()
            stage.pass(.seconds(2))
            try stage.expect(evictions() == stopped, "eviction goes on after \(remedy)")
            stage.met("keys saved by \(remedy[0])", times: Int(try keyCount(stage)))
        }
    }

    private static func delayReports(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try write(100, value, stage)
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        let led = (1...4).filter { stage.leader(of: $0) == leader }
        func evictions() -> [UInt64] { led.map { stage.reading(leader, $0)?.lastEviction ?? 0 } }
        // A leader that has never evicted would reject the reports for their index, whatever their age.
        try stage.call(2, to: follower, ClientCommand("CONFIG", "SET", "maxmemory", "1000"))
        try stage.wait("eviction to begin") { !evictions().contains(0) }
        try stage.call(2, ClientCommand("CONFIG", "SET", "maxmemory", "0"))
        stage.pass(.seconds(2))
        try write(100, value, stage)
        let before = evictions()
        stage.simulation.network.stash(.kinds([.excessMemory]), from: follower, to: leader)
        try stage.call(2, ClientCommand("CONFIG", "SET", "maxmemory", "1000"))
        stage.pass(.milliseconds(50))
        try stage.call(2, ClientCommand("CONFIG", "SET", "maxmemory", "0"))
        stage.pass(.seconds(3))
        stage.met(
            "late reports", times: stage.simulation.network.stashed(from: follower, to: leader))
        releaseStashes(stage)
        stage.pass(.seconds(1))
        try stage.expect(evictions() == before, "keys were evicted")
    }

    private static func repeatReports(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try write(100, value, stage)
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        stage.pass(.milliseconds(100))
        // Eviction begins at 95 % of the limit, so the excess is about six keys.
        let used = try stage.info("used_memory_dataset", of: follower)
        stage.simulation.network.stash(.kinds([.excessMemory]), from: follower, to: leader)
        try stage.call(2, to: follower, ClientCommand("CONFIG", "SET", "maxmemory", "\(used)"))
        stage.pass(.milliseconds(200))
        let reports = min(20, stage.simulation.network.stashed(from: follower, to: leader))
        stage.met("repeated reports", times: max(0, reports - 1))
        // Each arrives after the eviction for the one before it.
        for _ in 0..<reports {
            stage.simulation.network.releaseStash(
                from: follower, to: leader, first: 1, now: stage.simulation.now)
            stage.pass(.milliseconds(20))
        }
        let left = try keyCount(stage)
        try stage.expect((85..<100).contains(left), "\(left) of 100 keys are left")
    }

    private static func persistVictims(_ stage: Stage) throws(ScenarioError) {
        let names = (0..<100).map { key(EvictableWorkload.prefix + "\($0)", in: 0) }
        guard let leader = stage.leader() else { throw .precondition("there is no leader") }
        for name in names {
            try stage.call(1, to: leader, ClientCommand("SET", name, value, "EX", "1000"))
        }
        // The leader proposes the PERSISTs and cannot commit them; then it finds itself above the limit.
        let followers = stage.others(than: leader)
        try stage.connect(2, to: leader)
        stage.send(2, ClientCommand("CONFIG", "SET", "maxmemory", "800000"))
        stage.send(1, names.map { ClientCommand("PERSIST", $0) })
        for node in followers { stage.simulation.network.stash(.appends, from: leader, to: node) }
        stage.pass(.milliseconds(100))
        releaseStashes(stage)
        let persisted = try stage.awaitReplies(1).count { $0.number == 1 }
        stage.pass(.seconds(2))
        stage.met("persisted keys", times: persisted)
        let left = try stage.call(1, ClientCommand(["EXISTS"] + names)).number ?? 0
        try stage.expect(left == persisted, "\(left) of \(persisted) persisted keys are left")
    }
}
