internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Traffic between regions: compression, windows, and snapshots from a delegate.
///
/// Region a leads. In the scenarios about delegates, node 4 needs a snapshot, and shares region b with node 3.
extension Scenario {
    static let trafficScenarios: [Scenario] = [
        Scenario(
            "traffic-compressed",
            "entries cross regions compressed, unless that is switched off, and are counted",
            options: { ledFromA(["a", "b", "c"]) }, play: compressTraffic),
        Scenario(
            "traffic-slow-link", "a snapshot fills a slow link, and commands pass it",
            options: { ledFromA(["a", "b", "c"], roundTrip: 100) }, play: fillSlowLink),
        delegating("sends", "a snapshot does not cross regions") { stage throws(ScenarioError) in
            try outdateReceiver(stage)
            try expectDelegated(stage)
        },
        delegating("behind", "a delegate whose snapshot is too old writes a new one") {
            stage throws(ScenarioError) in
            try stage.call(1, to: 3, ClientCommand("BGSAVE"))
            stage.pass(.seconds(1))
            try outdateReceiver(stage, savingOn: [1, 2])
            try expectDelegated(stage)
        },
        delegating("dies", "the delegate dies during the transfer: the leader sends") {
            stage throws(ScenarioError) in
            try interruptDelegate(stage)
            stage.kill(3)
            try expectTakeover(stage, within: 4)
        },
        delegating("freezes", "the delegate freezes with its links open: the leader sends") {
            stage throws(ScenarioError) in
            try interruptDelegate(stage)
            stage.freeze(3)
            try expectTakeover(stage, within: 8)
            stage.thaw(3)
        },
        delegating("declines", "the delegate loses its link to the receiver: the leader sends") {
            stage throws(ScenarioError) in
            try interruptDelegate(stage)
            stage.simulation.network.dropStash(from: 3, to: 4)
            let simulation = stage.simulation
            for number in simulation.network.live {
                guard let sides = simulation.network.connection(number)?.sides,
                    sides.contains(.node(3)), sides.contains(.node(4))
                else { continue }
                simulation.network.breakConnection(number, now: simulation.now, halfOpenChance: 0)
            }
            try expectTakeover(stage, within: 3)
        },
        delegating(
            "slow", "a slow delegate is replaced, and its late pieces do no harm",
            play: replaceSlowDelegate),
        delegating("failover", "the leader dies during the transfer: the next one delegates again")
        { stage throws(ScenarioError) in
            try interruptDelegate(stage)
            let leader = try stage.waitForLeader()
            stage.kill(leader)
            _ = try stage.waitForLeader(except: leader)
            releaseDelegate(stage)
            try awaitSnapshot(stage, on: 4, within: 8)
        },
        delegating("split", "the children of a split and of a merge are delegated") {
            stage throws(ScenarioError) in
            stage.kill(4)
            let upper = try stage.halve(1)
            try stage.waitForLeader(of: upper, in: "a")
            try outdateReceiver(stage)
            stage.start(4)
            for group in [1, upper] { try awaitSnapshot(stage, of: group, on: 4, within: 15) }
            stage.met("delegated snapshots", times: stage.count("snapshot-delegate"))
            let child = try stage.merge(1, upper)
            try stage.awaitMergesEnd()
            try outdateReceiver(stage, of: child)
            try expectDelegated(stage, of: child)
        },
        Scenario(
            "delegate-move", "a delegate keeps to replica-move-rate, and is not replaced for that",
            options: {
                var options = ledFromA(["a", "c", "b", "b"])
                options.replicationFactor = 3
                return options
            }, play: moveWithinRegion),
        Scenario(
            "delegate-witness", "a witness is not asked for a snapshot",
            options: {
                var options = ledFromA(["a", "a", "b", "b", "c"])
                options.witnesses = [3]
                return options
            },
            play: { stage throws(ScenarioError) in
                try outdateReceiver(stage)
                stage.start(4)
                try awaitSnapshot(stage, on: 4, within: 6)
                try stage.expect(stage.count("snapshot-delegate-failed") == 0, "it was asked")
            }),
    ]

