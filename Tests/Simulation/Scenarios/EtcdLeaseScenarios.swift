internal import Bytes
internal import RESP

@testable import Simulator

/// When etcd leases expire, and when they must not.
extension Scenario {
    static let etcdLeaseScenarios: [Scenario] = [
        Scenario(
            "etcd-deposed-leader", "a deposed leader revokes no live lease (etcd#15247)",
            options: { withEtcd() }, play: deposeExpiringLeader),
        Scenario(
            "etcd-frequent-elections", "elections do not keep a dead lease alive (etcd#9888)",
            options: { withEtcd() }, play: electOften),
        Scenario(
            "etcd-outages", "time in which nobody can renew a lease does not count against it",
            options: { withEtcd() }, play: outlastOutages),
        Scenario(
            "etcd-many-leases",
            "10,000 leases are kept alive through failovers, while 1,000 others expire on time",
            options: { withEtcd() }, play: keepManyLeases),
        Scenario(
            "etcd-quiescent-expiry", "a quiescent group wakes to expire a lease",
            options: { withEtcd() }, play: expireInQuiescence),
    ]

    private static let leaseGrace = Interval.seconds(5)

    static func awaitAllQuiescent(_ stage: Stage) throws(ScenarioError) {
        try stage.wait("the group to quiesce") {
            stage.nodes.allSatisfy { stage.simulation.nodes[$0].process?.activeGroups == 0 }
        }
        stage.met("moments of quiescence")
    }

    /// Grants lease 1 with a key at revision 2. Returns the earliest moment at which it may expire.
    private static func grantLease(_ stage: Stage, seconds: Int64) throws(ScenarioError) -> Moment {
        try stage.connect(1, to: 1)
        let due = stage.simulation.now + .seconds(seconds)
        try stage.etcd(.grant(1, seconds: seconds))
        try stage.etcd(.run(.put("lock", "mine", lease: 1)))
        return due
    }

    private static func deposeExpiringLeader(_ stage: Stage) throws(ScenarioError) {
        let stage = try stage.withGroup(ofTenant: stage.checkedTenant)
        func keepAlive(seconds: Int) throws(ScenarioError) {
            for _ in 0..<seconds {
                stage.pass(.seconds(1))
                try stage.expect(
                    try stage.etcd(.renew([1]))[2].integer(0) == 2, "the lease is gone")
            }
        }
        _ = try grantLease(stage, seconds: 2)
        // Twice, since a renewal must earn the lease another grace period.
        for _ in 0..<2 {
            try keepAlive(seconds: 6)
            let old = try stage.waitForLeader()
            stage.pass(.milliseconds(1920))
            stage.isolate(old)
            let before = stage.reading(old)?.lastIndex ?? 0
            try stage.connect(1, to: try stage.waitForLeader(except: old))
            stage.met(
                "expiries that a cut-off leader proposed",
                times: stage.reading(old)?.lastIndex ?? 0 > before ? 1 : 0)
            try keepAlive(seconds: 1)
            stage.rejoin(old)
        }
        try keepAlive(seconds: 6)
        // This one wakes as a leader for which the lease is long overdue.
        let frozen = try stage.waitForLeader()
        stage.freeze(frozen)
        try stage.connect(1, to: try stage.waitForLeader(except: frozen))
        try keepAlive(seconds: 6)
        stage.thaw(frozen)
        try keepAlive(seconds: 2)
    }

    /// The client renews every ten seconds, so it needs the whole TTL after each outage.
    private static func outlastOutages(_ stage: Stage) throws(ScenarioError) {
        let stage = try stage.withGroup(ofTenant: stage.checkedTenant)
        _ = try grantLease(stage, seconds: 15)
        // An election extends a lease once between renewals, so only the clock gets it through two outages.
        for (restarts, outages) in [(false, 1), (true, 1), (true, 2)] {
            stage.pass(.seconds(8))
            for _ in 0..<outages {
                stage.pass(.seconds(1))
                for node in stage.nodes {
                    if restarts { stage.kill(node) } else { stage.freeze(node) }
                }
                stage.pass(.seconds(20))
                for node in stage.nodes {
                    if restarts { stage.start(node) } else { stage.thaw(node) }
                }
                try stage.connect(1, to: try stage.waitForLeader())
            }
            stage.pass(.seconds(10))
            try stage.expect(try stage.etcd(.renew([1]))[2].integer(0) == 15, "the lease is gone")
            stage.met("outages longer than the TTL")
        }
    }

    private static func electOften(_ stage: Stage) throws(ScenarioError) {
        let stage = try stage.withGroup(ofTenant: stage.checkedTenant)
        let due = try grantLease(stage, seconds: 3)
        var outages = Interval(nanoseconds: 0)
        while try stage.etcd(.timeToLive(1)).integer(2) >= 0 {
            let now = stage.simulation.now
            try stage.expect(
                now < due + outages + leaseGrace + .seconds(1), "the lease is still alive")
            let old = try stage.waitForLeader()
            stage.kill(old)
            try stage.connect(1, to: try stage.waitForLeader())
            outages = outages + (stage.simulation.now - now)
            stage.start(old)
            stage.met("elections while the lease was overdue", times: now > due ? 1 : 0)
            stage.pass(.milliseconds(700))
        }
    }

