internal import Bytes
internal import RESP

@testable import Simulator

/// Replies that are longer than an origin's fixed share, and longer than client memory allows.
extension Scenario {
    static let clientMemoryScenarios: [Scenario] =
        [
            Scenario(
                "long-logged-answers",
                "transactions with long answers run exactly once while leaders die",
                options: smallClientMemory, play: longLoggedReplies),
            Scenario(
                "endless-answers",
                "transactions read more than maxmemory-clients allows: clients are disconnected",
                options: smallClientMemory, play: endlessReplies),
        ] + longReplyScenarios

    private static func smallClientMemory() -> SwarmOptions {
        var options = threeNodes()
        options.clientMemory = 1 << 20
        return options
    }

    /// A transaction that increments `key` and reads a kilobyte `count` times.
    private static func transaction(_ key: String, reading count: Int) -> [ClientCommand] {
        [
            ClientCommand("MULTI"), ClientCommand("INCR", key),
            ClientCommand("SRANDMEMBER", "blob", "-\(count)"), ClientCommand("EXEC"),
        ]
    }

    private static func makeBlob(_ stage: Stage) throws(ScenarioError) {
        let member = String(repeating: "m", count: 1000)
        try stage.call(2, to: 1, ClientCommand("SADD", "blob", member))
    }

    private static func longLoggedReplies(_ stage: Stage) throws(ScenarioError) {
        try makeBlob(stage)
        var (least, most) = (Int64(0), Int64(0))
        for round in 1...12 {
            let node = stage.nodes.lowerBound + round % stage.nodes.count
            try stage.connect(1, to: node)
            stage.send(1, transaction("long", reading: 100))
            most += 1
            if round % 3 == 0 {
                stage.pass(.microseconds(Int64(200 * round)))
                let leader = try stage.waitForLeader()
                if leader != node {
                    stage.freeze(leader)
                    _ = try stage.waitForLeader(except: leader)
                    stage.thaw(leader)
                }
            }
            let replies = try stage.awaitReplies(1)
            guard case .array(let parts)? = replies.last, parts.count == 2,
                case .array(let members) = parts[1]
            else { continue }
            least += 1
            try stage.expect(members.count == 100, "\(members.count) members of 100 were read")
            try stage.expect(
                parts[0].number.map { (least...most).contains($0) } ?? false,
                "round \(round) of \(least) to \(most) was answered \(parts[0].summary)")
            stage.met("long answers from the log")
        }
        let count = try stage.call(2, to: 2, ClientCommand("GET", "long")).number ?? 0
        try stage.expect(
            (least...most).contains(count), "\(count) of \(least) to \(most) took effect")
        // Only the client's node writes the whole reply to a transaction that just reads.
        let read = ClientCommand("SRANDMEMBER", "blob", "-100")
        stage.send(2, ClientCommand("MULTI"), read, ClientCommand("EXEC"))
        _ = try stage.awaitReplies(2)
        stage.pass(.milliseconds(200))
        stage.compareStates()
    }

    private static func endlessReplies(_ stage: Stage) throws(ScenarioError) {
        try makeBlob(stage)
        for node in stage.nodes {
            try stage.connect(1, to: node)
            stage.send(1, transaction("endless", reading: 4_000_000))
            try stage.wait("the connection to node \(node) to end") {
                stage.simulation.clients[1].isLost
            }
            stage.met("connections that ended")
        }
        // The transactions are still in the log.
        for node in stage.nodes { stage.simulation.restart(node) }
        _ = try stage.waitForLeader()
        let count = try stage.call(2, to: 3, ClientCommand("GET", "endless")).number
        try stage.expect(
            count == Int64(stage.nodes.count), "\(count ?? 0) of \(stage.nodes.count) took effect")
    }
}
