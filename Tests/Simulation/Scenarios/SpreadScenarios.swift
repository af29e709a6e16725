internal import Bytes
internal import NodeCore
internal import RESP
internal import Settings

@testable import Simulator

/// With default settings, keys are spread over more nodes only when that pays (`Spread`).
extension Scenario {
    static let spreadScenarios: [Scenario] =
        [
            Scenario(
                "spread-load",
                "busy nodes divide plain commands but not pipelines, and a load that alternates moves nothing twice",
                options: { weighing(nodes: 6, groups: 1) }, play: alternateLoads),
            Scenario(
                "spread-calm",
                "nodes that are not busy keep one group, and return to it after merge-after",
                options: { weighing(nodes: 6, groups: 1) }, play: calmDown),
            Scenario(
                "spread-slow-move",
                "a move that outlasts request-timeout slows a load, and fails no command",
                options: {
                    var options = filling(nodes: 6, .noEviction)
                    options.requestTimeout = .seconds(2)
                    return options
                }, play: moveSlowly),
            Scenario(
                "spread-one-slot",
                "keys that cannot be divided get -OOM at the limit, without a long wait",
                options: { filling(nodes: 6, .noEviction) }, play: fillOneSlot),
        ]
        + [(4, 1.15, MaxMemoryPolicy.noEviction), (6, 1.7, .allKeysLRU)].map {
            nodes, gain, policy in
            Scenario(
                "spread-memory-\(nodes)",
                "a bulk load beside a queue fills all nodes before a key is refused or evicted",
                options: { filling(nodes: nodes, policy) },
                play: { (stage) throws(ScenarioError) in
                    try stage.connect(1, to: nodes)
                    try fillAllNodes(stage, atLeast: gain)
                })
        }

    // MARK: Memory

    private static let limit = 6_000_000
    private static let valueBytes = 8000

    private static func filling(nodes: Int, _ policy: MaxMemoryPolicy) -> SwarmOptions {
        var options = weighing(nodes: nodes, groups: 1)
        (options.maxMemory, options.eviction) = (limit, policy)
        return options
    }

    /// Returns the bytes that were accepted before the first refusal or eviction, as a multiple of what one node holds.
    private static func loadUntilFull(_ stage: Stage, prefix: String) throws(ScenarioError)
        -> Double
    {
        try stage.demand(ClientCommand("CONFIG", "SET", "auto-split", "yes"))
        stage.pass(.seconds(3))
        let ends = stage.keys(inParts: 16)
        let job = [
            ClientCommand("MULTI"), ClientCommand("SADD", ends[0], "default"),
            ClientCommand("LPUSH", ends[15], "job"), ClientCommand("EXEC"),
        ]
        var random = SeededGenerator(seed: 1)
        // Values that do not compress take long to move.
        let values = (0..<40).map { _ in
            String(
                decoding: (0..<valueBytes).map { _ in UInt8(33 + random.below(90)) }, as: UTF8.self)
        }
        var count = 0
        while try !hasEvicted(stage) {
            let writes = (count..<count + 20).map {
                ClientCommand(
                    "SET", "\(EvictableWorkload.prefix)\(prefix)\($0)", values[$0 % values.count])
            }
            stage.send(1, Array(repeatElement(job, count: 5).joined()) + writes)
            if let error = try stage.awaitReplies(1, within: .seconds(30)).compactMap(\.errorText)
                .first
            {
                try stage.expect(error.contains("OOM"), error)
                break
            }
            count += writes.count
        }
        return Double(count * valueBytes) / Double(limit - 600_000)
    }

    private static func hasEvicted(_ stage: Stage) throws(ScenarioError) -> Bool {
        for node in stage.nodes where try stage.info("evicted_keys", of: node) > 0 { return true }
        return false
    }

    private static func fillAllNodes(_ stage: Stage, atLeast gain: Double) throws(ScenarioError) {
        let loaded = try loadUntilFull(stage, prefix: "")
        try stage.expect(
            loaded >= gain, "only \(loaded) of one node's capacity: \(stage.placements)")
        stage.met("full clusters")
    }

