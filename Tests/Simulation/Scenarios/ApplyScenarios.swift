internal import Bytes
internal import RESP

@testable import Simulator

/// The way of an entry from its proposal to the state of every replica.
extension Scenario {
    static let applyScenarios: [Scenario] = [
        Scenario(
            "unapplied-write-watch",
            "EXEC arrives while a write to its watched key is proposed but not applied: it is aborted",
            play: execBehindUnappliedWrite),
        Scenario(
            "suspended-write-watch",
            "EXEC arrives while the entry that writes its watched key is partly applied: it is aborted",
            options: withSlowCommands, play: execBehindSuspendedEntry),
        Scenario(
            "unapplied-write-script",
            "a script arrives while a write is proposed but not applied: it sees the write",
            play: scriptBehindUnappliedWrite),
        Scenario(
            "batched-appends",
            "a follower gets several entries in one turn: all of them reach its disk",
            play: batchedAppends),
        Scenario(
            "last-commit", "followers apply a write although no other entry follows it",
            play: lastCommit),
        Scenario(
            "random-pops", "SPOP takes the same members on every replica", play: randomPops),
    ]

    /// Client 1 sends `commands` to the leader while another client's `SET n 10` cannot commit. Returns the last reply.
    private static func callBehindUnappliedWrite(_ stage: Stage, _ commands: ClientCommand...)
        throws(ScenarioError) -> ParsedReply?
    {
        let leader = try stage.waitForLeader()
        try stage.connect(2, to: leader)
        for follower in stage.others(than: leader) { stash(.appends, to: follower, stage) }
        stage.send(2, ClientCommand("SET", "n", "10"))
        stage.pass(.milliseconds(10))
        stage.send(1, commands)
        stage.pass(.milliseconds(10))
        stage.met(
            "unapplied entries",
            times: stage.reading(leader).map { Int($0.lastIndex - $0.applied) } ?? 0)
        releaseStashes(stage)
        try stage.expect(try stage.awaitReplies(2) == [.simple("OK")], "SET has failed")
        return try stage.awaitReplies(1).last
    }

    private static func execBehindUnappliedWrite(_ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: try stage.waitForLeader(), ClientCommand("SET", "n", "1"))
        try stage.call(1, ClientCommand("WATCH", "n"))
        let reply = try callBehindUnappliedWrite(
            stage, ClientCommand("MULTI"), ClientCommand("SET", "n", "2"), ClientCommand("EXEC"))
        try stage.expect(reply == .null, "EXEC missed the write: \(reply?.summary ?? "")")
    }

    private static func execBehindSuspendedEntry(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try stage.call(1, to: leader, ClientCommand("SADD", "{n}all", "a", "b", "c"))
        try stage.call(1, ClientCommand("WATCH", "n"))
        try stage.connect(2, to: leader)
        // Both pipelines go into one entry. EXEC is proposed as soon as INCR, its first command, is applied.
        try stage.holdLoop(leader)
        stage.send(
            1, ClientCommand("INCR", "{n}first"), ClientCommand("MULTI"),
            ClientCommand("SET", "n", "2"), ClientCommand("EXEC"))
        stage.pass(.milliseconds(5))
        let slow = repeatElement(ClientCommand("SUNIONSTORE", "{n}copy", "{n}all"), count: 100)
        stage.send(2, slow + [ClientCommand("SET", "n", "10")])
        stage.pass(.milliseconds(5))
        stage.goOn(leader)
        try stage.wait("a suspended entry") { stage.reading(leader)?.isBetweenStates == true }
        stage.met("suspended entries")
        try stage.expect(try stage.awaitReplies(2).last == .simple("OK"), "SET has failed")
        let reply = try stage.awaitReplies(1).last
        // If EXEC came first, then SET has overwritten its value.
        let value = try stage.call(1, ClientCommand("GET", "n"))
        try stage.expect(value.string == "10", "EXEC missed the write: \(reply?.summary ?? "")")
    }

    private static func scriptBehindUnappliedWrite(_ stage: Stage) throws(ScenarioError) {
        let script = ClientCommand("EVAL", "return redis.call('INCR', KEYS[1])", "1", "n")
        try stage.call(1, to: try stage.waitForLeader(), script)
        let reply = try callBehindUnappliedWrite(stage, script)
        try stage.expect(
            reply == .integer(11), "the script missed the write: \(reply?.summary ?? "")")
    }

    private static func batchedAppends(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        func lastIndex() -> UInt64 { stage.reading(follower)?.lastIndex ?? 0 }
        try stage.connect(1, to: leader)
        for count in 1...8 {
            try stage.holdLoop(follower)
            let before = lastIndex()
            for _ in 0..<count { try stage.call(1, ClientCommand("INCR", "n")) }
            stage.pass(.milliseconds(5))
            stage.goOn(follower)
            try stage.wait("the follower to append") { lastIndex() > before }
            stage.met("turns with several entries", times: lastIndex() > before + 1 ? 1 : 0)
            stage.pass(.milliseconds(50))
        }
        let acknowledged = lastIndex()
        stage.kill(follower, powerCut: true)
        stage.start(follower)
        try stage.expect(lastIndex() >= acknowledged, "acknowledged entries are lost")
    }

    private static func lastCommit(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: try stage.waitForLeader())
        for _ in 0..<5 {
            try stage.call(1, ClientCommand("INCR", "n"))
            let commit = commits(stage)[0]
            try stage.wait("the followers to apply the last write", within: .milliseconds(200)) {
                stage.nodes.allSatisfy { stage.reading($0)?.applied ?? 0 >= commit }
            }
            stage.met("writes that no entry followed", times: commits(stage) == [commit] ? 1 : 0)
        }
    }

    private static func randomPops(_ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: 1, ClientCommand(["SADD", "set"] + (0..<200).map { "m\($0)" }))
        for _ in 0..<100 {
            let reply = try stage.call(1, ClientCommand("SPOP", "set"))
            stage.met("random choices", times: reply.isError ? 0 : 1)
        }
        stage.pass(.milliseconds(200))
        stage.compareStates()
    }
}
