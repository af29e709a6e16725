internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Elections during power cuts, partial partitions and
/// idle periods: S8, S12, S13 and S16 of the list.
extension Scenario {
    static let electionScenarios: [Scenario] = [
        Scenario(
            "election-power-cuts",
            "power fails at every moment of an election: nobody votes twice", options: slowDisks,
            play: electionPowerCuts),
        Scenario(
            "cut-off-node-returns",
            "a node returns after a long isolation and causes no election", play: nodeReturns),
        Scenario(
            "deaf-follower", "a node that no longer hears its leader causes no election",
            play: deafFollower),
        Scenario(
            "behind-in-its-term",
            "the only electable node has missed a term and learns of it from a refused vote",
            play: behindInTerm),
        Scenario(
            "all-graphs",
            "every directed link graph of three nodes: a connected majority makes progress",
            play: allGraphs),
        Scenario(
            "idle-groups",
            "hundreds of groups fall idle, wake up all at once, are read, and lose their leader",
            options: manyGroups, play: idleGroups),
    ]

    private static func slowDisks() -> SwarmOptions {
        var options = threeNodes()
        options.disk.sync = .milliseconds(1) ... .milliseconds(3)
        options.disk.survival = 0.3
        return options
    }

    private static func manyGroups() -> SwarmOptions {
        var options = threeNodes()
        options.groups = 256
        options.clients = idleClients + 2
        return options
    }

    /// Two of the nodes lose power during an election, a little later in each round.
    private static func electionPowerCuts(_ stage: Stage) throws(ScenarioError) {
        let simulation = stage.simulation
        for round in 1...25 {
            let leader = try stage.waitForLeader()
            let term = stage.reading(leader)?.term ?? 0
            stage.kill(leader, powerCut: round % 2 == 0)
            // Followers campaign some time after the leader's
            // last ping. From then on cuts follow closely.
            _ = simulation.advance(within: .seconds(2)) {
                stage.nodes.contains { stage.reading($0)?.term ?? 0 > term }
            }
            stage.pass(.microseconds(Int64(round % 20) * 300))
            let isOpen = stage.leader(except: leader) == nil
            for other in stage.others(than: leader) { stage.kill(other, powerCut: true) }
            if isOpen { stage.met("elections cut short") }
            for node in stage.nodes.shuffled(using: &simulation.faultRandom) {
                stage.start(node)
                stage.pass(.milliseconds(Int64(round % 5) * 60))
            }
            _ = try stage.waitForLeader()
        }
        let reply = try stage.call(1, to: try stage.waitForLeader(), ClientCommand("SET", "v", "1"))
        try stage.expect(reply == .simple("OK"), "SET: \(reply.summary)")
    }

    /// How often a node has asked whether it would get votes.
    private static func campaigns(of node: Int, _ stage: Stage) -> Int {
        stage.simulation.nodes[node].lines.count { $0.contains("preCandidate") }
    }

    private static func nodeReturns(_ stage: Stage) throws(ScenarioError) {
        for round in 0..<6 {
            let leader = try stage.waitForLeader()
            let term = stage.reading(leader)?.term
            let other = stage.others(than: leader)[round % 2]
            let asked = campaigns(of: other, stage)
            stage.isolate(other)
            // Half of the rounds also restart the node, so that it forgets that there is a leader.
            if round >= 3 {
                stage.kill(other)
                stage.start(other)
            }
            stage.pass(.seconds(4))
            let nowAsked = campaigns(of: other, stage)
            if nowAsked > asked { stage.met("nodes that asked for votes in vain") }
            stage.rejoin(other)
            stage.pass(.seconds(2))
            try stage.expect(
                stage.reading(leader)?.isLeader == true && stage.reading(leader)?.term == term,
                "round \(round): a node that came back cost an election")
            try stage.expect(
                stage.reading(other)?.term == term, "round \(round): it did not find back")
            let reply = try stage.call(1, to: other, ClientCommand("SET", "c", "\(round)"))
            try stage.expect(reply == .simple("OK"), "SET: \(reply.summary)")
        }
    }