    private static func ledFromA(_ names: [String], roundTrip: Int64 = 50) -> SwarmOptions {
        var options = regions(
            names, roundTrip: .milliseconds(roundTrip),
            directives: ["survive": "region", "leader-region": "a"])
        options.replicationFactor = names.count
        return options
    }

    private static func delegating(
        _ name: String, _ summary: String,
        play: @escaping @Sendable (Stage) throws(ScenarioError) -> Void
    ) -> Scenario {
        Scenario(
            "delegate-\(name)", summary, options: { ledFromA(["a", "a", "b", "b", "c"]) },
            play: play)
    }

    /// Kills a node, writes values of 10 KB that do not compress, and truncates the others' logs.
    private static func outdateReceiver(
        _ stage: Stage, _ receiver: Int = 4, of group: UInt32 = 1, values: Int = 40,
        savingOn: [Int]? = nil
    ) throws(ScenarioError) {
        try stage.connect(1, to: try stage.waitForLeader(of: group, in: "a"))
        if stage.reading(receiver, 0) != nil { stage.kill(receiver) }
        var random = SeededGenerator(seed: 1)
        for key in 0..<values {
            let value = (0..<800).map { _ in String(random.next(), radix: 36) }.joined()
            try stage.demand(ClientCommand("SET", "k\(key)", value))
        }
        // After two snapshots the log begins at the older one.
        for _ in 1...2 {
            try stage.fill(stage.keys(inParts: 2), bytes: 1)
            for node in savingOn ?? stage.others(than: receiver) {
                stage.pass(.milliseconds(500))
                stage.simulation.operate("BGSAVE", at: node)
            }
            stage.pass(.seconds(2))
        }
    }

    private static func awaitSnapshot(
        _ stage: Stage, of group: UInt32 = 1, on node: Int, within seconds: Int64
    ) throws(ScenarioError) {
        let applied = stage.nodes.compactMap { stage.reading($0, group)?.applied }.max() ?? 0
        try stage.wait("node \(node) to catch up", within: .seconds(seconds)) {
            stage.reading(node, group)?.applied ?? 0 >= applied
        }
        stage.met("received snapshots", times: stage.count("snapshot-receive", on: node))
    }

    // MARK: Delegates

    private static func expectDelegated(_ stage: Stage, of group: UInt32 = 1) throws(ScenarioError)
    {
        let (bytes, done) = (stage.bytes(from: "a", to: "b"), stage.count("snapshot-delegated"))
        stage.start(4)
        try awaitSnapshot(stage, of: group, on: 4, within: 6)
        stage.pass(.milliseconds(200))
        let crossed = stage.bytes(from: "a", to: "b") - bytes
        try stage.expect(crossed < 100_000, "\(crossed) bytes have crossed regions")
        try stage.expect(stage.count("snapshot-delegated") > done, "the leader was not told")
    }

    /// Lets the receiver get the delegate's first piece, and holds back the others.
    private static func interruptDelegate(_ stage: Stage) throws(ScenarioError) {
        try outdateReceiver(stage)
        stage.start(4)
        try stage.wait("the first piece") { stage.count("snapshot-receive", on: 4) > 0 }
        stage.simulation.network.stash(.kinds([.delegatedPiece]), from: 3, to: 4)
        stage.pass(.milliseconds(200))
        stage.met("interrupted transfers", times: stage.simulation.network.stashed(from: 3, to: 4))
    }

    private static func releaseDelegate(_ stage: Stage) {
        stage.simulation.network.releaseStash(from: 3, to: 4, now: stage.simulation.now)
    }

