internal import Bytes
internal import Store

/// Keys that are attached to a lease are deleted with it.
public struct Lease {
    public let id: Int64
    /// The TTL that was granted.
    public let seconds: Int64
    /// In lease time: see `Leases`.
    var deadline: Int64
    /// Whether an outage has extended it since its last renewal.
    var hadGrace = false

    init(id: Int64, seconds: Int64, renewedAt now: Int64) {
        self.id = id
        self.seconds = max(seconds, TenantLimits.leaseSeconds.lowerBound)
        deadline = now + self.seconds * 1000
    }

    fileprivate var digest: UInt64 {
        var hash = StateHash(seed: hadGrace ? 1 : 0)
        hash.feed(id)
        hash.feed(seconds)
        hash.feed(deadline)
        return hash.value
    }
}

/// A tenant's leases. Renewals are logged, so deadlines survive a failover, and a deposed leader cannot expire any.
///
/// Deadlines are in *lease time*, which stands still during an outage (`LeaseClock`). Clients also need time to come back, so
/// after an election or another outage all TTLs start over, as in etcd. A lease gets that only once between renewals, or
/// frequent elections would keep dead leases alive. After an import or a restore, all TTLs start over in any case. Both
/// extensions are applied when a lease comes due, so they take no time up front.
struct Leases {
    /// The entries that mark elections and restores carry no log time. The next `expire` entry supplies it.
    static let pending: Int64 = -1

    private(set) var byID = SharedList<Lease>()
    private var byDeadline = SharedList<Lease>()
    private(set) var digest: UInt64 = 0
    /// In lease time, or `pending`; 0 for never.
    var outageEndedAt: Int64 = 0
    var restartedAt: Int64 = 0
    /// Nil until the first grant or renewal at `LeaseClock.since`. Lease time is log time until then, and an election only
    /// extends leases to `TenantLimits.graceMilliseconds`.
    var clock: LeaseClock?

    subscript(id: Int64) -> Lease? { byID[rank(of: id)].flatMap { $0.id == id ? $0 : nil } }

    private func rank(of id: Int64) -> Int { byID.partitionPoint { $0.id >= id } }

    private func deadlineRank(of lease: Lease) -> Int {
        byDeadline.partitionPoint { ($0.deadline, $0.id) >= (lease.deadline, lease.id) }
    }

    /// Adds a lease, or replaces the one with its id.
    mutating func set(_ lease: Lease) {
        remove(lease.id)
        byID.insert(lease, at: rank(of: lease.id))
        byDeadline.insert(lease, at: deadlineRank(of: lease))
        digest &+= lease.digest
    }

    mutating func remove(_ id: Int64) {
        guard let lease = self[id] else { return }
        byID.remove(at: rank(of: id))
        let removed = byDeadline.remove(at: deadlineRank(of: lease))
        invariant(removed.id == id, "a lease is missing from the index of deadlines")
        digest &-= lease.digest
    }

    /// The log time at which the leases need an entry.
    var deadline: Int64 {
        if outageEndedAt == Self.pending || restartedAt == Self.pending { return 0 }
        return byDeadline.first == nil ? .max : min(firstExpiry, clock?.dueAt ?? .max)
    }

    /// The log time before which no lease expires.
    var firstExpiry: Int64 { byDeadline.first.map { $0.deadline + (clock?.lag ?? 0) } ?? .max }

    /// Returns the lease time at a log time. Call `schedule` after the changes that are made at that time.
    mutating func advance(to logTime: Int64) -> Int64 {
        let stopped = clock?.advance(to: logTime) ?? 0
        let now = logTime - (clock?.lag ?? 0)
        if stopped >= TenantLimits.outageMilliseconds { outageEndedAt = now }
        return now
    }

    /// Clients of one node could not renew their leases until a log time, although the group has logged entries.
    mutating func noteOutage(endedAt logTime: Int64) {
        guard let lag = clock?.lag, outageEndedAt != Self.pending else { return }
        outageEndedAt = max(outageEndedAt, logTime - lag)
    }

    mutating func schedule(after logTime: Int64) {
        guard let lag = clock?.lag else { return }
        let remaining = byDeadline.first.map { $0.deadline + lag - logTime }
        clock?.schedule(after: logTime, remaining: remaining)
    }

    /// The lease with the extensions that are due to it.
    func extended(_ lease: Lease, now: Int64) -> Lease {
        var lease = lease
        let restart = restartedAt == Self.pending ? now : restartedAt
        if restart + lease.seconds * 1000 > lease.deadline {
            lease = Lease(id: lease.id, seconds: lease.seconds, renewedAt: restart)
        }
        let outageEnd = outageEndedAt == Self.pending ? now : outageEndedAt
        let grace = max(TenantLimits.graceMilliseconds, clock == nil ? 0 : lease.seconds * 1000)
        let graceEnd = outageEnd + grace
        let isOlder = lease.deadline - lease.seconds * 1000 < outageEnd
        if !lease.hadGrace, isOlder, lease.deadline < graceEnd {
            lease.deadline = graceEnd
            lease.hadGrace = true
        }
        return lease
    }

    /// A lease that the caller must revoke; nil if there is none, or no step is left.
    mutating func nextExpired(now: Int64, steps: inout Int) -> Int64? {
        if outageEndedAt == Self.pending { outageEndedAt = now }
        if restartedAt == Self.pending { restartedAt = now }
        while steps > 0, let due = byDeadline.first, due.deadline <= now {
            steps -= 1
            let lease = extended(due, now: now)
            if lease.deadline <= now { return lease.id }
            set(lease)
        }
        return nil
    }
}
