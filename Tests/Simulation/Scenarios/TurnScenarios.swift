internal import Bytes
internal import DequeModule
internal import NodeCore
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Events that reach a leader in the same turn: S2 of the list.
extension Scenario {
    static let turnScenarios: [Scenario] = [
        Scenario(
            "confirmed-then-deposed",
            "one turn delivers the answer that confirms a read, then the next leader's message",
            options: { threeNodes(lease: false) },
            play: { (stage) throws(ScenarioError) in try inOneTurn(stage, confirmedFirst: true) }),
        Scenario(
            "deposed-then-confirmed",
            "one turn delivers the next leader's message, then the answer that confirms a read",
            options: { threeNodes(lease: false) },
            play: { (stage) throws(ScenarioError) in try inOneTurn(stage, confirmedFirst: false) }),
        Scenario(
            "link-opened-then-closed",
            "a link opens and closes while a loop is stalled: one turn delivers both, and no link stays",
            play: linkOpenedThenClosed),
        Scenario(
            "administration-ends-turn",
            "a command that changes the membership is the last thing that a turn does",
            options: {
                var options = threeNodes()
                options.limits.sessionBytesPerTurn = 100
                return options
            }, play: administerLast),
    ]

    /// The pipeline is longer than a session's share of a turn, so it is resumed at every opportunity, also the last one.
    private static func administerLast(_ stage: Stage) throws(ScenarioError) {
        guard let leader = stage.leader(of: 0) else { throw .precondition("there is no leader") }
        try stage.connect(1, to: leader)
        // Only the commands that `Dispatcher` ends by itself count towards the share.
        let filler = ClientCommand("UNKNOWN", String(repeating: "x", count: 200))
        stage.send(
            1,
            (1...50).flatMap {
                [
                    filler,
                    ClientCommand("CONFIG", "SET", "replication-factor", $0 % 2 == 1 ? "5" : "3"),
                ]
            })
        stage.met("changes", times: try stage.awaitReplies(1).count { $0 == .simple("OK") })
    }

    private static func linkOpenedThenClosed(_ stage: Stage) throws(ScenarioError) {
        guard let process = stage.simulation.nodes[3].process else { throw .broken("no node 3") }
        func opened() -> Int? {
            for case .linkOpened(let connection, _) in process.inbox { return connection }
            return nil
        }
        stage.kill(1)
        try stage.wait("node 3 to lose its link") { process.peerVersions.count == 1 }
        try stage.holdLoop(3)
        stage.start(1)
        try stage.wait("node 1 to dial node 3") { opened() != nil }
        let link = opened()
        stage.kill(1)
        try stage.wait("the end of the link to reach the stalled node") {
            process.inbox.contains {
                if case .linkClosed(let connection) = $0 { connection == link } else { false }
            }
        }
        stage.met(
            "links that closed before their node saw them open", times: opened() == link ? 1 : 0)
        stage.goOn(3)
        stage.pass(.milliseconds(100))
        try stage.expect(process.peerVersions.count == 1, "node 3 is linked with a dead node")
        stage.start(1)
        try stage.wait("node 3 to be linked with both peers") { process.peerVersions.count == 2 }
    }

