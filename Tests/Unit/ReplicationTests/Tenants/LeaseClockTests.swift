import Raft
import Tenants
import Testing

/// Time in which the group logs nothing does not count against a lease.
@Suite struct LeaseClockTests {
    private let group = TenantGroup(clusterVersion: 7)

    init() { group("GRANT t 1 16") }

    /// Expects the lease to expire within this range of milliseconds from now.
    private func expectExpiry(
        in range: ClosedRange<Int64>, sourceLocation: SourceLocation = #_sourceLocation
    ) {
        group.run(for: range.lowerBound - 1)
        #expect(group.tenant.leaseCount == 1, sourceLocation: sourceLocation)
        group.run(for: Int64(range.count))
        #expect(group.tenant.leaseCount == 0, sourceLocation: sourceLocation)
    }

    @Test func `without an outage a lease expires on time`() { expectExpiry(in: 16_000...16_000) }

    @Test func `a long lease costs few entries, and none once it has expired`() {
        group("REVOKE t 1")
        group("GRANT t 2 3600")
        #expect(group.run(for: 3_600_000) < 80)
        #expect(group.tenant.leaseCount == 0 && group.run(for: 3_600_000) == 0)
    }

    @Test(arguments: [true, false])
    func `an outage starts the whole TTL again`(endsWithElection: Bool) {
        group.run(for: 15_000)
        if endsWithElection { group.apply(.noop) }
        group.wait(endsWithElection ? 100 : 60_000)
        #expect(group("TTL t 1 _") == "16 16 []")
        expectExpiry(in: 16_000...16_000)
    }

    @Test func `further outages before a renewal only stop the clock`() {
        group.run(for: 1000)
        group.wait(60_000)
        group.run(for: 14_000)
        for _ in 0..<2 {
            group.apply(.noop)
            group.wait(60_000)
        }
        expectExpiry(in: 1000...2000)
    }

    @Test func `short stalls delay an expiry, but do not prevent it`() {
        let stalls = (1...100).first { _ in
            group.wait(1500)
            return group.tenant.leaseCount == 0
        }
        #expect((12...20).contains(stalls ?? 0))
    }

    @Test func `a short lease beside a long one is no sign of an outage`() {
        group("REVOKE t 1")
        group("GRANT t 2 3600")
        group.run(for: 400_000)
        group("GRANT t 3 2")
        group.run(for: 2000)
        #expect(group("TTL t 2 _") == "3198 3600 []" && group.tenant.leaseCount == 1)
    }

    @Test func `a snapshot keeps the clock`() throws {
        group.wait(60_000)
        let loaded = TenantGroup(clusterVersion: 7)
        try loaded.load(try group.image())
        for each in [group, loaded] { each.run(for: 15_999) }
        #expect(loaded.tenant.leaseCount == 1 && loaded.hash == group.hash)
    }
}
