internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Reads without a lease, as on virtual machines, whose clocks can stop.
extension Scenario {
    static let roundScenarios: [Scenario] = [
        Scenario(
            "paused-machine",
            "a leader's machine is paused with its clocks, and gets a GET before it hears of its successor",
            options: { virtualMachines(3) }, play: pausedMachine),
        Scenario(
            "paused-machine-expiry",
            "a machine that was paused with its clocks soon leads a group: a new key must live as long as it was told to",
            options: { virtualMachines(3) }, play: pausedMachineExpiry),
        Scenario(
            "confirmed-read", "the reads of one of two followers need no round",
            options: { virtualMachines(3) }, play: confirmedRead),
        Scenario(
            "confirmed-read-minority",
            "a deposed leader and one of four followers do not confirm each other's reads",
            options: { virtualMachines(5) }, play: confirmedReadInMinority),
        Scenario(
            "round-fallback",
            "rounds go to one of two followers, and to the other one soon after the first has frozen",
            options: { virtualMachines(3) }, play: roundFallback),
        Scenario(
            "round-stays-open",
            "a write is sent while reads gather behind two rounds: its reply confirms none of these reads",
            options: quickTurns, play: roundStaysOpen),
    ]

    private static func virtualMachines(_ count: Int) -> SwarmOptions {
        var options = threeNodes()
        options.nodes = count
        options.virtualMachines = Array(1...count)
        return options
    }

    private static func quickTurns() -> SwarmOptions {
        var options = virtualMachines(3)
        options.turn = .microseconds(5) ... .microseconds(5)
        return options
    }

    private static let get = ClientCommand("GET", "x")

