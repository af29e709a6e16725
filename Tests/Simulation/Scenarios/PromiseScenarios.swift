internal import Bytes
internal import RESP
internal import Raft

@testable import Simulator

/// Promises and timeouts that follow the round trip: L6 to L8 of `PairLiveness`.
extension Scenario {
    static let promiseScenarios: [Scenario] = [
        Scenario(
            "promise-restart", "followers restart twice within a long promise, and keep it",
            options: { regions(["a", "b", "c"]) }, play: restartWithinPromise),
        Scenario(
            "promise-unsynced", "the round trip grows while disks hang, and then the power fails",
            options: { regions(["a", "b", "c"], directives: ["disk-stall-limit": "60000"]) },
            play: promiseWithHangingDisks),
        Scenario(
            "promise-shortened", "peers become near: the long promises from before still bind",
            options: { oneRegion }, play: shortenPromises),
        Scenario(
            "promise-drift", "clocks drift as far as allowed during a long promise",
            options: { regions(["a", "b", "c"]) }, play: driftWithinPromise),
        Scenario(
            "failover-after-freeze", "a freeze inflates round trips, but slows down no failover",
            play: failoverAfterFreeze),
        Scenario(
            "distant-commands",
            "at 400 ms, leases hold, transactions succeed, and bounded reads are local",
            options: {
                var options = regions(["a", "b", "c"])
                options.groups = 3
                options.readLease = true
                return options
            }, play: distantCommands),
    ]

    /// The network has three sites, but the nodes know of one region.
    private static var oneRegion: SwarmOptions {
        regions(["a", "b", "c"], roundTrip: .milliseconds(1), directives: ["region": "one"])
    }

    private static func setRoundTrip(_ milliseconds: Int64, _ stage: Stage) {
        stage.setLinks(RegionLink(roundTrip: .milliseconds(milliseconds)))
    }

    /// Raises the round trip until promises last 2.5 s, and returns the leader.
    private static func moveApart(_ stage: Stage) throws(ScenarioError) -> Int {
        stage.setLinks(RegionLink(roundTrip: .milliseconds(400)), over: .seconds(6))
        stage.pass(.seconds(12))
        return try stage.waitForLeader()
    }

    /// Isolates the leader, runs `fault`, and demands that nobody is elected before the promises
    /// that the leader counts have ended.
    ///
    /// - Parameter least: how long those promises must still last, for the test to prove something.
    private static func expectPromisesKept(
        to leader: Int, lasting least: Interval, _ stage: Stage, fault: () -> Void = {}
    ) throws(ScenarioError) {
        guard let liveness = stage.simulation.nodes[leader].process?.liveness,
            stage.leader() == leader
        else { throw .precondition("node \(leader) no longer leads") }
        func now() -> Instant {
            stage.simulation.nodes[leader].clock.reading(at: stage.simulation.now).boot
        }
        let ends = stage.others(than: leader).map { NodeID(UInt16($0)) }.compactMap {
            liveness.leaseEnd(by: $0, epoch: liveness.promisedEpoch(of: $0))
        }
        let end = ends.max() ?? now()
        try stage.expect(end - now() > least, "a lease of \((end - now()).milliseconds) ms")
        stage.isolate(leader)
        // A slow election would hide a broken promise.
        setRoundTrip(1, stage)
        fault()
        _ = try stage.waitForLeader(except: leader)
        try stage.expect(
            now() >= end, "an election \((end - now()).milliseconds) ms before the lease ends")
        stage.met("promises that were kept")
        stage.rejoin(leader)
        stage.pass(.seconds(3))
    }

    private static func powerCycle(followersOf leader: Int, _ stage: Stage) {
        for node in stage.others(than: leader) {
            stage.kill(node, powerCut: true)
            stage.simulation.nodes[node].diskStalledUntil = stage.simulation.now
            stage.start(node)
        }
    }

