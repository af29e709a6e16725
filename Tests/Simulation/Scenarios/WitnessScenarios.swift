internal import Bytes
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Snapshot

@testable import Simulator

/// Nodes 1 and 2 have the keys, and node 3 is their witness.
extension Scenario {
    static let witnessScenarios: [Scenario] = [
        Scenario(
            "witness-hands-over",
            "only the witness has the last writes and a split: it passes them on, and serves nothing",
            options: withWitness, play: witnessHandsOver),
        Scenario(
            "witness-log-full",
            "the witness's log stays bounded while a node is away, which then waits for real keys",
            options: withWitness, play: witnessLogFull),
        Scenario(
            "witness-behind",
            "a witness that missed a split, or lost its snapshots, catches up without any keys",
            options: withWitness, play: witnessBehind),
        Scenario(
            "witness-clients",
            "a witness's clients get all answers from the leader; it gives no backup and takes no lead",
            options: withWitness, play: witnessClients),
        Scenario(
            "witness-replaced",
            "each node loses its directory in turn; with one node of keys left, the witness has no vote",
            options: withWitness, play: witnessReplaced),
        Scenario(
            "witness-of-two",
            "of two witnesses only one has a log that reaches back to the last node with keys",
            options: withTwoWitnesses, play: witnessOfTwo),
        Scenario(
            "witness-silent-successor",
            "a witness that leads hands over at once, although one of the nodes with its whole log sends no heartbeats",
            options: withTwoWitnesses, play: skipSilentSuccessor),
    ]

    private static let witness = 3
    private static let kilobyte = String(repeating: "v", count: 1000)

    private static func withWitness() -> SwarmOptions {
        var options = threeNodes()
        options.witnesses = [witness]
        options.followerReads = true
        options.walMaxSize = 256 << 10
        options.segmentBytes = 16 << 10
        return options
    }

    private static func withTwoWitnesses() -> SwarmOptions {
        var options = withWitness()
        (options.nodes, options.witnesses) = (5, [4, 5])
        return options
    }

    /// Writes keys of a kilobyte each, slowly enough for snapshots and cuts to keep up.
    private static func write(_ stage: Stage, keys: Range<Int>, at node: Int) throws(ScenarioError)
    {
        try stage.connect(1, to: node)
        for first in stride(from: keys.lowerBound, to: keys.upperBound, by: 10) {
            stage.send(1, (first..<first + 10).map { ClientCommand("SET", "w\($0)", kilobyte) })
            let replies = try stage.awaitReplies(1)
            try stage.expect(
                replies == Array(repeating: .simple("OK"), count: 10), "SET: \(replies)")
            stage.pass(.milliseconds(120))
        }
    }

    private static func expect(_ stage: Stage, keys: Int64, at node: Int) throws(ScenarioError) {
        let reply = try stage.call(2, to: node, ClientCommand("DBSIZE"))
        try stage.expect(reply == .integer(keys), "\(reply.summary) instead of \(keys) keys")
    }

    private static func logged(_ stage: Stage, _ text: String, by node: Int = witness) -> Int {
        stage.simulation.nodes[node].lines.count { $0.contains(text) }
    }

    private static func halve(_ stage: Stage, through node: Int) throws(ScenarioError) {
        try stage.call(5, to: node, ClientCommand("SKEIN.SPLIT", "1"))
        try stage.wait("the new group") { stage.leader(of: 2) != nil }
    }

    private static func witnessHandsOver(_ stage: Stage) throws(ScenarioError) {
        try write(stage, keys: 0..<300, at: witness)
        try stage.expect(stage.reading(witness)?.firstIndex ?? 0 > 1, "the witness never cuts")
        try stage.call(5, to: witness, ClientCommand("CONFIG", "SET", "wal-max-size", "16mb"))
        stage.kill(2)
        let snapshots = logged(stage, "snapshot-durable")
        for keys in [300..<400, 400..<490] {
            try write(stage, keys: keys, at: 1)
            try stage.call(5, ClientCommand("BGSAVE"))
            stage.pass(.seconds(1))
        }
        stage.met("snapshots of the witness", times: logged(stage, "snapshot-durable") - snapshots)
        try halve(stage, through: 1)
        try write(stage, keys: 490..<500, at: 1)
        stage.kill(1)
        stage.kill(witness, powerCut: true)
        stage.start(witness)
        stage.start(2)
        try stage.wait("the witness to be elected") { stage.reading(witness)?.isLeader == true }
        try expect(stage, keys: 500, at: witness)
        try expect(stage, keys: 500, at: 2)
        stage.met("groups handed over", times: logged(stage, "reason=witness"))
    }

    private static func witnessLogFull(_ stage: Stage) throws(ScenarioError) {
        stage.kill(2)
        try write(stage, keys: 0..<600, at: 1)
        stage.pass(.seconds(1))
        stage.met("cuts beyond the absent node", times: logged(stage, "witness-log-full"))
        stage.kill(1)
        stage.start(2)
        try stage.wait("the witness to give up") {
            logged(stage, "witness-cannot-help") + logged(stage, "snapshot-send id=g1") > 0
        }
        try stage.expect(logged(stage, "snapshot-send id=g1") == 0, "the witness sends a snapshot")
        for node in [2, witness] {
            let reply = try stage.call(2, to: node, ClientCommand("GET", "w0"))
            try stage.expect(reply.isError, "node \(node) has no keys, and says \(reply.summary)")
        }
        stage.start(1)
        _ = try stage.waitForLeader()
        try expect(stage, keys: 600, at: 2)
    }

