internal import Bytes
internal import RESP

@testable import Simulator

/// Regions that fail, and distances that change, while clients 2 to 5 record a history.
extension Scenario {
    static let regionOutageScenarios: [Scenario] = [
        Scenario(
            "outage-each-region",
            "each region is cut off in turn: writes resume within 2 s, and the leaders return within 30 s",
            options: { surviving(["a", "a", "b", "b", "c"]) }, play: isolateEachRegion),
        Scenario(
            "outage-with-witness", "the same with two regions that have keys, and a witness",
            options: { surviving(["a", "b", "c"], witnesses: [3]) }, play: isolateEachRegion),
        Scenario(
            "outage-of-power", "the same when each region loses power in turn",
            options: { surviving(["a", "a", "b", "b", "c"], witnesses: [5]) },
            play: crashEachRegion),
        Scenario(
            "outage-between-two", "the same when only two regions cannot reach each other",
            options: { surviving(["a", "b", "c"]) }, play: cutEachPair),
        Scenario(
            "distance-ramp",
            "the round trip rises to 300 ms and falls, with jitter and loss: no error and no election",
            options: { surviving(["a", "b", "c"], roundTrip: .milliseconds(1)) }, play: rampDistance
        ),
    ]

    private static let outageGroups = 2

    /// Every node has a voter of every group.
    private static func surviving(
        _ layout: [String], witnesses: [Int] = [], roundTrip: Interval = .milliseconds(50)
    ) -> SwarmOptions {
        var options = regions(
            layout, roundTrip: roundTrip, directives: ["survive": "region", "leader-region": "a b"])
        (options.groups, options.replicationFactor) = (outageGroups, layout.count)
        options.witnesses = witnesses
        options.workloads.append(.stale)
        options.client.think = .milliseconds(0) ... .milliseconds(200)
        return options
    }

    private static func isolateEachRegion(_ stage: Stage) throws(ScenarioError) {
        try beginUnderPolicy(stage)
        for region in ["a", "b", "c"] {
            stage.isolate(region: region)
            try expectResumption(in: region == "a" ? "b" : "a", "without \(region)", stage)
            stage.rejoin(region: region)
            try expectReturn(after: region, stage)
        }
    }

    private static func crashEachRegion(_ stage: Stage) throws(ScenarioError) {
        try beginUnderPolicy(stage)
        for region in ["a", "b", "c"] {
            stage.kill(region: region)
            try expectResumption(in: region == "a" ? "b" : "a", "without \(region)", stage)
            stage.start(region: region)
            try expectReturn(after: region, stage)
        }
    }

    /// Writes go through the third region. The relays by which the other two reach each other belong to the host, which
    /// is not simulated.
    private static func cutEachPair(_ stage: Stage) throws(ScenarioError) {
        try beginUnderPolicy(stage)
        for (one, other, third) in [("a", "b", "c"), ("a", "c", "b"), ("b", "c", "a")] {
            stage.isolate(region: one, from: other)
            try expectResumption(in: third, "without \(one)-\(other)", stage)
            stage.rejoin(region: one, with: other)
            try expectReturn(after: "\(one)-\(other)", stage)
        }
    }

    private static func rampDistance(_ stage: Stage) throws(ScenarioError) {
        let simulation = stage.simulation
        try beginUnderPolicy(stage)
        func terms() -> [UInt64] { stage.readings().flatMap { $0 ?? [] }.map(\.term) }
        let before = terms()
        var slowest = Interval.seconds(0)
        for roundTrip in [Interval.milliseconds(300), .milliseconds(1)] {
            stage.setLinks(
                RegionLink(roundTrip: roundTrip, jitter: 0.2, loss: 0.01), over: .seconds(60))
            let end = simulation.now + .seconds(60)
            while simulation.now < end {
                for node in stage.nodes {
                    try stage.connect(1, to: node)
                    slowest = max(slowest, try useEveryGroup(stage))
                    stage.pass(.milliseconds(100))
                }
                try stage.expect(terms() == before, "an election before \(simulation.now)")
            }
        }
        try stage.require(slowest > .milliseconds(500), "the regions were never far apart")
        stage.met("retransmissions", times: simulation.network.counts[.retransmitted])
    }

    private static func beginUnderPolicy(_ stage: Stage) throws(ScenarioError) {
        try awaitPolicyWithinLimit(stage)
        stage.releaseClients(2...5)
        stage.pass(.seconds(1))
    }

    private static func awaitPolicyWithinLimit(_ stage: Stage) throws(ScenarioError) {
        let simulation = stage.simulation
        let isMet = simulation.advance(inSteps: .milliseconds(50), within: .seconds(30)) {
            simulation.policyBreaches.isEmpty
        }
        try stage.expect(isMet, "after 30 s: \(simulation.policyBreaches)")
    }

    /// Writes to every group and reads from it, in one pipeline of client 1. Returns how long that took.
    private static func useEveryGroup(_ stage: Stage) throws(ScenarioError) -> Interval {
        let sent = stage.simulation.now
        let keys = stage.keys(inParts: outageGroups)
        stage.send(1, keys.flatMap { [ClientCommand("INCR", $0), ClientCommand("GET", $0)] })
        let replies = try stage.awaitReplies(1)
        try stage.expect(
            replies.count == 2 * keys.count && !replies.contains(where: \.isError),
            "commands sent at \(sent): \(replies.map(\.summary))")
        return stage.simulation.now - sent
    }

    /// Lets the outage last for eight seconds, in which no write through `region` may wait longer than two.
    private static func expectResumption(
        in region: String, _ outage: String, _ stage: Stage
    ) throws(ScenarioError) {
        let end = stage.simulation.now + .seconds(8)
        try stage.connect(1, to: stage.nodes(in: region)[0])
        var longest = Interval.seconds(0)
        while stage.simulation.now < end { longest = max(longest, try useEveryGroup(stage)) }
        try stage.expect(
            longest <= .seconds(2), "\(outage), writes waited \(longest.milliseconds) ms")
        stage.met("ms of the longest write \(outage)", times: Int(longest.milliseconds))
    }

    private static func expectReturn(after outage: String, _ stage: Stage) throws(ScenarioError) {
        let healed = stage.simulation.now
        try awaitPolicyWithinLimit(stage)
        let waited = Int((stage.simulation.now - healed).milliseconds)
        if waited > 0 { stage.met("ms until the leaders returned after \(outage)", times: waited) }
        // The region must have caught up before another can be spared.
        stage.pass(.seconds(5))
    }
}
