internal import Bytes
internal import Configuration
internal import RESP

/// Eviction by the leaders (`MemoryPressure`, `Evictions`).
extension Scenario {
    static let evictionScenarios: [Scenario] = [
        Scenario(
            "eviction",
            "five times maxmemory is written without -OOM; only evictable keys go, and no more than necessary",
            options: { evicting(.allKeysLRU) }, play: fillCache),
        Scenario(
            "eviction-persisted",
            "a volatile policy spares a key whose PERSIST was in flight when it was chosen",
            options: { evicting(.volatileTTL) }, play: persistVictims),
    ]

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
