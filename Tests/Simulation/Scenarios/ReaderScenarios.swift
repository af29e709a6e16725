internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Nodes 1 to 3 vote, and the others are read replicas in another region.
extension Scenario {
    static let readerScenarios: [Scenario] = [
        Scenario(
            "reader-no-quorum", "read replicas count for no commit, read round, lease or WAIT",
            options: { withReaders(3) }, play: countReaders),
        Scenario(
            "reader-majority",
            "half of the nodes are read replicas: they never lead, and the voters start without them",
            options: { withReaders(3) }, play: runEachHalfAlone),
        Scenario(
            "reader-bounded",
            "bounded reads are local; a partition breaks neither the bound nor a revocation",
            options: { withReaders() }, play: readFromReader),
        Scenario(
            "reader-stalled",
            "a stalled read replica holds back no snapshot, log, split or merge",
            options: { withReaders() }, play: stallReader),
        Scenario(
            "reader-frozen", "a group quiesces although a frozen read replica lags",
            options: {
                var options = withReaders()
                // The link to a distant node would be closed when that freezes.
                options.network.regionLink = RegionLink(roundTrip: .milliseconds(1))
                options.directives = ["region": "one", "read-replicas": "1"]
                return options
            }, play: freezeReader),
        Scenario(
            "reader-splits", "a read replica follows splits and merges, or is away for all of them",
            options: { withReaders() }, play: splitWithReader),
        Scenario(
            "reader-removed",
            "a read replica serves only after it has loaded, and until it is removed",
            options: { withReaders() }, play: removeReader),
        Scenario(
            "reader-promoted",
            "voters and read replicas swap their roles, one of them while suspended",
            options: { withReaders(3) }, play: swapRoles),
        Scenario(
            "reader-full",
            "a full read replica is suspended, without eviction or -OOM, and returns",
            options: { withReaders() }, play: fillReader),
        Scenario(
            "reader-beside-voters",
            "a node that also votes gives up its read replicas before it refuses a write",
            options: {
                var options = threeNodes()
                (options.nodes, options.groups, options.replicationFactor) = (4, 4, 3)
                options.directives = ["read-replicas": "1"]
                return options
            }, play: fillMixedNode),
        Scenario(
            "reader-witness",
            "a witness keeps its log for a lagging voter, and not for a read replica",
            options: {
                var options = withReaders()
                (options.witnesses, options.walMaxSize, options.segmentBytes) = (
                    [3], 256 << 10, 16 << 10
                )
                return options
            }, play: lagBesideWitness),
        Scenario(
            "reader-of-lost-history",
            "the voters lose unsynced entries; a read replica that still has them serves no read from them",
            options: withForgetfulVoters,
            play: { stage throws(ScenarioError) in try readLostHistory(stage, knowsTerm: true) }),
        Scenario(
            "reader-of-lost-history-in-old-term",
            "as reader-of-lost-history, but the replica knows the new leader only from its announcement",
            options: withForgetfulVoters,
            play: { stage throws(ScenarioError) in try readLostHistory(stage, knowsTerm: false) }),
    ]

    private static let reader = 4
    private static let readCounter = ClientCommand("GET", "n")
    private static let raiseCounter = ClientCommand("INCR", "n")

    private static func withReaders(_ count: Int = 1) -> SwarmOptions {
        var options = regions(
            ["a", "a", "a"] + Array(repeating: "c", count: count), roundTrip: .milliseconds(20),
            directives: ["leader-region": "a", "read-regions": "c", "read-replicas": "\(count)"])
        options.readLease = true
        // Frames are stashed by their kind.
        options.directives["region-compression"] = "no"
        return options
    }

    private static func readerStatus(_ stage: Stage, _ node: Int = reader, _ group: UInt32 = 1)
        -> String?
    {
        stage.simulation.nodes[node].process?.readerStatus(of: group)
    }

    /// Waits until the region serves all groups and has caught up. Connects client 1 to a leader, and returns that.
    @discardableResult
    private static func awaitReaders(_ stage: Stage, in region: String = "c") throws(ScenarioError)
        -> Int
    {
        func isServed(_ group: ClusterMap.Group) -> Bool {
            guard let leader = stage.leader(of: group.id), !group.placement.isMoving,
                group.placement.arrivingReaders.isEmpty
            else { return false }
            return stage.nodes(in: region).allSatisfy {
                readerStatus(stage, $0, group.id) == "serving"
                    && stage.reading($0, group.id)?.applied
                        == stage.reading(leader, group.id)?.commit
            }
        }
        try stage.wait("the read replicas to serve", within: .seconds(60)) {
            stage.simulation.map?.groups.allSatisfy(isServed) == true
        }
        stage.compareStates()
        let leader = stage.leader(of: stage.simulation.map?.groups[0].id ?? 1) ?? 1
        try stage.connect(1, to: leader)
        return leader
    }

