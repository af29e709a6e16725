internal import Bytes
internal import RESP
internal import Raft
internal import Slots
internal import Snapshot

@testable import Simulator

/// Groups are split while clients, leaders and machines do what they like.
extension Scenario {
    static let splitScenarios: [Scenario] = [
        Scenario(
            "split-pipelines",
            "groups are split under pipelines to both halves: every command runs once and in order",
            play: splitUnderPipelines),
        Scenario(
            "split-waiters",
            "clients in BLPOP, MULTI and WATCH, and those who ask every group, notice no split",
            play: splitUnderWaiters),
        Scenario(
            "split-transactions", "EXEC and SKEIN.SESSION OPEN meet a split, and only wait for it",
            play: splitUnderTransactions),
        Scenario(
            "split-timeouts", "waits in BLPOP end at every moment of a split, all with nil",
            play: splitUnderTimeouts),
        Scenario(
            "split-all-keys",
            "commands on all keys meet a split: each key counts once, and each group executes a write once",
            play: splitUnderGathers),
        Scenario(
            "split-libraries",
            "short and long libraries are loaded during splits: each group gets them once",
            play: splitUnderLoads),
        Scenario(
            "split-leader-dies", "the leader dies at every moment of a split",
            play: splitWhileLeadersDie),
        Scenario(
            "split-power-cut", "power fails everywhere at every moment of a split",
            play: splitWhilePowerFails),
        Scenario(
            "split-member-away",
            "a group is split twice while a member is away, and the log is cut behind that",
            options: shortLogs, play: splitWithoutMember),
        Scenario(
            "split-renews-snapshot",
            "a snapshot from before a split is replaced, also on a node that was away",
            play: splitRenewsSnapshot),
        Scenario(
            "split-forgotten",
            "a machine loses its log back to before a split: it votes when it has both groups again",
            options: relaxed, play: splitForgotten),
        Scenario(
            "split-relaxed-power-cut",
            "power fails everywhere during splits, with relaxed appendfsync: all groups recover",
            options: relaxed, play: splitWhileRelaxedPowerFails),
    ]

    static func shortLogs() -> SwarmOptions {
        var options = threeNodes()
        options.walMaxSize = 64 << 10
        options.segmentBytes = 8 << 10
        return options
    }

    /// A key in the given eighth of the slots.
    static func key(_ name: String, in eighth: Int) -> String {
        var number = 0
        while true {
            let key = "\(name):\(number)"
            if Int(HashSlot.of(key: Array(key.utf8).span).raw) * 8 / HashSlot.count == eighth {
                return key
            }
            number += 1
        }
    }

    /// The newest group that all nodes know of.
    private static func newest(_ stage: Stage) -> UInt32 {
        stage.readings().compactMap { $0?.map(\.group).max() }.max() ?? 0
    }

    /// Splits a group at an eighth of the slots, and waits until the new one serves.
    ///
    /// - Parameter isRepeated: an earlier request may have reached the map, although no replica shows it yet.
    static func split(
        _ stage: Stage, _ group: UInt32, at eighth: Int, through node: Int, isRepeated: Bool = false
    ) throws(ScenarioError) {
        let slot = HashSlot.count / 8 * eighth
        let command = ClientCommand("SKEIN.SPLIT", "\(group)", "\(slot)")
        var reply = try stage.call(5, to: node, command)
        // The group's last split may not be over yet.
        for _ in 0..<50 where reply.summary.contains("being split") {
            stage.pass(.milliseconds(100))
            reply = try stage.call(5, to: node, command)
        }
        if isRepeated, reply.summary.contains("to \(slot - 1),") { return }
        try stage.expect(reply == .integer(Int64(slot)), "SKEIN.SPLIT: \(reply.summary)")
    }

    static func awaitGroup(_ stage: Stage, _ group: UInt32) throws(ScenarioError) {
        try stage.wait(
            "group \(group) to have a leader, and all its replicas", within: .seconds(20)
        ) {
            stage.leader(of: group) != nil
                && stage.nodes.allSatisfy {
                    !stage.simulation.nodes[$0].isUp || stage.reading($0, group) != nil
                }
        }
    }

    // MARK: Clients