    private static func expireInQuiescence(_ stage: Stage) throws(ScenarioError) {
        let stage = try stage.withGroup(ofTenant: stage.checkedTenant)
        let due = try grantLease(stage, seconds: 600)
        stage.pass(.milliseconds(20_500))
        let left = try stage.etcd(.timeToLive(1)).integer(2)
        try stage.expect(left == 579, "\(left) seconds are left instead of 579")
        try awaitAllQuiescent(stage)
        try stage.require(stage.simulation.now + .seconds(1) < due, "the group quiesced too late")
        let before = stage.reading(1)?.applied
        // A client's read would wake the group.
        stage.pass(due + .milliseconds(100) - stage.simulation.now)
        try stage.expect(stage.reading(1)?.applied != before, "the group has logged nothing")
        try stage.expect(
            try stage.etcd(.timeToLive(1)).integer(2) == -1, "the lease is still alive")
    }

    /// Leases that nobody renews, with TTLs of 2 to 21 seconds.
    private struct AbandonedLeases {
        static let ids: ClosedRange<Int64> = 10_001...11_000
        static func seconds(of id: Int64) -> Int64 { 2 + id % 20 }

        let granted: ClosedRange<Moment>
        var alive = Set(ids)
        var term: Int64 = 1
        var electedAt = Moment.zero

        mutating func poll(_ stage: Stage) throws(ScenarioError) {
            let asked = stage.simulation.now
            let reply = try stage.unchecked("LEASES", ["AFTER", "\(Self.ids.lowerBound - 1)"])
            let now = stage.simulation.now
            if exchange(&term, with: reply.integer(1)) < term { electedAt = now }
            let listed = Set(reply[2].elements.map { $0.integer(0) })
            for id in Self.ids where alive.contains(id) {
                let life = Interval.seconds(Self.seconds(of: id))
                let due = granted.upperBound + life
                let grace = max(life, leaseGrace)
                let limit = min(max(due, electedAt + grace), due + grace) + .seconds(1)
                // The next poll must be in time, too.
                if listed.contains(id), asked + .milliseconds(250) < limit { continue }
                try stage.expect(
                    !listed.contains(id) && now >= granted.lowerBound + life,
                    "lease \(id) was due at \(due), and is \(listed.contains(id) ? "alive" : "gone") at \(now)"
                )
                let isExtended = now > due + .seconds(1)
                stage.met("expiries within a second", times: isExtended ? 0 : 1)
                stage.met("expiries after a grace period", times: isExtended ? 1 : 0)
            }
            alive = listed
        }
    }

    private static func keepManyLeases(_ stage: Stage) throws(ScenarioError) {
        let stage = try stage.withGroup(ofTenant: stage.uncheckedTenant)
        func grant(_ ids: [Int64], seconds: (Int64) -> Int64) throws(ScenarioError) {
            stage.send(
                1,
                ids.map {
                    EtcdRequest.grant($0, seconds: seconds($0)).command(for: stage.uncheckedTenant)
                })
            _ = try stage.awaitReplies(1)
            // This fails if a grant has.
            try stage.unchecked(
                .transaction(EtcdTransaction(success: ids.map { .put("\($0)", "", lease: $0) })))
        }
        try stage.connect(1, to: 1)
        let batches = (0..<20 as Range<Int64>).map { Array(500 * $0 + 1...500 * $0 + 500) }
        for ids in batches { try grant(ids) { _ in 8 } }
        let start = stage.simulation.now
        try grant(Array(AbandonedLeases.ids), seconds: AbandonedLeases.seconds)
        var abandoned = AbandonedLeases(granted: start...stage.simulation.now)
        // Each lease is renewed every five seconds, and each failover meets a renewal.
        for step in 0..<160 {
            let leader = try stage.waitForLeader()
            let failsOver = [15, 25, 60].contains(step)
            if failsOver { try stage.connect(1, to: stage.others(than: leader)[0]) }
            stage.send(1, EtcdRequest.renew(batches[step % 20]).command(for: stage.uncheckedTenant))
            if failsOver { stage.kill(leader, powerCut: true) }
            let renewed = try stage.awaitReplies(1).first?[2].elements.count { $0 == .integer(8) }
            try stage.expect(renewed == 500, "only \(renewed ?? 0) of 500 leases were renewed")
            stage.start(leader)
            stage.met("failovers", times: failsOver ? 1 : 0)
            try abandoned.poll(stage)
            stage.pass(.milliseconds(240))
        }
        for field in ["leases", "keys"] {
            let count = try stage.status(field, of: stage.uncheckedTenant)
            try stage.expect(count == 10_000, "there are \(count) \(field)")
        }
        stage.met("leases kept alive", times: 10_000)
    }
}
