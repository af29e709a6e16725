internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Reads that need neither locks nor the log: over several groups, by scripts, and with bounded staleness.
extension Scenario {
    static let unloggedReadScenarios: [Scenario] = [
        Scenario(
            "cross-read-lagging",
            "MGET over groups writes no entry, and sees an MSET that the node's replicas lack",
            options: acrossFourGroups, play: readLaggingReplicas),
        Scenario(
            "cross-read-half-committed",
            "an MSET stops at every moment, and MGET over groups sees all of it or nothing",
            options: acrossFourGroups, play: readHalfCommitted),
        Scenario(
            "cross-pop",
            "workers on queues of several groups log nothing while idle, and lock nothing",
            options: acrossFourGroups, play: popWithoutLocks),
        Scenario(
            "script-reads",
            "scripts that do not write leave no entry, and one that begins to write does so once",
            play: readByScripts),
        Scenario(
            "stale-reads",
            "a replica that lags serves stale reads within their bound, and never before the client's own write",
            play: readStale),
        Scenario(
            "stale-watch", "a read behind WATCH is not stale, so no update is lost",
            play: watchOnLaggingReplica),
        Scenario(
            "stale-cross-group",
            "an MSET that one group has not applied is not acknowledged, and ends bounded reads of its keys",
            options: { weighing(nodes: 4, groups: 4, factor: 1) }, play: readUnappliedCommit),
        Scenario(
            "range-uneven-groups",
            "one group has most names of a range: SKEIN.RANGE skips none of them",
            options: acrossFourGroups, play: listUnevenGroups),
    ]

    /// The commit indexes of all replicas.
    static func commits(_ stage: Stage) -> [UInt64] {
        // The highest of each group, because replicas may move.
        let replicas = stage.readings().compactMap(\.self).joined().filter { $0.group > 0 }
        return Dictionary(replicas.map { ($0.group, $0.commit) }, uniquingKeysWith: max)
            .sorted { $0.key < $1.key }.map(\.value)
    }

    /// Waits until no consistency check is due any more.
    private static func awaitQuietLogs(_ stage: Stage) { stage.pass(.seconds(40)) }

    static func stash(_ frames: StashedFrames, to node: Int, _ stage: Stage) {
        for other in stage.others(than: node) {
            stage.simulation.network.stash(frames, from: other, to: node)
        }
    }

    static func releaseStashes(_ stage: Stage) {
        for from in stage.nodes {
            for to in stage.others(than: from) {
                stage.simulation.network.releaseStash(from: from, to: to, now: stage.simulation.now)
            }
        }
    }

