internal import Bytes
public import Slots
public import Store
public import Tiering

/// The tenants of a group: the part of the replicated state behind the etcd API. `Tenant.swift` has the invariants, and
/// `TenantTable+Image.swift` the format.
///
/// Eviction and FLUSHALL see only keys, so they never touch a tenant.
public struct TenantTable: TenantPart {
    /// By name. It includes deleted tenants, which remember their revision. In the replacement of a lost group, a deleted
    /// tenant without a name does that for all whose names are lost, too.
    public private(set) var all: [Tenant] = []
    /// What this node knows besides; nil until there is a tenant.
    private(set) var local: Local?
    private var earliestDeadline = Int64.max

    /// Copies share it.
    final class Local {
        let residency = Residency()
        var loader: TenantLoader?
    }

    public init() {}

    init(_ tenants: [Tenant]) {
        all = tenants
        guard !tenants.isEmpty else { return }
        local = Local()
        for tenant in tenants { tenant.residency.total = local?.residency }
        updateDeadline()
    }

    private func rank(of name: [UInt8]) -> (rank: Int, isFound: Bool) {
        let rank = all.indices.partitionPoint { !all[$0].name.precedes(name) }
        return (rank, rank < all.count && all[rank].name == name)
    }

    /// The names of the tenants that exist, in ascending order.
    public var names: [[UInt8]] { all.filter { $0.phase != .absent }.map(\.name) }

    /// Nil if it was never written.
    public subscript(name: [UInt8]) -> Tenant? {
        let (rank, isFound) = rank(of: name)
        return isFound ? all[rank] : nil
    }

    /// One that was never written is empty.
    public func tenant(_ name: [UInt8]) -> Tenant {
        self[name] ?? self[[]].map { Tenant(name: name, succeeding: $0) } ?? Tenant(name: name)
    }

    /// Changes a tenant in place. One that does not exist is added if `body` creates it.
    public mutating func change<Result>(
        _ name: [UInt8], _ body: (inout Tenant) throws(TenantError) -> Result
    ) throws(TenantError) -> Result {
        let (rank, isFound) = rank(of: name)
        if isFound { return try change(at: rank, body) }
        guard all.count < TenantLimits.tenantsMax else { throw .tooManyTenants }
        var tenant = tenant(name)
        let result = try body(&tenant)
        guard tenant.phase != .absent else { return result }
        if local == nil { local = Local() }
        tenant.residency.total = local?.residency
        all.insert(tenant, at: rank)
        updateDeadline()
        return result
    }

    mutating func change<Result, Failure>(
        at rank: Int, _ body: (inout Tenant) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let before = all[rank].deadline
        defer { if all[rank].deadline != before { updateDeadline() } }
        return try body(&all[rank])
    }

    private mutating func updateDeadline() {
        earliestDeadline = all.indices.reduce(.max) { min($0, all[$1].deadline) }
    }

    // MARK: Background work

    public var deadline: Int64? { earliestDeadline < .max ? earliestDeadline : nil }

    public func hasLease(dueBy logTime: Int64) -> Bool {
        all.contains { $0.phase == .serving && $0.leases.firstExpiry <= logTime }
    }

    public var keyCount: Int { all.reduce(0) { $0 + $1.keyCount } }

    public mutating func handle(_ event: PartEvent) {
        switch event {
        case .flushed: return
        case .lost: self = TenantTable([Tenant(name: [])])
        case .elected: for at in all.indices { all[at].noteElection() }
        case .outage(let end): for at in all.indices { all[at].leases.noteOutage(endedAt: end) }
        case .restored(let date, let version):
            for at in all.indices {
                all[at].noteRestore(unixMilliseconds: date, clusterVersion: version)
            }
        case .timePassed(let now):
            guard earliestDeadline <= now else { return }
            // Each has its share, so that neither a busy tenant nor a long compaction delays an expiry.
            let due = all.indices.filter { all[$0].deadline <= now }
            for at in due {
                let share = TenantLimits.stepsPerEntry / due.count + 1
                var (expiring, cleaning) = (share, share)
                all[at].expireLeases(now: now, steps: &expiring)
                all[at].cleanUp(now: now, steps: &cleaning)
            }
        }
        updateDeadline()
    }

    // MARK: Splits and restores

    public var isUnused: Bool { all.isEmpty }

    public mutating func split(at slot: HashSlot) -> TenantTable {
        let upper = TenantTable(all.filter { $0.slot >= slot })
        self = TenantTable(all.filter { $0.slot < slot })
        return upper
    }

    public var tenantSlot: HashSlot? { all.first { $0.phase != .absent }?.slot }

    public mutating func split(tenantsOf slots: SlotRange) -> TenantTable {
        let moved = TenantTable(all.filter { slots.spans($0.slot) })
        self = TenantTable(all.filter { !slots.spans($0.slot) })
        return moved
    }

    public static func merging(_ sources: [Source], into slots: SlotRange) -> TenantTable {
        let tenants = sources.flatMap(\.part.all).filter {
            slots.contains($0.slot) && !$0.name.isEmpty
        }
        return TenantTable(tenants.sorted { $0.name.precedes($1.name) })
    }

    // MARK: Memory

    /// O(tenants), at a few nanoseconds each.
    public var byteCount: Int {
        all.indices.reduce(local?.residency.heapBytes ?? 0) { $0 + all[$1].leaseBytes }
    }

    public var coldByteCount: Int { local?.residency.coldBytes ?? 0 }

    public func byteCount(inBlock block: Int) -> Int {
        all.indices.reduce(0) {
            $0 + (Int(all[$1].slot.raw) / HashSlot.perBlock == block ? all[$1].bytes : 0)
        }
    }

    /// The hand goes through each history from its oldest change on.
    public func sweep(_ sweep: inout Sweep, into tier: ColdTier) -> Bool {
        guard let group = local?.residency else { return true }
        while group.hand < all.count {
            let (changes, own) = (all[group.hand].history.changes, all[group.hand].residency)
            own.tier = tier
            changes.visit(min(own.hand, changes.count)..<changes.count) {
                guard !sweep.isOver, tier.acceptsValues || sweep.storeBytes <= 0 else {
                    return false
                }
                $0.visit(&sweep, tier)
                own.hand += 1
                return true
            }
            guard own.hand >= changes.count else { return false }
            own.hand = 0
            group.hand += 1
        }
        group.hand = 0
        return true
    }

    public func checkInvariants() {
        guard !isLoading else { return }
        for tenant in all { tenant.checkInvariants() }
        invariant(earliestDeadline == all.map(\.deadline).min() ?? .max, "a stale deadline")
        invariant(
            byteCount + coldByteCount >= all.reduce(0) { $0 + $1.bytes }, "uncounted versions")
    }
}