    /// One follower hears the others, but not the leader. It asks the third node for its vote, which
    /// has a leader and refuses.
    private static func deafFollower(_ stage: Stage) throws(ScenarioError) {
        for round in 0..<4 {
            let leader = try stage.waitForLeader()
            let term = stage.reading(leader)?.term
            let other = stage.others(than: leader)[round % 2]
            let asked = campaigns(of: other, stage)
            stage.block(from: leader, to: other)
            stage.pass(.seconds(4))
            let nowAsked = campaigns(of: other, stage)
            stage.met("nodes that asked for votes in vain", times: nowAsked - asked)
            for node in stage.nodes {
                try stage.expect(
                    stage.reading(node)?.term == term, "round \(round): n\(node) began a term")
            }
            stage.unblock(from: leader, to: other)
            stage.pass(.seconds(1))
            try stage.expect(
                stage.reading(leader)?.isLeader == true && stage.reading(leader)?.term == term,
                "round \(round): a node that heard its leader again cost an election")
        }
    }

    /// The isolated leader has the longest log. Meanwhile another node starts a new term but cannot
    /// win, because the third node is down. The old leader must then be elected by that node,
    /// although only that node knows the new term.
    private static func behindInTerm(_ stage: Stage) throws(ScenarioError) {
        for round in 1...4 {
            let old = try stage.waitForLeader()
            let others = stage.others(than: old)
            let term = stage.reading(old)?.term ?? 0
            try stage.connect(1, to: old)
            stage.isolate(old)
            // A partition only delays messages. These must be lost, or they would reveal the new term.
            let links = others.flatMap { [(old, $0), ($0, old)] }
            for (from, to) in links {
                stage.simulation.network.stash(.kinds([.raft]), from: from, to: to)
            }
            stage.send(1, ClientCommand("SET", "b", "\(round)"))
            try stage.wait("another node to begin a term") {
                others.contains { stage.reading($0)?.term ?? 0 > term }
            }
            let ahead = others.filter { stage.reading($0)?.term ?? 0 > term }
            let third = others.first { !ahead.contains($0) } ?? others[0]
            stage.kill(third)
            stage.pass(.seconds(1))
            try stage.require(
                ahead.count == 1 && stage.reading(ahead[0])?.isLeader == false
                    && stage.reading(old)?.isLeader == false
                    && stage.reading(old)?.term ?? 0 < stage.reading(ahead[0])?.term ?? 0,
                "the terms are not apart")
            try stage.require(
                stage.reading(old)?.lastIndex ?? 0 > stage.reading(ahead[0])?.lastIndex ?? 0,
                "the cut off node has nothing of its own")
            stage.met("nodes that were behind in their term")
            for (from, to) in links { stage.simulation.network.dropStash(from: from, to: to) }
            stage.rejoin(old)
            try stage.wait("the node with the longer log to lead", within: .seconds(3)) {
                stage.reading(old)?.isLeader == true
            }
            stage.start(third)
            stage.pass(.seconds(1))
        }
    }

    private static func allGraphs(_ stage: Stage) throws(ScenarioError) {
        let pairs: [(from: Int, to: Int)] = stage.nodes.flatMap { from in
            stage.nodes.filter { $0 != from }.map { (from, $0) }
        }
        for graph in 0..<(1 << pairs.count) {
            let isCut = { (pair: Int) in graph >> pair & 1 == 1 }
            for pair in pairs.indices where isCut(pair) {
                stage.block(from: pairs[pair].from, to: pairs[pair].to)
            }
            // Two nodes that hear each other are a majority, so one of them
            // must become leader and serve. A third node that cannot hear a
            // working leader serves nobody; its clients must use another node.
            var coupled: Set<Int> = []
            for one in stage.nodes {
                for other in stage.nodes where one < other {
                    let isWhole = pairs.indices.allSatisfy {
                        !isCut($0) || Set([pairs[$0].from, pairs[$0].to]) != [one, other]
                    }
                    if isWhole { coupled.formUnion([one, other]) }
                }
            }
            if !coupled.isEmpty {
                stage.pass(.milliseconds(200))
                let began = stage.simulation.now
                func server() -> Int? {
                    stage.nodes.first {
                        coupled.contains($0) && stage.reading($0)?.hasCommittedInTerm == true
                    }
                }
                try stage.wait("graph \(graph) to be led", within: .seconds(3)) {
                    server() != nil
                }
                let node = server() ?? 1
                try stage.connect(1, to: node)
                let reply = try stage.call(
                    1, ClientCommand("SET", "g", "\(graph)"), within: .seconds(6))
                try stage.expect(
                    reply == .simple("OK"), "graph \(graph), node \(node): \(reply.summary)")
                try stage.expect(
                    stage.simulation.now - began < .seconds(3),
                    "graph \(graph): a write took \((stage.simulation.now - began).milliseconds) ms"
                )
                if graph > 0 { stage.met("graphs with a connected majority") }
            } else {
                stage.pass(.seconds(1))
                stage.met("graphs without one")
            }
            for pair in pairs.indices where isCut(pair) {
                stage.unblock(from: pairs[pair].from, to: pairs[pair].to)
            }
            stage.pass(.milliseconds(700))
            _ = try stage.waitForLeader()
        }
    }

