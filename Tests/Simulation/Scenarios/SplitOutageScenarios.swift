internal import Bytes
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Snapshot

@testable import Simulator

/// A split is requested while something that it depends on is unavailable.
extension Scenario {
    static let splitOutageScenarios: [Scenario] = [
        Scenario(
            "split-stuck-lock",
            "a lock waits for a group without a majority: its own group is not split, and keeps serving",
            options: { weighing(nodes: 4, groups: 4, factor: 1) }, play: splitWithStuckLock),
        Scenario(
            "split-closed-leader-dies",
            "the leader dies when it has closed its group for a split: the next one reopens the group",
            options: { weighing(nodes: 3, groups: 2) }, play: splitAbandonedByLeader),
        Scenario(
            "split-disk-full",
            "the first snapshot of a new group fails: it is written later, because its parent needs that to catch up",
            play: splitOnFullDisk),
        Scenario(
            "split-parent-leaves",
            "a group moves away before the one split off it has a snapshot: a restart loses neither",
            options: { weighing(nodes: 4, groups: 1) }, play: parentLeavesUnsavedChild),
        Scenario(
            "split-child-saved-first",
            "the snapshot of a new group fails: its parent takes none until that has succeeded",
            options: shortLogs, play: childSavedFirst),
        Scenario(
            "split-lost-write",
            "a write is lost on its way to a group that is then split: the client's next one waits for it",
            play: splitBehindLostWrite),
        Scenario(
            "split-lost-write-by-group", "the same with pipeline-order group",
            options: inGroupOrder(threeNodes), play: splitBehindLostWrite),
        Scenario(
            "split-map-first",
            "a node knows of a split before the group's leader does: its transactions do not wait",
            options: { weighing(nodes: 3, groups: 2) }, play: splitKnownEarly),
        Scenario(
            "split-late-swap",
            "SWAPDB reaches one group after its split: the other one does not swap again",
            options: { weighing(nodes: 3, groups: 2) }, play: splitBeforeSwap),
        Scenario(
            "split-late-library",
            "FUNCTION LOAD reaches a group after its split: both halves get the library",
            play: splitBeforeLoad),
        Scenario(
            "split-long-pipeline",
            "a pipeline meets a split, and resending it takes longer than request-timeout: no command fails",
            options: slowTurns, play: splitUnderLongPipeline),
    ]

    private static func hasLogged(_ stage: Stage, _ node: Int, _ text: String) -> Bool {
        stage.simulation.nodes[node].lines.contains { $0.contains(text) }
    }

    private static func splitWithStuckLock(_ stage: Stage) throws(ScenarioError) {
        try stage.require(
            (1...4).allSatisfy { stage.leader(of: UInt32($0)) == $0 }, "other leaders")
        // Group 2 has the third and the fourth eighth of the slots.
        let (lower, upper) = (key("free", in: 2), key("free", in: 3))
        try stage.connect(1, to: 1)
        try stage.connect(2, to: 2)
        // Group 1 decides, and its only node coordinates.
        stage.send(1, ClientCommand("MSET", key("locked", in: 0), "1", key("locked", in: 3), "1"))
        func isLocked() -> Bool { stage.simulation.nodes[2].process?.hasOpenTransactions == true }
        try stage.wait("a lock in group 2", until: isLocked)
        stage.kill(1)
        try stage.wait("a leader of the system group") { stage.leader(of: 0) != nil }
        try split(stage, 2, at: 3, through: 2)

        // Longer than the pause after a cancelled attempt.
        for round in 1...Int64(16) {
            for name in [lower, upper] {
                let reply = try stage.call(
                    2, ClientCommand("INCR", name), within: .milliseconds(200))
                try stage.expect(reply == .integer(round), "INCR \(name): \(reply.summary)")
            }
            // Only the first attempt may delay transactions with other healthy groups.
            let reply = try stage.call(
                2, ClientCommand("MSET", upper + "{\(upper)}", "1", key("free", in: 4), "1"),
                within: round == 1 ? .seconds(2) : .milliseconds(200))
            try stage.expect(!reply.isError, "MSET over healthy groups: \(reply.summary)")
            stage.pass(.milliseconds(400))
            stage.met("commands beside a stuck lock", times: isLocked() ? 3 : 0)
        }
        try stage.require(isLocked(), "the lock was released")
        stage.met(
            "postponed splits",
            times: hasLogged(stage, 2, "split-postponed group=g2 reason=keys-locked") ? 1 : 0)

        stage.start(1)
        try stage.wait("the split, now that the lock can be released") {
            stage.leader(of: 5) != nil
        }
        let reply = try stage.call(2, ClientCommand("INCR", upper))
        try stage.expect(reply == .integer(17), "INCR after the split: \(reply.summary)")
    }

