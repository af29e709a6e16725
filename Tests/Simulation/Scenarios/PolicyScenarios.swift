internal import Bytes
internal import Cluster
internal import RESP

@testable import Simulator

/// Voters and leaders follow the placement policy.
extension Scenario {
    static let policyScenarios: [Scenario] = [
        Scenario(
            "policy-change", "voters and leaders follow a new policy while clients write",
            options: { policyOptions("aaabc", ["leader-region": "a"]) }, play: changePolicy),
        Scenario(
            "policy-refusals", "no command makes a policy impossible, but a dead region can go",
            options: { policyOptions("aabc", ["survive": "region"]) }, play: refuseAgainstPolicy),
        Scenario(
            "policy-zone-dead-node", "under survive zone, a dead voter's place stays in its region",
            options: { policyOptions("aaab", ["leader-region": "a"]) }
        ) { (stage) throws(ScenarioError) in
            stage.kill(3)
            stage.pass(.seconds(8))
            stage.met("nodes declared dead", times: stage.count("node-declared-dead"))
            try stage.expect(stage.voterRegions == ["aaa"], "voters in \(stage.voterRegions)")
            stage.start(3)
        },
        Scenario(
            "policy-leader-returns",
            "leaders return after each outage, despite leader-priority and a repair that is stuck",
            options: {
                var options = policyOptions("aabbc", ["survive": "region", "leader-region": "a b"])
                options.replicationFactor = 5
                options.priorities = [0, 0, 200, 200, 300]
                return options
            }, play: returnLeaders),
        Scenario(
            "policy-override",
            "a tag's block is split off, moves, and merges only without its override",
            options: { policyOptions("aaabc", ["leader-region": "a"]) }, play: overridePolicy),
        Scenario(
            "policy-files", "a restart can change a node's region, but adds nothing to the policy",
            options: { policyOptions("abcc", ["survive": "region"]) }, play: restartWithOtherFiles),
        Scenario(
            "policy-largest-region-lost",
            "a region with most nodes serves no revoked user, and the others restart without it",
            options: { policyOptions("aaabc", ["survive": "region", "leader-region": "b"]) },
            play: loseLargestRegion),
        Scenario(
            "revocation-by-three-of-seven",
            "four nodes without the system group's majority serve no revoked user",
            options: {
                var options = policyOptions("aaaaaaa", [:])
                options.replaceAfterSeconds = 900
                return options
            }, play: revokeInSmallerPart),
        Scenario(
            "revocation-beside-drained-nodes",
            "three of five nodes, two of which are drained, serve no revoked user",
            options: {
                var options = policyOptions("aaaaa", [:])
                options.replaceAfterSeconds = 900
                return options
            }, play: revokeBesideDrainedNodes),
        Scenario(
            "policy-towards-dead-nodes",
            "the system group keeps three voters if a new policy wants nodes that are down",
            options: {
                var options = policyOptions("aaabbb", ["leader-region": "a"])
                options.replaceAfterSeconds = 900
                return options
            }, play: moveTowardsDeadNodes),
    ]

    /// - Parameter letters: the region of each node.
    private static func policyOptions(_ letters: String, _ directives: [String: String])
        -> SwarmOptions
    {
        var options = regions(
            letters.map { String($0) }, roundTrip: .milliseconds(20), directives: directives)
        options.replaceAfterSeconds = 3
        return options
    }

    private static func changePolicy(_ stage: Stage) throws(ScenarioError) {
        try stage.expect(stage.voterRegions == ["aaa"], "founded in \(stage.voterRegions)")
        stage.releaseClients(2...3)
        try stage.administer("CONFIG", "SET", "survive", "region", "leader-region", "b")
        try stage.awaitVoters(in: "abc")
        for group: UInt32 in 0...1 { try stage.waitForLeader(of: group, in: "b") }
        // The system group must survive the loss, too.
        stage.isolate(region: "a")
        try stage.administer("CONFIG", "SET", "leader-region", "c", at: 4)
        try stage.waitForLeader(in: "c")
        stage.rejoin(region: "a")
        try stage.administer("CONFIG", "SET", "survive", "zone", "leader-region", "a", at: 4)
        try stage.awaitVoters(in: "aaa")
    }

