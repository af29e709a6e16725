internal import Bytes
internal import Cluster
internal import RESP
internal import Settings

@testable import Simulator

/// A repair must not cost keys.
extension Scenario {
    static let repairScenarios: [Scenario] = [
        Scenario(
            "repair-evicts-nothing",
            "no node can take a dead node's group whole: it is split first, and no key is evicted",
            options: halfFullNodes, play: repairEvictsNothing),
        Scenario(
            "eviction-hold",
            "keys that do not fit are kept, whatever the policy, until the operator ends the hold",
            options: halfFullNodes, play: evictionHold),
    ]

    private static func halfFullNodes() -> SwarmOptions {
        var options = threeNodes()
        options.nodes = 6
        options.replicationFactor = 3
        options.groups = 2
        options.interposes = false
        options.splitSize = 12 << 20
        options.maxMemory = 8 << 20
        options.eviction = .allKeysRandom
        options.replaceAfterSeconds = 2
        options.segmentBytes = 1 << 20
        return options
    }

    private static func addEvictableKeys(_ count: Int, _ stage: Stage) throws(ScenarioError) {
        let value = String(repeating: "v", count: 8000)
        try stage.call(1, to: 1, ClientCommand("SKEIN.PIPELINE", "GROUP"))
        stage.send(
            1, (0..<count).map { ClientCommand("SET", "\(EvictableWorkload.prefix)\($0)", value) })
        _ = try stage.awaitReplies(1)
        stage.pass(.seconds(10))
    }

    private static func evictionHold(_ stage: Stage) throws(ScenarioError) {
        func configure(_ name: String, _ value: String) throws(ScenarioError) -> Int64 {
            try stage.call(1, to: 1, ClientCommand("CONFIG", "SET", name, value))
            stage.pass(.seconds(5))
            return try stage.call(1, ClientCommand("DBSIZE")).number ?? 0
        }
        _ = try configure("maxmemory-policy", "noeviction")
        try addEvictableKeys(2400, stage)
        let count = try configure("eviction-hold", "yes")
        if stage.simulation.nodes[1].process?.keyBytes ?? 0 > 7800 << 10 { stage.met("full nodes") }
        let held = try configure("maxmemory-policy", "allkeys-random")
        try stage.expect(held == count, "\(held) of \(count) keys are left during the hold")
        let resumed = try configure("eviction-hold", "no")
        try stage.expect(resumed < count, "eviction has not resumed")
    }

    private static func repairEvictsNothing(_ stage: Stage) throws(ScenarioError) {
        let count = 1000
        try addEvictableKeys(count, stage)
        if stage.simulation.nodes[6].process?.keyBytes ?? 0 > 4 << 20 {
            stage.met("nodes that are more than half full")
        }
        stage.kill(6)
        try stage.wait("the repair", within: .seconds(90)) {
            stage.simulation.map?.groups.allSatisfy { !$0.placement.names(6) } == true
        }
        stage.pass(.seconds(10))
        let size = try stage.call(1, ClientCommand("DBSIZE"))
        try stage.expect(size.number == Int64(count), "\(size.summary) of \(count) keys are left")
    }
}