    private static func splitUnderGathers(_ stage: Stage) throws(ScenarioError) {
        for client in 1...3 { try stage.connect(client, to: client) }
        try stage.fill((0..<8).map { key("k", in: $0) }, bytes: 1)
        let (size, swap) = (ClientCommand("DBSIZE"), ClientCommand("SWAPDB", "0", "1"))
        for (round, (group, eighth)) in [(1, 4), (1, 2), (2, 6), (1, 1), (3, 3), (4, 7)]
            .enumerated()
        {
            try split(stage, UInt32(group), at: eighth, through: 1)
            let clients = round < 3 ? [1, 2, 3] : [round - 2]
            let commands = round < 3 ? [size] : [swap, swap, size]
            for client in clients {
                stage.send(client, Array(repeatElement(commands, count: 100).joined()))
            }
            for client in clients {
                let wrong = try stage.awaitReplies(client).first {
                    $0 != .integer(8) && $0 != .simple("OK")
                }
                try stage.expect(
                    wrong == nil, "split \(round + 1): \(wrong?.summary ?? "") for 8 keys")
            }
            stage.met("splits amid such commands", times: newest(stage) == round + 2 ? 1 : 0)
            try awaitGroup(stage, UInt32(round + 2))
        }
    }

    /// Splits groups six times. Meanwhile the clients 1 to 3 send `commands` again and again, and must get no error.
    private static func splitWithoutErrors(
        _ stage: Stage, _ commands: (_ client: Int, _ eighth: Int) -> [ClientCommand]
    ) throws(ScenarioError) {
        for client in 1...3 { try stage.connect(client, to: client) }
        for (round, (group, eighth)) in [(1, 4), (1, 2), (2, 6), (1, 1), (3, 3), (4, 7)]
            .enumerated()
        {
            try split(stage, UInt32(group), at: eighth, through: 1)
            for client in 1...3 {
                stage.send(
                    client, Array(repeatElement(commands(client, eighth), count: 40).joined()))
            }
            for client in 1...3 {
                let error = try stage.awaitReplies(client).first(where: \.isError)
                try stage.expect(error == nil, "split \(round + 1): \(error?.summary ?? "")")
            }
            stage.met("splits amid such commands", times: newest(stage) == round + 2 ? 1 : 0)
            try awaitGroup(stage, UInt32(round + 2))
        }
    }

    private static func splitUnderTransactions(_ stage: Stage) throws(ScenarioError) {
        try splitWithoutErrors(stage) { client, eighth in
            guard client < 3 else { return [ClientCommand("SKEIN.SESSION", "OPEN")] }
            // One key stays in the old group, and the other one leaves.
            let name = key("count", in: eighth + client - 2)
            return [ClientCommand("MULTI"), ClientCommand("INCR", name), ClientCommand("EXEC")]
        }
    }

    private static func splitUnderTimeouts(_ stage: Stage) throws(ScenarioError) {
        try splitWithoutErrors(stage) { client, eighth in
            [ClientCommand("BLPOP", key("queue", in: eighth), "0.00\(4 + client + eighth % 2)")]
        }
    }

    private static func splitUnderLoads(_ stage: Stage) throws(ScenarioError) {
        for (round, (group, eighth)) in [(1, 4), (1, 2), (2, 6), (1, 1)].enumerated() {
            try stage.connect(1, to: round % 3 + 1)
            let code =
                "#!lua name=l\nredis.register_function('f', function() end)"
                + String(repeating: " ", count: round % 2 * 40_000)
            try split(stage, UInt32(group), at: eighth, through: 1)
            for _ in 0..<15 {
                stage.send(
                    1, ClientCommand("FUNCTION", "LOAD", code),
                    ClientCommand("FUNCTION", "DELETE", "l"))
                let error = try stage.awaitReplies(1).first(where: \.isError)
                try stage.expect(error == nil, "split \(round + 1): \(error?.summary ?? "")")
            }
            stage.met("splits amid loads", times: newest(stage) == round + 2 ? 1 : 0)
            try awaitGroup(stage, UInt32(round + 2))
        }
    }

