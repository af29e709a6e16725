internal import Bytes
internal import NodeCore
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Commands and answers that are sent in fragments between an origin
/// and the leader. Reassembly must never mix two replies, must
/// continue as long as fragments arrive, and must end when they stop.
extension Scenario {
    static let largeReplyScenarios: [Scenario] = [
        Scenario(
            "two-replies",
            "fragments of two leaders' different answers to one large read arrive",
            play: twoReplies),
        Scenario(
            "slow-answer",
            "a large answer takes seconds to arrive and is not requested again",
            play: slowReply),
        Scenario(
            "slow-read", "a read that keeps the leader busy for seconds is retransmitted only once",
            play: slowRead),
        Scenario(
            "given-up-pieces",
            "the leader discards a half-received command: the origin resends all of it",
            play: givenUpPieces),
        Scenario(
            "lost-long-answer",
            "a long answer is lost: the next read of the pipeline must not have an older one",
            play: lostLongReply),
        Scenario(
            "many-large-commands",
            "clients send more in fragments than the leader takes uncommitted: they only wait",
            options: { fragmenting(clients: 300, uncommittedBytes: 200_000) },
            play: largeCommandsAtOnce),
        Scenario(
            "narrow-fragment-window",
            "the leader takes one uncommitted entry: no fragment waits for a retransmission",
            options: { fragmenting(clients: 1, uncommittedBytes: 1) }, play: largeCommandsAtOnce),
    ]

    private static func fragmenting(clients: Int, uncommittedBytes: Int) -> SwarmOptions {
        var options = threeNodes()
        options.clients = 1 + clients
        options.limits.inlineCommandBytes = 500
        options.limits.fragmentBytes = 500
        options.limits.uncommittedBytes = uncommittedBytes
        return options
    }

    private static func largeCommandsAtOnce(_ stage: Stage) throws(ScenarioError) {
        let options = stage.simulation.options
        let leader = try stage.waitForLeader()
        let clients = 1..<options.clients
        let value = String(repeating: "v", count: 4000)
        try stage.require(
            clients.count * value.count > options.limits.uncommittedBytes, "the commands do not fit"
        )
        for origin in [leader, stage.others(than: leader)[0]] {
            for client in clients { try stage.connect(client, to: origin) }
            let before = stage.reading(leader)?.lastIndex ?? 0
            for client in clients { stage.send(client, ClientCommand("SET", "large", value)) }
            // Less than the retransmission timeout.
            try stage.wait("the replies through n\(origin)", within: .seconds(2)) {
                clients.allSatisfy { stage.replies($0) == [.simple("OK")] }
            }
            let entries = Int((stage.reading(leader)?.lastIndex ?? 0) - before)
            // Each command has nine fragments and a reference.
            try stage.expect(entries <= clients.count * 10 + 5, "duplicates: \(entries) entries")
            stage.met("commands in fragments", times: entries / 9)
        }
    }

    private static let valueBytes = 200_000

    private static func value(_ letter: Character) -> String {
        String(repeating: letter, count: valueBytes)
    }

    /// Node C reads through leader A, but only the first fragment of the reply arrives. B becomes
    /// leader, and a new value is written through it; again only the first fragment of B's reply
    /// arrives. Then the rest of A's reply arrives, and then the rest of B's.
    private static func twoReplies(_ stage: Stage) throws(ScenarioError) {
        var met = 0
        for round in 1...12 where met < 3 {
            let first = try stage.waitForLeader()
            let origin = stage.others(than: first)[round % 2]
            guard let other = stage.others(than: first).first(where: { $0 != origin }) else {
                throw .broken("three nodes were wanted")
            }
            let key = "whole:\(round)"
            let network = { stage.simulation.network }
            try stage.call(2, to: origin, ClientCommand("SET", key, value("a")))
            try stage.connect(1, to: origin)
            for leader in [first, other] {
                stage.simulation.network.stash(.kinds([.readReply]), from: leader, to: origin)
            }
            stage.simulation.network.stash(
                .kinds([.forwardRead, .confirmedRead]), from: origin, to: other)
            stage.send(1, ClientCommand("GET", key))
            try stage.wait("the first leader's answer") {
                network().stashed(from: first, to: origin) >= 4
            }
            stage.simulation.network.releaseStash(
                from: first, to: origin, first: 1, now: stage.simulation.now)
            stage.pass(.milliseconds(5))
            stage.freeze(first)
            if try stage.waitForLeader(except: first) == other {
                try stage.call(2, to: other, ClientCommand("SET", key, value("b")))
                stage.simulation.network.releaseStash(
                    from: origin, to: other, now: stage.simulation.now)
                try stage.wait("the second leader's answer") {
                    network().stashed(from: other, to: origin) >= 4
                }
                stage.simulation.network.releaseStash(
                    from: other, to: origin, first: 1, now: stage.simulation.now)
                stage.pass(.milliseconds(5))
                met += 1
                stage.met("answers of two leaders in pieces")
            } else {
                stage.simulation.network.dropStash(from: origin, to: other)
            }
            for leader in [first, other] {
                stage.simulation.network.releaseStash(
                    from: leader, to: origin, now: stage.simulation.now)
                stage.pass(.milliseconds(5))
            }
            let replies = try stage.awaitReplies(1)
            try stage.expect(
                replies == [.bulk(Array(value("a").utf8))]
                    || replies == [.bulk(Array(value("b").utf8))],
                "round \(round): a value that nobody wrote was read: \(replies.map(\.summary))")
            stage.thaw(first)
            stage.pass(.seconds(1))
        }
    }

