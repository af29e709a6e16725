internal import Bytes
internal import RESP

@testable import Simulator

/// Commands whose keys are in several groups.
extension Scenario {
    static let transactionScenarios: [Scenario] = [
        Scenario(
            "cross-coordinator-dies",
            "the client's node dies at every moment of an MSET: all or nothing, and no lock stays",
            options: acrossFourGroups, play: coordinatorDies),
        Scenario(
            "cross-coordinator-sleeps",
            "the client's node is taken for dead at every moment of a transfer, and comes back",
            options: acrossFourGroups, play: coordinatorSleeps),
        Scenario(
            "cross-coordinator-cut-off",
            "one group's leader loses the client's node at every moment of an MSET, and asks the home group",
            options: acrossFourGroups, play: coordinatorCutOff),
        Scenario(
            "cross-batched",
            "clients of all nodes add jobs to one queue: they share their rounds, and each fails alone",
            options: acrossFourGroups, play: batchedTransactions),
        Scenario(
            "cross-long",
            "thousands of dependent calls take a few log entries, also from a node without replicas",
            options: { weighing(nodes: 4, groups: 4, factor: 2) }, play: longTransactions),
        Scenario(
            "cross-mispredicted",
            "the replica that predicts a script's replies lags: the script sees the true ones",
            options: acrossFourGroups, play: mispredicted),
        Scenario(
            "cross-contention",
            "clients lock the same keys in opposite orders: no deadlock, and nobody starves",
            options: acrossFourGroups, play: contention),
        Scenario(
            "cross-expiry",
            "a key expires at every moment of a transaction: the commit does what the reply said",
            options: acrossFourGroups, play: expiry),
        Scenario(
            "cross-watch", "a transaction over groups ends a WATCH, and is ended by one",
            options: acrossFourGroups, play: watching),
        Scenario(
            "cross-once", "SKEIN.ONCE over groups comes through all nodes at the same time",
            options: acrossFourGroups, play: once),
        Scenario(
            "cross-waiters",
            "clients wait for keys of several groups, and for keys that transactions fill",
            options: acrossFourGroups, play: waiters),
        Scenario(
            "cross-splits",
            "splits part the keys of pipelined commands and scripts: no error, and all in order",
            play: acrossSplits),
        Scenario(
            "cross-batches",
            "clients share a transaction: each gets its own reply, and none fails for the group of another",
            options: { weighing(nodes: 4, groups: 4, factor: 1) }, play: batches),
    ]

    static func acrossFourGroups() -> SwarmOptions {
        var options = threeNodes()
        options.groups = 4
        options.clients = 7
        return options
    }

    /// One in each of the four groups.
    static let keys = (0..<4).map { key("k", in: 2 * $0) }

    static func text(_ text: String) -> ParsedReply { .bulk(Array(text.utf8)) }

    private static func multi(_ commands: ClientCommand...) -> [ClientCommand] {
        [ClientCommand("MULTI")] + commands + [ClientCommand("EXEC")]
    }

    static func setAll(_ value: Int) -> ClientCommand {
        ClientCommand(["MSET"] + keys.flatMap { [$0, "\(value)"] })
    }

    /// Adds 1 to the keys in its arguments, which it does not declare.
    private static func increment(_ keys: [String]) -> ClientCommand {
        let script =
            "local n for _, key in ipairs(ARGV) do n = redis.call('INCR', key) end return n"
        return ClientCommand(["EVAL", script, "1", keys[0]] + keys)
    }

    /// The number that all keys have in the reply to MGET.
    static func common(_ reply: ParsedReply?) throws(ScenarioError) -> Int64 {
        guard case .array(let values) = reply, values.allSatisfy({ $0 == values[0] }) else {
            throw .broken("a part of a transaction is visible: \(reply?.summary ?? "no reply")")
        }
        return values[0].number ?? 0
    }

