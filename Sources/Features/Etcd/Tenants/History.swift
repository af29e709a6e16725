internal import Bytes
internal import Store

/// A tenant's versions, under four indexes. Images hold only the first; the others are derived from it.
struct History {
    /// All versions by position: what watchers read.
    private(set) var changes = SharedList<Version>()
    /// All versions by key and position, for reads at earlier revisions.
    private(set) var byKey = SharedList<Version>()
    /// The newest version of each key that exists, by key.
    private(set) var live = SharedList<Version>()
    /// Live keys that are attached to a lease, ordered by lease and key.
    private(set) var leased = SharedList<Version>()
    /// The sums over all versions.
    private(set) var bytes = 0
    private(set) var digest: UInt64 = 0

    // MARK: Lookup

    /// The rank in `changes` of the first one at or after a position.
    func rank(of position: Position) -> Int { changes.partitionPoint { $0.position >= position } }

    /// The rank in `byKey` of the first version at or after this key and position.
    func rank(of key: [UInt8], at position: Position) -> Int {
        byKey.partitionPoint {
            let order = $0.key.order(to: key)
            return order == .equal ? $0.position >= position : order == .after
        }
    }

    private func rank(of key: [UInt8], inLease lease: Int64) -> Int {
        leased.partitionPoint { $0.lease == lease ? !$0.key.precedes(key) : $0.lease > lease }
    }

    /// The ranks in `leased` of a lease's keys.
    func ranks(inLease lease: Int64, _ range: KeyRange = .all) -> Range<Int> {
        let low = rank(of: range.start, inLease: lease)
        let high =
            range.end.map { rank(of: $0, inLease: lease) }
            ?? leased.partitionPoint { $0.lease > lease }
        return low..<max(low, high)
    }

    /// The key's last version before a position. It may be a tombstone.
    func version(of key: [UInt8], before position: Position = .end(of: .max)) -> Version? {
        byKey[rank(of: key, at: position) - 1]?.ifOf(key)
    }

    func current(_ key: [UInt8]) -> Version? { live[live.rank(of: key)]?.ifOf(key) }

    // MARK: Changes

    /// Adds a version that is newer than all others of its key.
    mutating func add(_ version: Version) {
        let place = live.rank(of: version.key)
        if let old = live[place]?.ifOf(version.key) {
            detach(old)
            if version.isTombstone {
                live.remove(at: place)
            } else {
                live.replace(at: place, with: version)
            }
        } else if !version.isTombstone {
            live.insert(version, at: place)
        }
        if version.lease != 0 {
            leased.insert(version, at: rank(of: version.key, inLease: version.lease))
        }
        changes.insert(version, at: rank(of: version.position))
        byKey.insert(version, at: rank(of: version.key, at: version.position))
        bytes += version.bytes
        digest &+= version.digest
    }

    /// Removes the oldest version of its key.
    mutating func remove(_ version: Version) {
        let place = live.rank(of: version.key)
        if live[place] === version { detach(live.remove(at: place)) }
        let change = changes.remove(at: rank(of: version.position))
        let indexed = byKey.remove(at: rank(of: version.key, at: version.position))
        invariant(change === version && indexed === version, "a tenant's indexes disagree")
        bytes -= version.bytes
        digest &-= version.digest
    }

    private mutating func detach(_ version: Version) {
        guard version.lease != 0 else { return }
        let removed = leased.remove(at: rank(of: version.key, inLease: version.lease))
        invariant(removed === version, "a key is missing from its lease")
    }

    /// O(log n), since the simulator calls it at every step.
    func checkInvariants() {
        invariant(changes.count == byKey.count, "a tenant's indexes differ in size")
        invariant(leased.count <= live.count && live.count <= changes.count, "too many live keys")
        invariant(changes.isEmpty == (bytes == 0), "a tenant miscounts its bytes")
        guard let last = changes[changes.count - 1] else { return }
        invariant(current(last.key) === (last.isTombstone ? nil : last), "a stale live version")
    }
}

extension Version {
    fileprivate func ifOf(_ key: [UInt8]) -> Version? {
        self.key.order(to: key) == .equal ? self : nil
    }
}

// For the lists that are sorted by key.
extension SharedList<Version> {
    func rank(of key: [UInt8]) -> Int { partitionPoint { !$0.key.precedes(key) } }

    func ranks(in range: KeyRange) -> Range<Int> {
        let low = rank(of: range.start)
        return low..<max(low, range.end.map(rank(of:)) ?? count)
    }
}
