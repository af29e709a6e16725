// One etcd keyspace: keys with their history (MVCC), leases, compaction and a quota.
//
// Invariants:
// 1. `revision` and `term` never decrease, not even when the tenant is deleted, imported or restored. They are stored,
//    and never derived from the versions, which compaction may remove.
// 2. The history has every change from `oldestEvent` on, and each key's value as of `compacted` and later.
// 3. A request that throws has changed nothing, except that it may have raised the NOSPACE alarm.
// 4. Whatever takes long (reclaiming, expiring, deleting) is done by further log entries, in `TenantTable.handle`.
//
// The quota and the retention belong to the tenant and are not directives: they differ between tenants, and apply needs both.

internal import Bytes
internal import Slots

/// An independent etcd keyspace. Copying it is O(1).
public struct Tenant {
    public enum Phase: UInt8, Sendable {
        /// Never written, or deleted. It reads as empty.
        case absent
        case serving, importing, dropping
    }

    public let name: [UInt8]
    public internal(set) var phase = Phase.absent
    public internal(set) var revision: Int64 = 1
    /// One more than the elections that it has seen. A group's own term would go back at a split or a restore.
    public internal(set) var term: Int64 = 1
    /// Reads below this revision fail. As in etcd, -1 at first.
    public internal(set) var compacted: Int64 = -1
    /// Watches below this revision fail.
    public var oldestEvent: Int64 { max(0, compacted) }
    /// The limit of `bytes`.
    public internal(set) var quota = TenantLimits.defaultQuota
    /// The NOSPACE alarm, which refuses puts and grants.
    public internal(set) var hasNoSpace = false

    var history = History()
    var sequence: Int64 = 0
    var leases = Leases()
    var retention = Retention()
    /// The next change whose predecessor compaction may free; nil when all are freed.
    var reclaimFrom: Position?
    /// The current or last import.
    /// It is negated by `completeCopy`.
    var importID: Int64 = 0
    /// Where the unfinished import comes from, and the source's revision up to which it is complete (0 for none).
    public internal(set) var importProgress: (source: Int64, revision: Int64)?
    /// Whether all versions and leases are being discarded.
    var isClearing = false
    let residency = Residency()

    /// A tenant that does not exist.
    public init(name: [UInt8]) { self.name = name }

    /// A name has no colon, which ends it in ACL patterns, and no braces, which would choose its slot.
    public static func isValid(name: [UInt8]) -> Bool {
        (1...64).contains(name.count)
            && name.allSatisfy {
                switch Unicode.Scalar($0) {
                case "a"..."z", "0"..."9", ".", "_", "-": true
                default: false
                }
            }
    }

    var slot: HashSlot { HashSlot.of(key: name.span) }
    public var keyCount: Int { history.live.count }
    public var versionCount: Int { history.changes.count }
    public var leaseCount: Int { leases.byID.count }
    /// Its logical size, which is equal on all replicas, and close to the memory that it takes without tiering.
    public var bytes: Int { history.bytes + leaseBytes }
    var leaseBytes: Int { leaseCount * TenantLimits.leaseBytes }
    /// Whether a compaction has yet to free some versions.
    public var isReclaiming: Bool { reclaimFrom != nil }
    /// The age at which history is compacted automatically; 0 for never.
    public var retentionSeconds: Int64 { retention.seconds }

    /// Throws while clients must not see the contents.
    public func checkServing() throws(TenantError) {
        if phase == .importing { throw .importing }
        if phase == .dropping { throw .dropping }
    }

    /// Changes the settings that are given, and creates the tenant.
    public mutating func configure(quota: Int?, retentionSeconds: Int64?) throws(TenantError) {
        if phase == .dropping { throw .dropping }
        if phase == .absent { phase = .serving }
        if let quota { self.quota = quota }
        if let seconds = retentionSeconds, seconds != retention.seconds {
            retention = Retention(seconds: seconds)
        }
    }

    /// Raises or disarms NOSPACE. Returns whether it was raised.
    public mutating func setAlarm(_ isRaised: Bool) throws(TenantError) -> Bool {
        try checkServing()
        if isRaised { phase = .serving }
        return exchange(&hasNoSpace, with: isRaised)
    }

    /// Raises the alarm if so many more bytes would exceed the quota.
    mutating func checkSpace(for added: Int) throws(TenantError) {
        if bytes + added > quota { hasNoSpace = true }
        if hasNoSpace { throw .noSpace }
    }

    mutating func store(_ pair: Pair) {
        sequence += 1
        history.add(Version(pair, sequence: sequence, in: residency))
    }

    /// Deletes live versions as changes of the revision `next`.
    mutating func delete(_ versions: [Version], at next: Int64) {
        for version in versions {
            revision = next
            store(Pair(key: version.key, modified: next))
        }
    }

    // MARK: Background work

    /// The log time at which `expireLeases` or `cleanUp` has work; `.max` for never.
    var deadline: Int64 {
        if isClearing || isReclaiming { return 0 }
        return phase == .serving ? min(leases.deadline, retention.deadline(at: revision)) : .max
    }

    /// Compacts by age, and frees what compaction or deletion has left.
    mutating func cleanUp(now: Int64, steps: inout Int) {
        if isClearing { return clear(&steps) }
        if phase == .serving, let old = retention.advance(to: now, revision: revision),
            old > compacted
        {
            markCompacted(old)
        }
        reclaim(&steps)
    }

    func checkInvariants() {
        history.checkInvariants()
        invariant(compacted <= revision, "a compaction of the future")
        invariant(phase != .absent || bytes == 0, "an absent tenant has contents")
        invariant(phase != .dropping || isClearing, "a deletion that never ends")
        guard phase == .serving else { return }
        invariant(history.rank(of: .end(of: revision)) == versionCount, "a change of the future")
        if let key = history.leased.first {
            invariant(leases[key.lease] != nil, "a key has outlived its lease")
        }
    }
}