    private static func readLaggingReplicas(_ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: 1, setAll(0))
        awaitQuietLogs(stage)
        let before = commits(stage)
        for node in stage.nodes { _ = try readAll(stage, at: node) }
        try stage.expect(commits(stage) == before, "a read over groups is in the log")
        for node in stage.nodes {
            stash(.appends, to: node, stage)
            try stage.call(1, to: node % 3 + 1, setAll(node))
            try stage.expect(try readAll(stage, at: node) == node, "an acknowledged MSET is missed")
            releaseStashes(stage)
            stage.met(
                "stale replicas", times: Int(try stage.info("cross_group_read_conflicts", of: node))
            )
        }
    }

    private static func readHalfCommitted(_ stage: Stage) throws(ScenarioError) {
        for (round, moment) in try moments(stage, of: setAll(0)).enumerated() {
            try stage.connect(2, to: 2)
            stage.send(1, setAll(round + 1))
            stage.pass(moment)
            for other in 2...3 {
                stage.simulation.network.stash(.kinds([.forward]), from: 1, to: other)
            }
            stage.pass(.milliseconds(30))
            stage.met("reads amid locks", times: stage.simulation.hasOpenTransactions ? 1 : 0)
            stage.send(2, ClientCommand(["MGET"] + keys))
            stage.pass(.milliseconds(30))
            releaseStashes(stage)
            _ = try common(try stage.awaitReplies(2).first)
            _ = try stage.awaitReplies(1)
        }
    }

    private static func popWithoutLocks(_ stage: Stage) throws(ScenarioError) {
        for client in 1...4 { try stage.connect(client, to: client % 3 + 1) }
        awaitQuietLogs(stage)
        let before = commits(stage)
        for client in 1...3 {
            stage.send(
                client, Array(repeating: ClientCommand(["BRPOP"] + keys + ["0.05"]), count: 5))
        }
        for client in 1...3 {
            try stage.expect(
                try stage.awaitReplies(client).allSatisfy { $0 == .null }, "no timeout")
        }
        try stage.expect(commits(stage) == before, "idle workers fill the log")

        for client in 1...3 {
            stage.send(
                client, Array(repeating: ClientCommand(["BRPOP"] + keys + ["0.3"]), count: 30))
        }
        var hasLocked = false
        for job in 1...30 {
            stage.send(4, ClientCommand("LPUSH", keys[job % 4], "\(job)"))
            try stage.wait("job \(job) to be queued") {
                hasLocked = hasLocked || stage.simulation.hasOpenTransactions
                return stage.simulation.clients[4].state != .waiting
            }
        }
        var jobs: [Int64] = []
        for client in 1...3 {
            for case .array(let popped) in try stage.awaitReplies(client, within: .seconds(20)) {
                jobs.append(popped[1].number ?? 0)
            }
        }
        try stage.expect(jobs.sorted() == Array(1...30), "the workers got \(jobs)")
        try stage.expect(!hasLocked, "a worker has taken locks")
        // The first key that has an element is taken, also if this node's replica does not have the element yet.
        try stage.call(4, ClientCommand("LPUSH", keys[3], "later"))
        for node in stage.nodes {
            stash(.appends, to: node, stage)
            try stage.call(4, to: node % 3 + 1, ClientCommand("LPUSH", keys[0], "first"))
            try stage.connect(1, to: node)
            stage.send(1, ClientCommand(["BRPOP"] + keys + ["0"]))
            stage.pass(.milliseconds(50))
            releaseStashes(stage)
            let popped = try stage.awaitReplies(1)
            try stage.expect(
                popped == [.array([text(keys[0]), text("first")])], "popped \(popped)")
        }
        // Of two workers that find the same element after their timeouts, the slower one goes on to the next key.
        try stage.call(4, ClientCommand("LPUSH", keys[0], "first"))
        for client in 1...2 { stage.send(client, ClientCommand(["BRPOP"] + keys + ["0.001"])) }
        for client in 1...2 {
            try stage.expect(
                try stage.awaitReplies(client) != [.null], "a worker timed out beside an element")
        }
        stage.met("jobs", times: jobs.count)
    }

    private static func readByScripts(_ stage: Stage) throws(ScenarioError) {
        let release = ClientCommand(
            "EVAL",
            "if redis.call('GET', KEYS[1]) then return redis.call('INCR', KEYS[1]) end return 0",
            "1", "k")
        let get = ClientCommand("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "k")
        for node in stage.nodes {
            try stage.call(1, to: node, ClientCommand("DEL", "k"))
            for _ in 0..<10 { try stage.call(1, release) }
            try stage.call(1, get)
            awaitQuietLogs(stage)
            let before = commits(stage)
            stage.send(1, release, get, release)
            let replies = try stage.awaitReplies(1)
            try stage.expect(replies == [.integer(0), .null, .integer(0)], "replies: \(replies)")
            try stage.expect(commits(stage) == before, "a script that only reads is in the log")
            stage.met("scripts that were reads")

            try stage.call(2, to: node % 3 + 1, ClientCommand("SET", "k", "5"))
            stage.send(1, get, release, get, ClientCommand("GET", "k"), release)
            let numbers = try stage.awaitReplies(1).map(\.number)
            try stage.expect(numbers == [5, 6, 6, 6, 7], "the script counted \(numbers)")
            stage.pass(.milliseconds(100))
            stage.compareStates()
        }
    }

    private static func watchOnLaggingReplica(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        let get = ClientCommand("GET", "n")
        for level in [["EVENTUAL"], ["BOUNDED", "10000"]] {
            try stage.call(1, to: leader, ClientCommand("SET", "n", "1"))
            try stage.call(2, to: follower, ClientCommand(["SKEIN.CONSISTENCY"] + level))
            stage.pass(.milliseconds(100))
            try stage.call(2, get)
            stash(.appends, to: follower, stage)
            try stage.call(1, ClientCommand("INCR", "n"))
            stage.met("stale reads", times: try stage.call(2, get).number == 1 ? 1 : 0)
            try stage.call(2, ClientCommand("WATCH", "n"))
            stage.send(2, get)
            stage.pass(.milliseconds(20))
            releaseStashes(stage)
            try stage.expect(
                try stage.awaitReplies(2).first?.number == 2, "\(level): a value from before WATCH")
        }
    }

    /// Each node has one group. The two nodes of an MSET's keys are separated at every moment of it.
    private static func readUnappliedCommit(_ stage: Stage) throws(ScenarioError) {
        func assign(_ value: Int) -> ClientCommand {
            ClientCommand("MSET", keys[0], "\(value)", keys[1], "\(value)")
        }
        try stage.require(stage.leader(of: 1) == 1 && stage.leader(of: 2) == 2, "other leaders")
        for (round, moment) in try moments(stage, of: assign(0)).enumerated() {
            try stage.connect(1, to: 1)
            try stage.call(2, to: 2, ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "100"))
            stage.send(1, assign(round + 1))
            stage.pass(moment)
            stage.isolate(2)
            let isAcknowledged = try stage.awaitReplies(1) == [.simple("OK")]
            stage.pass(.seconds(1))
            let isVisible =
                try stage.call(1, ClientCommand("GET", keys[0])).number == Int64(round + 1)
            let bounded = try stage.call(2, ClientCommand("GET", keys[1]))
            let isApplied = bounded.number == Int64(round + 1)
            try stage.expect(isApplied || !isAcknowledged, "an acknowledged MSET is not applied")
            try stage.expect(
                isApplied || !isVisible || bounded.isError, "a read is beyond its bound")
            stage.met("commits that reached one group only", times: isVisible && !isApplied ? 1 : 0)
            stage.rejoin(2)
            try stage.wait("the locks to go") { !stage.simulation.hasOpenTransactions }
            stage.pass(.seconds(1))
        }
    }

    private static func readStale(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        let (get, increment) = (ClientCommand("GET", "n"), ClientCommand("INCR", "n"))
        func expect(_ client: Int, _ value: Int64, _ what: String) throws(ScenarioError) {
            try stage.expect(try stage.call(client, get).number == value, what)
        }
        try stage.call(1, to: leader, increment)
        try stage.call(2, to: follower, ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "100"))
        try stage.call(3, to: follower, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        try stage.call(4, to: follower, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        // The proof is renewed in the background, so only the first read waits for the leader.
        for _ in 0..<50 {
            try expect(2, 1, "a stale read misses an old write")
            stage.pass(.milliseconds(10))
        }
        try stage.expect(
            try stage.info("follower_reads", of: follower) == 1, "reads wait for the leader")
        // Only now, because `info` reconnects this client.
        try stage.call(5, to: follower, ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "100"))

        stash(.appends, to: follower, stage)
        try stage.call(1, increment)
        try expect(2, 1, "a read within its bound was not served from the replica")
        try stage.call(4, increment)
        stage.pass(.milliseconds(110))
        try expect(3, 1, "an eventual read was not served from the replica")
        stage.send(2, get)
        stage.send(4, get)
        stage.pass(.milliseconds(50))
        // The replica has the leader's read index by now, but not its entries.
        stage.send(5, get)
        stage.pass(.milliseconds(10))
        stage.met("bounded reads that waited for entries", times: stage.replies(5).isEmpty ? 1 : 0)
        releaseStashes(stage)
        for client in [2, 5] {
            try stage.expect(
                try stage.awaitReplies(client).first?.number == 3, "a read is beyond its bound")
        }
        try stage.expect(
            try stage.awaitReplies(4).first?.number == 3, "a client misses its own write")

        try stage.call(1, ClientCommand("SET", "short", "1", "PX", "500"))
        stage.pass(.milliseconds(50))
        stage.isolate(follower)
        stage.pass(.seconds(1))
        try expect(3, 3, "an eventual read needs the leader")
        try stage.expect(
            try stage.call(3, ClientCommand("GET", "short")) == .null, "a key lives on")
        try stage.expect(try stage.call(2, get).isError, "a bounded read is served in a partition")
        stage.met("stale reads", times: Int(try stage.info("stale_reads", of: follower)))
        stage.rejoin(follower)

        try stage.connect(5, to: leader)
        try stage.call(5, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        try stage.call(5, increment)
        try expect(5, 4, "a leader's client misses its own write")
        stage.isolate(leader)
        stage.pass(.seconds(1))
        try expect(5, 4, "a leader that has served a client's write needs a majority to repeat it")
        stage.rejoin(leader)
    }

    /// Each group is asked for little more than its share of the limit, so the large one needs a second page.
    private static func listUnevenGroups(_ stage: Stage) throws(ScenarioError) {
        let names = (100..<300).map { "name:\($0){\(keys[$0 % 20 == 0 ? 1 : 0])}" }
        try stage.connect(1, to: 1)
        stage.send(1, names.map { ClientCommand("SET", $0, "v") })
        let written = try stage.awaitReplies(1).count { !$0.isError }
        stage.met("unevenly spread names", times: written)
        for (order, sorted) in [([], names), (["REV"], names.reversed())] {
            let reply = try stage.call(
                1, ClientCommand(["SKEIN.RANGE", "name:", "name;", "LIMIT", "100"] + order))
            try stage.expect(
                reply == .array(sorted.prefix(100).map(text)),
                "names are skipped or out of order: \(reply.summary)")
        }
    }
}