    private static func parentLeavesUnsavedChild(_ stage: Stage) throws(ScenarioError) {
        let name = key("k", in: 7)
        try stage.connect(1, to: 1)
        try stage.fill([name], bytes: 20_000)
        // When node 4 returns, the sizes are known, and only moving the empty group 1 pays.
        stage.kill(4)
        try stage.wait("a leader of the system group") { stage.leader(of: 0) != nil }
        // The log of group 1 remains the only durable copy of group 2.
        for node in 1...3 { stage.simulation.nodes[node].snapshots.changesLeft = 0 }
        try split(stage, 1, at: 4, through: 1)
        try awaitGroup(stage, 2)
        stage.pass(.seconds(3))
        stage.start(4)
        func voters(of group: UInt32) -> [Int] {
            stage.leader(of: group).flatMap {
                stage.simulation.nodes[$0].process?.voters(of: group)
            }
                ?? []
        }
        try stage.wait("group 1 to make way for the balance") {
            voters(of: 1).count == 3 && voters(of: 1).contains(4)
        }
        guard let node = voters(of: 2).first(where: { !voters(of: 1).contains($0) }) else {
            throw .precondition("no node has left group 1 and stayed in group 2")
        }
        stage.pass(.seconds(3))
        stage.met(
            "nodes that left a group and had no snapshot of its child",
            times: stage.simulation.nodes[node].snapshots.ids.contains { $0.group.raw == 2 } ? 0 : 1
        )
        stage.kill(node)
        // Its peers still have no snapshot that they could send.
        stage.simulation.nodes[node].snapshots.changesLeft = .max
        stage.start(node)
        try stage.wait("node \(node) to restore group 2 from its own log") {
            stage.simulation.nodes[node].process?.hasStates == true
                && stage.reading(node, 2)?.applied ?? 0 > 0
        }
        stage.compareStates()
        for node in 1...3 { stage.simulation.nodes[node].snapshots.changesLeft = .max }
        try stage.wait("the replica to be dropped after the snapshot", within: .seconds(60)) {
            stage.reading(node, 1) == nil
        }
        try stage.expect(
            try stage.call(1, to: node, ClientCommand("STRLEN", name)).number == 20_000,
            "a key is lost")
    }

    private static func childSavedFirst(_ stage: Stage) throws(ScenarioError) {
        func saved(_ node: Int) -> Set<UInt32> {
            Set(stage.simulation.nodes[node].snapshots.ids.map(\.group.raw))
        }
        try stage.call(1, to: 1, ClientCommand("SET", key("k", in: 7), "v"))
        for node in stage.nodes { stage.simulation.nodes[node].snapshots.changesLeft = 0 }
        try split(stage, 1, at: 4, through: 1)
        try awaitGroup(stage, 2)
        stage.pass(.milliseconds(200))
        for node in stage.nodes { stage.simulation.nodes[node].snapshots.changesLeft = .max }
        try stage.fill((0..<12).map { key("k\($0)", in: 0) }, bytes: 2500)
        stage.met("unsaved children", times: stage.nodes.count { !saved($0).contains(2) })
        try stage.wait("a snapshot of the parent", within: .seconds(60)) {
            stage.nodes.contains { saved($0).contains(1) }
        }
        try stage.expect(
            stage.nodes.allSatisfy { saved($0).contains(2) || !saved($0).contains(1) },
            "a snapshot covers a split whose child has none")
    }

