internal import Bytes
internal import NodeCore
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// `follower-reads auto`: when reads leave the leader, and how they come back (`Router+FollowerReads`).
extension Scenario {
    static let partnerScenarios: [Scenario] = [
        Scenario(
            "shared-reads-begin",
            "followers serve many clients, but no lone one, and none while the leader evicts by use",
            options: fiveNodes, play: beginAndEnd),
        Scenario(
            "shared-reads-behind",
            "a follower that gets no entries serves no old value, and its reads go to the leader",
            options: fiveNodes, play: fallBehind),
        Scenario(
            "shared-reads-partner-dies", "a partner dies with reads in flight",
            options: fiveNodes, play: losePartner),
        Scenario(
            "shared-reads-order",
            "a pipeline's first reply from a partner is lost, and the key changes before the recall",
            options: fiveNodes, play: loseFirstReply),
        Scenario(
            "shared-reads-split", "a write to a new group does not overtake a recalled read",
            options: fiveNodes, play: recallAfterSplit),
        Scenario(
            "shared-reads-split-by-group", "the same with pipeline-order group",
            options: inGroupOrder(fiveNodes), play: recallAfterSplit),
        Scenario(
            "shared-reads-load", "reads at followers count for their group's load",
            options: fiveNodes, play: meterReads),
        Scenario(
            "shared-reads-large", "a partner's reply comes in pieces, and its keys expire",
            options: fiveNodes, play: readLargeValue),
        Scenario(
            "shared-reads-regroup",
            "GET and MGET at followers stay current through a split, a merge and a move",
            options: {
                var options = fiveNodes()
                options.limits.busyReads = 1
                return options
            }, play: readThroughChanges),
    ]

    private static func fiveNodes() -> SwarmOptions {
        var options = threeNodes()
        options.nodes = 5
        options.replicationFactor = 3
        options.limits.busyReads = 8
        return options
    }

    /// The leader, a node without a replica, and the follower that is its partner.
    private struct Roles {
        let leader: Int
        let outsider: Int
        let partner: Int

        /// Connects client 1 to the leader, and sets the key to 0.
        init(_ stage: Stage) throws(ScenarioError) {
            let leader = try stage.waitForLeader()
            let followers = stage.others(than: leader).filter { stage.reading($0) != nil }
            guard let outsider = stage.nodes.first(where: { stage.reading($0) == nil && $0 != 3 })
            else { throw .precondition("all nodes have a replica") }
            self.leader = leader
            self.outsider = outsider
            partner = followers[outsider % 3 - 1]
            try stage.call(1, to: leader, ClientCommand("SET", "a", "0"))
        }
    }

    private static var read: ClientCommand { ClientCommand("GET", "a") }
    private static var increment: ClientCommand { ClientCommand("INCR", "a") }

    private static func sharedReads(_ stage: Stage) -> Int {
        stage.simulation.counts[.followerRead] + stage.simulation.counts[.partnerRead]
    }

    /// Clients 2 to 4 read at once through a node. Returns how many of their reads went to a follower.
    @discardableResult
    private static func crowd(_ node: Int, rounds: Int = 10, _ stage: Stage) throws(ScenarioError)
        -> Int
    {
        let before = sharedReads(stage)
        for client in 2...4 { try stage.connect(client, to: node) }
        for _ in 0..<rounds {
            try stage.holdLoop(node)
            for client in 2...4 { stage.send(client, read, read) }
            stage.pass(.milliseconds(2))
            stage.goOn(node)
            for client in 2...4 {
                let replies = try stage.awaitReplies(client)
                try stage.expect(!replies.contains(where: \.isError), "a read failed")
            }
        }
        return sharedReads(stage) - before
    }

