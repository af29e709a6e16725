internal import Bytes
internal import NodeCore
internal import RESP

@testable import Simulator

/// Short commands that allocate much (`AllocationBudget`).
extension Scenario {
    static let allocationScenarios: [Scenario] = [
        Scenario(
            "allocating-pipeline",
            "a pipeline of SETRANGE stops at maxmemory on all replicas, also when they replay it",
            options: smallMemory, play: allocatingPipeline),
        Scenario(
            "overwriting-pipeline",
            "a pipeline of COPY REPLACE frees the old values while it is applied",
            options: smallMemory, play: overwritingPipeline),
        Scenario(
            "larger-than-a-node",
            "commands that the smallest node has no memory for are refused, in any form",
            play: largerThanANode),
    ]

    /// Strings below 1 MiB are freed at once, and would never pile up.
    private static let valueBytes = 1_200_000

    private static func smallMemory() -> SwarmOptions {
        var options = threeNodes()
        options.maxMemory = 4 * valueBytes
        return options
    }

    private static func isOutOfMemory(_ reply: ParsedReply) -> Bool {
        guard case .error(let text) = reply else { return false }
        return text.split(separator: " ").contains("OOM")
    }

    private static func allocatingPipeline(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try stage.connect(1, to: stage.others(than: leader)[0])
        stage.send(1, (1...60).map { ClientCommand("SETRANGE", "big\($0)", "\(valueBytes)", "x") })
        let replies = try stage.awaitReplies(1)
        let admitted = replies.count { !$0.isError }
        stage.met("commands refused for memory", times: replies.count(where: isOutOfMemory))
        try stage.expect(
            (1...5).contains(admitted), "\(admitted) values of 60 were created, and 4 fit")
        for node in stage.nodes { stage.kill(node) }
        for node in stage.nodes { stage.start(node) }
        let keys = try stage.call(2, to: try stage.waitForLeader(), ClientCommand("DBSIZE"))
        try stage.expect(
            keys.number == Int64(admitted), "\(keys.summary) keys after a replay of \(admitted)")
        stage.compareStates()
    }

    private static func overwritingPipeline(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try stage.call(1, to: leader, ClientCommand("SETRANGE", "big", "\(valueBytes)", "x"))
        for node in stage.nodes { stage.simulation.nodes[node].process?.peakKeyBytes = 0 }
        stage.send(1, Array(repeating: ClientCommand("COPY", "big", "copy", "REPLACE"), count: 60))
        let replies = try stage.awaitReplies(1)
        stage.met("overwritten values", times: replies.count { $0.number == 1 })
        try stage.expect(
            !replies.contains(where: \.isError), "a copy that adds nothing was refused")
        let peak =
            stage.nodes.compactMap { stage.simulation.nodes[$0].process?.peakKeyBytes }.max() ?? 0
        try stage.require(peak >= 2 * valueBytes, "the keys were measured")
        try stage.expect(peak < 8 * valueBytes, "two values of \(valueBytes) bytes took \(peak)")
    }

    private static func largerThanANode(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        var facts = HostFacts()
        facts.memoryBytes = 24 << 20
        stage.simulation.nodes[stage.others(than: leader)[0]].process?.newFacts = facts
        stage.pass(.milliseconds(200))
        try stage.connect(1, to: leader)
        let large = ClientCommand("SETBIT", "big", "200000000", "1")
        for commands in [
            [large],
            [
                ClientCommand("MULTI"), ClientCommand("SET", "big", "1"), large,
                ClientCommand("EXEC"),
            ],
            [
                ClientCommand(
                    "EVAL", "redis.call('set', 'big', 1) redis.call('setbit', 'big', 2e8, 1)", "0")
            ],
        ] {
            stage.send(1, commands)
            let reply = try stage.awaitReplies(1).last ?? .null
            try stage.expect(isOutOfMemory(reply), "25 MB for a node of 24 got \(reply.summary)")
            stage.met("commands refused for memory")
        }
        let exists = try stage.call(1, ClientCommand("EXISTS", "big"))
        try stage.expect(exists.number == 0, "a refused command has taken effect in part")
    }
}
