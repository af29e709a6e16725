internal import Bytes
internal import RESP

@testable import Simulator

/// Wall clocks that are wrong or are changed: keys must
/// still live exactly as long as they were told to.
extension Scenario {
    static let dateScenarios: [Scenario] = [
        Scenario(
            "expiry-one-clock-off",
            "a node leads with a wall clock that is an hour ahead or half a minute behind",
            options: { threeNodes(lease: true) }, play: oneClockOff),
        Scenario(
            "expiry-all-clocks-set",
            "all wall clocks are changed while keys wait to expire, and leaders die at that moment",
            options: { threeNodes(lease: true) }, play: allClocksSet),
        Scenario(
            "expiry-clocks-set-while-down",
            "wall clocks change while no node runs: expired keys never come back",
            options: { threeNodes(lease: true) }, play: clocksSetWhileDown),
        Scenario(
            "expiry-log-ahead-of-clocks",
            "wall clocks are set back while no node runs, and the group with the newest entry is elected last",
            options: {
                var options = threeNodes(lease: true)
                options.groups = 8
                return options
            }, play: logAheadOfClocks),
        Scenario(
            "expiry-fast-clock",
            "the boot clocks of a follower and of a leader are 4 % fast for a minute",
            options: { threeNodes(lease: true) }, play: fastClock),
    ]

    private static let hour: Int64 = 3_600_000

    /// A key with a time to live, measured in true time.
    private struct Mortal {
        var key: String
        var life: Int64
        /// The key was set between these two moments.
        var earliest: Moment
        var latest: Moment
    }

    private static func set(
        _ key: String, _ life: Int64, _ stage: Stage
    ) throws(ScenarioError) -> Mortal {
        let earliest = stage.simulation.now
        let node = try stage.waitForLeader()
        let reply = try stage.call(
            1, to: node, ClientCommand("SET", key, "x", "PX", "\(life)", "NX"))
        try stage.expect(reply == .simple("OK"), "SET \(key): \(reply.summary)")
        return Mortal(key: key, life: life, earliest: earliest, latest: stage.simulation.now)
    }

    private static func number(
        _ words: [String], _ stage: Stage
    ) throws(ScenarioError) -> Int64 {
        let node = try stage.waitForLeader()
        let reply = try stage.call(1, to: node, ClientCommand(words))
        guard let number = reply.number else { throw .broken("\(words): \(reply.summary)") }
        return Int64(number)
    }

    /// Checks the key's remaining time to live against
    /// true time, less `paused`, within `tolerance`.
    private static func check(
        _ mortal: Mortal, tolerance: Int64 = 400, _ what: String, _ stage: Stage
    ) throws(ScenarioError) {
        let before = stage.simulation.now
        let left = try number(["PTTL", mortal.key], stage)
        let most = mortal.life - (before - mortal.latest).milliseconds + tolerance
        let least = mortal.life - (stage.simulation.now - mortal.earliest).milliseconds - tolerance
        try stage.expect(
            left >= least && left <= most || left == -2 && least <= 0,
            "\(what): \(mortal.key) has \(left) ms left, and not \(least)...\(most)")
    }

    /// Checks that expiry dates given by a client are interpreted by the majority's clock.
    private static func checkDates(
        ahead: Int64, _ what: String, _ stage: Stage
    ) throws(ScenarioError) {
        let now = NodeClock.epochMilliseconds + stage.simulation.now.nanoseconds / 1_000_000 + ahead
        let node = try stage.waitForLeader()
        _ = try stage.call(
            1, to: node, ClientCommand("SET", "dated", "x", "PXAT", "\(now + 600_000)"))
        let left = try number(["PTTL", "dated"], stage)
        try stage.expect(abs(left - 600_000) < 1000, "\(what): \(left) ms left, and not 600000")
        let date = try number(["PEXPIRETIME", "dated"], stage)
        try stage.expect(date == now + 600_000, "\(what): another date came back")
        let isSet = try number(["EXPIREAT", "dated", "\((now + 600_000) / 1000)"], stage)
        let isThere = try number(["EXISTS", "dated"], stage)
        try stage.expect(isSet == 1 && isThere == 1, "\(what): EXPIREAT removed a key")
    }