    /// The fragments of a reply arrive 400 ms apart, so in
    /// total it takes longer than the timeout for a reply.
    private static func slowReply(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let origin = stage.others(than: leader)[0]
        try stage.call(2, to: origin, ClientCommand("SET", "slow", value("s") + value("t")))
        let before = try stage.info("routes_restarted", of: origin)
        try stage.connect(1, to: origin)
        let network = { stage.simulation.network }
        stage.simulation.network.stash(.kinds([.readReply]), from: leader, to: origin)
        stage.send(1, ClientCommand("GET", "slow"))
        try stage.wait("the answer") { network().stashed(from: leader, to: origin) >= 4 }
        for _ in 1...7 where stage.replies(1).isEmpty {
            stage.pass(.milliseconds(400))
            stage.simulation.network.releaseStash(
                from: leader, to: origin, first: 1, now: stage.simulation.now)
            stage.met("pieces that came late")
        }
        stage.pass(.milliseconds(50))
        try stage.expect(
            stage.replies(1) == [.bulk(Array((value("s") + value("t")).utf8))],
            "the answer is not there: \(stage.replies(1).map(\.summary))")
        stage.simulation.network.releaseStash(
            from: leader, to: origin, now: stage.simulation.now)
        let after = try stage.info("routes_restarted", of: origin)
        try stage.expect(
            after == before, "it was asked for again \(after - before) times")
    }

    private static func slowRead(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let origin = stage.others(than: leader)[0]
        try stage.call(1, to: origin, ClientCommand("SET", "slow", value("s")))
        let before = try stage.info("routes_restarted", of: origin)
        stage.simulation.stallLoop(of: leader, for: .seconds(3))
        let reply = try stage.call(1, ClientCommand("GET", "slow"), within: .seconds(4))
        try stage.expect(reply == .bulk(Array(value("s").utf8)), "the reply is \(reply.summary)")
        let copies = try stage.info("routes_restarted", of: origin) - before
        stage.met("retransmissions", times: Int(copies))
        try stage.expect(copies == 1, "the read was retransmitted \(copies) times")
    }

    /// Between two fragments the leader's clock jumps ahead
    /// by more than the time for which fragments are kept.
    private static func givenUpPieces(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let origin = stage.others(than: leader)[0]
        try stage.connect(1, to: origin)
        let network = { stage.simulation.network }
        stage.simulation.network.stash(.kinds([.fragment]), from: origin, to: leader)
        stage.send(1, ClientCommand("SET", "pieces", value("p")))
        try stage.wait("pieces") { network().stashed(from: origin, to: leader) >= 3 }
        stage.simulation.network.releaseStash(
            from: origin, to: leader, first: 1, now: stage.simulation.now)
        // Let the write be applied, and the origin hear of it.
        stage.pass(.milliseconds(100))
        stage.simulation.nodes[leader].clock.jumpWall(milliseconds: 61_000)
        stage.met("pieces that came too late", times: network().stashed(from: origin, to: leader))
        stage.simulation.network.releaseStash(
            from: origin, to: leader, now: stage.simulation.now)
        let replies = try stage.awaitReplies(1, within: .seconds(7))
        try stage.expect(
            replies == [.simple("OK")], "the client was answered \(replies.map(\.summary))")
        let before = try stage.info("routes_restarted", of: origin)
        stage.pass(.seconds(4))
        let after = try stage.info("routes_restarted", of: origin)
        try stage.expect(after == before, "the commands were sent again \(after - before) times")
        try stage.expect(
            try stage.call(2, to: leader, ClientCommand("STRLEN", "pieces"))
                == .integer(Int64(valueBytes)), "the command was not executed")
    }

    /// A follower's client reads a long value and a short one. The first reply frame arrives, the
    /// others are lost, and both values change before the follower asks again.
    private static func lostLongReply(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let origin = stage.others(than: leader)[0]
        func set(_ letter: Character) throws(ScenarioError) {
            try stage.call(
                2, to: leader,
                ClientCommand("MSET", "{k}long", value(letter), "{k}short", String(letter)))
        }
        try set("a")
        try stage.connect(1, to: origin)
        let reads = [ClientCommand("GET", "{k}long"), ClientCommand("GET", "{k}short")]
        stage.send(1, reads)
        // Soon enough that neither was asked for twice.
        try stage.expect(
            try stage.awaitReplies(1, within: .milliseconds(500)).count == 2, "two answers")
        let network = { stage.simulation.network }
        stage.simulation.network.stash(.kinds([.readReply]), from: leader, to: origin)
        stage.send(1, reads)
        try stage.wait("the answers") { network().stashed(from: leader, to: origin) >= 4 }
        stage.simulation.network.releaseStash(
            from: leader, to: origin, first: 1, now: stage.simulation.now)
        stage.pass(.milliseconds(5))
        try set("b")
        stage.simulation.network.dropStash(from: leader, to: origin)
        stage.met("answers that were lost")
        let replies = try stage.awaitReplies(1, within: .seconds(20))
        try stage.expect(
            replies == [.bulk(Array(value("b").utf8)), .bulk(Array("b".utf8))],
            "the client was answered \(replies.map(\.summary))")
    }
}