    /// Writes to all groups at once, waits until they are idle, and reads from all of them. Then
    /// the node that leads most of them dies, or is isolated while clients read from it.
    private static func idleGroups(_ stage: Stage) throws(ScenarioError) {
        let simulation = stage.simulation
        let groups = simulation.options.groups
        for round in 1...2 {
            for client in 1...idleClients {
                try stage.connect(client, to: 1 + client % stage.nodes.count)
            }
            let before = stage.readings()
            try writeAll("\(round)", stage)
            stage.pass(.seconds(2))
            // An entry of a consistency check may be in flight at either moment, but not at both.
            let earlier = stage.readings()
            stage.pass(.milliseconds(50))
            let after = stage.readings()
            for group in 1...groups {
                try stage.expect(
                    [earlier, after].contains { Set($0.map { $0?[group].applied }).count == 1 },
                    "round \(round): group \(group) is at rest and not everywhere applied")
                if after[0]?[group].lastIndex ?? 0 > before[0]?[group].lastIndex ?? 0 {
                    stage.met("groups that woke at once")
                }
            }
            for client in 1...idleClients {
                stage.send(client, keys(of: client).map { ClientCommand("GET", $0) })
            }
            for client in 1...idleClients {
                let replies = try stage.awaitReplies(client, within: .seconds(1))
                try stage.expect(
                    replies == keys(of: client).map { _ in .bulk(Array("\(round)".utf8)) },
                    "round \(round): client \(client) read \(Set(replies.map(\.summary)).sorted())")
                stage.met("reads in sleeping groups", times: replies.count)
            }
            try stage.expect(
                stage.readings().map { $0?.map(\.term) } == before.map { $0?.map(\.term) },
                "round \(round): it cost elections to wake the groups, or to read")
            try loseLeader(stage, round, after)
        }
    }

    /// Each client has its own pipeline: within one connection, commands wait for those before
    /// them, even in other groups.
    private static let idleClients = 60

    private static func keys(of client: Int) -> [String] { (0..<20).map { "idle:\(client):\($0)" } }

    private static func writeAll(
        _ value: String, _ stage: Stage, except cut: Int? = nil
    ) throws(ScenarioError) {
        let clients = (1...idleClients).filter { stage.simulation.clients[$0].node != cut }
        for client in clients {
            stage.send(client, keys(of: client).map { ClientCommand("SET", $0, value) })
        }
        for client in clients {
            let replies = try stage.awaitReplies(client, within: .seconds(3))
            try stage.expect(
                replies.allSatisfy { $0 == .simple("OK") },
                "\(value): \(Set(replies.map(\.summary)).sorted())")
        }
    }

    private static func loseLeader(
        _ stage: Stage, _ round: Int, _ before: [[ReplicaReading]?]
    ) throws(ScenarioError) {
        let simulation = stage.simulation
        let leads = before.map { ($0 ?? []).count { $0.isLeader && $0.group > 0 } }
        guard let victim = stage.nodes.max(by: { leads[$0 - 1] < leads[$1 - 1] }) else { return }
        stage.met("sleeping groups that lost their leader", times: leads[victim - 1])
        let isCut = round % 2 == 0
        if isCut { stage.isolate(victim) } else { stage.kill(victim) }
        let began = simulation.now
        let areLed = simulation.advance(inSteps: .milliseconds(5), within: .seconds(3)) {
            let others = stage.readings(except: victim)
            return (1...simulation.options.groups).allSatisfy { group in
                others.contains { $0?[group].hasCommittedInTerm == true }
            }
        }
        let took = (simulation.now - began).milliseconds
        try stage.expect(areLed, "round \(round): \(took) ms without a leader")
        if isCut {
            // Read at the isolated node what other nodes
            // have overwritten, in groups that were idle.
            try writeAll("cut", stage, except: victim)
            let client = victim - 1 == 0 ? stage.nodes.count : victim - 1
            try stage.require(simulation.clients[client].node == victim, "another node's client")
            stage.send(client, keys(of: client + 1).map { ClientCommand("GET", $0) })
            stage.pass(.milliseconds(300))
            try stage.expect(
                stage.replies(client).isEmpty, "a node that is cut off answered for a group")
            stage.rejoin(victim)
        } else {
            stage.start(victim)
        }
        stage.pass(.seconds(2))
    }
}
