internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Leaders that do not know that they were deposed: S1, S4 and S5 of the list.
extension Scenario {
    static let leaseScenarios: [Scenario] = [
        Scenario(
            "read-rounds-mixed",
            "answers to an earlier read round of a deposed leader arrive after its next read",
            options: { threeNodes(lease: false) }, play: roundsMixed),
        Scenario(
            "lease-transfer",
            "a leader must not read by its lease while its leadership transfer is undecided",
            options: { threeNodes(lease: true) }, play: leaseTransfer),
        Scenario(
            "follower-read-cut-off",
            "a follower that reaches only a deposed leader asks it for the commit index",
            options: { followerReads(lease: false) }, play: followerCutOff),
        Scenario(
            "follower-read-cut-off-lease", "the same with leases on",
            options: { followerReads(lease: true) }, play: followerCutOff),
        Scenario(
            "follower-read-after-transfer",
            "a follower asks a leader that has transferred its leadership without knowing to whom",
            options: { followerReads(lease: true) }, play: followerAfterTransfer),
        Scenario(
            "follower-read-behind",
            "a follower with a slow disk answers a read after a write that it has not applied",
            options: { followerReads(lease: true) }, play: followerBehind),
        Scenario(
            "expiry-many-clocks",
            "nodes whose clocks differ by a minute agree when a key expires, and it stays expired",
            options: clocksApart, play: expiryManyClocks),
        Scenario(
            "expiry-amid-reads",
            "a leader reads by its clock while the entries that expire keys are in flight",
            options: slowNetwork, play: expiryAmidReads),
    ]

    private static func followerReads(lease: Bool) -> SwarmOptions {
        var options = threeNodes(lease: lease)
        options.nodes = 5
        options.followerReads = true
        return options
    }

    private static func slowNetwork() -> SwarmOptions {
        var options = threeNodes(lease: true)
        options.network.delay = .milliseconds(8) ... .milliseconds(10)
        return options
    }

    private static func clocksApart() -> SwarmOptions {
        var options = threeNodes(lease: true)
        options.wallOffset = 60_000
        return options
    }

    /// Stashes all Raft frames to `old` while it transfers its leadership: another node leads and
    /// writes, and pings are still answered.
    private static func succeed(_ old: Int, _ stage: Stage) throws(ScenarioError) -> Int {
        for other in stage.others(than: old) {
            stage.simulation.network.stash(.kinds([.raft]), from: other, to: old)
        }
        try stage.wait("the leader to be between two turns") {
            stage.simulation.nodes[old].process?.isTurning == false
        }
        stage.simulation.shutDown(old)
        return try stage.waitForLeader(except: old)
    }

    /// Client 2 overwrites a key at the new leader.
    private static func write(
        _ key: String, _ value: String, at new: Int, _ stage: Stage
    ) throws(ScenarioError) {
        try stage.connect(2, to: new)
        let wrote = try stage.call(2, ClientCommand("SET", key, value))
        try stage.expect(wrote == .simple("OK"), "SET on the new leader: \(wrote.summary)")
    }

    private static func release(_ old: Int, _ stage: Stage) {
        for other in stage.others(than: old) {
            stage.simulation.network.releaseStash(
                from: other, to: old, now: stage.simulation.now)
        }
    }

    private static func roundsMixed(_ stage: Stage) throws(ScenarioError) {
        let old = try stage.waitForLeader()
        let others = stage.others(than: old)
        try stage.connect(1, to: old)
        try stage.connect(3, to: old)
        try stage.call(1, ClientCommand("SET", "x", "1"))
        stage.pass(.milliseconds(200))
        for other in others {
            stage.simulation.network.stash(.kinds([.raft]), from: other, to: old)
        }
        stage.send(1, ClientCommand("GET", "x"))
        let network = { stage.simulation.network }
        try stage.wait("the answers to the first round") {
            others.allSatisfy { network().stashed(from: $0, to: old) > 0 }
        }
        let replies = others.map { network().stashed(from: $0, to: old) }
        let new = try succeed(old, stage)
        try write("x", "2", at: new, stage)
        // This read began after the write, and no node has answered its own round.
        stage.send(3, ClientCommand("GET", "x"))
        stage.pass(.milliseconds(10))
        try stage.require(
            stage.reading(old)?.isLeader == true, "the old leader knows that it is deposed")
        for (other, count) in zip(others, replies) {
            stage.simulation.network.releaseStash(
                from: other, to: old, first: count, now: stage.simulation.now)
        }
        stage.met("answers to the round before", times: replies.reduce(0, +))
        stage.pass(.milliseconds(50))
        try stage.expect(
            stage.replies(3) != [.bulk([UInt8(ascii: "1")])],
            "answers to an earlier round confirmed a later one")
        release(old, stage)
        stage.pass(.seconds(3))
    }

