internal import Bytes
internal import NodeCore
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Linearizable reads: S1 to S4 of `Tests/Simulation/README.md`.
extension Scenario {
    static let readScenarios: [Scenario] = [
        Scenario(
            "late-commit",
            "a deposed leader learns late that its write committed: its next read must be fresh",
            options: { threeNodes(lease: false) }, play: lateCommit),
        Scenario(
            "late-commit-lease", "the same with leases on", options: { threeNodes(lease: true) },
            play: lateCommit),
        Scenario(
            "get-then-set",
            "GET and SET in one pipeline without a lease: the GET sees the old value",
            options: { threeNodes(lease: false) }, play: getThenSet),
        Scenario(
            "get-then-set-lease", "the same with leases on", options: { threeNodes(lease: true) },
            play: getThenSet),
        Scenario(
            "lease-ends-in-turn",
            "the leader freezes after executing a read and replies only after another node leads",
            options: slowTurns, play: leaseEndsInTurn),
        Scenario(
            "lease-granter-restarts",
            "followers restart while the lease that they granted is valid: they must not vote",
            play: granterRestarts),
        Scenario(
            "lease-frozen-leader", "a leader that was frozen must not answer by an old lease",
            play: frozenLeader),
        Scenario(
            "read-before-own-commit",
            "a new leader whose own entry is not committed yet must not answer reads",
            play: readBeforeOwnCommit),
        Scenario(
            "read-needs-round",
            "without a lease, every read waits for a majority, also after an earlier one",
            options: { threeNodes(lease: false) }, play: readNeedsRound),
        Scenario(
            "read-behind-apply",
            "a leader has yet to apply a write that another node has already acknowledged",
            options: slowApplying, play: readBehindApply),
    ]

    private static func readNeedsRound(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try stage.call(1, to: leader, ClientCommand("GET", "x"))
        for other in stage.others(than: leader) {
            stage.simulation.network.stash(.kinds([.raft]), from: other, to: leader)
        }
        stage.send(1, ClientCommand("GET", "x"))
        stage.pass(.milliseconds(100))
        try stage.expect(
            stage.simulation.clients[1].state == .waiting, "a read that nobody has confirmed")
        stage.met("reads that waited for a round")
        for other in stage.others(than: leader) {
            stage.simulation.network.releaseStash(
                from: other, to: leader, now: stage.simulation.now)
        }
        try stage.expect(try stage.awaitReplies(1) == [.null], "the read has failed")
    }

    static func slowApplying() -> SwarmOptions {
        var options = threeNodes(lease: false)
        options.limits.applyBytesPerTurn = 1
        return options
    }

    /// Hundreds of entries are committed at once, and a turn applies one of them. The leader freezes
    /// early, while a follower applies the last one and acknowledges it to its client.
    static func read(_ read: ClientCommand, behind write: ClientCommand, _ stage: Stage)
        throws(ScenarioError) -> [ParsedReply]
    {
        let leader = try stage.waitForLeader()
        let others = stage.others(than: leader)
        try stage.call(1, to: leader, ClientCommand("SET", "x", "old"))
        try stage.connect(2, to: others[0])
        for other in others {
            stage.simulation.network.stash(.kinds([.raft]), from: other, to: leader)
        }
        // One entry each.
        for number in 1...300 {
            stage.send(1, ClientCommand("SET", "filler", "\(number)"))
            stage.pass(.microseconds(500))
        }
        stage.send(2, write)
        stage.pass(.milliseconds(20))
        guard let last = stage.reading(leader)?.lastIndex else { throw .broken("no leader") }
        for other in others {
            stage.simulation.network.releaseStash(
                from: other, to: leader, now: stage.simulation.now)
        }
        try stage.wait("a follower to hear of the commit") {
            stage.reading(others[0])?.commit ?? 0 >= last
        }
        stage.freeze(leader)
        let behind = last - (stage.reading(leader)?.applied ?? last)
        try stage.require(behind > 100, "the leader had applied all but \(behind) entries")
        let reply = try stage.awaitReplies(2)
        try stage.expect(reply.first?.isError == false, "the write: \(reply.map(\.summary))")
        try stage.connect(3, to: leader)
        stage.send(3, read)
        stage.thaw(leader)
        stage.met("entries that the leader had yet to apply", times: Int(behind))
        return try stage.awaitReplies(3)
    }

    private static func readBehindApply(_ stage: Stage) throws(ScenarioError) {
        let read = try read(
            ClientCommand("GET", "x"), behind: ClientCommand("SET", "x", "new"), stage)
        try stage.expect(
            read == [.bulk(Array("new".utf8))], "a stale read: \(read.map(\.summary))")
    }

    private static func slowTurns() -> SwarmOptions {
        var options = threeNodes(lease: true)
        options.turn = .milliseconds(1) ... .milliseconds(2)
        return options
    }