    private static func reconfigure(_ stage: Stage, at node: Int = 1, _ words: String...)
        throws(ScenarioError)
    {
        let reply = try stage.call(4, to: node, ClientCommand(["CONFIG", "SET"] + words))
        try stage.expect(!reply.isError, "CONFIG SET \(words): \(reply.summary)")
    }

    private static func withForgetfulVoters() -> SwarmOptions {
        var options = withReaders()
        (options.disk.mode, options.disk.survival) = (.no, 0)
        options.network.regionLink = RegionLink(roundTrip: .milliseconds(1))
        return options
    }

    /// The replica has applied more entries than the new history has, so any read index looks as if it had been applied.
    ///
    /// It takes several attempts, because the new leader's first append usually proves the loss at once.
    private static func readLostHistory(_ stage: Stage, knowsTerm: Bool) throws(ScenarioError) {
        let simulation = stage.simulation
        for round in 1...100 {
            let old = try awaitReaders(stage)
            for value in 1...20 { try stage.set(value, at: old) }
            try stage.wait("the replica to apply them") {
                stage.reading(reader)?.applied == stage.reading(old)?.commit
            }
            let term = stage.reading(reader)?.term ?? 0
            for voter in 1...3 { stage.kill(voter, powerCut: true) }
            for voter in 1...3 { stage.start(voter) }
            try stage.wait("the replica to follow a new leader", within: .seconds(20)) {
                !knowsTerm || stage.reading(reader)?.term ?? 0 > term
            }
            for voter in 1...3 {
                simulation.network.stash(.kinds([.raft]), from: voter, to: reader)
            }
            let next = try stage.waitForLeader()
            // The replica refuses the voters' first links, while it still takes their previous processes for alive.
            if !knowsTerm { stage.pass(.seconds(2)) }
            try stage.set(100 + round, at: next)
            try stage.connect(2, to: reader)
            stage.send(2, ClientCommand("READONLY"), ClientCommand("GET", "r"))
            stage.pass(.milliseconds(100))
            let isLost = stage.reading(next)?.lastIndex ?? 0 < stage.reading(reader)?.applied ?? 0
            for voter in 1...3 { simulation.network.dropStash(from: voter, to: reader) }
            let replies = try stage.awaitReplies(2)
            try stage.expect(
                replies.last?.number == Int64(100 + round), "GET: \(replies.map(\.summary))")
            if isLost { return stage.met("reads on a replica with a lost history") }
        }
        try stage.require(false, "the replica always noticed the loss at once")
    }

    private static func countReaders(_ stage: Stage) throws(ScenarioError) {
        let leader = try awaitReaders(stage)
        let voters = (1...3).filter { $0 != leader }
        try stage.demand(raiseCounter)
        let copies = try stage.demand(ClientCommand("WAIT", "5", "300"))
        try stage.expect(copies == .integer(2), "WAIT counts \(copies.summary) replicas")

        for voter in voters {
            stage.simulation.network.stash(.kinds([.raft]), from: leader, to: voter)
        }
        stage.send(1, raiseCounter)
        stage.pass(.milliseconds(200))
        try stage.expect(stage.replies(1).isEmpty, "read replicas have committed a write")
        stage.met(
            "entries that only read replicas have acknowledged",
            times: Int(stage.reading(reader)?.lastIndex ?? 0)
                - Int(stage.reading(leader)?.commit ?? 0))
        releaseStashes(stage)
        try stage.expect(try stage.awaitReplies(1) == [.integer(2)], "the write is lost")

        // The lease ends before the leader steps down, by the allowance for clock drift. A read in between gets no reply,
        // although the read replicas are now near enough to confirm a round.
        stage.setLinks(RegionLink(roundTrip: .milliseconds(1)))
        stage.pass(.seconds(1))
        for voter in voters { stage.block(from: voter, to: leader) }
        var servedAt = stage.simulation.now
        stage.send(1, readCounter)
        for _ in 0..<2000 where stage.reading(leader)?.isLeader == true {
            stage.pass(.milliseconds(1))
            guard stage.replies(1).first?.number == 2 else { continue }
            servedAt = stage.simulation.now
            stage.send(1, readCounter)
        }
        try stage.expect(
            stage.reading(leader)?.isLeader == false, "read replicas keep a leader in office")
        try stage.expect(
            servedAt + .milliseconds(15) < stage.simulation.now,
            "read replicas have confirmed a read")
        for voter in voters { stage.unblock(from: voter, to: leader) }
    }