    private static func splitUnderPipelines(_ stage: Stage) throws(ScenarioError) {
        let keys = (0..<8).map { key("list", in: $0) }
        var sent = 0
        // Which group is split, and where.
        for (round, (group, eighth)) in [(1, 4), (1, 2), (2, 6), (1, 1), (3, 3), (4, 7)]
            .enumerated()
        {
            let leader = try stage.waitForLeader()
            for client in 1...3 { try stage.connect(client, to: client) }
            try split(stage, UInt32(group), at: eighth, through: stage.others(than: leader)[0])
            let begin = sent
            for _ in 0..<40 {
                for client in 1...3 where stage.simulation.clients[client].state != .waiting {
                    // The next command of a client to a key must not overtake this one.
                    let commands = (0..<24).map {
                        ClientCommand("RPUSH", keys[$0 % 8], "\(client):\(sent + $0)")
                    }
                    let reads = (0..<24).map { ClientCommand("LINDEX", keys[$0 % 8], "-1") }
                    stage.send(
                        client, zip(commands, reads).flatMap { client == 3 ? [$0, $1] : [$0] })
                }
                sent += 24
                stage.pass(.microseconds(Int64(400 + 100 * round)))
                for client in 1...3 {
                    let replies = stage.replies(client)
                    try stage.expect(
                        !replies.contains(where: \.isError),
                        "round \(round): \(replies.first(where: \.isError)?.summary ?? "")")
                }
            }
            for client in 1...3 { _ = try stage.awaitReplies(client) }
            stage.met("commands while a group was split", times: sent - begin)
            try awaitGroup(stage, UInt32(round + 2))
        }
        for key in keys {
            guard
                case .array(let elements) = try stage.call(
                    1, to: 1, ClientCommand("LRANGE", key, "0", "-1"))
            else { throw .broken("\(key) is no list") }
            var last = [-1, -1, -1, -1]
            for element in elements {
                guard case .bulk(let text) = element else {
                    throw .broken("\(key): an odd element")
                }
                let parts = String(decoding: text, as: UTF8.self).split(separator: ":")
                guard let client = Int(parts[0]), let number = Int(parts[1]) else {
                    throw .broken("\(key) has another's element")
                }
                try stage.expect(
                    last[client] < number,
                    "\(key): client \(client) sent \(number) after \(last[client])")
                last[client] = number
            }
        }
        try stage.expect(try stage.info("moved_commands", of: 1) >= 0, "no figure")
    }

    private static func splitUnderWaiters(_ stage: Stage) throws(ScenarioError) {
        let (kept, moved) = (key("kept", in: 1), key("moved", in: 5))
        let leader = try stage.waitForLeader()
        let others = stage.others(than: leader)
        try stage.connect(1, to: others[0])
        try stage.connect(2, to: leader)
        for number in 0..<200 {
            try stage.call(1, ClientCommand("SET", "key:\(number)", "v"))
        }
        // One client waits for either half, one watches and one has begun a transaction.
        try stage.connect(3, to: others[1])
        try stage.connect(4, to: leader)
        stage.send(3, ClientCommand("BLPOP", moved, "0"))
        stage.send(4, ClientCommand("BLPOP", kept, "0"))
        try stage.call(2, ClientCommand("MULTI"))
        try stage.call(2, ClientCommand("INCR", moved + "{\(moved)}"))
        try stage.call(1, ClientCommand("WATCH", "{\(moved)}watched"))
        try split(stage, 1, at: 4, through: others[0])
        try awaitGroup(stage, 2)
        stage.pass(.milliseconds(100))
        let replies = try stage.call(2, ClientCommand("EXEC"))
        try stage.expect(replies == .array([.integer(1)]), "EXEC: \(replies.summary)")
        try stage.call(1, ClientCommand("MULTI"))
        try stage.call(1, ClientCommand("SET", "{\(moved)}watched", "1"))
        let watched = try stage.call(1, ClientCommand("EXEC"))
        try stage.expect(
            watched == .null || watched == .array([.simple("OK")]), "WATCH: \(watched.summary)")
        for (client, name) in [(3, moved), (4, kept)] {
            try stage.call(1, ClientCommand("RPUSH", name, "x"))
            let popped = try stage.awaitReplies(client).first
            try stage.expect(
                popped == .array([.bulk(Array(name.utf8)), .bulk(Array("x".utf8))]),
                "BLPOP \(name): \(popped?.summary ?? "nothing")")
            stage.met("clients served after a split")
        }
        let count = try stage.call(1, ClientCommand("DBSIZE"))
        try stage.expect(
            count == .integer(watched == .null ? 201 : 202), "DBSIZE: \(count.summary)")
        let both = try stage.call(1, ClientCommand("MGET", kept, moved))
        try stage.expect(both == .array([.null, .null]), "MGET over two groups: \(both.summary)")
        try stage.call(1, ClientCommand("FLUSHALL"))
        let none = try stage.call(2, ClientCommand("DBSIZE"))
        try stage.expect(none == .integer(0), "DBSIZE after FLUSHALL: \(none.summary)")
    }

    // MARK: Crashes

    /// Counts up in every eighth of the slots, and checks that no count is lost.
    private static func countUp(
        _ stage: Stage, _ counters: [String], to count: Int64, through node: Int
    ) throws(ScenarioError) {
        for counter in counters {
            let reply = try stage.call(1, to: node, ClientCommand("INCR", counter))
            try stage.expect(
                reply == .integer(count), "\(counter) is \(reply.summary), not \(count)")
        }
    }

