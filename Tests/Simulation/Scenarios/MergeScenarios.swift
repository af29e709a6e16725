internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// How groups give up their slots in a merge: transactions must have ended, and late commands must not be executed.
extension Scenario {
    static let mergeScenarios: [Scenario] = [
        Scenario(
            "merge-stuck-lock",
            "a lock outlasts every attempt to merge: both groups keep serving, and the plan is given up",
            options: fourGroupsToMerge, play: mergeWithStuckLock),
        Scenario(
            "merge-late-lock",
            "the map decides a merge after its groups have reopened: they retire behind a new lock",
            options: fourGroupsToMerge
        ) { (stage) throws(ScenarioError) in try mergeDecidedLate(stage, isPrepared: false) },
        Scenario(
            "merge-late-decision",
            "the same with a transaction that a third group has yet to commit",
            options: fourGroupsToMerge
        ) { (stage) throws(ScenarioError) in try mergeDecidedLate(stage, isPrepared: true) },
        Scenario(
            "merge-outdated-map",
            "a node has not heard of a merge: the retired groups execute none of its reads and writes",
            options: twoGroupsToMerge, play: mergeUnknownToNode),
        Scenario(
            "merge-lost-reply",
            "a reply is lost before a merge: the retired group stays, and repeats it",
            options: { weighing(nodes: 4, groups: 1) }, play: mergeBehindLostReply),
        Scenario(
            "merge-unequal-parents",
            "one parent has more entries and terms: the child's log begins behind both",
            options: twoGroupsToMerge, play: mergeUnequalParents),
        Scenario(
            "merge-expired-session",
            "one parent has forgotten a session of SKEIN.ONCE: its requests are not executed again",
            options: {
                var options = twoGroupsToMerge()
                options.onceTimeout = .seconds(2)
                return options
            }, play: mergeExpiredSession),
        Scenario(
            "merge-frozen-child",
            "a merged group is neither moved nor split until its parents are dropped",
            options: { weighing(nodes: 4, groups: 1) }, play: reshapeMergedGroup),
        Scenario(
            "merge-apart",
            "groups on different nodes come together first; a repair takes the plan back",
            options: { weighing(nodes: 6, groups: 2) }, play: mergeAcrossNodes),
        Scenario(
            "merge-later-time",
            "clocks are set between the parents' last entries: the child begins with the later log time",
            options: twoGroupsToMerge, play: mergeAcrossClockChange),
    ]

    static func twoGroupsToMerge() -> SwarmOptions {
        var options = threeNodes()
        options.groups = 2
        return options
    }

    private static func fourGroupsToMerge() -> SwarmOptions {
        var options = threeNodes()
        options.groups = 4
        return options
    }

    private static func mergeWithStuckLock(_ stage: Stage) throws(ScenarioError) {
        for client in 1...2 { try stage.connect(client, to: client) }
        // Group 1 decides, and its coordinator is gone.
        stage.send(1, ClientCommand("MSET", key("locked", in: 0), "1", key("locked", in: 4), "1"))
        stage.stall(1)
        try stage.wait("a lock in group 3") { stage.simulation.hasOpenTransactions }
        stage.pass(.milliseconds(50))
        try stage.merge(2, 3, upTo: .upperClosed)
        stage.kill(1)
        stage.start(1)
        stage.pass(.seconds(1))
        for round in 1...Int64(8) {
            let reply = try stage.call(
                2, ClientCommand("INCR", key("free", in: 4)), within: .milliseconds(200))
            try stage.expect(reply == .integer(round), "INCR: \(reply.summary)")
            let spanning = try stage.call(
                2, ClientCommand("MSET", key("k", in: 2), "1", key("k", in: 6), "1"))
            try stage.expect(!spanning.isError, "MSET over healthy groups: \(spanning.summary)")
            stage.pass(.milliseconds(400))
        }
        stage.met("postponed merges", times: stage.count("merge-postponed"))
        try stage.awaitMergesEnd(within: .seconds(70))
        stage.met("cancelled plans", times: stage.count("merge-cancelled"))
        releaseStashes(stage)
        try stage.merge(2, 3)
    }