    /// The leader sends an append and freezes; the acknowledgements wait in its socket. The other
    /// nodes elect a leader and overwrite the key. Then the old leader wakes up, isolated from the
    /// new one, and reads the acknowledgements of its own term, so it knows that its SET is
    /// committed. Its GET must not return that value.
    private static func lateCommit(_ stage: Stage) throws(ScenarioError) {
        let old = try stage.waitForLeader()
        try stage.connect(1, to: old)
        try stage.connect(2, to: stage.others(than: old)[0])
        guard let before = stage.reading(old) else { throw .broken("no replica on the leader") }
        stage.send(1, ClientCommand("SET", "x", "1"), ClientCommand("GET", "x"))
        // Freeze the leader when a follower has the entry, but before it reads an acknowledgement.
        try stage.wait("a follower to hold the entry") {
            stage.others(than: old).contains {
                stage.reading($0)?.lastIndex ?? 0 > before.lastIndex
            }
        }
        try stage.require(
            stage.reading(old)?.commit == before.commit, "the write was committed too early")
        stage.freeze(old)
        // Long enough for the acknowledgement to arrive, too short for an election.
        stage.pass(.milliseconds(50))
        stage.isolate(old)
        let new = try stage.waitForLeader(except: old)
        try stage.connect(2, to: new)
        let reply = try stage.call(2, ClientCommand("SET", "x", "2"))
        try stage.expect(reply == .simple("OK"), "SET on the new leader: \(reply.summary)")

        stage.thaw(old)
        var ledWhenCommitted = false
        try stage.wait("the old leader to learn of its commit") {
            guard let reading = stage.reading(old) else { return false }
            if reading.term == before.term, reading.commit > before.commit {
                ledWhenCommitted = true
            }
            return ledWhenCommitted || reading.term > before.term
        }
        try stage.require(ledWhenCommitted, "the old leader heard of the new term first")
        stage.met("commits that a deposed leader learned of late")
        stage.pass(.milliseconds(100))
        let early = stage.replies(1)
        try stage.expect(
            !early.contains(.bulk([UInt8(ascii: "1")])),
            "the deposed leader answered the GET with an overwritten value")
        stage.rejoin(old)
        let replies = try stage.awaitReplies(1)
        try stage.expect(
            replies == [.simple("OK"), .bulk([UInt8(ascii: "2")])],
            "SET 1, GET behind it: \(replies.map(\.summary))")
    }

    /// Without a lease a read waits for a round, and the write after it must wait for the read.
    private static func getThenSet(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        for node in stage.nodes {
            try stage.connect(1, to: node)
            try stage.call(1, ClientCommand("SET", "y", "0"))
            for round in 1...40 {
                // Three commands, so that the order shows on both sides of the write.
                stage.send(
                    1, ClientCommand("GET", "y"), ClientCommand("SET", "y", "\(round)"),
                    ClientCommand("GET", "y"))
                let replies = try stage.awaitReplies(1)
                let expected: [ParsedReply] = [
                    .bulk(Array("\(round - 1)".utf8)), .simple("OK"), .bulk(Array("\(round)".utf8)),
                ]
                try stage.expect(
                    replies == expected,
                    "round \(round) at node \(node) (leader \(leader)): \(replies.map(\.summary))")
                stage.met("reads in one pipeline with a write")
            }
        }
    }

    /// The node freezes after it executed a read under a valid lease and before it sends the reply.
    private static func leaseEndsInTurn(_ stage: Stage) throws(ScenarioError) {
        let old = try stage.waitForLeader()
        let simulation = stage.simulation
        try stage.connect(1, to: old)
        try stage.call(1, ClientCommand("SET", "z", "1"))
        // A new leader has no lease until its next heartbeats are answered.
        stage.pass(.milliseconds(200))
        // The request may arrive in pieces.
        let request = "*2\r\n$3\r\nGET\r\n$1\r\nz\r\n"
        let total = (simulation.nodes[old].process?.clientBytes ?? 0) + request.utf8.count
        stage.send(1, ClientCommand("GET", "z"))
        try stage.wait("the GET to reach the leader's turn") {
            guard let process = simulation.nodes[old].process else { return false }
            return process.isTurning && process.clientBytes >= total
        }
        stage.freeze(old)
        let new = try stage.waitForLeader(except: old)
        try stage.connect(2, to: new)
        let reply = try stage.call(2, ClientCommand("SET", "z", "2"))
        try stage.expect(reply == .simple("OK"), "SET on the new leader: \(reply.summary)")
        try stage.require(
            simulation.nodes[old].process?.isTurning == true && stage.replies(1).isEmpty,
            "the GET had left its turn before the freeze")
        stage.thaw(old)
        let replies = try stage.awaitReplies(1)
        try stage.expect(
            replies == [.bulk([UInt8(ascii: "2")])],
            "a GET executed under a lease that ended in its turn: \(replies.map(\.summary))")
        let takenBack = try stage.info("lease_reads_taken_back", of: old)
        stage.met("lease reads taken back", times: Int(takenBack))
    }