    private static func witnessBehind(_ stage: Stage) throws(ScenarioError) {
        stage.kill(witness)
        try halve(stage, through: 1)
        try write(stage, keys: 0..<500, at: 1)
        stage.start(witness)
        try stage.wait("the witness to catch up") { stage.simulation.replicasAgree }
        stage.met("outlines received", times: logged(stage, "snapshot-receive "))
        stage.kill(witness)
        let files = stage.simulation.nodes[witness].snapshots
        for id in files.ids where id.group != .system { files.flipBit(of: id, offset: 97, bit: 0) }
        stage.start(witness)
        try stage.wait("the damage to be found") { logged(stage, "state-lost") > 0 }
        try stage.wait("the witness to recover") { stage.simulation.replicasAgree }
        stage.kill(1)
        try write(stage, keys: 500..<510, at: witness)
        try expect(stage, keys: 510, at: witness)
    }

    private static func witnessClients(_ stage: Stage) throws(ScenarioError) {
        // Other voters work out a reply of this length themselves.
        let long = String(repeating: kilobyte, count: 80)
        try stage.call(1, to: witness, ClientCommand("SET", "long", long))
        let old = try stage.call(1, ClientCommand("GETDEL", "long"))
        try stage.expect(old == .bulk(Array(long.utf8)), "GETDEL: \(old.summary)")
        let (add, get) = (ClientCommand("INCR", "n"), ClientCommand("GET", "n"))
        stage.send(1, add, get, add, get, ClientCommand("WAIT", "2", "100"))
        let numbers = try stage.awaitReplies(1).map(\.number)
        try stage.expect(numbers == [1, 1, 2, 2, 1], "a pipeline got \(numbers)")
        for command in [
            ClientCommand("SKEIN.SNAPSHOT", "TAKE", "1"), ClientCommand("SKEIN.TRANSFER", "1", "3"),
        ] {
            guard case .error(let text) = try stage.call(1, command), text.contains("witness")
            else { throw .broken("a witness is taken for a node with keys") }
            stage.met("refusals")
        }
        let term = stage.reading(witness)?.term
        try stage.call(1, ClientCommand("CONFIG", "SET", "leader-priority", "1000"))
        try stage.wait("the preference to count", within: .seconds(60)) {
            stage.leader(of: 0) == witness
        }
        stage.pass(.seconds(10))
        try stage.expect(stage.reading(witness)?.term == term, "the witness was asked to lead")
    }

    private static func witnessReplaced(_ stage: Stage) throws(ScenarioError) {
        try write(stage, keys: 0..<300, at: 1)
        for (node, voters) in [(witness, [1, 2, 4]), (1, [2, 4, 5]), (2, [4, 5, 6])] {
            stage.kill(node)
            stage.simulation.wipe(node)
            stage.start(node)
            try stage.wait("node \(node) to be replaced", within: .seconds(30)) {
                stage.nodes.allSatisfy { stage.simulation.nodes[$0].process?.memberIDs == voters }
                    && stage.simulation.replicasAgree
            }
            try expect(stage, keys: 300, at: node)
            stage.met("nodes replaced")
        }
        stage.kill(2)
        stage.simulation.absent.insert(2)
        stage.pass(.seconds(2))
        try stage.call(5, to: 1, ClientCommand("SKEIN.FORGET", "6"))
        try stage.wait("the witness to drop the group") { stage.reading(witness) == nil }
        let reply = try stage.call(5, ClientCommand("SKEIN.FORGET", "5"))
        try stage.expect(reply.isError, "the last node with keys was removed")
        try expect(stage, keys: 300, at: witness)
        try stage.expect(!(try stage.call(2, ClientCommand("ROLE"))).isError, "ROLE has failed")
    }

    /// The witness picks its successor at random, so this takes several rounds. `Engine.checkSkippedPhases` notices a delay.
    private static func skipSilentSuccessor(_ stage: Stage) throws(ScenarioError) {
        let (simulation, witnesses) = (stage.simulation, [4, 5])
        for round in 0..<12 {
            let leader = try stage.waitForLeader()
            let others = (1...3).filter { $0 != leader }
            for node in others { simulation.network.stash(.kinds([.raft]), from: leader, to: node) }
            try write(stage, keys: 10 * round..<10 * round + 10, at: leader)
            simulation.network.silenced = Set(witnesses.map { [others[0], $0] })
            stage.kill(leader)
            for node in others { simulation.network.dropStash(from: leader, to: node) }
            try stage.wait("the audible node to lead") { stage.leader(of: 1) == others[1] }
            simulation.network.silenced = []
            stage.start(leader)
            try stage.wait("the nodes to catch up") { simulation.replicasAgree }
        }
        let handOvers = witnesses.map { logged(stage, "reason=witness", by: $0) }
        stage.met("groups handed over", times: handOvers.reduce(0, +))
    }

    private static func witnessOfTwo(_ stage: Stage) throws(ScenarioError) {
        try stage.call(5, to: 4, ClientCommand("CONFIG", "SET", "wal-max-size", "16mb"))
        for node in [3, 5] { stage.kill(node) }
        try write(stage, keys: 0..<300, at: 1)
        stage.start(5)
        try stage.wait("an outline") { logged(stage, "snapshot-loaded", by: 5) > 0 }
        // The witness with the short log gets the newest entries, so it wins the election.
        stage.isolate(4)
        try write(stage, keys: 300..<310, at: 1)
        for node in [1, 2] { stage.kill(node, powerCut: true) }
        for other in [3, 5] {
            stage.unblock(from: 4, to: other)
            stage.unblock(from: other, to: 4)
        }
        stage.start(3)
        _ = try stage.waitForLeader()
        try expect(stage, keys: 310, at: 3)
        stage.met("witnesses that could not help", times: logged(stage, "cannot-help", by: 5))
    }
}
