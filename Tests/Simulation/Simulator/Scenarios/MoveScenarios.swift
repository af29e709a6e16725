internal import Bytes
internal import RESP

/// The node that is to get a replica fails. At first the nodes 1 to 3 hold the only group.
extension Scenario {
    static let moveScenarios: [Scenario] = [
        Scenario(
            "move-receiver-dies",
            "the only node that can take a drained replica dies: the group keeps its three replicas",
            options: { weighing(nodes: 4, groups: 1) }, play: keepReplica),
        Scenario(
            "move-receiver-replaced",
            "the node that is to take a drained replica dies: another one takes it",
            options: { weighing(nodes: 5, groups: 1) }, play: chooseAgain),
        Scenario(
            "move-past-dead-node", "a node that is down is not chosen for a replica",
            options: { weighing(nodes: 5, groups: 1) }, play: passDeadNode),
        Scenario(
            "move-undone",
            "the move of an idle group is taken back before it has begun, and the map learns that",
            options: { weighing(nodes: 4, groups: 1) }, play: undoMove),
    ]

    /// Drains a node, and kills the one that is chosen instead before it gets anything.
    private static func loseReceiver(_ stage: Stage, of node: Int, _ receiver: Int)
        throws(ScenarioError)
    {
        try stage.drain(node)
        try stage.wait("node \(receiver) to be chosen") { stage.reading(receiver) != nil }
        stage.kill(receiver)
        stage.met("receivers that died", times: stage.reading(node) == nil ? 0 : 1)
    }

    private static func keepReplica(_ stage: Stage) throws(ScenarioError) {
        try loseReceiver(stage, of: 3, 4)
        stage.pass(.seconds(20))
        try stage.expect(stage.holders() == [1, 2, 3], "only \(stage.holders()) have the group")
        let moves = try stage.call(1, ClientCommand("SKEIN.BALANCE")).summary
        try stage.expect(moves.contains("receiver-down"), "SKEIN.BALANCE says \(moves)")
        stage.start(4)
        try stage.awaitHolders([1, 2, 4], within: .seconds(10))
    }

    private static func chooseAgain(_ stage: Stage) throws(ScenarioError) {
        try loseReceiver(stage, of: 3, 4)
        try stage.awaitHolders([1, 2, 5], within: .seconds(10))
    }

    private static func passDeadNode(_ stage: Stage) throws(ScenarioError) {
        stage.kill(4)
        stage.pass(.seconds(1))
        try stage.drain(3)
        try stage.awaitHolders([1, 2, 5], within: .seconds(2))
        stage.met("dead nodes that were passed over")
    }

    private static func undoMove(_ stage: Stage) throws(ScenarioError) {
        // The first report names the group's last entry, once the consistency checks are over. The second one has no newer to name.
        stage.pass(.seconds(40))
        for _ in 0..<2 {
            try loseReceiver(stage, of: 3, 4)
            try stage.drain(3, "OFF")
            try stage.awaitHolders([1, 2, 3], within: .seconds(10))
            stage.start(4)
            stage.pass(.seconds(1))
        }
    }
}