    static func readAll(_ stage: Stage, at node: Int) throws(ScenarioError) -> Int64 {
        try common(try stage.call(4, to: node, ClientCommand(["MGET"] + keys)))
    }

    /// Points in time from the beginning to the end of a command like this one.
    static func moments(_ stage: Stage, of command: ClientCommand) throws(ScenarioError)
        -> [Interval]
    {
        try stage.connect(1, to: 1)
        try stage.call(1, command)
        let start = stage.simulation.now
        try stage.call(1, command)
        let whole = stage.simulation.now - start
        return (0..<18).map { Interval(nanoseconds: whole.nanoseconds * $0 / 15) }
    }

    private static func coordinatorDies(_ stage: Stage) throws(ScenarioError) {
        for (round, moment) in try moments(stage, of: setAll(0)).enumerated() {
            let (node, other) = (round % 3 + 1, (round + 1) % 3 + 1)
            try stage.connect(1, to: node)
            stage.send(1, setAll(round + 1))
            stage.pass(moment)
            stage.kill(node)
            let isOpen = stage.simulation.hasOpenTransactions
            // One timeout to notice, and up to two for elections.
            stage.pass(
                Interval(nanoseconds: 4 * stage.simulation.options.electionTimeout.nanoseconds))
            try stage.expect(
                !stage.simulation.hasOpenTransactions, "locks have outlived their coordinator")
            let isCommitted = try readAll(stage, at: other) == round + 1
            try stage.expect(
                isCommitted || stage.replies(1).isEmpty, "an acknowledged MSET is lost")
            stage.met("orphans that were committed", times: isOpen && isCommitted ? 1 : 0)
            stage.met("orphans that were aborted", times: isOpen && !isCommitted ? 1 : 0)
            stage.start(node)
            stage.pass(.seconds(1))
        }
    }

    private static func coordinatorCutOff(_ stage: Stage) throws(ScenarioError) {
        for (round, moment) in try moments(stage, of: setAll(0)).enumerated() {
            // Groups on the same nodes get one leader from time to time.
            if Set((1...4).map { stage.leader(of: $0) }).count == 1 {
                let heir = stage.others(than: try stage.waitForLeader())[0]
                try stage.call(1, ClientCommand("SKEIN.TRANSFER", "2", "\(heir)"))
                try stage.wait("the transfer") { stage.leader(of: 2) == heir }
            }
            guard let home = stage.leader(of: 1),
                let other = (2...4).compactMap({ stage.leader(of: $0) }).first(where: { $0 != home }
                )
            else { throw .precondition("one node leads all groups") }
            let node = 6 - home - other
            try stage.connect(1, to: node)
            stage.send(1, setAll(round + 1))
            stage.pass(moment)
            stage.block(from: node, to: other)
            stage.pass(.seconds(1))
            stage.unblock(from: node, to: other)
            _ = try stage.awaitReplies(1)
            _ = try readAll(stage, at: home)
            stage.met("orphans", times: Int(try stage.info("cross_group_orphans", of: other)))
            stage.pass(.seconds(1))
        }
    }

    /// Like a job queue: it takes a number, makes a key of it, and adds that to a list and a stream.
    private static let addJob = ClientCommand(
        "EVAL",
        """
        local id = redis.call('INCR', KEYS[1]) redis.call('HSET', 'job:' .. id, 'id', id)
        redis.call('XADD', KEYS[3], '*', 'added', id) return {id, redis.call('RPUSH', KEYS[2], id)}
        """, "3", keys[0], keys[1], keys[2])