    /// The race of a commit with a rollback, as in tikv#15682.
    private static func mergeDecidedLate(_ stage: Stage, isPrepared: Bool) throws(ScenarioError) {
        let names = [key("k", in: 0), key("k", in: 7)]
        try stage.merge(1, 2, upTo: .upperClosed)
        stage.stall(0)
        try stage.wait("both groups to reopen") { stage.count("merge-postponed") == 2 }
        stage.pass(.milliseconds(50))
        guard let node = stage.leader(of: 4), let before = stage.reading(node, 4)?.applied else {
            throw .precondition("no leader")
        }
        try stage.connect(1, to: node)
        stage.send(1, ClientCommand("MSET", names[0], "1", names[1], "1"))
        if isPrepared {
            try stage.wait("group 4 to prepare") { stage.reading(node, 4)?.applied != before }
        }
        stage.stall(0, 4)
        stage.pass(.milliseconds(50))
        // Raft repeats what was held back.
        stage.stall(4)
        try stage.wait("the decision to merge") { stage.simulation.isMerged(1) }
        stage.pass(.milliseconds(200))
        stage.met(
            "parents that closed again",
            times: stage.count("merge-closing") == 2 ? stage.count("group-retire") : 0)
        try stage.expect(
            stage.reading(node, 1)?.isRetired == false, "group 1 has left a transaction behind")
        releaseStashes(stage)
        try stage.expect(try stage.awaitReplies(1) == [.simple("OK")], "MSET has failed")
        try stage.awaitService(of: 5)
        let values = try stage.call(1, ClientCommand(["MGET"] + names))
        try stage.expect(values == .array([text("1"), text("1")]), "MGET: \(values.summary)")
    }

    /// As in tikv#8034 and cockroach#50265.
    private static func mergeUnknownToNode(_ stage: Stage) throws(ScenarioError) {
        let names = [key("k", in: 0), key("k", in: 7)]
        try stage.call(1, to: 1, ClientCommand("MSET", names[0], "old", names[1], "old"))
        let node = try stage.bystander()
        for client in 2...5 { try stage.connect(client, to: node) }
        try stage.call(5, ClientCommand("SKEIN.CONSISTENCY", "BOUNDED", "1000"))
        try stage.call(5, ClientCommand("GET", names[0]))
        stash(.groups([0]), to: node, stage)
        try stage.merge(1, 2)
        try stage.call(
            1, to: stage.others(than: node)[0],
            ClientCommand("MSET", names[0], "new", names[1], "new"))
        stage.send(2, ClientCommand("GET", names[0]))
        stage.send(3, ClientCommand(["MGET"] + names))
        stage.send(4, ClientCommand("INCR", key("n", in: 7)))
        stage.send(5, ClientCommand("STRLEN", names[0]))
        stage.pass(.milliseconds(200))
        stage.met(
            "commands for retired groups",
            times: stage.reading(node, 3) == nil && stage.reading(node, 1)?.isRetired == true
                ? 4 : 0)
        releaseStashes(stage)
        for (client, wanted) in zip(
            2..., [text("new"), .array([text("new"), text("new")]), .integer(1), .integer(3)])
        {
            let replies = try stage.awaitReplies(client)
            try stage.expect(replies == [wanted], "client \(client) got \(replies.map(\.summary))")
        }
        try stage.expect(
            try stage.call(1, ClientCommand("GET", key("n", in: 7))) == text("1"), "a write is lost"
        )
    }

    private static func mergeBehindLostReply(_ stage: Stage) throws(ScenarioError) {
        guard let origin = stage.nodes.first(where: { stage.reading($0, 1) == nil }) else {
            throw .precondition("all nodes have the group")
        }
        try stage.drain(origin)
        _ = try stage.halve(1)
        stash(.kinds([.reply]), to: origin, stage)
        try stage.connect(1, to: origin)
        stage.send(1, ClientCommand("INCR", key("n", in: 0)))
        try stage.merge(1, 2)
        let value = try stage.call(
            2, to: stage.others(than: origin)[0], ClientCommand("GET", key("n", in: 0)))
        stage.met(
            "writes without a reply", times: value == text("1") && stage.replies(1).isEmpty ? 1 : 0)
        stage.pass(.seconds(3))
        for node in stage.others(than: origin) {
            stage.simulation.network.dropStash(from: node, to: origin)
        }
        let replies = try stage.awaitReplies(1)
        try stage.expect(replies == [.integer(1)], "INCR: \(replies.map(\.summary))")
    }

    /// Cursors and WATCH compare positions in a parent's log with those in the child's.
    private static func mergeUnequalParents(_ stage: Stage) throws(ScenarioError) {
        let upper = try stage.halve(2)
        try stage.finishMerge(2, upper)
        try stage.connect(1, to: 1)
        try stage.fill(Array(repeating: key("k", in: 7), count: 50), bytes: 1)
        try stage.merge(1, 4, upTo: .lowerClosed)
        guard let short = stage.reading(1, 1), let long = stage.reading(1, 4) else {
            throw .precondition("no replicas")
        }
        stage.met(
            "unequal parents",
            times: long.term > short.term && long.applied > short.applied + 10 ? 1 : 0)
        guard let child = stage.reading(1, try stage.merge(1, 4)) else {
            throw .precondition("no child")
        }
        try stage.expect(child.firstIndex > long.applied, "the child repeats indexes of a parent")
        try stage.expect(child.term > long.term, "the child repeats terms of a parent")
    }

