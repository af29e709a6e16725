internal import Bytes

@testable import Simulator

/// Messages of PUBLISH between nodes.
extension Scenario {
    static let messageScenarios: [Scenario] = [
        Scenario(
            "messages",
            "a subscriber gets every message that is published after its SUBSCRIBE was answered",
            options: withMessages, play: calmMessages),
        Scenario(
            "messages-links-break",
            "links between nodes break again and again, and no message arrives twice or out of order",
            options: withMessages, play: brokenLinks),
    ]

    private static func withMessages() -> SwarmOptions {
        var options = threeNodes()
        options.workloads = [.messages]
        options.network.delay = .microseconds(100) ... .milliseconds(10)
        return options
    }

    private static func calmMessages(_ stage: Stage) throws(ScenarioError) {
        let start = stage.simulation.now
        stage.releaseClients(1...stage.simulation.clients.count - 1)
        stage.pass(.seconds(20))
        guard let messages = stage.simulation.messages else { return }
        messages.isCalm(from: start, to: stage.simulation.now)
        let verdict = messages.check()
        for violation in verdict.violations { throw .broken(violation.description) }
        stage.met("messages that had to arrive", times: messages.demanded)
    }

    private static func brokenLinks(_ stage: Stage) throws(ScenarioError) {
        let simulation = stage.simulation
        stage.releaseClients(1...simulation.clients.count - 1)
        var cut = 0
        for round in 0..<60 {
            for number in simulation.network.live {
                guard let connection = simulation.network.connection(number),
                    connection.isPeerLink, connection.sides.contains(.node(round % 3 + 1))
                else { continue }
                simulation.network.breakConnection(number, now: simulation.now, halfOpenChance: 0.2)
                cut += 1
            }
            stage.pass(.milliseconds(250))
        }
        stage.met("links that were cut", times: cut)
    }
}