    /// The followers acknowledge a read round, but the replies are stashed. Then the leader's loop is
    /// blocked. It does not notice that it is isolated, that another node is elected and writes,
    /// and that the links are restored. When it continues, one turn delivers everything: reads that
    /// began after the write, the replies to the round, and the new leader's entries.
    private static func inOneTurn(
        _ stage: Stage, confirmedFirst: Bool
    ) throws(ScenarioError) {
        let simulation = stage.simulation
        try oneReplyConfirms(stage)
        for round in 1...8 {
            let old = try stage.waitForLeader()
            for client in [1, 3, 4] { try stage.connect(client, to: old) }
            let responses = try readInVain(stage, "\(round)", at: old)
            guard let before = stage.reading(old) else { throw .broken("no reading") }
            try stage.holdLoop(old)
            stage.isolate(old)
            let new = try stage.waitForLeader(except: old)
            let other = 6 - old - new
            let wrote = try stage.call(2, to: new, ClientCommand("SET", "x", "new\(round)"))
            try stage.expect(wrote == .simple("OK"), "SET on the new leader: \(wrote.summary)")
            stage.rejoin(old)
            // Pings are answered again, so the quorum check is not what deposes the leader.
            stage.pass(.milliseconds(200))
            try stage.require(
                simulation.network.stashed(from: new, to: old) > responses[new, default: 0],
                "the new leader has sent nothing")

            stage.send(3, ClientCommand("GET", "x"))
            stage.pass(.milliseconds(2))
            simulation.network.dropStash(from: new, to: old, first: responses[new, default: 0])
            for from in confirmedFirst ? [other, new] : [new, other] {
                let arrived = bytesInInbox(stage, of: old, from: from)
                simulation.network.releaseStash(
                    from: from, to: old, first: from == other ? responses[other] : nil,
                    now: simulation.now)
                stage.pass(.milliseconds(5))
                try stage.require(
                    bytesInInbox(stage, of: old, from: from) > arrived,
                    "nothing came from node \(from)")
            }
            stage.send(4, ClientCommand("GET", "x"))
            stage.pass(.milliseconds(2))
            try playTurn(stage, of: old)
            guard let after = stage.reading(old) else { throw .broken("no reading") }
            try stage.require(
                before.isLeader && after.term > before.term && !after.isLeader,
                "round \(round): it was not deposed in that turn")
            stage.met("reads confirmed and deposed in one turn")

            // The first read began before the write, the others after it.
            let stale: ParsedReply = .bulk(Array("old\(round)".utf8))
            let fresh: ParsedReply = .bulk(Array("new\(round)".utf8))
            for client in [1, 3, 4] {
                let replies = try stage.awaitReplies(client)
                try stage.expect(
                    replies == [fresh] || client == 1 && confirmedFirst && replies == [stale],
                    "round \(round): client \(client) read \(replies.map(\.summary))")
            }
            for from in [other, new] {
                simulation.network.releaseStash(from: from, to: old, now: simulation.now)
            }
            stage.pass(.seconds(1))
        }
    }

    /// Writes a value and starts to read it; the followers' replies to the read round are stashed.
    /// - Returns: the number of stashed answers from each follower.
    private static func readInVain(
        _ stage: Stage, _ value: String, at leader: Int
    ) throws(ScenarioError) -> [Int: Int] {
        let network = { stage.simulation.network }
        let wrote = try stage.call(1, ClientCommand("SET", "x", "old" + value))
        try stage.expect(wrote == .simple("OK"), "SET: \(wrote.summary)")
        stage.pass(.milliseconds(200))
        let others = stage.others(than: leader)
        for other in others {
            stage.simulation.network.stash(.kinds([.raft]), from: other, to: leader)
        }
        stage.send(1, ClientCommand("GET", "x"))
        try stage.wait("the answers to the round") {
            others.allSatisfy { network().stashed(from: $0, to: leader) > 0 }
        }
        var replies: [Int: Int] = [:]
        for other in others { replies[other] = network().stashed(from: other, to: leader) }
        return replies
    }

    /// A control experiment without a new leader: one follower's reply, delivered in one turn,
    /// confirms the read. So the reply would confirm it in the real rounds, too.
    private static func oneReplyConfirms(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let others = stage.others(than: leader)
        try stage.connect(1, to: leader)
        let replies = try readInVain(stage, "0", at: leader)
        try stage.holdLoop(leader)
        stage.simulation.network.releaseStash(
            from: others[0], to: leader, first: replies[others[0]], now: stage.simulation.now)
        stage.pass(.milliseconds(5))
        try stage.require(stage.replies(1).isEmpty, "it was answered without an answer")
        try playTurn(stage, of: leader)
        stage.pass(.milliseconds(1))
        try stage.require(
            stage.replies(1) == [.bulk(Array("old0".utf8))],
            "one answer does not confirm the read: \(stage.replies(1).map(\.summary))")
        for other in others {
            stage.simulation.network.releaseStash(
                from: other, to: leader, now: stage.simulation.now)
        }
        stage.pass(.milliseconds(200))
    }

    /// Unblocks a node's loop and plays the one turn that handles everything queued.
    private static func playTurn(_ stage: Stage, of node: Int) throws(ScenarioError) {
        guard let process = stage.simulation.nodes[node].process else { throw .broken("it died") }
        let turns = process.turns
        stage.goOn(node)
        try stage.wait("a turn of node \(node)") { process.turns > turns }
        try stage.require(process.turns == turns + 1, "there was more than one turn")
    }

    /// How many bytes from a peer wait for the node's next turn.
    private static func bytesInInbox(_ stage: Stage, of node: Int, from peer: Int) -> Int {
        guard let process = stage.simulation.nodes[node].process else { return 0 }
        return process.inbox.reduce(0) { (sum, inbound) in
            guard case .linkBytes(let number, let bytes) = inbound,
                stage.simulation.network.connection(number)?.sides.contains(.node(peer)) == true
            else { return sum }
            return sum + bytes.count
        }
    }
}
