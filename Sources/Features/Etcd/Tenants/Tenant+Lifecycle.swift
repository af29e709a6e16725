// Deleting, importing and restoring replace a tenant's contents without events. Each ends at a revision that no client
// has seen here, with all history compacted, so that every watcher fails and reads its keys again.
extension Tenant {
    /// A tenant that does not exist, and repeats no revision or term of another.
    init(name: [UInt8], succeeding other: Tenant) {
        self.init(name: name)
        jump(to: other.revision)
        term = other.term
    }

    /// Deletes the contents and the settings, provided that no key has changed since the caller looked.
    public mutating func drop(at expected: Int64) throws(TenantError) {
        guard phase == .serving || phase == .importing else { return }
        guard expected == revision else { throw .changed }
        phase = .dropping
        quota = TenantLimits.defaultQuota
        retention = Retention()
        beginClearing()
    }

    private mutating func beginClearing() {
        if revision > 1 { jump(to: revision + 2) }
        hasNoSpace = false
        importProgress = nil
        reclaimFrom = nil
        var steps = 16
        clear(&steps)
    }

    mutating func clear(_ steps: inout Int) {
        while steps > 0, bytes > 0 {
            steps -= 1
            if let version = history.changes.first {
                history.remove(version)
            } else if let lease = leases.byID.first {
                leases.remove(lease.id)
            }
        }
        isClearing = bytes > 0
        if !isClearing, phase == .dropping { phase = .absent }
    }

    /// Clients watch from the revision of their list, so a watch may begin at `next`. It must therefore have no changes, and
    /// be beyond the revision that current watchers wait for.
    private mutating func jump(to next: Int64) {
        revision = next
        markCompacted(next)
    }

    mutating func noteElection() {
        term += 1
        if leaseCount > 0 { leases.outageEndedAt = Leases.pending }
    }

    /// Clients have seen revisions and terms that the backup lacks, so both follow the date; the term in seconds.
    mutating func noteRestore(unixMilliseconds: Int64, clusterVersion: UInt32) {
        jump(
            to: RestoredRevision.after(
                savedRevision, unixMilliseconds: unixMilliseconds, clusterVersion: clusterVersion))
        term = max(term + 1, RestoredRevision.clamped(unixMilliseconds) / 1000)
        leases.restartedAt = Leases.pending
        if isCompleteCopy {
            reclaimFrom = Position(revision: 0)
            phase = .serving
        }
        // An importer that still runs would not know which of its steps are lost.
        importID = 0
    }

    /// The revision at which it would continue if it were restored at that time.
    public func revisionAfterRestore(unixMilliseconds: Int64) -> Int64 {
        RestoredRevision.after(savedRevision, unixMilliseconds: unixMilliseconds)
    }

    /// The highest revision of which a backup knows. A standby's copy has it only in its versions.
    private var savedRevision: Int64 {
        max(revision, isCompleteCopy ? history.changes[versionCount - 1]?.modified ?? 0 : 0)
    }

    // MARK: Importing

    /// Shuts out clients and any earlier import.
    public mutating func beginImport(_ id: Int64) throws(TenantError) {
        if id == abs(importID) {
            guard phase == .importing else { throw .noImport }
            return
        }
        guard phase != .serving || keyCount + leaseCount == 0 else { throw .notEmpty }
        phase = .importing
        importID = id
        beginClearing()
    }

    /// Throws unless that import may use the tenant now.
    public func checkImport(_ id: Int64) throws(TenantError) {
        guard phase == .importing, id == abs(importID) else { throw .noImport }
        if isClearing { throw .clearing }
    }

    /// The cluster version that introduced `recordProgress` and `resumeImport`.
    public static let resumedImportsSince: UInt32 = 7

    /// Records that the tenant has all changes of a source up to a revision, so that another importer can resume there.
    public mutating func recordProgress(of id: Int64, source: Int64, revision: Int64)
        throws(TenantError)
    {
        try checkImport(id)
        importProgress = (source, revision)
    }

    /// Takes over an unfinished import from the same source, and shuts out its importer. Returns the recorded revision.
    public mutating func resumeImport(_ id: Int64, source: Int64) throws(TenantError) -> Int64 {
        guard phase == .importing, let importProgress, importProgress.source == source else {
            throw .noImport
        }
        importID = id
        return importProgress.revision
    }

    /// The cluster version that introduced `completeCopy`.
    public static let completeCopiesSince: UInt32 = 7

    private var isCompleteCopy: Bool { phase == .importing && importID < 0 }

    /// Nil unless it is a standby's complete copy. Changes whenever the standby copies the tenant again.
    public var copyID: Int64? { isCompleteCopy ? -importID : nil }

    /// The next slice of a complete copy's versions, which is empty only at the end. Such a copy has no events, and its `revision`
    /// stands still, but it gets the primary's changes in their order.
    public func copiedVersions(after last: Version?) -> [Version] {
        var rank = last.map { history.rank(of: $0.position) } ?? 0
        if let last, history.changes[rank]?.position == last.position { rank += 1 }
        var versions: [Version] = []
        var slice = Work.slice
        history.changes.visit(rank..<versionCount) {
            versions.append($0)
            slice.charge($0, withValue: true)
            return !slice.isExceeded
        }
        return versions
    }

    /// Records that a standby has all of the primary's tenant, and only follows its changes from now on. A restore of the
    /// standby's backup then opens the tenant. The quota is left to the primary.
    public mutating func completeCopy(_ id: Int64) throws(TenantError) {
        try checkImport(id)
        importID = -id
    }

    /// Replaces or deletes keys, and keeps only their last versions. Tombstones stay until the end, so that a delayed
    /// repetition of an earlier step cannot revive a key.
    public mutating func load(_ pairs: [Pair], import id: Int64) throws(TenantError) {
        try checkImport(id)
        let growth = pairs.reduce(0) {
            let added = $1.key.count + $1.value.count + TenantLimits.versionOverheadBytes
            return $0 + ($1.number == 0 ? 0 : added) - (history.current($1.key)?.bytes ?? 0)
        }
        guard growth <= 0 || isCompleteCopy || bytes + growth <= quota else { throw .noSpace }
        for pair in pairs {
            if let old = history.version(of: pair.key) {
                guard old.modified <= pair.modified else { continue }
                history.remove(old)
            }
            store(pair.number > 0 ? pair : Pair(key: pair.key, modified: pair.modified))
            if pair.number > 0, pair.lease != 0, leases[pair.lease] == nil {
                leases.set(Lease(id: pair.lease, seconds: 0, renewedAt: 0))
            }
        }
    }

    /// Sets leases, or forgets them with 0 seconds. One that still has keys gets the minimum TTL instead.
    public mutating func load(leases loaded: [(id: Int64, seconds: Int64)], import id: Int64)
        throws(TenantError)
    {
        try checkImport(id)
        for (id, seconds) in loaded where id != 0 {
            if seconds == 0, history.ranks(inLease: id).isEmpty {
                leases.remove(id)
            } else {
                leases.set(Lease(id: id, seconds: seconds, renewedAt: 0))
            }
        }
    }

    /// Serves clients from a revision after the source's last change on, unless this tenant has had a later one.
    public mutating func endImport(_ id: Int64, at first: Int64, now: Int64) throws(TenantError) {
        if phase == .serving, id == abs(importID) { return }
        try checkImport(id)
        jump(to: max(revision, first, (history.changes[versionCount - 1]?.modified ?? 0) + 1))
        reclaimFrom = Position(revision: 0)
        leases.restartedAt = leases.advance(to: now)
        leases.schedule(after: now)
        importProgress = nil
        phase = .serving
    }
}