    private static func runEachHalfAlone(_ stage: Stage) throws(ScenarioError) {
        try awaitReaders(stage)
        try stage.demand(raiseCounter)
        let transfer = try stage.call(1, ClientCommand("SKEIN.TRANSFER", "1", "\(reader)"))
        try stage.expect(transfer.isError, "leadership goes to a read replica")
        stage.kill(region: "a")
        stage.pass(.seconds(3))
        let campaigns = stage.simulation.nodes[reader].lines.filter {
            $0.contains("role group=g1") && !$0.contains("role=follower")
        }
        try stage.expect(stage.leader() == nil && campaigns.isEmpty, "a read replica campaigns")
        stage.kill(region: "c")
        stage.start(region: "a")
        try stage.connect(1, to: try stage.waitForLeader())
        try stage.expect(try stage.demand(raiseCounter) == .integer(2), "the counter is lost")
        stage.met("writes without a majority of the nodes")
        stage.start(region: "c")
        try awaitReaders(stage)
    }

    private static func readFromReader(_ stage: Stage) throws(ScenarioError) {
        try awaitReaders(stage)
        try stage.demand(raiseCounter)
        try reconfigure(stage, "acl-max-staleness", "1")
        try stage.demand(ClientCommand("ACL", "SETUSER", "ann", "on", ">pw", "~n", "+@all"))
        try stage.call(3, to: reader, ClientCommand("AUTH", "ann", "pw"))
        try stage.call(3, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        try stage.call(2, to: reader, ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "60"))
        try stage.call(2, readCounter)
        for _ in 0..<100 {
            let (reply, latency) = try stage.timedCall(2, readCounter)
            try stage.expect(
                reply.number == 1 && latency < .milliseconds(10), "a bounded read is not local")
            stage.pass(.milliseconds(2))
        }
        stage.isolate(region: "c")
        try stage.demand(raiseCounter)
        stage.pass(.milliseconds(61))
        stage.send(2, readCounter)
        try stage.expect(
            try stage.call(3, readCounter).number == 1, "an eventual read needs the leader")
        stage.met("stale reads in a partition")
        try stage.demand(ClientCommand("ACL", "SETUSER", "ann", "-get"))
        stage.pass(.milliseconds(1500))
        try stage.expect(stage.replies(2).first?.number == nil, "a read is beyond its bound")
        try stage.expect(
            try stage.call(3, readCounter).isError, "a revoked user reads in a partition")
        stage.rejoin(region: "c")
        try awaitReaders(stage)
        try stage.expect(try stage.call(3, readCounter).isError, "a revoked user reads")
    }

    private static func stallReader(_ stage: Stage) throws(ScenarioError) {
        let leader = try awaitReaders(stage)
        try stage.countEverywhere(to: 1, through: leader)
        stage.pass(.milliseconds(100))
        stage.simulation.nodes[reader].snapshotsStalledUntil = stage.simulation.now + .seconds(10)
        try stage.call(2, to: reader, ClientCommand("SKEIN.SNAPSHOT", "TAKE", "1"))
        stage.pass(.milliseconds(500))
        stage.met("stalled snapshots", times: stage.count("snapshot-begin", on: reader))
        // Quickly, so that the leader still replicates to it and has not begun to probe.
        let commit = stage.reading(leader)?.commit ?? 0
        stash(.kinds([.raft]), to: reader, stage)
        for _ in 0..<2 {
            let written = stage.count("snapshot-durable", on: leader)
            try stage.demand(raiseCounter)
            try stage.demand(ClientCommand("SKEIN.SNAPSHOT", "TAKE", "1"))
            try stage.wait("the leader's snapshot", within: .seconds(1)) {
                stage.count("snapshot-durable", on: leader) > written
            }
        }
        try stage.expect(
            stage.reading(leader)?.firstIndex ?? 0 > commit + 1,
            "the log is kept for a read replica")
        let merged = try stage.merge(1, try stage.halve(1))
        try stage.countEverywhere(to: 2)
        try stage.wait("the merge to end", within: .seconds(30)) {
            stage.simulation.map?.group(merged)?.merge == nil
        }
        releaseStashes(stage)
        try awaitReaders(stage)
        try stage.countEverywhere(to: 3, through: reader)
    }

