internal import Bytes
internal import RESP

@testable import Simulator

/// Automatic splits do not separate keys that are used together.
extension Scenario {
    static let affinityScenarios: [Scenario] = [
        Scenario(
            "affinity-queue",
            "a queue's keys stay together after idle time, an import, a power cut and a new node",
            options: growing, play: queueStaysWhole),
        Scenario(
            "affinity-kinds",
            "scripts, writes and waits keep their keys together, and the rest of the group is split off",
            options: { weighing(nodes: 7, groups: 4) }, play: splitPointsMove),
        Scenario(
            "affinity-fades",
            "rare multi-key commands prevent no split, and neither do frequent ones that have ended",
            options: { weighing(nodes: 4, groups: 1) }, play: affinityFades),
        Scenario(
            "affinity-ages",
            "a bulk load delays the split of an idle group by minutes, across a restart, but not for good",
            options: { weighing(nodes: 4, groups: 1) }, play: affinityAges),
        Scenario(
            "affinity-forced", "a group that is too large is split anyway, and the keys are named",
            options: { weighing(nodes: 3, groups: 1) }, play: sizeForcesSplit),
    ]

    private static func growing() -> SwarmOptions {
        var options = weighing(nodes: 3, groups: 1)
        options.spares = 1
        return options
    }

    private static func configure(_ stage: Stage, _ directives: String) {
        for node in stage.nodes where stage.simulation.nodes[node].isUp {
            stage.simulation.operate("CONFIG SET auto-split yes \(directives)", at: node)
        }
    }

    /// Sends the commands so many times in each of some seconds.
    private static func repeatedly(
        _ stage: Stage, _ commands: [ClientCommand], times: Int, seconds: Int = 1
    ) throws(ScenarioError) {
        for _ in 0..<seconds {
            stage.send(1, Array(repeatElement(commands, count: times).joined()))
            let error = try stage.awaitReplies(1).first(where: \.isError)
            try stage.expect(error == nil, "a command: \(error?.summary ?? "")")
            stage.pass(.seconds(1))
        }
    }

    private static func enqueue(_ set: String, _ list: String) -> [ClientCommand] {
        [
            ClientCommand("MULTI"), ClientCommand("SADD", set, "default"),
            ClientCommand("LPUSH", list, "j"), ClientCommand("EXEC"),
        ]
    }

    /// The texts of the notices in SKEIN.BALANCE.
    private static func notices(_ stage: Stage, at node: Int) throws(ScenarioError) -> [String] {
        guard case .array(let rows) = try stage.call(2, to: node, ClientCommand("SKEIN.BALANCE"))
        else { throw .broken("SKEIN.BALANCE has failed") }
        var texts: [String] = []
        for case .array(let fields) in rows where fields.contains(.bulk(Array("notice".utf8))) {
            for case .bulk(let bytes) in fields {
                texts.append(String(decoding: bytes, as: UTF8.self))
            }
        }
        return texts
    }

    private static func expectNotice(
        _ stage: Stage, _ reason: String, _ low: String, _ high: String
    )
        throws(ScenarioError)
    {
        for node in 1...3 {
            let texts = try notices(stage, at: node)
            try stage.expect(
                texts.contains(reason) && texts.contains("\(low) \(high)")
                    && texts.contains { $0.contains("hash tag") },
                "SKEIN.BALANCE of node \(node) says \(texts)")
        }
    }

    private static func queueStaysWhole(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 16)
        let (set, list) = ("{\(keys[0])}queues", "{\(keys[15])}queue")
        try stage.connect(1, to: 1)
        configure(stage, "split-share-size 7000")
        try stage.fill(keys, bytes: 1000)
        try repeatedly(stage, enqueue(set, list), times: 100, seconds: 3)
        stage.pass(.seconds(60))
        // Ten times as many commands as the queue had.
        try repeatedly(stage, keys.map { ClientCommand("PERSIST", $0) }, times: 200)
        for node in 1...3 { try stage.call(2, to: node, ClientCommand("BGSAVE")) }
        stage.pass(.seconds(5))
        for node in 1...3 { stage.kill(node, powerCut: true) }
        let loaded = stage.simulation.snapshotsLoaded
        for node in 1...3 { stage.start(node) }
        _ = try stage.waitForLeader()
        stage.pass(.seconds(1))
        stage.met("starts from a snapshot", times: stage.simulation.snapshotsLoaded - loaded)

