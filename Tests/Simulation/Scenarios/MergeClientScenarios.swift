internal import Bytes
internal import RESP

@testable import Simulator

/// Groups are merged while clients have commands in flight, wait, or hold cursors. They notice only a delay.
extension Scenario {
    static let mergeClientScenarios: [Scenario] = [
        Scenario(
            "merge-client-pipelines", "pipelined writes and reads run once and in order",
            options: withShortLinger, play: mergeUnderPipelines),
        Scenario(
            "merge-client-commands",
            "transactions, scripts, large values, timeouts, listings and WAIT get no error",
            options: withShortLinger, play: mergeUnderCommands),
        Scenario(
            "merge-client-all-keys", "SWAPDB and DBSIZE reach each key once",
            options: withShortLinger, play: mergeUnderSwaps),
        Scenario(
            "merge-client-waiters",
            "blocked clients, WATCH, SKEIN.ONCE and a SCAN cursor outlive their groups",
            options: withShortLinger, play: mergeUnderWaiters),
        Scenario(
            "merge-client-changes",
            "watchers of any age resume without a gap after splits, merges and a restart",
            options: withShortLinger, play: mergeUnderWatchers),
    ]

    /// The parents of a merge are dropped after `request-timeout`.
    static func withShortLinger() -> SwarmOptions {
        var options = acrossFourGroups()
        options.requestTimeout = .seconds(2)
        return options
    }

    /// From four groups to one.
    private static let merges: [(UInt32, UInt32)] = [(1, 2), (3, 4), (5, 6)]

    /// Merges all groups. Meanwhile each client sends its pipeline again and again, and must get no error.
    private static func mergeAll(
        _ stage: Stage, under pipelines: [[ClientCommand]],
        isRight: (_ client: Int, [ParsedReply]) -> Bool = { _, _ in true }
    ) throws(ScenarioError) {
        let clients = 1...pipelines.count
        func check(_ client: Int) throws(ScenarioError) {
            let replies = try stage.awaitReplies(client)
            try stage.expect(
                replies.count == pipelines[client - 1].count
                    && !replies.contains(where: \.isError) && isRight(client, replies),
                "client \(client) got \(replies.map(\.summary))")
        }
        for (round, (lower, upper)) in merges.enumerated() {
            for client in clients { try stage.connect(client, to: (client + round) % 3 + 1) }
            for client in clients { stage.send(client, pipelines[client - 1]) }
            for step in 0..<20_000 where stage.leader(of: UInt32(5 + round)) == nil {
                if step % 500 == 20 { stage.requestMerge(lower, upper) }
                stage.pass(.microseconds(500))
                for client in clients where stage.simulation.clients[client].state != .waiting {
                    try check(client)
                    stage.send(client, pipelines[client - 1])
                }
            }
            try stage.expect(stage.simulation.isMerged(lower), "the clients hold up the merge")
            stage.met("merges amid commands")
            for client in clients { try check(client) }
            try stage.awaitMergesEnd()
        }
    }

    private static func mergeUnderPipelines(_ stage: Stage) throws(ScenarioError) {
        let pipelines = (1...3).map { client in
            (0..<16).flatMap { at in
                ["INCR", "GET"].map { ClientCommand($0, key("n\(client)", in: at % 4 * 2)) }
            }
        }
        var counts: [Int64] = [0, 0, 0, 0]
        try mergeAll(stage, under: pipelines) { client, replies in
            defer { counts[client] += 4 }
            return replies.map(\.number) == (0..<32).map { counts[client] + 1 + $0 / 8 }
        }
    }

    private static func mergeUnderCommands(_ stage: Stage) throws(ScenarioError) {
        let lists = (0..<4).map { key("list", in: 2 * $0) }
        let large = String(repeating: "x", count: 40_000)
        let keyless = [
            ["SKEIN.SESSION", "OPEN"], ["WAIT", "1", "0"], ["RANDOMKEY"], ["SCAN", "0"],
            ["EVAL", "return 1", "0"], ["SKEIN.ETCD", "LIST"], ["SKEIN.CHANGES", "k:"],
        ]
        let transaction = [["MULTI"], ["DBSIZE"]] + keys.map { ["INCR", $0] } + [["EXEC"]]
        let words: [[[String]]] = [
            transaction, keyless, [["MGET"] + keys],
            lists.map { ["BLPOP", $0, "0.003"] } + [["BLPOP"] + lists + ["0.003"]],
            [["SET", key("large", in: 2), large], ["SET", key("large", in: 6), large]],
            [["FUNCTION", "LOAD", smallLibrary], ["FUNCTION", "DELETE", "l"]],
        ]
        try mergeAll(stage, under: words.map { $0.map { ClientCommand($0) } }) { client, replies in
            client != 3 || (try? common(replies[0])) != nil
        }
    }