    private static func freezeReader(_ stage: Stage) throws(ScenarioError) {
        try awaitReaders(stage)
        stage.freeze(reader)
        try stage.countEverywhere(to: 1)
        try stage.wait("the voters to quiesce", within: .seconds(20)) {
            (1...3).allSatisfy { stage.simulation.nodes[$0].process?.activeGroups == 0 }
        }
        stage.met("quiescent groups with a lagging read replica")
        stage.thaw(reader)
        try awaitReaders(stage)
    }

    private static func splitWithReader(_ stage: Stage) throws(ScenarioError) {
        try awaitReaders(stage)
        try stage.countEverywhere(to: 1, through: reader)
        // Both the replica and the leader reply to it.
        try stage.fill(["large"], bytes: 300_000)
        let large = try stage.demand(ClientCommand("GETDEL", "large"))
        try stage.expect(
            large == .bulk(Array(repeating: UInt8(ascii: "x"), count: 300_000)),
            "a long reply is damaged")
        let received = stage.count("snapshot-receive", on: reader)
        let upper = try stage.halve(1)
        try awaitReaders(stage)
        let merged = try stage.merge(1, upper)
        try stage.countEverywhere(to: 2, through: reader)
        try stage.awaitMergesEnd()
        stage.met(
            "groups built by the read replica", times: stage.count("group-merged", on: reader))
        try stage.expect(
            stage.count("snapshot-receive", on: reader) == received, "it has needed a snapshot")
        stage.kill(reader, powerCut: true)
        let half = try stage.halve(merged)
        _ = try stage.halve(half)
        _ = try stage.merge(merged, half)
        try stage.awaitMergesEnd()
        try stage.countEverywhere(to: 3)
        stage.start(reader)
        try awaitReaders(stage)
        try stage.countEverywhere(to: 4, through: reader)
    }

    private static func removeReader(_ stage: Stage) throws(ScenarioError) {
        try awaitReaders(stage)
        try stage.demand(raiseCounter)
        try stage.call(2, to: reader, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        // With a bound below the round trip, a read is always waiting at the replica.
        try stage.call(3, to: reader, ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "1"))
        stage.send(1, ClientCommand("CONFIG", "SET", "read-regions", "", "read-replicas", "0"))
        for _ in 0..<500 where stage.reading(reader) != nil {
            try stage.expect(try stage.call(3, readCounter).number == 1, "the removal fails a read")
        }
        try stage.expect(stage.reading(reader) == nil, "the replica is not dropped")
        _ = try stage.awaitReplies(1)
        try stage.demand(raiseCounter)
        stage.pass(.milliseconds(50))
        try stage.expect(try stage.call(2, readCounter).number == 2, "a removed replica serves")
        stash(.kinds([.snapshotPiece]), to: reader, stage)
        try reconfigure(stage, "read-regions", "c")
        try stage.wait("the new replica", within: .seconds(30)) { stage.reading(reader) != nil }
        stage.pass(.seconds(1))
        try stage.expect(readerStatus(stage) == "loading", "an empty replica counts as serving")
        try stage.expect(try stage.call(2, readCounter).number == 2, "an empty replica serves")
        stage.met("reads beside a loading replica")
        releaseStashes(stage)
        try awaitReaders(stage)
    }

    private static func swapRoles(_ stage: Stage) throws(ScenarioError) {
        try awaitReaders(stage)
        try stage.countEverywhere(to: 1)
        try reconfigure(stage, at: reader, "maxmemory", "1000")
        stage.pass(.milliseconds(500))
        stage.met("suspensions", times: stage.count("reader-suspended"))
        try reconfigure(stage, at: reader, "maxmemory", "0")
        stage.releaseClients(2...3)
        try reconfigure(stage, "leader-region", "c", "read-regions", "a")
        try stage.wait("the promotions", within: .seconds(60)) {
            stage.simulation.map?.placement(of: 1)?.voters == [4, 5, 6]
        }
        try awaitReaders(stage, in: "a")
        try stage.countEverywhere(to: 2)
    }

