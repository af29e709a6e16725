internal import Bytes
internal import Cluster
internal import RESP

@testable import Simulator

/// What must not hold up a merge, and what a merge must not hold up.
extension Scenario {
    static let mergeProgressScenarios: [Scenario] = [
        Scenario(
            "merge-long-timeout", "a long request-timeout does not keep the parents for as long",
            options: withLongTimeout
        ) { (stage) throws(ScenarioError) in
            try stage.merge(1, 2)
            stage.met("merges")
            try stage.awaitMergesEnd(within: .seconds(17))
        },
        Scenario(
            "merge-frozen-node",
            "a frozen node lags with its links open: the merge begins and ends without it",
            options: twoGroupsToMerge, play: mergeBesideFrozenNode),
        Scenario(
            "merge-many-at-once", "six merges at once on slow disks: no group has to reopen",
            options: {
                var options = threeNodes()
                (options.groups, options.requestTimeout) = (12, .seconds(1))
                options.disk.sync = .milliseconds(25) ... .milliseconds(30)
                return options
            }, play: mergeManyAtOnce),
        Scenario(
            "merge-lost-decisions",
            "a leader loses its decisions with its term, and leads again with a shorter log: the map still changes",
            options: withLongTimeout, play: leadAfterLostDecisions),
    ]

    private static func withLongTimeout() -> SwarmOptions {
        var options = twoGroupsToMerge()
        options.requestTimeout = .seconds(50)
        return options
    }

    private static func mergeBesideFrozenNode(_ stage: Stage) throws(ScenarioError) {
        let frozen = try stage.bystander()
        let others = stage.others(than: frozen)
        try stage.connect(1, to: others[0])
        stage.freeze(frozen)
        // More entries than a linked follower may lag by.
        try stage.fill(Array(repeating: key("k", in: 0), count: 1100), bytes: 1)
        stage.met("frozen followers")
        try stage.call(1, ClientCommand("SKEIN.MERGE", "1", "2"))
        try stage.wait("the merge to begin", within: .seconds(2)) { stage.simulation.isMerged(1) }
        try stage.wait("the merge to end", within: .seconds(7)) { stage.count("merge-ended") > 0 }
        stage.thaw(frozen)
        try stage.awaitRecovery()
    }

    private static func mergeManyAtOnce(_ stage: Stage) throws(ScenarioError) {
        stage.simulation.operate("CONFIG SET auto-split yes auto-merge yes merge-after 1", at: 1)
        try stage.wait("six merges", within: .seconds(30)) { stage.simulation.groupCount <= 6 }
        stage.met("merges at once", times: (stage.simulation.map?.retiredGroups.count ?? 0) / 2 - 1)
        let postponed = stage.count("merge-postponed")
        try stage.expect(postponed == 0, "\(postponed) groups have waited in vain for the map")
        stage.simulation.operate("CONFIG SET auto-merge no", at: 1)
    }

    private static func leadAfterLostDecisions(_ stage: Stage) throws(ScenarioError) {
        try stage.merge(1, 2, upTo: .upperClosed)
        stage.stall(0)
        // The lower group repeats its request, and each copy is logged.
        stage.pass(.seconds(4))
        guard let leader = stage.leader(of: 0), let old = stage.reading(leader, 0) else {
            throw .precondition("no leader")
        }
        let inFlight = old.lastIndex - old.applied
        try stage.expect(inFlight <= 16, "\(inFlight) changes are in flight")
        stage.isolate(leader)
        for from in stage.nodes {
            for to in stage.others(than: from) {
                stage.simulation.network.dropStash(from: from, to: to)
            }
        }
        try stage.wait("another leader's decision") { stage.simulation.isMerged(1) }
        stage.rejoin(leader)
        stage.pass(.milliseconds(500))
        try stage.call(1, to: leader, ClientCommand("SKEIN.TRANSFER", "0", "\(leader)"))
        try stage.wait("the first leader") { stage.leader(of: 0) == leader }
        let lastIndex = stage.reading(leader, 0)?.lastIndex ?? .max
        stage.met("leaders with a shorter log", times: lastIndex < old.lastIndex ? 1 : 0)
        try stage.awaitMergesEnd()
    }
}