    private static func leaseTransfer(_ stage: Stage) throws(ScenarioError) {
        for round in 1...3 {
            let old = try stage.waitForLeader()
            try stage.connect(1, to: old)
            try stage.call(1, ClientCommand("SET", "x", "old\(round)"))
            stage.pass(.milliseconds(200))
            let new = try succeed(old, stage)
            try write("x", "new\(round)", at: new, stage)
            try stage.require(
                stage.reading(old)?.isLeader == true, "the old leader knows that it is deposed")
            stage.met("reads at a leader that has transferred its leadership")
            stage.send(1, ClientCommand("GET", "x"))
            stage.pass(.milliseconds(40))
            try stage.expect(
                stage.replies(1) != [.bulk(Array("old\(round)".utf8))],
                "round \(round): read by a lease after the transfer")
            release(old, stage)
            stage.pass(.seconds(4))
        }
    }

    /// The old leader and one follower reach only each other; the other three nodes elect a leader
    /// and write. The old leader's clock is slow and theirs are fast, as far as leases allow.
    /// Otherwise it would step down before the next leader is elected. The precondition counts
    /// reads where it still believes that it leads.
    private static func followerCutOff(_ stage: Stage) throws(ScenarioError) {
        let simulation = stage.simulation
        var replied = 0
        let before = try followerReads(stage)
        for round in 1...32 {
            let old = try stage.waitForLeader()
            let follower = stage.others(than: old)[round % 4]
            let majority = stage.nodes.filter { $0 != old && $0 != follower }
            for node in stage.nodes {
                let rate: Int64 = node == old ? -clockRate : node == follower ? 0 : clockRate
                simulation.nodes[node].clock.setRate(ppm: rate, at: simulation.now)
            }
            for client in [1, 3] { try stage.connect(client, to: follower) }
            try stage.call(1, ClientCommand("SET", "y", "old\(round)"))
            stage.pass(.milliseconds(200))
            let read = try stage.call(3, ClientCommand("GET", "y"))
            try stage.expect(
                read == .bulk(Array("old\(round)".utf8)), "round \(round): \(read.summary)")
            replied += 1
            for one in [old, follower] {
                for other in majority {
                    stage.block(from: one, to: other)
                    stage.block(from: other, to: one)
                }
            }
            let began = simulation.now
            var new: Int?
            while new == nil {
                if simulation.clients[1].state == .ready {
                    replied += stage.replies(1) == [.bulk(Array("old\(round)".utf8))] ? 1 : 0
                    stage.send(1, ClientCommand("GET", "y"))
                }
                stage.pass(.milliseconds(1))
                try stage.expect(simulation.now - began < .seconds(3), "no new leader")
                new = stage.leader(except: old).flatMap { majority.contains($0) ? $0 : nil }
            }
            guard let new else { return }
            try write("y", "new\(round)", at: new, stage)
            stage.send(3, ClientCommand("GET", "y"))
            // Longer than the follower's question takes to arrive.
            stage.pass(.milliseconds(2))
            if stage.reading(old)?.isLeader == true {
                stage.met("reads at a follower of a deposed leader that thinks it leads")
            }
            stage.pass(.milliseconds(400))
            try stage.expect(
                stage.replies(3) != [.bulk(Array("old\(round)".utf8))],
                "round \(round): a follower read what was overwritten")
            for one in [old, follower] {
                for other in majority {
                    stage.unblock(from: one, to: other)
                    stage.unblock(from: other, to: one)
                }
            }
            let replies = try stage.awaitReplies(3)
            try stage.expect(
                replies == [.bulk(Array("new\(round)".utf8))],
                "round \(round): after all it read \(replies.map(\.summary))")
            stage.pass(.seconds(2))
        }
        let near = try followerReads(stage) - before
        try stage.expect(
            near >= replied, "followers say that they read \(near) times, and answered \(replied)"
        )
    }

    /// With one clock this slow and another this fast, they differ by 9.9 %. That is less than
    /// `clock-drift-limit`, so leases must be safe and no disagreement is reported.
    private static let clockRate: Int64 = 47_000

    private static func followerReads(_ stage: Stage) throws(ScenarioError) -> Int {
        var sum = 0
        for node in stage.nodes { sum += Int(try stage.info("follower_reads", of: node)) }
        return sum
    }