    private static func expectTakeover(_ stage: Stage, within seconds: Int64) throws(ScenarioError)
    {
        try awaitSnapshot(stage, on: 4, within: seconds)
        stage.met("takeovers", times: stage.count("snapshot-delegate-failed"))
    }

    private static func replaceSlowDelegate(_ stage: Stage) throws(ScenarioError) {
        try interruptDelegate(stage)
        let begun = stage.count("snapshot-receive", on: 4)
        stage.pass(.seconds(8))
        try stage.expect(stage.count("snapshot-delegate-failed") == 0, "it is replaced too soon")
        try stage.wait("the leader's first piece", within: .seconds(4)) {
            stage.count("snapshot-receive", on: 4) > begun
        }
        releaseDelegate(stage)
        try expectTakeover(stage, within: 3)
    }

    private static func moveWithinRegion(_ stage: Stage) throws(ScenarioError) {
        let (source, target) = stage.holders().contains(3) ? (3, 4) : (4, 3)
        try outdateReceiver(stage, target)
        stage.start(target)
        stage.pass(.seconds(3))
        try stage.demand(ClientCommand("CONFIG", "SET", "replica-move-rate", "10kb"))
        try stage.drain(source)
        stage.pass(.seconds(15))
        try stage.expect(stage.holders().contains(source), "the move is faster than its limit")
        try stage.call(1, to: 1, ClientCommand("CONFIG", "SET", "replica-move-rate", "0"))
        try stage.awaitHolders([1, 2, target], within: .seconds(10))
        try stage.expect(stage.count("snapshot-delegate-failed") == 0, "the leader has taken over")
        stage.met("delegated snapshots", times: stage.count("snapshot-delegated"))
    }

    // MARK: Compression and windows

    private static func compressTraffic(_ stage: Stage) throws(ScenarioError) {
        func counted(_ field: String, with region: String, on node: Int) throws(ScenarioError)
            -> Int
        {
            let facts = try stage.infoLine("region_\(region)", of: node).split(separator: ",")
            return facts.first { $0.hasPrefix(field + "=") }.flatMap {
                Int($0.dropFirst(field.count + 1))
            } ?? 0
        }
        try stage.connect(1, to: try stage.waitForLeader(in: "a"))
        for setting in ["no", "yes"] {
            try stage.demand(ClientCommand("CONFIG", "SET", "region-compression", setting))
            let before = stage.bytes(from: "a", to: "b")
            try stage.fill(["large"], bytes: 500_000)
            let crossed = stage.bytes(from: "a", to: "b") - before
            try stage.expect(
                setting == "no" ? crossed > 500_000 : crossed < 20_000,
                "\(crossed) bytes with region-compression \(setting)")
        }
        for (direction, region, node) in [("sent", "b", 1), ("received", "a", 2)] {
            let wire = try counted("\(direction)_bytes", with: region, on: node)
            let raw = try counted("\(direction)_raw_bytes", with: region, on: node)
            try stage.expect(
                wire / 100_000 == 5 && raw / 100_000 == 10, "\(direction) \(wire) bytes for \(raw)")
            stage.met("counters")
        }
    }

    private static func fillSlowLink(_ stage: Stage) throws(ScenarioError) {
        try outdateReceiver(stage, 2, values: 100)
        stage.setLink(
            RegionLink(roundTrip: .milliseconds(100), bytesPerSecond: 250_000), between: "a",
            and: "b")
        stage.start(2)
        try stage.wait("the first piece") { stage.count("snapshot-receive", on: 2) > 0 }
        try stage.connect(2, to: 2)
        let end = stage.simulation.now + .seconds(4)
        while stage.simulation.now < end {
            let (reply, latency) = try stage.timedCall(2, ClientCommand("GET", "absent"))
            try stage.expect(
                !reply.isError && latency < .milliseconds(400),
                "a read took \(latency.milliseconds) ms: \(reply.summary)")
        }
        try awaitSnapshot(stage, on: 2, within: 1)
    }
}
