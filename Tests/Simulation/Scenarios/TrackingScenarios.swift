internal import Bytes
internal import DequeModule
internal import RESP

@testable import Simulator

/// Client-side caching: one scenario for each rule of `Tracker`.
extension Scenario {
    static let trackingScenarios: [Scenario] = [
        Scenario(
            "tracking-overtaken",
            "an invalidation that overtakes the reply to a read is repeated behind it",
            options: withoutStalenessBound, play: overtakenRead),
        Scenario(
            "tracking-gap",
            "a node that catches up by snapshot has its clients drop all keys",
            options: withoutStalenessBound, play: gapInChanges),
        Scenario(
            "tracking-isolated",
            "a node that is cut off has its clients drop all keys within tracking-max-staleness",
            play: isolatedCache),
        Scenario(
            "tracking-own-write",
            "a client hears of its own write before the node's replica has applied it",
            options: withoutStalenessBound, play: ownWrite),
        Scenario(
            "merge-client-tracking",
            "a merge invalidates the keys that were written around it, and no others",
            options: withoutStalenessBound, play: cacheAcrossMerge),
    ]

    /// So that the bound does not hide a missing invalidation.
    private static func withoutStalenessBound() -> SwarmOptions {
        var options = acrossFourGroups()
        options.trackingStaleness = .seconds(600)
        options.directives["pipeline-order"] = "group"
        (options.segmentBytes, options.walMaxSize) = (32 << 10, 96 << 10)
        return options
    }

    private static let cacher = 5

    private static func cache(_ stage: Stage) -> ClientCache {
        stage.simulation.clients[cacher].cache ?? ClientCache()
    }

    private static func fetch(
        _ keys: [String], after commands: [ClientCommand] = [], _ stage: Stage
    ) throws(ScenarioError) {
        stage.simulation.fetch(keys, after: commands, client: cacher)
        try stage.wait("the reads into the cache") { cache(stage).inFlight.isEmpty }
    }

    /// Connects a tracking client, and waits until its node follows all groups.
    private static func beginTracking(at node: Int, _ stage: Stage) throws(ScenarioError) {
        try stage.connect(cacher, to: node)
        try fetch([], stage)
        stage.pass(.milliseconds(500))
    }

    /// A node that leads neither the group of `keys[0]` nor that of `keys[1]`.
    private static func follower(_ stage: Stage) -> Int {
        stage.nodes.first { $0 != stage.leader(of: 1) && $0 != stage.leader(of: 2) } ?? 1
    }

    private static func overtakenRead(_ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            try stage.separateLeaders()
            guard let slow = (1...4).first(where: { stage.leader(of: $0) != node }),
                let absent = stage.leader(of: slow),
                let fast = (1...4 as ClosedRange<UInt32>).first(where: {
                    stage.leader(of: $0) != absent
                })
            else { continue }
            let key = keys[Int(fast) - 1]
            try beginTracking(at: node, stage)
            // The second reply is ready, and waits for the first.
            stage.freeze(absent)
            stage.simulation.fetch([keys[Int(slow) - 1], key], client: cacher)
            stage.pass(.milliseconds(20))
            let written = try stage.call(1, to: 6 - node - absent, ClientCommand("INCR", key))
            stage.pass(.milliseconds(60))
            let isOvertaken = cache(stage).invalidations > 0 && !cache(stage).inFlight.isEmpty
            stage.met("invalidations ahead of a reply", times: isOvertaken ? 1 : 0)
            stage.thaw(absent)
            try stage.wait("the reads into the cache") { cache(stage).inFlight.isEmpty }
            stage.pass(.seconds(2))
            try stage.expect(
                [nil, written.number].contains(cache(stage).values[key]), "a stale value is cached")
        }
    }

    private static func cacheAcrossMerge(_ stage: Stage) throws(ScenarioError) {
        let node = follower(stage)
        let written = (0..<200).map { key("w\($0)", in: $0 % 4) }
        try beginTracking(at: node, stage)
        try fetch(keys + written, stage)
        try stage.connect(1, to: stage.others(than: node)[0])
        stage.requestMerge(1, 2)
        for name in written { try stage.call(1, ClientCommand("INCR", name)) }
        stage.met("merges amid writes", times: stage.leader(of: 5) == nil ? 0 : 1)
        stage.pass(.seconds(1))
        let cached = cache(stage).values.keys.sorted()
        try stage.expect(cached == keys.sorted(), "these keys are cached: \(cached)")
    }

    private static func gapInChanges(_ stage: Stage) throws(ScenarioError) {
        let node = follower(stage)
        try beginTracking(at: node, stage)
        try fetch([keys[0]], stage)
        try stage.require(cache(stage).values[keys[0]] == 0, "the key is cached")
        let installed = stage.simulation.snapshotsInstalled
        stage.isolate(node)
        stage.pass(.seconds(3))
        let other = stage.others(than: node)[0]
        try stage.call(1, to: other, ClientCommand("INCR", keys[0]))
        // That ends their journals, and the links for whose sake they would keep their logs.
        for node in stage.others(than: node) {
            stage.kill(node)
            stage.start(node)
        }
        stage.pass(.seconds(3))
        try stage.connect(1, to: other)
        let next = (stage.reading(node)?.lastIndex ?? 0) + 1
        for _ in 0..<2000
        where stage.others(than: node).contains(where: {
            stage.reading($0)?.firstIndex ?? 0 <= next + 10
        }) {
            try stage.call(
                1, ClientCommand("SET", "{\(keys[0])}padding", String(repeating: "x", count: 1500)))
            stage.pass(.milliseconds(10))
        }
        stage.rejoin(node)
        stage.pass(.seconds(15))
        stage.met("snapshots installed", times: stage.simulation.snapshotsInstalled - installed)
        try stage.expect(cache(stage).values[keys[0]] == nil, "a stale value is cached")
    }

    private static func isolatedCache(_ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            _ = try stage.waitForLeader()
            try beginTracking(at: node, stage)
            try fetch(["k"], stage)
            stage.pass(.seconds(3))
            try stage.expect(cache(stage).values["k"] != nil, "a healthy node empties caches")
            stage.isolate(node)
            // A leader's lease proves freshness until it ends, and no other node accepts a write before that.
            _ = try stage.waitForLeader(except: node)
            try stage.call(1, to: stage.others(than: node)[0], ClientCommand("INCR", "k"))
            stage.pass(.milliseconds(1100))
            stage.met("emptied caches", times: cache(stage).flushes)
            try stage.expect(cache(stage).values["k"] == nil, "a stale value is cached")
            stage.rejoin(node)
            stage.pass(.seconds(3))
        }
    }

    private static func ownWrite(_ stage: Stage) throws(ScenarioError) {
        let node = follower(stage)
        try beginTracking(at: node, stage)
        try fetch([keys[0]], stage)
        try stage.require(cache(stage).values[keys[0]] == 0, "the key is cached")
        stash(.appends, to: node, stage)
        let applied = stage.reading(node)?.applied
        try fetch([], after: [ClientCommand("INCR", keys[0])], stage)
        stage.met(
            "writes ahead of the replica", times: stage.reading(node)?.applied == applied ? 1 : 0)
        try stage.expect(cache(stage).values[keys[0]] == nil, "a client misses its own write")
        releaseStashes(stage)
    }
}