    private static func mergeExpiredSession(_ stage: Stage) throws(ScenarioError) {
        let opened = try stage.call(1, to: 1, ClientCommand("SKEIN.SESSION", "OPEN"))
        let session = String(decoding: opened.bytes ?? [], as: UTF8.self)
        func increment(_ sequence: Int, in eighth: Int) throws(ScenarioError) -> ParsedReply {
            try stage.call(
                1, ClientCommand("SKEIN.ONCE", session, "\(sequence)", "INCR", key("n", in: eighth))
            )
        }
        try stage.expect(try increment(1, in: 7) == .integer(1), "the first request has failed")
        for sequence in 2...9 {
            _ = try increment(sequence, in: 0)
            stage.pass(.milliseconds(500))
        }
        stage.met("expired sessions", times: try increment(1, in: 7).isError ? 1 : 0)
        try stage.merge(1, 2)
        let repeated = try increment(1, in: 7)
        try stage.expect(repeated.isError, "a request is executed again: \(repeated.summary)")
        try stage.expect(try increment(9, in: 0) == .integer(8), "the other parent's reply is lost")
    }

    private static func reshapeMergedGroup(_ stage: Stage) throws(ScenarioError) {
        let child = try stage.merge(1, try stage.halve(1))
        let holders = stage.holders(of: child)
        let reply = try stage.call(1, to: 1, ClientCommand("SKEIN.SPLIT", "\(child)"))
        try stage.expect(reply.summary.contains("being merged"), "SKEIN.SPLIT: \(reply.summary)")
        try stage.drain(holders[0])
        try stage.wait("the move", within: .seconds(20)) {
            stage.holders(of: child).contains { !holders.contains($0) }
        }
        stage.met("moves")
        try stage.expect(
            stage.simulation.map?.isDropped(1) == true, "the child has left its parents")
    }

    private static func mergeAcrossNodes(_ stage: Stage) throws(ScenarioError) {
        try stage.countEverywhere(to: 1)
        stage.met("groups apart", times: stage.holders(of: 1) == stage.holders(of: 2) ? 0 : 1)
        try stage.merge(1, 2, upTo: .planned)
        guard let node = stage.simulation.map?.placement(of: 1)?.target.first else {
            throw .precondition("no map")
        }
        try stage.drain(Int(node))
        try stage.awaitMergesEnd(within: .seconds(20))
        try stage.expect(stage.simulation.groupCount == 2, "the plan has outlived a move")
        try stage.finishMerge(1, 2)
        try stage.countEverywhere(to: 2)
    }

    /// Only a stale read sees the child before its first entry brings a new time.
    private static func mergeAcrossClockChange(_ stage: Stage) throws(ScenarioError) {
        let hour: Int64 = 3_600_000
        let expiry = ClientCommand("PEXPIRETIME", key("k", in: 7))
        try stage.call(1, to: 1, ClientCommand("SET", key("k", in: 7), "x", "EX", "600"))
        let before = try stage.call(1, expiry).number ?? 0
        try stage.merge(1, 2, upTo: .upperClosed)
        // Group 2 must be closed when it stalls, and the merge not yet decided.
        stage.stall(0)
        stage.pass(.milliseconds(50))
        stage.stall(2, 3)
        guard let leader = stage.leader(of: 2) else { throw .precondition("no leader") }
        try stage.wait("group 1 to retire") { stage.count("group-retired") == 3 }
        for node in stage.nodes { stage.simulation.nodes[node].clock.jumpWall(milliseconds: hour) }
        stage.pass(.seconds(3))
        // Its entry is lost, and the next leader writes a later one.
        stage.kill(leader)
        stage.stall(3)
        let node = stage.others(than: leader)[0]
        try stage.wait("the child") { stage.reading(node, 3) != nil }
        try stage.call(1, to: node, ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
        let shift = (try stage.call(1, expiry).number ?? 0) - before
        stage.met("children without an entry", times: stage.leader(of: 3) == nil ? 1 : 0)
        try stage.expect(abs(shift - hour) < 1000, "the expiry date has moved by \(shift) ms")
        for node in stage.nodes { stage.simulation.nodes[node].clock.healWall() }
        releaseStashes(stage)
    }
}
