internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// A reply that holds the only copy of a job reaches its client for as long as the client's node stays up.
extension Scenario {
    static let longReplyScenarios: [Scenario] = [
        Scenario(
            "long-reply-failover",
            "the leader dies with long replies on their way to a node without a replica",
            options: withPatientWorkerNode, play: loseLeaderWithReplies),
        Scenario(
            "long-reply-snapshot",
            "all replicas restart from snapshots before a long reply has reached its node",
            options: withPatientWorkerNode, play: restartWithReply),
        Scenario(
            "long-reply-regroup",
            "the group is split and merged before a long reply has reached its node",
            options: withPatientWorkerNode, play: regroupWithReply),
    ]

    private static func withPatientWorkerNode() -> SwarmOptions {
        var options = weighing(nodes: 4, groups: 1)
        options.requestTimeout = .seconds(30)
        return options
    }

    private static let job = String(repeating: "j", count: 100_000)
    private static let jobReply = ParsedReply.bulk(Array(job.utf8))
    private static let pop = ClientCommand("LPOP", "{q}jobs")

    /// Returns a node that has no replica, and will get none.
    private static func findWorkerNode(_ stage: Stage) throws(ScenarioError) -> Int {
        guard let node = stage.nodes.first(where: { stage.reading($0, 1) == nil }) else {
            throw .precondition("all nodes have the group")
        }
        try stage.drain(node)
        return node
    }

    /// Stores a job, and lets client 1 take it with `commands`. Their replies do not reach `origin`.
    private static func take(
        _ stage: Stage, through origin: Int, _ commands: [ClientCommand], isString: Bool = false
    ) throws(ScenarioError) {
        let key = isString ? "{q}job" : "{q}jobs"
        try stage.call(
            2, to: stage.others(than: origin)[0],
            ClientCommand(isString ? "SET" : "RPUSH", key, job))
        stash(.kinds([.reply, .waiterReply]), to: origin, stage)
        try stage.connect(1, to: origin)
        stage.send(1, commands)
        stage.pass(.milliseconds(100))
        let isTaken = try stage.call(2, ClientCommand("EXISTS", key)) == .integer(0)
        try stage.require(
            isTaken && stage.replies(1).count < commands.count, "no reply is on its way")
        stage.met("jobs that only a reply holds")
    }

    private static func expectJob(_ stage: Stage, at origin: Int) throws(ScenarioError) {
        for node in stage.others(than: origin) {
            stage.simulation.network.dropStash(from: node, to: origin)
        }
        var reply = try stage.awaitReplies(1).last
        if case .array(let parts)? = reply { reply = parts.last }
        try stage.expect(reply == jobReply, "the worker got \(reply?.errorText ?? "no job")")
    }

    private static func loseLeaderWithReplies(_ stage: Stage) throws(ScenarioError) {
        let origin = try findWorkerNode(stage)
        let (multi, exec) = (ClientCommand("MULTI"), ClientCommand("EXEC"))
        let ways: [(commands: [ClientCommand], isString: Bool)] = [
            ([pop], false),
            ([ClientCommand("BLPOP", "{q}jobs", "0")], false),
            ([ClientCommand("EVAL", "return redis.call('RPOP', KEYS[1])", "1", "{q}jobs")], false),
            ([multi, pop, exec], false),
            ([ClientCommand("GETDEL", "{q}job")], true),
            ([ClientCommand("SET", "{q}job", "", "GET", "PXAT", "1")], true),
        ]
        for (commands, isString) in ways {
            let leader = try stage.waitForLeader()
            try take(stage, through: origin, commands, isString: isString)
            stage.kill(leader)
            try expectJob(stage, at: origin)
            stage.start(leader)
            stage.pass(.seconds(1))
        }
    }

    private static func restartWithReply(_ stage: Stage) throws(ScenarioError) {
        let origin = try findWorkerNode(stage)
        try take(stage, through: origin, [pop])
        let holders = stage.others(than: origin)
        for node in holders { try stage.call(2, to: node, ClientCommand("SAVE")) }
        for node in holders { stage.kill(node) }
        for node in holders { stage.start(node) }
        try expectJob(stage, at: origin)
    }

    private static func regroupWithReply(_ stage: Stage) throws(ScenarioError) {
        let origin = try findWorkerNode(stage)
        try take(stage, through: origin, [pop])
        try stage.merge(1, try stage.halve(1))
        try expectJob(stage, at: origin)
    }
}