    private static func followerAfterTransfer(_ stage: Stage) throws(ScenarioError) {
        let simulation = stage.simulation
        for round in 1...4 {
            let old = try stage.waitForLeader()
            let follower = stage.others(than: old)[round % 4]
            try stage.connect(1, to: follower)
            // Delay its acknowledgements, so that the leadership goes to a node with more entries.
            simulation.network.stash(.kinds([.raft]), from: follower, to: old)
            let wrote = try stage.call(1, ClientCommand("SET", "t", "old\(round)"))
            try stage.expect(wrote == .simple("OK"), "SET: \(wrote.summary)")
            stage.pass(.milliseconds(20))
            // Nor may the new leader announce itself, or the follower would not ask the old one.
            for other in stage.others(than: follower) where other != old {
                simulation.network.stash(.kinds([.raft, .leader]), from: other, to: follower)
            }
            let new = try succeed(old, stage)
            try write("t", "new\(round)", at: new, stage)
            stage.send(1, ClientCommand("GET", "t"))
            stage.pass(.milliseconds(10))
            try stage.expect(
                stage.replies(1) != [.bulk(Array("old\(round)".utf8))],
                "round \(round): a follower read what was overwritten")
            // A transfer may fail, for example if a voter has just restarted. The old leader has then stopped.
            stage.met(
                "reads at a follower of a leader that had transferred its leadership",
                times: stage.reading(old)?.isLeader == true ? 1 : 0)
            for other in stage.others(than: follower) {
                simulation.network.releaseStash(from: other, to: follower, now: simulation.now)
            }
            release(old, stage)
            stage.pass(.seconds(4))
        }
    }

    private static func followerBehind(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        let follower = stage.others(than: leader)[0]
        try stage.connect(1, to: leader)
        try stage.connect(2, to: follower)
        // What the leader sends to the follower is delayed;
        // the follower's questions and their replies are not.
        var behind = 0
        for round in 1...30 {
            stage.simulation.network.stash(.kinds([.raft]), from: leader, to: follower)
            try stage.call(1, ClientCommand("SET", "b", "\(round)"))
            if stage.reading(follower)?.applied ?? 0 < stage.reading(leader)?.commit ?? 0 {
                behind += 1
            }
            stage.send(2, ClientCommand("GET", "b"))
            stage.pass(.milliseconds(20))
            try stage.expect(
                stage.replies(2).isEmpty || stage.replies(2) == [.bulk(Array("\(round)".utf8))],
                "round \(round): a follower read \(stage.replies(2).map(\.summary))")
            stage.simulation.network.releaseStash(
                from: leader, to: follower, now: stage.simulation.now)
            let replies = try stage.awaitReplies(2)
            try stage.expect(
                replies == [.bulk(Array("\(round)".utf8))],
                "round \(round): then it read \(replies.map(\.summary))")
        }
        stage.met("reads at a follower that was behind", times: behind)
    }

    /// Keys expire one by one. Which of them an entry deletes depends on the time in the entry, not
    /// on the clocks that reads use.
    private static func expiryAmidReads(_ stage: Stage) throws(ScenarioError) {
        for round in 1...4 {
            let leader = try stage.waitForLeader()
            try stage.connect(1, to: leader)
            // Set in one entry, so that the keys expire a millisecond apart.
            stage.send(
                1,
                (0..<60).map {
                    ClientCommand("SET", "a\(round):\($0)", "1", "PX", "\(1000 + $0)")
                })
            try stage.expect(
                try stage.awaitReplies(1).count == 60, "round \(round): not all keys were set")
            try stage.connect(2, to: leader)
            stage.pass(.milliseconds(500))
            var size = 60
            for _ in 0..<8000 where size > 0 {
                if stage.simulation.clients[2].state == .ready {
                    if case .integer(let left)? = stage.replies(2).last, left < size {
                        stage.met("sizes on the way to none")
                        size = Int(left)
                    }
                    // Only commands that read a key use the clock.
                    let last = ClientCommand("GET", "a\(round):59")
                    stage.send(2, last, ClientCommand("DBSIZE"))
                }
                stage.pass(.microseconds(500))
                stage.compareStates()
            }
            try stage.expect(size == 0, "round \(round): \(size) keys outlived their expiry")
        }
    }

    private static func expiryManyClocks(_ stage: Stage) throws(ScenarioError) {
        for round in 1...6 {
            let leader = try stage.waitForLeader()
            let key = "e\(round)"
            try stage.call(1, to: leader, ClientCommand("SET", key, "1", "PX", "300"))
            var isGone = false
            for _ in 0..<40 {
                for node in stage.nodes {
                    let reply = try stage.call(1, to: node, ClientCommand("GET", key))
                    if reply == .null {
                        isGone = true
                    } else if isGone {
                        throw .broken(
                            "round \(round): a key that was gone came back: \(reply.summary)")
                    }
                }
                // The next leader's clock may be a minute behind or ahead.
                if round % 2 == 0, !isGone, stage.leader() == leader {
                    stage.kill(leader)
                    _ = try stage.waitForLeader(except: leader)
                    stage.start(leader)
                }
                if isGone { break }
                stage.pass(.milliseconds(50))
            }
            if isGone { stage.met("keys that were seen to expire") }
            stage.pass(.seconds(1))
        }
    }
}