    private static func setWalls(
        _ nodes: some Sequence<Int>, by milliseconds: Int64, _ stage: Stage
    ) {
        for node in nodes {
            stage.simulation.nodes[node].clock.jumpWall(milliseconds: milliseconds)
        }
    }

    private static func healWalls(_ stage: Stage) {
        for node in stage.nodes { stage.simulation.nodes[node].clock.healWall() }
        stage.pass(.seconds(3))
    }

    /// Isolates leaders until `node` leads both the system group and the data group.
    private static func lead(_ node: Int, _ stage: Stage) throws(ScenarioError) {
        for _ in 0..<40 {
            let leaders = [stage.leader(of: 0), stage.leader(of: 1)]
            if leaders == [node, node] { return }
            guard let other = leaders.compactMap({ $0 }).first(where: { $0 != node }) else {
                stage.pass(.milliseconds(50))
                continue
            }
            stage.isolate(other)
            _ = try stage.waitForLeader(except: other)
            stage.pass(.milliseconds(500))
            stage.rejoin(other)
            stage.pass(.milliseconds(300))
        }
        throw .precondition("node \(node) never led")
    }

    private static func oneClockOff(_ stage: Stage) throws(ScenarioError) {
        for (round, offset) in [hour, -30_000, -hour].enumerated() {
            let odd = round + 1
            setWalls([odd], by: offset, stage)
            for leader in [odd, odd % 3 + 1, odd] {
                let what = "clock \(offset) off, node \(leader) leads"
                let older = try set("older\(round)\(leader)", 60_000, stage)
                try lead(leader, stage)
                try check(older, what, stage)
                _ = try number(["DEL", older.key], stage)
                let lock = try set("lock", 2000, stage)
                try check(lock, what, stage)
                try checkDates(ahead: 0, what, stage)
                stage.pass(.milliseconds(2100))
                let isThere = try number(["EXISTS", "lock"], stage)
                try stage.expect(isThere == 0, "\(what): a lock outlived its two seconds")
                stage.met("leaders on a cluster with a wrong clock")
            }
            for node in stage.nodes {
                let lines = stage.simulation.nodes[node].lines
                try stage.expect(
                    lines.contains { $0.contains("wall-clock-off node=n\(odd)") },
                    "node \(node) does not report the clock of node \(odd)")
            }
            healWalls(stage)
        }
    }

    private static func allClocksSet(_ stage: Stage) throws(ScenarioError) {
        var random = SeededGenerator(seed: stage.simulation.seed)
        var ahead: Int64 = 0
        for round in 1...16 {
            let what = "round \(round)"
            let gone = try set("gone\(round)", 50, stage)
            let mortal = try set("m\(round)", 30_000, stage)
            stage.pass(.milliseconds(100))
            let wasThere = try number(["EXISTS", gone.key], stage)
            let step = Int64(random.integer(60_000...Int(hour))) * (round % 2 == 0 ? 1 : -1)
            ahead += step
            setWalls(stage.nodes, by: step, stage)
            stage.met("wall clocks set together")
            let leader = try stage.waitForLeader()
            if round % 4 > 1 {
                stage.pass(.milliseconds(Int64(random.integer(0...1100))))
                stage.kill(leader)
                _ = try stage.waitForLeader(except: leader)
                stage.met("leaders that died around that moment")
            }
            try check(mortal, what, stage)
            stage.pass(.seconds(3))
            try check(mortal, what, stage)
            try checkDates(ahead: ahead, what, stage)
            let isThere = try number(["EXISTS", gone.key], stage)
            try stage.expect(wasThere == 0 && isThere == 0, "\(what): a dead key is there")
            stage.start(leader)
            stage.pass(.seconds(1))
        }
    }

