internal import Bytes
internal import RESP

@testable import Simulator

/// Blocking commands: every element finds the client that waits for it, and only one.
extension Scenario {
    static let blockingScenarios: [Scenario] = [
        Scenario(
            "waiter-behind-push",
            "a client begins to wait while the push is in the log, which therefore does not name the client",
            play: waiterBehindPush),
        Scenario(
            "waiter-named-twice",
            "several pushes are in the log before the first waiter is served: each element has its own client",
            play: waiterNamedTwice),
        Scenario(
            "waiters-leader-dies",
            "the leader dies between a push and the answers: the next leader serves the same clients",
            play: waitersLeaderDies),
        Scenario(
            "waiters-silent-node",
            "a follower freezes with its links open: its clients get no elements until it returns",
            play: waitersSilentNode),
        Scenario(
            "waiters-just-frozen",
            "jobs are pushed right after a follower or only its loop has frozen, and then it dies: none is lost",
            play: waitersJustFrozen),
        Scenario(
            "waiters-keep-order",
            "clients of the leader wait behind clients of other nodes, whose offers take a round trip",
            play: waitersKeepOrder),
    ]

    private static func element(_ reply: ParsedReply?) -> Int64? {
        guard case .array(let items)? = reply, items.count == 2 else { return nil }
        return items[1].number
    }

    /// The push and the wait are sent to two nodes at every distance from each other.
    private static func waiterBehindPush(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let others = stage.others(than: leader)
        try stage.connect(1, to: others[0])
        try stage.connect(2, to: others[1])
        for round in 0..<60 {
            stage.send(1, ClientCommand("RPUSH", "k", "\(round)"))
            stage.pass(.microseconds(Int64(100 * round)))
            stage.send(2, ClientCommand("BLPOP", "k", "0"))
            let isInProgress = stage.simulation.clients[1].state == .waiting
            let reply = try stage.awaitReplies(2, within: .seconds(2)).first
            try stage.expect(
                element(reply) == Int64(round), "round \(round): \(reply?.summary ?? "-")")
            _ = try stage.awaitReplies(1)
            if isInProgress { stage.met("waits that began while a push was in progress") }
        }
    }

    private static func waiterNamedTwice(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let others = stage.others(than: leader)
        for client in 1...4 { try stage.connect(client, to: others[client % 2]) }
        for round in 0..<30 {
            for client in 1...2 { stage.send(client, ClientCommand("BLPOP", "k", "0")) }
            stage.pass(.milliseconds(30))
            stage.send(3, ClientCommand("RPUSH", "k", "1"))
            stage.pass(.microseconds(Int64(100 * round)))
            stage.send(4, ClientCommand("RPUSH", "k", "2"))
            var elements: [Int64] = []
            for client in 1...2 {
                guard let next = element(try stage.awaitReplies(client, within: .seconds(2)).first)
                else { throw .broken("round \(round): a client got no element") }
                elements.append(next)
            }
            try stage.expect(
                Set(elements) == [1, 2], "round \(round): the clients got \(elements)")
            for client in 3...4 { _ = try stage.awaitReplies(client) }
            stage.met("pushes in quick succession")
        }
    }

    private static func waitersSilentNode(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let others = stage.others(than: leader)
        try stage.connect(1, to: others[0])
        try stage.connect(2, to: others[1])
        try stage.connect(3, to: leader)
        // The client of the node that freezes is first in line.
        for client in 1...2 {
            stage.send(client, ClientCommand("BLPOP", "k", "0"))
            stage.pass(.milliseconds(100))
        }
        stage.freeze(others[0])
        stage.pass(.seconds(2))
        try stage.require(stage.leader() == leader, "the leader changed")
        try stage.call(3, ClientCommand("RPUSH", "k", "1", "2"))
        stage.pass(.milliseconds(200))
        try stage.expect(
            element(stage.replies(2).first) == 1, "the live client did not get the first element")
        let length = try stage.call(3, ClientCommand("LLEN", "k"))
        try stage.expect(length == .integer(1), "an element went to the frozen node")
        try stage.require(
            stage.simulation.clients[1].state == .waiting, "the frozen node's client is gone")
        stage.thaw(others[0])
        let reply = try stage.awaitReplies(1, within: .seconds(3)).first
        try stage.expect(element(reply) == 2, "after the thaw: \(reply?.summary ?? "-")")
        stage.met("waiters that were skipped while their node was frozen")
    }

