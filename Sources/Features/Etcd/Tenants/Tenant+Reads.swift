/// What a request may still examine, by logical sizes, so that all replicas agree.
struct Work {
    var keys: Int
    var bytes: Int
    var changes = TenantLimits.changesMax

    static let transaction = Work(keys: TenantLimits.keysMax, bytes: TenantLimits.bytesMax)
    static let slice = Work(keys: TenantLimits.sliceVersions, bytes: TenantLimits.sliceBytes)

    var isExceeded: Bool { keys < 0 || bytes < 0 }

    mutating func charge(_ version: Version, withValue: Bool) {
        keys -= 1
        bytes -= version.key.count + (withValue ? version.valueBytes : 0)
    }

    func check() throws(TenantError) { if isExceeded || changes < 0 { throw .tooMuchWork } }
}

/// Where a watcher continues.
public struct EventCursor {
    /// All earlier revisions are complete.
    public let revision: Int64
    /// How many changes of that revision were passed, whether or not the watcher wanted them.
    public let skip: Int

    public init(revision: Int64, skip: Int) {
        self.revision = revision
        self.skip = skip
    }
}

extension Tenant {
    /// Throws unless keys can be read as of a revision. 0 is the present.
    func check(revision wanted: Int64) throws(TenantError) {
        if wanted > revision { throw .futureRevision }
        if wanted > 0, wanted < compacted { throw .compacted }
    }

    /// Reads until the limit is reached or `work` is exceeded.
    ///
    /// - Parameter pending: to measure a read in advance, how many changes its transaction may have made by then. They
    ///   turn the current revision into a past one, which costs more.
    func page(of read: TenantTransaction.Read, after pending: Int = 0, _ work: inout Work)
        -> TenantTransaction.Page
    {
        var page = TenantTransaction.Page(hasValues: read.wantsValues)
        let ranks = history.live.ranks(in: read.range)
        let isPast = read.revision > 0 && (read.revision < revision || pending > 0)
        if read.wantsCount {
            if isPast { work.changes -= pending }
            page.count =
                ranks.count - (isPast ? growth(in: read.range, since: read.revision, &work) : 0)
        }
        guard read.limit > 0 else { return page }
        func take(_ version: Version, exists: Bool) -> Bool {
            if work.isExceeded || exists && page.versions.count == read.limit {
                page.next = version.key
                return false
            }
            work.charge(version, withValue: exists && read.wantsValues)
            if exists { page.versions.append(version) }
            return true
        }
        if isPast {
            visitKeys(in: read.range, at: read.revision, take)
        } else {
            history.live.visit(ranks) { take($0, exists: true) }
        }
        return page
    }

    /// Calls `body` for each key that has any version, until it returns false: with the version as of a revision, or if
    /// the key did not exist then, with any other. O(log n) per key, however often it has changed.
    private func visitKeys(
        in range: KeyRange, at past: Int64, _ body: (Version, _ exists: Bool) -> Bool
    ) {
        var rank = history.byKey.rank(of: range.start)
        while let oldest = history.byKey[rank], !range.ends(before: oldest.key) {
            rank += 1
            var found = oldest
            if history.byKey[rank]?.key == oldest.key {
                found = history.version(of: oldest.key, before: .end(of: past)) ?? oldest
                rank = history.rank(of: oldest.key, at: .end(of: .max))
            }
            guard body(found, found.modified <= past && !found.isTombstone) else { return }
        }
    }

    /// How many more keys a range has than at a revision. It walks the changes since or the range's versions, whichever
    /// are fewer, so that counting for each page of a list is not quadratic.
    private func growth(in range: KeyRange, since past: Int64, _ work: inout Work) -> Int {
        let recent = history.rank(of: .end(of: past))..<versionCount
        let inRange = history.byKey.ranks(in: range)
        let (list, ranks) =
            recent.count < inRange.count ? (history.changes, recent) : (history.byKey, inRange)
        work.changes -= ranks.count
        var growth = 0
        list.visit(ranks) {
            if $0.number <= 1, $0.modified > past, range.contains($0.key) {
                growth += $0.isTombstone ? -1 : 1
            }
            return true
        }
        return growth
    }

    /// A slice of the current keys in their order, without the first `skip` of them. It is empty only at the end.
    public func currentVersions(skipping skip: Int) -> [Version] {
        var versions: [Version] = []
        var slice = Work.slice
        history.live.visit(min(skip, keyCount)..<keyCount) {
            versions.append($0)
            slice.charge($0, withValue: true)
            return !slice.isExceeded && versions.count < TenantLimits.itemsMax
        }
        return versions
    }

    /// A slice of the changes in ascending, disjoint ranges. A cursor below `oldestEvent` or in the future stays put.
    public func events(from cursor: EventCursor, within scope: [KeyRange], withPrevious: Bool)
        -> (events: [(version: Version, previous: Version?)], next: EventCursor)
    {
        guard cursor.revision >= oldestEvent, cursor.revision <= revision else {
            return ([], cursor)
        }
        var events: [(version: Version, previous: Version?)] = []
        var slice = Work.slice
        var rank = history.rank(of: Position(revision: cursor.revision))
        rank += min(cursor.skip, versionCount - rank)
        history.changes.visit(rank..<versionCount) { change in
            rank += 1
            let isWanted = scope.cover(change.key)
            slice.charge(change, withValue: isWanted)
            if isWanted {
                let previous = withPrevious ? predecessor(of: change) : nil
                if let previous { slice.charge(previous, withValue: true) }
                events.append((change, previous))
            }
            return !slice.isExceeded
        }
        let next = history.changes[rank]?.modified ?? revision + 1
        let skip = rank - history.rank(of: Position(revision: next))
        return (events, EventCursor(revision: next, skip: skip))
    }

    /// As in etcd, the key as of the revision before, unless that is compacted.
    private func predecessor(of change: Version) -> Version? {
        guard change.number != 1, change.modified > compacted,
            let old = history.version(of: change.key, before: Position(revision: change.modified))
        else { return nil }
        return old.isTombstone ? nil : old
    }

    /// A digest of the stored versions up to a revision, or of all for 0. O(later changes).
    public func digest(at past: Int64) throws(TenantError) -> UInt64 {
        try check(revision: past)
        var digest = history.digest
        history.changes.visit(history.rank(of: .end(of: past > 0 ? past : revision))..<versionCount)
        {
            digest &-= $0.digest
            return true
        }
        return digest
    }
}