        configure(stage, "split-share-size 7000")
        try stage.call(1, to: 1, ClientCommand("SKEIN.MEET", "10.0.0.4", "7000", "17000"))
        try stage.wait("node 4 to join") { stage.simulation.nodes[4].process?.isMember == true }
        stage.simulation.absent.remove(4)
        configure(stage, "split-share-size 7000")
        stage.pass(.seconds(8))
        try stage.expect(stage.placements.count == 1, "the queue was split: \(stage.placements)")
        try expectNotice(stage, "keys-used-together", set, list)
        stage.met("splits that were refused")
    }

    private static func splitPointsMove(_ stage: Stage) throws(ScenarioError) {
        // Eight for each group. In the first three groups, the first and the sixth are used together.
        let keys = stage.keys(inParts: 32)
        func pair(_ group: Int) -> [String] { [0, 5].map { "{\(keys[8 * group + $0])}k" } }
        let undeclared = "redis.call('GET', ARGV[1]) return redis.call('INCR', ARGV[2])"
        let commands = [
            ClientCommand(["EVAL", undeclared, "1", pair(0)[0]] + pair(0)),
            ClientCommand(["COPY"] + pair(1)), ClientCommand(["BRPOP"] + pair(2) + ["0.001"]),
        ]
        try stage.connect(1, to: 1)
        configure(stage, "split-share-size 0")
        try stage.fill(keys, bytes: 1000)
        for command in commands { try repeatedly(stage, [command], times: 100, seconds: 2) }
        configure(stage, "split-share-size 5000")
        try stage.wait("all groups to be split", within: .seconds(60)) {
            stage.placements.count == 8
        }
        stage.pass(.seconds(5))
        try stage.expect(stage.placements.count == 8, "other groups: \(stage.placements)")
        try repeatedly(stage, commands, times: 1)
        try stage.expect(
            try stage.info("cross_group_commands", of: 1) == 0, "a command spans groups")
        let texts = try notices(stage, at: 1)
        stage.met("groups that were kept whole", times: texts.count { $0 == "keys-used-together" })
    }

    private static func affinityFades(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 16)
        let both = ClientCommand("COPY", keys[0], keys[15])
        try stage.connect(1, to: 1)
        configure(stage, "split-share-size 0")
        try stage.fill(keys, bytes: 1000)
        try repeatedly(stage, [both], times: 100)
        configure(stage, "split-share-size 12000")
        stage.pass(.seconds(3))
        try expectNotice(stage, "keys-used-together", keys[0], keys[15])
        stage.met("splits that were refused")
        let mostlySingle = [both] + (0..<99).map { ClientCommand("PERSIST", keys[$0 % 16]) }
        try repeatedly(stage, mostlySingle, times: 8, seconds: 9)
        try stage.expect(stage.placements.count > 1, "no split: \(stage.placements)")
        try stage.awaitBalance()
        try stage.expect(stage.placements.count == 4, "no ring: \(stage.placements)")
        try stage.expect(try notices(stage, at: 1).isEmpty, "the notice has stayed")
    }

    private static func affinityAges(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 16)
        let load = ClientCommand(
            ["MSET"] + keys.flatMap { [$0, String(repeating: "v", count: 1000)] })
        try stage.connect(1, to: 1)
        configure(stage, "split-share-size 0")
        try stage.fill(keys, bytes: 1000)
        try repeatedly(stage, [load], times: 25, seconds: 3)
        configure(stage, "split-share-size 12000")
        stage.pass(.seconds(40))
        try stage.expect(stage.placements.count == 1, "split too early: \(stage.placements)")
        stage.met("splits that were refused")
        for node in stage.nodes { stage.kill(node, powerCut: true) }
        for node in stage.nodes { stage.start(node) }
        _ = try stage.waitForLeader()
        configure(stage, "split-share-size 12000")
        stage.pass(.seconds(10))
        try stage.expect(stage.placements.count == 1, "the restart has ended the protection")
        try stage.wait("the idle group to be split", within: .seconds(240)) {
            stage.placements.count > 1
        }
    }

    private static func sizeForcesSplit(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 16)
        let (set, list) = ("{\(keys[0])}queues", "{\(keys[15])}queue")
        try stage.connect(1, to: 1)
        configure(stage, "split-size 1gb")
        try stage.fill(keys, bytes: 2000)
        try repeatedly(stage, enqueue(set, list), times: 100, seconds: 2)
        configure(stage, "split-size 28000")
        try awaitGroup(stage, 2)
        stage.pass(.seconds(3))
        try expectNotice(stage, "keys-split-apart", set, list)
        let lines: [String] = stage.nodes.flatMap { stage.simulation.nodes[$0].lines }
        let warnings = lines.count {
            $0.contains("reason=size keys=\"\(set) \(list)\"")
        }
        stage.met("forced splits that were explained in the log", times: warnings)
    }
}