    private static func batchedTransactions(_ stage: Stage) throws(ScenarioError) {
        let count = 20
        for client in 1...6 { try stage.connect(client, to: max(1, client - 3)) }
        for client in [1, 2, 5, 6] { stage.send(client, Array(repeating: addJob, count: count)) }
        let pair = multi(ClientCommand("INCR", keys[0]), ClientCommand("RPUSH", keys[1], "0"))
        stage.send(3, Array(repeatElement(pair, count: count).joined()))
        let faulty = ClientCommand(
            "EVAL", "return redis.call('LLEN', KEYS[1])", "2", keys[0], keys[1])
        try stage.wait("the first job") { !stage.replies(1).isEmpty }
        stage.send(4, Array(repeating: faulty, count: count))
        var numbers: [Int64] = []
        for client in [1, 2, 3, 5, 6] {
            for case .array(let reply) in try stage.awaitReplies(client) {
                numbers.append(try common(.array(reply)))
            }
        }
        try stage.expect(numbers.sorted() == Array(1...Int64(5 * count)), "the jobs got \(numbers)")
        try stage.expect(
            try stage.awaitReplies(4).allSatisfy { $0.summary.contains("WRONGTYPE") },
            "a script has another's reply")
        stage.met("shared attempts", times: Int(try stage.info("cross_group_batched", of: 1)))
        stage.compareStates()
    }

    private static func longTransactions(_ stage: Stage) throws(ScenarioError) {
        let (a, b) = (keys[0], keys[3])
        let names = (0..<300).map { "item:\($0)" }
        let copies = (0..<300).flatMap { _ in
            [ClientCommand("COPY", a, b), ClientCommand("INCR", b), ClientCommand("UNLINK", b)]
        }
        let sweep = ClientCommand(
            "EVAL",
            """
            local sum = 0 for at = 0, 299 do sum = sum + redis.call('GET', 'item:' .. at) redis.call('DEL', 'item:' .. at) end
            return sum
            """, "2", a, b)
        for node in stage.nodes {
            try stage.call(
                1, to: node, ClientCommand(["MSET", a, "6"] + names.flatMap { [$0, "2"] }))
            let before = commits(stage)
            stage.send(1, [ClientCommand("MULTI")] + copies + [ClientCommand("EXEC")])
            let expected = (0..<900).map { ParsedReply.integer($0 % 3 == 1 ? 7 : 1) }
            try stage.expect(
                try stage.awaitReplies(1).last == .array(expected), "other replies to EXEC")
            try stage.expect(
                try stage.call(1, sweep) == .integer(600), "the script has another sum")
            try stage.expect(
                try stage.call(1, ClientCommand("DBSIZE")) == .integer(1), "keys are left")
            let fill =
                "for at = 1, 1500 do redis.call('XADD', KEYS[2], '*', 'n', at) end return redis.call('DEL', KEYS[2])"
            try stage.expect(
                try stage.call(1, ClientCommand("EVAL", fill, "2", a, b)) == .integer(1),
                "no stream was filled")
            let entries = zip(commits(stage), before).map { $0 - $1 }.max() ?? 0
            try stage.expect(entries < 60, "\(entries) entries in one group")
            stage.met("long transactions", times: 3)
        }
    }