    private static func logAheadOfClocks(_ stage: Stage) throws(ScenarioError) {
        let keys = (0..<16).map { "lock\($0)" }
        for round in 0..<12 {
            stage.pass(.seconds(12))
            try stage.call(1, to: 1, ClientCommand("SET", "newest", "x"))
            for node in stage.nodes { stage.kill(node) }
            setWalls(stage.nodes, by: -10_000, stage)
            for node in stage.nodes { stage.start(node) }
            try stage.wait("the system group's leader") { stage.leader(of: 0) != nil }
            if (1...8).contains(where: { stage.leader(of: $0) == nil }) {
                stage.met("starts at which the system group was elected before a data group")
            }
            try stage.connect(1, to: stage.leader(of: 0) ?? 1)
            let sent = stage.simulation.now
            stage.send(1, keys.map { ClientCommand("SET", $0, "x", "PX", "8000") })
            let replies = try stage.awaitReplies(1)
            stage.pass(.seconds(2))
            for (key, reply) in zip(keys, replies) where reply == .simple("OK") {
                let lock = Mortal(
                    key: key, life: 8000, earliest: sent, latest: stage.simulation.now)
                try check(lock, "round \(round)", stage)
            }
        }
        healWalls(stage)
    }

    private static func clocksSetWhileDown(_ stage: Stage) throws(ScenarioError) {
        for round in 0..<12 {
            let what = "round \(round)"
            let odd = round % 3 + 1
            let gone = try set("gone\(round)", 50, stage)
            var mortal = try set("m\(round)", 60_000, stage)
            stage.pass(.milliseconds(100))
            let wasThere = try number(["EXISTS", gone.key], stage)
            for node in stage.nodes { stage.kill(node, powerCut: round % 2 == 0) }
            let down = stage.simulation.now
            var ahead: Int64 = 0
            switch round % 4 {
            case 0: setWalls([odd], by: hour, stage)
            case 1: setWalls([odd], by: -hour, stage)
            // This offset alone is plausible; only the other two nodes show that it is wrong.
            case 2: setWalls([odd], by: -6000, stage)
            default:
                ahead = -hour
                setWalls(stage.nodes, by: ahead, stage)
            }
            stage.pass(.seconds(10))
            // If all clocks were set back, nobody can tell how long the nodes were down.
            if ahead != 0 { mortal.life += (stage.simulation.now - down).milliseconds }
            for node in stage.nodes { stage.start(node) }
            try stage.wait("a leader") { stage.leader() != nil }
            stage.met("starts of all nodes with clocks that were set")
            // The time until the nodes serve again does not count either.
            let tolerance: Int64 = ahead == 0 ? 600 : 3000
            try check(mortal, tolerance: tolerance, what, stage)
            stage.pass(.seconds(2))
            try checkDates(ahead: ahead, what, stage)
            try check(mortal, tolerance: tolerance, what, stage)
            let isThere = try number(["EXISTS", gone.key], stage)
            try stage.expect(wasThere == 0 && isThere == 0, "\(what): a dead key is there")
            healWalls(stage)
        }
    }

    private static func fastClock(_ stage: Stage) throws(ScenarioError) {
        for round in 1...4 {
            let what = "round \(round)"
            let leader = try stage.waitForLeader()
            let fast = round % 2 == 0 ? leader : stage.others(than: leader)[0]
            try lead(leader, stage)
            stage.simulation.nodes[fast].clock.setRate(ppm: 40_000, at: stage.simulation.now)
            let mortal = try set("m\(round)", 100_000, stage)
            stage.pass(.seconds(60))
            try check(mortal, what, stage)
            try lead(fast, stage)
            try check(mortal, what, stage)
            stage.met("leaders whose clock had run fast")
            stage.simulation.nodes[fast].clock.setRate(ppm: 0, at: stage.simulation.now)
            stage.pass(.seconds(1))
        }
    }
}