    private static func restartWithinPromise(_ stage: Stage) throws(ScenarioError) {
        for pause: Int64 in [200, 1100] {
            let leader = try moveApart(stage)
            setRoundTrip(1, stage)
            stage.pass(.milliseconds(500))
            try expectPromisesKept(to: leader, lasting: .seconds(2), stage) {
                // Apart, they make no new promise that would keep their records up.
                let pair = stage.others(than: leader)
                for (from, to) in zip(pair, pair.reversed()) { stage.block(from: from, to: to) }
                powerCycle(followersOf: leader, stage)
                stage.pass(.milliseconds(pause))
                for (from, to) in zip(pair, pair.reversed()) { stage.unblock(from: from, to: to) }
                powerCycle(followersOf: leader, stage)
            }
        }
    }

    private static func promiseWithHangingDisks(_ stage: Stage) throws(ScenarioError) {
        stage.pass(.seconds(3))
        let leader = try stage.waitForLeader()
        for node in stage.others(than: leader) {
            stage.simulation.nodes[node].diskStalledUntil = stage.simulation.now + .seconds(60)
        }
        _ = try moveApart(stage)
        try expectPromisesKept(to: leader, lasting: .milliseconds(100), stage) {
            powerCycle(followersOf: leader, stage)
        }
    }

    private static func shortenPromises(_ stage: Stage) throws(ScenarioError) {
        for restarts in [false, true, true] {
            let leader = try moveApart(stage)
            setRoundTrip(1, stage)
            // Long enough for the followers to reconsider their records.
            stage.pass(.milliseconds(1400))
            try expectPromisesKept(to: leader, lasting: .milliseconds(500), stage) {
                if restarts { powerCycle(followersOf: leader, stage) }
            }
        }
        // No long promise is left, so the silence after a restart is short again.
        stage.pass(.seconds(3))
        let leader = try stage.waitForLeader()
        stage.isolate(leader)
        powerCycle(followersOf: leader, stage)
        try stage.wait("an election", within: .seconds(1)) { stage.leader(except: leader) != nil }
    }

    private static func driftWithinPromise(_ stage: Stage) throws(ScenarioError) {
        for _ in 1...2 {
            let leader = try moveApart(stage)
            setRoundTrip(1, stage)
            for node in stage.nodes {
                stage.simulation.nodes[node].clock.setRate(
                    ppm: node == leader ? -45_000 : 45_000, at: stage.simulation.now)
            }
            stage.pass(.milliseconds(500))
            try expectPromisesKept(to: leader, lasting: .seconds(2), stage)
        }
    }

    private static func failoverAfterFreeze(_ stage: Stage) throws(ScenarioError) {
        for frozen: Int64 in [200, 500, 3000] {
            stage.pass(.seconds(2))
            for node in stage.nodes {
                stage.freeze(node)
                stage.pass(.milliseconds(frozen))
                stage.thaw(node)
                stage.pass(.milliseconds(500))
            }
            let leader = try stage.waitForLeader()
            stage.kill(leader)
            try stage.wait("a failover", within: .milliseconds(500)) {
                stage.leader(except: leader) != nil
            }
            stage.met("failovers after a freeze")
            stage.start(leader)
        }
    }

    private static func distantCommands(_ stage: Stage) throws(ScenarioError) {
        let leader = try moveApart(stage)
        try stage.expect(
            try stage.infoLine("raft_group1", of: leader).contains("lease=1"), "there is no lease")
        try stage.connect(1, to: stage.others(than: leader)[0])
        for command in [
            ClientCommand("MSET", "a", "1", "b", "2", "c", "3"),
            ClientCommand("MGET", "a", "b", "c"),
            ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "2000"),
        ] {
            let reply = try stage.call(1, command)
            if case .error = reply { throw .broken(reply.summary) }
        }
        for number in 1...50 {
            let read = try stage.timedCall(1, ClientCommand("GET", "b"))
            try stage.expect(
                number < 10 || read.latency < .milliseconds(20), "read \(number) was not local")
            stage.met("bounded reads far from the leader")
            stage.pass(.milliseconds(100))
        }
    }
}