    /// Clients 1 and 2 connect to a node. On a follower, the first one's reads are forwarded, and the second one's need a read index.
    private static func connectReaders(to node: Int, _ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: node)
        try stage.call(2, to: node, ClientCommand("READONLY"))
    }

    private static func pausedMachine(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try readAfterPause(of: [leader], through: leader, stage)
    }

    private static func confirmedReadInMinority(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        try readAfterPause(of: [leader, follower], through: follower, stage)
    }

    /// Pauses some machines, the first of which leads, while the others overwrite a key. They resume without contact to the others.
    private static func readAfterPause(of paused: [Int], through node: Int, _ stage: Stage)
        throws(ScenarioError)
    {
        try connectReaders(to: node, stage)
        try stage.call(1, ClientCommand("SET", "x", "old"))
        stage.pass(.milliseconds(200))
        let rest = stage.nodes.filter { !paused.contains($0) }
        let cuts = paused.flatMap { one in rest.flatMap { [(one, $0), ($0, one)] } }
        for (from, to) in cuts { stage.block(from: from, to: to) }
        for machine in paused { stage.simulation.pauseMachine(machine, for: .seconds(3600)) }
        let successor = try stage.waitForLeader(except: paused[0])
        let reply = try stage.call(3, to: successor, ClientCommand("SET", "x", "new"))
        try stage.expect(reply == .simple("OK"), "SET: \(reply.summary)")

        for client in 1...2 { stage.send(client, get) }
        for machine in paused { stage.thaw(machine) }
        stage.pass(.milliseconds(50))
        let early = stage.replies(1) + stage.replies(2)
        try stage.expect(early.isEmpty, "a stale read: \(early.map(\.summary))")
        try stage.require(
            stage.reading(paused[0])?.isLeader == true, "the old leader has stepped down")
        stage.met("reads that a deposed leader got", times: 2)
        for (from, to) in cuts { stage.unblock(from: from, to: to) }
        for client in 1...2 {
            let replies = try stage.awaitReplies(client)
            try stage.expect(replies == [.bulk(Array("new".utf8))], "\(replies.map(\.summary))")
        }
    }

    private static func pausedMachineExpiry(_ stage: Stage) throws(ScenarioError) {
        for round in 1...3 {
            let leader = try stage.waitForLeader()
            guard
                let paused = stage.others(than: leader).first(where: { $0 != stage.leader(of: 0) })
            else { throw .broken("no node that leads nothing") }
            stage.simulation.pauseMachine(paused, for: .seconds(20))
            stage.pass(.milliseconds(20_200))
            stage.simulation.operate("SKEIN.TRANSFER 1 \(paused)", at: leader)
            try stage.wait("the transfer") { stage.leader() == paused }
            stage.met("leaders whose clocks had stopped")
            try stage.call(1, to: paused, ClientCommand("SET", "lock\(round)", "x", "PX", "5000"))
            stage.pass(.seconds(4))
            let exists = try stage.call(1, ClientCommand("EXISTS", "lock\(round)"))
            try stage.expect(exists == .integer(1), "the key has expired early")
            stage.simulation.nodes[paused].clock.healWall()
        }
    }

    private static func confirmedRead(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let followers = stage.others(than: leader)
        try connectReaders(to: followers[0], stage)
        try stage.call(3, to: leader, ClientCommand("SET", "x", "1"))
        stage.pass(.milliseconds(50))
        for follower in followers {
            stage.simulation.network.stash(.kinds([.raft]), from: follower, to: leader)
        }
        let value = ParsedReply.bulk(Array("1".utf8))
        for client in 1...2 {
            let reply = try stage.call(client, get, within: .milliseconds(20))
            try stage.expect(reply == value, "GET: \(reply.summary)")
        }
        // Nor do they wait for the round of the leader's own client.
        stage.send(3, get)
        stage.pass(.milliseconds(10))
        try stage.expect(
            try stage.call(1, get, within: .milliseconds(20)) == value, "the second GET has failed")
        try stage.expect(stage.replies(3).isEmpty, "another client's read counted as a round")
        stage.met("reads without a round", times: 3)
        for follower in followers {
            stage.simulation.network.releaseStash(
                from: follower, to: leader, now: stage.simulation.now)
        }
        try stage.expect(try stage.awaitReplies(3) == [value], "the leader's GET has failed")
    }

    private static func roundStaysOpen(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let followers = stage.others(than: leader)
        for client in 1...4 { try stage.call(client, to: leader, get) }
        stage.pass(.milliseconds(20))
        for follower in followers {
            stage.simulation.network.stash(.appends, from: leader, to: follower)
        }
        func appends() -> Int {
            followers.map { stage.simulation.network.stashed(from: leader, to: $0) }.max() ?? 0
        }
        for client in 1...2 {
            stage.send(client, get)
            try stage.wait("a round") { appends() >= client }
        }
        stage.send(3, get)
        stage.pass(.microseconds(500))
        try stage.expect(appends() == 2, "a round was sent while reads could still join it")
        stage.met("reads behind two rounds")
        stage.send(4, ClientCommand("SET", "y", "1"))
        try stage.wait("the write's append") { appends() >= 3 }
        // A follower that gets all appends at once replies with the round of the last.
        for follower in followers {
            stage.simulation.network.releaseStash(
                from: leader, to: follower, now: stage.simulation.now)
        }
        for client in 1...3 {
            try stage.expect(try stage.awaitReplies(client) == [.null], "a GET has failed")
        }
        try stage.expect(try stage.awaitReplies(4) == [.simple("OK")], "the SET has failed")
    }

    private static func roundFallback(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let followers = stage.others(than: leader)
        try stage.call(1, to: leader, get)
        stage.pass(.milliseconds(20))
        for follower in followers {
            stage.simulation.network.stash(.appends, from: leader, to: follower)
        }
        func asked() -> [Int] {
            followers.filter { stage.simulation.network.stashed(from: leader, to: $0) > 0 }
        }
        stage.send(1, get)
        try stage.wait("a round") { !asked().isEmpty }
        stage.pass(.microseconds(500))
        try stage.expect(asked().count == 1, "a round went to more followers than it needs")
        stage.freeze(asked()[0])
        stage.met("rounds for a frozen follower")
        for follower in followers {
            stage.simulation.network.releaseStash(
                from: leader, to: follower, now: stage.simulation.now)
        }
        let replies = try stage.awaitReplies(1, within: .milliseconds(10))
        try stage.expect(replies == [.null], "GET: \(replies.map(\.summary))")
        for follower in followers { stage.thaw(follower) }
    }
}