    private static func fillReader(_ stage: Stage) throws(ScenarioError) {
        let leader = try awaitReaders(stage)
        let keys = (0..<80).map { "large:\($0)" }
        try reconfigure(stage, "maxmemory-policy", "allkeys-lru")
        try reconfigure(stage, "maxmemory-evict-prefixes", "large:")
        try reconfigure(stage, at: reader, "maxmemory", "600000")
        try stage.connect(1, to: reader)
        try stage.fill(keys, bytes: 10_000)
        try stage.expect(readerStatus(stage) == "suspended", "the replica outgrows maxmemory")
        try stage.call(2, to: reader, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        let found = try stage.call(2, ClientCommand(["EXISTS"] + keys))
        try stage.expect(found == .integer(80), "\(found.summary) keys are left")
        try stage.wait("the leader to quiesce", within: .seconds(30)) {
            stage.simulation.nodes[leader].process?.activeGroups == 0
        }
        try stage.expect(stage.count("reader-resumed") == 0, "a replica that cannot fit returns")
        try reconfigure(stage, at: reader, "maxmemory", "0")
        try awaitReaders(stage)

        // Just above its limit it keeps serving, and has time to report an excess.
        let used = stage.simulation.nodes[reader].process?.keyBytes ?? 0
        try reconfigure(stage, at: reader, "maxmemory", "\(used / 100 * 95)")
        stage.pass(.seconds(2))
        let kept = try stage.demand(ClientCommand(["EXISTS"] + keys))
        try stage.expect(kept == .integer(80), "\(kept.summary) keys were not evicted")
        try stage.expect(readerStatus(stage) == "serving", "a replica that nearly fits is dropped")
        try reconfigure(stage, at: reader, "maxmemory", "0")

        // The same for the memory of its process.
        var facts = HostFacts()
        facts.memoryBytes = 4 << 20
        stage.simulation.nodes[reader].process?.newFacts = facts
        stage.pass(.seconds(1))
        try stage.fill(keys, bytes: 15_000)
        try stage.expect(readerStatus(stage) == "suspended", "the replica outgrows its process")
        stage.met("suspensions", times: stage.count("reader-suspended"))
        stage.kill(reader, powerCut: true)
        try stage.demand(ClientCommand(["DEL"] + keys))
        stage.start(reader)
        try awaitReaders(stage)
    }

    private static func fillMixedNode(_ stage: Stage) throws(ScenarioError) {
        func served(by node: Int) -> [UInt32] {
            (1...4).filter { readerStatus(stage, node, $0) == "serving" }
        }
        try stage.wait("the read replicas", within: .seconds(60)) {
            stage.nodes.flatMap(served).count == 4
        }
        guard let node = stage.nodes.first(where: { served(by: $0).count == 1 }) else {
            throw .precondition("no node both votes and reads")
        }
        let keys = stage.keys(inParts: 4)
        try stage.connect(1, to: node)
        try stage.fill(keys, bytes: 20_000)
        let used = stage.simulation.nodes[node].process?.keyBytes ?? 0
        for (percent, suspensions) in [(95, 0), (85, 1)] {
            try reconfigure(stage, at: node, "maxmemory", "\(used * percent / 100)")
            stage.pass(.milliseconds(300))
            for key in keys { try stage.demand(ClientCommand("APPEND", key, "")) }
            try stage.expect(
                stage.count("reader-suspended") == suspensions, "suspensions at \(percent) %")
        }
        stage.met("suspensions")
        try reconfigure(stage, at: node, "maxmemory", "0")
        try stage.wait("its return", within: .seconds(30)) { !served(by: node).isEmpty }
    }

    private static func lagBesideWitness(_ stage: Stage) throws(ScenarioError) {
        let leader = try awaitReaders(stage)
        func isCritical() -> Bool {
            stage.simulation.nodes[leader].process?.hasCriticalWitnessLag == true
        }
        func write(until isDone: () -> Bool) throws(ScenarioError) {
            for _ in 0..<60 where !isDone() {
                try stage.fill(["large"], bytes: 10_000)
                stage.pass(.milliseconds(120))
            }
        }
        stage.kill(reader)
        try write(until: isCritical)
        try stage.expect(!isCritical(), "a read replica counts as a lagging voter")
        stage.simulation.network.stash(.appends, from: leader, to: 3 - leader)
        try write(until: isCritical)
        try stage.expect(isCritical(), "the lag of a voter is not reported")
        try stage.expect(
            stage.count("witness-log-full") == 0, "the witness's log was full before the report")
        stage.met("cuts of the witness's log", times: stage.count("log-cut", on: 3))
        releaseStashes(stage)
        try stage.wait("the voter to catch up") { !isCritical() }
        stage.start(reader)
        try awaitReaders(stage)
    }
}
