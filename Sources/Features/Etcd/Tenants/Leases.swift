internal import Bytes
internal import Store

/// Keys that are attached to a lease are deleted with it.
public struct Lease {
    public let id: Int64
    /// The TTL that was granted.
    public let seconds: Int64
    /// In log time.
    var deadline: Int64
    /// Whether an election has extended it since its last renewal.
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
/// Nobody can renew during an outage. So after an election a lease lasts at least until the end of a grace period, but
/// only once between renewals, or frequent elections would keep dead leases alive. After an import or a restore, all
/// TTLs start over. Both extensions are applied when a lease comes due, so they take no time up front.
struct Leases {
    /// The entries that mark elections and restores carry no log time. The next `expire` entry supplies it.
    static let pending: Int64 = -1

    private(set) var byID = SharedList<Lease>()
    private var byDeadline = SharedList<Lease>()
    private(set) var digest: UInt64 = 0
    /// In log time, or `pending`; 0 for never.
    var electedAt: Int64 = 0
    var restartedAt: Int64 = 0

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

    /// When `nextExpired` has work.
    var deadline: Int64 {
        electedAt == Self.pending || restartedAt == Self.pending
            ? 0 : byDeadline.first?.deadline ?? .max
    }

    /// The lease with the extensions that are due to it.
    func extended(_ lease: Lease, now: Int64) -> Lease {
        var lease = lease
        let restart = restartedAt == Self.pending ? now : restartedAt
        if restart + lease.seconds * 1000 > lease.deadline {
            lease = Lease(id: lease.id, seconds: lease.seconds, renewedAt: restart)
        }
        let election = electedAt == Self.pending ? now : electedAt
        let graceEnd = election + TenantLimits.graceMilliseconds
        let isOlder = lease.deadline - lease.seconds * 1000 < election
        if !lease.hadGrace, isOlder, lease.deadline < graceEnd {
            lease.deadline = graceEnd
            lease.hadGrace = true
        }
        return lease
    }

    /// A lease that the caller must revoke; nil if there is none, or no step is left.
    mutating func nextExpired(now: Int64, steps: inout Int) -> Int64? {
        if electedAt == Self.pending { electedAt = now }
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
