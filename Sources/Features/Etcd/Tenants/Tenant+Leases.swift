public import Bytes

// A `scope` is the ascending, disjoint ranges that the caller may use. It may not touch a lease with keys outside them.
// `now` is log time.
extension Tenant {
    /// Gives the leases their clock if the cluster version has one. Call it after a change that starts a TTL.
    public mutating func startLeaseClock(now: Int64, clusterVersion: UInt32) {
        guard leases.clock == nil, clusterVersion >= LeaseClock.since else { return }
        leases.clock = LeaseClock()
        leases.schedule(after: now)
    }

    /// - Parameter id: 0 draws one.
    public mutating func grant(
        id: Int64, seconds: Int64, now: Int64, random: inout SeededGenerator
    ) throws(TenantError) -> Lease {
        try checkServing()
        guard seconds <= TenantLimits.leaseSeconds.upperBound else { throw .leaseTooLong }
        guard leases[id] == nil else { throw .leaseExists }
        try checkSpace(for: TenantLimits.leaseBytes)
        var id = id
        while id == 0 || leases[id] != nil { id = Int64(random.next() >> 1) }
        let lease = Lease(id: id, seconds: seconds, renewedAt: leases.advance(to: now))
        leases.set(lease)
        leases.schedule(after: now)
        phase = .serving
        return lease
    }

    /// Returns each lease's TTL: 0 if it is unknown, and -1 if it is out of scope. A lease lives until an entry revokes
    /// it, so one that is just overdue is still renewed.
    public mutating func renew(_ ids: [Int64], within scope: [KeyRange], now: Int64)
        throws(TenantError) -> [Int64]
    {
        try checkServing()
        // Checking the scope may take a step per key, so a repeated id must not repeat it.
        var seconds: [Int64: Int64] = [:]
        let time = leases.advance(to: now)
        defer { leases.schedule(after: now) }
        for id in ids where seconds[id] == nil {
            guard let lease = leases[id] else { continue }
            let isInScope = (try? keyRanks(ofLease: id, within: scope)) != nil
            if isInScope { leases.set(Lease(id: id, seconds: lease.seconds, renewedAt: time)) }
            seconds[id] = isInScope ? lease.seconds : -1
        }
        return ids.map { seconds[$0] ?? 0 }
    }

    /// Deletes a lease, and its keys in one revision.
    public mutating func revoke(_ id: Int64, within scope: [KeyRange]) throws(TenantError) {
        try checkServing()
        revoke(id, try keyRanks(ofLease: id, within: scope))
    }

    private mutating func revoke(_ id: Int64, _ keyRanks: Range<Int>) {
        delete(history.leased.elements(keyRanks), at: revision + 1)
        leases.remove(id)
    }

    mutating func expireLeases(now: Int64, steps: inout Int) {
        guard phase == .serving else { return }
        let time = leases.advance(to: now)
        defer { leases.schedule(after: now) }
        while let id = leases.nextExpired(now: time, steps: &steps) {
            let ranks = history.ranks(inLease: id)
            steps -= ranks.count
            revoke(id, ranks)
        }
    }

    /// The ranks of a lease's keys in `History.leased`.
    func keyRanks(ofLease id: Int64, within scope: [KeyRange]) throws(TenantError) -> Range<Int> {
        guard leases[id] != nil else { throw .leaseNotFound }
        let ranks = history.ranks(inLease: id)
        let isCovered =
            ranks.count <= scope.count
            ? history.leased.elements(ranks).allSatisfy { scope.cover($0.key) }
            : scope.reduce(0) { $0 + history.ranks(inLease: id, $1).count } == ranks.count
        guard isCovered else { throw .denied }
        return ranks
    }

    public func keys(ofLease id: Int64, within scope: [KeyRange]) throws(TenantError) -> [[UInt8]] {
        history.leased.elements(try keyRanks(ofLease: id, within: scope)).map(\.key)
    }

    /// In whole seconds; nil for an unknown lease.
    public func timeToLive(of id: Int64, now: Int64) -> (remaining: Int64, granted: Int64)? {
        guard let lease = leases[id] else { return nil }
        var current = leases
        let time = current.advance(to: now)
        let remaining = (current.extended(lease, now: time).deadline - time) / 1000
        return (min(max(0, remaining), lease.seconds), lease.seconds)
    }

    /// A slice of the leases, by id.
    public func leases(after id: Int64?) -> [Lease] {
        let first = id.map { id in leases.byID.partitionPoint { $0.id > id } } ?? 0
        return leases.byID.elements(first..<min(leaseCount, first + TenantLimits.itemsMax))
    }
}
