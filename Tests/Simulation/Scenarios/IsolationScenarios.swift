internal import Bytes
internal import RESP

@testable import Simulator

/// A node that is partitioned from its peers, but not from its clients.
extension Scenario {
    static let isolationScenarios: [Scenario] = [
        Scenario(
            "isolated-clients",
            "a node without a quorum names no master, and closes the connections that need one",
            play: isolatedClients),
        Scenario(
            "election-keeps-clients", "an ordinary election closes no connection",
            play: electionKeepsClients),
    ]

    /// Connects an idle writer (1), a blocked client (2), a reader that chose stale reads (3), a monitor (4), and a client that has sent nothing yet (5).
    private static func connectClients(_ stage: Stage, to node: Int) throws(ScenarioError) {
        try stage.call(1, to: node, ClientCommand("SET", "k", "1"))
        try stage.connect(2, to: node)
        stage.send(2, ClientCommand("BLPOP", "jobs", "0"))
        try stage.call(3, to: node, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        try stage.call(3, ClientCommand("GET", "k"))
        try stage.call(4, to: node, ClientCommand("PING"))
        try stage.connect(5, to: node)
        stage.pass(.milliseconds(100))
    }

    private static func closedClients(_ stage: Stage) -> [Int] {
        (1...5).filter { stage.simulation.clients[$0].isLost }
    }

    private static func isolatedClients(_ stage: Stage) throws(ScenarioError) {
        for isLeader in [true, false] {
            let leader = try stage.waitForLeader()
            let node = isLeader ? leader : stage.others(than: leader)[0]
            try connectClients(stage, to: node)
            let question = ClientCommand("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
            try stage.require(
                try stage.call(4, question).elements.count == 2, "there was no master")
            stage.isolate(node)
            stage.send(5, ClientCommand("SET", "other", "1"), ClientCommand("PING"))
            stage.pass(.seconds(1))
            let master = try stage.call(4, question)
            try stage.expect(
                master.elements.isEmpty, "the partitioned node names \(master.summary)")
            stage.pass(.seconds(6))
            try stage.expect(
                closedClients(stage) == [1, 2, 5], "the closed clients are \(closedClients(stage))")
            try stage.expect(
                try stage.call(3, ClientCommand("GET", "k")).number == 1, "a stale read has failed")
            stage.rejoin(node)
            stage.pass(.seconds(3))
            stage.met("partitions")
        }
    }

    private static func electionKeepsClients(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let node = stage.others(than: leader)[0]
        try connectClients(stage, to: node)
        // Nor does a short partition.
        stage.isolate(node)
        stage.pass(.milliseconds(1800))
        stage.rejoin(node)
        stage.pass(.seconds(1))
        stage.freeze(leader)
        stage.pass(.seconds(8))
        if stage.leader() != nil { stage.met("elections") }
        try stage.expect(
            closedClients(stage).isEmpty, "the closed clients are \(closedClients(stage))")
    }
}