    /// The isolated old leader keeps reading for its clients while both followers restart at once.
    private static func granterRestarts(_ stage: Stage) throws(ScenarioError) {
        let old = try stage.waitForLeader()
        try stage.connect(1, to: old)
        try stage.call(1, ClientCommand("SET", "w", "1"))
        stage.pass(.milliseconds(100))
        stage.isolate(old)
        for node in stage.others(than: old) { stage.kill(node) }
        stage.pass(.milliseconds(2))
        for node in stage.others(than: old) { stage.start(node) }
        var leaseReads = 0
        var new: Int?
        while new == nil {
            try stage.require(stage.simulation.now.nanoseconds < 60_000_000_000, "no new leader")
            if stage.simulation.clients[1].state == .ready {
                if stage.replies(1) == [.bulk([UInt8(ascii: "1")])] { leaseReads += 1 }
                stage.send(1, ClientCommand("GET", "w"))
            }
            stage.pass(.milliseconds(1))
            new = stage.leader(except: old)
        }
        try stage.require(leaseReads > 10, "only \(leaseReads) reads by the old lease")
        stage.met("reads by the old lease while its granters were new", times: leaseReads)
        guard let new else { return }
        try stage.connect(2, to: new)
        let wrote = try stage.call(2, ClientCommand("SET", "w", "2"))
        try stage.expect(wrote == .simple("OK"), "SET on the new leader: \(wrote.summary)")
        if stage.simulation.clients[1].state == .ready { stage.send(1, ClientCommand("GET", "w")) }
        stage.pass(.milliseconds(200))
        try stage.expect(
            stage.replies(1) != [.bulk([UInt8(ascii: "1")])],
            "the old leader still reads by its lease after another one wrote")
        stage.rejoin(old)
        let replies = try stage.awaitReplies(1)
        try stage.expect(
            replies == [.bulk([UInt8(ascii: "2")])], "after all: \(replies.map(\.summary))")
    }

    /// The leader is frozen for longer than its lease; requests wait in its socket.
    private static func frozenLeader(_ stage: Stage) throws(ScenarioError) {
        for round in 1...5 {
            let old = try stage.waitForLeader()
            try stage.connect(1, to: old)
            try stage.call(1, ClientCommand("SET", "v", "old\(round)"))
            stage.freeze(old)
            stage.send(1, ClientCommand("GET", "v"))
            let new = try stage.waitForLeader(except: old)
            try stage.connect(2, to: new)
            try stage.call(2, ClientCommand("SET", "v", "new\(round)"))
            stage.met("leaders frozen beyond their lease")
            stage.thaw(old)
            let replies = try stage.awaitReplies(1)
            try stage.expect(
                replies == [.bulk(Array("new\(round)".utf8))],
                "round \(round): \(replies.map(\.summary))")
            stage.pass(.seconds(1))
        }
    }

    /// The old leader's last write is committed, but its followers do not know that yet. One of
    /// them is elected, and both disks hang. The new leader's own entry is therefore not committed,
    /// although its read rounds are answered.
    private static func readBeforeOwnCommit(_ stage: Stage) throws(ScenarioError) {
        for round in 1...4 {
            let old = try stage.waitForLeader()
            let others = stage.others(than: old)
            try stage.connect(1, to: old)
            try stage.call(1, ClientCommand("SET", "u", "old\(round)"))
            stage.pass(.milliseconds(200))
            guard let before = stage.reading(old)?.lastIndex else { throw .broken("no reading") }
            stage.send(1, ClientCommand("SET", "u", "new\(round)"))
            try stage.wait("the followers to hold the write") {
                others.allSatisfy { stage.reading($0)?.lastIndex ?? 0 > before }
            }
            for other in others {
                stage.simulation.network.stash(.appends, from: old, to: other)
            }
            let wrote = try stage.awaitReplies(1)
            try stage.expect(wrote == [.simple("OK")], "SET: \(wrote.map(\.summary))")
            // If a follower heard of the commit just before, skip this round.
            guard others.allSatisfy({ stage.reading($0)?.commit ?? 0 <= before }) else {
                for other in others { stage.simulation.network.dropStash(from: old, to: other) }
                stage.pass(.seconds(2))
                continue
            }
            stage.kill(old, powerCut: true)
            let new = try stage.waitForLeader(except: old)
            for other in others {
                stage.simulation.nodes[other].diskStalledUntil = stage.simulation.now + .seconds(1)
            }
            try stage.connect(2, to: new)
            stage.send(2, ClientCommand("GET", "u"))
            stage.pass(.milliseconds(500))
            if stage.reading(new)?.isLeader == true, stage.reading(new)?.commit ?? 0 <= before {
                stage.met("reads at a leader without an own commit")
            }
            let replies = try stage.awaitReplies(2)
            try stage.expect(
                replies == [.bulk(Array("new\(round)".utf8))],
                "round \(round): an acknowledged write was not read: \(replies.map(\.summary))")
            for other in others { stage.simulation.network.dropStash(from: old, to: other) }
            stage.start(old)
            stage.pass(.seconds(2))
        }
    }
}