    private static func mispredicted(_ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: 1, addJob)
        guard let leader = stage.leader(of: 1) else { throw .precondition("no leader") }
        let node = stage.others(than: leader)[0]
        try stage.connect(2, to: node)
        stage.pass(.milliseconds(100))
        stage.simulation.network.stash(.appends, from: leader, to: node)
        try stage.call(1, to: leader, ClientCommand("INCRBY", keys[0], "10"))
        let reply = try stage.call(2, addJob)
        try stage.expect(
            reply == .array([.integer(12), .integer(2)]), "the script got \(reply.summary)")
        stage.simulation.network.releaseStash(from: leader, to: node, now: stage.simulation.now)
        try stage.expect(
            try stage.call(1, ClientCommand("EXISTS", "job:12", "job:12", "job:2")) == .integer(2),
            "the predicted calls have taken effect")
        stage.met("wrong predictions", times: Int(try stage.info("cross_group_retries", of: node)))
    }

    private static func coordinatorSleeps(_ stage: Stage) throws(ScenarioError) {
        let consistencyCheck =
            "local all = {} for at, key in ipairs(ARGV) do all[at] = redis.call('GET', key) end return all"
        for (round, moment) in try moments(stage, of: increment(keys)).enumerated() {
            let (node, other) = (round % 3 + 1, (round + 1) % 3 + 1)
            for reads in [false, true] {
                let before = try readAll(stage, at: other)
                try stage.connect(1, to: node)
                stage.send(
                    1,
                    reads
                        ? ClientCommand(["EVAL_RO", consistencyCheck, "0"] + keys) : increment(keys)
                )
                stage.pass(moment)
                stage.freeze(node)
                stage.pass(.seconds(1))
                let theirs = try stage.call(2, to: other, increment(keys))
                stage.thaw(node)
                let own = try stage.awaitReplies(1).first
                if reads { _ = try common(own) }
                try stage.expect(
                    own != theirs, "two transactions have counted to \(theirs.summary)")
                try stage.expect(
                    try readAll(stage, at: other) == before + (reads ? 1 : 2),
                    "an increment is lost, or there twice")
            }
        }
        stage.met("orphans", times: Int(try stage.info("cross_group_orphans", of: 1)))
    }

    private static func batches(_ stage: Stage) throws(ScenarioError) {
        func sendTogether(_ commands: [String]...) throws(ScenarioError) {
            try stage.holdLoop(1)
            for (at, words) in commands.enumerated() { stage.send(at + 1, ClientCommand(words)) }
            stage.pass(.milliseconds(20))
            stage.goOn(1)
        }
        func expect(_ client: Int, _ reply: ParsedReply) throws(ScenarioError) {
            let replies = try stage.awaitReplies(client, within: .seconds(1))
            try stage.expect(replies == [reply], "client \(client) got \(replies.map(\.summary))")
        }
        let others = (0..<4).map { key("other", in: 2 * $0) }
        for client in 1...4 { try stage.connect(client, to: 1) }
        try stage.call(1, setAll(1))
        try sendTogether(
            ["MSET", others[0], "2", others[1], "3"], ["DEL", keys[2], keys[3]],
            ["MGET", keys[0], keys[1]], ["EXISTS", keys[0], others[2]])
        for (at, reply) in [
            .simple("OK"), .integer(2), ParsedReply.array([text("1"), text("1")]), .integer(1),
        ].enumerated() { try expect(at + 1, reply) }
        stage.met("commands in batches", times: Int(try stage.info("cross_group_batched", of: 1)))

        try stage.require(stage.leader(of: 4) == 4, "node 4 has not the last group")
        stage.freeze(4)
        try sendTogether(["MSET", keys[0], "4", keys[3], "4"], ["DEL", others[0], others[1]])
        try expect(2, .integer(2))
        stage.thaw(4)
        try expect(1, .simple("OK"))
    }

    private static func contention(_ stage: Stage) throws(ScenarioError) {
        let count = 25
        for client in 1...5 { try stage.connect(client, to: client % 3 + 1) }
        stage.send(1, Array(repeating: increment(keys), count: count))
        stage.send(2, Array(repeating: increment(keys.reversed()), count: count))
        stage.send(3, Array(repeating: increment([2, 0, 3, 1].map { keys[$0] }), count: count))
        var seen: Int64 = 0
        while (1...3).contains(where: { stage.simulation.clients[$0].state == .waiting }) {
            let all = try common(
                try stage.call(4, ClientCommand(["MGET"] + keys), within: .seconds(1)))
            try stage.expect(all >= seen, "MGET went back from \(seen) to \(all)")
            seen = all
            for turn in 0..<16 {
                let command = ClientCommand("GET", keys[turn % 4])
                let one = try stage.call(5, command, within: .seconds(1)).number ?? 0
                try stage.expect(one >= seen, "one key has \(one), after another one had \(seen)")
                seen = one
            }
        }
        let counted = (1...3).flatMap { stage.replies($0).map { Int($0.number ?? 0) } }
        try stage.expect(counted.sorted() == Array(1...3 * count), "the clients counted \(counted)")
        // Writes within one group, against transactions.
        stage.send(1, Array(repeating: increment(keys), count: count))
        var numbers: [Int64?] = []
        while stage.simulation.clients[1].state == .waiting {
            numbers.append(
                try stage.call(5, ClientCommand("INCR", keys[3]), within: .seconds(1)).number)
        }
        numbers += stage.replies(1).map(\.number)
        try stage.expect(Set(numbers).count == numbers.count, "a write has ignored a lock")
        stage.met("conflicts", times: Int(try stage.info("cross_group_retries", of: 1)))
    }

    private static func expiry(_ stage: Stage) throws(ScenarioError) {
        for moment in try moments(stage, of: increment(keys)) {
            try stage.call(
                1, ClientCommand("SET", keys[1], "10", "PX", "\(moment.milliseconds + 1)"))
            stage.send(
                1,
                multi(
                    ClientCommand("INCR", keys[0]), ClientCommand("INCR", keys[1]),
                    ClientCommand("PERSIST", keys[1])))
            guard case .array(let replies) = try stage.awaitReplies(1).last else {
                throw .broken("EXEC has failed")
            }
            let value = try stage.call(1, ClientCommand("GET", keys[1])).number
            try stage.expect(
                value == replies[1].number,
                "INCR said \(replies[1].summary), and left \(value ?? 0)")
            stage.met("keys that were alive", times: value == 11 ? 1 : 0)
            stage.met("keys that had expired", times: value == 1 ? 1 : 0)
        }
    }

    private static func watching(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        let (first, second) = (ClientCommand("INCR", keys[0]), ClientCommand("INCR", keys[1]))
        for (watched, transaction) in [
            ([keys[1]], multi(second)), (keys, multi(first, second)), (keys, multi()),
        ] {
            for change in [nil, setAll(0), ClientCommand("INCR", watched[watched.count - 1])] {
                try stage.call(1, ClientCommand(["WATCH"] + watched))
                // Locks alone change nothing.
                try stage.call(2, to: 2, change ?? ClientCommand(["MGET"] + keys))
                let before = try stage.call(2, ClientCommand(["MGET"] + keys))
                stage.send(1, transaction)
                let isAborted = try stage.awaitReplies(1).last == .null
                try stage.expect(
                    isAborted == (change != nil),
                    "EXEC with \(watched) watched: aborted is \(isAborted)")
                guard isAborted else { continue }
                try stage.expect(
                    try stage.call(2, ClientCommand(["MGET"] + keys)) == before,
                    "an aborted EXEC has written")
                stage.met("aborted transactions")
            }
        }
    }

    private static func once(_ stage: Stage) throws(ScenarioError) {
        guard case .bulk(let id) = try stage.call(1, to: 1, ClientCommand("SKEIN.SESSION", "OPEN"))
        else {
            throw .broken("no session")
        }
        for client in 1...3 { try stage.connect(client, to: client) }
        for sequence in Int64(1)...5 {
            let exec = ClientCommand(
                "SKEIN.ONCE", String(decoding: id, as: UTF8.self), "\(sequence)", "EXEC")
            for client in 1...3 {
                stage.send(
                    client,
                    [ClientCommand("MULTI")] + keys.map { ClientCommand("INCR", $0) } + [exec])
            }
            for client in 1...3 {
                try stage.expect(
                    try common(try stage.awaitReplies(client).last) == sequence,
                    "another reply to a repetition")
            }
            try stage.expect(try readAll(stage, at: 1) == sequence, "a repetition was executed")
            stage.met("repetitions", times: 2)
        }
    }

    private static func waiters(_ stage: Stage) throws(ScenarioError) {
        for client in 1...5 { try stage.connect(client, to: max(1, client - 2)) }
        let pop = ClientCommand("BLPOP", keys[0], keys[1], "0")
        stage.send(1, pop)
        stage.pass(.milliseconds(200))
        stage.send(2, pop)
        stage.send(3, ClientCommand("BLMOVE", keys[2], keys[3], "LEFT", "LEFT", "0"))
        stage.send(4, ClientCommand("BLPOP", keys[3], "0"))
        stage.pass(.seconds(20))
        let logged = stage.reading(1)?.commit
        stage.pass(.seconds(2))
        try stage.expect(stage.reading(1)?.commit == logged, "idle waits fill the log")
        stage.met("waiting clients", times: Int(try stage.info("blocked_clients", of: 1)))
        stage.send(
            5,
            multi(ClientCommand("RPUSH", keys[1], "a", "b"), ClientCommand("RPUSH", keys[2], "c")))
        let expected: [ParsedReply] = [
            .array([text(keys[1]), text("a")]), .array([text(keys[1]), text("b")]), text("c"),
            .array([text(keys[3]), text("c")]),
        ]
        for (client, reply) in zip(1..., expected) {
            let replies = try stage.awaitReplies(client, within: .milliseconds(500))
            try stage.expect(replies == [reply], "client \(client) got \(replies.map(\.summary))")
        }
        try stage.expect(
            try stage.call(1, ClientCommand("BZPOPMIN", keys[0], keys[1], "0.2")) == .null,
            "no timeout")

        try stage.call(2, ClientCommand("XADD", keys[1], "1-1", "f", "old"))
        stage.send(1, ClientCommand("XREAD", "BLOCK", "0", "STREAMS", keys[0], keys[1], "$", "$"))
        stage.pass(.milliseconds(200))
        try stage.call(2, ClientCommand("XADD", keys[1], "2-1", "f", "new"))
        let entry = ParsedReply.array([text("2-1"), .array([text("f"), text("new")])])
        try stage.expect(
            try stage.awaitReplies(1) == [.array([.array([text(keys[1]), .array([entry])])])],
            "XREAD got other entries")
    }

    private static func acrossSplits(_ stage: Stage) throws(ScenarioError) {
        for client in 1...3 { try stage.connect(client, to: client) }
        for (round, (group, eighth)) in [(1, 4), (1, 2), (2, 6), (1, 1)].enumerated() {
            // It keeps its locks for a round per call.
            let slow =
                "for i = 1, 60 do redis.call('PTTL', KEYS[1]) end return redis.call('INCR', KEYS[1])"
            try stage.connect(4, to: 2)
            stage.send(
                4, ClientCommand(["EVAL", slow, "3"] + [eighth, 0, 7].map { key("slow", in: $0) }))
            try split(stage, UInt32(group), at: eighth, through: 1)
            for turn in 0..<8 {
                let base = 1000 * round + 10 * turn
                for client in 1...3 {
                    let own = [eighth - 1, eighth].map { key("own\(client)", in: $0) }
                    let set = ClientCommand("MSET", own[0], "\(base)", own[1], "\(base)")
                    stage.send(
                        client, set, increment(own), ClientCommand("INCR", own[0]), increment(keys))
                }
                for client in 1...3 {
                    let replies = try stage.awaitReplies(client)
                    let expected: [ParsedReply] = [
                        .simple("OK"), .integer(Int64(base + 1)), .integer(Int64(base + 2)),
                    ]
                    try stage.expect(
                        replies.dropLast() == expected, "from \(base): \(replies.map(\.summary))")
                }
            }
            try stage.expect(
                try stage.awaitReplies(4) == [.integer(1)], "the slow script has failed")
            try awaitGroup(stage, UInt32(round + 2))
            try stage.expect(
                try readAll(stage, at: 2) == 24 * (round + 1), "a script ran twice, or not at all")
        }
        stage.met("commands that came back", times: Int(try stage.info("moved_commands", of: 1)))
    }
}
