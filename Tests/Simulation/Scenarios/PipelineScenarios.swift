internal import Bytes
internal import NodeCore
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Pipelines keep Redis's order over several groups, and are slowed down instead of refused.
extension Scenario {
    static let pipelineScenarios: [Scenario] = [
        Scenario(
            "pipeline-order",
            "clients of all nodes pipeline commands for four groups, which split meanwhile",
            options: { ordered(groups: 4) }, play: pipelineOrder),
        Scenario(
            "pipeline-errors",
            "a command fails inside a batch: all others take effect once, and in order",
            options: { ordered(groups: 4) }, play: pipelineErrors),
        Scenario(
            "pipeline-backpressure",
            "a backlog lasts far longer than request-timeout, but moves: no command fails",
            options: slowQueue, play: pipelineBackpressure),
        Scenario(
            "full-queue-is-fair",
            "a node's own polls keep a queue full: a client is served all the same",
            options: polledQueue, play: fullQueueIsFair),
        Scenario(
            "flush-is-atomic", "no reader sees FLUSHALL or SWAPDB in only some of the groups",
            options: { ordered(groups: 4) }, play: flushIsAtomic),
    ]

    /// Strict order never has a client's commands in two groups at once, and so does not exercise the rules for that.
    static func inGroupOrder(_ base: @escaping @Sendable () -> SwarmOptions)
        -> @Sendable () -> SwarmOptions
    {
        {
            var options = base()
            options.directives["pipeline-order"] = "group"
            return options
        }
    }

    private static func ordered(groups: Int) -> SwarmOptions {
        var options = threeNodes()
        options.groups = groups
        options.workloads = [.order]
        options.client.pipelineMax = 12
        return options
    }

    private static func pipelineOrder(_ stage: Stage) throws(ScenarioError) {
        stage.releaseClients(1...4)
        for _ in 0..<4 {
            stage.pass(.seconds(1))
            stage.simulation.splitGroup()
        }
        for node in stage.nodes {
            stage.met("batches", times: Int(try stage.info("cross_group_pipelines", of: node)))
        }
    }

    /// Two clients increment the same counters in opposite directions. If both keep their order, they cross at most once.
    private static func pipelineErrors(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.connect(2, to: 2)
        try stage.call(1, ClientCommand("SET", "text", "x"))
        for round in 0..<20 {
            let increments = (0..<12).map { ClientCommand("INCR", "n:\(round):\($0)") }
            stage.send(1, increments + [ClientCommand("INCR", "text")])
            stage.pass(.microseconds(Int64(500 * round)))
            stage.send(2, increments.reversed() + [ClientCommand("INCR", "text")])
            let (first, second) = (try stage.awaitReplies(1), try stage.awaitReplies(2))
            for replies in [first, second] {
                try stage.expect(
                    replies.last == .error("ERR value is not an integer or out of range"),
                    "round \(round): \(replies.map(\.summary))")
            }
            let (up, down) = (first.compactMap(\.number), second.compactMap(\.number))
            try stage.expect(
                up.count == 12 && up == up.sorted()
                    && zip(up, down.reversed()).map(+) == up.map { _ in 3 },
                "round \(round): the clients got \(up) and \(down)")
        }
        // The ids of stream entries tell when the commands took effect. Each change of group must have waited.
        stage.simulation.network.options.delay = .milliseconds(5) ... .milliseconds(5)
        let additions = (0..<12).map { ClientCommand("XADD", "stream:\($0)", "*", "f", "v") }
        stage.send(1, additions + [ClientCommand("INCR", "text")])
        let times = try stage.awaitReplies(1).dropLast().map {
            Int(String(decoding: $0.bytes?.dropLast(2) ?? [], as: UTF8.self)) ?? 0
        }
        try stage.expect(
            times == times.sorted() && Set(times).count > 4, "the commands ran at \(times)")
        stage.met(
            "batches with an error", times: Int(try stage.info("cross_group_pipelines", of: 1)))
    }

    private static func flushIsAtomic(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 4)
        stage.pass(.seconds(1))
        for command in [ClientCommand("FLUSHALL"), ClientCommand("SWAPDB", "0", "1")] {
            try stage.separateLeaders()
            guard let late = stage.leader(of: 1) else { throw .precondition("no leader") }
            let origin = stage.others(than: late)[0]
            try stage.connect(1, to: origin)
            try stage.connect(2, to: late)
            try stage.fill(keys, bytes: 1)
            stage.simulation.network.stash(.kinds([.forward]), from: origin, to: late)
            stage.send(1, command)
            stage.pass(.milliseconds(100))
            stage.send(2, ClientCommand("EXISTS", keys[0], keys[1], keys[2], keys[3]))
            stage.pass(.milliseconds(100))
            stage.met(
                "late writes", times: stage.simulation.network.stashed(from: origin, to: late))
            stage.simulation.network.releaseStash(from: origin, to: late, now: stage.simulation.now)
            let count = try stage.awaitReplies(2).first?.number
            try stage.expect(count == 0 || count == 4, "\(count ?? -1) of 4 keys exist")
            try stage.expect(try stage.awaitReplies(1) == [.simple("OK")], "the command has failed")
        }
    }

    private static func polledQueue() -> SwarmOptions {
        var options = threeNodes()
        options.network.delay = .milliseconds(20) ... .milliseconds(20)
        options.trackingStaleness = .milliseconds(100)
        options.limits.queueBytes = 1
        return options
    }

    private static func fullQueueIsFair(_ stage: Stage) throws(ScenarioError) {
        let follower = try stage.waitForLeader() % 3 + 1
        // Tracking polls the leader more often than once per round trip.
        try stage.call(1, to: follower, ClientCommand("CLIENT", "TRACKING", "ON", "BCAST"))
        stage.pass(.seconds(1))
        for _ in 0..<10 {
            let reply = try stage.call(2, to: follower, ClientCommand("GET", "k"))
            try stage.expect(reply == .null, "GET got \(reply.summary)")
            stage.met("reads behind polls")
        }
    }

    private static func slowQueue() -> SwarmOptions {
        var options = threeNodes()
        options.requestTimeout = .milliseconds(500)
        options.turn = .milliseconds(20) ... .milliseconds(20)
        options.limits.queueBytes = 2 << 20
        // A hundred commands a second, so that both the queue and the wait for it outlast the timeout.
        options.limits.batchBytes = 2500
        options.limits.applyBytesPerTurn = 1
        return options
    }

    private static func pipelineBackpressure(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let value = String(repeating: "v", count: 1000)
        let start = stage.simulation.now
        for client in 1...4 { try stage.connect(client, to: leader) }
        for client in 1...4 {
            stage.send(client, (0..<400).map { ClientCommand("SET", "k\($0 % 10)", value) })
        }
        for client in 1...4 {
            let replies = try stage.awaitReplies(client, within: .seconds(50))
            try stage.expect(
                replies.count == 400 && replies.allSatisfy { $0.errorText == nil },
                "client \(client): \(replies.compactMap(\.errorText).first ?? "replies are missing")"
            )
        }
        if stage.simulation.now - start > .seconds(2) { stage.met("backlogs of four timeouts") }
    }
}
