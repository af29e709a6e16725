internal import Bytes
internal import RESP

@testable import Simulator

/// Copies of data directories that run at other addresses. The simulation fails by itself if a member takes one for a peer.
extension Scenario {
    static let cloneScenarios: [Scenario] = [
        Scenario(
            "clone-first",
            "a copy reaches the members while the original is down: it is not admitted, and the original returns",
            play: cloneFirst),
        Scenario(
            "clone-beside",
            "a copy runs while the other members restart: it replaces no link, and nobody is expelled",
            play: cloneBeside),
    ]

    private static func cloneFirst(_ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            try stage.require(stage.simulation.startClone(of: node), "the clone did not start")
            stage.kill(node)
            stage.pass(.seconds(5))
            let other = stage.others(than: node)[0]
            stage.met(
                "claims that could not be verified",
                times: stage.simulation.nodes[other].eventCounts["peer-unverified"] ?? 0)
            stage.start(node)
            try expectAllServe(stage)
            stage.simulation.stopClone()
        }
    }

    private static func cloneBeside(_ stage: Stage) throws(ScenarioError) {
        try stage.require(stage.simulation.startClone(of: 1), "the clone did not start")
        for node in [2, 3, 2, 3] {
            // The copy is faster than the original.
            stage.simulation.network.slowDown(from: 1, to: node, by: .milliseconds(20))
            stage.kill(node)
            stage.start(node)
            try expectAllServe(stage)
            stage.met(
                "copies that were refused",
                times: stage.simulation.nodes[node].eventCounts["peer-refused"] ?? 0)
        }
    }

    private static func expectAllServe(_ stage: Stage) throws(ScenarioError) {
        stage.pass(.seconds(3))
        for node in stage.nodes {
            let reply = try stage.call(1, to: node, ClientCommand("INCR", "n"))
            try stage.expect(reply.number != nil, "node \(node): \(reply.summary)")
        }
    }
}