    private static func beginAndEnd(_ stage: Stage) throws(ScenarioError) {
        let roles = try Roles(stage)
        func readAlone() throws(ScenarioError) -> Int {
            let before = sharedReads(stage)
            for _ in 0..<5 {
                stage.send(2, Array(repeating: read, count: 10))
                _ = try stage.awaitReplies(2)
            }
            return sharedReads(stage) - before
        }
        for node in [roles.partner, roles.outsider] {
            try stage.connect(2, to: node)
            try stage.expect(try readAlone() == 0, "a lone client's reads left the leader")
            try crowd(node, stage)
            try stage.expect(try crowd(node, stage) == 60, "a busy leader got reads")
            stage.met("reads while the load faded", times: try readAlone())
            try stage.expect(try readAlone() == 0, "a lone client's reads did not return")
        }
        stage.met("reads at a partner", times: stage.simulation.counts[.partnerRead])
        try stage.call(1, ClientCommand("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
        stage.pass(.milliseconds(200))
        try stage.expect(try crowd(roles.partner, stage) == 0, "the evictor misses reads")
        try stage.expect(stage.simulation.counts[.readRecalled] == 0, "a follower did not reply")
    }

    private static func fallBehind(_ stage: Stage) throws(ScenarioError) {
        let roles = try Roles(stage)
        let simulation = stage.simulation
        try crowd(roles.partner, stage)
        try crowd(roles.outsider, stage)
        try stage.connect(3, to: roles.partner)
        for (first, second) in [(2, 3), (3, 2)] {
            let recalled = simulation.counts[.readRecalled]
            simulation.network.stash(.appends, from: roles.leader, to: roles.partner)
            let value = try stage.call(1, increment).number
            // The first read finds out that the follower lags, so the second need not wait.
            for (client, bound) in [(first, Interval.seconds(1)), (second, .milliseconds(100))] {
                let reply = try stage.call(client, read, within: bound)
                try stage.expect(reply.number == value, "a read got \(reply.summary)")
            }
            try stage.require(simulation.counts[.readRecalled] > recalled, "no read was recalled")
            stage.met("followers that lagged")
            simulation.network.releaseStash(
                from: roles.leader, to: roles.partner, now: simulation.now)
            stage.pass(.seconds(4))
            for client in 2...3 { try stage.call(client, read) }
        }
    }

    private static func losePartner(_ stage: Stage) throws(ScenarioError) {
        let roles = try Roles(stage)
        try crowd(roles.outsider, stage)
        try stage.holdLoop(roles.partner)
        stage.send(2, read, read, increment, read)
        stage.pass(.milliseconds(10))
        stage.kill(roles.partner)
        stage.goOn(roles.partner)
        let values = try stage.awaitReplies(2, within: .milliseconds(200)).map(\.number)
        try stage.expect(values == [0, 0, 1, 1], "the pipeline got \(values)")
        stage.met("recalled reads", times: stage.simulation.counts[.readRecalled])
        stage.pass(.seconds(4))
        try stage.expect(try crowd(roles.outsider, stage) == 0, "reads went to a dead node")
        stage.start(roles.partner)
        stage.pass(.seconds(3))
        try stage.expect(try crowd(roles.outsider, stage) > 0, "the partner was not used again")
    }

    private static func loseFirstReply(_ stage: Stage) throws(ScenarioError) {
        let roles = try Roles(stage)
        let simulation = stage.simulation
        try crowd(roles.outsider, stage)
        simulation.network.stash(.kinds([.readReply]), from: roles.partner, to: roles.outsider)
        stage.send(2, read)
        stage.pass(.milliseconds(20))
        stage.met(
            "lost replies",
            times: simulation.network.stashed(from: roles.partner, to: roles.outsider))
        simulation.network.dropStash(from: roles.partner, to: roles.outsider)
        stage.send(2, read)
        stage.pass(.milliseconds(20))
        try stage.call(1, increment)
        let values = try stage.awaitReplies(2).map(\.number)
        try stage.expect(values == [1, 1], "the reads got \(values)")
    }

    private static func recallAfterSplit(_ stage: Stage) throws(ScenarioError) {
        let roles = try Roles(stage)
        let simulation = stage.simulation
        try crowd(roles.outsider, stage)
        simulation.network.stash(.kinds([.partnerRead]), from: roles.outsider, to: roles.partner)
        simulation.network.stash(.kinds([.forwardRead]), from: roles.outsider, to: roles.leader)
        stage.send(2, read)
        // The key is in the upper half.
        try stage.call(1, ClientCommand("SKEIN.SPLIT", "1"))
        try stage.wait("the new group") { stage.reading(roles.leader, 2) != nil }
        try stage.require(simulation.counts[.readRecalled] == 0, "the recall came first")
        stage.pass(.seconds(1))
        stage.met("recalled reads", times: simulation.counts[.readRecalled])
        stage.send(2, increment)
        stage.pass(.milliseconds(200))
        for node in [roles.partner, roles.leader] {
            simulation.network.releaseStash(from: roles.outsider, to: node, now: simulation.now)
        }
        let values = try stage.awaitReplies(2).map(\.number)
        try stage.expect(values == [0, 1], "the read and the write got \(values)")
    }

    private static func readThroughChanges(_ stage: Stage) throws(ScenarioError) {
        let roles = try Roles(stage)
        let simulation = stage.simulation
        func follower(of group: UInt32) -> Int {
            stage.nodes.first { stage.reading($0, group)?.isLeader == false } ?? roles.partner
        }
        // After the split the keys are in different groups.
        let both = ClientCommand("MGET", "a", "b")
        func keepReading(_ group: UInt32, _ command: String, until isDone: () -> Bool)
            throws(ScenarioError)
        {
            let near = follower(of: group)
            let far = stage.nodes.last { stage.reading($0, group) == nil } ?? roles.outsider
            for client in 2...5 { try stage.connect(client, to: client < 4 ? far : near) }
            let before = sharedReads(stage)
            for round in 0..<2000 where round < 40 || !isDone() {
                if round % 40 == 10, !isDone() { simulation.operate(command) }
                let value = try stage.call(1, increment).number
                for node in [near, far] { try stage.holdLoop(node) }
                for client in 2...5 { stage.send(client, read, read, read, both) }
                stage.pass(.milliseconds(2))
                for node in [near, far] { stage.goOn(node) }
                for client in 2...5 {
                    let replies = try stage.awaitReplies(client)
                    try stage.expect(
                        replies.map { ($0.elements.first ?? $0).number }
                            == Array(repeating: value, count: 4),
                        "during \(command) reads got \(replies.map(\.summary))")
                }
                stage.pass(.milliseconds(20))
            }
            try stage.expect(isDone(), "\(command) did not end")
            stage.met("follower reads during \(command)", times: sharedReads(stage) - before)
        }
        try keepReading(1, "SKEIN.SPLIT 1 8192") { stage.leader(of: 2) != nil }
        try keepReading(2, "SKEIN.MERGE 1 2") { stage.leader(of: 3) != nil }
        stage.pass(.milliseconds(500))
        let drained = follower(of: 3)
        try keepReading(3, "SKEIN.DRAIN \(drained)") { stage.reading(drained, 3) == nil }
    }

    private static func meterReads(_ stage: Stage) throws(ScenarioError) {
        let roles = try Roles(stage)
        try crowd(roles.outsider, stage)
        stage.pass(.seconds(2))
        let before = stage.simulation.nodes[roles.leader].process?.accesses(of: 1) ?? 0
        stage.met("reads at a partner", times: try crowd(roles.outsider, stage))
        stage.pass(.seconds(2))
        let after = stage.simulation.nodes[roles.leader].process?.accesses(of: 1) ?? 0
        try stage.expect(after - before == 60, "the leader counted \(after - before) of 60 reads")
    }

    private static func readLargeValue(_ stage: Stage) throws(ScenarioError) {
        let roles = try Roles(stage)
        let value = String(repeating: "0123456789", count: 30_000)
        try crowd(roles.outsider, stage)
        try stage.call(1, ClientCommand("SET", "a", value, "PX", "500"))
        let before = sharedReads(stage)
        stage.send(2, read, ClientCommand("STRLEN", "a"))
        try stage.expect(
            try stage.awaitReplies(2) == [.bulk(Array(value.utf8)), .integer(300_000)],
            "the value is wrong")
        stage.pass(.milliseconds(500))
        try stage.expect(
            try stage.call(2, ClientCommand("EXISTS", "a")).number == 0, "the key has not expired")
        stage.met("reads at a partner", times: sharedReads(stage) - before)
        try stage.expect(stage.simulation.counts[.readRecalled] == 0, "the partner did not reply")
    }
}