    private static func waitersJustFrozen(_ stage: Stage) throws(ScenarioError) {
        let script = "return redis.call('RPUSH', KEYS[1], 1, 2, 3)"
        for round in 0..<4 {
            let leader = try stage.waitForLeader()
            let others = stage.others(than: leader)
            let key = "jobs\(round)"
            for client in 1...3 {
                try stage.connect(client, to: others[client / 3])
                stage.send(client, ClientCommand("BLPOP", key, "0"))
                stage.pass(.milliseconds(50))
            }
            try stage.connect(4, to: leader)
            // A node whose loop hangs still sends heartbeats.
            if round % 2 == 0 { stage.freeze(others[0]) } else { try stage.holdLoop(others[0]) }
            try stage.call(
                4,
                round < 2
                    ? ClientCommand("RPUSH", key, "1", "2", "3")
                    : ClientCommand("EVAL", script, "1", key))
            let reply = try stage.awaitReplies(3, within: .seconds(1)).first
            try stage.expect(
                element(reply) == 1, "round \(round): the live client got \(reply?.summary ?? "-")")
            stage.kill(others[0])
            let length = try stage.call(4, ClientCommand("LLEN", key))
            try stage.expect(
                length == .integer(2), "round \(round): \(length.summary) of 2 jobs are left")
            stage.met("pushes before the freeze was noticed")
            stage.start(others[0])
            stage.pass(.seconds(2))
        }
    }

    private static func waitersKeepOrder(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let others = stage.others(than: leader)
        stage.simulation.network.slowDown(from: others[0], to: leader, by: .milliseconds(15))
        for (client, node) in zip(1..., [others[0], leader, others[1]]) {
            try stage.connect(client, to: node)
            stage.send(client, ClientCommand("BLPOP", "k", "0"))
            stage.pass(.milliseconds(50))
        }
        // The producer then waits itself, as the holder of a semaphore does.
        try stage.connect(4, to: leader)
        stage.send(
            4, ClientCommand("RPUSH", "k", "1", "2", "3"), ClientCommand("BLPOP", "k", "0.2"))
        for client in 1...3 {
            let reply = try stage.awaitReplies(client, within: .seconds(1)).first
            try stage.expect(
                element(reply) == Int64(client), "client \(client) got \(reply?.summary ?? "-")")
        }
        _ = try stage.awaitReplies(4)
        stage.met("waiters behind an offer")
    }

    private static func waitersLeaderDies(_ stage: Stage) throws(ScenarioError) {
        for round in 1...10 {
            let leader = try stage.waitForLeader()
            let others = stage.others(than: leader)
            for client in 1...3 { try stage.connect(client, to: others[client % 2]) }
            for client in 1...2 { stage.send(client, ClientCommand("BLPOP", "k", "0")) }
            stage.pass(.milliseconds(30))
            stage.send(3, ClientCommand("RPUSH", "k", "1", "2"))
            stage.pass(.microseconds(Int64(300 * round)))
            if stage.simulation.clients[1].state == .waiting { stage.met("unanswered waiters") }
            stage.kill(leader, powerCut: round % 2 == 0)
            var elements: [Int64] = []
            for client in 1...2 {
                guard let next = element(try stage.awaitReplies(client).first) else {
                    throw .broken("round \(round): a client got no element")
                }
                elements.append(next)
            }
            try stage.expect(
                Set(elements) == [1, 2], "round \(round): the clients got \(elements)")
            let reply = try stage.awaitReplies(3).first
            try stage.expect(reply == .integer(2), "round \(round): \(reply?.summary ?? "-")")
            stage.start(leader)
            stage.pass(.milliseconds(700))
        }
    }
}
