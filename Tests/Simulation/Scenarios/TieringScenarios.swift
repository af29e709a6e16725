internal import Bytes
internal import NodeCore
internal import RESP
internal import Settings
internal import Tiering

@testable import Simulator

/// Data larger than memory (`ColdTier`, `Spiller`, `LoadAhead`).
extension Scenario {
    static let tieringScenarios: [Scenario] = [
        Scenario(
            "tiering-bulk-load",
            "a load that is faster than the store is slowed, and a restart needs no more memory",
            options: {
                var options = tiered(latency: .milliseconds(100))
                options.logCacheBytes = 500_000
                return options
            }, play: loadFasterThanStore),
        Scenario(
            "tiering-unreadable-log",
            "a follower that applies entries from its WAL survives reads that fail",
            options: {
                var options = tiered()
                (options.logCacheBytes, options.disk.readFailure) = (100_000, 0.3)
                return options
            }, play: applyFromUnreliableLog),
        Scenario(
            "tiering-mixed-engines",
            "a tiered leader does not give a follower without tiering more than its memory",
            options: { tiered() }, play: outgrowFollower),
        Scenario(
            "tiering-follower-maxmemory",
            "nor more than its maxmemory, until keys are deleted, evicted or the follower is down",
            options: { tiered() }, play: respectFollowerLimit),
        Scenario(
            "tiering-field-expiry",
            "field expiries keep cold hashes in memory, and are refused before it runs out",
            options: { tiered() }, play: pinHashes),
        Scenario(
            "tiering-across-groups",
            "a command is refused if the values that it gathers from all groups exceed memory together",
            options: {
                var options = tiered()
                (options.groups, options.maxMemory) = (4, 2 * limit)
                return options
            }, play: gatherTooMuch),
        Scenario(
            "tiering-load-ahead",
            "reads, writes, transactions and scripts on cold values block no loop, and delay no hot read",
            options: { tiered(latency: .milliseconds(50)) }, play: loadAhead),
        Scenario(
            "tiering-follower-order",
            "at a follower, a hot read does not overtake its own client's cold one",
            options: { tiered(latency: .milliseconds(50)) }, play: keepOrderAtFollower),
        Scenario(
            "tiering-snapshot",
            "a snapshot gets the cold values that are overwritten while it is written",
            options: {
                var options = tiered(latency: .milliseconds(5))
                options.tiering.limits?.readAheadBytes = 1
                return options
            }, play: overwriteDuringSnapshot),
        Scenario(
            "tiering-late-load", "a load that ends after a newer write does not undo it",
            options: { tiered(latency: .milliseconds(50)) }, play: overtakeLoad),
        Scenario(
            "tiering-long-script",
            "what is spilled while a script runs speculatively is rolled back with it",
            options: {
                var options = tiered()
                options.tiering.limits?.eagerVisits = 100
                return options
            }, play: spillDuringScript),
        Scenario(
            "tiering-full-disk", "a full store refuses new data with MISCONF, and deletions go on",
            options: { tiered() }, play: fillStore),
        Scenario(
            "tiering-max-size", "eviction begins only at storage-max-size",
            options: {
                var options = tiered()
                (options.tiering.maxBytes, options.eviction) = (4_000_000, .allKeysLRU)
                return options
            }, play: exceedStorage),
        Scenario(
            "tiering-small-values",
            "large values are spilled although small ones fill most of the memory",
            options: { tiered() }, play: mixSizes),
        Scenario(
            "tiering-damage", "a damaged value is not served, and a restart rebuilds the store",
            options: { tiered() }, play: damageStore),
    ]

    private static let limit = 1_500_000

    private static func tiered(latency: Interval = .microseconds(200)) -> SwarmOptions {
        var options = threeNodes()
        options.maxMemory = limit
        var limits = ColdTier.Limits()
        limits.writeBufferBytes = 200_000
        (options.tiering.chance, options.tiering.limits) = (1, limits)
        options.tiering.latency = latency...latency
        return options
    }

    private static func name(_ number: Int) -> String { EvictableWorkload.prefix + "\(number)" }

    private static func value(_ number: Int) -> String {
        String(repeating: "\(10000 + number)", count: 2000)
    }

    /// Writes values of 10 KB through client 1, and returns the errors.
    @discardableResult
    private static func fill(_ stage: Stage, _ numbers: Range<Int>) throws(ScenarioError)
        -> [ParsedReply]
    {
        var errors: [ParsedReply] = []
        for start in stride(from: numbers.lowerBound, to: numbers.upperBound, by: 10) {
            stage.send(1, (start..<start + 10).map { ClientCommand("SET", name($0), value($0)) })
            errors += try stage.awaitReplies(1).filter(\.isError)
            try expectBoundedMemory(stage)
        }
        return errors
    }

