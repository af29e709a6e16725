internal import Bytes
internal import RESP

@testable import Simulator

/// Replicas that apply entries more slowly than the others.
extension Scenario {
    static let backlogScenarios: [Scenario] = [
        Scenario(
            "backlog-slow-leader",
            "a follower's clients send more than the leader can apply: they wait, and reads stay quick",
            options: slowWrites, play: slowLeader),
        Scenario(
            "backlog-starved-leader",
            "the leader takes seconds for one round of writes: all nodes report it, and it hands over",
            options: slowWrites, play: starvedLeader),
        Scenario(
            "backlog-slow-follower",
            "a follower's apply falls behind: all nodes report it, it serves no old value, and it is not elected",
            options: slowWrites, play: slowFollower),
        Scenario(
            "backlog-everywhere",
            "one round of writes takes all nodes longer than request-timeout: the other nodes' clients wait, and get no error",
            options: slowWritesAndShortTimeout, play: slowNodes),
    ]

    private static let writers = 2...41

    /// Each turn takes 5 ms, and applies two slow commands.
    private static func slowWrites() -> SwarmOptions {
        var options = threeNodes()
        options.clients = writers.upperBound + 1
        options.slowCommands = 1
        options.turn = .milliseconds(5) ... .milliseconds(5)
        return options
    }

    private static func slowWritesAndShortTimeout() -> SwarmOptions {
        var options = slowWrites()
        options.requestTimeout = .seconds(3)
        return options
    }

    private static func connectWriters(to node: Int, _ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: node, ClientCommand("SADD", "{s}all", "a", "b"))
        for client in writers { try stage.connect(client, to: node) }
    }

    /// Has each writer repeat a slow command until `isDone`.
    private static func write(_ stage: Stage, for what: String, until isDone: () -> Bool)
        throws(ScenarioError)
    {
        var error: ParsedReply?
        try stage.wait(what, within: .seconds(20)) {
            for client in writers where stage.simulation.clients[client].state != .waiting {
                error = error ?? stage.replies(client).first(where: \.isError)
                stage.send(client, ClientCommand("SUNIONSTORE", "{s}copy", "{s}all"))
            }
            return error != nil || isDone()
        }
        try stage.expect(error == nil, "a write: \(error?.summary ?? "")")
    }

    private static func write(_ stage: Stage, for time: Interval) throws(ScenarioError) {
        let end = stage.simulation.now + time
        try write(stage, for: "the writes") { stage.simulation.now >= end }
    }

    /// Sends a command of client 1 while the writers continue.
    private static func callDuringWrites(_ command: ClientCommand, _ stage: Stage)
        throws(ScenarioError) -> ParsedReply?
    {
        stage.send(1, command)
        try write(stage, for: command.summary) { stage.simulation.clients[1].state != .waiting }
        return stage.replies(1).first
    }

    private static func awaitDegraded(_ stage: Stage) throws(ScenarioError) {
        for _ in 0..<40 {
            let health = try callDuringWrites(ClientCommand("SKEIN.HEALTH"), stage)
            if health?.string == "degraded" { return stage.met("reported backlogs") }
            try write(stage, for: .milliseconds(100))
        }
        throw .broken("the backlog does not show in SKEIN.HEALTH")
    }

    private static func slowLeader(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try connectWriters(to: stage.others(than: leader)[0], stage)
        stage.simulation.nodes[leader].loopSlowness = 4
        for _ in 0..<4 {
            try write(stage, for: .seconds(1))
            stage.met(
                "backlogs", times: stage.reading(leader).map { Int($0.lastIndex - $0.applied) } ?? 0
            )
            let start = stage.simulation.now
            let reply = try callDuringWrites(ClientCommand("SCARD", "{s}copy"), stage)
            let time = stage.simulation.now - start
            try stage.expect(
                reply == .integer(2) && time < .milliseconds(1200),
                "a read got \(reply?.summary ?? "") after \(time.milliseconds) ms")
        }
        try stage.expect(stage.leader() == leader, "the leader has given up")
        stage.simulation.nodes[leader].loopSlowness = 1
    }

    private static func starvedLeader(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try connectWriters(to: stage.others(than: leader)[0], stage)
        stage.simulation.nodes[leader].loopSlowness = 30
        try awaitDegraded(stage)
        try write(stage, for: "another leader") { stage.leader() ?? leader != leader }
        stage.simulation.nodes[leader].loopSlowness = 1
    }

    private static func slowNodes(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let followers = stage.others(than: leader)
        try connectWriters(to: followers[0], stage)
        for node in stage.nodes { stage.simulation.nodes[node].loopSlowness = 50 }
        var longest = Interval.seconds(0)
        for node in [leader, followers[1]] {
            try stage.connect(1, to: node)
            for command in [ClientCommand("SCARD", "{s}copy"), ClientCommand("SET", "n", "new")] {
                try write(stage, for: .seconds(1))
                let start = stage.simulation.now
                let reply = try callDuringWrites(command, stage)
                try stage.expect(
                    reply?.isError == false, "\(command.summary) got \(reply?.summary ?? "")")
                longest = max(longest, stage.simulation.now - start)
            }
        }
        stage.met("waits beyond the timeout", times: longest > .seconds(3) ? 1 : 0)
        for node in stage.nodes { stage.simulation.nodes[node].loopSlowness = 1 }
    }

    private static func slowFollower(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let (slow, other) = (stage.others(than: leader)[0], stage.others(than: leader)[1])
        try connectWriters(to: other, stage)
        stage.simulation.nodes[slow].loopSlowness = 8
        try awaitDegraded(stage)
        _ = try callDuringWrites(ClientCommand("SET", "n", "new"), stage)
        let value = try stage.call(1, to: slow, ClientCommand("GET", "n"))
        try stage.expect(value.string == "new", "the follower has served \(value.summary)")
        stage.kill(leader)
        try write(stage, for: "the other follower to lead") { stage.leader() == other }
        stage.simulation.nodes[slow].loopSlowness = 1
    }
}