    private static func refuseAgainstPolicy(_ stage: Stage) throws(ScenarioError) {
        try stage.administer(
            "CONFIG", "SET", "leader-region", "x", refusal: "known regions: a, b, c")
        try stage.administer("CONFIG", "SET", "replication-factor", "5", refusal: "only 4")
        try stage.administer("SKEIN.DRAIN", "4", refusal: "3 regions")
        try stage.administer("SKEIN.FORGET", "4", refusal: "3 regions")
        stage.kill(4)
        stage.simulation.absent.insert(4)
        stage.pass(.seconds(8))
        try stage.expect(stage.voterRegions == ["abc"], "voters in \(stage.voterRegions)")
        try stage.administer("SKEIN.FORGET", "4")
        try stage.awaitVoters(in: "aab")
        try stage.expect(stage.count("policy-unmet") > 0, "nobody reports the unmet policy")
    }

    /// Revokes a permission through node 5 after `cut` has separated it from node 1, where the user reads.
    private static func revoke(_ stage: Stage, after cut: () -> Void) throws(ScenarioError) {
        let read = ClientCommand("GET", "n")
        try stage.administer("SET", "n", "1")
        try stage.administer("ACL", "SETUSER", "ann", "on", ">pw", "~n", "+@all")
        try stage.call(2, to: 1, ClientCommand("AUTH", "ann", "pw"))
        try stage.call(2, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL", "CATCHUP"))
        try stage.expect(try stage.call(2, read).number == 1, "the user cannot read")
        cut()
        stage.pass(.seconds(2))
        try stage.administer("ACL", "SETUSER", "ann", "-get", at: 5)
        stage.met("revocations by a minority of the nodes")
        stage.send(2, read)
        stage.pass(.milliseconds(500))
        try stage.expect(stage.replies(2).first?.number == nil, "a revoked user reads")
    }

    private static func revokeInSmallerPart(_ stage: Stage) throws(ScenarioError) {
        try stage.awaitSystemVoters(in: "aaaaa")
        try revoke(stage, separating: [1, 4, 6, 7], from: [2, 3, 5])
    }

    private static func revokeBesideDrainedNodes(_ stage: Stage) throws(ScenarioError) {
        for node in ["2", "3"] { try stage.administer("SKEIN.DRAIN", node) }
        try stage.awaitSystemVoters(in: "aaa")
        stage.pass(.seconds(10))
        try revoke(stage, separating: [1, 2, 3], from: [4, 5])
    }

    private static func revoke(_ stage: Stage, separating most: [Int], from rest: [Int])
        throws(ScenarioError)
    {
        let links = most.flatMap { one in rest.flatMap { [(one, $0), ($0, one)] } }
        try revoke(stage) { for (from, to) in links { stage.block(from: from, to: to) } }
        for (from, to) in links { stage.unblock(from: from, to: to) }
    }

    private static func loseLargestRegion(_ stage: Stage) throws(ScenarioError) {
        try stage.awaitSystemVoters(in: "abc")
        try revoke(stage) { stage.isolate(region: "a") }
        try stage.administer("SKEIN.READY", refusal: "majority")
        for node in 4...5 { stage.kill(node) }
        for node in 4...5 { stage.start(node) }
        stage.pass(.seconds(8))
        try stage.administer("INCR", "n", at: 5)
        stage.rejoin(region: "a")
    }

    private static func moveTowardsDeadNodes(_ stage: Stage) throws(ScenarioError) {
        try stage.awaitSystemVoters(in: "aaa")
        for node in 5...6 { stage.kill(node) }
        stage.pass(.seconds(2))
        try stage.administer("CONFIG", "SET", "leader-region", "b", refusal: "no majority")
        stage.start(5)
        stage.pass(.seconds(3))
        try stage.administer("CONFIG", "SET", "leader-region", "b")
        stage.pass(.seconds(10))
        try stage.awaitSystemVoters(in: "abb")
        stage.start(6)
        try stage.awaitSystemVoters(in: "bbb")
        try stage.awaitVoters(in: "bbb")
    }

    private static func returnLeaders(_ stage: Stage) throws(ScenarioError) {
        try stage.waitForLeader(in: "a")
        for round in 1...3 {
            stage.isolate(region: "a")
            try stage.waitForLeader(in: "b")
            stage.rejoin(region: "a")
            // No other node can take its place.
            if round == 3 { stage.kill(5) }
            stage.pass(.seconds(2))
            for group: UInt32 in 0...1 {
                try stage.waitForLeader(of: group, in: "a", within: .seconds(20))
            }
            stage.met("returns of the leaders")
        }
        let transfers = stage.count("leader-transfer")
        stage.pass(.seconds(25))
        try stage.expect(stage.count("leader-transfer") == transfers, "the leaders do not stay")
        stage.start(5)
    }

    private static func overridePolicy(_ stage: Stage) throws(ScenarioError) {
        try stage.administer("SET", "{eu}key", "1")
        try stage.administer(
            "CONFIG", "SET", "placement-overrides", "{eu} survive=region leader-region=c")
        try stage.awaitVoters(in: "aaa", "abc", "aaa")
        try stage.waitForLeader(of: 2, in: "c")
        try stage.administer("SKEIN.MERGE", "1", "2", refusal: "placement-overrides")
        try stage.administer(
            "CONFIG", "SET", "placement-overrides", "", "auto-split", "yes", "auto-merge", "yes")
        try stage.awaitVoters(in: "aaa")
        let reply = try stage.call(1, ClientCommand("INCR", "{eu}key"))
        try stage.expect(reply == .integer(2), "INCR: \(reply.summary)")
    }

    private static func restartWithOtherFiles(_ stage: Stage) throws(ScenarioError) {
        try stage.awaitHolders([1, 2, 3], within: .seconds(5))
        stage.kill(3)
        stage.simulation.nodes[3].directives = ["region": "b", "leader-region": "b"]
        stage.start(3)
        try stage.wait("the new label") { stage.simulation.map?.region(of: 3) == "b" }
        try stage.awaitVoters(in: "abc")
        let leaders = stage.simulation.map?.policies.base.leaderRegions
        try stage.expect(leaders == [], "two files were blended into one policy")
        try stage.expect(stage.count("setting-differs", on: 3) > 0, "the file is ignored silently")
    }
}

extension Stage {
    /// For each group, the regions of its present and future voters, as in "aab".
    fileprivate var voterRegions: [String] {
        guard let map = simulation.map else { return [] }
        return map.groups.map { group in
            Set(group.placement.voters + group.placement.target).map(map.region).sorted().joined()
        }
    }

    fileprivate func awaitSystemVoters(in regions: String) throws(ScenarioError) {
        try wait("the system group to vote in \(regions)", within: .seconds(30)) {
            guard let leader = leader(of: 0),
                let voters = simulation.nodes[leader].process?.voters(of: 0)
            else {
                return false
            }
            return voters.map { region(of: $0) }.sorted().joined() == regions
        }
    }

    fileprivate func awaitVoters(in regions: String...) throws(ScenarioError) {
        for _ in 0..<200 where voterRegions != regions { pass(.milliseconds(200)) }
        try expect(voterRegions == regions, "voters in \(voterRegions), not in \(regions)")
        met("placements that followed the policy")
    }

    /// Sends a command that must succeed, or else fail with an error that contains `refusal`.
    fileprivate func administer(_ words: String..., at node: Int = 1, refusal: String? = nil)
        throws(ScenarioError)
    {
        let reply = try call(1, to: node, ClientCommand(words))
        let isExpected =
            refusal.map { reply.isError && reply.summary.contains($0) } ?? !reply.isError
        try expect(isExpected, "\(words.joined(separator: " ")): \(reply.summary)")
    }
}
