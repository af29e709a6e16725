internal import Bytes
internal import PeerProtocol
internal import RESP
internal import Tiering

@testable import Simulator

/// Secondary indexes among the other features.
extension Scenario {
    static let searchScenarios: [Scenario] = [
        Scenario(
            "search-life-cycle",
            "a query through another node sees each write, with tiering, restarts, a partition, a split and a merge",
            options: {
                var options = threeNodes()
                var limits = ColdTier.Limits()
                limits.eagerVisits = 100
                options.tiering.chance = 1
                options.tiering.limits = limits
                options.tiering.latency = .milliseconds(5) ... .milliseconds(20)
                return options
            }, play: queryThroughEvents),
        Scenario(
            "search-old-views",
            "no query is served by an unconfirmed leader, or through an alias that has moved",
            options: { threeNodes(lease: false) }, play: queryOldViews),
        Scenario(
            "search-behind-apply",
            "a query runs in the turn that applies a write which another node has acknowledged",
            options: slowApplying, play: queryBehindApply),
        Scenario(
            "search-skipped-keys",
            "FT.DROPINDEX DD deletes no document that SKIPINITIALSCAN has left out, after EXPIRE or after a rebuild",
            options: { threeNodes() }, play: dropWithSkippedKeys),
    ]

    private static func dropWithSkippedKeys(_ stage: Stage) throws(ScenarioError) {
        func run(_ lines: String...) throws(ScenarioError) {
            for line in lines {
                try stage.call(1, ClientCommand(line.split(separator: " ").map(String.init)))
            }
        }
        func expectOnlySkippedKey(after event: String) throws(ScenarioError) {
            let keys = try stage.call(1, ClientCommand("KEYS", "*"))
            try stage.expect(
                keys == .array([.bulk(Array("old".utf8))]), "after \(event): \(keys.summary)")
        }
        let create = "FT.CREATE i SKIPINITIALSCAN SCHEMA n TAG"
        try stage.connect(1, to: try stage.waitForLeader())
        try run("HSET old n 1", create, "HSET new n 1", "EXPIRE old 9000", "FT.DROPINDEX i DD")
        try expectOnlySkippedKey(after: "EXPIRE")
        try run(create)
        try restartFromSnapshots(stage)
        try run("FT.DROPINDEX i DD")
        try expectOnlySkippedKey(after: "a rebuild")
    }

    private static func queryOldViews(_ stage: Stage) throws(ScenarioError) {
        func call(_ client: Int, _ node: Int, _ line: String) throws(ScenarioError) -> ParsedReply {
            try stage.call(
                client, to: node, ClientCommand(line.split(separator: " ").map(String.init)))
        }
        func expect(_ count: Int64, through node: Int) throws(ScenarioError) {
            let reply = try call(2, node, "FT.SEARCH x * LIMIT 0 0")
            try stage.expect(reply == .array([.integer(count)]), "\(reply.summary), not \(count)")
        }
        let leader = try stage.waitForLeader()
        for line in [
            "FT.CREATE a PREFIX 1 a SCHEMA n TAG", "FT.CREATE b PREFIX 1 b SCHEMA n TAG",
            "FT.ALIASADD x a", "HSET b1 n 1",
        ] { _ = try call(1, leader, line) }
        for node in stage.nodes { try expect(0, through: node) }
        _ = try call(1, leader, "FT.ALIASUPDATE x b")
        for node in stage.nodes { try expect(1, through: node) }

        let others = stage.others(than: leader)
        try stage.connect(3, to: leader)
        for other in others {
            stage.simulation.network.stash(.kinds([.raft]), from: other, to: leader)
        }
        stage.send(3, count("x"))
        stage.pass(.milliseconds(100))
        try stage.expect(stage.replies(3).isEmpty, "a query that nobody has confirmed")
        for other in others {
            stage.simulation.network.releaseStash(
                from: other, to: leader, now: stage.simulation.now)
        }
        try stage.expect(
            try stage.awaitReplies(3) == [.array([.integer(1)])], "the query has failed")
        stage.met("queries that waited for a round")
    }

    private static func count(_ index: String) -> ClientCommand {
        ClientCommand("FT.SEARCH", index, "*", "LIMIT", "0", "0")
    }

    private static func queryBehindApply(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try stage.call(1, to: leader, ClientCommand("FT.CREATE", "i", "SCHEMA", "n", "TAG"))
        let replies = try read(count("i"), behind: ClientCommand("HSET", "d", "n", "1"), stage)
        try stage.expect(replies == [.array([.integer(1)])], "a stale query: \(replies)")
    }

    private static func queryThroughEvents(_ stage: Stage) throws(ScenarioError) {
        let padding = String(repeating: "x", count: 300)
        var (model, round) = ([String: Int](), 0)
        func text(_ word: String) -> ParsedReply { .bulk(Array(word.utf8)) }
        func query() throws(ScenarioError) {
            let command = ClientCommand([
                "FT.SEARCH", "i", "@n:[0 +inf]", "RETURN", "1", "n", "LIMIT", "0", "100",
            ])
            let rows = model.sorted { $0.key < $1.key }.flatMap {
                [text($0.key), .array([text("n"), text("\($0.value)")])]
            }
            let reply = try stage.call(2, command)
            try stage.expect(
                reply == .array([.integer(Int64(model.count))] + rows),
                "round \(round) got \(reply.summary)")
        }
        func change(through writer: Int, readingThrough reader: Int) throws(ScenarioError) {
            try stage.connect(1, to: writer)
            try stage.connect(2, to: reader)
            round += 1
            try query()
            for number in 0..<12 {
                let key = "d:\((5 * round + number) % 20)"
                let words =
                    number % 4 == 0 ? ["DEL", key] : ["HSET", key, "n", "\(round)", "p", padding]
                try stage.call(1, ClientCommand(words))
                model[key] = number % 4 == 0 ? nil : round
                try query()
            }
            stage.pass(.milliseconds(500))
            try query()
            // The query must wait for the cold values of the rebuild.
            for _ in 0..<2 { try stage.call(1, ClientCommand("SWAPDB", "0", "1")) }
            try query()
            stage.compareStates()
        }

        let create = ["FT.CREATE", "i", "PREFIX", "1", "d:", "SCHEMA", "n", "NUMERIC"]
        try stage.call(1, to: 1, ClientCommand(create))
        try change(through: 1, readingThrough: 2)
        // Node 2 restarts from a snapshot, and the others from their logs.
        try stage.call(2, to: 2, ClientCommand("SAVE"))
        for node in stage.nodes { stage.kill(node, powerCut: true) }
        try stage.boot()
        try change(through: 3, readingThrough: 1)
        let leader = try stage.waitForLeader()
        stage.isolate(leader)
        let next = try stage.waitForLeader(except: leader)
        try change(through: next, readingThrough: 6 - leader - next)
        stage.rejoin(leader)
        let upper = try stage.halve(1)
        try change(through: 1, readingThrough: leader)
        try stage.merge(1, upper)
        try change(through: 2, readingThrough: 3)
        stage.met("cold documents", times: Int(try stage.info("storage_spills", of: 1)))
    }
}