    static let smallLibrary = "#!lua name=l\nredis.register_function('f', function() return 1 end)"

    private static func mergeUnderSwaps(_ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: 1, setAll(1))
        let (size, swap) = (ClientCommand("DBSIZE"), ClientCommand("SWAPDB", "0", "1"))
        try mergeAll(stage, under: [[swap, size, swap, size]]) { _, replies in
            replies[1] == .integer(0) && replies[3] == .integer(4)
        }
    }

    private static func mergeUnderWaiters(_ stage: Stage) throws(ScenarioError) {
        let lists = (0..<4).map { key("list", in: 2 * $0) }
        let names = (0..<40).map { "name:\($0)" }
        for client in 1...5 { try stage.connect(client, to: client % 3 + 1) }
        try stage.fill(names, bytes: 1)
        let page = try stage.call(1, ClientCommand("SCAN", "0", "COUNT", "3")).elements
        let session = try stage.call(1, ClientCommand("SKEIN.SESSION", "OPEN")).bytes ?? []
        let once = ["SKEIN.ONCE", String(decoding: session, as: UTF8.self)]
        let requests = [
            ClientCommand(once + ["1", "INCR", keys[1]]),
            ClientCommand(once + ["2", "EVAL", "return redis.call('TIME')", "0"]),
        ]
        stage.send(1, requests)
        let replies = try stage.awaitReplies(1)
        try stage.require(!replies.contains(where: \.isError), "SKEIN.ONCE: \(replies)")
        stage.send(2, ClientCommand("BLPOP", lists[0], "0"))
        stage.send(3, ClientCommand("BLPOP", lists[1], lists[2], "0"))
        stage.send(4, ClientCommand("BLMOVE", lists[3], lists[0], "LEFT", "LEFT", "0"))
        try stage.call(5, ClientCommand("WATCH", keys[0]))
        try stage.call(1, ClientCommand("INCR", keys[0]))
        for (lower, upper) in merges {
            try stage.merge(lower, upper)
            try stage.awaitMergesEnd()
            stage.send(1, requests)
            try stage.expect(try stage.awaitReplies(1) == replies, "SKEIN.ONCE has run again")
        }
        for list in lists[2...] { try stage.call(1, ClientCommand("RPUSH", list, "x")) }
        for client in 2...4 {
            let reply = try stage.awaitReplies(client).first
            try stage.expect(
                reply?.elements.last ?? reply == text("x"), "a waiter got \(reply?.summary ?? "")")
            stage.met("clients served after merges")
        }
        stage.send(5, ClientCommand("MULTI"), ClientCommand("INCR", keys[0]), ClientCommand("EXEC"))
        try stage.expect(try stage.awaitReplies(5).last == .null, "WATCH has missed a change")
        let rest = try stage.call(
            1, ClientCommand("SCAN", "\(page[0].number ?? 0)", "COUNT", "100000", "MATCH", "name:*")
        )
        let found = page[1].elements + rest.elements[1].elements
        try stage.expect(
            found.count == names.count && names.allSatisfy { found.contains(text($0)) },
            "SCAN has found \(found.count) of \(names.count) keys")
    }

    private static func mergeUnderWatchers(_ stage: Stage) throws(ScenarioError) {
        let counters = (0..<8).map { key("k", in: $0) }
        var current = ChangesFollower(prefix: "k:")
        var stopped: [ChangesFollower] = []
        /// The groups' revisions grow at different rates.
        func increment() throws(ScenarioError) {
            try stage.connect(1, to: 1)
            for name in counters + counters[2...4] {
                try stage.call(1, ClientCommand("INCR", name))
            }
            current.take(try stage.call(1, current.command(count: 5)), limit: 4)
            stopped.append(current)
            try catchUp(&current, at: 2, stage)
        }
        try catchUp(&current, at: 1, stage)
        try increment()
        try increment()
        let middle = try stage.halve(2)
        // The halves of one group end up with different neighbors.
        for (lower, upper) in [(1, 2), (middle, 3), (6, 7), (8, 4)] as [(UInt32, UInt32)] {
            try increment()
            try stage.merge(lower, upper)
            try stage.awaitMergesEnd()
        }
        for node in stage.nodes { stage.kill(node) }
        for node in stage.nodes { stage.start(node) }
        try awaitGroup(stage, 9)
        try increment()
        for var follower in stopped {
            try catchUp(&follower, at: 3, stage)
            let values = counters.map { follower.values[$0] ?? 0 }
            try stage.expect(
                follower.gaps == 0 && values == [7, 7, 14, 14, 14, 7, 7, 7],
                "\(follower.gaps) gaps, and the values \(values)")
            try stage.expect(
                follower.cursor?.count { $0 == "-" } == 1, "the cursor keeps the old groups")
            stage.met("watchers that resumed across merges")
        }
    }
}
