internal import Bytes
internal import RESP

@testable import Simulator

/// Partial partitions of clusters that are too large to try every graph: S13 of the list.
extension Scenario {
    static let graphScenarios: [Scenario] = [
        Scenario(
            "sampled-graphs",
            "hard and random link graphs of five nodes: a node that can lead does, and serves",
            options: { fully(5) },
            play: { (stage) throws(ScenarioError) in try sampledGraphs(stage, count: 40) }),
        Scenario(
            "sampled-graphs-seven", "the same on seven nodes", options: { fully(7) },
            play: { (stage) throws(ScenarioError) in try sampledGraphs(stage, count: 16) }),
    ]

    private static func fully(_ nodes: Int) -> SwarmOptions {
        var options = threeNodes()
        options.nodes = nodes
        // One client per node, one for INFO, and one for the final reads.
        options.clients = nodes + 2
        return options
    }

    /// How long a graph lasts, how long the cluster may go
    /// without answering a write, and how many terms may begin.
    private static let graphTime = Interval.seconds(5)
    private static let leaderless = Interval.seconds(3)
    private static let termsMax: UInt64 = 3

    private static let friends = "graphs in which a majority sees each other"
    private static let hubs = "graphs in which some node sees a majority"
    private static let nobody = "graphs in which nobody does"
    private static let partly = "leaders that did not see everybody"

    private static func sampledGraphs(_ stage: Stage, count: Int) throws(ScenarioError) {
        for what in [friends, hubs, nobody, partly] { stage.met(what, times: 0) }
        for number in 0..<count {
            try rest(stage, "before graph \(number)")
            let leader = try stage.waitForLeader()
            let kinds = LinkGraph.Kind.allCases
            let kind = kinds[number % kinds.count]
            let graph = LinkGraph(
                kind, nodes: Array(stage.nodes), leader: leader,
                random: &stage.simulation.faultRandom)
            let term = newestTerm(stage)
            for cut in graph.cuts { stage.block(from: cut.from, to: cut.to) }
            let name = "graph \(number) (\(kind): \(graph); \(leader) led)"
            if graph.hubs.isEmpty {
                try standStill(stage, graph, name)
            } else {
                try goOn(stage, graph, name)
            }
            let terms = newestTerm(stage) - term
            try stage.expect(terms <= termsMax, "\(name): \(terms) terms began")
            for cut in graph.cuts { stage.unblock(from: cut.from, to: cut.to) }
        }
    }

    private static func newestTerm(_ stage: Stage) -> UInt64 {
        stage.nodes.compactMap { stage.reading($0)?.term }.max() ?? 0
    }

    /// Waits until every node serves, all calls have ended, and all replicas have applied the same
    /// entries. What follows then depends on the links alone. (If the only node that can reach a
    /// majority lacks committed entries, Raft cannot elect a leader at all.)
    private static func rest(_ stage: Stage, _ when: String) throws(ScenarioError) {
        try stage.wait("\(when): all calls to be over", within: .seconds(8)) {
            stage.nodes.allSatisfy { stage.simulation.clients[$0].state != .waiting }
        }
        for node in stage.nodes {
            try stage.connect(node, to: node)
            let reply = try stage.call(node, ClientCommand("SET", "g", when), within: leaderless)
            try stage.expect(
                reply == .simple("OK"), "\(when), node \(node) is whole again: \(reply.summary)")
        }
        try stage.wait("\(when): all to be equal", within: .seconds(3)) {
            let readings = stage.nodes.map { stage.reading($0) }
            let first = readings.first??.lastIndex
            return readings.allSatisfy { $0?.applied == first && $0?.lastIndex == first }
        }
    }

    /// No node reaches a majority: no leader lasts longer
    /// than it takes to notice, and no new terms begin.
    private static func standStill(
        _ stage: Stage, _ graph: LinkGraph, _ name: String
    ) throws(ScenarioError) {
        stage.pass(.seconds(2))
        for node in stage.nodes where stage.reading(node)?.isLeader == true {
            throw .broken("\(name): node \(node) leads a majority that it does not see")
        }
        stage.met(nobody)
    }

    /// Some node can lead: commands at the leader and at every node that it reaches are answered,
    /// without long gaps. If a majority is fully connected, clients use all nodes all the time.
    /// Otherwise they use only the nodes that the leader reaches, so that the only possible leader
    /// does not miss committed entries.
    private static func goOn(
        _ stage: Stage, _ graph: LinkGraph, _ name: String
    ) throws(ScenarioError) {
        let simulation = stage.simulation
        let hasCore = !graph.core.isEmpty
        let began = simulation.now
        var lastWrite = began
        /// When a command at each node was last answered. A client may happen to send only reads for a
        /// second.
        var served = [Moment](repeating: .zero, count: stage.nodes.upperBound + 1)
        var writes = Set<Int>()
        while simulation.now - began < graphTime {
            let leader = graph.hubs.filter { stage.reading($0)?.hasCommittedInTerm == true }
                .max { (stage.reading($0)?.term ?? 0) < (stage.reading($1)?.term ?? 0) }
            let near = leader.map { graph.neighbours(of: $0) } ?? []
            for node in stage.nodes {
                if simulation.clients[node].state == .ready {
                    let isWrite = writes.remove(node) != nil
                    if stage.replies(node).last?.isError == false {
                        served[node] = simulation.now
                        if isWrite { lastWrite = simulation.now }
                    }
                    guard hasCore || near.contains(node) else { continue }
                    try sendStep(stage, node, &writes)
                } else if simulation.clients[node].state == .idle {
                    try stage.connect(node, to: node)
                }
            }
            stage.pass(.milliseconds(100))
            try stage.expect(
                simulation.now - lastWrite < leaderless,
                "\(name): no write was answered for \(leaderless.milliseconds) ms")
        }
        guard
            let leader = graph.hubs.first(where: { stage.reading($0)?.hasCommittedInTerm == true })
        else { throw .broken("\(name): nobody leads") }
        for node in graph.neighbours(of: leader) {
            let wait = simulation.now - served[node]
            try stage.expect(
                wait < .seconds(1),
                "\(name): \(leader) leads, and the last command at node \(node) was answered "
                    + "\(wait.milliseconds) ms ago")
        }
        stage.met(hasCore ? friends : hubs)
        if graph.neighbours(of: leader).count < stage.nodes.count {
            stage.met(partly)
        }
    }

    /// Sends the next call of some workload from the client that belongs to the node.
    private static func sendStep(
        _ stage: Stage, _ node: Int, _ writes: inout Set<Int>
    ) throws(ScenarioError) {
        let simulation = stage.simulation
        let workload = simulation.faultRandom.integer(0...simulation.workloads.count - 1)
        let call = simulation.workloads[workload].step(
            session: stage.session(node), now: simulation.now, random: &simulation.faultRandom)
        let name = String(decoding: call.command.arguments.first ?? [], as: UTF8.self)
        if ["SET", "RPUSH", "INCR", "INCRBY"].contains(name) { writes.insert(node) }
        stage.send(node, workload: workload, [call])
    }
}