    private static func splitBehindLostWrite(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let (origin, list) = (stage.others(than: leader)[0], key("list", in: 7))
        try stage.connect(1, to: origin)
        stage.simulation.network.stash(.kinds([.forward]), from: origin, to: leader)
        stage.send(1, ClientCommand("RPUSH", list, "first"))
        stage.pass(.milliseconds(10))
        stage.met("lost writes", times: stage.simulation.network.stashed(from: origin, to: leader))
        stage.simulation.network.dropStash(from: origin, to: leader)
        try split(stage, 1, at: 4, through: leader)
        try awaitGroup(stage, 2)
        try stage.require(stage.replies(1).isEmpty, "the write was repeated before the split")
        stage.send(1, ClientCommand("RPUSH", list, "second"))
        let lengths = try stage.awaitReplies(1)
        try stage.expect(lengths == [.integer(1), .integer(2)], "the list grew to \(lengths)")
    }

    private static func slowTurns() -> SwarmOptions {
        var options = threeNodes()
        options.turn = .milliseconds(10) ... .milliseconds(10)
        return options
    }

    private static func splitUnderLongPipeline(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let origin = stage.others(than: leader)[0]
        try stage.connect(1, to: origin)
        stage.simulation.network.stash(.kinds([.forward]), from: origin, to: leader)
        stage.send(1, (0..<300).map { ClientCommand("SET", key("k", in: $0 % 2 * 7), "\($0)") })
        let end = stage.simulation.now + stage.simulation.options.requestTimeout
        stage.pass(.milliseconds(100))
        try split(stage, 1, at: 4, through: leader)
        try awaitGroup(stage, 2)
        stage.simulation.network.releaseStash(from: origin, to: leader, now: stage.simulation.now)
        let error = try stage.awaitReplies(1, within: .seconds(60)).first(where: \.isError)
        try stage.expect(error == nil, "a write: \(error?.summary ?? "")")
        stage.met("pipelines beyond the timeout", times: stage.simulation.now > end ? 1 : 0)
    }

    /// One of two groups whose leader does not lead the system group.
    private static func groupLedElsewhere(_ stage: Stage) throws(ScenarioError) -> UInt32 {
        guard let system = stage.leader(of: 0), stage.leader(of: 1) == system else { return 1 }
        if stage.leader(of: 2) == system {
            let heir = stage.others(than: system)[0]
            try stage.call(1, ClientCommand("SKEIN.TRANSFER", "2", "\(heir)"))
            try stage.wait("the transfer") { stage.leader(of: 2) == heir }
        }
        return 2
    }

    private static func splitKnownEarly(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.awaitBalance()
        let group = try groupLedElsewhere(stage)
        guard let leader = stage.leader(of: group), let system = stage.leader(of: 0),
            leader != system
        else { throw .precondition("one node leads all groups") }
        stage.simulation.network.stash(.appends, from: system, to: leader)
        try split(stage, group, at: 4 * Int(group) - 2, through: leader)
        try stage.wait("the map to have the split") {
            stage.simulation.nodes[system].process?.placements.count == 3
        }
        try stage.connect(1, to: system)
        let increment = ClientCommand("INCR", key("n", in: 4 * Int(group) - 4))
        stage.send(1, ClientCommand("MULTI"), increment, ClientCommand("EXEC"))
        let reply = try stage.awaitReplies(1, within: .milliseconds(100)).last
        try stage.expect(reply == .array([.integer(1)]), "EXEC: \(reply?.summary ?? "")")
        stage.met("transactions before the split", times: stage.reading(leader, 3) == nil ? 1 : 0)
        stage.simulation.network.releaseStash(from: system, to: leader, now: stage.simulation.now)
        try awaitGroup(stage, 3)
    }

