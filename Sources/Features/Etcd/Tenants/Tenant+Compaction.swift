extension Tenant {
    /// Gives up the history before a revision. `isReclaiming` tells when its space is free.
    public mutating func compact(to wanted: Int64) throws(TenantError) {
        try checkServing()
        guard wanted > compacted else { throw .compacted }
        guard wanted <= revision else { throw .futureRevision }
        phase = .serving
        markCompacted(wanted)
    }

    mutating func markCompacted(_ wanted: Int64) {
        // The last compaction has kept all changes of its own revision, so they are visited again.
        let start = Position(revision: compacted)
        reclaimFrom = min(reclaimFrom ?? start, start)
        compacted = wanted
    }

    /// Frees what the changes up to `compacted` have superseded, and their tombstones. The changes at that very
    /// revision stay, deletions too, since a watch may begin there.
    mutating func reclaim(_ steps: inout Int) {
        while steps > 0, let from = reclaimFrom {
            guard let change = history.changes[history.rank(of: from)], change.modified <= compacted
            else { return reclaimFrom = nil }
            steps -= 1
            reclaimFrom = Position(
                revision: change.modified, sequence: change.position.sequence + 1)
            if let old = history.version(of: change.key, before: change.position),
                old.modified < compacted
            {
                history.remove(old)
            }
            if change.isTombstone, change.modified < compacted { history.remove(change) }
        }
    }
}

/// Compaction by age. Versions carry no time, so the revision is sampled ten times per period, while it changes.
struct Retention {
    static let samplesMax = 16

    /// 0 turns it off.
    var seconds: Int64 = 0
    /// Oldest first, in log time.
    var samples: [(time: Int64, revision: Int64)] = []
    var sampledRevision: Int64 = 0

    private var compactionTime: Int64 { samples.first.map { $0.time + seconds * 1000 } ?? .max }

    private func sampleTime(at revision: Int64) -> Int64 {
        guard seconds > 0, revision > sampledRevision, samples.count < Self.samplesMax else {
            return .max
        }
        return samples.last.map { $0.time + seconds * 100 } ?? 0
    }

    /// When `advance` has work.
    func deadline(at revision: Int64) -> Int64 { min(compactionTime, sampleTime(at: revision)) }

    /// Returns a revision that was current a whole period ago, if there is a new one.
    mutating func advance(to now: Int64, revision: Int64) -> Int64? {
        if sampleTime(at: revision) <= now {
            samples.append((now, revision))
            sampledRevision = revision
        }
        return compactionTime <= now ? samples.removeFirst().revision : nil
    }
}