    private static func moveSlowly(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 4)
        try stage.demand(ClientCommand("CONFIG", "SET", "replica-move-rate", "300000"))
        try fillAllNodes(stage, atLeast: 1.7)
    }

    private static func fillOneSlot(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        let begun = stage.simulation.now
        let loaded = try loadUntilFull(stage, prefix: "{one}")
        try stage.expect(0.9...1.1 ~= loaded, "\(loaded) of one node's capacity")
        try stage.expect(stage.simulation.now < begun + .seconds(15), "the load has waited in vain")
        stage.met("full nodes")
    }

    // MARK: Load

    /// Reads 32 keys once a second, one by one or in a pipeline. Returns the changes of the number of groups.
    private static func read(_ stage: Stage, pipelined: Bool, seconds: Int) throws(ScenarioError)
        -> [Int]
    {
        let reads = stage.keys(inParts: 32).map { ClientCommand("STRLEN", $0) }
        var counts = [stage.placements.count]
        for _ in 0..<seconds {
            let mixed = zip(reads[..<16], reads[16...]).flatMap { [$0, $1] }
            for commands in pipelined ? [mixed] : reads.map({ [$0] }) {
                stage.send(1, commands)
                let error = try stage.awaitReplies(1).compactMap(\.errorText).first
                try stage.expect(error == nil, error ?? "")
            }
            stage.pass(.seconds(1))
            if stage.placements.count != counts.last { counts.append(stage.placements.count) }
        }
        return Array(counts.dropFirst())
    }

    private static func expectChanges(
        _ stage: Stage, _ wanted: [Int], pipelined: Bool, seconds: Int, _ why: String
    ) throws(ScenarioError) {
        let found = try read(stage, pipelined: pipelined, seconds: seconds)
        try stage.expect(found == wanted, "\(why): \(found), \(stage.placements)")
    }

    private static func prepareLoad(_ stage: Stage, mergeAfter: Int) throws(ScenarioError) {
        try stage.connect(1, to: 5)
        try stage.fill(stage.keys(inParts: 32), bytes: 100)
        try stage.demand(
            ClientCommand(
                "CONFIG", "SET", "auto-split", "yes", "split-load", "10", "merge-after",
                "\(mergeAfter)"))
    }

    private static func alternateLoads(_ stage: Stage) throws(ScenarioError) {
        try prepareLoad(stage, mergeAfter: 100)
        stage.setBusy(percent: 100)
        try expectChanges(stage, [], pipelined: true, seconds: 25, "pipelines were divided")
        try expectChanges(stage, [2], pipelined: false, seconds: 25, "plain reads were not divided")
        try expectChanges(
            stage, [], pipelined: true, seconds: 10, "a burst of pipelines has merged the groups")
        try expectChanges(stage, [1], pipelined: true, seconds: 50, "pipelines stay divided")
        for pipelined in [false, true, false] {
            try expectChanges(
                stage, [], pipelined: pipelined, seconds: 60, "the data follows each change")
        }
        try expectChanges(
            stage, [2], pipelined: false, seconds: 70, "the pipelines are never forgotten")
        stage.met("splits that were undone")
    }

    private static func calmDown(_ stage: Stage) throws(ScenarioError) {
        try prepareLoad(stage, mergeAfter: 20)
        stage.setBusy(percent: 50)
        try expectChanges(
            stage, [], pipelined: false, seconds: 20, "nodes with time to spare were relieved")
        stage.setBusy(percent: 100)
        try expectChanges(stage, [2], pipelined: false, seconds: 20, "busy nodes were not relieved")
        stage.setBusy(percent: 50)
        try expectChanges(
            stage, [], pipelined: false, seconds: 45, "the relief has undone the split")
        stage.setBusy(percent: 10)
        try expectChanges(
            stage, [], pipelined: false, seconds: 15, "the groups merge before merge-after")
        try expectChanges(stage, [1], pipelined: false, seconds: 25, "calm groups stay apart")
        stage.met("groups that have calmed down")
    }
}

extension Stage {
    /// Has all hosts report this load of their loops.
    func setBusy(percent: Int) {
        var facts = HostFacts()
        facts.busyPercent = percent
        for node in nodes { simulation.nodes[node].process?.newFacts = facts }
    }
}