    private static func splitBeforeSwap(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.fill((0..<8).map { key("k", in: $0) }, bytes: 1)
        guard let leader = stage.leader(of: 1) else { throw .precondition("no leader") }
        let origin = stage.others(than: leader)[0]
        try stage.call(1, to: origin, ClientCommand("SKEIN.PIPELINE", "GROUP"))
        stage.simulation.network.stash(.kinds([.forward]), from: origin, to: leader)
        stage.send(1, ClientCommand("SWAPDB", "0", "1"))
        try split(stage, 1, at: 2, through: leader)
        try awaitGroup(stage, 3)
        stage.met("late writes", times: stage.simulation.network.stashed(from: origin, to: leader))
        stage.simulation.network.releaseStash(from: origin, to: leader, now: stage.simulation.now)
        try stage.expect(try stage.awaitReplies(1) == [.simple("OK")], "SWAPDB has failed")
        let left = try stage.call(1, ClientCommand("DBSIZE"))
        try stage.expect(
            left == .integer(0), "\(left.summary) keys were swapped twice, or not at all")
    }

    private static func splitAbandonedByLeader(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.awaitBalance()
        // Its request must travel, so that it can be lost.
        let group = try groupLedElsewhere(stage)
        guard let leader = stage.leader(of: group), let system = stage.leader(of: 0),
            leader != system, let before = stage.reading(leader, group)?.lastIndex
        else { throw .precondition("one node leads all groups") }
        let third = 6 - leader - system
        try stage.connect(1, to: system)
        stage.block(from: leader, to: system)
        try split(stage, group, at: 4 * Int(group) - 2, through: third)
        try stage.wait("the group to be closed") {
            stage.reading(third, group)?.applied ?? 0 > before
        }
        stage.kill(leader)
        let reply = try stage.call(
            1, ClientCommand("MSET", key("k", in: 0), "1", key("k", in: 7), "1"))
        try stage.expect(!reply.isError, "MSET over both groups: \(reply.summary)")
        try stage.require(stage.reading(third, 3) == nil, "the group was split")
        let retries = try stage.info("cross_group_retries", of: system)
        stage.met("transactions that met a closed group", times: retries > 20 ? 1 : 0)
        // The request arrives after all, and the group must be closed again.
        stage.unblock(from: leader, to: system)
        stage.start(leader)
        try awaitGroup(stage, 3)
    }

    private static func splitOnFullDisk(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let node = stage.simulation.nodes[stage.others(than: leader)[0]]
        try stage.call(1, to: leader, ClientCommand("SET", key("k", in: 7), "v"))
        stage.simulation.fillDisk(of: node.number, for: .seconds(5), copiesOnWrite: false)
        node.segmentsLeft = 0
        try split(stage, 1, at: 4, through: leader)
        stage.pass(.seconds(5))
        stage.met(
            "failed snapshots", times: node.lines.count { $0.contains("snapshot-failed id=g2") })
        stage.pass(.seconds(10))
        try stage.expect(
            node.snapshots.ids.contains { $0.group.raw == 2 }, "the new group has no snapshot")
    }

    private static func splitBeforeLoad(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let origin = stage.others(than: leader)[0]
        let code = "#!lua name=l\nredis.register_function('f', function() return 1 end)"
        try stage.connect(1, to: origin)
        stage.simulation.network.stash(.kinds([.forward]), from: origin, to: leader)
        stage.send(1, ClientCommand("FUNCTION", "LOAD", code))
        try split(stage, 1, at: 4, through: leader)
        try awaitGroup(stage, 2)
        stage.met("late loads", times: stage.simulation.network.stashed(from: origin, to: leader))
        releaseStashes(stage)
        let loaded = try stage.awaitReplies(1)
        for name in stage.keys(inParts: 2) {
            let reply = try stage.call(1, ClientCommand("FCALL", "f", "1", name))
            try stage.expect(reply == .integer(1), "a half lacks the library: \(reply.summary)")
        }
        try stage.expect(loaded == [text("l")], "FUNCTION LOAD: \(loaded.map(\.summary))")
    }
}