    private static func splitWhileLeadersDie(_ stage: Stage) throws(ScenarioError) {
        let counters = (0..<8).map { key("count", in: $0) }
        for (round, eighth) in [4, 2, 6, 1, 3, 5, 7].enumerated() {
            try countUp(stage, counters, to: Int64(round + 1), through: round % 3 + 1)
            // The group that has this eighth began with the last split before it.
            let group: UInt32 = [1, 1, 2, 1, 3, 2, 4][round]
            try stage.wait("a leader of group \(group)") { stage.leader(of: group) != nil }
            let leader = stage.leader(of: group) ?? 1
            try split(stage, group, at: eighth, through: stage.others(than: leader)[0])
            stage.pass(.microseconds(Int64(700 * round)))
            stage.kill(leader, powerCut: round % 2 == 0)
            stage.met("leaders that died during a split")
            stage.pass(.milliseconds(Int64(200 * (round % 3))))
            stage.start(leader)
            if newest(stage) < UInt32(round + 2) {
                // The wish may have died with the leader.
                try stage.wait("a leader of group \(group)") { stage.leader(of: group) != nil }
                stage.pass(.milliseconds(500))
            }
            // A node that has just started may have no link to the leader yet, and then drops the request.
            for _ in 0..<4 where newest(stage) < UInt32(round + 2) {
                try split(
                    stage, group, at: eighth, through: stage.others(than: leader)[1],
                    isRepeated: true)
                stage.pass(.milliseconds(500))
            }
            try awaitGroup(stage, UInt32(round + 2))
            stage.compareStates()
        }
        try countUp(stage, counters, to: 8, through: 2)
    }

    /// Power fails everywhere while a group is being split. If the wish to split it was lost, it is split again.
    private static func cutPower(
        _ stage: Stage, splitting group: UInt32, at eighth: Int, into child: UInt32
    ) throws(ScenarioError) {
        for node in stage.nodes { stage.kill(node, powerCut: true) }
        for node in stage.nodes { stage.start(node) }
        stage.met("power cuts during a split")
        try stage.wait("a leader of group \(group)", within: .seconds(20)) {
            stage.leader(of: group) != nil
        }
        stage.pass(.seconds(1))
        if newest(stage) < child {
            try split(stage, group, at: eighth, through: 1, isRepeated: true)
        }
        try awaitGroup(stage, child)
    }

    private static func splitWhilePowerFails(_ stage: Stage) throws(ScenarioError) {
        let counters = (0..<8).map { key("count", in: $0) }
        for (round, eighth) in [4, 2, 6, 1, 3, 5, 7].enumerated() {
            try countUp(stage, counters, to: Int64(2 * round + 1), through: round % 3 + 1)
            let group: UInt32 = [1, 1, 2, 1, 3, 2, 4][round]
            try stage.wait("a leader of group \(group)") { stage.leader(of: group) != nil }
            try split(stage, group, at: eighth, through: stage.leader(of: group) ?? 1)
            if round % 2 == 0 {
                stage.pass(.microseconds(Int64(1500 * round)))
            } else {
                // All want snapshots, and the old group's must not be the first ones.
                try stage.wait("the new group to be led") {
                    stage.leader(of: UInt32(round + 2)) != nil
                }
                for node in stage.nodes { try stage.call(2, to: node, ClientCommand("BGSAVE")) }
                stage.pass(.milliseconds(Int64(4 * round)))
            }
            try cutPower(stage, splitting: group, at: eighth, into: UInt32(round + 2))
            try countUp(stage, counters, to: Int64(2 * round + 2), through: 1)
            // Once more, when the new group has a snapshot, or has just begun to write it.
            stage.pass(.milliseconds(Int64(round * 150)))
            for node in stage.nodes { stage.kill(node, powerCut: true) }
            for node in stage.nodes { stage.start(node) }
            try awaitGroup(stage, UInt32(round + 2))
            stage.compareStates()
        }
    }