    private static func expectBoundedMemory(_ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            let used = try stage.info("used_memory_dataset", of: node)
            try stage.expect(used < limit / 2 * 3, "the keys take \(used) of \(limit) bytes")
        }
    }

    /// Returns the leader, to which client 1 is connected. Nearly all of the values are cold then.
    private static func prepare(_ stage: Stage, count: Int = 600) throws(ScenarioError) -> Int {
        let leader = try stage.waitForLeader()
        try stage.connect(1, to: leader)
        try stage.expect(try fill(stage, 0..<count).isEmpty, "a write was refused")
        stage.pass(.seconds(2))
        stage.met("cold values", times: Int(try stage.info("cold_values", of: leader)))
        return leader
    }

    private static func keepOrderAtFollower(_ stage: Stage) throws(ScenarioError) {
        let follower = stage.others(than: try prepare(stage))[0]
        try stage.call(1, ClientCommand("INCR", "n"))
        try stage.call(2, to: follower, ClientCommand("READONLY"))
        stage.send(
            2, ClientCommand("MGET", "n", name(0), name(1), name(2)), ClientCommand("GET", "n"))
        stage.pass(.milliseconds(10))
        try stage.call(1, ClientCommand("INCR", "n"))
        let values = try stage.awaitReplies(2).map { ($0.elements.first ?? $0).number }
        try stage.require(values.first == 2, "the first read did not wait")
        try stage.expect(values.last == 2, "the second read saw an older state than the first")
    }

    private static func expectValues(_ stage: Stage, _ numbers: Range<Int>, client: Int = 1)
        throws(ScenarioError)
    {
        for start in stride(from: numbers.lowerBound, to: numbers.upperBound, by: 20) {
            let part = start..<min(start + 20, numbers.upperBound)
            stage.send(client, part.map { ClientCommand("GET", name($0)) })
            try stage.expect(
                try stage.awaitReplies(client) == part.map { .bulk(Array(value($0).utf8)) },
                "the values \(part) are wrong")
        }
    }

    private static func loadFasterThanStore(_ stage: Stage) throws(ScenarioError) {
        let leader = try prepare(stage)
        let follower = stage.others(than: leader)[0]
        stage.simulation.nodes[follower].storeFullUntil = .never
        try stage.expect(try fill(stage, 0..<600).isEmpty, "a write was refused")
        let held = try stage.info("raft_log_cache_bytes", of: follower)
        stage.met(
            "unapplied entries",
            times: Int(stage.reading(follower).map { $0.commit - $0.applied } ?? 0))
        try stage.expect(held < limit, "a follower that lags holds \(held) bytes of entries")
        stage.simulation.nodes[follower].storeFullUntil = .zero
        // From the log, and then from a snapshot.
        for _ in 0..<2 {
            stage.kill(follower)
            stage.start(follower)
            stage.simulation.nodes[follower].process?.peakKeyBytes = 0
            try stage.wait("the follower to catch up") {
                stage.reading(follower)?.applied == stage.reading(leader)?.applied
            }
            let peak = stage.simulation.nodes[follower].process?.peakKeyBytes ?? .max
            try stage.expect(peak < 2 * limit, "a restart took \(peak) of \(limit) bytes")
            try stage.call(2, to: follower, ClientCommand("BGSAVE"))
            stage.pass(.seconds(5))
        }
        stage.compareStates()
        try expectValues(stage, 0..<600)
    }

    private static func applyFromUnreliableLog(_ stage: Stage) throws(ScenarioError) {
        let leader = try prepare(stage)
        let follower = stage.others(than: leader)[0]
        for _ in 0..<5 {
            stage.simulation.nodes[follower].storeFullUntil = .never
            try fill(stage, 0..<600)
            let before = stage.simulation.counts[.readFailed]
            stage.simulation.nodes[follower].storeFullUntil = .zero
            try stage.wait("the follower to catch up") {
                stage.reading(follower)?.applied == stage.reading(leader)?.applied
            }
            stage.met("failed reads", times: stage.simulation.counts[.readFailed] - before)
        }
        stage.compareStates()
    }

    private static func outgrowFollower(_ stage: Stage) throws(ScenarioError) {
        let leader = try prepare(stage, count: 200)
        let follower = stage.others(than: leader)[0]
        stage.kill(follower)
        stage.simulation.nodes[follower].mayTier = false
        stage.start(follower)
        let capacity = shrinkMemory(of: [follower], stage)
        try stage.call(2, to: follower, ClientCommand("CONFIG", "SET", "maxmemory", "0"))
        try stage.require(try stage.waitForLeader() == leader, "the leader has changed")
        for start in stride(from: 200, to: 1200, by: 10) {
            stage.send(1, (start..<start + 10).map { ClientCommand("SET", name($0), value($0)) })
            stage.met("refusals", times: try stage.awaitReplies(1).count(where: \.isError))
        }
        let used = try stage.info("used_memory_dataset", of: follower)
        try stage.expect(used < capacity + limit, "the follower holds \(used) bytes")
    }

    private static func respectFollowerLimit(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        stage.kill(follower)
        stage.simulation.nodes[follower].mayTier = false
        stage.start(follower)
        stage.pass(.seconds(1))
        try stage.require(try stage.waitForLeader() == leader, "the leader has changed")
        try stage.connect(1, to: leader)
        let errors = try fill(stage, 0..<400)
        try stage.expect(errors.allSatisfy { $0.summary.contains("OOM") }, "another error than OOM")
        stage.met("refusals", times: errors.count)
        try stage.call(1, ClientCommand(["DEL"] + (0..<100).map(name)))
        stage.pass(.milliseconds(20))
        try stage.expect(try fill(stage, 0..<50).isEmpty, "deletions have freed no memory")
        try stage.expect(try !fill(stage, 50..<200).isEmpty, "the follower is never full again")
        try stage.call(1, ClientCommand("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
        stage.pass(.milliseconds(20))
        try stage.expect(try fill(stage, 0..<400).isEmpty, "a write was refused despite eviction")
        try stage.call(1, ClientCommand("CONFIG", "SET", "maxmemory-policy", "noeviction"))
        try stage.expect(try !fill(stage, 400..<500).isEmpty, "the follower is never full again")
        stage.kill(follower)
        stage.pass(.seconds(1))
        try stage.fill([name(0)], bytes: 1000)
        try stage.call(1, ClientCommand("FLUSHALL"))
        stage.start(follower)
    }

    /// Gives these nodes 24 MB, and returns how much of that keys may fill.
    @discardableResult
    private static func shrinkMemory(of nodes: [Int], _ stage: Stage) -> Int {
        var facts = HostFacts()
        facts.memoryBytes = 24 << 20
        for node in nodes { stage.simulation.nodes[node].process?.newFacts = facts }
        stage.pass(.seconds(2))
        return MemoryLimits.capacity(ofProcess: facts.memoryBytes)
    }

    private static func pinHashes(_ stage: Stage) throws(ScenarioError) {
        let leader = try prepare(stage, count: 200)
        let keys = (0..<500).map { "hash:\($0)" }
        for key in keys {
            try stage.call(1, ClientCommand("HSET", key, "f", value(0), "g", value(1)))
        }
        let capacity = shrinkMemory(of: Array(stage.nodes), stage)
        func refusals(of form: [String]) throws(ScenarioError) -> Int {
            stage.send(1, keys.map { ClientCommand([form[0], $0] + form.dropFirst()) })
            return try stage.awaitReplies(1).count(where: \.isError)
        }
        // These leave no expiry behind, so they pin nothing.
        for form in [
            ["HEXPIRE", "1000", "FIELDS", "1", "absent"],
            ["HEXPIRE", "1000", "XX", "FIELDS", "1", "f"],
            ["HGETEX", "EX", "1000", "FIELDS", "1", "absent"],
            ["HSETEX", "EXAT", "1", "FIELDS", "1", "h", "x"],
        ] {
            let count = try refusals(of: form)
            try stage.expect(count == 0, "\(form) was refused \(count) times")
        }
        for form in [
            ["HEXPIRE", "1000", "FIELDS", "1", "f"], ["HGETEX", "EX", "1000", "FIELDS", "1", "f"],
            ["HSETEX", "EX", "1000", "FIELDS", "1", "h", "x"],
        ] {
            stage.met("refusals", times: try refusals(of: form))
            let used = try stage.info("used_memory_dataset", of: leader)
            try stage.expect(used < capacity + limit / 2, "\(form[0]) has pinned \(used) bytes")
        }
        stage.compareStates()
    }

    private static func gatherTooMuch(_ stage: Stage) throws(ScenarioError) {
        for number in 0..<600 {
            try stage.call(1, to: 1, ClientCommand("SADD", name(number), value(0)))
        }
        shrinkMemory(of: Array(stage.nodes), stage)
        let few = try stage.call(1, ClientCommand(["SINTERCARD", "100"] + (0..<100).map(name)))
        try stage.expect(few.number == 1, "1 MB of sets: \(few.summary)")
        let all = try stage.call(1, ClientCommand(["SINTERCARD", "600"] + (0..<600).map(name)))
        try stage.expect("\(all)".contains("OOM"), "6 MB of sets: \(all.summary)")
        stage.met("refusals")
    }

    private static func loadAhead(_ stage: Stage) throws(ScenarioError) {
        let leader = try prepare(stage)
        let follower = stage.others(than: leader)[0]
        try stage.call(2, to: leader, ClientCommand("SET", "hot", "1"))
        try stage.call(3, to: follower, ClientCommand("GET", "hot"))
        try stage.connect(4, to: follower)
        try stage.call(5, to: follower, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        for (cold, hot, start) in [(1, 2, 0), (4, 3, 20)] {
            stage.send(cold, (start..<start + 20).map { ClientCommand("GET", name($0)) })
            stage.pass(.milliseconds(5))
            try stage.call(hot, ClientCommand("GET", "hot"))
            try stage.expect(stage.replies(cold).count < 20, "a hot read waited for a cold one")
            _ = try stage.awaitReplies(cold)
        }
        try expectValues(stage, 40..<45, client: 5)
        let script = "return redis.call('append', KEYS[1], redis.call('getrange', KEYS[2], 0, 0))"
        for number in stride(from: 100, to: 160, by: 6) {
            stage.send(
                4, ClientCommand("APPEND", name(number), "x"),
                ClientCommand("GETRANGE", name(number + 1), "0", "0"),
                ClientCommand("SET", "hot", "2"), ClientCommand("MULTI"),
                ClientCommand("GETDEL", name(number + 2)), ClientCommand("EXEC"),
                ClientCommand("EVAL", script, "2", name(number + 3), name(number + 4)))
            try stage.expect(try !stage.awaitReplies(4).contains(where: \.isError), "an error")
        }
        stage.pass(.seconds(1))
        for node in stage.nodes {
            stage.met("loads", times: Int(try stage.info("storage_loads", of: node)))
            let blocking = try stage.info("storage_blocking_loads", of: node)
            try stage.expect(blocking == 0, "node \(node) has blocked for \(blocking) loads")
        }
        stage.compareStates()
    }

    private static func overwriteDuringSnapshot(_ stage: Stage) throws(ScenarioError) {
        let leader = try prepare(stage)
        try stage.call(1, ClientCommand("BGSAVE"))
        stage.pass(.milliseconds(200))
        for number in 0..<200 {
            try stage.call(1, ClientCommand("EXPIRE", name(number), "1000"))
            try stage.call(1, ClientCommand("SET", name(number), "new"))
            stage.met(
                "writes during the snapshot",
                times: Int(try stage.info("rdb_bgsave_in_progress", of: leader)))
        }
        stage.pass(.seconds(5))
        // One is the system group's.
        try stage.expect(try stage.info("snapshots_written", of: leader) >= 2, "no snapshot")
        try stage.expect(try stage.info("cold_cached_bytes", of: leader) == 0, "values were warmed")
        try stage.expect(try stage.info("storage_blocking_loads", of: leader) == 0, "it blocked")
        let stored = stage.simulation.nodes[leader].process?.store?.count ?? 0
        try stage.expect(stored == (try stage.info("cold_values", of: leader)), "values leaked")
        stage.kill(leader)
        stage.start(leader)
        stage.pass(.seconds(5))
        stage.compareStates()
    }

    private static func overtakeLoad(_ stage: Stage) throws(ScenarioError) {
        let leader = try prepare(stage)
        try stage.connect(2, to: leader)
        for number in 0..<20 {
            stage.send(2, ClientCommand("GET", name(number)))
            stage.pass(.milliseconds(1))
            try stage.call(1, ClientCommand("SET", name(number), value(number + 1000)))
            stage.met("overtaken loads", times: stage.replies(2).isEmpty ? 1 : 0)
            _ = try stage.awaitReplies(2)
            // A change of a loaded value must outlast the copy on disk, too.
            try stage.call(1, ClientCommand("GET", name(number + 100)))
            try stage.call(1, ClientCommand("SETRANGE", name(number + 100), "0", value(number)))
        }
        try fill(stage, 600..<900)
        for number in 0..<20 {
            let replies = (
                try stage.call(1, ClientCommand("GET", name(number))),
                try stage.call(1, ClientCommand("GET", name(number + 100)))
            )
            try stage.expect(
                replies == (
                    .bulk(Array(value(number + 1000).utf8)), .bulk(Array(value(number).utf8))
                ),
                "a write was lost")
        }
    }

    private static func spillDuringScript(_ stage: Stage) throws(ScenarioError) {
        _ = try prepare(stage, count: 20)
        let script = """
            redis.call('set', KEYS[1], ARGV[1]) redis.call('append', KEYS[2], 'x')
            for i = 1, 3e6 do end return redis.call('append', KEYS[1], 'y')
            """
        let reply = try stage.call(
            1, ClientCommand("EVAL", script, "2", name(0), name(1), value(0)))
        let length = try stage.call(1, ClientCommand("STRLEN", name(1))).number
        try stage.expect(
            reply.number == 10_001 && length == 10_001,
            "the lengths are \(reply) and \(length ?? 0)")
        stage.pass(.seconds(1))
        stage.compareStates()
    }

    private static func fillStore(_ stage: Stage) throws(ScenarioError) {
        for list in 0..<10 {
            try stage.call(
                1, to: 1, ClientCommand(["RPUSH", "list:\(list)"] + (0..<15).map(value)))
        }
        _ = try prepare(stage)
        for node in stage.nodes { stage.simulation.nodes[node].storeFullUntil = .never }
        let errors = try fill(stage, 600..<900)
        stage.met("refusals", times: errors.count)
        try stage.expect(
            errors.allSatisfy { "\($0)".contains("MISCONF") }, "the errors are \(errors.prefix(1))")
        try expectValues(stage, 0..<600)
        try stage.expect(try stage.call(1, ClientCommand("DEL", name(0))).number == 1, "no DEL")
        // These writes add nothing and are accepted, but their values cannot leave memory again.
        let lists = (0..<10).map { "list:\($0)" }
        for list in lists { try stage.call(1, ClientCommand("LPOP", list)) }
        try stage.expect(try stage.call(1, ClientCommand(["DEL"] + lists)).number == 10, "wedged")
        for node in stage.nodes { stage.simulation.nodes[node].storeFullUntil = .zero }
        stage.pass(.seconds(2))
        try stage.expect(try fill(stage, 600..<900).isEmpty, "writes do not resume")
        try expectValues(stage, 1..<900)
    }

    private static func exceedStorage(_ stage: Stage) throws(ScenarioError) {
        let leader = try prepare(stage, count: 450)
        try stage.expect(try stage.info("evicted_keys", of: leader) == 0, "evicted too early")
        try stage.expect(try fill(stage, 450..<1200).isEmpty, "a write was refused")
        stage.met("evicted keys", times: Int(try stage.info("evicted_keys", of: leader)))
        let cold = try stage.info("cold_bytes", of: leader)
        try stage.expect((3_500_000...4_050_000).contains(cold), "\(cold) bytes are cold")
        stage.compareStates()
    }

    private static func mixSizes(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        var next = 0
        while try stage.info("used_memory_dataset", of: leader) < limit / 100 * 91 {
            let pairs = (next..<next + 200).flatMap { ["small:\($0)", "x"] }
            try stage.call(1, to: leader, ClientCommand(["MSET"] + pairs))
            next += 200
        }
        stage.pass(.seconds(1))
        let status = try stage.infoLine("storage_status", of: leader)
        try stage.require(status.contains("nothing-to-spill"), "the status is \(status)")
        try stage.expect(try fill(stage, 0..<50).isEmpty, "a write was refused")
        stage.met("spilled values", times: Int(try stage.info("storage_spills", of: leader)))
    }

    private static func damageStore(_ stage: Stage) throws(ScenarioError) {
        _ = try prepare(stage)
        for round in 0..<8 {
            let leader = try stage.waitForLeader()
            try stage.connect(1, to: stage.others(than: leader)[0])
            stage.simulation.nodes[leader].damagesNextLoad = true
            let life = stage.simulation.nodes[leader].life
            try expectValues(stage, round * 40..<round * 40 + 40)
            try stage.wait("the node to restart") { stage.simulation.nodes[leader].life > life }
            stage.met("rebuilt stores")
            stage.pass(.seconds(3))
        }
        stage.compareStates()
    }
}
