internal import Bytes
internal import RESP

@testable import Simulator

/// Which nodes hold a group: zones, hosts, the number of replicas, and nodes that are gone for long.
extension Scenario {
    static let placementScenarios: [Scenario] = [
        Scenario(
            "place-zones",
            "every group has a replica in each zone, as long as the zone has a node to take it",
            options: { zoned("aabbcc", groups: 6) }, play: spreadOverZones),
        Scenario(
            "place-system-voters",
            "the system group goes on with one node of each zone, though they are three of seven",
            options: { zoned("aaaaabc", groups: 1) }, play: voteInAllZones),
        Scenario(
            "place-hosts",
            "no host gets two replicas or two system voters: at the founding, in a drain, or after a node's death",
            options: {
                var options = weighing(nodes: 6, groups: 4)
                options.machines = ["a", "a", "b", "b", "c", "c"]
                options.replaceAfterSeconds = 5
                return options
            }, play: keepHostsApart),
        Scenario(
            "place-few-hosts",
            "two hosts hold two replicas, though they have four nodes and replication-factor is 3",
            options: {
                var options = weighing(nodes: 4, groups: 1)
                options.machines = ["a", "a", "b", "b"]
                return options
            }, play: makeDoWithTwoHosts),
        Scenario(
            "place-factor",
            "a group follows replication-factor up and down, and no drain leaves it short",
            options: { weighing(nodes: 5, groups: 1) }, play: followFactor),
        Scenario(
            "place-replace",
            "a node is replaced after node-replace-after and no sooner, and is used again when it is back",
            options: {
                var options = weighing(nodes: 4, groups: 1)
                options.replaceAfterSeconds = 10
                return options
            }, play: replaceAbsent),
    ]

    /// One node for each letter, in the zone of that name.
    private static func zoned(_ letters: String, groups: Int) -> SwarmOptions {
        var options = weighing(nodes: letters.count, groups: groups)
        options.zones = letters.map { "\($0)" }
        return options
    }

    private static func spreadOverZones(_ stage: Stage) throws(ScenarioError) {
        func expectZones(_ count: Int, _ when: String) throws(ScenarioError) {
            try stage.awaitBalance()
            stage.pass(.seconds(1))
            for group in 1...UInt32(6) {
                let nodes = stage.holders(of: group)
                let zones = Set(nodes.map(stage.simulation.options.zone))
                try stage.expect(
                    nodes.count == 3 && zones.count == count,
                    "\(when), g\(group) is on the nodes \(nodes)")
            }
        }
        try stage.connect(1, to: 2)
        try expectZones(3, "at first")
        // The zone's other node cannot take a replica at first.
        stage.kill(6)
        try stage.drain(5)
        for step in 0..<100 {
            if step == 15 { stage.start(6) }
            stage.pass(.milliseconds(100))
            // Each line ends with the nodes that the group is to be on, ascending.
            try stage.expect(
                stage.placements.allSatisfy { $0.hasSuffix("5]") || $0.hasSuffix("6]") },
                "a group leaves a zone for a while: \(stage.placements)")
        }
        try expectZones(3, "with one node in a zone")
        try stage.drain(6)
        try expectZones(2, "with two zones")
        try stage.drain(5, "OFF")
        try expectZones(3, "when the zone is back")
        stage.met("zones that went and came back")
    }

    private static func voteInAllZones(_ stage: Stage) throws(ScenarioError) {
        stage.pass(.seconds(5))
        for node in 2...5 { stage.kill(node) }
        stage.pass(.seconds(3))
        try split(stage, 1, at: 4, through: 1)
        try awaitGroup(stage, 2)
        stage.met("changes by a minority of the nodes")
        for node in 2...5 { stage.start(node) }
    }

    private static func keepHostsApart(_ stage: Stage) throws(ScenarioError) {
        func expectAllHosts(_ when: String) throws(ScenarioError) {
            for group in 1...UInt32(4) {
                let nodes = stage.holders(of: group)
                try stage.expect(
                    nodes.map(stage.simulation.options.machine) == ["a", "b", "c"],
                    "\(when), g\(group) is on the nodes \(nodes)")
            }
        }
        func settle(_ when: String) throws(ScenarioError) {
            try stage.awaitBalance()
            stage.pass(.seconds(2))
            try expectAllHosts(when)
        }
        try expectAllHosts("at the founding")
        try stage.drain(5)
        try settle("after a drain")
        let refusal = try stage.call(1, ClientCommand("SKEIN.DRAIN", "6"))
        try stage.expect(refusal.isError, "the last node of a host is drained")
        try stage.drain(5, "OFF")
        try settle("after balancing")
        stage.kill(3)
        stage.pass(.seconds(8))
        try settle("after a node's death")
        stage.met("replicas that moved within their host")
        // The voters are 1, 4 and 5. Had all five live nodes a vote, two would be no majority.
        for node in [2, 5, 6] { stage.kill(node) }
        stage.pass(.seconds(3))
        let reply = try stage.call(1, to: 1, ClientCommand("CONFIG", "SET", "split-load", "7"))
        try stage.expect(!reply.isError, "the system group needs a third host: \(reply.summary)")
        stage.met("changes by one node on each of two hosts")
        for node in [2, 3, 5, 6] { stage.start(node) }
    }

    private static func makeDoWithTwoHosts(_ stage: Stage) throws(ScenarioError) {
        stage.pass(.seconds(5))
        try stage.expect(stage.holders() == [1, 3], "the group is on \(stage.holders())")
        try stage.drain(3)
        try stage.awaitHolders([1, 4], within: .seconds(10))
        stage.met("groups with fewer replicas than the factor")
    }

    private static func followFactor(_ stage: Stage) throws(ScenarioError) {
        func set(_ factor: Int) throws(ScenarioError) {
            try stage.call(
                1, to: 2, ClientCommand("CONFIG", "SET", "replication-factor", "\(factor)"))
            try stage.wait("\(factor) replicas", within: .seconds(10)) {
                stage.holders().count == factor
            }
            try stage.awaitBalance()
            stage.met("changes of the factor")
        }
        try set(5)
        let reply = try stage.call(1, ClientCommand("SKEIN.DRAIN", "5"))
        try stage.expect(reply.isError, "four nodes are to hold five replicas")
        try set(1)
    }

    private static func replaceAbsent(_ stage: Stage) throws(ScenarioError) {
        stage.kill(3)
        stage.pass(.seconds(8))
        try stage.expect(stage.holders() == [1, 2], "the node is replaced too soon")
        try stage.awaitHolders([1, 2, 4], within: .seconds(8))
        stage.met("nodes that were given up")
        stage.start(3)
        stage.pass(.seconds(3))
        try stage.drain(4)
        try stage.awaitHolders([1, 2, 3], within: .seconds(10))
    }
}