    private static func splitWithoutMember(_ stage: Stage) throws(ScenarioError) {
        let counters = (0..<8).map { key("count", in: $0) }
        try countUp(stage, counters, to: 1, through: 1)
        let leader = try stage.waitForLeader()
        let (away, other) = (stage.others(than: leader)[0], stage.others(than: leader)[1])
        stage.kill(away)
        for (round, eighth) in [4, 2].enumerated() {
            try split(stage, 1, at: eighth, through: other)
            try awaitGroup(stage, UInt32(round + 2))
        }
        // Until the entries of the splits are in no log.
        let value = String(repeating: "x", count: 2000)
        for number in 0..<200 {
            try stage.call(1, to: other, ClientCommand("SET", "filler:\(number % 20)", value))
        }
        try stage.wait("the log to be cut behind the splits", within: .seconds(30)) {
            (stage.reading(other)?.firstIndex ?? 0) > 20
        }
        stage.met("logs cut behind a split")
        stage.start(away)
        for group in 1...3 { try awaitGroup(stage, UInt32(group)) }
        try stage.wait("the member to have all data", within: .seconds(30)) {
            stage.simulation.nodes[away].process.map { !$0.lacksState } ?? false
                && (1...3).allSatisfy {
                    stage.reading(away, UInt32($0))?.applied
                        == stage.reading(other, UInt32($0))?.applied
                }
        }
        stage.compareStates()
        // It can vote in the new groups.
        stage.kill(other)
        try countUp(stage, counters, to: 2, through: away)
    }

    private static func splitRenewsSnapshot(_ stage: Stage) throws(ScenarioError) {
        func newest(_ node: Int) -> UInt64 {
            stage.simulation.nodes[node].snapshots.ids.first { $0.group.raw == 1 }?.index ?? 0
        }
        let counters = (0..<8).map { key("count", in: $0) }
        try countUp(stage, counters, to: 1, through: 1)
        for node in stage.nodes { try stage.call(2, to: node, ClientCommand("BGSAVE")) }
        try stage.wait("snapshots everywhere") { stage.nodes.allSatisfy { newest($0) > 0 } }
        stage.met("snapshots from before a split", times: stage.nodes.count)
        let leader = try stage.waitForLeader()
        let away = stage.others(than: leader)[0]
        stage.kill(away)
        let before = stage.reading(leader)?.lastIndex ?? 0
        try split(stage, 1, at: 4, through: leader)
        try awaitGroup(stage, 2)
        stage.start(away)
        try stage.wait("snapshots of the lower half alone") {
            stage.nodes.allSatisfy { newest($0) > before + 1 }
        }
        for node in stage.nodes { stage.kill(node, powerCut: true) }
        for node in stage.nodes { stage.start(node) }
        try awaitGroup(stage, 2)
        try countUp(stage, counters, to: 2, through: away)
    }

    // MARK: Relaxed appendfsync

    private static func splitForgotten(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let victim = stage.others(than: leader)[0]
        try stage.connect(1, to: leader)
        let value = String(repeating: "x", count: 30_000)
        // Once the victim has a snapshot of the new group, it forgets nothing. If that wins the race, another split follows.
        for (group, eighth) in zip(UInt32(2)..., [4, 3, 2, 1]) {
            try split(stage, 1, at: eighth, through: leader)
            try awaitGroup(stage, group)
            // Entries behind the split that take the victim several turns to apply.
            stage.send(
                1,
                (0..<40).map { ClientCommand("SET", key("filler:\($0)", in: $0 % eighth), value) })
            _ = try stage.awaitReplies(1)
            stage.kill(victim, powerCut: true)
            stage.start(victim)
            try stage.expect(stage.lacksEntries(victim), "the node believes that it has everything")
            let hasForgotten = stage.reading(victim, group) == nil
            while stage.lacksEntries(victim) { stage.pass(.microseconds(100)) }
            try stage.expect(
                stage.reading(victim, group) != nil,
                "the node votes again, and has not heard of the new group")
            if hasForgotten { return stage.met("machines that forgot a split") }
        }
        try stage.require(false, "no split was forgotten")
    }

    private static func splitWhileRelaxedPowerFails(_ stage: Stage) throws(ScenarioError) {
        for (round, eighth) in [4, 2, 6, 1, 3, 5, 7].enumerated() {
            let group: UInt32 = [1, 1, 2, 1, 3, 2, 4][round]
            try stage.wait("a leader of group \(group)", within: .seconds(20)) {
                stage.leader(of: group) != nil
            }
            try split(stage, group, at: eighth, through: stage.leader(of: group) ?? 1)
            stage.pass(.milliseconds(Int64(20 * round)))
            try cutPower(stage, splitting: group, at: eighth, into: UInt32(round + 2))
            for eighth in 0..<8 {
                let reply = try stage.call(1, to: 1, ClientCommand("INCR", key("n", in: eighth)))
                try stage.expect(!reply.isError, "INCR after a power cut: \(reply.summary)")
            }
        }
    }
}
